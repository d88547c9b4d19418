//! One at a time: a document that is handed in twice at once is signed once.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// What is being worked on.
#[derive(Debug)]
pub(crate) struct KeyedLock<K> {
    held: Mutex<BTreeSet<K>>,
    freed: Notify,
}

/// The right to work on some things, until it is dropped.
#[derive(Debug)]
pub(crate) struct KeyedGuard<'a, K: Ord> {
    owner: &'a KeyedLock<K>,
    keys: BTreeSet<K>,
}

impl<K: Ord + Clone> KeyedLock<K> {
    pub(crate) fn new() -> Self {
        Self { held: Mutex::new(BTreeSet::new()), freed: Notify::new() }
    }

    /// Waits until nobody works on any of them. All are taken at once, so that nobody waits for somebody who waits.
    pub(crate) async fn lock(&self, keys: BTreeSet<K>) -> KeyedGuard<'_, K> {
        loop {
            let freed = self.freed.notified();
            tokio::pin!(freed);
            freed.as_mut().enable();
            {
                let mut held = self.held.lock();
                if held.is_disjoint(&keys) {
                    held.extend(keys.iter().cloned());
                    return KeyedGuard { owner: self, keys };
                }
            }
            freed.await;
        }
    }
}

impl<K: Ord> Drop for KeyedGuard<'_, K> {
    fn drop(&mut self) {
        let mut held = self.owner.held.lock();
        held.retain(|key| !self.keys.contains(key));
        drop(held);
        self.owner.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn nobody_works_on_what_another_works_on() {
        let locks = KeyedLock::new();
        let first = locks.lock(BTreeSet::from([1, 2])).await;
        assert!(locks.lock(BTreeSet::from([3])).now_or_never().is_some(), "something else goes on");
        let mut second = Box::pin(locks.lock(BTreeSet::from([2, 4])));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(locks.lock(BTreeSet::from([4])).now_or_never().is_some(), "who waits has taken nothing");
        drop(first);
        let _second = second.await;
        assert!(locks.lock(BTreeSet::from([2])).now_or_never().is_none());
    }
}
