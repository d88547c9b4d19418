//! An open session in a file: its key, its bounds, the next number, and the requests whose outcome is not known.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use warifu_agent_core::Numbers;
use warifu_api::{OrderAnswer, StopReportState};
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_protocol::{
    AnchorEntry, AnchorKind, ClusterRecord, CredentialId, Request, SessionId, SignedRequest, Statement, TerminalId,
    UnixMillis,
};

use super::error::TerminalError;
use super::sign::{Draft, Prepared};
use crate::files::{self, FileError, Journal, MODE_SECRET};
use crate::keys::{LocalKey, danger_plain};

/// A session with the key that signs its requests.
///
/// # Security
/// Anybody who has it can sign as the holder within the session's limits. The file has mode 0600 and is removed at
/// logout.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SessionSecret {
    format: Format,
    /// The statement that the card signed.
    pub statement: Statement,
    /// The session's key.
    #[serde(with = "danger_plain")]
    pub key: LocalKey,
    #[serde(flatten)]
    pub numbers: Numbers,
    /// The CAs that holders' certificates must chain to, as the cluster was known at the login or
    /// [later](Self::follow).
    pub anchors: Vec<AnchorEntry>,
    /// The holder's name in Japanese, with which the command compares her documents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// The origin of a request's sequence number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Numbering {
    /// It was not used before.
    New,
    /// The same request was sent before and its outcome is unknown, so it is repeated.
    Again,
    /// A request for the same document was sent before and its outcome is unknown, but its signing time is now too old
    /// for the cluster.
    InPlaceOf { seq: u32 },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Format {
    #[serde(rename = "warifu-session-v1")]
    V1,
}

impl SessionSecret {
    /// A session whose first request is number 1, with the CAs and the policy of this cluster.
    #[must_use]
    pub fn new(statement: Statement, key: LocalKey, cluster: &ClusterRecord) -> Self {
        let (numbers, anchors) = (Numbers::new(cluster.policy.clock_skew_millis_max), signing_anchors(cluster));
        Self { format: Format::V1, statement, key, numbers, anchors, name: None }
    }

    /// Updates the pinned CAs and the policy from the current cluster record.
    ///
    /// # Errors
    /// [`TerminalError::WrongCluster`] when it is not the session's.
    pub fn follow(&mut self, cluster: &ClusterRecord) -> Result<(), TerminalError> {
        if cluster.cluster != self.statement.cluster {
            return Err(TerminalError::WrongCluster {
                session: self.session(),
                expected: self.statement.cluster,
                found: cluster.cluster,
            });
        }
        self.anchors = signing_anchors(cluster);
        self.numbers.clock_skew_millis_max = cluster.policy.clock_skew_millis_max;
        Ok(())
    }

    /// The session's identifier.
    #[must_use]
    pub fn session(&self) -> SessionId {
        self.statement.session()
    }

    /// Returns the first of the next `count` numbers, if the session has them and has not expired.
    fn free_seqs(&self, count: u32, now: UnixMillis) -> Result<u32, TerminalError> {
        let (Statement { not_after, max_signatures: max, .. }, first) = (&self.statement, self.numbers.next_seq);
        if now > *not_after {
            return Err(TerminalError::SessionEnded { session: self.session(), not_after: *not_after });
        }
        let fits = first.checked_add(count).is_some_and(|next| next - 1 <= *max);
        if fits { Ok(first) } else { Err(TerminalError::SessionSpent { session: self.session(), max: *max }) }
    }
}

/// The pinned CAs of signing certificates.
fn signing_anchors(cluster: &ClusterRecord) -> Vec<AnchorEntry> {
    cluster.anchors.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning).cloned().collect()
}

/// A session's file, locked against other processes so that no sequence number is ever used for two documents.
#[derive(Debug)]
pub struct SessionFile {
    path: PathBuf,
    pub secret: SessionSecret,
    _lock: files::FileLock,
    /// Requests since the file was written, one a line.
    journal: Option<Journal>,
}

