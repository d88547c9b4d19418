//! The files of a batch, in memory, so that they may come from a disk or from a browser.

use std::path::{Path, PathBuf};

use warifu_client::files;
use warifu_sheet::{Column, ListError, NAME_COLUMN, NUMBER_COLUMN, Sheet, SheetRow, read_sheet_with, to_csv};

use super::columns::{CREDENTIAL, HOLDER, PERSON};
use super::error::BatchError;
use super::line::Line;

/// The extensions of the files that are taken from a directory of certificates.
pub const CERTIFICATE_EXTENSIONS: &[&str] = &["pem", "crt", "cer", "der", "p7b", "p7c"];
/// The lines of one batch, whose orders are all in memory at once: some hundred megabytes.
pub(super) const LINES_MAX: usize = warifu_sheet::LINES_MAX;
/// Largest list: tens of thousands of rows with all the other columns of a spreadsheet, in UTF-16.
const LIST_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Largest certificate or order file: the certificates of a large CA in one file.
const FILE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Input {
    /// Its name in reports.
    pub name: String,
    pub bytes: Vec<u8>,
}

/// A list that a spreadsheet has saved.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct List {
    pub input: Input,
    /// Accepts identifiers that the spreadsheet seems to have damaged.
    pub as_written: bool,
}

/// Reads files. Of a directory it reads the files that have one of these extensions.
///
/// # Errors
/// [`BatchError::File`], or [`BatchError::Empty`] for a directory without such files.
pub fn read_inputs(paths: &[PathBuf], extensions: &[&str]) -> Result<Vec<Input>, BatchError> {
    let mut inputs = Vec::new();
    for path in paths {
        let found = if path.is_dir() { files::files_in(path, extensions)? } else { vec![path.clone()] };
        if found.is_empty() {
            let what = format!("file with the extension .{}", extensions.join(", ."));
            return Err(BatchError::Empty { name: path.display().to_string(), what });
        }
        for file in found {
            inputs.push(Input { name: file.display().to_string(), bytes: files::read(&file, "file", FILE_BYTES_MAX)? });
        }
    }
    Ok(inputs)
}

impl List {
    /// Reads a list from a file.
    pub fn read(path: &Path, as_written: bool) -> Result<Self, BatchError> {
        let input = Input { name: path.display().to_string(), bytes: files::read(path, "list", LIST_BYTES_MAX)? };
        Ok(Self { input, as_written })
    }

    /// A list of one row, from the names and values of its columns.
    #[must_use]
    pub fn of_row(row: &[(&str, Option<String>)]) -> Self {
        let header: Vec<&str> = row.iter().map(|(column, _)| *column).collect();
        let bytes = to_csv(&header, [row.iter().map(|(_, value)| value.as_deref().unwrap_or_default())]);
        Self { input: Input { name: String::new(), bytes }, as_written: true }
    }

    pub(super) fn sheet<const N: usize>(&self, columns: [&Column; N]) -> Result<Sheet<N>, BatchError> {
        let name = self.input.name.clone();
        match read_sheet_with(&self.input.bytes, columns, &PERSON, self.as_written) {
            Err(source) => Err(BatchError::List { name, source }),
            Ok(sheet) if sheet.rows.is_empty() => Err(BatchError::Empty { name, what: "rows".to_owned() }),
            Ok(sheet) => Ok(sheet),
        }
    }

    /// Reads a list whose first column names a holder, or else a credential.
    pub(super) fn holders_sheet<const N: usize>(&self, mut columns: [&Column; N]) -> Result<Sheet<N>, BatchError> {
        let mut sheet = self.sheet(columns)?;
        if !sheet.has_header {
            columns[0] = &CREDENTIAL;
            sheet = Some(self.sheet(columns)?).filter(|sheet| sheet.has_header).unwrap_or(sheet);
        }
        if !sheet.has_header {
            self.check_no_header()?;
        }
        Ok(sheet)
    }

    /// Refuses a list that has a header after all, which describes people and lacks their identifiers.
    fn check_no_header(&self) -> Result<(), BatchError> {
        match self.sheet([&HOLDER, &NUMBER_COLUMN, &NAME_COLUMN]) {
            Err(BatchError::List { name, source: ListError::ColumnMissing { line, found, .. } }) => {
                Err(BatchError::NoHolderColumn { name, line, found })
            }
            _ => Ok(()),
        }
    }

    /// Starts the report of a row, whose first value is its identifier.
    pub(super) fn line<const N: usize>(&self, row: &SheetRow<N>) -> Line {
        let id = row.values.first().cloned().unwrap_or_default();
        let mut line =
            Line { line: (!self.input.name.is_empty()).then_some(row.line), id, ..Line::of(&self.input.name) };
        if let Some(fault) = &row.fault {
            line.refuse(fault);
        }
        line
    }
}
