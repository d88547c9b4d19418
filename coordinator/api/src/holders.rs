//! Bodies with which a platform finds its holders' credentials.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Blob, CertificateHash, CredentialId, Name, UnixMillis};

use crate::Open;

/// The card whose holder's credential is requested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CardShown {
    /// DER of the card's certificate, the one that opens sessions. It is read without a PIN.
    pub card_certificate: Blob,
    /// DER of CA certificates between it and an anchor.
    #[serde(default)]
    pub intermediates: Vec<Blob>,
}

/// A holder's credential, as a platform sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct HolderCredential {
    /// Identifier, for the statement that opens a session.
    pub credential: CredentialId,
    /// The CA's identifier of the holder.
    pub holder: Name,
    /// Its state; documents are signed while it is `active`.
    #[schema(value_type = CredentialState)]
    pub state: Open<CredentialState>,
    /// The last second in which its certificate and those of its CAs are all valid; absent while it has none.
    pub certificate_ends: Option<UnixMillis>,
    /// The common name in its certificate; absent while it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_name: Option<String>,
    /// The suite of its certificate's key, such as `rsa-2048`; absent while it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suite: Option<String>,
    /// DER of its certificate, followed by those of CAs between it and a pinned CA. It is absent if they are not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Vec<Blob>>,
    /// The cards that will be able to sign as this holder, unless she cancels them. Show them at each login.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub waiting_cards: Vec<WaitingCard>,
}

/// A card that officers have bound with notice, and that has not taken effect yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct WaitingCard {
    /// SHA-256 of its certificate.
    pub card: CertificateHash,
    /// The time from which it can log in.
    pub effective_at: UnixMillis,
}
