//! What a node remembers of the coordinators' probes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_protocol::Name;

/// A coordinator that has missed two probes no longer counts as serving.
const SERVING_LIFE: Duration = Duration::from_secs(7);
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

    pub(super) fn serving(&self) -> Vec<Name> {
        self.serving.lock().iter().filter(|(_, at)| at.elapsed() < SERVING_LIFE).map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn is_recent(passed: Option<Instant>) -> bool {
        passed.is_some_and(|at| at.elapsed() < PASS_LIFE)
    }
}
