//! Reads of a dealing's progress. The requests for its keys share them, because each read carries all its keys.

use std::sync::Arc;

use moka::policy::EvictionPolicy;
use moka::sync::Cache;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};
use warifu_api::Problem;
use warifu_protocol::limits::DEALINGS_OPEN_MAX;
use warifu_protocol::{DealingView, OrderId};

use crate::limits::PACKET_PAUSE;

/// The start of a read, and its result.
type LatestRead = Option<(Instant, Result<Arc<DealingView>, Problem>)>;

/// The latest read of each dealing.
pub(crate) struct DealingReads(Cache<OrderId, Arc<Mutex<LatestRead>>>);

impl DealingReads {
    pub(super) fn new() -> Self {
        Self(Cache::builder().max_capacity(2 * DEALINGS_OPEN_MAX as u64).eviction_policy(EvictionPolicy::lru()).build())
    }

    /// Returns the result of a read that begins after this call. Reads are [`PACKET_PAUSE`] apart.
    pub(crate) async fn next(
        &self,
        order: OrderId,
        read: impl Future<Output = Result<DealingView, Problem>>,
    ) -> Result<Arc<DealingView>, Problem> {
        let (called, shared) = (Instant::now(), self.0.get_with(order, Arc::default));
        let mut latest = shared.lock().await;
        match &*latest {
            Some((begun, view)) if *begun > called => return view.clone(),
            Some((begun, _)) => sleep_until(*begun + PACKET_PAUSE).await,
            None => {}
        }
        latest.insert((Instant::now(), read.await.map(Arc::new))).1.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::future::join_all;
    use warifu_api::ProblemCode;
    use warifu_protocol::Fault;

    use super::*;

    #[tokio::test]
    async fn only_waiting_requests_share_a_read() {
        let (reads, count) = (DealingReads::new(), Cell::new(0));
        let next = || {
            reads.next(OrderId::new([1; _]), async {
                count.update(|count| count + 1);
                tokio::task::yield_now().await;
                Err(Problem::of(503, ProblemCode::PacketPending, Fault::Node, "later"))
            })
        };
        join_all((0..16).map(|_| next())).await;
        assert_eq!(count.get(), 2, "the first read began before the other requests came");
        assert!(next().await.is_err());
        assert_eq!(count.get(), 3);
    }
}
