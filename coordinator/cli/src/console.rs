//! Terminal input and output. Results go to standard output; prompts and progress go to standard error.
//!
//! All output is made [`printable`] here, so callers need not escape names or responses.

use std::io::{self, BufRead, IsTerminal, Write};
use std::sync::OnceLock;

use comfy_table::presets::UTF8_FULL_CONDENSED;
use comfy_table::{ContentArrangement, Table};
use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use serde::Serialize;
use warifu_desk::Progress;
use warifu_pages::Text;
use warifu_pki::folding::half_width;
use warifu_protocol::printable;

/// A confirmation prompt was declined or failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConfirmError {
    #[error("not confirmed: nothing was done")]
    Declined,
    #[error("cannot ask for confirmation: standard input is not a terminal; pass `--yes` to confirm")]
    NoTerminal,
    #[error("cannot read the confirmation")]
    Input(#[source] io::Error),
}

/// The output of a command. Every command writes through it, so that `--json` output is exactly one JSON value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Console {
    json: bool,
}

impl Console {
    /// With `json`, standard output carries only JSON, and messages go to standard error.
    #[must_use]
    pub(crate) const fn new(json: bool) -> Self {
        Self { json }
    }

    /// Returns true if standard output carries JSON.
    #[must_use]
    pub(crate) const fn is_json(self) -> bool {
        self.json
    }

    /// Prints one line, escaping any line break in it. Ignores a closed pipe.
    pub(crate) fn print(self, text: impl AsRef<str>) {
        let text = printable::line(text.as_ref());
        let _ = if self.json { writeln!(io::stderr(), "{text}") } else { writeln!(io::stdout(), "{text}") };
    }

    /// As [`Self::print`], for a text whose line breaks are the program's own.
    pub(crate) fn print_lines(self, text: impl AsRef<str>) {
        text.as_ref().split('\n').for_each(|line| self.print(line));
    }

    /// Writes a warning of one line to standard error.
    pub(crate) fn warn(self, text: impl AsRef<str>) {
        let _ = writeln!(io::stderr(), "warning: {}", printable::line(text.as_ref()));
    }

    /// Writes an error to standard error.
    pub(crate) fn error(self, text: impl AsRef<str>) {
        let _ = writeln!(io::stderr(), "error: {}", printable::message(text.as_ref()));
    }

    /// Writes the remedy for an error to standard error.
    pub(crate) fn hint(self, text: impl AsRef<str>) {
        let _ = writeln!(io::stderr(), "hint: {}", printable::line(text.as_ref()));
    }

    /// Prints the command's result: `data` as JSON, or else the output of `text`.
    ///
    /// # Panics
    /// Never for this program's types: they hold no map with keys that are no text.
    pub(crate) fn data<T: Serialize>(self, data: &T, text: impl FnOnce() -> String) {
        let text = if self.json {
            printable::json(&serde_json::to_string_pretty(data).expect("the program's types serialize to JSON"))
        } else {
            printable::lines(&text())
        };
        put(format!("{text}\n").as_bytes());
    }

    /// As [`Self::data`], for orders: one gives one JSON value, several give an array. Each has a line of text.
    pub(crate) fn data_all<T: Serialize>(self, all: &[T], texts: impl IntoIterator<Item = String>) {
        let text = || texts.into_iter().collect::<Vec<_>>().join("\n");
        match all {
            [one] => self.data(one, text),
            _ => self.data(&all, text),
        }
    }

    /// Prompts for confirmation, unless `yes` is set.
    pub(crate) fn confirm(self, question: &str, yes: bool) -> Result<(), ConfirmError> {
        if yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() {
            return Err(ConfirmError::NoTerminal);
        }
        let question = printable::line(question);
        let _ = write!(io::stderr(), "{question} Type `yes`: ").and_then(|()| io::stderr().flush());
        let mut answer = String::new();
        io::stdin().lock().read_line(&mut answer).map_err(ConfirmError::Input)?;
        if answer.trim().chars().map(half_width).eq("yes".chars()) { Ok(()) } else { Err(ConfirmError::Declined) }
    }
}

impl Progress for Console {
    fn note(&self, text: &Text) {
        without_spinner(|| self.print(&text.en));
    }

    fn warn(&self, text: &Text) {
        without_spinner(|| Self::warn(*self, &text.en));
    }

    fn activity(&self, text: Option<&Text>) {
        Self::spin(text.map(|text| text.en.as_str()));
    }
}

impl Console {
    /// Shows a spinner on standard error, if that is a terminal. `None` removes it.
    pub(crate) fn spin(text: Option<&str>) {
        let mut spinner = SPINNER.lock();
        match text {
            Some(text) => spinner.get_or_insert_with(new_spinner).set_message(printable::line(text)),
            None => spinner.take().iter().for_each(ProgressBar::finish_and_clear),
        }
    }
}

/// Hides the spinner while `write` uses the terminal.
pub(crate) fn without_spinner<T>(write: impl FnOnce() -> T) -> T {
    let spinner = SPINNER.lock().clone();
    match spinner {
        Some(spinner) => spinner.suspend(write),
        None => write(),
    }
}

fn new_spinner() -> ProgressBar {
    let spinner = ProgressBar::new_spinner();
    spinner.set_style(ProgressStyle::with_template("{spinner} {msg} ({elapsed})").expect("a valid template"));
    spinner.enable_steady_tick(SPINNER_TICK);
    spinner
}

/// A process has one terminal, and so one spinner.
static SPINNER: Mutex<Option<ProgressBar>> = Mutex::new(None);

/// Writes to standard output. Ignores a closed pipe, and records any other error for [`output_error`].
pub(crate) fn put(data: &[u8]) {
    if let Err(error) = io::stdout().write_all(data)
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        let _ = OUTPUT_ERROR.set(error);
    }
}

/// Returns the first error in writing to standard output.
pub(crate) fn output_error() -> Option<&'static io::Error> {
    OUTPUT_ERROR.get()
}

static OUTPUT_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Formats a table in the style that all commands share.
#[must_use]
pub(crate) fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    table_of(header.map(str::to_owned).into(), rows.into_iter().map(Vec::from))
}

/// As [`table`], with any number of columns.
#[must_use]
pub(crate) fn table_of(header: Vec<String>, rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(UTF8_FULL_CONDENSED).set_content_arrangement(ContentArrangement::Dynamic).set_header(header);
    // A serial console may report no columns, and would get one character on each line.
    if table.width() == Some(0) {
        table.set_content_arrangement(ContentArrangement::Disabled);
    }
    for row in rows {
        table.add_row(row.iter().map(|cell| printable::line(cell)));
    }
    table.to_string()
}

const SPINNER_TICK: std::time::Duration = std::time::Duration::from_millis(120);
