//! Adaptive limit on the concurrent small requests of one client.
//!
//! Concurrent requests form batches, which cost the nodes less. But when the nodes are overloaded, all concurrent
//! requests miss their deadline and nothing is signed. So the window grows slowly while documents are fast, and shrinks
//! quickly when they are slow. Further requests wait before their deadline starts.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::limits::{BODIES_PER_CLIENT_MAX, PARTS_PER_BODY};

/// A slower document halves the window, before hedged signer sets add to the load.
const SLOW: Duration = Duration::from_millis(400);
/// The parts of all bodies that a client may have.
const PARTS: usize = BODIES_PER_CLIENT_MAX * PARTS_PER_BODY;

/// In calls, from [`BODIES_PER_CLIENT_MAX`] to [`PARTS`].
#[derive(Debug)]
pub(crate) struct CallWindow(AtomicUsize);

impl CallWindow {
    pub(super) const fn new() -> Self {
        Self(AtomicUsize::new(PARTS))
    }

    /// Records how long a document took to be signed or to fail.
    pub(super) fn document_took(&self, time: Duration) {
        let next = |calls: usize| if time > SLOW { calls / 2 } else { calls + 1 };
        self.0.update(Ordering::Relaxed, Ordering::Relaxed, |calls| next(calls).clamp(BODIES_PER_CLIENT_MAX, PARTS));
    }

    /// The parts that even the smallest body counts as now.
    pub(super) fn parts_min(&self) -> usize {
        PARTS / self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_shrinks_fast_but_grows_slowly() {
        let window = CallWindow::new();
        let after = |count, time| {
            (0..count).for_each(|_| window.document_took(time));
            window.parts_min()
        };
        assert_eq!([after(1_000, SLOW), after(1, 2 * SLOW), after(4, 2 * SLOW), after(9, 2 * SLOW)], [1, 2, 32, 32]);
        assert_eq!([after(4, SLOW), after(120, SLOW)], [16, 1]);
    }
}
