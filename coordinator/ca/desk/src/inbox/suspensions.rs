//! The suspensions that stand in for revocations while those wait for a second officer.

use std::collections::BTreeMap;

use warifu_client::clock::now;
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKey;
use warifu_pages::{Explain as _, text};
use warifu_protocol::stop_reason::CredentialStop;
use warifu_protocol::{CredentialId, ObjectVersion, Sha256};

use super::Caveat;
use crate::facts::Sites;
use crate::orders::{Attachment, OrderError, OrderFile, Pace, RequestFault};
use crate::{Desk, OrderPlan, Progress, Silent, StopWait};

/// Signed suspensions, by the digest of their revocation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suspensions {
    signed: Vec<(Sha256, OrderFile)>,
    /// The results so far.
    caveats: BTreeMap<Sha256, Caveat>,
}

impl Desk {
    /// Returns the credential, if the order is a revocation that lacks approvals.
    #[must_use]
    pub fn to_suspend(&self, order: &OrderFile) -> Option<CredentialId> {
        let (credential, CredentialStop::Revoke) = order.0.body.command.credential_stop()? else { return None };
        (!self.is_complete(order)).then_some(credential)
    }

    /// Signs the suspension for a revocation. It names the same holder and reason, so a leaked key is marked at once.
    pub(crate) fn suspension(&self, revocation: &OrderFile, key: &OfficerKey) -> Result<Option<OrderFile>, OrderError> {
        let Some(credential) = revocation.0.body.command.credential() else { return Ok(None) };
        let command = CredentialStop::Suspend.order(credential, revocation.0.body.command.stop_reason());
        let mut order =
            OrderFile::draft(revocation.0.body.cluster, command, ObjectVersion(0), now(), self.life_millis());
        if let Some(holder) = &revocation.1 {
            order = order.naming(holder.clone());
        }
        self.approve_one(&mut order, key)?;
        self.check_approvals(&order).map_err(|refusal| RequestFault::Refused(refusal.into()))?;
        Ok(Some(order))
    }
}

impl Suspensions {
    /// Adds the suspension for a revocation. An officer who cannot suspend may still post the revocation.
    pub(crate) fn add(&mut self, desk: &Desk, order: &OrderFile, key: &OfficerKey) {
        match desk.suspension(order, key) {
            Ok(signed) => self.signed.extend(signed.map(|signed| (order.0.body.digest(), signed))),
            Err(error) => {
                let caveat = Caveat::NotSuspended { reason: error.text(), kind: ErrorKind::Refused };
                self.caveats.insert(order.0.body.digest(), caveat);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.signed.is_empty() && self.caveats.is_empty()
    }

    /// Sends the suspensions, and returns the result for each revocation.
    pub(crate) async fn send(self, sites: &Sites, wait: StopWait, progress: &dyn Progress) -> BTreeMap<Sha256, Caveat> {
        let Self { signed, mut caveats } = self;
        let (revocations, orders): (Vec<_>, Vec<_>) = signed.into_iter().unzip();
        let plan = OrderPlan::new(orders, Attachment::None);
        let mut results = plan.send_each(sites, Pace::Together, wait, progress).await.into_iter();
        let notes: &dyn Progress = if revocations.len() == 1 { progress } else { &Silent };
        for revocation in revocations {
            let caveat = match results.next().map(|sent| sent?.into_answer(notes)) {
                Some(Ok(_)) => Caveat::Suspended,
                Some(Err(error)) => Caveat::NotSuspended { reason: error.text(), kind: error.kind() },
                None => Caveat::NotSuspended {
                    reason: text!("クラスターが応答しません。", "the cluster is unavailable"),
                    kind: ErrorKind::Unknown,
                },
            };
            caveats.insert(revocation, caveat);
        }
        caveats
    }
}
