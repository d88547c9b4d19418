//! Verification of XAdES signatures in the service's documents. `warifu verify` uses it for all signatures, and the
//! signing of a dispensing uses it for the doctor's signature inside.
//!
//! A Reference counts only when it resolves to the element that the service's format puts at that place, so that a
//! signature cannot be made to vouch for one element while another one is read.

mod algorithm;
mod certificate;
mod check;
mod doctor;
mod namespaces;
mod problem;
mod references;
mod signer;
mod structure;
mod unsigned;

pub use check::{Findings, check_signature};
pub use doctor::{PrescriptionProblem, check_doctor_issuer, check_prescription_inside};
pub use problem::SignatureProblem;
pub use references::Covered;
pub use signer::{SigningTime, instant};
pub use unsigned::{SignatureTimestamp, Unsigned};
