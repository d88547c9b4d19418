//! OCSP (RFC 6960): the request about one certificate, and the verification of the answer.

mod answer;
mod authority;
mod error;
mod identifier;
mod responder;

pub use answer::{CertificateStatus, OcspAnswer};
pub use authority::Authority;
pub use error::OcspError;
pub use responder::{AnswerDraft, requested_serial};
