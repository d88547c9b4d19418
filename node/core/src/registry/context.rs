//! The context that every rule of the registry receives, and the ways in which a rule aborts without a change.

use warifu_pki::Profile;
use warifu_protocol::{ClusterId, OrderId, Refusal, UnixMillis};

use super::old_rules::{Stamp, StampRule};
use super::records::ClusterRecord;
use super::store::StateStoreError;
use super::verified_login::VerifiedLogin;

/// The context that every command is checked against, besides the records that it names.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    /// Index of the entry.
    pub(super) index: u64,
    /// Time of the entry: the largest so far.
    pub(super) now: UnixMillis,
    pub(super) stamp: Stamp,
    pub(super) cluster: &'a ClusterRecord,
    pub(super) verified: Option<&'a VerifiedLogin>,
}

impl Context<'_> {
    /// Refuses what was signed for another cluster.
    pub(super) fn check_cluster(&self, found: ClusterId) -> Result<(), Refusal> {
        if found == self.cluster.cluster { Ok(()) } else { Err(Refusal::WrongCluster { found }) }
    }

    /// By which rules certificates and lists of the entry are read.
    pub(super) const fn profile(&self) -> Profile {
        self.stamp.profile()
    }

    /// The deadline of a ceremony's step that begins with this entry.
    pub(super) const fn step_deadline(&self) -> UnixMillis {
        self.now.plus(self.cluster.policy.ceremony_millis_max)
    }

    /// Gives the step of a key generation, refresh or repair that begins with this entry its own deadline.
    pub(super) const fn renew(&self, deadline: &mut UnixMillis) {
        if self.stamp.has(StampRule::StepDeadlines) {
            *deadline = self.step_deadline();
        }
    }
}

/// Why a command changes nothing.
#[derive(Debug)]
pub(super) enum ApplyAbort {
    /// It is refused; every node refuses it.
    Refused(Refusal),
    /// The list that came with this order is refused, and makes room for others.
    ListRefused { order: OrderId, refusal: Refusal },
    /// This node's store failed; the entry is not applied here.
    Store(StateStoreError),
}

/// Separates a refusal, which all nodes share, from a failure of this node's store.
pub(super) fn verdict_of<T>(outcome: Result<T, ApplyAbort>) -> Result<Result<T, Refusal>, StateStoreError> {
    match outcome {
        Ok(value) => Ok(Ok(value)),
        Err(ApplyAbort::Refused(refusal) | ApplyAbort::ListRefused { refusal, .. }) => Ok(Err(refusal)),
        Err(ApplyAbort::Store(error)) => Err(error),
    }
}

impl From<Refusal> for ApplyAbort {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<StateStoreError> for ApplyAbort {
    fn from(error: StateStoreError) -> Self {
        Self::Store(error)
    }
}
