//! Verification of a prescription or dispensing: its signers, their licences, the signing times, and the
//! unsigned parts.
//!
//! A document is untrusted throughout. Its signatures are checked by [`warifu_document::signature`]. Then `stamps`
//! finds the time of judgement, `hierarchy` every valid path, `status` their revocations, and `judgement` the path that
//! decides.

mod checks;
mod coverage;
mod dispensing;
mod document;
mod gaps;
mod hierarchy;
mod judgement;
mod report;
mod revocations;
mod signer;
mod stamps;
mod status;
mod times;
pub mod timestamp;
mod verifier;

pub use checks::{Check, Checks, Concern, Warning};
pub use coverage::uncovered;
pub use dispensing::Objection;
pub use document::verify;
pub use report::{Report, SignatureReport, SignerReport, TimestampReport, TrustReport, UncoveredPart, Verdict};
pub use verifier::{CrlRefused, Verifier, VerifyOptions};
