//! The means for faults that are half present, which `torment` and `availability` share: a part is there and does not
//! work, and the health pages should say which.

mod client_link;
mod lights;
mod machine;
mod part;

pub(crate) use client_link::{ClientLink, accept_all};
pub(crate) use lights::{Light, Lights, Reading};
pub(crate) use machine::{Machine, Stall, YEAR_MILLIS};
pub(crate) use part::{Part, Store};
