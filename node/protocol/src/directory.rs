//! The directory: searches for holders, and lists of sessions, facilities, terminals and pending bindings.

use derive_more::TryInto;
use serde::{Deserialize, Serialize};

use crate::wire::CredentialState;
use crate::{
    AuthenticatorKind, Blob, CertificateHash, CredentialId, Name, Note, ObjectVersion, OrderId, PublicKey, SessionId,
    Sha256, SubjectFields, TerminalId, UnixMillis,
};

/// Rows on one page; a page of holders has about 400 kB.
pub const PAGE_ROWS_MAX: u16 = 1_000;
/// Keys in one lookup. A caller with more sends several.
pub const LOOKUP_KEYS_MAX: usize = 256;
/// Longest search text in bytes: several times the longest name.
pub const SEARCH_BYTES_MAX: usize = 512;
/// Names or notes in one order, which then has at most 70 kB. A longer list becomes several orders.
pub const ORDER_ENTRIES_MAX: usize = 64;

/// A query of the directory. `after` is the `next` of the previous page.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DirectoryQuery {
    /// Searches for holders, and returns `limit` of them, 1 to 1,000.
    Search { search: Search, after: Option<Blob>, limit: u16 },
    /// Returns the credentials of at most 256 keys.
    LookUp(Vec<Lookup>),
    /// Lists the sessions that can sign at the time `at`.
    Sessions { facility: Option<Name>, at: UnixMillis, after: Option<Blob> },
    /// Lists the facilities.
    Facilities { after: Option<Blob> },
    /// Lists the terminals.
    Terminals { facility: Option<Name>, after: Option<Blob> },
    /// Lists the cards whose binding has not taken effect yet.
    PendingBindings { after: Option<Blob> },
    /// Returns those of at most 256 facilities that exist.
    FacilitiesById(Vec<Name>),
    /// Returns those of at most 256 terminals that exist.
    TerminalsById(Vec<TerminalId>),
    /// Lists the cards that are revoked or may end before this time, unless a later card of their kind has replaced them.
    EndingCards { before: UnixMillis, after: Option<Blob> },
    /// Searches for holders by their keys too, and returns `limit` of them, 1 to 256.
    Keys { search: Search, filter: crate::key_directory::KeyFilter, after: Option<Blob>, limit: u16 },
    /// Counts the keys.
    KeyCounts,
}

impl DirectoryQuery {
    /// Returns true if the query is small enough to be answered.
    #[must_use]
    pub fn is_within_limits(&self) -> bool {
        match self {
            Self::Search { search, limit, .. } => search.is_short() && (1..=PAGE_ROWS_MAX).contains(limit),
            Self::Keys { search, limit, .. } => {
                search.is_short() && (1..=crate::key_directory::KEY_ROWS_MAX).contains(limit)
            }
            Self::KeyCounts => true,
            Self::LookUp(keys) => {
                let is_long = |key: &Lookup| matches!(key, Lookup::SerialNumber(text) if text.len() > SEARCH_BYTES_MAX);
                keys.len() <= LOOKUP_KEYS_MAX && !keys.iter().any(is_long)
            }
            Self::FacilitiesById(ids) => ids.len() <= LOOKUP_KEYS_MAX,
            Self::TerminalsById(ids) => ids.len() <= LOOKUP_KEYS_MAX,
            Self::Sessions { .. }
            | Self::Facilities { .. }
            | Self::Terminals { .. }
            | Self::PendingBindings { .. }
            | Self::EndingCards { .. } => true,
        }
    }
}

/// The conditions of a search. A credential must meet all of them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Search {
    /// Words, each a part of the holder's identifier, serial number or names, former ones too, or the whole serial
    /// number of a certificate; or a credential's identifier; or 12 or more digits that begin a card's, key's or
    /// certificate's hash.
    pub text: String,
    /// The accepted states. If empty, all are accepted, except that `ends_before` and `without_card` leave out revoked
    /// and destroyed credentials.
    pub states: Vec<CredentialState>,
    /// A suite such as `rsa-2048`, or `rsa` for all lengths.
    pub suite: Option<String>,
    /// The certificate ends before this time.
    pub ends_before: Option<UnixMillis>,
    /// No card can open a session.
    pub without_card: bool,
}

impl Search {
    fn is_short(&self) -> bool {
        self.text.len() + self.states.len() + self.suite.as_ref().map_or(0, String::len) <= SEARCH_BYTES_MAX
    }
}

/// An exact key of credentials.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Lookup {
    /// The holder's current credential, or else the destroyed ones.
    Holder(Name),
    /// One credential.
    Credential(CredentialId),
    /// The credentials that are not destroyed and have this serial number in their subject.
    SerialNumber(String),
    /// The credential with this Ed25519 public key or RSA key identifier, be it its key in use or another.
    Key(Sha256),
}

/// The response to a query of the directory. A page without `next` is the last; an earlier page may be empty.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, TryInto)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DirectoryAnswer {
    /// The nodes are still building their search index after a start. Try again shortly.
    Indexing,
    /// The result of a search.
    Holders(HolderPage),
    /// The credentials of each key, in the order of the keys.
    Found(Vec<Vec<HolderRow>>),
    /// Open sessions.
    Sessions { rows: Vec<SessionRow>, next: Option<Blob> },
    /// Facilities.
    Facilities { rows: Vec<FacilityRow>, next: Option<Blob> },
    /// Terminals.
    Terminals { rows: Vec<TerminalRow>, next: Option<Blob> },
    /// Pending bindings, the earliest first.
    PendingBindings { rows: Vec<PendingRow>, next: Option<Blob> },
    /// Cards.
    EndingCards { rows: Vec<CardRow>, next: Option<Blob> },
    /// The result of a search by keys.
    Keys(crate::key_directory::KeysPage),
    /// The numbers of keys.
    KeyCounts(crate::key_directory::KeyCounts),
}

