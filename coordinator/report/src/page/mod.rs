//! The report as one HTML page. It has no script and loads nothing.

mod bits;
mod criteria;
mod custody;
mod layout;
mod operation;
mod signing;

pub(crate) use layout::{DATA_END, DATA_START, render};
