//! The markers of a site's consent to a recovery plan. They outlast the machine, so its old store never starts again, and
//! it never helps to recover a second cluster. A node that learns of the recovery while it runs stops for good.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use warifu_core::identity::NodeIdentity;
use warifu_core::recovery::{RecoveryPlan, store_of};
use warifu_protocol::{AuditEntry, AuditEvent, ClusterId, PublicKey, Sha256};

use crate::base::{blocking, clock, durable};
use crate::disk::config::NodeConfig;
use crate::disk::keys;
use crate::disk::local::LocalStore;
use crate::replicated::context::NodeContext;

/// The time after which a journal's directory that does not respond counts as missing.
pub(super) const MOUNT_PATIENCE: Duration = Duration::from_secs(5);

/// The markers of one identity key. Each has the digest of the plan.
pub(crate) struct Fence(Vec<PathBuf>);

impl Fence {
    pub(crate) fn new(config: &NodeConfig, keys: Option<&Path>, identity: &PublicKey) -> Self {
        let places = [config.node.journal.as_deref(), keys, Some(&config.node.data)];
        Self(places.into_iter().flatten().map(|place| place.join(marker_name(identity))).collect())
    }

    /// Fails if the site has consented to a plan that is neither this one nor given up for it.
    pub(crate) fn admits(&self, plan: &RecoveryPlan) -> anyhow::Result<()> {
        match self.plans()?.into_iter().find(|other| *other != plan.digest && !plan.body.replaces.contains(other)) {
            Some(other) => bail!(
                "this site has consented to the plan {other}; a new plan must give that one up with `--replaces {other}`"
            ),
            None => Ok(()),
        }
    }

    pub(crate) fn raise(&self, plan: &RecoveryPlan) -> anyhow::Result<()> {
        self.admits(plan)?;
        self.0.iter().try_for_each(|path| durable::write(path, format!("{}\n", plan.digest).as_bytes()))
    }

    /// Fails unless this is the plan to which the site has consented last.
    pub(crate) fn require(&self, plan: &RecoveryPlan) -> anyhow::Result<()> {
        let plans = self.plans()?;
        ensure!(
            plans.len() == self.0.len(),
            "a marker of this site's consent is missing: use the machine and the directories of the consent"
        );
        match plans.into_iter().find(|other| *other != plan.digest) {
            Some(other) => bail!("this site has since consented to the plan {other}, and applies no other"),
            None => Ok(()),
        }
    }

    fn plans(&self) -> anyhow::Result<Vec<Sha256>> {
        let read = |path: &PathBuf| match std::fs::read_to_string(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            text => Some(
                (|| anyhow::Ok(text?.trim().parse()?))().with_context(|| format!("cannot read {}", path.display())),
            ),
        };
        self.0.iter().filter_map(read).collect()
    }
}

pub(super) fn marker_name(identity: &PublicKey) -> String {
    format!("retired-{}", store_of(identity))
}

/// Fails if the site has consented to a plan that retires this identity key.
pub(crate) fn refuse_retired(config: &NodeConfig, identity: &PublicKey) -> anyhow::Result<()> {
    Fence::new(config, None, identity).0.iter().try_for_each(|marker| refuse_marker(marker))
}

/// Fails if the saved keys in this directory have passed to a successor of the node, whose backups it would delete.
pub(crate) fn refuse_retired_backup(config: &NodeConfig, cluster: ClusterId, keys: &Path) -> anyhow::Result<()> {
    // A backup that needs the key reports why it does not load.
    let Ok(key) = keys::load_identity_key(&config.node.keys) else { return Ok(()) };
    refuse_marker(&keys.join(marker_name(&NodeIdentity::new(config.node.id, cluster, key).public_key())))
}

/// As [`refuse_retired`], for a node that starts. A journal that does not respond is left to the confirmation.
pub(crate) async fn refuse_retired_start(config: &NodeConfig, identity: &PublicKey) -> anyhow::Result<()> {
    let beside_store = config.node.data.join(marker_name(identity));
    refuse_marker(&beside_store)?;
    let Some(directory) = &config.node.journal else { return Ok(()) };
    let marker = directory.join(marker_name(identity));
    let look = blocking::run(move || {
        refuse_marker(&marker).inspect_err(|_| {
            // The next start may have an older copy of the journal.
            if let Err(error) = durable::copy(&marker, &beside_store) {
                tracing::warn!("cannot keep the marker beside the store: {error:#}");
            }
        })
    });
    let Ok(looked) = tokio::time::timeout(MOUNT_PATIENCE, look).await else { return Ok(()) };
    looked?
}

fn refuse_marker(marker: &Path) -> anyhow::Result<()> {
    ensure!(
        !marker.exists(),
        "{} shows that a recovery has retired this node's store and keys: finish `recover apply`, or take this old disk out of use",
        marker.display()
    );
    Ok(())
}

/// Stops a running node for good. `cause` says how it knows that a recovery has retired its store. Blocks.
///
/// The node stops even if its store cannot record that, which is the only error. It leaves Raft and ends its background
/// work, but still says why and serves its audit log. A repetition changes nothing.
pub(crate) fn stop_for_good(context: &NodeContext, cause: &str) -> anyhow::Result<()> {
    let text = format!(
        "this node has stopped for good, because a recovery has retired its store ({cause}); take this machine out of use: see runbooks/node-unconfirmed.md"
    );
    if context.gate.stopped_for_good().is_none() {
        tracing::error!(text, "ALARM: this node has stopped signing");
    }
    context.gate.stop_for_good(text.clone());
    let recorded = context.local.note_stopped_for_good(AuditEntry::new(clock::now(), AuditEvent::Alarm { text }));
    recorded.context("the store cannot record its stop, so never start this node again").inspect_err(|error| {
        tracing::error!("{error:#}");
    })
}

/// Fails if the store has stopped for good. Blocks.
pub(crate) fn refuse_stopped(local: &LocalStore) -> anyhow::Result<()> {
    match local.stopped_for_good()? {
        Some(time) => bail!(
            "this node stopped for good at {time}, because a recovery has retired its store; take this machine out of use: see runbooks/node-unconfirmed.md"
        ),
        None => Ok(()),
    }
}
