//! One direction of a link with little capacity, and the router's queue in front of it.

use std::time::Duration;

use tokio::time::Instant;

/// The slowest link that a site may have.
pub const SLOW_BITS_PER_SECOND: u32 = 1_000_000;

/// A datagram that would wait longer is lost. It is longer than raft's heartbeat, as the queues of cheap routers are.
const QUEUE_MAX: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy)]
pub(super) struct Bottleneck {
    bits_per_second: u32,
    busy_until: Option<Instant>,
}

impl Bottleneck {
    pub(super) const fn new(bits_per_second: u32) -> Self {
        Self { bits_per_second, busy_until: None }
    }

    /// When a datagram that arrives `now` has passed; `None` if the queue is full.
    pub(super) fn pass(&mut self, bytes: usize, now: Instant) -> Option<Instant> {
        let begins = self.busy_until.map_or(now, |until| until.max(now));
        if begins - now > QUEUE_MAX {
            return None;
        }
        self.busy_until = Some(begins + Duration::from_secs(8 * bytes as u64) / self.bits_per_second);
        self.busy_until
    }
}
