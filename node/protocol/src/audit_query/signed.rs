//! Grants, signed calls and signed answers.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::calls::{AuditCall, AuditReply};
use crate::canonical::{TAG_AUDIT_ANSWER, TAG_AUDIT_CALL, TAG_AUDIT_GRANT, json_message, postcard_message, sha256};
use crate::{
    Blob, Challenge, ClusterId, CredentialId, Name, NodeId, NodeStatement, ObjectVersion, PublicKey, Refusal, Sha256,
    UnixMillis,
};

/// Longest life of an officer's grant: time for a report over a national cluster.
pub const OFFICER_GRANT_MILLIS_MAX: u64 = 60 * 60 * 1000;
/// Longest life of a card's grant: time for one search.
pub const CARD_GRANT_MILLIS_MAX: u64 = 10 * 60 * 1000;
/// A node refuses a call whose time differs from its clock by more than this and the policy's clock skew.
pub const CALL_AGE_MILLIS_MAX: u64 = 60 * 1000;
/// Largest encoded [`CallBody`]; a larger one is refused unread.
pub const CALL_BYTES_MAX: usize = 16 * 1024;

/// The person who asks.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Asker {
    /// An officer. Auditors and security officers may make every call; other officers may only count.
    Officer(Name),
    /// The holder of this credential, who may search for the entries in her own name.
    Holder(CredentialId),
}

impl fmt::Display for Asker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Officer(officer) => write!(f, "officer {officer}"),
            Self::Holder(credential) => write!(f, "the holder of credential {credential}"),
        }
    }
}

/// A delegation of the right to query audit logs to a temporary key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Grant {
    pub cluster: ClusterId,
    pub asker: Asker,
    /// The key that signs the calls. It is generated for this grant.
    pub key: PublicKey,
    /// The start of the grant.
    pub not_before: UnixMillis,
    /// The end of the grant: at most an hour after its start for an officer, and ten minutes for a card.
    pub not_after: UnixMillis,
}

impl Grant {
    /// Returns the bytes that the officer or the card signs.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_AUDIT_GRANT, self)
    }
}

/// A grant with the asker's signature.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignedGrant {
    pub grant: Grant,
    /// For a holder: DER of the card's certificate, then of the CA certificates between it and an anchor.
    pub certificates: Vec<Blob>,
    /// The signature of the officer's key or the card.
    pub signature: Blob,
}

/// The content of a call.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CallBody {
    /// The asker's clock.
    pub at: UnixMillis,
    /// Random; a node answers a call once.
    pub nonce: Challenge,
    /// The challenge that each node drew at its start. A node remembers calls only in memory, so this is what makes it
    /// refuse a call from before its start.
    pub challenges: BTreeMap<NodeId, Challenge>,
    pub call: AuditCall,
}

impl CallBody {
    /// Encodes the body.
    #[must_use]
    pub fn encode(&self) -> Blob {
        encode(self)
    }

    /// Decodes exactly one body.
    #[must_use]
    pub fn decode(bytes: &Blob) -> Option<Self> {
        decode(bytes)
    }
}

/// A call with its grant. Coordinators relay it without decoding its body.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignedCall {
    pub grant: SignedGrant,
    /// A `CallBody` of the crate `warifu-protocol`, encoded with postcard.
    pub body: Blob,
    /// The signature of the grant's key over the grant and the body.
    pub signature: Blob,
}

impl SignedCall {
    /// Returns the bytes that the grant's key signs.
    #[must_use]
    pub fn message(grant: &Grant, body: &Blob) -> Vec<u8> {
        postcard_message(TAG_AUDIT_CALL, &(grant, body))
    }

    /// Returns the hash by which answers and audit entries name the call.
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        Sha256::new(sha256(&Self::message(&self.grant.grant, &self.body)))
    }
}

/// A node's answer to one call.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct AuditAnswer {
    /// The hash of the call.
    pub call: Sha256,
    /// The version of the node's roster. It exposes a coordinator that withholds the latest roster.
    pub roster_version: ObjectVersion,
    /// An `AuditReply` or an `AuditRefusal` of the crate `warifu-protocol`, encoded with postcard.
    pub result: Blob,
}

impl AuditAnswer {
    /// Encodes the result of a call.
    #[must_use]
    pub fn new(call: Sha256, roster_version: ObjectVersion, result: &Result<AuditReply, AuditRefusal>) -> Self {
        Self { call, roster_version, result: encode(result) }
    }

    /// Decodes the result; `None` if it is malformed.
    #[must_use]
    pub fn decode(&self) -> Option<Result<AuditReply, AuditRefusal>> {
        decode(&self.result)
    }
}

impl NodeStatement for AuditAnswer {
    const TAG: &'static str = TAG_AUDIT_ANSWER;
}

/// The reason why a node does not carry out a call.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum AuditRefusal {
    /// A signature, an officer, a card or a size is wrong.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The asker may not make this call.
    #[error("{reason}")]
    Forbidden { reason: String },
    /// The grant or the call is too old, or dated ahead.
    #[error("the {what} is not valid at the node's time, {now}; check this machine's clock and start again")]
    Expired { what: String, now: UnixMillis },
    #[error("the node has answered this call before")]
    Replayed,
    /// The call lacks the node's current challenge. The asker signs a new call that has it.
    #[error("the call was not signed for the node's current start")]
    ChallengeNeeded { challenge: Challenge },
    #[error("the node has too many audit queries; try again in a few minutes")]
    Busy,
    /// The node could not produce the answer.
    #[error("{reason}")]
    Failed { reason: String },
}

fn encode<T: Serialize>(value: &T) -> Blob {
    Blob(postcard::to_vec(value).expect("calls and answers have no unsized sequences"))
}

fn decode<T: DeserializeOwned>(bytes: &Blob) -> Option<T> {
    postcard::from_bytes_exact(bytes.as_slice()).ok()
}
