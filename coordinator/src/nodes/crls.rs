//! Keeps the active CRLs known, for what is said of the cluster. Signing needs nothing of it: nodes look for
//! themselves.

use std::sync::Arc;

use tokio::time::{Instant, timeout};
use warifu_protocol::wire::{Read, View};

use super::{Nodes, Probe};
use crate::limits::{CRLS_EVERY, CRLS_EVERY_STALE, CRLS_LOOKED_AT_EVERY};
use crate::readiness::Local;

/// Reads them when the log has gone on: seldom while all are fresh, since how they grow old is known here.
pub(super) async fn keep_crls(nodes: Arc<Nodes>) {
    // The position of the log and the time of the last reading.
    let mut last: Option<(u64, Instant)> = None;
    let mut is_brought = false;
    loop {
        let applied = nodes.applied();
        let is_due = last.is_none_or(|(before, at)| {
            let pause = if nodes.readiness(&Local::default()).lacks_crls { CRLS_EVERY_STALE } else { CRLS_EVERY };
            before != applied && (is_brought || at.elapsed() >= pause)
        });
        if is_due && let Ok(Some(View::Crls(crls))) = nodes.read(&Read::Crls).await {
            *nodes.crls.lock() = Some(crls);
            last = Some((applied, Instant::now()));
            is_brought = false;
        }
        is_brought |= timeout(CRLS_LOOKED_AT_EVERY, nodes.crls_brought.notified()).await.is_ok();
    }
}

impl Nodes {
    /// The last log entry that any node says to have applied.
    fn applied(&self) -> u64 {
        self.probes.lock().values().filter_map(Probe::status).map(|status| status.applied).max().unwrap_or(0)
    }
}
