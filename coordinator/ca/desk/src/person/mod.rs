//! One person across her credentials: all that she has and has had, and how far her retirement is.

mod record;
mod related;
mod retirement;

pub use record::{CertificateState, PersonRecord};
pub use related::Related;
pub use retirement::Retirement;
