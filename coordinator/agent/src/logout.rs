//! Logging out. A logout ends the session on this machine at once, and the cluster is told when it can be reached.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::task::block_in_place;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_client::terminal::{check_ended, close};
use warifu_protocol::{Name, SessionClosing, SessionId, UnixMillis};

use crate::desk::Agent;
use crate::seat::Session;
use crate::trouble::{Code, Trouble};

/// Signed requests to close sessions, which the cluster has not confirmed. They survive a restart, and hold no key.
#[derive(Debug)]
pub(crate) struct Closings {
    directory: PathBuf,
    pending: Mutex<BTreeMap<SessionId, Closing>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Closing {
    request: SessionClosing,
    /// The session's own end, after which nobody has to be told.
    not_after: UnixMillis,
}

impl Closings {
    pub(crate) fn open(directory: PathBuf) -> Result<Self, FileError> {
        files::make_directory(&directory)?;
        let mut pending = BTreeMap::new();
        for path in files::files_in(&directory, &["json"])? {
            match files::read_json::<Closing>(&path, "pending logout", CLOSING_BYTES_MAX) {
                Ok(closing) => _ = pending.insert(closing.request.session, closing),
                Err(error) => tracing::warn!(error = chain(&error), "a pending logout is left out"),
            }
        }
        Ok(Self { directory, pending: Mutex::new(pending) })
    }

    /// Stores the request to close a session, then removes the session's key. Either one alone keeps the next start
    /// from taking the session up, so this fails only if both do.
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
            tracing::warn!(error, "a logout cannot be stored");
            removed
        })
    }

    pub(crate) fn has(&self, session: SessionId) -> bool {
        self.pending.lock().contains_key(&session)
    }

    pub(crate) fn count(&self) -> usize {
        self.pending.lock().len()
    }

    fn settle(&self, session: SessionId) {
        // One that stays is sent again after the next start, which does no harm.
        let _ = files::remove(&self.path(session));
        self.pending.lock().remove(&session);
    }

    fn path(&self, session: SessionId) -> PathBuf {
        self.directory.join(format!("{session}.json"))
    }
}

impl Agent {
    /// Ends the holder's sessions and removes their keys and documents. Documents that are being signed are not given
    /// out.
    pub(crate) async fn log_out(&self, holder: &Name) -> Result<(), Trouble> {
        let seat = self.seat(holder)?;
        let ended = block_in_place(|| {
            let mut sessions = seat.sessions.lock();
            seat.logouts.send_replace(());
            self.kept.end_except(holder, &[]);
            sessions.drain(..).map(|session| self.closings.end(&session)).collect::<Vec<_>>()
        });
        let _ = tokio::time::timeout(CONFIRMATION_WAIT, self.send_closings()).await;
        tracing::info!(%holder, unconfirmed_logouts = self.closings.count(), "logged out");
        Ok(ended.into_iter().collect::<Result<(), _>>()?)
    }

    /// Tells the cluster of the logouts that it has not confirmed.
    pub(crate) async fn send_closings(&self) {
        let pending: Vec<Closing> = self.closings.pending.lock().values().cloned().collect();
        for Closing { request, not_after } in &pending {
            let send = self.coordinators.ask(|client| async move { client.close_session(request).await });
            let is_closed = *not_after < now()
                || match send.await {
                    Ok(answer) => check_ended(request.session, &answer).is_ok(),
                    // The cluster does not have it (any more).
                    Err(error) => Trouble::from(&error).is(Code::LoginNeeded),
                };
            if is_closed {
                self.closings.settle(request.session);
                tracing::info!(session = %request.session, "the session is closed at the cluster");
            }
        }
    }
}

/// How long a logout waits for the cluster, so that the session is usually closed there too when it returns.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(3);
/// An identifier, a signature and a time.
const CLOSING_BYTES_MAX: usize = 4 * 1024;
