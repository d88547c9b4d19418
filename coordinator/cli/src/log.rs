//! The log of the commands that run a service.

use std::fmt;
use std::io::IsTerminal as _;

use tracing::field::Field;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use warifu_protocol::printable;

/// Sends the log to standard error.
pub(crate) fn start_log() {
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(std::io::stderr().is_terminal());
    let log = log.fmt_fields(debug_fn(write_field).delimited(" "));
    // A program that embeds the service has already installed a subscriber.
    let _ = log.with_max_level(tracing::Level::INFO).try_init();
}

/// Writes a field of the log as text: paths and answers of coordinators may hold control characters.
fn write_field(out: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let value = printable::line(&format!("{value:?}"));
    if field.name() == "message" { out.write_str(&value) } else { write!(out, "{field}={value}") }
}
