//! The errors of a sitting.

use warifu_application::RegistrarError;
use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;

use crate::directory::DirectoryError;
use crate::orders::OrderError;

/// Applications cannot be decided or advanced.
#[derive(Debug, thiserror::Error)]
pub enum ApplicationError {
    #[error(transparent)]
    Registrar(#[from] RegistrarError),
    #[error(transparent)]
    Order(#[from] OrderError),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    /// An application with doubts was to be accepted without the officer's word.
    #[error("a person must check application {id} before it is accepted: {doubts}")]
    CheckNeeded { id: String, doubts: String },
    #[error("application {id} is {stage} already")]
    Closed { id: String, stage: &'static str },
    /// The registrar did not take some decisions. It has recorded the others.
    #[error("the registrar did not take {} decision(s), so no order was sent; the others are recorded\n{}", faults.len(), faults.join("\n"))]
    NotRecorded { faults: Vec<String> },
}

impl ApplicationError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Registrar(error) => error.kind(),
            Self::Order(error) => error.kind(),
            Self::Directory(error) => error.kind(),
            Self::Key(_) | Self::CheckNeeded { .. } | Self::Closed { .. } | Self::NotRecorded { .. } => {
                ErrorKind::Refused
            }
        }
    }
}
