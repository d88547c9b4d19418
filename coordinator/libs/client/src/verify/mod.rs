//! Verification of a prescription or dispensing: its signers, their licences, the signing times, and the
//! unsigned parts.
//!
//! A document is untrusted throughout. Its signatures are checked by [`warifu_document::signature`]. Then `stamps`
//! finds the time of judgement, `hierarchy` every valid path, `status` their revocations, and `judgement` the path that
//! decides.

mod addresses;
mod checks;
mod coverage;
mod decision;
mod document;
mod gaps;
mod hierarchy;
mod judgement;
mod report;
mod revocations;
mod signatory;
mod signer;
mod stamps;
mod status;
mod times;
pub mod timestamp;
mod verifier;
mod waivers;

pub use addresses::CrlAddress;
pub use checks::{Check, Checks, Concern, Warning};
pub use coverage::uncovered;
pub use decision::{Decision, Objection, Overrides};
pub use document::verify;
pub use report::{Report, SignatureReport, SignerReport, TimestampReport, TrustReport, UncoveredPart, Verdict};
pub use signatory::Signatory;
pub use verifier::{ClusterAnswers, CrlRefused, Verifier, VerifyOptions};
pub use waivers::{Waiver, Waivers};
