//! One person across her credentials: all that she has and has had, and how far her retirement is.

mod details;
mod record;
mod related;
mod retirement;

pub use details::CredentialDetails;
pub use record::{CertificateState, PersonRecord};
pub use related::Related;
pub use retirement::Retirement;
