//! A holder's next key: which key a certificate is for, and what officers are told about her keys.

mod counts;
mod installation;
mod notes;
mod reasons;
mod revocations;
mod summary;

pub use counts::{CountNote, counts_to_show};
pub use installation::{RenewalFault, installation};
pub use notes::{KeyNote, suite_name};
pub use reasons::{Unmarked, named_reason};
pub(crate) use reasons::{ordered_reason, reason_of_line};
pub use revocations::{KeyEnd, OwedRevocation};
pub use summary::{FormerSummary, KeySummary};
