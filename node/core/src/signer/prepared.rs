//! Checked work and a nonce, bound to each other until they become a signature share.

use std::fmt;

use warifu_protocol::limits::{NONCE_LIFE_MILLIS, RSA_REQUEST_AGE_MILLIS_MAX};
use warifu_protocol::wire::{NotYet, SignAnswer};
use warifu_protocol::{AuditEvent, Blob, Name, NodeId, NonceId, Refusal};
use warifu_threshold::rsa::KeySize;
use warifu_threshold::{GiveError, Given, KeyShare, Pending};

use super::check::{CheckError, CheckedKind, CheckedWork, RETRY_STORE_MILLIS, SpendKey};
use super::nonces::{MonotonicMillis, UnusedNonces};

/// The placeholder for a nonce pair in the audit log, for suites that use none.
const NO_NONCE: NonceId = NonceId::new([0; NonceId::LEN]);

/// Checked work with the nonce pair that is reserved for it.
///
/// # Security
/// The pair is consumed even if no share results. This value cannot be copied, and never returns the pair.
pub struct Prepared {
    work: CheckedWork,
    /// `None` for a suite without nonces.
    nonces: Option<UnusedNonces>,
    /// The last instant at which work without nonces may be signed. Other work expires with its nonces.
    deadline: Option<MonotonicMillis>,
}

/// The node's own part failed; the coordinator is not at fault.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// The stored share belongs to another key or node.
    #[error("the given share is not this node's share of the credential's key; repair the node's shares")]
    WrongShare,
    /// The nonce pair's life ended while the work waited.
    #[error("the nonces were generated more than {NONCE_LIFE_MILLIS} ms ago")]
    NonceExpired,
    /// Work without nonces waited past its deadline, as it does behind a stalled disk.
    #[error("the request waited too long after it was checked; check the node's disk and load")]
    Overdue,
    /// The signers' commitments do not include those of this node's nonce pair.
    #[error("the signers' commitments do not include the commitments to this node's nonces")]
    Commitments,
}

impl CheckedWork {
    /// Binds the nonce pair to this work.
    ///
    /// # Errors
    /// [`Refusal::CommitmentsChanged`] if the item's commitments for this node are not those of the pair. The pair is
    /// wiped even then, so a coordinator gets only one attempt with it.
    pub fn take(mut self, nonces: UnusedNonces) -> Result<Prepared, Refusal> {
        if !self.contribution.takes(nonces.nonces(), nonces.commitments()) {
            return Err(Refusal::CommitmentsChanged);
        }
        Ok(Prepared { work: self, nonces: Some(nonces), deadline: None })
    }

    /// Goes on without a nonce pair, where the suite has none. `now` is the instant of the check.
    ///
    /// A document may be signed only for as long as its date would still pass the check: otherwise a stalled disk
    /// could let a part out after a stop was reported as done. Work without a date lives as long as a nonce.
    ///
    /// # Errors
    /// [`Refusal::CommitmentsChanged`] for a suite that needs one.
    pub fn without_nonces(self, now: MonotonicMillis) -> Result<Prepared, Refusal> {
        if self.contribution.has_nonces() {
            return Err(Refusal::CommitmentsChanged);
        }
        let life = match &self.kind {
            CheckedKind::Document { request, .. } => {
                request.request.signing_time.plus(RSA_REQUEST_AGE_MILLIS_MAX).0.saturating_sub(self.checked_at.0)
            }
            CheckedKind::Csr | CheckedKind::KeyTest => NONCE_LIFE_MILLIS,
        };
        Ok(Prepared { work: self, nonces: None, deadline: Some(MonotonicMillis(now.0.saturating_add(life))) })
    }
}

impl Prepared {
    /// Returns the checked work.
    #[must_use]
    pub const fn work(&self) -> &CheckedWork {
        &self.work
    }

    /// As [`CheckedWork::spend_key`].
    #[must_use]
    pub const fn spend_key(&self) -> Option<SpendKey> {
        self.work.spend_key()
    }

