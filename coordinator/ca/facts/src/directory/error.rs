//! The errors of searches and lists.

use warifu_api::ApiError;
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_pages::Explain;

/// An error in a search or a list.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error("no holder or credential has the identifier `{id}`")]
    Unknown { id: String },
    #[error("`{text}` is neither a holder's identifier (a-z 0-9 - _ .) nor a credential's (32 hexadecimal digits)")]
    Reference { text: String },
    #[error("the nodes are still building their search index after a start; try again in a minute")]
    Indexing,
    #[error("the coordinator's response does not answer the query; report this, and use another coordinator")]
    Unexpected,
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl Explain for DirectoryError {
    fn japanese(&self) -> String {
        match self {
            Self::Api(error) => error.japanese(),
            Self::Unknown { id } => format!("ID が「{id}」の加入者はいません。"),
            Self::Reference { text } => {
                format!("「{text}」は加入者 ID ではありません。使える文字は a-z 0-9 - _ . です。")
            }
            Self::Indexing => "起動後の検索の準備中です。1 分ほど待ってください。".to_owned(),
            Self::Unexpected => {
                "応答が照会と合いません。セキュリティ責任者に報告し、別のコーディネーターを使ってください。".to_owned()
            }
            Self::Connection(error) => error.japanese(),
        }
    }
}

impl DirectoryError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Connection(error) => error.kind(),
            Self::Reference { .. } => ErrorKind::Usage,
            Self::Indexing | Self::Unexpected => ErrorKind::Unknown,
            Self::Unknown { .. } => ErrorKind::Refused,
        }
    }
}
