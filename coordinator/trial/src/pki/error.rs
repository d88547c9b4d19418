//! Errors of the trial CAs.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use warifu_document::DocumentError;
use warifu_pki::{CertificateError, CertificateKeyError, CsrError, HcRoleError};

/// A trial CA cannot be created, stored or used.
#[derive(Debug, thiserror::Error)]
pub enum TrialPkiError {
    /// The certificate library failed.
    #[error("cannot create a {what}")]
    Make { what: &'static str, source: rcgen::Error },
    /// The request for a certificate is not acceptable.
    #[error("the certificate signing request is invalid")]
    Request { source: CsrError },
    /// Role names that cannot be certified.
    #[error("the roles cannot be encoded in a certificate")]
    Roles { source: HcRoleError },
    /// The card's public key cannot be parsed, or is not supported.
    #[error("the card's public key is not accepted")]
    CardKey { source: CertificateKeyError },
    /// The public key is well-formed, but of the wrong algorithm.
    #[error("a card's key must be RSA or P-384, but this key is {kind}")]
    CardKeyKind { kind: &'static str },
    /// The validity period is reversed.
    #[error("the validity period ends before it begins")]
    Validity,
    /// A file cannot be read or written.
    #[error("cannot {action} {path}")]
    File {
        /// The operation, as a verb.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The key file can be read by others.
    #[error("{path} can be read by other users; run `chmod 600` on it")]
    KeyExposed { path: PathBuf },
    /// A file does not have the expected content.
    #[error("{path} is not a {expected} of a trial CA of this kind")]
    Content { path: PathBuf, expected: &'static str },
    /// A certificate file outside the profile.
    #[error("the certificate in {path} is invalid")]
    Certificate { path: PathBuf, source: CertificateError },
    /// Key and certificate of two different CAs.
    #[error("the key and the certificate in {directory} do not match")]
    KeyMismatch { directory: PathBuf },
    /// Something was asked of a root whose key is not there.
    #[error("this trial CA has no `root.key`: only HPKI CAs have a root, and releases up to 0.4.0 discarded its key")]
    NoRootKey,
    /// The responder cannot be started.
    #[error("cannot listen on {address}; stop the program that uses this port")]
    Listen { address: SocketAddr, source: io::Error },
    /// The file to stamp is not a document of the national service.
    #[error("the document cannot be stamped")]
    Document {
        #[from]
        source: DocumentError,
    },
    /// There is no signature to stamp.
    #[error("the document has no XAdES signature of its own; sign it before you stamp it")]
    NotSigned,
    /// The signature has been extended before.
    #[error("the signature already has a timestamp or other unsigned properties; stamp the document as it was signed")]
    AlreadyStamped,
    /// A token cannot be encoded.
    #[error("cannot encode the timestamp")]
    Token {
        #[from]
        source: der::Error,
    },
}
