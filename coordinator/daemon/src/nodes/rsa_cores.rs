//! The line in which the arithmetic of RSA signatures waits for this machine's cores.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::spawn_blocking;
use warifu_threshold::Suite;

/// Does arithmetic on at most one thread for each core. More would starve the tasks that serve clients and nodes.
///
/// A free core starts at once, and takes as many of the waiting items as fit into its lanes. It never waits for more,
/// so groups form only while all cores are busy.
pub(crate) struct RsaCores<T> {
    /// The oldest is first.
    line: Mutex<VecDeque<Waiting<T>>>,
    /// A core is taken and released only under the lock of the line, so that no item waits beside a free core.
    free: Arc<Semaphore>,
    group_size: fn(Suite, usize) -> usize,
    work: fn(&mut [T]),
}

struct Waiting<T> {
    suite: Suite,
    item: T,
    done: oneshot::Sender<T>,
}

impl<T: Send + 'static> RsaCores<T> {
    /// `work` gets groups of one suite. `group_size` says how many of that suite's waiting items form the next one.
    pub(super) fn new(cores: usize, group_size: fn(Suite, usize) -> usize, work: fn(&mut [T])) -> Arc<Self> {
        Arc::new(Self { line: Mutex::default(), free: Arc::new(Semaphore::new(cores)), group_size, work })
    }

    /// Returns the item when the work on it is done.
    pub(crate) async fn compute(self: &Arc<Self>, suite: Suite, item: T) -> T {
        let (done, result) = oneshot::channel();
        let core = {
            let mut line = self.line.lock();
            line.push_back(Waiting { suite, item, done });
            Arc::clone(&self.free).try_acquire_owned()
        };
        if let Ok(core) = core {
            let cores = Arc::clone(self);
            spawn_blocking(move || cores.serve(core));
        }
        result.await.expect("the arithmetic does not panic")
    }

    /// Works until the line is empty.
    fn serve(&self, core: OwnedSemaphorePermit) {
        loop {
            let mut line = self.line.lock();
            let Some(suite) = line.front().map(|oldest| oldest.suite) else { return drop(core) };
            let size = (self.group_size)(suite, line.iter().filter(|waiting| waiting.suite == suite).count());
            let (mut items, mut senders) = (Vec::new(), Vec::new());
            for waiting in std::mem::take(&mut *line) {
                if waiting.suite == suite && items.len() < size {
                    items.push(waiting.item);
                    senders.push(waiting.done);
                } else {
                    line.push_back(waiting);
                }
            }
            drop(line);
            (self.work)(&mut items);
            for (done, item) in senders.into_iter().zip(items) {
                // The receiver is gone if its signature was given up.
                drop(done.send(item));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures::FutureExt as _;
    use futures::future::join_all;

    use super::*;

    const SHORT: Suite = Suite::RSA[0];
    const LONG: Suite = Suite::RSA[1];

    #[derive(Default)]
    struct Item {
        number: usize,
        /// The numbers of the items that it was computed with.
        group: Vec<usize>,
        /// Reports that its work has begun, which then lasts until the other channel is closed.
        pause: Option<(oneshot::Sender<()>, mpsc::Receiver<()>)>,
    }

    /// One core with four lanes, which pay from three items on.
    fn one_core() -> Arc<RsaCores<Item>> {
        let work = |items: &mut [Item]| {
            let group = Vec::from_iter(items.iter().map(|item| item.number));
            for item in items {
                item.group.clone_from(&group);
                if let Some((begun, end)) = item.pause.take() {
                    begun.send(()).expect("the test waits");
                    end.recv().expect_err("nothing is sent");
                }
            }
        };
        RsaCores::new(1, |_, waiting| if waiting >= 3 { waiting.min(4) } else { 1 }, work)
    }

    #[tokio::test]
    async fn lone_item_waits_for_no_other() {
        let cores = one_core();
        for number in 0..100 {
            assert_eq!(cores.compute(SHORT, Item { number, ..Item::default() }).await.group, [number]);
        }
    }

    #[tokio::test]
    async fn items_that_wait_are_taken_together_by_suite() {
        let cores = one_core();
        let ((begun, has_begun), (end, ended)) = (oneshot::channel(), mpsc::channel());
        // Its caller gives up at once, which must strand none of the others.
        assert!(cores.compute(SHORT, Item { pause: Some((begun, ended)), ..Item::default() }).now_or_never().is_none());
        has_begun.await.expect("the core is busy");

        let suites = [SHORT, LONG, SHORT, SHORT, LONG, SHORT, SHORT, LONG, SHORT];
        let mut all =
            join_all((1..).zip(suites).map(|(number, suite)| cores.compute(suite, Item { number, ..Item::default() })));
        assert!((&mut all).now_or_never().is_none());
        drop(end);

        let (short, long) = (&[1, 3, 4, 6][..], &[2, 5, 8][..]);
        let groups = Vec::from_iter(all.await.into_iter().map(|item| item.group));
        assert_eq!(groups, [short, long, short, short, long, short, &[7], long, &[9]]);
    }
}
