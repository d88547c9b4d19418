//! The threads that compute a round of an RSA key's generation.

use std::num::NonZeroUsize;
use std::thread;

use warifu_threshold::rsa::generate::Workers;

/// Further cores stay unused, because the shortest lists of a round have only so many items.
const THREADS_MAX: usize = 16;

/// A number of threads, with the caller's among them. The others inherit its priority.
#[derive(Clone, Copy, Debug)]
pub struct SpareCores(usize);

impl SpareCores {
    /// Takes the cores that this process may use.
    #[must_use]
    pub fn all() -> Self {
        Self(thread::available_parallelism().map_or(1, NonZeroUsize::get))
    }

    /// Leaves half of them to signing. A low priority is not enough: it holds neither against a container's quota, nor
    /// between the two threads of one physical core.
    pub(crate) const fn beside_signing(self) -> Self {
        Self(self.0 / 2)
    }

    #[must_use]
    pub fn threads(self) -> usize {
        self.0.clamp(1, THREADS_MAX)
    }
}

impl Workers for SpareCores {
    fn run(&self, work: &(dyn Fn() + Sync)) {
        thread::scope(|scope| {
            for _ in 1..self.threads() {
                if let Err(error) = thread::Builder::new().name("generation".to_owned()).spawn_scoped(scope, work) {
                    tracing::debug!(%error, "an RSA key is generated on fewer threads than there are cores");
                }
            }
            work();
        });
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    #[test]
    fn signing_keeps_half_of_cores_at_own_priority() {
        let priority = || rustix::process::getpriority_process(None).expect("the thread's own priority");
        let check = move || {
            crate::base::blocking::step_back(crate::base::blocking::BEHIND_SIGNING);
            for (cores, threads) in [(1, 1), (2, 1), (8, 4), (64, THREADS_MAX)] {
                let seen = Mutex::new(Vec::new());
                SpareCores(cores).beside_signing().run(&|| seen.lock().push(priority()));
                assert_eq!(seen.into_inner(), vec![priority(); threads]);
            }
        };
        thread::spawn(check).join().expect("no panic");
    }
}