impl SessionFile {
    /// Writes the file of a new session.
    ///
    /// # Errors
    /// [`FileError::System`], also when the file exists.
    pub fn create(path: &Path, secret: &SessionSecret) -> Result<(), FileError> {
        files::write_new(path, &files::json_bytes(secret), MODE_SECRET)
    }

    /// Overwrites this session's file with a new session.
    pub fn overwrite_with(&self, secret: &SessionSecret) -> Result<(), FileError> {
        files::replace(&self.path, &files::json_bytes(secret), MODE_SECRET)
    }

    /// Returns the session at `path` if a login may replace it: it has expired, or the login itself ends it because it
    /// has the same credential and terminal. Returns `None` if there is no file.
    ///
    /// # Errors
    /// [`TerminalError::SessionThere`] for another session, [`TerminalError::SessionBusy`] for one that is signing, and
    /// [`TerminalError::File`] for another file.
    pub fn in_the_way(
        path: &Path,
        terminal: TerminalId,
        credential: CredentialId,
        now: UnixMillis,
    ) -> Result<Option<Self>, TerminalError> {
        if !path.exists() {
            return Ok(None);
        }
        let file = match Self::open(path) {
            Err(TerminalError::File(FileError::Malformed { .. })) => return Err(files::exists(path).into()),
            file => file?,
        };
        let Statement { not_after, terminal: at, credential: of, .. } = file.secret.statement;
        if now > not_after || (at, of) == (terminal, credential) {
            return Ok(Some(file));
        }
        Err(TerminalError::SessionThere { path: path.to_owned(), session: file.secret.session(), not_after })
    }

    /// Reads a session and locks its file.
    ///
    /// # Errors
    /// [`TerminalError::SessionBusy`] while another process holds it, or [`TerminalError::File`].
    pub fn open(path: &Path) -> Result<Self, TerminalError> {
        let lock = files::try_lock_beside(path)?.ok_or(TerminalError::SessionBusy)?;
        let secret = files::read_secret_json(path, "session file", SESSION_FILE_BYTES_MAX)?;
        Ok(Self { path: path.to_owned(), secret, _lock: lock, journal: None })
    }

    /// Appends further requests to a journal beside the file, which costs one durable write instead of a new file.
    /// Entries that an earlier process left are recovered. The journal holds no secret.
    ///
    /// # Errors
    /// [`FileError::System`] or [`FileError::Malformed`].
    pub fn keep_journal(&mut self) -> Result<(), FileError> {
        let path = journal_path(&self.path);
        if path.exists() {
            let text = files::read_text(&path, "journal of a session", JOURNAL_BYTES_MAX)?;
            // A line that a crash cut off was never sent.
            let requests = text.lines().map_while(|line| serde_json::from_str(line).ok());
            requests.for_each(|request| self.secret.numbers.add(request));
        }
        // On a full disk the session must still open, or nobody could end it. Requests then go into the file itself.
        self.journal = self.save().and_then(|()| Journal::start(path)).ok();
        Ok(())
    }

    /// Signs new requests, and makes them durable with one write. They share one signature, so that a node verifies only
    /// one.
    ///
    /// # Errors
    /// [`TerminalError::File`] or [`TerminalError::Key`], after which nothing may be sent.
    pub fn record(&mut self, requests: Vec<Request>) -> Result<Vec<SignedRequest>, TerminalError> {
        let signed = SignedRequest::sign_all(requests, |message| self.secret.key.sign(message))?;
        let mut before = None;
        if let Some(journal) = &mut self.journal {
            let line = |request| serde_json::to_string(request).expect("requests serialize to JSON") + "\n";
            journal.append(signed.iter().map(line).collect::<String>().as_bytes())?;
        } else {
            before = Some(self.secret.numbers.clone());
        }
        signed.iter().for_each(|request| self.secret.numbers.add(request.clone()));
        if let Some(before) = before {
            // A request that stayed pending would be sent at the next try, without a record of its number.
            self.save().inspect_err(|_| self.secret.numbers = before)?;
        }
        Ok(signed)
    }

