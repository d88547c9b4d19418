//! The inputs of background ceremonies and maintenance, and the search for shares of retired epochs.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use warifu_core::ceremony::OpenShare;
use warifu_core::registry::{KeyReads as _, RsaRefreshReads as _, StateStore, StateStoreError};
use warifu_core::signer::{KeyShare, ShareRecord};
use warifu_core::site::OwnShares;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Command, CredentialId, Epoch, UnixMillis};
use warifu_threshold::ed25519::KeyPackage;

use super::CeremonyService;
use crate::disk::local::{Destruction, LocalStore, LocalStoreError, ShareStatus, SweepCursor};
use crate::disk::store::{StoreChanges, StoreError};

/// Rest after a page without shares of ended epochs, and after the last page. A pass over 800,000 keys takes four hours.
/// A refresh of RSA keys deletes its old shares itself.
const SWEEP_REST_MILLIS: u64 = 10_000;

/// The search for shares of ended epochs.
#[derive(Debug)]
pub(super) struct Sweep {
    cursor: SweepCursor,
    rest_until: UnixMillis,
    has_ended_pass: bool,
    /// The commits since the last pass began. Without one, another pass would find the same.
    changes: StoreChanges,
}

impl Sweep {
    pub(super) fn new(changes: StoreChanges) -> Self {
        Self { cursor: SweepCursor::default(), rest_until: UnixMillis(0), has_ended_pass: false, changes }
    }

    pub(super) fn is_resting(&self, now: UnixMillis) -> bool {
        now < self.rest_until && now.plus(SWEEP_REST_MILLIS) >= self.rest_until
    }
}

impl OpenShare for LocalStore {
    fn open_share(&self, credential: CredentialId, epoch: Epoch) -> Option<KeyPackage> {
        self.share(credential, epoch).unwrap_or_else(|error| {
            tracing::error!(%credential, error = &error as &dyn std::error::Error, "cannot decrypt a share");
            None
        })
    }

    fn open_record(&self, credential: CredentialId, epoch: Epoch) -> Option<ShareRecord> {
        self.share_record(credential, epoch).unwrap_or_else(|error| {
            tracing::error!(%credential, error = &error as &dyn std::error::Error, "cannot decrypt a share");
            None
        })
    }
}

impl OwnShares for LocalStore {
    type Error = LocalStoreError;

    fn damaged(&self) -> Result<BTreeSet<(CredentialId, Epoch)>, LocalStoreError> {
        self.damaged_shares()
    }

    fn find(&self, credential: CredentialId, epoch: Epoch) -> Result<Option<KeyShare>, LocalStoreError> {
        match self.share_record(credential, epoch) {
            Err(LocalStoreError::Share { .. }) => Ok(None),
            found => found.map(|record| record.and_then(|record| record.open().ok())),
        }
    }
}

/// Returns the status of one of this node's shares according to the registry.
pub(crate) fn share_status(
    view: &impl StateStore,
    handle: KeyHandle,
    epoch: Epoch,
) -> Result<ShareStatus, LocalStoreError> {
    let failed = |error: StateStoreError| StoreError::Corrupt { what: "a credential", detail: error.reason };
    Ok(match view.key_record(handle).map_err(failed)? {
        Some(record) if record.state == CredentialState::Destroyed => {
            ShareStatus::Destroyed(destruction_of(view, handle).map_err(failed)?)
        }
        Some(record) if !view.is_epoch_over(&record, epoch).map_err(failed)? => ShareStatus::Lives,
        // A credential is deleted if its key generation or import was abandoned.
        Some(_) | None => ShareStatus::Over,
    })
}

/// Returns what has ended a destroyed key. The key in use ends only with its credential, and so with all other keys.
pub(crate) fn destruction_of(state: &impl StateStore, handle: KeyHandle) -> Result<Destruction, StateStoreError> {
    let credential = state.owner_of_key(handle)?;
    let keys = state.credential_keys(credential)?;
    if keys.in_use != handle {
        return Ok(Destruction::of_key(credential, handle));
    }
    Ok(Destruction::of_credential(credential, keys.handles().collect()))
}

impl CeremonyService {
    /// Counts the shares that an applied command has repaired, found or lost. A repair is of the shares that were `stored`
    /// before it was proposed.
    pub(super) fn count(&self, command: &Command, stored: u64) {
        match command {
            Command::RepairConfirmed(_) => self.context.metrics.shares_repaired.inc_by(stored),
            Command::SharesFound(found) => self.context.metrics.shares_found.inc_by(found.body.shares.len() as u64),
            Command::SharesLost(lost) => self.context.metrics.shares_lost.inc_by(lost.body.shares.len() as u64),
            _ => {}
        }
    }

    /// Deletes the shares of ended epochs, so that a share which was stolen earlier fits none that is left. It also deletes
    /// any share of a destroyed credential, which a backup may have brought back.
    pub(super) fn sweep_shares(&self, now: UnixMillis) {
        let mut sweep = self.sweep.lock();
        if sweep.is_resting(now) {
            return;
        }
        if sweep.has_ended_pass && !sweep.changes.take() {
            sweep.rest_until = now.plus(SWEEP_REST_MILLIS);
            return;
        }
        sweep.has_ended_pass = false;
        // The state is read after the shares: an earlier view may lack the credential of a key that was just generated.
        let view = LazyCell::new(|| self.context.state.view());
        let current = |credential, epoch| share_status(view.as_ref().map_err(StoreError::clone)?, credential, epoch);
        match self.context.local.sweep_shares(&mut sweep.cursor, now, current) {
            Ok(swept) => {
                sweep.has_ended_pass = swept.is_last;
                self.context.metrics.shares_superseded.inc_by(swept.superseded as u64);
                if swept.destroyed > 0 {
                    tracing::warn!(credentials = swept.destroyed, "deleted leftover shares of destroyed credentials");
                }
                if swept.is_last || swept.superseded + swept.destroyed == 0 {
                    sweep.rest_until = now.plus(SWEEP_REST_MILLIS);
                }
            }
            Err(error) => {
                tracing::error!(error = &error as &dyn std::error::Error, "cannot delete superseded shares")
            }
        }
    }
}
