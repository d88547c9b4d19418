//! What an officer must know of an order beyond its state in the inbox.

use warifu_client::error::ErrorKind;
use warifu_pages::{Explain, Text};

use super::conversion::ConversionFault;

/// The reason why an order has not yet done what its officer asked for.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Caveat {
    /// A revocation lacks approvals, and receipts prove that its credential is suspended.
    #[error("suspended, not revoked")]
    Suspended,
    /// A revocation lacks approvals, and no suspension is proved.
    #[error("{} and not revoked ({})", if *kind == ErrorKind::Refused { "NOT SUSPENDED" } else { "NOT PROVED to be suspended," }, reason.en)]
    NotSuspended { reason: Text, kind: ErrorKind },
    #[error("{}", ConversionFault::Unfinished)]
    ConversionUnfinished,
    /// A resumption was applied, but something else still stops her, or her state is unknown.
    #[error("the resumption was applied, but {}: {}", if *kind == ErrorKind::Refused { "she still CANNOT SIGN" } else { "it is NOT KNOWN whether she can sign" }, reason.en)]
    CannotSign { reason: Text, kind: ErrorKind },
    /// A certificate waits for the security officers.
    #[error(
        "ANOTHER CREDENTIAL has or had this certificate's licence: search for its number, and approve only if the holder is to have a second one"
    )]
    LicenceTaken,
}

impl Caveat {
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Suspended | Self::LicenceTaken => ErrorKind::Refused,
            Self::NotSuspended { kind, .. } | Self::CannotSign { kind, .. } => *kind,
            Self::ConversionUnfinished => ErrorKind::Unknown,
        }
    }

    /// Returns the one that needs the most attention.
    pub fn worst<'a>(all: impl Iterator<Item = &'a Self>) -> Option<Self> {
        all.max_by_key(|caveat| matches!(caveat, Self::NotSuspended { .. })).cloned()
    }
}

impl Explain for Caveat {
    fn japanese(&self) -> String {
        match self {
            Self::Suspended => "一時停止しましたが、まだ永久停止していません。".to_owned(),
            Self::NotSuspended { reason, kind: ErrorKind::Refused } => {
                format!("一時停止も永久停止も、できていません。{}", reason.ja)
            }
            Self::NotSuspended { reason, .. } => {
                format!("永久停止しておらず、一時停止も確認できていません。{}", reason.ja)
            }
            Self::LicenceTaken => {
                "この証明書の資格は、ほかの加入者が現在または過去に使っています。登録番号で検索し、再登録が正当な場合にだけ承認してください。".to_owned()
            }
            Self::ConversionUnfinished => ConversionFault::Unfinished.japanese(),
            Self::CannotSign { reason, kind: ErrorKind::Refused } => {
                format!("再開しましたが、まだ署名できません。{}", reason.ja)
            }
            Self::CannotSign { reason, .. } => format!("再開しましたが、署名できるかは未確認です。{}", reason.ja),
        }
    }
}
