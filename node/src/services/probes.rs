//! What a node remembers of the coordinators' probes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_protocol::Name;

/// A coordinator that has missed two probes no longer counts as serving.
const SERVING_LIFE: Duration = Duration::from_secs(7);
/// The pause between two looks for new probes.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A probe that has passed answers others for this long, so that more coordinators cost no more writes.
const PASS_LIFE: Duration = Duration::from_millis(5_500);

#[derive(Default)]
pub(super) struct Probes {
    /// The latest probe of each coordinator that serves.
    serving: Mutex<BTreeMap<Name, Instant>>,
    /// The start of the last probe that passed. It is locked during a probe, so that a hanging disk occupies one thread.
    pub(super) passed: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

impl Probes {
    pub(super) fn note(&self, coordinator: Name, is_serving: bool) {
        let mut serving = self.serving.lock();
        serving.retain(|name, at| *name != coordinator && at.elapsed() < SERVING_LIFE);
        serving.extend(is_serving.then(|| (coordinator, Instant::now())));
    }

    /// Returns the coordinators that serve, once each has probed again or has lapsed. An earlier probe may be that of a
    /// coordinator which has died since.
    pub(super) async fn serving(&self) -> Vec<Name> {
        let asked = Instant::now();
        loop {
            let mut serving = self.serving.lock().clone();
            serving.retain(|_, at| at.elapsed() < SERVING_LIFE);
            if serving.values().all(|at| *at > asked) {
                return serving.into_keys().collect();
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    pub(super) fn is_recent(passed: Option<Instant>) -> bool {
        passed.is_some_and(|at| at.elapsed() < PASS_LIFE)
    }
}

#[cfg(test)]
mod tests {
    use warifu_testkit::name;

    use super::*;

    #[tokio::test]
    async fn coordinator_that_stopped_probing_does_not_serve() {
        let probes = Probes::default();
        probes.note(name("dead"), true);
        let keep_probing = async {
            loop {
                probes.note(name("alive"), true);
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = keep_probing => {}
            serving = probes.serving() => assert_eq!(serving, [name("alive")]),
        }
    }
}
