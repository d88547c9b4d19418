//! The reasons why a key is not imported.

use std::path::PathBuf;
use std::sync::Arc;

use warifu_api::Open;
use warifu_client::error::chain;
use warifu_pki::{CertificateError, PathError, SigningCertificateError, SubjectMismatch};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Name, ParseNameError, Sha256, SubjectFields, UnixMillis};
use warifu_sheet::RowFault;

use super::error::KeyFileError;

const UPDATE_CRL: &str = "upload the CA's current CRL with `warifu crl update`";
const REPLACE_BOTH: &str = "so anybody can compute both private keys: replace both immediately";

/// The cause of a [`KeyFault`](super::KeyFault). Messages put the file or the line before it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum KeyReason {
    #[error("{0}")]
    Unreadable(Arc<KeyFileError>),
    #[error("`{}` may belong to it, but cannot be read", other.display())]
    OtherUnreadable { other: PathBuf },

    #[error("{0}")]
    Row(RowFault),
    #[error("holder {holder} is already listed in line {line}")]
    ListedBefore { holder: Name, line: usize },
    #[error("holder {holder} has no key file: no file is named `{holder}` plus an extension")]
    NoKeyFile { holder: Name },
    #[error(
        "the file is named after holder `{stem}`, but no valid line of `{}` has that holder: add a line, rename the \
         file, or remove it",
        list.display()
    )]
    NotListed { stem: String, list: PathBuf },
    #[error("the holder list has its holder more than once, with different names or numbers")]
    LinesDiffer,
    #[error("the file name is not a holder identifier: {0}. Rename the file, specify the holder, or use a holder list")]
    FileName(ParseNameError),
    #[error(
        "it has no file name that could identify its holder: specify the holder, for this key alone and without a holder list"
    )]
    NoFileName,

    #[error(
        "it has the same key as `{}`: if both belong to the same holder, remove one file, but keep the certificate",
        other.display()
    )]
    SameKey { other: PathBuf },
    #[error("its key shares a prime factor with the key in `{}`, {REPLACE_BOTH}", other.display())]
    SamePrime { other: PathBuf },
    #[error("there is another key of this holder in `{}`: remove the key that is not in use", other.display())]
    SameHolder { other: PathBuf },
    #[error("its key shares a prime factor with the key of {owner} of holder {}, {REPLACE_BOTH}", owner.holder)]
    PrimeInCluster { owner: KnownCredential },
    #[error("its key shares a prime factor with the key {key} of an earlier import, {REPLACE_BOTH}")]
    PrimeOfEarlierKey { key: Sha256 },
    #[error("its key already belongs to {owner} of holder {}, and a key can be imported only once", owner.holder)]
    KeyInCluster { owner: KnownCredential },
    #[error("holder {} has {held}, whose key is not ready yet: try again in a few minutes", held.holder)]
    HolderPending { held: KnownCredential },
    #[error("holder {} has {held} with another key: check whose key this is, and remove the file; a second import needs that credential destroyed", held.holder)]
    HolderInCluster { held: KnownCredential },

    #[error(
        "no certificate was found for this key, so its subject is unknown: put the certificate beside the key, with \
         the same name and the extension `.crt`; if there is none, specify the subject or use a holder list"
    )]
    NoCertificate,
    #[error("a certificate beside the key is refused: {}", chain(.0))]
    CertificateMalformed(CertificateError),
    #[error(
        "the certificate beside the key belongs to another key: it names `{subject}`. Replace it with the correct \
         one, or remove it"
    )]
    CertificateOfOtherKey { subject: String },
    #[error("its certificate does not have an HPKI holder's subject: {}", chain(.0))]
    NoHolderSubject(SubjectMismatch),
    #[error(
        "its certificate names `{subject}`, but {} has `{claimed}`: correct the wrong one, or the file name",
        line.map_or_else(|| "the request".to_owned(), |line| format!("line {line} of the holder list"))
    )]
    OtherSubject { subject: Box<SubjectFields>, claimed: Box<SubjectFields>, line: Option<usize> },
    #[error("its certificate expired at {until}: put a current one beside the key")]
    Expired { until: UnixMillis },
    #[error(
        "its certificate is not valid before {from}: add the current certificate, or import the key after that time"
    )]
    NotYetValid { from: UnixMillis },
    #[error(
        "its certificate was issued by `{issuer}`, a CA that is not pinned for HPKI signing: provide the intermediate CA \
         certificate, or use the current roster"
    )]
    IssuerNotPinned { issuer: String },
    #[error("its certificate is refused for HPKI signing: {}", chain(.0))]
    Path(PathError),
    #[error("{}", chain(.0))]
    NotForSigning(SigningCertificateError),
    #[error("{0} is revoked or on hold: unless the CA lifts a hold, the holder needs a new key and certificate")]
    Revoked(PathCertificate),
    #[error("the cluster has no CRL that covers {0}: {UPDATE_CRL}")]
    NoCrl(PathCertificate),
    #[error("the cluster's CRL for {0} is stale: {UPDATE_CRL}")]
    StaleCrl(PathCertificate),
}

/// A credential that the cluster has already.
#[derive(Clone, Debug, thiserror::Error)]
#[error("credential {credential} ({state})")]
pub struct KnownCredential {
    pub credential: CredentialId,
    pub state: Open<CredentialState>,
    pub holder: Name,
}

/// A certificate in the path of a key.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum PathCertificate {
    #[error("its certificate")]
    Holder,
    #[error("its CA's certificate")]
    Intermediate,
}
