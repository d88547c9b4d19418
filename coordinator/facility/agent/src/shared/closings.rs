//! Logouts that the cluster has not confirmed yet.

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use warifu_client::error::chain;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_client::terminal::close;
use warifu_protocol::{SessionClosing, SessionId, UnixMillis};

use crate::shared::session_state::Session;

/// Signed requests to close sessions, which the cluster has not confirmed. They survive a restart, and hold no key.
#[derive(Debug)]
pub(crate) struct Closings {
    directory: PathBuf,
    pending: Mutex<BTreeMap<SessionId, Closing>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Closing {
    pub(crate) request: SessionClosing,
    /// The session's expiry, after which the cluster need not be notified.
    pub(crate) not_after: UnixMillis,
}

impl Closings {
    pub(crate) fn open(directory: PathBuf) -> Result<Self, FileError> {
        files::make_directory(&directory)?;
        let mut pending = BTreeMap::new();
        for path in files::files_in(&directory, &["json"])? {
            match files::read_json::<Closing>(&path, "pending logout", CLOSING_BYTES_MAX) {
                Ok(closing) => _ = pending.insert(closing.request.session, closing),
                Err(error) => tracing::warn!(error = chain(&error), "skipping an unreadable pending logout"),
            }
        }
        Ok(Self { directory, pending: Mutex::new(pending) })
    }

    /// Stores the request to close a session, then removes the session's key. Either step alone prevents the next start
    /// from resuming the session, so this fails only if both fail.
    pub(crate) fn end(&self, session: &Session) -> Result<(), FileError> {
        let request = close(session.id, &session.file.lock().secret.key);
        let stored = request.map_err(|error| chain(&error)).and_then(|request| {
            let closing = Closing { request, not_after: session.statement.not_after };
            let written = files::replace(&self.path(session.id), &files::json_bytes(&closing), MODE_SECRET);
            self.pending.lock().insert(session.id, closing);
            written.map_err(|error| chain(&error))
        });
        let removed = session.remove();
        stored.or_else(|error| {
            tracing::warn!(error, "cannot store a pending logout");
            removed
        })
    }

    pub(crate) fn has(&self, session: SessionId) -> bool {
        self.pending.lock().contains_key(&session)
    }

    pub(crate) fn count(&self) -> usize {
        self.pending.lock().len()
    }

    pub(crate) fn pending(&self) -> Vec<Closing> {
        self.pending.lock().values().cloned().collect()
    }

    pub(crate) fn settle(&self, session: SessionId) {
        // A file that remains is sent again after the next start, which is harmless.
        let _ = files::remove(&self.path(session));
        self.pending.lock().remove(&session);
    }

    fn path(&self, session: SessionId) -> PathBuf {
        self.directory.join(format!("{session}.json"))
    }
}

/// An identifier, a signature and a time.
const CLOSING_BYTES_MAX: usize = 4 * 1024;
