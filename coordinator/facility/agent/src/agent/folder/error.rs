//! Errors of a watched folder.

use std::io;
use std::path::{Path, PathBuf};

/// An error that makes a folder unusable. It names no file, because a file name may identify a patient.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} `{}`: {reason}", directory.display())]
pub(super) struct FolderError {
    action: &'static str,
    directory: PathBuf,
    reason: String,
}

pub(super) fn cannot(action: &'static str, directory: &Path) -> impl Fn(io::Error) -> FolderError {
    move |error| FolderError { action, directory: directory.to_owned(), reason: error.to_string() }
}
