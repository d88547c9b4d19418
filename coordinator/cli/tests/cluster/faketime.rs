//! False clocks for the processes that a test starts, through libfaketime.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

pub(super) const FILE_VARIABLE: &str = "FAKETIME_TIMESTAMP_FILE";

pub(super) fn library() -> anyhow::Result<PathBuf> {
    let mut paths = fs::read_dir("/usr/lib")?.flatten().map(|entry| entry.path().join("faketime/libfaketime.so.1"));
    paths.find(|path| path.exists()).context("no libfaketime")
}

/// Returns the environment of a process whose clock has this offset, such as `+15s`.
pub(super) fn offset(offset: &str) -> anyhow::Result<[(&'static str, OsString); 2]> {
    Ok([("LD_PRELOAD", library()?.into()), ("FAKETIME", offset.into())])
}

/// Returns the environment of a process whose wall clock follows the offset in this file.
pub(super) fn from_file(file: &Path) -> anyhow::Result<Vec<(OsString, OsString)>> {
    Ok(vec![
        ("LD_PRELOAD".into(), library()?.with_file_name("libfaketimeMT.so.1").into()),
        (FILE_VARIABLE.into(), file.into()),
        ("FAKETIME_NO_CACHE".into(), "1".into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC".into(), "1".into()),
    ])
}

/// Replaces the offset in a file at once, since a process may read it at any time.
pub(super) fn set(file: &Path, offset: &str) -> anyhow::Result<()> {
    fs::write(file.with_extension("next"), offset)?;
    Ok(fs::rename(file.with_extension("next"), file)?)
}
