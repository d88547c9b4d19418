//! The scan of this node's own shares. A share that the log assigns to this node but that is damaged or missing is
//! reported as lost. A share that the log counts as lost but that a backup restored is reported as found.
//!
//! Each report carries this node's next sequence number, so it cannot take effect twice or after a later report.

use std::collections::BTreeSet;

use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::{Command, CredentialId, Epoch, NodeId, SharesFound, SharesLost, UnixMillis};

use super::ceremonies::Cause;
use crate::ceremony::{OpenShare, PROPOSE_RETRY_MILLIS, rests};
use crate::identity::NodeIdentity;
use crate::registry::{KeyReads as _, Registry as _, StateStore};
use crate::signer::KeyShare;

/// The number of keys in one page of the scan, which takes a few milliseconds.
const PAGE: usize = 128;

/// The pause after a page without findings is the pause between passes divided by this. In the daemon that is 12 s, so
/// a pass over 800,000 keys takes a day.
const PAGE_REST_DIVISOR: u64 = 300;

/// This node's own shares, on its disk.
pub trait OwnShares: OpenShare {
    /// A failure of the store as a whole. It never causes a share to be reported as lost.
    type Error: std::error::Error + Send + Sync + 'static;

    /// Returns the shares that failed to decrypt when they were needed.
    ///
    /// # Errors
    /// When the store fails.
    fn damaged(&self) -> Result<BTreeSet<(CredentialId, Epoch)>, Self::Error>;

    /// Opens a share; nothing if it is damaged or gone.
    ///
    /// # Errors
    /// When the store fails, or is locked.
    fn find(&self, credential: CredentialId, epoch: Epoch) -> Result<Option<KeyShare>, Self::Error>;
}

/// The position and findings of the scan. Losing it loses only the current pass.
#[derive(Debug)]
pub(super) struct ShareCheck {
    rest_millis: u64,
    after: Option<CredentialId>,
    rest_until: UnixMillis,
    /// The first pass has no rests, because the store may have been changed while the node was down.
    is_first_pass: bool,
    lost: BTreeSet<(CredentialId, Epoch)>,
    found: BTreeSet<(CredentialId, Epoch)>,
    said_at: Option<UnixMillis>,
}

impl ShareCheck {
    /// Creates a scan that pauses for `rest_millis` between passes.
    pub(super) const fn new(rest_millis: u64) -> Self {
        Self {
            rest_millis,
            after: None,
            rest_until: UnixMillis(0),
            is_first_pass: true,
            lost: BTreeSet::new(),
            found: BTreeSet::new(),
            said_at: None,
        }
    }

    /// Returns true if there is nothing to report, and the next page is not due.
    pub(super) fn is_resting(&self, now: UnixMillis) -> bool {
        self.lost.is_empty() && self.found.is_empty() && rests(now, self.rest_until, self.rest_millis)
    }

    /// Drops the findings that the log has settled, and scans the next page if it is due.
    pub(super) fn look<S: StateStore>(
        &mut self,
        now: UnixMillis,
        own: NodeId,
        state: &S,
        local: &impl OwnShares,
    ) -> Result<(), Cause> {
        let stores = state.store_numbers()?;
        self.lost.extend(local.damaged()?);
        let mut held = BTreeSet::new();
        for (credential, epoch) in std::mem::take(&mut self.lost) {
            if state.key_record(credential)?.is_some_and(|record| record.is_share_held(epoch, own, &stores)) {
                held.insert((credential, epoch));
            }
        }
        self.lost = held;
        let mut missing = BTreeSet::new();
        for (credential, epoch) in std::mem::take(&mut self.found) {
            if let Some(record) = state.key_record(credential)?
                && record.epoch == epoch
                && state.may_find_share(credential, &record, own, &stores)?
            {
                missing.insert((credential, epoch));
            }
        }
        self.found = missing;
        let findings = self.lost.len() + self.found.len();
        if findings >= CEREMONY_CREDENTIALS_MAX || rests(now, self.rest_until, self.rest_millis) {
            return Ok(());
        }
        let page = state.key_records(self.after, PAGE)?;
        let is_last = page.len() < PAGE;
        for (credential, record) in page {
            let epochs = [Some(record.epoch), record.previous.as_ref().map(|previous| previous.epoch)];
            for epoch in epochs.into_iter().flatten().filter(|epoch| record.is_share_held(*epoch, own, &stores)) {
                if local.find(credential, epoch)?.is_none() {
                    self.lost.insert((credential, epoch));
                }
            }
            // The repair of RSA keys finds their restored shares itself.
            if state.may_find_share(credential, &record, own, &stores)?
                && let Ok(Some(KeyShare::Ed25519(share))) = local.find(credential, record.epoch)
                && record.is_share_of(own, Some(share.verifying_share()))
            {
                self.found.insert((credential, record.epoch));
            }
            self.after = Some(credential);
        }
        if is_last {
            (self.after, self.is_first_pass) = (None, false);
            self.rest_until = now.plus(self.rest_millis);
        } else if !self.is_first_pass && self.lost.len() + self.found.len() == findings {
            self.rest_until = now.plus(self.rest_millis / PAGE_REST_DIVISOR);
        }
        Ok(())
    }

    /// Reports the lost and found shares that were not reported recently. Shares that could not be decrypted for use
    /// count as lost too.
    pub(super) fn say<S: StateStore>(
        &mut self,
        now: UnixMillis,
        identity: &NodeIdentity,
        state: &S,
    ) -> Result<Option<Command>, Cause> {
        let is_said = self.said_at.is_some_and(|at| now.distance(at) < PROPOSE_RETRY_MILLIS);
        if is_said || (self.lost.is_empty() && self.found.is_empty()) {
            return Ok(None);
        }
        let Some(record) = state.node(identity.node())? else { return Ok(None) };
        let number = record.next_share_report_seq();
        self.said_at = Some(now);
        let named = |shares: &BTreeSet<_>| shares.iter().copied().take(CEREMONY_CREDENTIALS_MAX).collect::<Vec<_>>();
        if self.lost.is_empty() {
            let shares = named(&self.found);
            tracing::info!(
                count = shares.len(),
                "shares of this node were restored from a backup; reporting them as available again"
            );
            return Ok(Some(Command::SharesFound(identity.sign(SharesFound { number, shares }))));
        }
        let shares = named(&self.lost);
        tracing::warn!(
            count = shares.len(),
            "shares of this node are damaged or missing; reporting them as lost so that they are repaired"
        );
        Ok(Some(Command::SharesLost(identity.sign(SharesLost { number, shares }))))
    }
}
