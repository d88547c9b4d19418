//! One person across her credentials: all that she has and has had, and how far her retirement is.

mod ability;
mod details;
mod omissions;
mod record;
mod related;
mod retirement;

pub use ability::Ability;
pub use details::CredentialDetails;
pub use omissions::left_out_by;
pub use record::{CertificateState, PersonRecord};
pub use related::Related;
pub use retirement::Retirement;
