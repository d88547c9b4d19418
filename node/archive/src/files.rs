//! The archive's file operations, with its modes and errors.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Read as _, Write as _};
#[cfg(unix)]
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

pub(crate) use crate::atomic_file::PRIVATE;
use crate::atomic_file::{self, AtomicFile};
use crate::error::ArchiveError;

/// The mode of archive files. The group may read them, so that a backup job need not run as the node.
pub(crate) const SHARED: u32 = 0o640;

/// A buffered [`AtomicFile`] of the archive.
pub(crate) struct NewFile {
    writer: BufWriter<AtomicFile>,
    path: PathBuf,
}

impl NewFile {
    /// Begins a file. The temporary name depends only on the extension, so a retry replaces what a crash left.
    pub(crate) fn create(path: &Path, mode: u32) -> Result<Self, ArchiveError> {
        let temporary = path.with_file_name(format!(".{}.tmp", path.extension().unwrap_or_default().display()));
        let file = AtomicFile::create(path, temporary, mode).map_err(ArchiveError::io("create", path))?;
        Ok(Self { writer: BufWriter::new(file), path: path.to_owned() })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.writer.write_all(bytes).map_err(ArchiveError::io("write", &self.path))
    }

    pub(crate) fn commit(self) -> Result<(), ArchiveError> {
        let flushed = self.writer.into_inner().map_err(io::Error::from);
        flushed.and_then(AtomicFile::commit).map_err(ArchiveError::io("write", &self.path))
    }
}

/// Writes a small file, unless it already has this content.
pub(crate) fn write(path: &Path, mode: u32, bytes: &[u8]) -> Result<(), ArchiveError> {
    if fs::read(path).is_ok_and(|found| found == bytes) {
        return Ok(());
    }
    let mut file = NewFile::create(path, mode)?;
    // The buffer is bypassed, so that no copy of a key stays in it.
    file.writer.get_mut().write_all(bytes).map_err(ArchiveError::io("write", path))?;
    file.commit()
}

/// Reads a text file of at most `limit` bytes.
pub(crate) fn read_text(path: &Path, limit: usize) -> Result<String, ArchiveError> {
    String::from_utf8(read(path, limit)?).map_err(|_| ArchiveError::damaged(path, "it is not text"))
}

/// Reads a file of at most `limit` bytes.
pub(crate) fn read(path: &Path, limit: usize) -> Result<Vec<u8>, ArchiveError> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(limit as u64 + 1).read_to_end(&mut bytes));
    if read.map_err(ArchiveError::io("read", path))? > limit {
        return Err(ArchiveError::damaged(path, format!("it is larger than {limit} bytes")));
    }
    Ok(bytes)
}

/// Creates a directory and its parents. Whoever may read files of this mode may also enter it.
#[cfg_attr(not(unix), expect(clippy::only_used_in_recursion, reason = "only Unix has modes"))]
pub(crate) fn create_directory(path: &Path, file_mode: u32) -> Result<(), ArchiveError> {
    if path.is_dir() || path.as_os_str().is_empty() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        create_directory(parent, file_mode)?;
    }
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    builder.mode(file_mode | ((file_mode & 0o444) >> 2));
    builder.recursive(true).create(path).map_err(ArchiveError::io("create", path))?;
    sync_parent(path)
}

/// Deletes a file, if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), ArchiveError> {
    atomic_file::remove_if_present(path).map_err(ArchiveError::io("delete", path))
}

/// Makes the creation or deletion of a file durable.
pub(crate) fn sync_parent(path: &Path) -> Result<(), ArchiveError> {
    atomic_file::sync_parent(path).map_err(ArchiveError::io("sync", atomic_file::parent(path)))
}

/// Returns what `parse` makes of the names in a directory, sorted. A directory that does not exist is empty.
pub(crate) fn list<T: Ord>(directory: &Path, parse: impl Fn(&str) -> Option<T>) -> Result<Vec<T>, ArchiveError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(ArchiveError::io("list", directory))?,
    };
    let mut found = Vec::new();
    for entry in entries {
        found.extend(entry.map_err(ArchiveError::io("list", directory))?.file_name().to_str().and_then(&parse));
    }
    found.sort_unstable();
    Ok(found)
}
