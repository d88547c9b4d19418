//! One party's signed attestation.

use serde::{Deserialize, Serialize};
use warifu_protocol::canonical::{TAG_ATTESTATION, json_message, sha256};
use warifu_protocol::{Blob, ClusterId, Name, OfficerRole, RosterChainError, Sha256, UnixMillis};

use crate::answers::{Answers, AnswersError};
use crate::party::Party;

/// The domain tag of an attestation's digest.
const TAG_BODY: &str = "warifu-attestation-body-v1";

/// The signed part of an attestation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AttestationBody {
    /// The digest of the attestation before this one, or of the report.
    pub previous: Sha256,
    pub party: Party,
    pub officer: Name,
    /// The signer's clock.
    pub at: UnixMillis,
    pub answers: Answers,
}

impl AttestationBody {
    #[must_use]
    pub fn digest(&self) -> Sha256 {
        Sha256::new(sha256(&json_message(TAG_BODY, self)))
    }

    /// Returns the bytes that the officer's key signs.
    #[must_use]
    pub fn message(&self) -> Vec<u8> {
        json_message(TAG_ATTESTATION, &self.digest())
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Attestation {
    pub body: AttestationBody,
    pub signature: Blob,
}

/// A report's roster or one of its attestations is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    #[error("the report is about cluster {found}, but the genesis is that of cluster {expected}")]
    OtherCluster { found: ClusterId, expected: ClusterId },
    #[error("the report's roster does not follow from the genesis")]
    Roster(#[from] RosterChainError),
    #[error("the report's sites, officers or policy are not those that its orders lead to")]
    RosterDiffers,
    #[error("the report or an earlier attestation was changed after the {party} signed")]
    Changed { party: Party },
    #[error("the {party} has already signed this report; to change an attestation, prepare a new report")]
    SignedAlready { party: Party },
    #[error("the custodian must sign before the CA")]
    CustodianFirst,
    #[error("the CA must sign before the expert meeting")]
    CaFirst,
    #[error("a report of this earlier format has no place for the expert meeting; prepare a new report")]
    NoPlaceForMeeting,
    #[error("officer {officer} was not in the roster when the report was prepared")]
    OfficerUnknown { officer: Name },
    #[error("officer {officer} has the role {role}; only auditors, assessors and security officers sign reports")]
    OfficerRole { officer: Name, role: OfficerRole },
    #[error("by the roster, officer {officer} signs for {organization:?}; leave `organization` empty in the answers")]
    OtherOrganization { officer: Name, organization: String },
    #[error("the roster has another key for officer {officer}; use the key that belongs to this cluster")]
    OtherKey { officer: Name },
    #[error("officer {officer} signed for the {earlier}; another officer must sign for the {party}")]
    SameOfficer { officer: Name, earlier: Party, party: Party },
    #[error("the signature of officer {officer} is invalid: the attestation was changed, or another key signed it")]
    SignatureInvalid { officer: Name },
    #[error(transparent)]
    Answers(#[from] AnswersError),
}
