//! A coordinator over real TLS in front of the cluster in memory.

mod caller;
mod calls;
mod examples;
mod fixture;
mod responder;
mod schema;

pub use caller::{Answer, Caller};
pub use calls::{code, failed, give_order, must_be_signed, must_sign, order, sign, sign_one};
pub use examples::{bodies, example};
pub use fixture::{
    CREDENTIAL, Fixture, must_fixture_by_ocsp, must_fixture_of, must_fixture_with, must_fixture_with_session,
    must_signing_fixture,
};
pub use responder::{Conduct, Responder};
pub use schema::{Description, Side};
pub use warifu_coordinator_testkit::Fault;
