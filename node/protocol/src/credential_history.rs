//! All that a credential has and has had, and the lists of credentials to which something is owed.

use serde::{Deserialize, Serialize};

use crate::directory::CardStatus;
use crate::key_directory::KeysRow;
use crate::wire::CredentialState;
use crate::{AuthenticatorKind, CertificateHash, CredentialId, UnixMillis};

/// Credential histories in the answers to one query. One has about 1 kB, and 2 kB more for each former key.
pub const HISTORIES_MAX: u16 = 256;
/// A duty's list is counted up to this many rows, so that a page costs the same however long the list is.
pub const DUE_TOTAL_MAX: u64 = 10_000;

/// A credential with its keys, certificates, cards and names, including those that have ended.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[cfg_attr(feature = "schema", schema(as = Career))]
pub struct CredentialHistory {
    pub keys: KeysRow,
    /// The name that officers recorded. It differs from the row's while the certificate has another.
    pub recorded_kanji: Option<String>,
    /// The oldest first.
    pub former_names: Vec<FormerName>,
    /// The oldest first; the last is the installed one.
    pub certificates: Vec<CertificateRow>,
    /// Certificates that were replaced before version 5. Only the CA knows their serial numbers and ends.
    pub unrecorded_certificates: Vec<CertificateHash>,
    /// Those that are bound, suspended or pending.
    pub cards: Vec<CardStatus>,
    /// The oldest first.
    pub ended_cards: Vec<EndedCard>,
    pub enrolled_at: Option<UnixMillis>,
    /// The time at which it was revoked, or destroyed without a revocation.
    pub ended_at: Option<UnixMillis>,
    /// The time at which the policy destroys a revoked credential.
    pub destroy_at: Option<UnixMillis>,
}

impl CredentialHistory {
    /// Returns the time since which the key in use is marked as leaked, if she has a certificate and has not ended.
    #[must_use]
    pub fn leaked_since(&self) -> Option<UnixMillis> {
        self.certificates.last().filter(|_| self.keys.holder.state == CredentialState::Suspended)?.revocation_due_since
    }

    /// Lists the certificates that the CA has still to revoke.
    pub fn owed_revocations(&self, now: UnixMillis) -> impl Iterator<Item = &CertificateRow> {
        self.certificates.iter().filter(move |certificate| certificate.is_revocation_owed(now))
    }
}

/// A name or registration number that a holder no longer has.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct FormerName {
    pub kind: NameKind,
    pub name: String,
    pub until: UnixMillis,
}

/// The ways in which a holder is named.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NameKind {
    Latin,
    Kanji,
    Kana,
    Number,
}

/// A card that was bound.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct EndedCard {
    pub card: CertificateHash,
    /// Absent if it was unbound before version 5, and the history no longer has its binding.
    pub kind: Option<AuthenticatorKind>,
    pub until: UnixMillis,
}

/// A certificate that is or was installed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CertificateRow {
    pub hash: CertificateHash,
    /// The handle of its key.
    pub key: CredentialId,
    pub issuer: String,
    /// Its serial number, in hexadecimal digits.
    pub serial: String,
    /// Its distinguished name.
    pub subject: String,
    /// The name in its subjectAltName.
    pub kanji: Option<String>,
    pub roles: Vec<String>,
    pub not_before: UnixMillis,
    pub not_after: UnixMillis,
    pub listing: CrlListing,
    /// The time at which its key was marked as leaked, or else ended. Absent for a sound key in use, and after a routine
    /// switch.
    pub revocation_due_since: Option<UnixMillis>,
}

impl CertificateRow {
    /// Returns true if the CA has still to revoke it. A hold is not enough, since it can be released.
    #[must_use]
    pub fn is_revocation_owed(&self, now: UnixMillis) -> bool {
        self.revocation_due_since.is_some() && self.listing != CrlListing::Revoked && now <= self.not_after
    }
}

/// What the cluster's CRLs say of a certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CrlListing {
    /// No CRL lists it. This does not show that it is valid, because a CRL may be stale or missing.
    Unlisted,
    Held,
    /// The certificate or that of its CA is revoked.
    Revoked,
}

/// Something that is owed to a holder. Each kind has a time, by which its list is sorted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Duty {
    /// She has no certificate yet. The time is that of the enrolment.
    FirstCertificate,
    /// Her certificate ends before the horizon. The time is that end, or 0 if a CRL lists it or her key is
    /// marked as leaked.
    CertificateEnd,
    /// She has a next key. The time is that of its order.
    NextKey,
    /// The CA has still to revoke certificates of ended keys. The time is the end of the first of those keys.
    Revocation,
    /// Her credential is revoked. The time is that of the planned destruction, or else of the revocation.
    Destruction,
    /// She has a certificate, but no card that can open a session. The time is the end of her last card, or 0.
    NoCard,
    /// She has a usable card, but all her cards of one kind end before the horizon. The time is that end, or 0 if they
    /// are revoked.
    CardEnd,
    /// The end of one of her cards is unknown until its next login. The time is 0.
    CardUnknown,
    /// A card's binding is pending. The time is that at which it takes effect.
    Binding,
    /// Officers have suspended her, and her key is not marked as leaked. The time is that of the suspension, or 0 if a CRL
    /// reports a leak of an unknown key.
    Suspension,
    /// Her certificate has a former name or number. The time is that of the change.
    Rename,
}

/// A question for one page of a duty's list. It has the asker's clock, so that all nodes answer alike.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DueQuery {
    pub duty: Duty,
    pub now: UnixMillis,
    /// Certificates and cards that end before this time are due.
    pub horizon: UnixMillis,
    /// The `next` of the previous page.
    pub after: Option<DuePlace>,
    /// At least 1. The limits of one query add up to at most 256.
    pub limit: u16,
}

/// A position in a duty's list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DuePlace {
    pub at: UnixMillis,
    pub credential: CredentialId,
}

/// A page of a duty's list, the earliest time first.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct DuePage {
    pub rows: Vec<DueRow>,
    /// The number of rows on all pages, or 10,000 if there are more.
    pub total: u64,
    /// The position after this page, if there are more rows.
    pub next: Option<DuePlace>,
}

/// A credential to which something is owed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct DueRow {
    /// The time of the duty.
    pub at: UnixMillis,
    #[serde(rename = "career")]
    pub history: CredentialHistory,
}
