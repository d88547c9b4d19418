//! Files that a command creates.

use std::path::Path;

use warifu_client::files::{self, FileError};

/// Checks that a new file can be written, so that no work, PIN or passphrase is spent on one that cannot.
pub(crate) fn check_new_file(path: &Path) -> Result<(), FileError> {
    if path.exists() { Err(files::exists(path)) } else { files::check_place(path) }
}
