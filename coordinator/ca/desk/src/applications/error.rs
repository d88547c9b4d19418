//! The errors of a sitting.

use warifu_application::{KeyTerms, RegistrarError};
use warifu_client::error::ErrorKind;
use warifu_client::keys::LocalKeyError;
use warifu_pages::Explain;

use crate::facts::FactsError;
use crate::orders::OrderError;

/// Applications cannot be decided or advanced.
#[derive(Debug, thiserror::Error)]
pub enum ApplicationError {
    #[error(transparent)]
    Registrar(#[from] RegistrarError),
    #[error(transparent)]
    Order(#[from] OrderError),
    #[error(transparent)]
    Facts(#[from] FactsError),
    #[error(transparent)]
    Key(#[from] LocalKeyError),
    /// An application with doubts was to be accepted without the officer's word.
    #[error("a person must check application {id} before it is accepted: {doubts}")]
    CheckNeeded { id: String, doubts: String },
    #[error("application {id} is {stage} already")]
    Closed { id: String, stage: &'static str },
    #[error("application {id} cannot be accepted: {reason}")]
    Blocked { id: String, reason: String },
    #[error(
        "the registrar asks for {stated}, but this machine's application anchors for {own}: the security officers must \
         correct `[keys]` in one of them"
    )]
    OtherTerms { stated: KeyTerms, own: KeyTerms },
    #[error(
        "the registrar {departure}: its operator must change `keys.dealer`, or this machine's application anchors must \
         name the same dealer"
    )]
    Dealer { departure: String },
    /// The registrar did not take some decisions. It has recorded the others.
    #[error("the registrar did not take {} decision(s), so no order was sent; the others are recorded\n{}", faults.len(), faults.join("\n"))]
    NotRecorded { faults: Vec<String> },
}

impl Explain for ApplicationError {
    fn japanese(&self) -> Option<String> {
        Some(match self {
            Self::Registrar(error) => error.japanese()?,
            Self::Order(error) => error.japanese()?,
            Self::Facts(error) => error.japanese()?,
            _ => return None,
        })
    }
}

impl ApplicationError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Registrar(error) => error.kind(),
            Self::Order(error) => error.kind(),
            Self::Facts(error) => error.kind(),
            Self::Key(_)
            | Self::Blocked { .. }
            | Self::OtherTerms { .. }
            | Self::Dealer { .. }
            | Self::CheckNeeded { .. }
            | Self::Closed { .. }
            | Self::NotRecorded { .. } => ErrorKind::Refused,
        }
    }
}
