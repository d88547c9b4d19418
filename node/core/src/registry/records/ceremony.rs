//! Key generations, refreshes, repairs and imports of Ed25519 keys.

use serde::{Deserialize, Serialize};
use warifu_protocol::{Blob, BootId, CredentialId, Epoch, KeyImport, NodeId, Sha256, UnixMillis};
use warifu_threshold::ed25519::dkg::KeySource;

use super::credential::Holding;

/// The kind of a ceremony.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CeremonyKind {
    /// New keys.
    Generate,
    /// New shares of keys that are there.
    Refresh,
}

impl From<CeremonyKind> for KeySource {
    fn from(kind: CeremonyKind) -> Self {
        match kind {
            CeremonyKind::Generate => Self::Generate,
            CeremonyKind::Refresh => Self::Refresh,
        }
    }
}

/// A key generation or a refresh.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CeremonyRecord {
    /// What it makes.
    pub kind: CeremonyKind,
    /// The node that opened it because it was due, without an order of its own: then it is forgotten when it ends.
    pub opened_by: Option<NodeId>,
    /// Who may take part, ascending: all nodes in a key generation, the share nodes in a refresh.
    pub candidates: Vec<NodeId>,
    /// Attempt, from 1.
    pub attempt: u32,
    /// Credentials, in the order of the enrolments.
    pub credentials: Vec<CredentialId>,
    /// Participants of this attempt, ascending.
    pub participants: Vec<NodeId>,
    /// Entry time from which the present step of this attempt is overdue.
    pub deadline: UnixMillis,
    pub step: CeremonyStep,
    /// Nodes whose round-1 packages of this attempt are in the log.
    pub round1: Vec<NodeId>,
    /// Nodes whose round-2 hashes of this attempt are in the log.
    pub round2: Vec<NodeId>,
    /// Nodes that confirmed this attempt, ascending.
    pub confirmed: Vec<NodeId>,
    /// What each of them confirmed, in the same order: hash of transcript and public key packages. All must be equal.
    pub outcomes: Vec<Sha256>,
    /// Participants of a refresh that sign in the new epoch, ascending.
    pub receipts: Vec<NodeId>,
}

impl CeremonyRecord {
    /// The first attempt of a ceremony that an order opened, with all candidates in it.
    #[must_use]
    pub fn opened(
        kind: CeremonyKind,
        credentials: Vec<CredentialId>,
        candidates: Vec<NodeId>,
        deadline: UnixMillis,
    ) -> Self {
        Self {
            kind,
            opened_by: None,
            attempt: 1,
            credentials,
            participants: candidates.clone(),
            candidates,
            deadline,
            step: CeremonyStep::Round1,
            round1: Vec::new(),
            round2: Vec::new(),
            confirmed: Vec::new(),
            outcomes: Vec::new(),
            receipts: Vec::new(),
        }
    }
}

/// A repair that is under way. It is forgotten when it ends.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RepairRecord {
    /// The node that lacks the shares.
    pub receiver: NodeId,
    /// Its process that asked for them.
    pub boot: BootId,
    /// The store that it lacks them on.
    pub store_number: u32,
    /// Whose shares, and of which epoch, ascending.
    pub credentials: Vec<(CredentialId, Epoch)>,
    /// Nodes that held a share of each when the repair began, ascending.
    pub candidates: Vec<NodeId>,
    /// How often an attempt had to do without each of them, or [`Self::EXPELLED`] or [`Self::GONE`].
    pub demerits: Vec<u32>,
    /// Attempt, from 1.
    pub attempt: u32,
    /// The t candidates that help in this attempt, ascending.
    pub helpers: Vec<NodeId>,
    /// Helpers whose commitments of this attempt are in the log and fit, ascending.
    pub committed: Vec<NodeId>,
    /// Entry time from which whoever is waited for may be left out.
    pub deadline: UnixMillis,
}

impl RepairRecord {
    /// The demerits of a helper that was shown to lie: it does not help in this repair again.
    pub const EXPELLED: u32 = u32::MAX;
    /// Those of one that has left the roster, or lost its store, since the repair began.
    pub const GONE: u32 = u32::MAX - 1;

    /// Sets a candidate's demerits; false if it is none.
    pub(in crate::registry) fn set_demerits(&mut self, candidate: NodeId, demerits: u32) -> bool {
        let place = self.candidates.iter().position(|node| *node == candidate);
        let own = place.and_then(|place| self.demerits.get_mut(place));
        own.map(|own| *own = demerits).is_some()
    }
}

/// Public points that a repair is checked against, in the order of its credentials.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RepairBasis {
    /// The candidates' verifying shares.
    pub verifying_shares: Vec<Vec<[u8; 32]>>,
    /// The receiver's.
    pub receiver: Vec<[u8; 32]>,
}

/// The import of a key. The record outlasts it, so that its order cannot be used again and clients can read the
/// outcome.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ImportRecord {
    /// The credential that gets the key.
    pub credential: CredentialId,
    /// Every node of the roster when the import began, ascending, with the store that its share goes into. All must
    /// confirm.
    pub participants: Vec<Holding>,
    /// Entry time from which the import may be given up.
    pub deadline: UnixMillis,
    pub step: ImportStep,
    /// Participants that confirmed, ascending.
    pub confirmed: Vec<NodeId>,
    /// What is imported; gone when the import has ended.
    pub terms: Option<ImportTerms>,
}

/// The terms of an import.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ImportTerms {
    /// As it was ordered.
    pub import: KeyImport,
    /// The serialized `PublicKeyPackage` that follows from it.
    pub public_key_package: Blob,
}

/// Steps of an import.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ImportStep {
    /// Waits for confirmations.
    Open,
    /// All confirmed; the key is in use.
    Done,
    /// It was given up, and its credential is deleted.
    Failed,
}

impl ImportRecord {
    /// All that must confirm, ascending.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.participants.iter().map(|holding| holding.node).collect()
    }
}

/// Steps of a ceremony.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CeremonyStep {
    /// Waits for round-1 packages.
    Round1,
    /// Waits for round-2 hashes.
    Round2,
    /// Waits for confirmations.
    Confirm,
    /// All confirmed; the keys are in use.
    Done,
    /// Given up after too many attempts or with too few participants.
    Failed,
    /// A refresh: both epochs sign, until all participants have said that they have the new one.
    Switch,
}
