//! Files that outlive a failed test.

use std::path::PathBuf;
use std::{env, io};

use tempfile::TempDir;

/// Names the test's own directory, which `.ci/lib/in-own-directory` removes only if the test passes.
pub const TEST_DIRECTORY: &str = "WARIFU_TEST_DIRECTORY";

/// Returns the test's own directory. A plain `cargo test` has none.
pub fn test_directory() -> Option<PathBuf> {
    env::var_os(TEST_DIRECTORY).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Creates the directory for a cluster's stores and logs, in the test's own directory if there is one.
pub fn cluster_directory() -> io::Result<TempDir> {
    let Some(parent) = test_directory() else { return tempfile::tempdir() };
    tempfile::Builder::new().prefix("").disable_cleanup(true).tempdir_in(parent)
}
