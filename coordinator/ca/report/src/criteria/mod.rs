//! The criteria, and their judgement from [`Facts`](crate::facts::Facts).

mod catalogue;
mod common;
mod custody;
mod finding;
mod renewal;
mod signing;
mod strictness;

pub(crate) use catalogue::judge;
pub use catalogue::{Criterion, Part, Status};
pub use finding::{Finding, Outcome};
