//! Why a list of holders is refused.

use std::fmt;

/// Why a list is refused as a whole, before any of its lines counts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ListError {
    /// A program's own file, not text.
    #[error("it is {kind}, not a list in text: save the sheet as `CSV UTF-8` and give that file")]
    NotText {
        /// What it is, with its article.
        kind: &'static str,
    },
    /// Bytes that are no text in any encoding that spreadsheets use here.
    #[error("its text is neither UTF-8, UTF-16 nor Shift_JIS: save it as `CSV UTF-8`")]
    Encoding,
    /// A quotation mark swallows the lines after it.
    #[error("a quotation mark in line {line} is never closed, or one is missing there: what follows would be lost")]
    Quotation {
        /// Where its row begins.
        line: usize,
    },
    /// A header that does not name everything.
    #[error("the header in line {line} has no column for {missing}; it has {found}. Call it `{missing}`")]
    ColumnMissing {
        /// The header.
        line: usize,
        /// What is not there.
        missing: &'static str,
        /// Its columns.
        found: String,
    },
    /// A header of which two columns may be meant.
    #[error(
        "the header in line {line} has several columns that may be the {field}: {found}. Call the right one `{field}`"
    )]
    ColumnsAlike {
        /// The header.
        line: usize,
        /// What they may be.
        field: &'static str,
        found: String,
    },
    /// A column of numbers that are no serial numbers, by all appearances.
    #[error(
        "the column `{name}` only counts the lines. Call the column of the serial numbers `serial_number`, also if it is this one"
    )]
    Counter {
        /// What it is called.
        name: String,
    },
    /// A first line that is no holder, by all appearances.
    #[error(
        "line {line} looks like a header of unknown words ({found}): call its columns `holder`, `common_name` and `serial_number`; if it is a \
         holder, put such a header above it"
    )]
    HeaderUnknown {
        /// Which line.
        line: usize,
        /// What it says.
        found: String,
    },
}

/// A line that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineFault {
    /// Which, from 1, as a spreadsheet numbers its rows.
    pub line: usize,
    /// What is wrong, and what to do.
    pub reason: String,
}

impl fmt::Display for LineFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}
