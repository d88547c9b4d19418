//! One holder's sessions, and her documents that are not settled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warifu_protocol::{SessionId, Statement, UnixMillis};

use crate::messages::{Numbered, Reference, Signed};
use crate::numbers::Numbers;
use crate::queue::{Place, Queue};

/// A session that is on disk.
#[derive(Debug)]
pub struct Session<F> {
    pub id: SessionId,
    pub statement: Statement,
    pub files: F,
    pub(crate) numbers: Numbers,
    /// True if this process has seen the cluster open it. A file may be left of a login that never got there.
    is_confirmed: bool,
}

impl<F> Session<F> {
    pub fn new(statement: Statement, numbers: Numbers, files: F) -> Self {
        Self { id: statement.session(), statement, files, numbers, is_confirmed: false }
    }

    pub fn is_expired(&self, now: UnixMillis) -> bool {
        self.statement.not_after < now
    }

    /// Returns the number of documents that it can still sign.
    pub const fn remaining(&self) -> u32 {
        (self.statement.max_signatures + 1).saturating_sub(self.numbers.next_seq)
    }

    pub const fn is_nearly_used_up(&self) -> bool {
        self.remaining() <= self.statement.max_signatures / RENEW_AT_ONE_IN
    }

    pub fn is_due_for_renewal(&self, now: UnixMillis) -> bool {
        self.is_nearly_used_up() || self.is_expired(now.plus(RENEW_BEFORE_MILLIS))
    }

    /// Returns true if nothing shows that the cluster has ever opened it.
    pub const fn may_be_unopened(&self) -> bool {
        !self.is_confirmed && self.remaining() == self.statement.max_signatures
    }

    /// Returns true if a request under this reference may have been sent, and its document is not stored.
    pub fn has_pending(&self, reference: &Reference) -> bool {
        self.numbers.pending_under(reference.kind, &reference.id).next().is_some()
    }
}

/// What all calls for one holder share. The driver erases each session that a method returns.
#[derive(Debug)]
pub struct Holder<F, B> {
    /// The newest is last. There are several only if it is unknown whether the cluster opened the newest.
    pub(crate) sessions: Vec<Session<F>>,
    pub(crate) queue: Queue,
    /// The documents of this process whose requests are pending. A login sends them once more.
    pub(crate) unanswered: BTreeMap<Reference, Numbered<B>>,
    /// Signed documents that are not on disk yet. They wait here, so that they are not signed again.
    pub(crate) unwritten: Vec<Signed>,
    /// The end of the pause that follows a refusal at a gateway.
    pub(crate) pause_ends: Duration,
}

impl<F, B> Holder<F, B> {
    /// Resumes the sessions of an earlier process.
    pub fn new(mut sessions: Vec<Session<F>>) -> Self {
        sessions.sort_by_key(|session| session.statement.not_before);
        let (queue, unanswered) = Default::default();
        Self { sessions, queue, unanswered, unwritten: Vec::new(), pause_ends: Duration::ZERO }
    }

    pub fn sessions(&self) -> &[Session<F>] {
        &self.sessions
    }

    /// Returns the session that takes new documents: the newest, unless it has expired. It may have no numbers left.
    pub fn session(&self, now: UnixMillis) -> Option<&Session<F>> {
        self.sessions.last().filter(|session| !session.is_expired(now))
    }

    pub fn find(&mut self, id: SessionId) -> Option<&mut Session<F>> {
        self.sessions.iter_mut().find(|session| session.id == id)
    }

    /// Takes the session of the login at this place. Returns the earlier ones once the cluster has confirmed the new one.
    ///
    /// # Errors
    /// Returns the new session if the holder has logged out since the login began. It must be closed.
    pub fn open(
        &mut self,
        login: Place,
        session: Session<F>,
        is_confirmed: bool,
    ) -> Result<Vec<Session<F>>, Box<Session<F>>> {
        if self.queue.stage(login).is_none() {
            return Err(Box::new(session));
        }
        let mut ended = Vec::new();
        if is_confirmed {
            ended.append(&mut self.sessions);
            self.unanswered.clear();
        }
        self.sessions.push(Session { is_confirmed, ..session });
        Ok(ended)
    }

    /// Gives up a session that the cluster no longer accepts.
    pub fn discard(&mut self, id: SessionId) -> Option<Session<F>> {
        self.sessions.extract_if(.., |session| session.id == id).next()
    }

    /// Gives up the sessions that have expired, and the documents that can no longer be completed or handed out.
    pub fn expire(&mut self, now: UnixMillis) -> Vec<Session<F>> {
        self.drop_too_old(now);
        self.unwritten.retain(|signed| now <= signed.metadata.not_after);
        self.sessions.extract_if(.., |session| session.is_expired(now)).collect()
    }

    /// Ends all sessions and all work. Nothing that began before a logout takes effect after it.
    pub fn log_out(&mut self) -> Vec<Session<F>> {
        self.queue.clear();
        self.drop_documents();
        std::mem::take(&mut self.sessions)
    }

    pub fn drop_documents(&mut self) {
        self.unanswered.clear();
        self.unwritten.clear();
    }

    /// Frees a place whose work is done or was cancelled.
    pub fn leave(&mut self, place: Place) {
        self.queue.leave(place);
    }

    /// Returns the places that have no new step unless their time comes or a call ends.
    pub fn waiting(&self) -> BTreeSet<Place> {
        self.queue.waiting()
    }

    /// Returns the signed documents to write next, which are of one session.
    pub fn to_store(&self) -> Option<Vec<Signed>> {
        let session = self.unwritten.first()?.metadata.session;
        Some(self.unwritten.iter().filter(|signed| signed.metadata.session == session).cloned().collect())
    }

    /// Notes that the documents of [`Self::to_store`] are on disk. Their requests were pending until now, so that a restart
    /// would have repeated them.
    pub fn stored(&mut self) {
        let Some(session) = self.unwritten.first().map(|signed| signed.metadata.session) else { return };
        for signed in Vec::from_iter(self.unwritten.extract_if(.., |signed| signed.metadata.session == session)) {
            self.forget(session, signed.seq);
        }
    }

    pub(crate) fn forget(&mut self, session: SessionId, seq: u32) {
        if let Some(session) = self.find(session) {
            session.numbers.forget(seq);
        }
    }

    pub(crate) fn drop_too_old(&mut self, now: UnixMillis) {
        let numbers = self.sessions.last().map(|session| &session.numbers);
        self.unanswered.retain(|_, one| numbers.is_some_and(|numbers| numbers.can_repeat(&one.request.request, now)));
    }
}

/// A session is due for renewal when one in this many of its signatures is left: 100 of 2,000.
const RENEW_AT_ONE_IN: u32 = 20;
/// A session is due for renewal in its last half hour, which leaves time to fetch the card.
const RENEW_BEFORE_MILLIS: u64 = 30 * 60 * 1000;
