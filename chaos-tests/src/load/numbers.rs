//! The session request numbers that a load signs under.

use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_client::clock::now;
use warifu_trial::cluster::OpenSession;

/// All numbers of some sessions. Clones give out the same ones, each once.
#[derive(Debug, Clone)]
pub(crate) struct Numbers(Arc<[OfSession]>);

#[derive(Debug)]
struct OfSession {
    session: Arc<OpenSession>,
    left: Mutex<Range<u32>>,
}

impl Numbers {
    pub(crate) fn of(sessions: Vec<OpenSession>) -> anyhow::Result<Self> {
        let take_all = |mut session: OpenSession| {
            let count = session.file.secret.statement.max_signatures;
            let first = session.file.take_seqs(count, now())?;
            Ok(OfSession { session: Arc::new(session), left: Mutex::new(first..first + count) })
        };
        Ok(Self(sessions.into_iter().map(take_all).collect::<anyhow::Result<_>>()?))
    }

    /// The first of `count` numbers in a row: of this caller's own session while that has them, then of the next.
    pub(crate) fn take(&self, caller: usize, count: u32) -> Option<(Arc<OpenSession>, u32)> {
        self.0.iter().cycle().skip(caller).take(self.0.len()).find_map(|OfSession { session, left }| {
            let last = left.lock().nth(count as usize - 1)?;
            Some((Arc::clone(session), last + 1 - count))
        })
    }

    pub(crate) fn left(&self) -> usize {
        self.0.iter().map(|one| one.left.lock().len()).sum()
    }
}
