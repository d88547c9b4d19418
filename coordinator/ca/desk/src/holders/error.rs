//! The errors of holder lists.

use std::fmt;

use crate::Remedy;

/// An error that makes the whole holder list unreadable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ListError {
    /// A binary file.
    #[error("it is {kind}, not a text file: save the sheet as `CSV UTF-8` and use that file")]
    NotText {
        /// The kind of file, with its article.
        kind: &'static str,
    },
    /// The file is not in a supported encoding.
    #[error("its encoding is not UTF-8, UTF-16 or Shift_JIS: save it as `CSV UTF-8`")]
    Encoding,
    /// A quotation mark swallows the lines after it.
    #[error("line {line} has an unmatched quotation mark, so the following lines would be lost")]
    Quotation {
        /// The line where its row begins.
        line: usize,
    },
    /// The header lacks a required column.
    #[error("the header in line {line} has no column for {missing}; it has {found}. Name that column `{missing}`")]
    ColumnMissing {
        line: usize,
        /// The name of the missing column.
        missing: &'static str,
        /// The header's columns.
        found: String,
    },
    /// Several columns match the same field.
    #[error(
        "the header in line {line} has several columns that may be the {field}: {found}. Name the correct one `{field}`"
    )]
    ColumnsAlike { line: usize, field: &'static str, found: String },
    /// The serial number column appears to be a row counter.
    #[error(
        "the column `{name}` looks like a row counter. Name the column with the serial numbers `serial_number`, \
         even if it is this one"
    )]
    Counter { name: String },
    /// The first line appears to be a header with unknown column names.
    #[error(
        "line {line} looks like a header with unknown column names ({found}): name its columns `holder`, \
         `common_name` and `serial_number`; if the line is a holder, add such a header above it"
    )]
    HeaderUnknown {
        line: usize,
        /// The line's cells.
        found: String,
    },
}

/// An invalid line of a holder list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LineFault {
    /// The row number as a spreadsheet shows it, from 1.
    pub line: usize,
    /// The cause and the remedy.
    pub reason: String,
    pub remedy: Option<Remedy>,
}

impl fmt::Display for LineFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}
