//! The clocks of this machine, and the watches that notice when they disagree.

use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use warifu_core::signer::{CLOCK_JUMP_MILLIS, MonotonicMillis};
use warifu_core::site::{Doubt, JumpWatch, Reading};
use warifu_protocol::UnixMillis;

/// It is global as the clock is, so that no part of the node can read a doubted time. Only a daemon sets it.
static JUMPS: Mutex<Option<JumpWatch>> = Mutex::new(None);

/// The time to go by: the wall clock, or the clock from before its jump while the node doubts it.
#[must_use]
pub fn now() -> UnixMillis {
    with_jump_watch(JumpWatch::look).unwrap_or_else(wall)
}

/// The wall clock, even if it is doubted. It serves only to show and to compare clocks.
pub(crate) fn wall() -> UnixMillis {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    UnixMillis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Begins to watch for jumps, with the doubt that the last process left.
pub(crate) fn watch_jumps(skew_millis: u64, doubt: Option<Doubt>) {
    *JUMPS.lock() = Some(JumpWatch::new(read(), skew_millis, doubt));
}

/// Returns the jump that the node doubts now.
pub(crate) fn doubt() -> Option<Doubt> {
    with_jump_watch(|watch, now| {
        watch.look(now);
        watch.doubt()
    })?
}

/// Calls `act` with a fresh reading, if jumps are watched.
pub(crate) fn with_jump_watch<T>(act: impl FnOnce(&mut JumpWatch, Reading) -> T) -> Option<T> {
    JUMPS.lock().as_mut().map(|watch| act(watch, read()))
}

fn read() -> Reading {
    Reading { wall: wall(), boot: boot_millis() }
}

/// The clock that nonces are aged by: counts on through a suspended machine.
#[must_use]
pub fn boot_millis() -> MonotonicMillis {
    MonotonicMillis(millis(ClockId::Boottime))
}

/// The clock that writes are timed by. It stands while the machine is suspended.
pub(crate) fn awake_millis() -> MonotonicMillis {
    MonotonicMillis(millis(ClockId::Monotonic))
}

/// Compares how far the wall, boot and monotonic clocks went between two looks.
#[derive(Debug, Clone, Copy)]
pub struct ClockWatch {
    wall: u64,
    boot: u64,
    monotonic: u64,
}

impl ClockWatch {
    /// Takes a first look.
    #[must_use]
    pub fn start() -> Self {
        Self { wall: wall().0, boot: millis(ClockId::Boottime), monotonic: millis(ClockId::Monotonic) }
    }

    /// Takes another look; says whether the clocks disagree on how long it has been since the last.
    pub fn jumped(&mut self) -> bool {
        let next = Self::start();
        let jumped = self.disagrees(next);
        *self = next;
        jumped
    }

    fn disagrees(self, next: Self) -> bool {
        let passed = |before: u64, after: u64| i128::from(after) - i128::from(before);
        let spans =
            [passed(self.wall, next.wall), passed(self.boot, next.boot), passed(self.monotonic, next.monotonic)];
        let (least, most) = (spans.iter().min().copied().unwrap_or(0), spans.iter().max().copied().unwrap_or(0));
        most - least > i128::from(CLOCK_JUMP_MILLIS)
    }
}

fn millis(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    u64::try_from(time.tv_sec).unwrap_or(0) * 1000 + u64::try_from(time.tv_nsec).unwrap_or(0) / 1_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_jump_is_detected_unlike_common_pause() {
        let look = ClockWatch { wall: 1_000_000, boot: 5_000, monotonic: 5_000 };
        let later = |wall, boot, monotonic| ClockWatch { wall, boot, monotonic };
        assert!(!look.disagrees(later(1_060_000, 65_000, 65_000)), "a minute passed on all");
        assert!(look.disagrees(later(1_060_000, 6_000, 6_000)), "restored an hour later");
        assert!(look.disagrees(later(1_001_000, 65_000, 6_000)), "suspended");
        assert!(look.disagrees(later(940_000, 6_000, 6_000)), "set back");
    }
}
