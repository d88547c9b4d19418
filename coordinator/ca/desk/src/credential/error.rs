//! The errors of requests about credentials.

use std::collections::BTreeMap;
use std::path::PathBuf;

use warifu_api::ApiError;
use warifu_client::card::CardError;
use warifu_client::connection::ConnectionError;
use warifu_client::error::ErrorKind;
use warifu_client::files::FileError;
use warifu_core::import::{PrepareError, SeedError};
use warifu_pki::CertificateError;
use warifu_protocol::{CertificateHash, SubjectFieldsError};

use crate::Remedy;
use crate::directory::DirectoryError;
use crate::facts::FactsError;
use crate::orders::OrderError;
use crate::rsa_keys::RsaKeyError;

/// An error in preparing a request about credentials.
#[derive(Debug, thiserror::Error)]
pub enum CredentialError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Facts(#[from] FactsError),
    /// A holder list with invalid lines.
    #[error(
        "`{}` has {} invalid line(s), so none of its holders is enrolled:\n  {}",
        path.display(), lines.len(), in_lines(lines)
    )]
    Lines { path: PathBuf, lines: Vec<(usize, String)>, remedy: Option<Remedy> },
    /// The one holder of an enrolment has a credential.
    #[error("{0}")]
    Enrolled(String),
    #[error("the holder's subject is invalid")]
    Subject(#[from] SubjectFieldsError),
    #[error(transparent)]
    RsaKeys(#[from] RsaKeyError),
    #[error(
        "no key is dealt while its certificate cannot be checked against the cluster's CRLs: repeat the command when \
         `warifu status` shows that the sites are ready"
    )]
    CrlsUnchecked(#[source] FactsError),
    /// A certificate to install or bind.
    #[error("the certificate is refused")]
    Certificate {
        #[source]
        source: CertificateError,
    },
    #[error(transparent)]
    Card(#[from] CardError),
    #[error(
        "the card is already bound to this credential ({card}){}",
        if *suspended { ", but it is suspended: resume it with `warifu credential resume-card`" } else { "" }
    )]
    CardBound {
        card: CertificateHash,
        /// True if officers have suspended the card.
        suspended: bool,
    },
    /// The seed of an Ed25519 key.
    #[error("the seed is refused")]
    Seed(#[source] SeedError),
    #[error(transparent)]
    Split(#[from] PrepareError),
    #[error(transparent)]
    Order(#[from] OrderError),
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl From<DirectoryError> for CredentialError {
    fn from(error: DirectoryError) -> Self {
        if let DirectoryError::Api(error) = error { Self::Api(error) } else { Self::Facts(error.into()) }
    }
}

impl CredentialError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Connection(error) => error.kind(),
            Self::Facts(error) => error.kind(),
            Self::Order(error) => error.kind(),
            Self::CrlsUnchecked(_) => ErrorKind::Unknown,
            _ => ErrorKind::Refused,
        }
    }
}

/// Formats one line for each reason, with the line numbers that it applies to.
fn in_lines(faults: &[(usize, String)]) -> String {
    let (mut places, mut reasons) = (BTreeMap::new(), Vec::<(&String, Vec<(usize, usize)>)>::new());
    for (line, reason) in faults {
        let place = *places.entry(reason).or_insert_with(|| {
            reasons.push((reason, Vec::new()));
            reasons.len() - 1
        });
        let runs = &mut reasons[place].1;
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == *line => *last = *line,
            _ => runs.push((*line, *line)),
        }
    }
    let run =
        |(first, last): &(usize, usize)| if first == last { first.to_string() } else { format!("{first}-{last}") };
    let texts = reasons.iter().map(|(reason, runs)| match &runs[..] {
        [(first, last)] if first == last => format!("line {first}: {reason}"),
        _ => format!("lines {}: {reason}", runs.iter().map(run).collect::<Vec<_>>().join(", ")),
    });
    texts.collect::<Vec<_>>().join("\n  ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_with_the_same_fault_are_named_together() {
        let fault = |line, reason: &str| (line, format!("the {reason} is missing"));
        let faults =
            [fault(1, "a"), fault(2, "a"), fault(3, "b"), fault(4, "a"), fault(9, "c"), fault(10, "a"), fault(11, "a")];
        assert_eq!(
            in_lines(&faults),
            "lines 1-2, 4, 10-11: the a is missing\n  line 3: the b is missing\n  line 9: the c is missing"
        );
    }
}
