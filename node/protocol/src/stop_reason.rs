//! Why a credential was suspended, revoked or destroyed, and the marks of keys that have leaked.
//!
//! A mark belongs to a public key, and not to a certificate or a holder. A marked key signs nothing, gets no CSR and no
//! certificate, and cannot be imported, until security officers withdraw the mark.

use serde::{Deserialize, Serialize};

use crate::language::{Text, text};
use crate::{Blob, CredentialId, Name, OrderCommand, OrderId, Sha256, StopKind, UnixMillis};

/// Marks of one credential from which on none can be withdrawn. Only a withdrawal lets orders add more than one to a key.
pub const MARKS_MAX: usize = 256;

/// The version of the log from which stops have reasons.
pub const REASONS_SINCE: u16 = 6;

/// The stops of a whole credential.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CredentialStop {
    Suspend,
    Revoke,
    Destroy,
}

/// The reason for such a stop.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StopReason {
    /// Somebody else may have the private key.
    Leak,
    LostCard,
    /// Her licence is withdrawn or suspended.
    Licence,
    Misuse,
    Retired,
    /// She is away for a time.
    Leave,
    Other,
}

/// A reason as an order gives it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OrderedReason {
    /// The order marks this key.
    Leak(LeakedKey),
    LostCard,
    Licence,
    Misuse,
    Retired,
    Leave,
}

/// The key that an order marks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum LeakedKey {
    /// The identifier of the public key.
    Key(Sha256),
    /// The key that was in use at this time, which is when the order was written without the sites' facts.
    InUseAt(UnixMillis),
}

/// What the cluster knows of the reasons for a credential's stops.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct StopRecord {
    /// The latest reason for each kind of stop, the oldest first. That of a suspension ends with it.
    pub reasons: Vec<GivenReason>,
    /// The oldest first, including withdrawn ones.
    pub marks: Vec<KeyMark>,
    /// Certificates that a CRL lists for keyCompromise, and of which the cluster no longer knows the key.
    pub unknown_keys: Vec<UnknownKey>,
}

/// The reason that an order gave.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct GivenReason {
    pub stop: CredentialStop,
    pub reason: StopReason,
    pub at: UnixMillis,
}

/// One statement that a key has leaked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct KeyMark {
    /// The identifier of the public key.
    pub key: Sha256,
    pub at: UnixMillis,
    pub source: MarkSource,
    pub withdrawal: Option<MarkWithdrawal>,
}

/// Who said that a key has leaked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MarkSource {
    Order(OrderId),
    Crl(CompromiseEntry),
}

/// An entry of a CRL with the reason keyCompromise.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CompromiseEntry {
    /// The digest of the issuer's key and the serial number.
    pub digest: Sha256,
    /// The certificate's serial number.
    pub serial: Blob,
}

/// The order that called a mark mistaken.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct MarkWithdrawal {
    pub at: UnixMillis,
    pub officers: Vec<Name>,
}

/// A leaked key of which only a certificate's serial number is known.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
pub struct UnknownKey {
    pub entry: CompromiseEntry,
    /// True until officers resume the credential.
    pub is_open: bool,
}

impl StopReason {
    pub const ALL: [Self; 7] =
        [Self::Leak, Self::LostCard, Self::Licence, Self::Misuse, Self::Retired, Self::Leave, Self::Other];

    /// Returns its word on a command line, in a list and in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Leak => "leak",
            Self::LostCard => "lost-card",
            Self::Licence => "licence",
            Self::Misuse => "misuse",
            Self::Retired => "retired",
            Self::Leave => "leave",
            Self::Other => "other",
        }
    }

    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::Leak => text!("鍵の漏えい", "leak"),
            Self::LostCard => text!("カードの紛失", "lost card"),
            Self::Licence => text!("資格", "licence"),
            Self::Misuse => text!("不正使用", "misuse"),
            Self::Retired => text!("退職", "retired"),
            Self::Leave => text!("休職", "leave"),
            Self::Other => text!("その他", "other"),
        }
    }

    /// Returns the reason as an order gives it. "Other" is an order without one.
    #[must_use]
    pub const fn ordered(self, key: LeakedKey) -> Option<OrderedReason> {
        Some(match self {
            Self::Leak => OrderedReason::Leak(key),
            Self::LostCard => OrderedReason::LostCard,
            Self::Licence => OrderedReason::Licence,
            Self::Misuse => OrderedReason::Misuse,
            Self::Retired => OrderedReason::Retired,
            Self::Leave => OrderedReason::Leave,
            Self::Other => return None,
        })
    }
}

