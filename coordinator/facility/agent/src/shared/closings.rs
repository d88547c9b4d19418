//! Logouts that the cluster has not confirmed yet.

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use warifu_agent_core::Cause;
use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_client::terminal::{SessionSecret, check_ended, close};
use warifu_protocol::{SessionClosing, SessionId, UnixMillis};

use crate::shared::disk::Disk;
use crate::shared::error_body::cause_of;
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

    /// Stores the request to close a session, and erases the session's key.
    pub(crate) fn end(&self, session: &Session, disk: &Disk) {
        self.close(&session.files.file.secret);
        session.files.erase(disk);
    }

    /// Signs and stores the request to close a session.
    pub(crate) fn close(&self, secret: &SessionSecret) {
        match close(secret.session(), &secret.key) {
            Ok(request) => self.add(Closing { request, not_after: secret.statement.not_after }),
            Err(error) => tracing::warn!(error = chain(&error), "cannot sign a logout"),
        }
    }

    /// A logout that cannot be stored is still sent, unless the process ends first.
    pub(crate) fn add(&self, closing: Closing) {
        let session = closing.request.session;
        if let Err(error) = files::replace(&self.path(session), &files::json_bytes(&closing), MODE_SECRET) {
            tracing::warn!(error = chain(&error), "cannot store a pending logout");
        }
        self.pending.lock().insert(session, closing);
    }

    /// Sends the cluster the logouts that it has not confirmed.
    pub(crate) async fn send(&self, coordinators: &ApiClient) {
        for Closing { request, not_after } in &self.pending() {
            let send = coordinators.close_session(request);
            let is_closed = *not_after < now()
                || match send.await {
                    Ok(answer) => check_ended(request.session, &answer).is_ok(),
                    Err(error) => error.problem().map(cause_of) == Some(Cause::SessionEnded),
                };
            if is_closed {
                self.settle(request.session);
                tracing::info!(session = %request.session, "the session is closed in the cluster");
            }
        }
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

    fn settle(&self, session: SessionId) {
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
