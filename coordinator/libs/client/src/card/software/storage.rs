//! A trial card's file, which is replaced atomically and durably, and locked for each PIN try.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::envelope::{ENVELOPE_SIZE_MAX, Envelope};
use crate::card::error::CardError;
use crate::files::{self, FileError, MODE_SECRET, owner_only};

/// The location of a card's file.
#[derive(Debug)]
pub(super) struct Storage {
    pub(super) path: PathBuf,
}

impl Storage {
    /// Writes a new file with mode 0600; durable when it returns. Refuses to overwrite.
    pub(super) fn create(path: &Path, envelope: &Envelope) -> Result<(), CardError> {
        let storage = Self { path: path.to_owned() };
        files::write_new(path, &files::json_bytes(envelope), MODE_SECRET)
            .map_err(|error| storage.failed("created", error))
    }

    /// Follows symbolic links once, so that the file is replaced where it really is.
    pub(super) fn open(path: &Path) -> Result<Self, CardError> {
        let given = Self { path: path.to_owned() };
        Ok(Self { path: fs::canonicalize(path).map_err(|source| given.error("found", source))? })
    }

    /// Reads the card without the lock, for operations that need no PIN.
    pub(super) fn read(&self) -> Result<Envelope, CardError> {
        let file = File::open(&self.path).map_err(|e| self.error("opened", e))?;
        if let Some(mode) = owner_only::exposed(&file).map_err(|e| self.error("opened", e))? {
            return Err(CardError::Exposed { path: self.path.clone(), mode });
        }
        let mut bytes = Vec::new();
        let limit = ENVELOPE_SIZE_MAX as u64 + 1;
        file.take(limit).read_to_end(&mut bytes).map_err(|e| self.error("read", e))?;
        Envelope::parse(&bytes).map_err(|problem| CardError::NotACard { path: self.path.clone(), problem })
    }

    /// Keeps every other process and thread off the card, waiting for at most [`LOCK_WAIT`].
    pub(super) fn lock(&self) -> Result<Locked<'_>, CardError> {
        let lock = files::lock_beside(&self.path, LOCK_WAIT).map_err(|error| self.failed("locked", error))?;
        Ok(Locked { storage: self, _lock: lock.ok_or_else(|| CardError::Busy { path: self.path.clone() })? })
    }

    /// Converts a file error into a card error.
    fn failed(&self, doing: &'static str, error: FileError) -> CardError {
        match error {
            FileError::System { source, .. } => self.error(doing, source),
            error => self.error(doing, io::Error::other(error)),
        }
    }

    fn error(&self, doing: &'static str, source: io::Error) -> CardError {
        CardError::File { path: self.path.clone(), doing, source }
    }
}

/// The card while no other process or thread may change it; unlocked on drop.
pub(super) struct Locked<'a> {
    storage: &'a Storage,
    _lock: files::FileLock,
}

impl Locked<'_> {
    /// Replaces the card; when it returns, a crash or power cut shows the new content.
    pub(super) fn replace(&self, envelope: &Envelope) -> Result<(), CardError> {
        files::replace(&self.storage.path, &files::json_bytes(envelope), MODE_SECRET)
            .map_err(|error| self.storage.failed("replaced", error))
    }
}

/// Longest wait for the lock. Each try holds it for well under a second.
const LOCK_WAIT: Duration = Duration::from_secs(10);
