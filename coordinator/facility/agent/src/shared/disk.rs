//! The health of a state directory, and the files that must leave it.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError, MODE_SECRET};

/// More than a login and its first document write.
pub(crate) const ROOM_BYTES: usize = 128 * 1024;

/// What has failed on one terminal's disk.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    /// The last failure, and the directory in which it happened.
    failure: Mutex<Option<(String, PathBuf)>>,
    /// Keys and prescriptions that could not be erased yet.
    leftovers: Mutex<BTreeSet<PathBuf>>,
}

impl Disk {
    /// Records a failure, which stands until [`Self::recover`] ends it.
    pub(crate) fn note(&self, error: &FileError) {
        let FileError::System { path, .. } = error else { return };
        if self.failure.lock().replace((chain(error), path.with_file_name(""))).is_none() {
            tracing::error!(
                error = chain(error),
                "the state directory has failed; free some space, or repair the disk"
            );
        }
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.lock().as_ref().map(|(text, _)| text.clone())
    }

    /// Erases a file durably, now or else by [`Self::erase_leftovers`].
    pub(crate) fn erase(&self, path: &Path) {
        let mut leftovers = self.leftovers.lock();
        if let Err(error) = erase(path) {
            leftovers.insert(path.to_owned());
            self.note(&error);
        }
    }

    /// Fails as long as a file that was to be erased may exist.
    pub(crate) fn erase_leftovers(&self) -> Result<(), FileError> {
        let mut outcome = Ok(());
        self.leftovers.lock().retain(|path| erase(path).map_err(|error| outcome = Err(error)).is_err());
        outcome
    }

    /// Ends a failure once its directory takes a file again, and no leftover remains.
    pub(crate) fn recover(&self) -> Result<(), FileError> {
        let Some((_, directory)) = self.failure.lock().clone() else { return Ok(()) };
        directory.ancestors().find(|one| one.is_dir()).map_or(Ok(()), |directory| probe(directory, ROOM_BYTES))?;
        let leftovers = self.leftovers.lock();
        if leftovers.is_empty() {
            *self.failure.lock() = None;
            tracing::info!("the state directory works again");
        }
        Ok(())
    }
}

/// Checks that a directory takes a file of this size, and gives it up again.
pub(crate) fn probe(directory: &Path, bytes: usize) -> Result<(), FileError> {
    let path = directory.join(".probe");
    files::replace(&path, &vec![1; bytes], MODE_SECRET).and_then(|()| erase(&path))
}

fn erase(path: &Path) -> Result<(), FileError> {
    let or_absent = |error: std::io::Error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) };
    let sync = |()| files::owner_only::sync_directory(&path.with_file_name(".")).or_else(or_absent);
    fs::remove_file(path).or_else(or_absent).and_then(sync).map_err(|source| files::system("remove", path, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_stands_while_a_leftover_remains() -> Result<(), Box<dyn std::error::Error>> {
        let (disk, directory) = (Disk::default(), tempfile::tempdir()?);
        let stuck = tempfile::tempdir_in(&directory)?;
        disk.erase(stuck.path());
        disk.recover()?;
        assert!(disk.failure().is_some());
        drop(stuck);
        disk.erase_leftovers()?;
        disk.recover()?;
        assert_eq!(disk.failure(), None);
        Ok(())
    }
}
