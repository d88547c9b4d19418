//! The errors of audit queries.

use std::path::PathBuf;

use warifu_api::ApiError;
use warifu_archive::ArchiveError;
use warifu_archive::index::IndexError;
use warifu_client::card::CardError;
use warifu_client::cluster::RosterError;
use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_protocol::audit_query::AuditRefusal;
use warifu_protocol::{LogId, NodeId, RosterChainError};

use crate::facts::FactsError;

/// An error in querying audit logs.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// No node answered, and at least one refused the asker or the call.
    #[error("the nodes refuse the query: {0}")]
    Refused(AuditRefusal),
    /// No node answered.
    #[error("no node was heard:{}", listed(.0))]
    NobodyHeard(Vec<(NodeId, String)>),
    #[error("the roster orders do not verify against the genesis")]
    Roster(#[from] RosterChainError),
    #[error(transparent)]
    ServedRoster(#[from] FactsError),
    #[error("the roster in the archives is refused")]
    ArchivedRoster(#[from] RosterError),
    /// The call needs the registry or a running node.
    #[error("this needs a running cluster, not a copy of an archive")]
    NeedsCluster,
    #[error("the archive `{}` cannot be read", directory.display())]
    Archive {
        directory: PathBuf,
        #[source]
        source: ArchiveError,
    },
    /// A copy belongs to another cluster, or contradicts its own checkpoint.
    #[error("the copy of {log} in `{}` cannot be trusted: {reason}", directory.display())]
    CopyRefused { directory: PathBuf, log: LogId, reason: String },
    #[error("the start of the period must be before its end")]
    EmptyPeriod,
    #[error(transparent)]
    Holder(#[from] HolderFault),
    #[error(transparent)]
    Index(#[from] IndexError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    #[error(transparent)]
    Card(#[from] CardError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

warifu_pages::messages! {
    /// The holder of a search cannot be told.
    pub enum HolderFault {
        Nobody { text: String } =>
            "「{text}」に該当する加入者はいません。入力を確認してください。",
            "no holder matches `{text}`; check the spelling";
        Several { text: String, holders: String } =>
            "「{text}」には複数の加入者が該当します。ID で指定してください：{holders}",
            "several holders match `{text}`; pass the identifier of one of {holders}";
        Similar { text: String, holders: String } =>
            "「{text}」は、{holders} の氏名の一部か、以前の氏名です。この人でよければ、ID で指定してください。",
            "`{text}` is a part of a name, or a former name, of {holders}; if you mean her, pass her identifier";
        NoRegistry { text: String } =>
            "「{text}」が誰かを、拠点に確認できません。加入者の ID で指定してください。",
            "the registry cannot be asked who `{text}` is; pass the holder's identifier";
    }
}

impl warifu_pages::Explain for AuditError {
    fn japanese(&self) -> String {
        match self {
            Self::Refused(AuditRefusal::Refused(refusal)) => refusal.japanese(),
            Self::Refused(AuditRefusal::Forbidden { .. }) => "この照会を行う権限がありません。".to_owned(),
            Self::Refused(AuditRefusal::Expired { .. }) => {
                "照会の許可が有効期間外です。時計を確認して、許可し直してください。".to_owned()
            }
            Self::Refused(_) | Self::NobodyHeard(_) => {
                "拠点が照会に応じません。数分後にやり直し、続く場合は運用担当者に連絡してください。".to_owned()
            }
            Self::Roster(_) | Self::ArchivedRoster(_) => {
                "構成情報がジェネシスと合いません。セキュリティ責任者に報告してください。".to_owned()
            }
            Self::NeedsCluster => "この操作には、稼働中のクラスターが必要です。".to_owned(),
            Self::Archive { .. } | Self::Index(_) => {
                "アーカイブの写しを使用できません。拠点から取得し直してください。".to_owned()
            }
            Self::CopyRefused { .. } => "このアーカイブの写しは信頼できません。入手元を確認してください。".to_owned(),
            Self::EmptyPeriod => "終了日は、開始日以降にしてください。".to_owned(),
            Self::Card(_) => "カードを使用できません。カードと暗証番号を確認してください。".to_owned(),
            Self::ServedRoster(error) => error.japanese(),
            Self::Holder(error) => error.japanese(),
            Self::Key(error) => error.japanese(),
            Self::Api(error) => error.japanese(),
        }
    }
}

impl AuditError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) | Self::ServedRoster(FactsError::Api(error)) => ErrorKind::of_api(error),
            Self::ServedRoster(FactsError::Unsigned { kind: ErrorKind::Unknown, .. })
            | Self::NobodyHeard(_)
            | Self::Holder(HolderFault::NoRegistry { .. }) => ErrorKind::Unknown,
            Self::NeedsCluster | Self::EmptyPeriod | Self::Holder(_) => ErrorKind::Usage,
            _ => ErrorKind::Refused,
        }
    }
}

fn listed(reasons: &[(NodeId, String)]) -> String {
    let lines: Vec<String> = reasons.iter().map(|(node, reason)| format!("\nnode {node}: {reason}")).collect();
    lines.concat()
}
