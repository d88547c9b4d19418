//! The page of the format `warifu-report-v1`. It has no script and loads nothing.
//!
//! **This module is frozen.** Verification renders a report again and compares each line, so a change of one byte in
//! the output refutes reports that are already signed. Another look or wording needs a new format beside this one.
//!
//! For the same reason it has its own plot, words and formats, although the crate has similar ones. From outside it
//! takes only what the signatures freeze anyway: the fields of the serialized types, lookups and counts in them, the
//! digests, and the parts that each party attests. It uses the `Display` of no such type.

pub(super) mod bits;
pub(super) mod criteria;
pub(super) mod custody;
pub(super) mod formats;
pub(super) mod layout;
pub(super) mod operation;
pub(super) mod plot;
pub(super) mod signing;

pub(crate) use formats::is_hidden;
pub(crate) use layout::{DATA_END, DATA_START, FORMAT, render};