/// A page of a search, in ascending order of the holders' identifiers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct HolderPage {
    pub holders: Vec<HolderRow>,
    /// The number of matches on all pages.
    pub total: u64,
    /// The position after this page, if there are more matches.
    pub next: Option<Blob>,
}

/// A credential with its holder's names.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct HolderRow {
    pub credential: CredentialId,
    pub holder: Name,
    pub subject: SubjectFields,
    /// The name in the certificate's subjectAltName, or else the one that officers recorded.
    pub kanji: Option<String>,
    /// The reading of the name.
    pub kana: Option<String>,
    pub state: CredentialState,
    /// True if officers have suspended the credential.
    pub suspended_by_order: bool,
    /// The version for the next order.
    pub version: ObjectVersion,
    /// The key's suite, such as `rsa-2048`.
    pub suite: Option<String>,
    /// The Ed25519 public key, or the identifier of the RSA key.
    pub key: Option<Sha256>,
    /// SHA-256 of the installed certificate.
    pub certificate: Option<CertificateHash>,
    /// The last second in which that certificate and those of its CAs are all valid.
    pub certificate_ends: Option<UnixMillis>,
    /// The bound cards that are not suspended.
    pub cards: Vec<CertificateHash>,
    pub suspended_cards: Vec<CertificateHash>,
    pub pending_cards: Vec<CertificateHash>,
}

impl HolderRow {
    /// Returns the name in kanji, or else in Latin letters.
    #[must_use]
    pub fn name(&self) -> &str {
        self.kanji.as_deref().unwrap_or_else(|| self.subject.common_name())
    }
}

/// The holder of a session or card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct Person {
    pub credential: CredentialId,
    pub holder: Name,
    pub common_name: String,
    pub kanji: Option<String>,
}

/// An open session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct SessionRow {
    pub session: SessionId,
    pub person: Person,
    pub facility: Name,
    pub facility_name: Option<String>,
    pub terminal: TerminalId,
    pub terminal_name: Option<String>,
    pub not_before: UnixMillis,
    pub not_after: UnixMillis,
}

/// A clinic or pharmacy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct FacilityRow {
    pub facility: Name,
    pub name: Option<String>,
    pub version: ObjectVersion,
    /// The time at which its enrolment was ended.
    pub ended_at: Option<UnixMillis>,
}

/// A terminal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct TerminalRow {
    pub terminal: TerminalId,
    pub name: Option<String>,
    pub facility: Name,
    pub facility_name: Option<String>,
    pub key: PublicKey,
    pub retired: bool,
    pub facility_ended: bool,
}

/// A card whose binding takes effect after the notice period.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct PendingRow {
    pub person: Person,
    pub card: CertificateHash,
    pub kind: AuthenticatorKind,
    pub effective_at: UnixMillis,
    pub order: OrderId,
}

/// A holder and her desk are warned this long before a card ends. A My Number Card can be renewed in its last three months.
pub const CARD_NOTICE_MILLIS: u64 = 90 * 24 * 60 * 60 * 1000;

/// The validity of a bound or pending card.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CardStatus {
    pub card: CertificateHash,
    pub kind: AuthenticatorKind,
    /// The end of its certificate. Absent for a card that was bound before version 4, until its next login.
    pub ends: Option<UnixMillis>,
    /// True if an active CRL lists it.
    pub is_revoked: bool,
    /// The time at which its CRL goes stale. Absent if none is known, and `is_revoked` is then false.
    pub crl_fresh_until: Option<UnixMillis>,
}

impl CardStatus {
    /// Returns true if the card is revoked, or is known to end before this time.
    #[must_use]
    pub fn has_ended(&self, at: UnixMillis) -> bool {
        self.is_revoked || self.ends.is_some_and(|end| end < at)
    }
}

/// A card that its holder must replace.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct CardRow {
    pub person: Person,
    pub status: CardStatus,
    /// True if she has a bound card that lasts longer, and so can approve the new one.
    pub has_spare: bool,
}

/// A name that officers record for searches and lists. It enters no certificate and authorizes nothing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Naming {
    /// A holder's name in Japanese. An absent part keeps its value, except that from version 5 on the reading ends
    /// with the name in kanji.
    Holder { credential: CredentialId, kanji: Option<Note>, kana: Option<Note> },
    /// The name of a clinic or pharmacy.
    Facility { facility: Name, name: Note },
    /// The name or place of a terminal.
    Terminal { terminal: TerminalId, name: Note },
}

impl std::fmt::Display for Naming {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Holder { credential, kanji, kana } => {
                let names: Vec<&str> = kanji.iter().chain(kana).map(Note::as_str).collect();
                write!(f, "credential {credential}: {}", names.join(", "))
            }
            Self::Facility { facility, name } => write!(f, "facility {facility}: {name}"),
            Self::Terminal { terminal, name } => write!(f, "terminal {terminal}: {name}"),
        }
    }
}

/// A note for one credential's history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Annotation {
    pub credential: CredentialId,
    pub note: Note,
}
