//! A lock on sets of keys. It ensures that a document that is submitted twice concurrently is signed once.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The set of locked keys.
#[derive(Debug)]
pub(crate) struct KeyedLock<K> {
    held: Mutex<BTreeSet<K>>,
    freed: Notify,
}

/// Holds keys locked until it is dropped.
#[derive(Debug)]
pub(crate) struct KeyedGuard<'a, K: Ord> {
    owner: &'a KeyedLock<K>,
    keys: BTreeSet<K>,
}

impl<K: Ord + Clone> KeyedLock<K> {
    pub(crate) fn new() -> Self {
        Self { held: Mutex::new(BTreeSet::new()), freed: Notify::new() }
    }

    /// Waits until all keys are free, then locks them together, which rules out deadlocks.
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
    async fn a_key_has_one_owner_at_a_time() {
        let locks = KeyedLock::new();
        let first = locks.lock(BTreeSet::from([1, 2])).await;
        assert!(locks.lock(BTreeSet::from([3])).now_or_never().is_some(), "other keys stay free");
        let mut second = Box::pin(locks.lock(BTreeSet::from([2, 4])));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(locks.lock(BTreeSet::from([4])).now_or_never().is_some(), "a waiter holds no keys");
        drop(first);
        let _second = second.await;
        assert!(locks.lock(BTreeSet::from([2])).now_or_never().is_none());
    }
}
