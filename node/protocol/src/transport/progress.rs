//! Progress-based deadlines: a transfer may take long on a slow link, but it may not stall or trickle.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use quinn::Connection;
use tokio::time::{Instant, timeout_at};

use super::limits::{BYTES_PER_SECOND_MIN, SMALL_MESSAGE_MAX};

/// The time that a message of this size is allowed on top of its deadline. Zero for a small message.
#[must_use]
pub fn transfer_time(bytes: usize) -> Duration {
    Duration::from_millis((bytes.saturating_sub(SMALL_MESSAGE_MAX) as u64).saturating_mul(1000) / BYTES_PER_SECOND_MIN)
}

/// The peer made no progress in time, or too little.
#[derive(Debug)]
pub(super) struct Stalled;

/// The clock of one transfer. No single wait is longer than the deadline, and all waits together are no longer than the
/// deadline plus the [`transfer_time`] of the bytes so far.
#[derive(Debug)]
pub(super) struct Progress {
    started: Instant,
    deadline: Duration,
    bytes: usize,
}

impl Progress {
    pub(super) fn start(deadline: Duration) -> Self {
        Self { started: Instant::now(), deadline, bytes: 0 }
    }

    pub(super) const fn deadline(&self) -> Duration {
        self.deadline
    }

    /// Counts bytes that were received, or are about to be sent.
    pub(super) const fn count(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
    }

    pub(super) const fn is_large(&self) -> bool {
        self.bytes > SMALL_MESSAGE_MAX
    }

    /// Waits for the peer's next step.
    pub(super) async fn wait<T>(&self, step: impl Future<Output = T>) -> Result<T, Stalled> {
        let mut step = pin!(step);
        // Most steps are ready, and cost less than their timer would.
        if let Poll::Ready(done) = poll_fn(|context| Poll::Ready(step.as_mut().poll(context))).await {
            return Ok(done);
        }
        timeout_at(self.next_step_by(Instant::now()), step).await.map_err(|_| Stalled)
    }

    /// Waits for outgoing bytes to be accepted. QUIC does not say how much of a stream has been acknowledged, so any
    /// packet from the peer counts as progress.
    pub(super) async fn wait_sending<T>(
        &self,
        connection: &Connection,
        sending: impl Future<Output = T>,
    ) -> Result<T, Stalled> {
        if !self.is_large() {
            return self.wait(sending).await;
        }
        let (mut sending, received) = (pin!(sending), || connection.stats().udp_rx.datagrams);
        loop {
            let before = received();
            match self.wait(&mut sending).await {
                Err(Stalled) if received() > before && Instant::now() < self.end() => {}
                outcome => return outcome,
            }
        }
    }

    fn next_step_by(&self, now: Instant) -> Instant {
        self.end().min(now + self.deadline)
    }

    fn end(&self) -> Instant {
        self.started + self.deadline + transfer_time(self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For how many of 100 steps a transfer with a deadline of two seconds lasts.
    fn steps(first_bytes: usize, bytes_per_step: usize, pause_millis: u64) -> usize {
        let mut progress = Progress::start(Duration::from_secs(2));
        let mut now = progress.started;
        progress.count(first_bytes);
        let is_in_time = |_: &usize| {
            let limit = progress.next_step_by(now);
            now += Duration::from_millis(pause_millis);
            progress.count(bytes_per_step);
            now <= limit
        };
        (0..100).take_while(is_in_time).count()
    }

    #[test]
    fn a_transfer_may_be_slow_but_may_not_stall_or_trickle() {
        assert_eq!(steps(0, 125_000, 1_000), 100, "1 Mbit/s");
        assert_eq!(steps(0, 1, 900), 2, "a trickle has the deadline and no more");
        assert_eq!(steps(1 << 30, 125_000, 2_100), 0, "earlier bytes do not excuse a stall");
    }
}
