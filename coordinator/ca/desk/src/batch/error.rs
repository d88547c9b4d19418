//! The errors that end a whole batch. The fault of a single line is part of that line.

use warifu_api::ApiError;
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_client::files::FileError;
use warifu_pages::Explain;
use warifu_sheet::ListError;

use super::licences::LicenceNote;
use crate::directory::DirectoryError;
use crate::facts::FactsError;
use crate::orders::OrderError;

/// An error that ends a batch.
#[derive(Debug, thiserror::Error)]
pub enum BatchError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("the list `{name}` is refused")]
    List {
        name: String,
        #[source]
        source: ListError,
    },
    #[error(
        "the column `holder` (加入者ID) is missing in `{name}`, whose line {line} has {found}: add it, with identifiers \
         such as physician-123456"
    )]
    NoHolderColumn { name: String, line: usize, found: String },
    #[error("`{name}` contains no {what}")]
    Empty { name: String, what: String },
    #[error("the batch has more than {max} lines: split it")]
    TooLong { max: usize },
    #[error("{}", .0.refusal().en)]
    Licence(LicenceNote),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Facts(#[from] FactsError),
    #[error(transparent)]
    Order(#[from] OrderError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl Explain for BatchError {
    fn japanese(&self) -> String {
        match self {
            Self::Directory(error) => error.japanese(),
            Self::Facts(error) => error.japanese(),
            Self::Order(error) => error.japanese(),
            Self::Api(error) => error.japanese(),
            Self::List { name, source } => format!("「{name}」を読めません。{}", source.japanese()),
            Self::NoHolderColumn { name, line, found } => format!(
                "「{name}」の {line} 行目の見出し（{found}）に「加入者ID」の列がありません。\
                 physician-123456 のような ID の列を追加してください。"
            ),
            Self::Empty { name, .. } => format!("「{name}」には、処理できる内容がありません。"),
            Self::TooLong { max } => format!("{max} 行を超えています。ファイルを分けてください。"),
            Self::Licence(note) => note.refusal().ja,
            Self::File(error) => error.japanese(),
            Self::Connection(error) => error.japanese(),
        }
    }
}

impl BatchError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Directory(error) => error.kind(),
            Self::Facts(error) => error.kind(),
            Self::Order(error) => error.kind(),
            Self::Connection(error) => error.kind(),
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Licence(LicenceNote::Unknown) => ErrorKind::Unknown,
            Self::Licence(LicenceNote::Changes { .. })
            | Self::File(_)
            | Self::List { .. }
            | Self::NoHolderColumn { .. }
            | Self::Empty { .. }
            | Self::TooLong { .. } => ErrorKind::Refused,
        }
    }
}
