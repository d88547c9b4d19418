//! `warifu audit reconcile`: a directory of signed documents against the sites' logs.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::json;
use warifu_client::error::chain;
use warifu_client::files;
use warifu_desk::audit::evidence::{SignatureStatus, reconcile};
use warifu_document::DOCUMENT_FILE_BYTES_MAX;

use super::source::AuditSource;
use crate::args::RowsArgs;
use crate::console::Console;
use crate::error::{CommandError, Exit};

pub(super) const AFTER_HELP: &str = "The command lists every signature that the sites have not logged, and every file \
    that it cannot judge. The documents do not leave this machine.\n\n\
    Exit codes:\n  \
    0  The sites have logged every signature\n  \
    1  The command failed\n  \
    2  Usage error\n  \
    3  Nothing is absent, but something is listed\n  \
    4  A signature with a key of this cluster is in no log\n\n\
    Example:\n  \
    warifu audit reconcile april --officer auditor.key --csv > april.csv";

#[derive(clap::Args, Debug)]
pub(crate) struct ReconcileArgs {
    /// Directory of signed prescriptions and dispensing records, with its subdirectories
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    #[command(flatten)]
    rows: RowsArgs,
    #[command(flatten)]
    source: AuditSource,
}

pub(super) async fn run(args: &ReconcileArgs, console: Console) -> Result<Exit, CommandError> {
    let found = Vec::from_iter(
        walkdir::WalkDir::new(&args.directory)
            .follow_links(true)
            .into_iter()
            .filter(|entry| !entry.as_ref().is_ok_and(|entry| entry.file_type().is_dir())),
    );
    if found.is_empty() || !args.directory.exists() {
        return Err(CommandError::Usage(format!("`{}` has no files", args.directory.display())));
    }
    let read = |entry: Result<walkdir::DirEntry, walkdir::Error>| match entry {
        Ok(entry) if entry.file_type().is_file() => (
            entry.path().display().to_string(),
            files::read(entry.path(), "document", DOCUMENT_FILE_BYTES_MAX).map_err(|error| chain(&error)),
        ),
        Ok(entry) => (entry.path().display().to_string(), Err("it is not a regular file".to_owned())),
        Err(error) => (error.path().unwrap_or(&args.directory).display().to_string(), Err(error.to_string())),
    };
    let (auditor, key) = args.source.open_with_key(console).await?;
    let mut rows = auditor.renewing(key.as_ref(), reconcile(&auditor, found.into_iter().map(read), &console)).await?;
    let counts = BTreeMap::from_iter(
        rows.chunk_by(|one, next| one.result == next.result).map(|alike| (alike[0].result, alike.len())),
    );
    rows.retain(|row| row.result != SignatureStatus::Logged);
    let footer = Vec::from_iter(counts.iter().map(|(result, count)| format!("{count} {}", result.word()))).join(", ");
    args.rows.print_with(&rows, &json!({ "counts": counts, "rows": rows }), &footer, console)?;
    Ok(rows.first().map_or(Exit::Done, |gravest| {
        if gravest.result == SignatureStatus::Absent { Exit::Absent } else { Exit::Unknown }
    }))
}
