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
use warifu_sheet::{LineFault, ListError, RowFault};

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
    /// A holder list that cannot be read.
    #[error("the holder list `{}` is refused", path.display())]
    List {
        path: PathBuf,
        #[source]
        source: ListError,
    },
    /// A holder list with invalid lines.
    #[error(
        "`{}` has {} invalid line(s), so none of its holders is enrolled:\n  {}",
        path.display(), faults.len(), in_lines(faults)
    )]
    Lines { path: PathBuf, faults: Vec<LineFault> },
    #[error("the holder's subject is invalid")]
    Subject(#[from] SubjectFieldsError),
    #[error(transparent)]
    RsaKeys(#[from] RsaKeyError),
    #[error(
        "no key is dealt while its certificate cannot be checked against the cluster's CRLs: repeat the command when \
         `warifu status` shows that the sites are ready"
    )]
    CrlsUnchecked(#[source] FactsError),
    #[error("0 holders: there is nobody to enrol")]
    NoHolders,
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
fn in_lines(faults: &[LineFault]) -> String {
    let (mut places, mut reasons) = (BTreeMap::new(), Vec::<(&RowFault, Vec<(usize, usize)>)>::new());
    for LineFault { line, reason } in faults {
        let place = *places.entry(reason.to_string()).or_insert_with(|| {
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
        let fault = |line, reason: &str| LineFault {
            line,
            reason: RowFault::Missing { column: warifu_pages::Text::alike(reason.to_owned()) },
        };
        let faults =
            [fault(1, "a"), fault(2, "a"), fault(3, "b"), fault(4, "a"), fault(9, "c"), fault(10, "a"), fault(11, "a")];
        assert_eq!(
            in_lines(&faults),
            "lines 1-2, 4, 10-11: the a is missing\n  line 3: the b is missing\n  line 9: the c is missing"
        );
    }
}
