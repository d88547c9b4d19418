//! The log on standard error.

mod literals;
pub(crate) mod recent;

use std::io::{self, IsTerminal as _};

use serde::{Deserialize, Serialize};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Registry, filter, fmt, reload};
use warifu_protocol::printable;

use self::recent::{Keeper, RECENT};

/// The `[log]` table of a configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogSettings {
    /// `text` or `json`. Default `text`.
    pub format: LogFormat,
    /// Filter such as `info` or `warifu_node=debug,info`. Default `info`, where consensus names only its own failures unless
    /// `openraft=info` is named. No level shows a secret.
    pub filter: String,
}

impl Default for LogSettings {
    fn default() -> Self {
        Self { format: LogFormat::Text, filter: "info".to_owned() }
    }
}

/// Form of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

/// A parsed filter.
#[derive(Debug)]
pub struct LogFilter(EnvFilter);

/// A filter that cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("configuration field `log.filter` is invalid: `{filter}`")]
pub struct FilterError {
    filter: String,
    source: filter::ParseError,
}

impl LogSettings {
    /// Parses the filter.
    pub fn parse_filter(&self) -> Result<LogFilter, FilterError> {
        // openraft logs several lines, up to `warn`, for each election attempt, and an isolated node tries every second.
        // A mistyped level counts as the name of a module, and would otherwise hide even errors.
        let parsed = EnvFilter::try_new(format!("error,openraft=error,{}", self.filter));
        parsed.map(LogFilter).map_err(|source| FilterError { filter: self.filter.clone(), source })
    }
}

/// The log of this process.
#[derive(Debug)]
pub struct Log(reload::Handle<EnvFilter, Registry>);

impl Log {
    /// Starts the log, unless a program that embeds the daemon has started one. An invalid filter is reported, and `info`
    /// takes its place.
    pub fn start(settings: &LogSettings) -> Self {
        let (filter, handle) = reload::Layer::new(EnvFilter::new("info"));
        let registry = tracing_subscriber::registry().with(filter).with(Keeper(&RECENT));
        let lines = fmt::layer().with_writer(io::stderr);
        let _ = match settings.format {
            LogFormat::Text => {
                registry.with(lines.with_ansi(io::stderr().is_terminal()).fmt_fields(OneLine)).try_init()
            }
            LogFormat::Json => registry.with(lines.json()).try_init(),
        };
        let log = Self(handle);
        match settings.parse_filter() {
            Ok(filter) => log.set_filter(filter),
            Err(error) => tracing::error!(%error, "the log filter is ignored"),
        }
        log
    }

    pub(crate) fn set_filter(&self, filter: LogFilter) {
        // It fails only if another log serves this process.
        let _ = self.0.reload(filter.0);
    }
}

/// Keeps an event's fields on one line: paths and peers' responses may hold control characters.
struct OneLine;

impl<'a> FormatFields<'a> for OneLine {
    fn format_fields<R: RecordFields>(&self, mut out: Writer<'a>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        out.write_str(&printable::line(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_without_a_level_keeps_errors() {
        for (filter, level) in [("warning", "error"), ("info", "info"), ("off", "off")] {
            let settings = LogSettings { filter: filter.to_owned(), ..LogSettings::default() };
            let parsed = settings.parse_filter().expect("a filter").0.to_string();
            assert_eq!(Vec::from_iter(parsed.split(',').filter(|part| !part.contains('='))), [level]);
        }
    }
}
