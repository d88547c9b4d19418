//! The sandbox's directory: its parts, its lock, and the record of a complete first start.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_client::files::{self, FileError, FileLock, MODE_PUBLIC};
use warifu_protocol::{CredentialId, UnixMillis};

use super::error::SandboxError;

pub(super) const CLUSTER: &str = "cluster";
pub(super) const CLINIC: &str = "clinic";
pub(super) const PHARMACY: &str = "pharmacy";
pub(super) const GATEWAY: &str = "gateway";
pub(super) const TIMESTAMP_CA: &str = "timestamp-ca";
pub(super) const REVOKED_CERTIFICATE: &str = "cluster/revoked.der";
const PARTS: [&str; 5] = [CLUSTER, CLINIC, PHARMACY, GATEWAY, TIMESTAMP_CA];

/// The lock's file is the first that a sandbox writes, so it also marks the directory as a sandbox's.
const LOCK: &str = "warifu-sandbox";
const LOCK_FILE: &str = ".warifu-sandbox.lock";
/// This file exists during the first start. Nothing is deleted without it, since vendors keep their own files here.
const UNFINISHED_FILE: &str = ".unfinished";
const RECORD_FILE: &str = "cluster/sandbox.json";
/// A record has under 200 bytes.
const RECORD_BYTES_MAX: usize = 4096;
/// Linux allows a socket's path 107 bytes, so a longer directory is refused.
const PATH_BYTES_MAX: usize = 107 - "/cluster/node-1/data/admin.sock".len();

/// The facts of the first start that no configuration file has.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) doctor: CredentialId,
    pub(super) pharmacist: CredentialId,
    pub(super) revoked_at: UnixMillis,
}

/// A directory that this process has locked.
#[derive(Debug)]
pub(super) struct Directory {
    pub(super) path: PathBuf,
    _lock: FileLock,
}

impl Directory {
    /// Locks a sandbox's directory, or a new or empty one. It writes nothing into any other.
    pub(super) fn lock(path: &Path) -> Result<Self, SandboxError> {
        files::make_directory(path)?;
        let path = files::absolute(path)?;
        if path.as_os_str().len() > PATH_BYTES_MAX {
            return Err(SandboxError::LongPath { path, limit: PATH_BYTES_MAX });
        }
        if !files::is_empty_directory(&path)? && ![LOCK_FILE, RECORD_FILE].iter().any(|own| path.join(own).exists()) {
            return Err(SandboxError::Foreign { path });
        }
        match files::try_lock_beside(&path.join(LOCK))? {
            Some(lock) => Ok(Self { path, _lock: lock }),
            None => Err(SandboxError::Running { path }),
        }
    }

    pub(super) fn join(&self, part: &str) -> PathBuf {
        self.path.join(part)
    }

    pub(super) fn needs_first_start(&self) -> bool {
        self.join(UNFINISHED_FILE).exists() || !PARTS.iter().any(|part| self.join(part).exists())
    }

    /// Begins a first start, and removes what an interrupted one has left.
    pub(super) fn begin(&self) -> Result<(), FileError> {
        files::replace(&self.join(UNFINISHED_FILE), b"", MODE_PUBLIC)?;
        for part in PARTS.map(|part| self.join(part)) {
            if part.exists() {
                fs::remove_dir_all(&part).map_err(|source| files::system("remove", &part, source))?;
            }
            files::make_directory(&part)?;
        }
        Ok(())
    }

    pub(super) fn finish(&self, record: &Record) -> Result<(), FileError> {
        files::write_new(&self.join(RECORD_FILE), &files::json_bytes(record), MODE_PUBLIC)?;
        files::remove(&self.join(UNFINISHED_FILE))
    }

    pub(super) fn record(&self) -> Result<Record, FileError> {
        files::read_json(&self.join(RECORD_FILE), "record of a sandbox", RECORD_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_too_long_for_a_socket_is_refused() -> anyhow::Result<()> {
        let place = tempfile::tempdir()?;
        let deep = place.path().join("x".repeat(PATH_BYTES_MAX));
        assert!(matches!(Directory::lock(&deep), Err(SandboxError::LongPath { .. })));
        Ok(())
    }

    #[test]
    fn foreign_directory_is_refused_untouched() -> anyhow::Result<()> {
        let place = tempfile::tempdir()?;
        fs::create_dir(place.path().join(CLINIC))?;
        assert!(matches!(Directory::lock(place.path()), Err(SandboxError::Foreign { .. })));
        assert_eq!(fs::read_dir(place.path())?.count(), 1);
        Ok(())
    }

    #[test]
    fn one_sandbox_at_a_time_has_a_directory() -> anyhow::Result<()> {
        let place = tempfile::tempdir()?;
        let first = Directory::lock(place.path())?;
        assert!(matches!(Directory::lock(place.path()), Err(SandboxError::Running { .. })));
        drop(first);
        assert!(Directory::lock(place.path())?.needs_first_start());
        Ok(())
    }

    #[test]
    fn only_an_unfinished_sandbox_is_made_again() -> anyhow::Result<()> {
        let place = tempfile::tempdir()?;
        let directory = Directory::lock(place.path())?;
        let [left, own] = ["cluster/left", "own.py"].map(|name| directory.join(name));
        directory.begin()?;
        fs::write(&left, "")?;
        fs::write(&own, "")?;
        assert!(directory.needs_first_start());
        directory.begin()?;
        assert!(own.exists() && !left.exists());

        let credential = CredentialId::new(rand::random());
        directory.finish(&Record { doctor: credential, pharmacist: credential, revoked_at: UnixMillis(0) })?;
        fs::remove_dir_all(directory.join(CLUSTER))?;
        assert!(!directory.needs_first_start(), "a damaged sandbox may hold a vendor's files");
        Ok(())
    }
}
