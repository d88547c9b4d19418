//! Frames between nodes: ceremonies, confirmation and witnessing.

use serde::{Deserialize, Serialize};

use crate::canonical::{TAG_JOURNAL_FOUND, TAG_ROUND2};
use crate::{
    Blob, BootId, CeremonyId, CredentialId, Epoch, NodeId, NodeSigned, NodeStatement, Refusal, RepairPart, StateMark,
    StateRoot,
};

/// A request between nodes on `warifu-ceremony/1`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CeremonyCall {
    /// A placeholder. Nodes refuse a secret that is not [bound](Self::Bound) to its terms.
    Round2(Box<NodeSigned<Round2>>),
    /// The state root at the asker's `NodeStarted`.
    StateRoot {
        /// The asker's boot id.
        boot: BootId,
        /// Index of its `NodeStarted`.
        index: u64,
    },
    /// What this node's state remembers of the asker. Only a new store of 0.5.0 still asks so.
    Remembered,
    /// A placeholder, as [`Self::Round2`] is.
    Repair(Box<RepairScalars>),
    /// The mark of this node's state right after the entry with this index.
    StateMark {
        /// Log index.
        index: u64,
    },
    /// Shares of RSA keys that the asker lost and this node has, too.
    Shares {
        /// Whose keys and of which epoch, at most [`crate::limits::SHARES_ASKED_MAX`].
        keys: Vec<(CredentialId, Epoch)>,
        /// A key made for this call, which the shares are sealed for.
        sealing: Blob,
    },
    /// As [`Self::Remembered`], and refused if a copy of the asker's store has just asked so.
    Starting {
        /// The asker's boot id.
        boot: BootId,
        /// As in [`crate::NodeStarted`].
        earlier: Vec<BootId>,
    },
    /// A placeholder, as [`Self::Round2`] is.
    Seeds { epoch: Epoch, sealed: Blob },
    /// The kept records of entries that the asker's snapshot skipped.
    Records {
        /// The first Raft index.
        from: u64,
        /// The last Raft index.
        through: u64,
    },
    /// A checkpoint of the asker's audit log, to be cosigned.
    Witness(crate::CheckpointOffer),
    /// A secret with its terms.
    Bound(Box<super::BoundSecret>),
    /// A message in the generation of an RSA key.
    Generation(crate::generation::RoundMessage),
    /// Proofs of origin that the asker lacks, at most [`crate::generation::PROOFS_ASKED_MAX`].
    OriginProofs(Vec<CredentialId>),
    /// Whether the node can sign this now.
    FindJournal(JournalFound),
}

/// A node's statement that it has just read its own journal, and that no marker of a recovery lies beside it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct JournalFound {
    /// The asker's boot id.
    pub boot: BootId,
    /// How often the asker has asked in this start.
    pub round: u64,
}

impl NodeStatement for JournalFound {
    const TAG: &'static str = TAG_JOURNAL_FOUND;
}

/// A node's record of another node's latest start.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Remembered {
    /// Its store.
    pub store: crate::StoreId,
    /// Its boot id.
    pub boot: BootId,
}

/// Round-2 packages for one recipient.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round2 {
    pub ceremony: CeremonyId,
    pub attempt: u32,
    pub to: NodeId,
    /// Serialized `dkg::round2::Package`s, in the order of the enrolments.
    pub packages: Vec<Blob>,
}

impl std::fmt::Debug for Round2 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Round2({} attempt {} to {}, <redacted>)", self.ceremony, self.attempt, self.to)
    }
}

impl NodeStatement for Round2 {
    const TAG: &'static str = TAG_ROUND2;
}

impl Drop for Round2 {
    fn drop(&mut self) {
        use zeroize::Zeroize;
        for package in &mut self.packages {
            package.0.zeroize();
        }
    }
}

/// The deltas or sigmas of one helper for one node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairScalars {
    /// What the helper signs: for whom they are, and their hashes.
    pub part: NodeSigned<RepairPart>,
    /// Ed25519 scalars, in the order of the credentials.
    pub scalars: Vec<[u8; 32]>,
}

impl std::fmt::Debug for RepairScalars {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let RepairPart { ceremony, attempt, to, kind, .. } = &self.part.body;
        write!(f, "RepairScalars({ceremony} attempt {attempt}, {kind:?} to {to}, <redacted>)")
    }
}

impl Drop for RepairScalars {
    fn drop(&mut self) {
        use zeroize::Zeroize;
        self.scalars.zeroize();
    }
}

/// Reply to [`CeremonyCall`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CeremonyReply {
    /// The packages are taken, now or before.
    Taken,
    /// The state root.
    StateRoot(NodeSigned<StateRoot>),
    /// What is remembered of the asker; `None` before its first start.
    Remembered(Option<Remembered>),
    /// Not yet: this node has not applied that entry.
    NotYet,
    /// Refused.
    Refused(Refusal),
    /// The mark of the state.
    StateMark(NodeSigned<StateMark>),
    /// For each key the shares that both nodes hold, sealed one by one; none where the asker is to have none.
    Shares(Vec<Vec<Blob>>),
    /// The first of the records that were asked for.
    Records(crate::retention::RecordPage),
    /// The answer to a checkpoint.
    Witness(crate::WitnessAnswer),
    /// Those of the proofs that the node has.
    OriginProofs(Vec<crate::generation::OriginProof>),
    /// The node has its journal.
    JournalFound(NodeSigned<JournalFound>),
}
