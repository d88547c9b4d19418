//! Options that name a time.

use warifu_client::clock::now;
use warifu_client::time::{TimeError, parse_end, parse_month, parse_start};
use warifu_protocol::{Period, UnixMillis};

/// Parses the value of `--from`.
pub(crate) fn start_time(text: &str) -> Result<UnixMillis, TimeError> {
    parse_start(text, now())
}

/// Parses the value of `--to`.
pub(crate) fn end_time(text: &str) -> Result<UnixMillis, TimeError> {
    parse_end(text, now())
}

/// Parses a month of the archive.
pub(crate) fn month(text: &str) -> Result<Period, <Period as std::str::FromStr>::Err> {
    text.parse().or_else(|error| parse_month(text).ok_or(error))
}
