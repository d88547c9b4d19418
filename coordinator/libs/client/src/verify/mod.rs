//! Verification of a prescription or dispensing: its signers, their licences, the signing times, and the
//! unsigned parts.
//!
//! A document is untrusted throughout. Its signatures are checked by [`warifu_document::signature`].

mod checks;
mod coverage;
mod dispensing;
mod document;
mod report;
mod trust;
mod verifier;

pub use checks::{Check, Checks, Concern, Warning};
pub use coverage::uncovered;
pub use dispensing::Objection;
pub use document::{VerifyOptions, verify};
pub use report::{Report, SignatureReport, SignerReport, TrustReport, UncoveredPart, Verdict};
pub use trust::{TRUST_ANCHORS_MAX, load_anchors};
pub use verifier::{CrlRefused, Verifier};
