//! Caches the active CRLs for status reports. Signing does not use this cache, because the nodes check CRLs themselves.

use std::sync::Arc;

use tokio::time::{Instant, timeout};
use warifu_protocol::limits::CRLS_PER_REPLY_MAX;
use warifu_protocol::wire::{CrlDetails, Read};

use super::Nodes;
use crate::limits::{CRLS_EVERY, CRLS_EVERY_STALE, CRLS_LOOKED_AT_EVERY};
use crate::readiness::{Local, Probe};

/// Reads the CRLs after the log has advanced. It does so rarely while all are fresh, since their expiry can be computed
/// here.
pub(super) async fn keep_crls(nodes: Arc<Nodes>) {
    // The position of the log and the time of the last reading.
    let mut last: Option<(u64, Instant)> = None;
    let mut is_brought = false;
    loop {
        let applied = nodes.applied();
        let is_due = last.is_none_or(|(before, at)| {
            let pause = || if nodes.readiness(&Local::default()).lacks_crls { CRLS_EVERY_STALE } else { CRLS_EVERY };
            before != applied && (is_brought || at.elapsed() >= pause())
        });
        if is_due && let Some(crls) = nodes.read_crls().await {
            *nodes.crls.lock() = Some(crls);
            last = Some((applied, Instant::now()));
            is_brought = false;
        }
        is_brought |= timeout(CRLS_LOOKED_AT_EVERY, nodes.crls_brought.notified()).await.is_ok();
    }
}

impl Nodes {
    async fn read_crls(&self) -> Option<Vec<CrlDetails>> {
        let mut all = Vec::<CrlDetails>::new();
        loop {
            let page: Vec<CrlDetails> = self.read(Read::CrlsAfter(all.last().map(|crl| crl.place))).await.ok()??;
            let is_last = page.len() < CRLS_PER_REPLY_MAX;
            all.extend(page);
            if is_last {
                return Some(all);
            }
        }
    }

    /// Returns the highest log index that any node reports as applied.
    fn applied(&self) -> u64 {
        self.probes.lock().values().filter_map(Probe::status).map(|status| status.applied).max().unwrap_or(0)
    }
}
