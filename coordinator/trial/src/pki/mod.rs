//! Certification authorities for trials. They issue certificates in the profiles of HPKI and JPKI, and have TRIAL in
//! their names.
//!
//! They let you try a cluster from end to end without a real CA or card. Their keys are stored unencrypted and they
//! check nobody's identity, so the signatures of a cluster that pins one of them have no legal value.

mod authority;
mod error;
mod files;
mod hpki;
mod https;
mod jpki;
mod jpki_signature;
mod profile;
mod responder;
mod timestamp;

#[cfg(all(test, unix))]
mod tests;

pub use authority::{Authority, CaKeys, Revoked};
pub use error::TrialPkiError;
pub use hpki::{TrialHpki, TrialHpkiAuthentication};
pub use https::create_https;
#[cfg(feature = "cluster")]
pub(crate) use https::{HttpsCa, named};
pub use jpki::TrialJpki;
pub use jpki_signature::{Resident, TrialJpkiSignature};
pub use profile::{HPKI_PRODUCTION_POLICY, JPKI_SIGNATURE_POLICY, Validity, list_times, signing_validity};
pub use rcgen::RevocationReason;
pub use responder::{ResponderWork, TrialResponder, publish_crl};
pub use timestamp::{TimestampAuthority, TimestampSigner, ValidationData};
