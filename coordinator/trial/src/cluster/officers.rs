//! The officers of a local cluster, all at one desk.

use std::path::{Path, PathBuf};

use warifu_api::OrderAnswer;
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::keys::{OfficerKey, Passphrase};
use warifu_desk::orders::OrderError;
use warifu_desk::{Desk, Request, Silent, StopWait};
use warifu_protocol::{ClusterRecord, CommandClass, OfficerRole};
use zeroize::Zeroizing;

use super::error::LocalClusterError;

/// At least two operators and two security officers, with their keys decrypted.
#[derive(Debug)]
pub struct Officers {
    /// The keys. A cluster that was founded here has its operators first.
    pub keys: Vec<OfficerKey>,
    /// The key files, in the same order.
    pub files: Vec<PathBuf>,
    /// The passphrase of all of them.
    pub passphrase_file: PathBuf,
}

impl Officers {
    /// The first `count` officers of a role.
    pub fn of_role(&self, role: OfficerRole, count: usize) -> impl Iterator<Item = &OfficerKey> {
        self.keys.iter().filter(move |key| key.officer().role == role).take(count)
    }

    /// Returns as many officers as an order of this class needs. An administrator goes first wherever she counts.
    #[must_use]
    pub fn approvers(&self, cluster: &ClusterRecord, class: CommandClass) -> Vec<&OfficerKey> {
        let mut keys = Vec::from_iter(&self.keys);
        keys.sort_by_key(|key| key.officer().role != OfficerRole::Administrator);
        let mut approvers = Vec::new();
        for rule in cluster.usual_approvals(class) {
            let counted = keys.iter().filter(|key| cluster.counted_role(key.officer().role, class) == rule.role);
            approvers.extend(counted.copied().take(rule.count.into()));
        }
        approvers
    }

    /// Plans one order at `desk`, approves it and submits it. It does not wait for a stop, and returns an incomplete one.
    pub async fn carry_out(&self, desk: &Desk, request: Request) -> Result<OrderAnswer, OrderError> {
        let mut plan = desk.plan(request, &Silent).await?;
        let class = plan.orders()[0].0.body.command.class();
        for officer in self.approvers(&desk.cluster, class) {
            desk.approve(&mut plan, officer)?;
        }
        match plan.submit(desk.sites()?, StopWait::No, &Silent).await.map_err(|failure| failure.error) {
            Ok(mut outcomes) => Ok(outcomes.remove(0).answer),
            Err(OrderError::StopIncomplete { answer, .. }) => Ok(*answer),
            Err(error) => Err(error),
        }
    }
}

/// Reads the passphrase of all trial officers, after generating it if the file does not exist.
pub(super) fn shared_passphrase(file: &Path) -> Result<Passphrase, LocalClusterError> {
    if !file.exists() {
        let text = Zeroizing::new(hex::encode(rand::random::<[u8; PASSPHRASE_BYTES]>()));
        files::write_new(file, text.as_bytes(), MODE_SECRET)?;
    }
    Ok(Passphrase::read(file)?)
}

pub(super) const PASSPHRASE_FILE: &str = "passphrase";

/// Random bytes of the passphrase.
const PASSPHRASE_BYTES: usize = 16;
