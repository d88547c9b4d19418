//! The page of the formats from `warifu-report-v2` on. Its length does not grow with the number of keys:
//! the annex has the rest.
//!
//! **This module is frozen**, under the rules of [`super::v1`], whose frame, style and many parts it uses.

mod custody;
mod edition;
mod layout;
mod operation;
mod signing;
pub(super) mod words;

use super::v1::{bits, formats, plot};

pub(crate) use edition::{EDITION, Edition};
pub(super) use layout::content;
pub(crate) use layout::{FORMAT, render};
pub(super) use signing::activity;
