//! The leader proposes the inbox's complete orders, so that none depends on its last approver's connection.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use warifu_core::registry::{StateStoreError, inbox_revision, next_to_submit};
use warifu_protocol::Command;
use warifu_protocol::printable::error_chain;

use crate::base::blocking;
use crate::base::clock;
use crate::disk::store::{QUIET_MAX, StoreChanges};
use crate::replicated::state::{StateDatabase, StateView};
use crate::services::order::OrderService;

/// The interval at which the leader checks whether the inbox has changed.
const TICK: Duration = Duration::from_millis(200);
/// The interval at which blocked orders are tried again while the inbox does not change.
const RETRY: Duration = Duration::from_secs(10);
/// Up to this many blocked orders are tried again in every pass. More would delay the orders behind them.
const BLOCKED_FEW: usize = 64;
/// The interval at which more blocked orders than that are tried again.
const RETRY_MANY: Duration = Duration::from_secs(60);

pub(crate) async fn run(orders: Arc<OrderService>, state: StateDatabase, mut changes: StoreChanges) {
    let mut last_pass: Option<(u64, Instant)> = None;
    let (mut blocked, mut all_tried_at) = (BTreeSet::new(), Instant::now());
    loop {
        let quiet = match last_pass {
            Some((_, at)) if orders.leads() => RETRY.saturating_sub(at.elapsed()),
            // A follower that is elected applies an entry. A leader that regains its majority need not.
            None if orders.follows() => QUIET_MAX,
            Some(_) | None => Duration::ZERO,
        };
        changes.tick(TICK, quiet).await;
        if !orders.leads() {
            last_pass = None;
            continue;
        }
        let Some(revision) = read(&state, inbox_revision).await else {
            tokio::time::sleep(RETRY).await;
            continue;
        };
        if last_pass.is_none_or(|(seen, at)| seen != revision || at.elapsed() >= RETRY) {
            let tries_all = blocked.len() <= BLOCKED_FEW || all_tried_at.elapsed() >= RETRY_MANY;
            if tries_all {
                blocked.clear();
            }
            submit_all(&orders, &state, &mut blocked).await;
            if tries_all {
                all_tried_at = Instant::now();
            }
            last_pass = Some((revision, Instant::now()));
        }
    }
}

/// Proposes the orders one by one, because each may depend on those before it.
async fn submit_all(orders: &Arc<OrderService>, state: &StateDatabase, blocked: &mut BTreeSet<u64>) {
    let mut from = 0;
    while orders.leads() {
        let mut known = std::mem::take(blocked);
        let found =
            read(state, move |view| next_to_submit(view, from, clock::now(), &mut known).map(|next| (next, known)));
        let Some((next, known)) = found.await else { return };
        *blocked = known;
        let Some((place, order)) = next else { return };
        from = place + 1;
        // Waiting for silent nodes in every pass would hold up the orders behind it.
        if orders.expected_veto(&order).is_some() {
            continue;
        }
        // The inbox shows the outcome, and the next pass repeats a proposal that was lost.
        orders.propose(Command::Order(order)).await;
    }
}

async fn read<T: Send + 'static>(
    state: &StateDatabase,
    look: impl FnOnce(&StateView) -> Result<T, StateStoreError> + Send + 'static,
) -> Option<T> {
    let state = state.clone();
    let found = blocking::run(move || {
        look(&state.view().map_err(|error| error_chain(&error))?).map_err(|error| error_chain(&error))
    });
    found.await.ok()?.inspect_err(|reason| tracing::error!(reason, "cannot read the inbox")).ok()
}
