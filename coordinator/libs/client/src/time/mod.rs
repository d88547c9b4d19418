//! Dates and times as people in Japan write them. Every command, page and list reads them here.

mod date;
mod period;

pub use date::{Date, DateError};
pub use period::{TimeError, parse_end, parse_month, parse_start};
