//! The errors of preparing and signing a report.

use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_protocol::UnixMillis;
use warifu_report::{ChainError, japan_time};

use crate::audit::AuditError;

/// A report cannot be prepared or signed.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    #[error("the period starts at {} JST, which is in the future", japan_time(*from))]
    Future { from: UnixMillis },
    #[error("the coordinator's roster is older than the local one; try again, or use another coordinator")]
    RosterOutdated,
    #[error(transparent)]
    Audit(#[from] AuditError),
    #[error(transparent)]
    Chain(#[from] ChainError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
}

impl warifu_pages::Explain for ReportError {
    fn japanese(&self) -> String {
        match self {
            Self::Future { .. } => "開始日が未来です。今日以前にしてください。".to_owned(),
            Self::RosterOutdated => {
                "コーディネーターの構成情報が古くなっています。もう一度操作してください。".to_owned()
            }
            Self::Chain(_) => "報告書の構成情報か署名が正しくありません。報告書を作成し直してください。".to_owned(),
            Self::Audit(error) => error.japanese(),
            Self::Key(error) => error.japanese(),
        }
    }
}

impl ReportError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Future { .. } => ErrorKind::Usage,
            Self::RosterOutdated => ErrorKind::Unknown,
            Self::Audit(error) => error.kind(),
            Self::Chain(_) | Self::Key(_) => ErrorKind::Refused,
        }
    }
}
