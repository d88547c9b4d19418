//! Batching of appends: commands that reach the leader during an append are appended together.
//!
//! Raft applies whatever one step of the commit index covers, and each such step costs every site two durable writes.
//! Commands that are appended one by one commit one by one, however many wait.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;

/// The maximum time that commands wait for earlier ones. An entry that is slow to commit or to apply keeps no stop out
/// of the log for longer.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// The commands that wait to be appended: at most one item for each request that the transport admits.
pub(super) struct AppendQueue<T> {
    waiting: Mutex<Vec<T>>,
    /// Held while a batch is being logged.
    turn: tokio::sync::Mutex<()>,
}

impl<T: Send + 'static> AppendQueue<T> {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self { waiting: Mutex::default(), turn: tokio::sync::Mutex::default() })
    }

    /// Queues an item. The `append` of a batch's first item gets the whole batch, in a task of its own: the others do not
    /// depend on that caller staying.
    pub(super) fn push<F>(self: &Arc<Self>, item: T, append: impl FnOnce(Vec<T>) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send,
    {
        let mut waiting = self.waiting.lock();
        waiting.push(item);
        if waiting.len() == 1 {
            let queue = Arc::clone(self);
            tokio::spawn(async move {
                let _turn = timeout(WAIT_MAX, queue.turn.lock()).await;
                let batch = std::mem::take(&mut *queue.waiting.lock());
                append(batch).await;
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test]
    async fn queued_items_are_batched_after_bounded_wait() {
        let (queue, (sender, mut batches)) = (AppendQueue::new(), mpsc::unbounded_channel());
        let push = |item: u8| {
            let sender = sender.clone();
            queue.push(item, async move |batch| {
                sender.send(batch).expect("the test listens");
                std::future::pending().await
            });
        };
        push(1);
        assert_eq!(batches.recv().await, Some(vec![1]));
        let since = Instant::now();
        [2, 3, 4].into_iter().for_each(push);
        assert_eq!(timeout(Duration::from_secs(60), batches.recv()).await, Ok(Some(vec![2, 3, 4])));
        assert!(since.elapsed() >= WAIT_MAX, "they waited for the first");
    }
}
