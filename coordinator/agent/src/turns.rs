//! One at a time: a document that is handed in twice at once is signed once.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// What is being worked on.
#[derive(Debug)]
pub(crate) struct Turns<K> {
    taken: Mutex<BTreeSet<K>>,
    freed: Notify,
}

/// The right to work on some things, until it is dropped.
#[derive(Debug)]
pub(crate) struct Turn<'a, K: Ord> {
    turns: &'a Turns<K>,
    mine: BTreeSet<K>,
}

impl<K: Ord + Clone> Turns<K> {
    pub(crate) fn new() -> Self {
        Self { taken: Mutex::new(BTreeSet::new()), freed: Notify::new() }
    }

    /// Waits until nobody works on any of them. All are taken at once, so that nobody waits for somebody who waits.
    pub(crate) async fn take(&self, mine: BTreeSet<K>) -> Turn<'_, K> {
        loop {
            let freed = self.freed.notified();
            tokio::pin!(freed);
            freed.as_mut().enable();
            {
                let mut taken = self.taken.lock();
                if taken.is_disjoint(&mine) {
                    taken.extend(mine.iter().cloned());
                    return Turn { turns: self, mine };
                }
            }
            freed.await;
        }
    }
}

impl<K: Ord> Drop for Turn<'_, K> {
    fn drop(&mut self) {
        let mut taken = self.turns.taken.lock();
        taken.retain(|key| !self.mine.contains(key));
        drop(taken);
        self.turns.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn nobody_works_on_what_another_works_on() {
        let turns = Turns::new();
        let first = turns.take(BTreeSet::from([1, 2])).await;
        assert!(turns.take(BTreeSet::from([3])).now_or_never().is_some(), "something else goes on");
        let mut second = Box::pin(turns.take(BTreeSet::from([2, 4])));
        assert!(second.as_mut().now_or_never().is_none());
        assert!(turns.take(BTreeSet::from([4])).now_or_never().is_some(), "who waits has taken nothing");
        drop(first);
        let _second = second.await;
        assert!(turns.take(BTreeSet::from([2])).now_or_never().is_none());
    }
}
