//! A coordinator over real TLS in front of simulated sites with real FROST keys.

mod caller;
mod examples;
mod fixture;
mod schema;
mod sites;

pub use caller::{Answer, Caller};
pub use examples::{bodies, example};
pub use fixture::{CREDENTIAL, Fixture, must_fixture_with_liars, must_signing_fixture};
pub use schema::{Description, Side};
pub use sites::{CARDS, DOCTORS, Fault, Link, Sites, crl};
