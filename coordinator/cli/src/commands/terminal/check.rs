//! `warifu terminal check`: the check of documents' data alone.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_agent::ErrorBody;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files;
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
#[derive(Default, Serialize)]
struct Checked {
    file: String,
    accepted: bool,
    warnings: Vec<Warning>,
    /// The error that signing would give.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorBody>,
    /// The reason why the file was not checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    unreadable: Option<String>,
}

pub(super) fn check(args: &CheckArgs, console: Console) -> Result<(), CommandError> {
    let all = Vec::from_iter(args.files.iter().map(|file| check_file(file, args.kind.into())));
    console.data(&all, || Vec::from_iter(all.iter().flat_map(Checked::lines)).join("\n"));
    match all.iter().filter(|checked| !checked.accepted).count() {
        0 => Ok(()),
        refused => Err(CommandError::DataRefused(refused)),
    }
}

fn check_file(file: &Path, kind: DocumentKind) -> Checked {
    let refused = Checked { file: file.display().to_string(), ..Checked::default() };
    let outcome = match files::read(file, "document", DOCUMENT_FILE_BYTES_MAX) {
        Ok(xml) if is_xml(&xml) => to_utf8(&xml).and_then(|xml| check_data_inside(&xml, kind)).map_err(ErrorBody::from),
        Ok(data) => check_data(&data, kind).map_err(ErrorBody::from),
        Err(error) => match ErrorBody::too_large(&error) {
            Some(too_large) => Err(too_large),
            None => return Checked { unreadable: Some(chain(&error)), ..refused },
        },
    };
    match outcome {
        Ok(checked) => Checked { accepted: true, warnings: Warning::of_data(&checked, now()), ..refused },
        Err(error) => Checked { error: Some(error), ..refused },
    }
}

impl Checked {
    fn lines(&self) -> Vec<String> {
        let verdict = if self.accepted { "accepted" } else { "REFUSED" };
        let unreadable = self.unreadable.iter().map(|reason| format!("  {reason}"));
        let error = self.error.iter().map(|error| format!("  {}: {} {error}", error.code, error.ja));
        let warnings = self.warnings.iter().map(|Warning { code, ja, en }| format!("  warning {code}: {ja} {en}"));
        let lines = [format!("{verdict} {}", self.file)].into_iter().chain(unreadable).chain(error).chain(warnings);
        lines.map(|line| warifu_protocol::printable::line(&line)).collect()
    }
}
