//! Tells a next key that cannot sign its CSR from one that met an election or a restart.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_protocol::Sha256;

/// A fallback keeps the old key for five more years, so it must not follow from a passing failure.
const LASTING: Duration = Duration::from_secs(60 * 60);
/// A longer time without an attempt, as in an outage of the whole cluster, says nothing about one key.
const GAP_MAX: Duration = Duration::from_secs(30 * 60);

/// The first and the latest of each application's failures in a row.
#[derive(Default)]
pub(crate) struct Streaks(Mutex<BTreeMap<Sha256, (Instant, Instant)>>);

impl Streaks {
    pub(crate) fn note(&self, id: Sha256, has_failed: bool, now: Instant) {
        let mut all = self.0.lock();
        let earlier = all.remove(&id).filter(|(_, latest)| now - *latest <= GAP_MAX);
        all.extend(has_failed.then(|| (id, (earlier.map_or(now, |(first, _)| first), now))));
    }

    pub(crate) fn is_lasting(&self, id: Sha256) -> bool {
        self.0.lock().get(&id).is_some_and(|(first, latest)| *latest - *first >= LASTING)
    }

    /// Forgets the applications that are no longer tried.
    pub(crate) fn prune(&self) {
        self.0.lock().retain(|_, (_, latest)| latest.elapsed() <= GAP_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unbroken_hour_of_failures_is_lasting() {
        let id = Sha256::new([1; 32]);
        let start = Instant::now();
        let is_lasting = |minutes: &[u64], success: Option<u64>| {
            let streaks = Streaks::default();
            for minute in minutes {
                streaks.note(id, Some(*minute) != success, start + Duration::from_secs(60 * minute));
            }
            streaks.is_lasting(id)
        };
        assert!(!is_lasting(&[0], None));
        assert!(!is_lasting(&[0, 20, 40, 59], None));
        assert!(is_lasting(&[0, 20, 40, 60], None));
        assert!(!is_lasting(&[0, 20, 40, 60], Some(20)));
        assert!(!is_lasting(&[0, 600], None));
    }
}
