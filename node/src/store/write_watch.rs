//! Watches the durable writes to one file while they wait.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A write that has waited this long is a reason why the node is not ready.
pub(crate) const STALL: Duration = Duration::from_secs(2);
/// The waits of writes that are this slow add up, so that a very slow disk counts as one that hangs.
const SLOW: Duration = Duration::from_secs(1);
/// A slow write is forgotten if no other follows within this time.
const MEMORY: Duration = Duration::from_secs(5);

/// The watch of one writer. Its lock is never held during a write.
#[derive(Debug, Default)]
pub(crate) struct WriteWatch(Mutex<Waits>);

#[derive(Debug, Default)]
struct Waits {
    /// The start of the write that is under way.
    began: Option<Instant>,
    /// The sum of the slow writes since the last quick one, and the end of the latest.
    slow: Option<(Duration, Instant)>,
}

/// A write is under way until this is dropped.
pub(crate) struct Writing<'a>(&'a WriteWatch);

impl WriteWatch {
    pub(crate) fn begin(&self) -> Writing<'_> {
        self.0.lock().began = Some(Instant::now());
        Writing(self)
    }

    /// Returns how long the disk has kept its writer waiting.
    pub(crate) fn waited(&self) -> Duration {
        self.0.lock().waited(Instant::now())
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.0.0.lock().end(Instant::now());
    }
}

impl Waits {
    fn waited(&self, now: Instant) -> Duration {
        let began = self.began.unwrap_or(now);
        let earlier = self.slow.filter(|(_, end)| began.duration_since(*end) < MEMORY);
        earlier.map_or(Duration::ZERO, |(sum, _)| sum) + now.duration_since(began)
    }

    fn end(&mut self, now: Instant) {
        let waited = self.waited(now);
        let is_slow = self.began.take().is_some_and(|began| now.duration_since(began) >= SLOW);
        self.slow = is_slow.then_some((waited, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_writes_add_up_until_one_is_quick_or_the_disk_rests() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut waits = Waits::default();
        let mut write = |from, to, look| {
            waits.began = Some(at(from));
            let during = waits.waited(at(to));
            waits.end(at(to));
            [during, waits.waited(at(look))].map(|waited| waited.as_millis())
        };
        assert_eq!(write(0, 900, 900), [900, 0]);
        assert_eq!(write(1_000, 2_500, 2_600), [1_500, 1_500]);
        assert_eq!(write(3_000, 4_500, 9_600), [3_000, 0]);
        assert_eq!(write(10_000, 70_000, 70_000), [60_000, 60_000]);
        assert_eq!(write(70_000, 70_005, 70_005), [60_005, 0]);
    }
}
