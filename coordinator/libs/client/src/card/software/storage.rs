//! A trial card's file, which is replaced atomically and durably, and locked for each PIN try.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use super::envelope::{ENVELOPE_SIZE_MAX, Envelope};
use crate::card::error::CardError;
use crate::files::{self, FileError, MODE_SECRET, owner_only};

/// The location of a card's file.
#[derive(Debug)]
pub(super) struct Storage {
    path: PathBuf,
}

impl Storage {
    /// Writes a new file with mode 0600; durable when it returns. Refuses to overwrite.
    pub(super) fn create(path: &Path, envelope: &Envelope) -> Result<(), CardError> {
        let storage = Self { path: path.to_owned() };
        files::write_new(path, &envelope.to_bytes(), MODE_SECRET).map_err(|error| storage.failed("created", error))
    }

    /// Follows symbolic links once, so that the file is replaced where it really is.
    pub(super) fn open(path: &Path) -> Result<Self, CardError> {
        let real = fs::canonicalize(path).map_err(|source| CardError::File {
            path: path.to_owned(),
            doing: "found",
            source,
        })?;
        Ok(Self { path: real })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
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
        let deadline = Instant::now() + LOCK_WAIT;
        loop {
            if let Some(locked) = self.try_lock()? {
                return Ok(locked);
            }
            if Instant::now() >= deadline {
                return Err(CardError::Busy { path: self.path.clone() });
            }
            thread::sleep(LOCK_POLL);
        }
    }

    /// Locks the card, or returns `None` while another has it.
    pub(super) fn try_lock(&self) -> Result<Option<Locked<'_>>, CardError> {
        let lock = files::try_lock_beside(&self.path).map_err(|error| self.failed("locked", error))?;
        Ok(lock.map(|lock| Locked { storage: self, _lock: lock }))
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
    pub(super) fn read(&self) -> Result<Envelope, CardError> {
        self.storage.read()
    }

    /// Replaces the card; when it returns, a crash or power cut shows the new content.
    pub(super) fn replace(&self, envelope: &Envelope) -> Result<(), CardError> {
        files::replace(self.storage.path(), &envelope.to_bytes(), MODE_SECRET)
            .map_err(|error| self.storage.failed("replaced", error))
    }
}

/// Longest wait for the lock. Each try holds it for well under a second.
const LOCK_WAIT: Duration = Duration::from_secs(10);

/// Interval between attempts to take the lock.
const LOCK_POLL: Duration = Duration::from_millis(20);
