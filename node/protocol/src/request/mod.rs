//! Requests: one document to sign, signed by the session key.

mod tree;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, de};

pub use self::tree::VerifiedHeads;
use crate::canonical::{TAG_REQUEST, json_message, sha256};
use crate::{Blob, DocumentDigest, DocumentKind, RequestHash, SessionId, UnixMillis};

/// The client's name for a document: 1 to 64 characters of `A-Z a-z 0-9 - _ .`.
///
/// The national service assigns its own id (a UUID) only after the document is signed, so the client chooses this one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema), schema(pattern = "^[A-Za-z0-9._-]{1,64}$"))]
#[serde(transparent)]
pub struct DocumentId(String);

/// A text that is not a [`DocumentId`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a document id or reference must be 1 to 64 characters of A-Z a-z 0-9 - _ .")]
pub struct ParseDocumentIdError;

impl DocumentId {
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for DocumentId {
    type Err = ParseDocumentIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if text.is_empty() || text.len() > 64 || !text.bytes().all(allowed) {
            return Err(ParseDocumentIdError);
        }
        Ok(Self(text.to_owned()))
    }
}

impl<'de> Deserialize<'de> for DocumentId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

impl fmt::Display for DocumentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for DocumentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

/// The request that the session key signs. The terminal computes the digest itself from the document that it shows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The session that the request belongs to.
    pub session: SessionId,
    /// The request number, from 1 to the session's `max_signatures`. Each number signs one document.
    pub seq: u32,
    /// The kind of document.
    pub kind: DocumentKind,
    /// The client's own reference for the document. It is not compared with the document.
    pub document_id: DocumentId,
    /// SHA-256 of the canonical signed element.
    pub digest: DocumentDigest,
    /// The SigningTime to be rendered, in whole seconds (a multiple of 1000).
    pub signing_time: UnixMillis,
}

impl Request {
    /// The bytes that the session key signs.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_REQUEST, self)
    }

    /// SHA-256 of [`Self::message`].
    #[must_use]
    pub fn hash(&self) -> RequestHash {
        RequestHash::new(sha256(&self.message()))
    }
}

/// A request that the session key signed, alone or [with others](SignedRequest::sign_all).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignedRequest {
    /// The request.
    pub request: Request,
    /// The session key's signature: over the request alone, or over a tree of requests with an inclusion proof for this
    /// one.
    pub signature: Blob,
}
