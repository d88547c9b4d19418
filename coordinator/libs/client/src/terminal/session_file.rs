//! An open session in a file: its key, its bounds, the next number, and the requests whose outcome is not known.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use warifu_api::{OrderAnswer, StopReportState};
use warifu_protocol::limits::{SESSION_SIGNATURES_MAX, SIGN_BATCH_MAX};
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
    /// The number that no request has used yet; 1 at first.
    pub next_seq: u32,
    /// The CAs that holders' certificates must chain to, as the cluster was known at the login or
    /// [later](Self::follow).
    pub anchors: Vec<AnchorEntry>,
    /// The greatest difference between a signing time and the nodes' clocks, by the policy known at that time. A file
    /// without this field repeats no request.
    #[serde(default)]
    pub clock_skew_millis_max: u64,
    /// Requests that were sent, or were about to be, and got no definite response. The oldest is first, and there are
    /// at most `PENDING_MAX`.
    #[serde(default)]
    pub pending: Vec<SignedRequest>,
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
    InPlaceOf {
        /// Its number.
        seq: u32,
    },
}

/// A document that is ready to be sent, or the reason why it cannot be.
pub(crate) type PreparedDraft = Result<(Prepared, Numbering), TerminalError>;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum Format {
    #[serde(rename = "warifu-session-v1")]
    V1,
}

impl SessionSecret {
    /// A session whose first request is number 1, with the CAs and the policy of this cluster.
    #[must_use]
    pub fn new(statement: Statement, key: LocalKey, cluster: &ClusterRecord) -> Self {
        let anchors = signing_anchors(cluster);
        let clock_skew_millis_max = cluster.policy.clock_skew_millis_max;
        Self {
            format: Format::V1,
            statement,
            key,
            next_seq: 1,
            anchors,
            clock_skew_millis_max,
            pending: Vec::new(),
            name: None,
        }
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
        self.clock_skew_millis_max = cluster.policy.clock_skew_millis_max;
        Ok(())
    }

    /// The session's identifier.
    #[must_use]
    pub fn session(&self) -> SessionId {
        self.statement.session()
    }

    /// Takes the next `count` numbers.
    ///
    /// # Errors
    /// [`TerminalError::SessionEnded`] after the session's expiry, [`TerminalError::SessionSpent`] past its last
    /// number. No number is taken in either case.
    pub fn take_seqs(&mut self, count: u32, now: UnixMillis) -> Result<u32, TerminalError> {
        self.check_open(now)?;
        let max = self.statement.max_signatures;
        let spent = TerminalError::SessionSpent { session: self.session(), max };
        let Some(next) = self.next_seq.checked_add(count).filter(|next| next - 1 <= max) else { return Err(spent) };
        Ok(std::mem::replace(&mut self.next_seq, next))
    }

    fn check_open(&self, now: UnixMillis) -> Result<(), TerminalError> {
        let not_after = self.statement.not_after;
        if now > not_after { Err(TerminalError::SessionEnded { session: self.session(), not_after }) } else { Ok(()) }
    }

    /// The request for a document: the pending one again, or one under the next number, which is pending from now on.
    fn prepare(&mut self, draft: Draft, now: UnixMillis) -> Result<(Prepared, Numbering), TerminalError> {
        self.check_open(now)?;
        // Refuses what cannot be signed before a number is spent on it.
        let draft = Prepared::of(draft, self.session(), self.next_seq, &self.key, now)?;
        let same = |pending: &&SignedRequest| is_for_same_document(&pending.request, &draft.request.request);
        let earlier = self.pending.iter().rev().find(same).cloned();
        let numbering = match earlier {
            Some(request) if request.request.signing_time.distance(now) <= self.clock_skew_millis_max => {
                return Ok((Prepared { request, ..draft }, Numbering::Again));
            }
            Some(request) => Numbering::InPlaceOf { seq: request.request.seq },
            None => Numbering::New,
        };
        // The draft has the number that is taken here.
        self.take_seqs(1, now)?;
        self.pending.retain(|pending| !is_for_same_document(&pending.request, &draft.request.request));
        self.remember(draft.request.clone());
        Ok((draft, numbering))
    }

