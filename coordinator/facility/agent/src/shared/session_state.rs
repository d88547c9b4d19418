//! The files of a session.

use std::path::{Path, PathBuf};

use warifu_client::files::{self, FileError};
use warifu_client::terminal::{SessionFile, TerminalError, journal_path};
use warifu_protocol::ClusterRecord;

use crate::shared::disk::Disk;

pub(crate) type Session = warifu_agent_core::Session<SessionFiles>;

/// What the disk has of an open session.
#[derive(Debug)]
pub(crate) struct SessionFiles {
    path: PathBuf,
    /// The hash of the certificate of the card that opened it, and can end it. Only a gateway records it.
    #[cfg(feature = "gateway")]
    pub(crate) card: Option<warifu_protocol::Sha256>,
    pub(crate) file: SessionFile,
}

impl SessionFiles {
    pub(crate) fn open(path: PathBuf, cluster: &ClusterRecord) -> Result<Session, TerminalError> {
        let mut file = SessionFile::open(&path)?;
        file.secret.follow(cluster)?;
        file.keep_journal()?;
        let (statement, numbers) = (file.secret.statement.clone(), file.secret.numbers.clone());
        let files = Self {
            #[cfg(feature = "gateway")]
            card: files::read_json(&card_path(&path), "hash of a card's certificate", CARD_BYTES_MAX).ok(),
            path,
            file,
        };
        Ok(Session::new(statement, numbers, files))
    }

    /// Erases the session's key from the disk.
    pub(crate) fn erase(&self, disk: &Disk) {
        erase_session(&self.path, disk);
    }
}

/// Erases the files of the session at `path`.
pub(crate) fn erase_session(path: &Path, disk: &Disk) {
    disk.erase(path);
    // The rest holds no secret. A key that stays needs its journal, or it would use its numbers again.
    if !path.exists() {
        let lock = path.with_file_name(format!(".{}.lock", path.file_name().unwrap_or_default().display()));
        for file in [card_path(path), journal_path(path), lock] {
            let _ = files::remove(&file);
        }
    }
}

/// Erases the copies of keys that a crash or a failed write has left in a directory of sessions.
pub(crate) fn erase_drafts(directory: &Path, disk: &Disk) {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b".tmp"))
        .for_each(|entry| disk.erase(&entry.path()));
}

/// Returns the path of the file that names the card of the session at `path`.
pub(crate) fn card_path(path: &Path) -> PathBuf {
    path.with_extension("card")
}

/// Returns the sessions in a directory, the newest last, and the files that cannot be used now.
pub(crate) fn read_sessions(
    directory: &Path,
    cluster: &ClusterRecord,
) -> Result<(Vec<Session>, Vec<PathBuf>), FileError> {
    let (mut sessions, mut unusable) = (Vec::new(), Vec::new());
    let is_absent = matches!(directory.try_exists(), Ok(false));
    for path in if is_absent { Vec::new() } else { files::files_in(directory, &["json"])? } {
        match SessionFiles::open(path.clone(), cluster) {
            Ok(session) => sessions.push(session),
            Err(error) => {
                let error = warifu_client::error::chain(&error);
                tracing::warn!(path = %path.display(), error, "skipping an unreadable session file");
                unusable.push(path);
            }
        }
    }
    sessions.sort_by_key(|session| session.statement.not_before);
    Ok((sessions, unusable))
}

/// One hash.
#[cfg(feature = "gateway")]
const CARD_BYTES_MAX: usize = 1024;
