//! Where the revocation status of cards comes from, and the OCSP answers that travel to the nodes.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Blob, ClusterRecord, CredentialId, SpkiHash};

/// The source of status of one pinned key. A key without one signs its own CRLs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct StatusSource {
    /// SHA-256 of the CA's public key.
    pub ca: SpkiHash,
    pub source: Source,
}

/// Who says whether a CA's certificates are revoked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Source {
    /// OCSP, for the certificates of cards and applicants that this key has issued.
    Ocsp {
        /// DER of the certificates of responders that may answer, besides those that the CA has certified.
        responders: Vec<Blob>,
    },
    /// CRLs that another pinned key of the same name signs.
    Crls { signer: SpkiHash },
}

impl ClusterRecord {
    /// Returns the pinned responders of a CA that goes by OCSP, and `None` for any other CA.
    #[must_use]
    pub fn ocsp_responders(&self, ca: SpkiHash) -> Option<&[Blob]> {
        match self.source_of(ca)? {
            Source::Ocsp { responders } => Some(responders),
            Source::Crls { .. } => None,
        }
    }

    /// Returns the other key that may sign this key's CRLs.
    #[must_use]
    pub fn crl_signer(&self, ca: SpkiHash) -> Option<SpkiHash> {
        match self.source_of(ca)? {
            Source::Crls { signer } => Some(*signer),
            Source::Ocsp { .. } => None,
        }
    }

    /// Returns true if any CA goes by OCSP.
    #[must_use]
    pub fn uses_ocsp(&self) -> bool {
        self.status_sources.iter().any(|one| matches!(one.source, Source::Ocsp { .. }))
    }

    fn source_of(&self, ca: SpkiHash) -> Option<&Source> {
        self.status_sources.iter().find(|one| one.ca == ca).map(|one| &one.source)
    }
}

/// A card as a responder knows it. The serial number is restricted data, so `Debug` hides it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CardSerial {
    /// The key of the CA that issued the card's certificate.
    pub ca: SpkiHash,
    /// Big-endian, without leading zeros.
    pub serial: Blob,
}

impl fmt::Debug for CardSerial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CardSerial(of the CA with key {})", self.ca)
    }
}

/// A responder's answer about a card. It has the responder's signature, so anybody may bring it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CardAnswer {
    pub card: CardSerial,
    /// DER of the OCSPResponse.
    pub answer: Blob,
}

/// The cards that a coordinator is to ask a responder about.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum CardsQuery {
    /// Those with an open session, a handover or a waiting binding, whose answer is due for renewal.
    Due { after: Option<Blob> },
    /// Those for which a complete order in the inbox lacks an answer.
    Inbox { after: Option<Blob> },
    /// Those of one credential that have an open handover.
    Handover(CredentialId),
}

/// A page of such cards. Each node lists those whose serial numbers it has.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CardsToAsk {
    pub cards: Vec<CardSerial>,
    /// The `after` of the next page. A page may be empty and still have a next one.
    pub next: Option<Blob>,
}
