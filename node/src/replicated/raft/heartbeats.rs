//! Heartbeats whose responses may arrive late.
//!
//! openraft sends no heartbeat while one is unanswered, so a long round trip or a queue on a slow link would start an
//! election in a cluster that works. The caller therefore gives up when the next heartbeat is due. A leader without
//! answers accepts no commands, so the heartbeat stays in flight, and its answer serves a later one that asks the same.
//!
//! The leader's lease may therefore last up to [`APPEND_DEADLINE`] too long. Nothing is read under that lease.

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::config::APPEND_DEADLINE;

/// Unanswered heartbeats to one follower; further ones are not sent. It leaves half of a connection's streams to
/// entries and votes.
const IN_FLIGHT_MAX: usize = 8;

/// The heartbeats in flight to one follower, each with its question `Q` and, in the end, its answer `A`.
pub(super) struct Heartbeats<Q, A>(JoinSet<(Q, Instant, A)>);

impl<Q, A> Default for Heartbeats<Q, A> {
    fn default() -> Self {
        Self(JoinSet::new())
    }
}

impl<Q: Copy + PartialEq + Send + 'static, A: Send + 'static> Heartbeats<Q, A> {
    /// Starts `call` and returns the first recent answer to this question; `None` if none is to come.
    pub(super) async fn send(&mut self, question: Q, call: impl Future<Output = A> + Send + 'static) -> Option<A> {
        let mut arrived = None;
        while let Some(Ok((asked, sent, answer))) = self.0.try_join_next() {
            if asked == question && sent.elapsed() < APPEND_DEADLINE {
                arrived = Some(answer);
            }
        }
        if self.0.len() < IN_FLIGHT_MAX {
            let sent = Instant::now();
            self.0.spawn(async move { (question, sent, call.await) });
        }
        while arrived.is_none() {
            let (asked, _, answer) = self.0.join_next().await?.ok()?;
            arrived = (asked == question).then_some(answer);
        }
        arrived
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::FutureExt as _;
    use tokio::task::yield_now;

    use super::*;

    #[tokio::test]
    async fn a_late_answer_serves_the_same_question_while_it_is_recent() {
        let table =
            [(1, Instant::now(), Some("late")), (2, Instant::now(), None), (1, Instant::now() - APPEND_DEADLINE, None)];
        for (asked, sent, expected) in table {
            let mut heartbeats = Heartbeats::default();
            heartbeats.0.spawn(async move { (asked, sent, "late") });
            yield_now().await;
            assert_eq!(heartbeats.send(1, pending()).now_or_never().flatten(), expected);
        }
    }

    #[tokio::test]
    async fn unrelated_answer_does_not_end_wait() {
        let mut heartbeats = Heartbeats::default();
        assert_eq!(heartbeats.send(1, async { "first" }).now_or_never(), None);
        assert_eq!(heartbeats.send(2, async { "second" }).await, Some("second"));
        for _ in 0..2 * IN_FLIGHT_MAX {
            assert_eq!(heartbeats.send(3, pending()).now_or_never(), None);
        }
        assert_eq!(heartbeats.0.len(), IN_FLIGHT_MAX);
    }
}
