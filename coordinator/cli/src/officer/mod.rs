//! `warifu officer`: keys of officers, and what they do with orders.

mod args;
mod reserve;

pub use args::{OfficerCommand, run};
pub(crate) use reserve::warn_of_reserve;
