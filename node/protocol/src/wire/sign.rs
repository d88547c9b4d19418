//! Frames that ask for partial signatures.

use serde::{Deserialize, Serialize};

use crate::{Blob, CertificateHash, CredentialId, Epoch, NodeId, NonceId, ObjectVersion, Refusal, SignedRequest};

/// A coordinator's request on `warifu-sign/1`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SignCall {
    /// Fresh commitments for the coordinator's pool.
    Commitments {
        /// How many; the node gives at most [`crate::limits::COMMITMENTS_PER_REPLY_MAX`].
        count: u16,
    },
    /// Signature shares for up to [`crate::limits::SIGN_BATCH_MAX`] items.
    SignBatch {
        /// The items; answers come in the same order.
        items: Vec<SignItem>,
        /// Fresh commitments wanted with the reply.
        refill: u16,
    },
    /// Takes the path of a signature without a key or an audit entry. The reply has an answer only if that fails.
    Probe {
        /// Whether the coordinator takes documents. Another coordinator asks for that before it is drained.
        is_serving: bool,
    },
}

/// One signature share to make.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignItem {
    /// What is signed; the node renders the bytes itself.
    pub work: SignWork,
    /// The credential's share epoch.
    pub epoch: Epoch,
    /// The t signers with their commitments, ascending by node, this node among them. A suite without nonces has
    /// neither: both are empty.
    pub signers: Vec<SignerCommitments>,
}

/// The things that a cluster can sign. No variant carries raw bytes to sign.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SignWork {
    /// A holder's document.
    Document {
        /// The holder's request.
        request: SignedRequest,
        /// The certificate that the coordinator will put into the document.
        certificate: CertificateHash,
    },
    /// A placeholder. Nodes refuse it for [`Self::CsrAt`].
    Csr { credential: CredentialId },
    /// The CSR of a credential, rendered from its record; as long as its key lives.
    CsrAt {
        credential: CredentialId,
        /// Version of the record that the coordinator rendered it from: the holder may have another name since, or here
        /// still.
        version: ObjectVersion,
    },
    /// The line by which a dealt key shows that its shares make it up. Nothing else signs it.
    KeyTest { credential: CredentialId },
    /// Not a part of a signature, but the proof that the part for this work was right. Only suites that sign without
    /// nonces have one.
    Proof(Box<Self>),
    /// The CSR of a credential's next key, which signs nothing else. The item has that key's epoch.
    NextCsr {
        credential: CredentialId,
        key: crate::renewal::KeyHandle,
        /// As in [`Self::CsrAt`]: the version of the credential's record.
        version: ObjectVersion,
    },
}

impl SignWork {
    /// The credential that the work names itself; a document's is its session's.
    #[must_use]
    pub fn credential(&self) -> Option<CredentialId> {
        match self {
            Self::Csr { credential }
            | Self::CsrAt { credential, .. }
            | Self::KeyTest { credential }
            | Self::NextCsr { credential, .. } => Some(*credential),
            Self::Proof(of) => of.credential(),
            Self::Document { .. } => None,
        }
    }
}

/// One signer's commitments.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignerCommitments {
    /// Who made them.
    pub node: NodeId,
    /// Which nonce pair of that node.
    pub nonce: NonceId,
    /// As in [`FreshCommitments`].
    pub commitments: Blob,
}

/// A node's fresh commitments.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FreshCommitments {
    /// Names the nonce pair.
    pub nonce: NonceId,
    /// `round1::SigningCommitments` as frost-core serializes them. A cofactor witness of each of the two points
    /// follows, which shows that they are in the prime-order group.
    pub commitments: Blob,
}

/// Reply to [`SignCall`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SignReply {
    /// One answer for each item.
    pub answers: Vec<SignAnswer>,
    /// Fresh commitments, oldest first; each lives [`crate::limits::NONCE_LIFE_MILLIS`] from now.
    pub commitments: Vec<FreshCommitments>,
}

/// Three-valued answer to one item.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SignAnswer {
    /// A placeholder. Nodes send [`Self::CommittedShare`].
    Share([u8; 32]),
    /// Not refused, but not possible now: state behind, nonce unknown.
    NotYet {
        reason: NotYet,
        /// When to ask again.
        retry_after_millis: u32,
    },
    /// Refused.
    Refused(Refusal),
    /// A part of an RSA signature.
    Part(Blob),
    /// The proof that such a part was right.
    Proof(Blob),
    /// The signature share, and the group commitment (RFC 9591 section 4.5) that it was made under. Whoever puts shares
    /// together need not work it out again.
    CommittedShare { share: [u8; 32], commitment: [u8; 32] },
}

/// Why a node cannot answer yet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum NotYet {
    /// The nonce is gone: used, expired, or made before a restart.
    NonceUnknown,
    /// The session or credential is not in this node's state, which may be behind.
    StateBehind,
    /// The node is not confirmed since its start.
    Unconfirmed,
    /// The node's queue is full.
    Busy,
    /// The node's clock has not come to the log's time, and will within [`crate::limits::LOG_AHEAD_MILLIS_MAX`].
    ClockBehind,
}
