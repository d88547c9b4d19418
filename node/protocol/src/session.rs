//! Sessions: the statement that the card signs, and the messages that open and close a session.
//!
//! A session is closed by its own key or, where that is lost or at another terminal, by the card that opened it. What
//! either signs is the session's identifier under a tag of its own, and nothing else. That is bound to cluster,
//! credential and card, because the identifier is the hash of a statement that names them; and it needs no time,
//! because it can be used once: a session that is closed stays closed. The state keeps which card opened it. So whether
//! a closing is valid depends on nothing that may change between the moment when a site obeys it and the moment when
//! the log has it, and no list or policy keeps a holder from ending a session. A further card of the holder does not
//! end it: whether that is bound may change.
//!
//! To find the sessions, any card that opens some for the credential signs an enquiry. It opens and ends nothing, and
//! is refused after some minutes, so that a platform which relays it does not learn for ever where the holder works.

use serde::{Deserialize, Serialize};

use crate::canonical::{
    TAG_CARD_CLOSE, TAG_CLOSE, TAG_POSSESSION, TAG_SESSION, TAG_SESSION_ENQUIRY, TAG_TERMINAL, json_message, sha256,
};
use crate::{
    Blob, CertificateHash, Challenge, ClusterId, CredentialId, Name, PublicKey, SessionId, TerminalId, UnixMillis,
};

/// The purpose that a session may be used for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub enum Purpose {
    /// Prescriptions or dispensings, as the holder's role allows.
    #[serde(rename = "e-prescription")]
    EPrescription,
}

/// The statement that the card signs. The terminal renders it from its own session key and nodes render it again;
/// nobody sends the text.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Statement {
    pub cluster: ClusterId,
    /// Credential that the session signs with.
    pub credential: CredentialId,
    /// Key that signs the requests: Ed25519 or ECDSA P-256.
    pub session_key: PublicKey,
    pub facility: Name,
    /// The terminal at which the session is opened.
    pub terminal: TerminalId,
    pub purpose: Purpose,
    /// The start of the session.
    pub not_before: UnixMillis,
    /// The expiry of the session, at most 18 hours after its start.
    pub not_after: UnixMillis,
    /// The highest request number; numbers start at 1.
    pub max_signatures: u32,
    /// Random; a statement opens one session.
    pub nonce: Challenge,
}

impl Statement {
    /// The bytes that the card signs.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_SESSION, self)
    }

    /// The session's id: SHA-256 of [`Self::message`].
    #[must_use]
    pub fn session(&self) -> SessionId {
        SessionId::new(sha256(&self.message()))
    }

    /// The bytes that the terminal signs.
    #[must_use]
    pub fn terminal_message(&self) -> Vec<u8> {
        json_message(TAG_TERMINAL, self)
    }

    /// The bytes that the session key signs to prove its possession.
    #[must_use]
    pub fn possession_message(&self) -> Vec<u8> {
        json_message(TAG_POSSESSION, self)
    }
}

/// The statement, certificates and signatures that open a session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionOpening {
    /// The typed fields of the statement.
    pub statement: Statement,
    /// DER of the card's certificate.
    pub card_certificate: Blob,
    /// DER of CA certificates between it and an anchor.
    pub intermediates: Vec<Blob>,
    /// The card's signature over [`Statement::message`]: PKCS#1 v1.5 with SHA-256, or ECDSA P-384 with SHA-384 as r ‖
    /// s.
    pub card_signature: Blob,
    /// The terminal's signature over [`Statement::terminal_message`].
    pub terminal_signature: Blob,
    /// The session key's signature over [`Statement::possession_message`].
    pub possession: Blob,
    /// DER of an OCSP answer about the card. The coordinator adds it where the card's CA goes by OCSP.
    pub ocsp: Option<Blob>,
}

/// A session key's own request to end its session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionClosing {
    pub session: SessionId,
    /// The session key's signature over [`closing_message`].
    pub signature: Blob,
}

/// The bytes that a session key signs to close its session.
#[must_use]
pub fn closing_message(session: SessionId) -> Vec<u8> {
    json_message(TAG_CLOSE, &session)
}

/// A request to close a session, signed by the card that opened it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CardClosing {
    pub session: SessionId,
    /// DER of the card's certificate, the one that opened the session.
    pub card_certificate: Blob,
    /// The card's signature over [`card_closing_message`], as in [`SessionOpening::card_signature`].
    pub card_signature: Blob,
}

/// The bytes that a card signs to close a session that it opened.
#[must_use]
pub fn card_closing_message(session: SessionId) -> Vec<u8> {
    json_message(TAG_CARD_CLOSE, &session)
}

/// A holder's request, signed by a card, to list the open sessions of a credential at all terminals.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SessionEnquiry {
    pub cluster: ClusterId,
    /// The holder's credential.
    pub credential: CredentialId,
    /// The time of the enquiry. It is accepted for [`crate::limits::STATEMENT_AGE_MILLIS_MAX`].
    pub at: UnixMillis,
}

impl SessionEnquiry {
    /// The bytes that the card signs.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_SESSION_ENQUIRY, self)
    }
}

/// An enquiry with the card's signature.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SignedEnquiry {
    /// The enquiry.
    pub enquiry: SessionEnquiry,
    /// DER of the certificate of a card that is bound to the credential.
    pub card_certificate: Blob,
    /// The card's signature over [`SessionEnquiry::message`], as in [`SessionOpening::card_signature`].
    pub card_signature: Blob,
}

/// A session that is open according to the log. It may have expired, because expiry is not logged.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct OpenSession {
    pub session: SessionId,
    /// The statement that the card signed.
    pub statement: Statement,
    /// SHA-256 of the certificate of the card that opened it, and may close it.
    pub card: CertificateHash,
}