    /// Reserves the next `count` sequence numbers durably. They are not reused after a crash, because it is unknown
    /// what was sent under them.
    ///
    /// # Errors
    /// [`TerminalError::SessionEnded`] after the session's expiry, [`TerminalError::SessionSpent`] past its last number, or
    /// [`TerminalError::File`].
    pub fn take_seqs(&mut self, count: u32, now: UnixMillis) -> Result<u32, TerminalError> {
        let first = self.secret.free_seqs(count, now)?;
        self.secret.numbers.next_seq += count;
        self.save()?;
        Ok(first)
    }

    /// Returns the request to send for a document, durable before this returns. Until it is [settled](Self::settle),
    /// the same document gets the same request, as long as the cluster accepts its signing time.
    ///
    /// # Errors
    /// As [`Prepared::of`] and [`Self::take_seqs`].
    pub fn prepare(&mut self, draft: Draft, now: UnixMillis) -> Result<(Prepared, Numbering), TerminalError> {
        self.secret.free_seqs(0, now)?;
        // Refuses what cannot be signed before a number is spent on it.
        let (draft, numbers) = (draft.check()?, &self.secret.numbers);
        let earlier =
            numbers.pending_under(draft.kind, &draft.document_id).find(|one| one.request.digest == draft.digest);
        let numbering = match earlier.cloned() {
            Some(earlier) if numbers.can_repeat(&earlier.request, now) => {
                return Ok((draft.with_request(earlier), Numbering::Again));
            }
            Some(earlier) => Numbering::InPlaceOf { seq: earlier.request.seq },
            None => Numbering::New,
        };
        let request = draft.request(self.secret.session(), self.secret.free_seqs(1, now)?, now);
        Ok((draft.with_request(self.record(vec![request])?.remove(0)), numbering))
    }

    /// Forgets a request, durably: its document is signed and kept, or was refused.
    pub fn settle(&mut self, request: &SignedRequest) -> Result<(), FileError> {
        self.secret.numbers.forget(request.request.seq);
        self.save()
    }

    /// Reads a session as [`Self::open`] does, waiting for a process that uses its file, since documents are signed in
    /// a second or two.
    pub async fn open_in_turn(path: &Path) -> Result<Self, TerminalError> {
        let end = Instant::now() + LOCK_WAIT;
        loop {
            match Self::open(path) {
                Err(TerminalError::SessionBusy) if Instant::now() < end => sleep(LOCK_POLL).await,
                outcome => return outcome,
            }
        }
    }

    pub(super) fn save(&self) -> Result<(), FileError> {
        self.overwrite_with(&self.secret)
    }

    /// Removes the file and its key if the response confirms that the session is closed.
    ///
    /// # Errors
    /// [`TerminalError::SessionNotClosed`] if neither enough nodes nor the log confirm it; the file is then kept, so
    /// that the session can be closed again. [`TerminalError::File`].
    pub fn end(self, answer: &OrderAnswer) -> Result<(), TerminalError> {
        check_ended(self.secret.session(), answer)?;
        Ok(files::remove(&self.path)?)
    }
}

/// Checks that a response confirms the closing of a session: enough nodes enforce it, or it is in the log.
pub fn check_ended(session: SessionId, answer: &OrderAnswer) -> Result<(), TerminalError> {
    let is_incomplete = answer.stop.as_ref().is_some_and(|stop| stop.state == StopReportState::Incomplete);
    if is_incomplete && answer.index.is_none() { Err(TerminalError::SessionNotClosed { session }) } else { Ok(()) }
}

/// Returns the path of a session file's journal.
pub fn journal_path(path: &Path) -> PathBuf {
    path.with_extension("journal")
}

/// A line for each document that a session may sign, of less than 1 KiB.
const JOURNAL_BYTES_MAX: usize = SESSION_SIGNATURES_MAX as usize * 1024;

/// Longest wait for other processes that sign in the same session. Their requests time out sooner.
const LOCK_WAIT: Duration = Duration::from_secs(30);

/// Interval between attempts to take the lock.
const LOCK_POLL: Duration = Duration::from_millis(20);

/// Largest session file: some pinned CA certificates of 8 KiB each, and `PENDING_MAX` requests of less than 1 KiB each.
const SESSION_FILE_BYTES_MAX: usize = 512 * 1024;

#[cfg(test)]
mod tests;
