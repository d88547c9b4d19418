//! The reasons for which an OCSP answer is refused. None of them shows a serial number.

use const_oid::ObjectIdentifier;
use warifu_protocol::UnixMillis;
use warifu_protocol::limits::OCSP_ANSWER_BYTES_MAX;

use crate::{CertificateKeyError, SignatureError};

/// Why an answer says nothing about a certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OcspError {
    #[error("the answer has {len} bytes, more than {OCSP_ANSWER_BYTES_MAX}")]
    TooLarge { len: usize },
    #[error("the answer is not an OCSP response in DER")]
    Malformed,
    #[error("the responder answered with the error {status}")]
    Unsuccessful { status: &'static str },
    #[error("the answer's signature algorithm is not accepted")]
    Algorithm { source: CertificateKeyError },
    #[error("the answer has the critical extension {extension}, which is not supported")]
    Extension { extension: ObjectIdentifier },
    #[error("the answer's signer is not the CA, nor a pinned responder, nor one whose certificate comes with it")]
    SignerUnknown,
    #[error("the answer's signature does not verify")]
    Signature { source: SignatureError },
    #[error("the responder is not pinned, and this CA has not issued its certificate")]
    ResponderForeign,
    #[error("the responder is not pinned, and its certificate does not have the usage OCSP signing")]
    ResponderUsage,
    #[error("the responder is not pinned, and its certificate does not have ocsp-nocheck")]
    ResponderRevocable,
    #[error("the responder's certificate is valid from {not_before} to {not_after}, and the time is {now}")]
    ResponderNotValid { not_before: UnixMillis, not_after: UnixMillis, now: UnixMillis },
    #[error("the answer is about a certificate of another CA")]
    OtherCa,
    #[error("the answer is about another certificate")]
    OtherCertificate,
    #[error("the responder does not know the certificate")]
    Unknown,
    #[error("the answer is from the future: it is dated {dated}, and the time is {now}")]
    FromTheFuture { dated: UnixMillis, now: UnixMillis },
    #[error("the answer is stale since {until}, by its nextUpdate or the policy's age limit, and the time is {now}")]
    Stale { until: UnixMillis, now: UnixMillis },
}

impl From<der::Error> for OcspError {
    // The library's error could quote bytes of the answer.
    fn from(_: der::Error) -> Self {
        Self::Malformed
    }
}
