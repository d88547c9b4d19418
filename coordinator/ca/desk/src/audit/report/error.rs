//! The errors of preparing and signing a report.

use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_protocol::UnixMillis;
use warifu_report::{AnswersError, ChainError, japan_time};

use crate::audit::AuditError;

/// A report cannot be prepared or signed.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    #[error("the period starts at {} JST, which is in the future", japan_time(*from))]
    Future { from: UnixMillis },
    #[error("the coordinator's roster is older than the local one; try again, or use another coordinator")]
    RosterOutdated,
    #[error(
        "a report for one CA needs the registry, which says whose holder somebody is; copies of archives have none, and a \
         running cluster needs enough sites that answer alike"
    )]
    NoRegistry,
    #[error(
        "no holder has a certificate of {issuer}; give the certificate of the issuing CA, and not that of its root"
    )]
    NoHolders { issuer: String },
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
            Self::NoRegistry => {
                "認証局ごとの報告書には鍵の登録簿が必要ですが、読み取れませんでした。拠点の状態を確認してください。"
                    .to_owned()
            }
            Self::NoHolders { .. } => {
                "この認証局の証明書を持つ加入者はいません。ルートではなく、発行認証局の証明書を指定してください。"
                    .to_owned()
            }
            Self::Chain(error) => chain_in_japanese(error).to_owned(),
            Self::Audit(error) => error.japanese(),
            Self::Key(error) => error.japanese(),
        }
    }
}

const fn chain_in_japanese(error: &ChainError) -> &'static str {
    match error {
        ChainError::SignedAlready { .. } => "この立場か、それより後の立場の署名が、すでにあります。",
        ChainError::CustodianFirst => "認証局より先に、鍵預かり事業者が署名する必要があります。",
        ChainError::CaFirst => "専門家会議より先に、認証局が署名する必要があります。",
        ChainError::NoPlaceForMeeting => {
            "この古い形式には、専門家会議の署名欄がありません。報告書を作成し直してください。"
        }
        ChainError::OfficerRole { .. } => "報告書に署名できるのは、監査者、外部評価者、セキュリティ責任者だけです。",
        ChainError::OtherOrganization { .. } => "組織名が、構成情報にある所属と異なります。",
        ChainError::OfficerUnknown { .. } | ChainError::OtherKey { .. } => {
            "あなたの鍵は、報告書を作成した時点の構成情報にありません。報告書を作成し直してください。"
        }
        ChainError::SameOfficer { .. } => "あなたは別の立場で署名済みです。ほかの担当者が署名してください。",
        ChainError::Answers(AnswersError::TooLong { .. }) => "長すぎる欄があります。短くしてください。",
        ChainError::Answers(AnswersError::Hidden { .. }) => {
            "表示できない文字を含む欄があります。その文字を除いてください。"
        }
        ChainError::Answers(_) => {
            "組織名と、すべての項目の回答と根拠を入力してください。逸脱を受容する場合は、氏名と理由の両方が必要です。"
        }
        ChainError::OtherCluster { .. } => "別のクラスターの報告書です。",
        ChainError::Roster(_)
        | ChainError::RosterDiffers
        | ChainError::Changed { .. }
        | ChainError::SignatureInvalid { .. } => {
            "報告書の構成情報か署名が正しくありません。報告書を作成し直してください。"
        }
    }
}

impl ReportError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Future { .. } | Self::NoHolders { .. } => ErrorKind::Usage,
            Self::RosterOutdated | Self::NoRegistry => ErrorKind::Unknown,
            Self::Audit(error) => error.kind(),
            Self::Chain(_) | Self::Key(_) => ErrorKind::Refused,
        }
    }
}
