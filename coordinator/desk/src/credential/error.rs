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

use crate::holders::{LineFault, ListError};
use crate::orders::OrderError;
use crate::rsa_keys::RsaKeyError;

/// Why a command of the CA's desk is not carried out.
#[derive(Debug, thiserror::Error)]
pub enum CredentialError {
    #[error(transparent)]
    File(#[from] FileError),
    /// A list of holders that cannot be read.
    #[error("the list `{}` is refused", path.display())]
    List {
        path: PathBuf,
        #[source]
        source: ListError,
    },
    /// Lines of a list of holders.
    #[error("`{}` has {} line(s) that are wrong, and nobody of it is enrolled:\n  {}", path.display(), faults.len(), in_lines(faults))]
    Lines {
        path: PathBuf,
        /// All of them.
        faults: Vec<LineFault>,
    },
    /// A holder's name.
    #[error("the holder's subject is wrong")]
    Subject(#[from] SubjectFieldsError),
    /// RSA keys to import.
    #[error(transparent)]
    RsaKeys(#[from] RsaKeyError),
    /// An empty list.
    #[error("0 holders: there is nobody to enrol")]
    NoHolders,
    /// A certificate to install or bind.
    #[error("the certificate is refused")]
    Certificate {
        #[source]
        source: CertificateError,
    },
    /// A card.
    #[error(transparent)]
    Card(#[from] CardError),
    /// A card to bind that needs no binding.
    #[error(
        "the card is bound to this credential already ({card}){}",
        if *suspended { ", and suspended: `warifu credential resume-card` lets it open sessions again" } else { "" }
    )]
    CardBound {
        /// Which.
        card: CertificateHash,
        /// Whether officers suspended it.
        suspended: bool,
    },
    /// The seed of an Ed25519 key.
    #[error("the seed is refused")]
    Seed(#[source] SeedError),
    #[error(transparent)]
    Split(#[from] PrepareError),
    #[error(transparent)]
    Order(#[from] OrderError),
    /// The connection's arguments.
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error(transparent)]
    Api(#[from] ApiError),
}

impl CredentialError {
    /// Classifies the error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::Api(error) => ErrorKind::of_api(error),
            Self::Connection(error) => error.kind(),
            Self::Order(error) => error.kind(),
            _ => ErrorKind::Refused,
        }
    }
}

/// One line of text for each reason, with all lines of the list that it is for.
fn in_lines(faults: &[LineFault]) -> String {
    let (mut places, mut reasons) = (BTreeMap::new(), Vec::<(&str, Vec<(usize, usize)>)>::new());
    for LineFault { line, reason } in faults {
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
        let fault = |line, reason: &str| LineFault { line, reason: reason.to_owned() };
        let faults =
            [fault(1, "a"), fault(2, "a"), fault(3, "b"), fault(4, "a"), fault(9, "c"), fault(10, "a"), fault(11, "a")];
        assert_eq!(in_lines(&faults), "lines 1-2, 4, 10-11: a\n  line 3: b\n  line 9: c");
    }
}