impl From<OrderedReason> for StopReason {
    fn from(reason: OrderedReason) -> Self {
        match reason {
            OrderedReason::Leak(_) => Self::Leak,
            OrderedReason::LostCard => Self::LostCard,
            OrderedReason::Licence => Self::Licence,
            OrderedReason::Misuse => Self::Misuse,
            OrderedReason::Retired => Self::Retired,
            OrderedReason::Leave => Self::Leave,
        }
    }
}

impl CredentialStop {
    /// Returns the order. Without a reason it is one that a log of every version takes.
    #[must_use]
    pub const fn order(self, credential: CredentialId, reason: Option<OrderedReason>) -> OrderCommand {
        match (self, reason) {
            (stop, Some(reason)) => OrderCommand::StopWithReason { credential, stop, reason },
            (Self::Suspend, None) => OrderCommand::Suspend { credential },
            (Self::Revoke, None) => OrderCommand::Revoke { credential },
            (Self::Destroy, None) => OrderCommand::Destroy { credential },
        }
    }

    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::Suspend => text!("一時停止", "suspension"),
            Self::Revoke => text!("永久停止", "revocation"),
            Self::Destroy => text!("鍵の廃棄", "destruction"),
        }
    }
}

impl OrderCommand {
    /// Returns the credential and the kind of a suspension, revocation or destruction, with or without a reason.
    #[must_use]
    pub fn credential_stop(&self) -> Option<(CredentialId, CredentialStop)> {
        let stop = match self.stops()?.1 {
            StopKind::Suspend => CredentialStop::Suspend,
            StopKind::Revoke => CredentialStop::Revoke,
            StopKind::Destroy => CredentialStop::Destroy,
            StopKind::CloseSession | StopKind::SuspendBinding => return None,
        };
        Some((self.credential()?, stop))
    }

    /// Returns true for this kind of stop, with or without a reason.
    #[must_use]
    pub fn is_stop(&self, kind: CredentialStop) -> bool {
        self.credential_stop().is_some_and(|(_, stop)| stop == kind)
    }

    /// Returns the reason that a stop gives.
    #[must_use]
    pub const fn stop_reason(&self) -> Option<OrderedReason> {
        if let Self::StopWithReason { reason, .. } = self { Some(*reason) } else { None }
    }

    /// Returns the key that the order marks.
    #[must_use]
    pub const fn leaked_key(&self) -> Option<LeakedKey> {
        if let Some(OrderedReason::Leak(key)) = self.stop_reason() { Some(key) } else { None }
    }
}

impl StopRecord {
    /// Lists the marks of a key that are not withdrawn, the oldest first.
    pub fn marks_of(&self, key: Sha256) -> impl Iterator<Item = &KeyMark> {
        self.marks.iter().filter(move |mark| mark.key == key && mark.withdrawal.is_none())
    }

    /// Returns the time since which a key is marked, if it is.
    #[must_use]
    pub fn marked_since(&self, key: Option<Sha256>) -> Option<UnixMillis> {
        Some(self.marks_of(key?).next()?.at)
    }

    /// Lists the CRL entries that mark a key. A withdrawal must name exactly these.
    #[must_use]
    pub fn entries_of(&self, key: Sha256) -> Vec<CompromiseEntry> {
        self.marks_of(key).filter_map(KeyMark::entry).cloned().collect()
    }

    /// Lists the entries whose keys officers have still to find out.
    pub fn open_entries(&self) -> impl Iterator<Item = &CompromiseEntry> {
        self.unknown_keys.iter().filter(|one| one.is_open).map(|one| &one.entry)
    }

    /// Returns the reason for a stop that officers have ordered.
    #[must_use]
    pub fn reason_for(&self, stop: CredentialStop) -> StopReason {
        self.reasons.iter().find(|given| given.stop == stop).map_or(StopReason::Other, |given| given.reason)
    }
}

impl KeyMark {
    #[must_use]
    pub const fn entry(&self) -> Option<&CompromiseEntry> {
        if let MarkSource::Crl(entry) = &self.source { Some(entry) } else { None }
    }
}

impl CompromiseEntry {
    /// Returns the serial number in hexadecimal digits.
    #[must_use]
    pub fn serial_digits(&self) -> String {
        self.serial.as_slice().iter().map(|byte| format!("{byte:02x}")).collect()
    }
}
