//! Files that appear under their name only when they are complete and on disk.
//!
//! A node writes its archive, key-encryption keys, backup points and consents this way.

#[cfg(all(test, target_os = "linux"))]
mod tests;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The mode of a file that only its owner may read.
pub const PRIVATE: u32 = 0o600;

/// A file that is being written under a temporary name. It is deleted if it is dropped there.
///
/// It has no buffer, so it keeps no copy of a secret.
#[derive(Debug)]
pub struct AtomicFile {
    file: File,
    path: PathBuf,
    temporary: PathBuf,
    is_in_place: bool,
}

impl AtomicFile {
    /// Begins a file that will create or replace `path`.
    ///
    /// `temporary` must be in the same directory, and no other writer may be using it. With a fixed name, a retry
    /// clears away what a crash has left.
    #[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has modes, and nodes run only there"))]
    pub fn create(path: &Path, temporary: PathBuf, mode: u32) -> io::Result<Self> {
        // A leftover is not reused, because it may have another mode or be a link.
        remove_if_present(&temporary)?;
        let mut options = File::options();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
        let file = options.write(true).create_new(true).open(&temporary)?;
        Ok(Self { file, path: path.to_owned(), temporary, is_in_place: false })
    }

    pub const fn as_file_mut(&mut self) -> &mut File {
        &mut self.file
    }

    /// Gives the file its name, durably. After an error, the name has either the old or the whole new content.
    pub fn commit(self) -> io::Result<()> {
        let path = self.path.clone();
        self.rename_into_place()?;
        sync_parent(&path)
    }

    /// Gives the file its name without syncing the directory, so a power cut may bring the old file back.
    pub fn rename_into_place(mut self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.temporary, &self.path)?;
        self.is_in_place = true;
        Ok(())
    }
}

impl Write for AtomicFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for AtomicFile {
    fn drop(&mut self) {
        if !self.is_in_place {
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

pub(crate) fn remove_if_present(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Makes the creation, renaming or deletion of a file durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(parent(path))?.sync_all()
}

/// Returns a file's directory, which is `.` for a bare name.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}
