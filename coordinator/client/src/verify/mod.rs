//! Offline verification: who signed a prescription or dispensing, with which licence, when, and which parts nobody signed.
//!
//! A document is untrusted throughout. Its signatures are checked by [`warifu_document::signature`].

mod coverage;
mod document;
mod report;
mod trust;

pub use document::{VerifyOptions, verify};
pub use report::{Report, SignatureReport, SignerReport, TrustReport, UncoveredPart, Verdict};
pub use trust::{TRUST_ANCHORS_MAX, load_anchors};
