//! Durable file operations. A file appears under its name only when it is complete and on disk.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Read as _, Write as _};
#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use crate::error::ArchiveError;

/// The mode of archive files. The group may read them, so that a backup job need not run as the node.
pub(crate) const SHARED: u32 = 0o640;
/// The mode of key files.
pub(crate) const PRIVATE: u32 = 0o600;

/// A file that is being written. It is deleted unless it is committed.
pub(crate) struct NewFile {
    writer: BufWriter<File>,
    temporary: PathBuf,
    path: PathBuf,
}

impl NewFile {
    /// Begins a file. The temporary name depends only on the extension, so a retry replaces what a crash left.
    #[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has modes, and nodes run only there"))]
    pub(crate) fn create(path: &Path, mode: u32) -> Result<Self, ArchiveError> {
        let temporary = path.with_file_name(format!(".{}.tmp", path.extension().unwrap_or_default().display()));
        let mut options = File::options();
        #[cfg(unix)]
        options.mode(mode);
        let file = options.write(true).create(true).truncate(true).open(&temporary);
        let writer = BufWriter::new(file.map_err(ArchiveError::io("create", path))?);
        Ok(Self { writer, temporary, path: path.to_owned() })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.writer.write_all(bytes).map_err(ArchiveError::io("write", &self.path))
    }

    pub(crate) fn commit(mut self) -> Result<(), ArchiveError> {
        let written = self.writer.flush().and_then(|()| self.writer.get_ref().sync_all());
        written
            .and_then(|()| fs::rename(&self.temporary, &self.path))
            .map_err(ArchiveError::io("write", &self.path))?;
        sync_parent(&self.path)
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        // After a commit, no file has this name.
        let _ = fs::remove_file(&self.temporary);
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
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(ArchiveError::io("delete", path)(error)),
        _ => Ok(()),
    }
}

/// Makes the creation or deletion of a file durable.
pub(crate) fn sync_parent(path: &Path) -> Result<(), ArchiveError> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    File::open(parent).and_then(|directory| directory.sync_all()).map_err(ArchiveError::io("sync", parent))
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
