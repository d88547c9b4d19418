//! The assessment report, without I/O, and the parts of its page that other pages share.

mod language;
pub mod plot;
mod time;

pub use language::{Language, Text};
pub use time::{Period, PeriodError, japan_time};