    /// Returns the event that must be in the audit log, durably, before [`Self::start`] is called.
    #[must_use]
    pub fn audit_event(&self, coordinator: &Name) -> AuditEvent {
        let work = &self.work;
        let nonce = self.nonces.as_ref().map_or(NO_NONCE, UnusedNonces::id);
        let signers: Vec<NodeId> = work.contribution.sites().iter().filter_map(NodeId::new).collect();
        let coordinator = coordinator.clone();
        let (credential, epoch, rendered) = (work.credential, work.epoch, work.rendered);
        match &work.kind {
            CheckedKind::Document { request, certificate, .. } => AuditEvent::DocumentShare {
                request: request.clone(),
                credential,
                epoch,
                certificate: *certificate,
                rendered,
                nonce,
                signers,
                coordinator,
            },
            CheckedKind::Csr => AuditEvent::CsrShare { credential, epoch, rendered, nonce, signers, coordinator },
            CheckedKind::KeyTest => AuditEvent::KeyTestShare { credential, epoch, rendered, signers, coordinator },
        }
    }

    /// Returns the size of the key if the work is a partial RSA signature.
    #[must_use]
    pub fn part_size(&self) -> Option<KeySize> {
        self.work.contribution.part_size()
    }

    /// Does the arithmetic of [`Self::start`] that needs neither the share nor the nonces.
    pub fn work_ahead(&mut self) {
        self.work.contribution.work_ahead(&self.work.message);
    }

    /// Computes this node's signature share or proof, except for the power that [`finish_all`] adds, and consumes the
    /// nonce pair. `now` must come from the clock of the nonce pools. Only a proof uses `random`.
    ///
    /// # Errors
    /// [`SignError::NonceExpired`] if the pair is older than [`NONCE_LIFE_MILLIS`], and [`SignError::Overdue`] if work
    /// without nonces is past its deadline. Both bound how long after a stop a share can appear.
    /// [`SignError::WrongShare`] if `share` is not this node's share of the credential's key. An Ed25519 share of the
    /// wrong epoch is detected only when the coordinator combines the shares.
    pub fn start(self, now: MonotonicMillis, share: &KeyShare, random: [u8; 32]) -> Result<Pending, SignError> {
        let Self { work, nonces, deadline } = self;
        if deadline.is_some_and(|deadline| now > deadline) {
            return Err(SignError::Overdue);
        }
        if nonces.as_ref().is_some_and(|nonces| !nonces.is_alive(now)) {
            return Err(SignError::NonceExpired);
        }
        let pending = work.contribution.start(&work.message, share, nonces.map(UnusedNonces::into_nonces), random);
        pending.map_err(|error| match error {
            GiveError::WrongShare => SignError::WrongShare,
            GiveError::Commitments => SignError::Commitments,
        })
    }
}

/// Finishes what [`Prepared::start`] returned, all together, and returns the answers in order.
#[must_use]
pub fn finish_all(pending: Vec<Pending>) -> Vec<SignAnswer> {
    let answer = |given| match given {
        Given::Share { share, commitment } => SignAnswer::CommittedShare { share, commitment },
        Given::Part(part) => SignAnswer::Part(Blob(part)),
        Given::Proof(proof) => SignAnswer::Proof(Blob(proof)),
    };
    Pending::finish_all(pending).into_iter().map(answer).collect()
}

impl From<SignError> for SignAnswer {
    fn from(error: SignError) -> Self {
        match error {
            SignError::WrongShare => Self::Refused(Refusal::ShareMissing),
            SignError::NonceExpired => CheckError::nonce_unknown().into(),
            // The fault is this node's. If the item is too old by now, the next check says so.
            SignError::Overdue => Self::NotYet { reason: NotYet::Busy, retry_after_millis: RETRY_STORE_MILLIS },
            SignError::Commitments => Self::Refused(Refusal::CommitmentsInvalid { reason: error.to_string() }),
        }
    }
}

impl fmt::Debug for Prepared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Prepared({:?} of {}, <redacted>)", self.nonces.as_ref().map(UnusedNonces::id), self.work.credential)
    }
}
