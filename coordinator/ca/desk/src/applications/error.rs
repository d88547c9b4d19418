//! The errors of a sitting.

use warifu_application::{KeyTerms, RegistrarError, Stage};
use warifu_client::error::{ErrorKind, chain};
use warifu_client::keys::LocalKeyError;
use warifu_facts::applications::{Doubts, Obstacle};
use warifu_pages::Explain;
use warifu_protocol::Sha256;

use super::terms::TermsFault;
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
    CheckNeeded { id: String, doubts: Doubts },
    #[error("application {id} is {} already", stage.word())]
    Closed { id: String, stage: Stage },
    #[error("application {id} cannot be accepted: {reason}")]
    Blocked { id: String, reason: Obstacle },
    #[error(
        "the registrar asks for {stated}, but this machine's application anchors for {own}: the security officers must \
         correct `[keys]` in one of them"
    )]
    OtherTerms { stated: KeyTerms, own: KeyTerms },
    #[error(
        "the registrar {departure}: its operator must change `keys.dealer`, or this machine's application anchors must \
         name the same dealer"
    )]
    Dealer { departure: TermsFault },
    /// The registrar did not take some decisions. It has recorded the others.
    #[error("the registrar did not take {} decision(s), so no order was sent; the others are recorded\n{}", faults.len(), in_lines(faults))]
    NotRecorded { faults: Vec<(Sha256, RegistrarError)> },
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

fn in_lines(faults: &[(Sha256, RegistrarError)]) -> String {
    faults.iter().map(|(id, error)| format!("{id}: {}", chain(error))).collect::<Vec<_>>().join("\n")
}
