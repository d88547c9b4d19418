//! Durable operations on private files, with errors that name the file.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use anyhow::Context as _;
use warifu_archive::atomic_file::{AtomicFile, PRIVATE, sync_parent};

/// Writes or replaces a file. A retry overwrites what a crash has left.
pub(crate) fn write_with<T>(path: &Path, fill: impl FnOnce(&mut File) -> anyhow::Result<T>) -> anyhow::Result<T> {
    let write = || {
        let mut file = AtomicFile::create(path, path.with_added_extension("tmp"), PRIVATE)?;
        let result = fill(file.as_file_mut())?;
        file.commit()?;
        anyhow::Ok(result)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

pub(crate) fn write(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    write_with(path, |file| Ok(file.write_all(bytes)?))
}

pub(crate) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    let mut original = open(from)?;
    write_with(to, |file| Ok(io::copy(&mut original, file).map(drop)?))
}

pub(crate) fn open(path: &Path) -> anyhow::Result<File> {
    File::open(path).with_context(|| format!("cannot read {}", path.display()))
}

pub(crate) fn rename(from: &Path, to: &Path) -> anyhow::Result<()> {
    let moved = fs::rename(from, to).and_then(|()| sync_parent(to));
    moved.with_context(|| format!("cannot move {} to {}", from.display(), to.display()))
}

pub(crate) fn create_directory(path: &Path) -> anyhow::Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path).and_then(|()| sync_parent(path));
    created.with_context(|| format!("cannot create {}", path.display()))
}

/// Deletes a file or directory, if it exists.
pub(crate) fn remove(path: &Path) -> anyhow::Result<()> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => {
            removed.and_then(|()| sync_parent(path)).with_context(|| format!("cannot delete {}", path.display()))
        }
    }
}

/// Returns the names in a directory, sorted.
pub(crate) fn names(directory: &Path) -> anyhow::Result<Vec<String>> {
    let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    let listed: io::Result<Vec<_>> = fs::read_dir(directory).and_then(|entries| entries.map(name).collect());
    let mut names = listed.with_context(|| format!("cannot list {}; create or mount it", directory.display()))?;
    names.sort_unstable();
    Ok(names)
}