    /// Replaces the signature of a pending request.
    fn replace(&mut self, signed: &SignedRequest) {
        let same = |pending: &&mut SignedRequest| pending.request.seq == signed.request.seq;
        if let Some(pending) = self.pending.iter_mut().rev().find(same) {
            pending.clone_from(signed);
        }
    }

    fn remember(&mut self, request: SignedRequest) {
        if self.pending.len() == PENDING_MAX {
            self.pending.remove(0);
        }
        self.pending.push(request);
    }
}

/// The pinned CAs of signing certificates.
fn signing_anchors(cluster: &ClusterRecord) -> Vec<AnchorEntry> {
    cluster.anchors.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning).cloned().collect()
}

fn is_for_same_document(one: &Request, other: &Request) -> bool {
    (one.kind, &one.document_id, one.digest) == (other.kind, &other.document_id, other.digest)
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

    /// Restores this session's file after another session has overwritten it.
    pub fn restore(&self) -> Result<(), FileError> {
        self.save()
    }

    /// Reads a session and locks its file.
    ///
    /// # Errors
    /// [`TerminalError::SessionBusy`] while another process holds it, or [`TerminalError::File`].
    pub fn open(path: &Path) -> Result<Self, TerminalError> {
        let lock = files::try_lock_beside(path)?.ok_or(TerminalError::SessionBusy)?;
        let bytes = files::read_secret(path, WHAT, SESSION_FILE_BYTES_MAX)?;
        let secret = files::from_json(&bytes).map_err(|reason| files::malformed(path, WHAT, &reason))?;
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
            for request in text.lines().map_while(|line| serde_json::from_str::<SignedRequest>(line).ok()) {
                self.secret.next_seq = self.secret.next_seq.max(request.request.seq.saturating_add(1));
                self.forget(&request);
                self.secret.remember(request);
            }
        }
        // On a full disk the session must still open, or nobody could end it. Requests then go into the file itself.
        self.journal = self.save().and_then(|()| Journal::start(path)).ok();
        Ok(())
    }

    /// Makes new requests durable.
    fn record(&mut self, requests: &[&SignedRequest]) -> Result<(), FileError> {
        let Some(journal) = &mut self.journal else { return self.save() };
        let mut lines = Vec::new();
        for request in requests {
            serde_json::to_writer(&mut lines, request).expect("requests serialize to JSON");
            lines.push(b'\n');
        }
        journal.append(&lines)
    }

    /// Reserves the next `count` sequence numbers durably. They are not reused after a crash, because it is unknown
    /// what was sent under them.
    ///
    /// # Errors
    /// As [`SessionSecret::take_seqs`], or [`TerminalError::File`].
    pub fn take_seqs(&mut self, count: u32, now: UnixMillis) -> Result<u32, TerminalError> {
        let first = self.secret.take_seqs(count, now)?;
        self.save()?;
        Ok(first)
    }

    /// Returns the request to send for a document, durable before this returns. Until it is [settled](Self::settle),
    /// the same document gets the same request, as long as the cluster accepts its signing time.
    ///
    /// # Errors
    /// As [`Prepared::of`] and [`SessionSecret::take_seqs`], or [`TerminalError::File`].
    pub fn prepare(&mut self, draft: Draft, now: UnixMillis) -> Result<(Prepared, Numbering), TerminalError> {
        self.prepare_all([draft], now)?.pop().expect("one for one")
    }

    /// As [`Self::prepare`], for several documents with one write. They are [signed together](Prepared::sign_together).
    ///
    /// # Errors
    /// [`TerminalError::File`] or [`TerminalError::Key`], after which nothing may be sent. A problem with one document
    /// is returned in that document's result.
    pub fn prepare_all(
        &mut self,
        drafts: impl IntoIterator<Item = Draft>,
        now: UnixMillis,
    ) -> Result<Vec<PreparedDraft>, TerminalError> {
        let first = self.secret.next_seq;
        let mut prepared: Vec<_> = drafts.into_iter().map(|draft| self.secret.prepare(draft, now)).collect();
        let is_new = |(_, numbering): &&mut (Prepared, Numbering)| *numbering != Numbering::Again;
        let mut new: Vec<&mut Prepared> =
            prepared.iter_mut().flatten().filter(is_new).map(|(prepared, _)| prepared).collect();
        if new.len() > 1 {
            Prepared::sign_together(&mut new, &self.secret.key)?;
            new.iter().for_each(|prepared| self.secret.replace(&prepared.request));
        }
        let new: Vec<&SignedRequest> = new.iter().map(|prepared| &prepared.request).collect();
        if !new.is_empty()
            && let Err(error) = self.record(&new)
        {
            // A pending request would be sent at the next try, without a record of its number.
            self.secret.pending.retain(|pending| pending.request.seq < first);
            self.secret.next_seq = first;
            return Err(error.into());
        }
        Ok(prepared)
    }

    /// Forgets a request, durably: its document is signed and kept, or was refused.
    pub fn settle(&mut self, request: &SignedRequest) -> Result<(), FileError> {
        self.forget(request);
        self.save()
    }

    /// As [`Self::settle`], but durable only with the next write. This is for callers that store the document or its
    /// refusal themselves.
    pub fn forget(&mut self, request: &SignedRequest) {
        self.secret.pending.retain(|pending| pending.request.seq != request.request.seq);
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

    fn save(&self) -> Result<(), FileError> {
        files::replace(&self.path, &files::json_bytes(&self.secret), MODE_SECRET)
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

/// The name of the file's content in messages.
const WHAT: &str = "session file";

/// Most requests without a definite response that are remembered; beyond that, the oldest is dropped. It allows three
/// full batches at once and fits well within the file's size limit.
const PENDING_MAX: usize = 3 * SIGN_BATCH_MAX;

/// Longest wait for other processes that sign in the same session. Their requests time out sooner.
const LOCK_WAIT: Duration = Duration::from_secs(30);

/// Interval between attempts to take the lock.
const LOCK_POLL: Duration = Duration::from_millis(20);

/// Largest session file: some pinned CA certificates of 8 KiB each, and `PENDING_MAX` requests of less than 1 KiB each.
const SESSION_FILE_BYTES_MAX: usize = 512 * 1024;

#[cfg(test)]
mod tests {
    use warifu_api::StopReport;
    use warifu_document::sample;
    use warifu_protocol::wire::Applied;
    use warifu_protocol::{ClusterId, DocumentKind, Policy, StopId, StopKind, StopObject};
    use warifu_testkit::Ca;
    use warifu_testkit::{cluster_record, statement};

    use super::*;
    use crate::keys::KeyKind;

    fn must_secret(max_signatures: u32) -> SessionSecret {
        let key = LocalKey::generate(KeyKind::P256).expect("keys can be made");
        let usual = statement(ClusterId::new([1; 32]), CredentialId::new([2; 16]), key.public(), UnixMillis(1000));
        let statement = Statement { not_after: UnixMillis(2000), max_signatures, ..usual };
        SessionSecret {
            format: Format::V1,
            statement,
            key,
            next_seq: 1,
            name: None,
            anchors: Vec::new(),
            clock_skew_millis_max: SKEW,
            pending: Vec::new(),
        }
    }

    /// Far less than the session's life.
    const SKEW: u64 = 100;

    /// A request for this document at this time, from the file opened afresh as another process would.
    fn must_prepare(path: &Path, document_id: &str, at: u64) -> (SignedRequest, Numbering) {
        let mut file = SessionFile::open(path).expect("reads");
        let draft = Draft::new(sample::prescription(document_id), DocumentKind::Prescription);
        let prepared = file.prepare(draft, UnixMillis(at));
        let (prepared, numbering) = prepared.expect("within the bounds");
        (prepared.request, numbering)
    }

    #[test]
    fn unanswered_request_is_reused_until_too_old() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("session.json");
        SessionFile::create(&path, &must_secret(9)).expect("writes");

        let (first, numbering) = must_prepare(&path, "a", 1000);
        assert_eq!((first.request.seq, numbering), (1, Numbering::New));
        let (other, numbering) = must_prepare(&path, "b", 1000);
        assert_eq!((other.request.seq, numbering), (2, Numbering::New), "another document has a number of its own");
        assert_eq!(
            must_prepare(&path, "a", 1000 + SKEW),
            (first, Numbering::Again),
            "byte for byte, though time passed"
        );

        let (instead, numbering) = must_prepare(&path, "a", 1001 + SKEW);
        assert_eq!(
            (instead.request.seq, numbering),
            (3, Numbering::InPlaceOf { seq: 1 }),
            "the cluster takes the first one no more"
        );
        SessionFile::open(&path).expect("reads").settle(&instead).expect("writes");
        let (again, numbering) = must_prepare(&path, "a", 1000);
        assert_eq!(
            (again.request.seq, numbering),
            (4, Numbering::New),
            "a settled one is not sent again, nor the one before it"
        );
        assert_eq!(must_prepare(&path, "b", 1000), (other, Numbering::Again), "that settled nothing else");
        let file = SessionFile::open(&path).expect("reads");
        assert_eq!((file.secret.next_seq, file.secret.pending.len()), (5, 2));
    }

    #[test]
    fn session_follows_only_its_own_cluster() {
        let mut secret = must_secret(9);
        let ca = Ca::new(AnchorKind::HpkiSigning, "Signing CA").anchor();
        let card_ca = AnchorEntry { kind: AnchorKind::HpkiAuthentication, ..ca.clone() };
        let mut cluster = ClusterRecord {
            policy: Policy { clock_skew_millis_max: 7, ..Policy::default() },
            anchors: vec![card_ca, ca.clone()],
            ..cluster_record(ClusterId::new([9; 32]))
        };
        assert!(matches!(secret.follow(&cluster), Err(TerminalError::WrongCluster { .. })));
        assert_eq!(
            (secret.anchors.len(), secret.clock_skew_millis_max),
            (0, SKEW),
            "nothing of another cluster is taken"
        );
        cluster.cluster = secret.statement.cluster;
        secret.follow(&cluster).expect("its own");
        assert_eq!((secret.anchors, secret.clock_skew_millis_max), (vec![ca], 7), "only CAs of signing certificates");
    }

    #[test]
    fn unsignable_document_takes_no_sequence_number() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("session.json");
        SessionFile::create(&path, &SessionSecret { clock_skew_millis_max: 5000, ..must_secret(9) }).expect("writes");
        let mut file = SessionFile::open(&path).expect("reads");
        let mut prepare = |kind, at| {
            file.prepare(Draft::new(sample::prescription("a"), kind), UnixMillis(at)).map(|(_, numbering)| numbering)
        };
        assert!(matches!(prepare(DocumentKind::Dispensing, 1500), Err(TerminalError::Document(_))));
        assert!(matches!(prepare(DocumentKind::Prescription, 1500), Ok(Numbering::New)));
        assert!(matches!(prepare(DocumentKind::Prescription, 2001), Err(TerminalError::SessionEnded { .. })));
        assert_eq!(file.secret.next_seq, 2, "only one was taken");
    }

    #[test]
    fn pending_request_limit_evicts_oldest() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("session.json");
        SessionFile::create(&path, &must_secret(500)).expect("writes");
        let mut file = SessionFile::open(&path).expect("reads");
        let draft = |number| Draft::new(sample::prescription(&format!("{number:036}")), DocumentKind::Prescription);
        let mut prepare = |numbers: std::ops::Range<usize>| -> Vec<_> {
            let prepared = file.prepare_all(numbers.map(draft), UnixMillis(1000)).expect("writes");
            prepared.into_iter().map(|one| one.expect("fits").1).collect()
        };
        for first in (0..PENDING_MAX).step_by(SIGN_BATCH_MAX) {
            assert_eq!(prepare(first..first + SIGN_BATCH_MAX), [Numbering::New; SIGN_BATCH_MAX]);
        }
        assert_eq!(prepare(PENDING_MAX..PENDING_MAX + 1), [Numbering::New]);
        assert_eq!(prepare(1..2), [Numbering::Again]);
        assert_eq!(prepare(0..1), [Numbering::New], "the oldest is forgotten");
        drop(file);
        assert_eq!(SessionFile::open(&path).expect("fits the bound").secret.pending.len(), PENDING_MAX);
    }

    #[test]
    fn journal_restores_sent_requests_after_crash() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("session.json");
        SessionFile::create(&path, &must_secret(50)).expect("writes");
        let open = || {
            let mut file = SessionFile::open(&path).expect("reads");
            file.keep_journal().expect("goes on");
            file
        };
        let drafts = |ids: &[&str]| {
            ids.iter().map(|id| Draft::new(sample::prescription(id), DocumentKind::Prescription)).collect::<Vec<_>>()
        };
        let mut file = open();
        let sent = file.prepare_all(drafts(&["a", "b"]), UnixMillis(1000)).expect("writes");
        let written = std::fs::read(&path).expect("reads");
        file.prepare(drafts(&["c"]).remove(0), UnixMillis(1000)).expect("writes");
        assert_eq!(std::fs::read(&path).expect("reads"), written, "the file itself is as it was");
        drop(file);
        // The last line is cut off.
        let journal = journal_path(&path);
        let bytes = std::fs::read(&journal).expect("reads");
        std::fs::write(&journal, &bytes[..bytes.trim_ascii_end().len() - 9]).expect("writes");
        let mut file = open();
        assert_eq!((file.secret.next_seq, file.secret.pending.len()), (3, 2));
        let again = file.prepare_all(drafts(&["b", "c"]), UnixMillis(1000)).expect("writes");
        let [(b, numbering), (c, _)] =
            again.into_iter().map(|one| one.expect("fits")).collect::<Vec<_>>().try_into().expect("two");
        assert_eq!((numbering, c.request.request.seq), (Numbering::Again, 3));
        assert_eq!(b.request, sent[1].as_ref().expect("was sent").0.request);
    }

    #[test]
    fn sequence_numbers_stay_taken_after_crash() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("session.json");
        let secret = must_secret(5);
        SessionFile::create(&path, &secret).expect("writes");
        let mut file = SessionFile::open(&path).expect("reads");
        assert!(matches!(SessionFile::open(&path), Err(TerminalError::SessionBusy)), "one process at a time");
        assert_eq!(file.take_seqs(1, UnixMillis(1500)).expect("within the bounds"), 1);
        assert_eq!(file.take_seqs(2, UnixMillis(1500)).expect("within the bounds"), 2);
        drop(file);
        let mut file = SessionFile::open(&path).expect("reads again");
        assert_eq!(file.secret.key.public(), secret.key.public());
        assert!(
            matches!(file.take_seqs(3, UnixMillis(1500)), Err(TerminalError::SessionSpent { max: 5, .. })),
            "not partly"
        );
        assert!(matches!(file.take_seqs(1, UnixMillis(2001)), Err(TerminalError::SessionEnded { .. })));
        assert_eq!(file.take_seqs(2, UnixMillis(2000)).expect("the last two"), 4);
        assert!(matches!(file.take_seqs(1, UnixMillis(1500)), Err(TerminalError::SessionSpent { .. })));
    }

    #[test]
    fn session_key_is_kept_until_close_is_confirmed() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("session.json");
        let answer = |index, state| {
            let (stop, object) = (StopId::new([1; 32]), StopObject::Session(SessionId::new([2; 32])));
            let (receipts, missing, gone) = (Vec::new(), Vec::new(), Vec::new());
            let kind = StopKind::CloseSession;
            let stop = StopReport {
                stop,
                object,
                kind,
                state,
                until: None,
                needed: 4,
                liars: 1,
                receipts,
                missing,
                logged: index,
                gone,
            };
            OrderAnswer { index, applied: Applied::Done, stop: Some(stop) }
        };
        for (index, state, is_over) in [
            (None, StopReportState::Incomplete, false),
            (Some(7), StopReportState::Incomplete, true),
            (None, StopReportState::Draining, true),
            (None, StopReportState::Done, true),
        ] {
            if !path.exists() {
                SessionFile::create(&path, &must_secret(9)).expect("writes");
            }
            let ended = SessionFile::open(&path).expect("reads").end(&answer(index, state));
            assert_eq!((ended.is_ok(), path.exists()), (is_over, !is_over), "{index:?} {state:?}: {ended:?}");
        }
    }
}
