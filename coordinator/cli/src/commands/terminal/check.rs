//! `warifu terminal check`: the check of documents' data alone.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_agent::ErrorBody;
use warifu_client::clock::now;
use warifu_client::files::{self, FileError};
use warifu_client::verify::Warning;
use warifu_document::{DOCUMENT_FILE_BYTES_MAX, check_data, check_data_inside, to_utf8};
use warifu_protocol::DocumentKind;

use super::by_agent::is_xml;
use super::sign::Kind;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct CheckArgs {
    /// CSV data, or XML documents with data inside
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Type of the documents
    #[arg(long, value_enum, default_value = "prescription")]
    kind: Kind,
}

/// The result for one file, in JSON.
#[derive(Serialize)]
struct Checked {
    file: String,
    accepted: bool,
    warnings: Vec<Warning>,
    /// The error that signing would give.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorBody>,
}

pub(super) fn check(args: &CheckArgs, console: Console) -> Result<(), CommandError> {
    let all = args.files.iter().map(|file| check_file(file, args.kind.into())).collect::<Result<Vec<_>, _>>()?;
    console.data(&all, || Vec::from_iter(all.iter().flat_map(Checked::lines)).join("\n"));
    match all.iter().filter(|checked| !checked.accepted).count() {
        0 => Ok(()),
        refused => Err(CommandError::DataRefused(refused)),
    }
}

fn check_file(file: &Path, kind: DocumentKind) -> Result<Checked, FileError> {
    let outcome = match files::read(file, "document", DOCUMENT_FILE_BYTES_MAX) {
        Ok(xml) if is_xml(&xml) => to_utf8(&xml).and_then(|xml| check_data_inside(&xml, kind)).map_err(ErrorBody::from),
        Ok(data) => check_data(&data, kind).map_err(ErrorBody::from),
        Err(error) => Err(ErrorBody::too_large(&error).ok_or(error)?),
    };
    let warnings = outcome.as_ref().map(|checked| Warning::of_data(checked, now())).unwrap_or_default();
    Ok(Checked { file: file.display().to_string(), accepted: outcome.is_ok(), warnings, error: outcome.err() })
}

impl Checked {
    fn lines(&self) -> Vec<String> {
        let verdict = if self.accepted { "accepted" } else { "REFUSED" };
        let error = self.error.iter().map(|error| format!("  {}: {} {error}", error.code, error.ja));
        let warnings = self.warnings.iter().map(|Warning { code, ja, en }| format!("  warning {code}: {ja} {en}"));
        let lines = [format!("{verdict} {}", self.file)].into_iter().chain(error).chain(warnings);
        lines.map(|line| warifu_protocol::printable::line(&line)).collect()
    }
}
