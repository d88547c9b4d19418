//! Caches the active CRLs for status reports. Signing does not use this cache, because the nodes check CRLs themselves.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::time::{Instant, timeout};
use warifu_api::ActiveCrl;
use warifu_protocol::limits::{CRLS_MAX, CRLS_PER_REPLY_MAX};
use warifu_protocol::wire::{CrlDetails, CrlPlace, Read, View};

use super::Nodes;
use crate::clock::wall_now;
use crate::limits::{CRLS_EVERY, CRLS_EVERY_STALE, CRLS_LOOKED_AT_EVERY};
use crate::readiness::{Local, Probe};

/// The pages that [`CRLS_MAX`] CRLs fill, and the short one that ends them.
const PAGES_MAX: usize = CRLS_MAX as usize / CRLS_PER_REPLY_MAX + 1;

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
    async fn read_crls(&self) -> Option<Vec<ActiveCrl>> {
        let all = all_pages(|after| async move { self.read(Read::CrlsAfter(after)).await.ok()? }).await?;
        Some(self.with_needs(all).await)
    }

    /// Marks the stale CRLs that cards need. If the nodes do not say which, the marks of the last reading stay.
    pub(crate) async fn with_needs(&self, crls: Vec<CrlDetails>) -> Vec<ActiveCrl> {
        let (cluster, now) = (self.cluster(), wall_now());
        let is_stale =
            |crl: &CrlDetails| cluster.policy.crl_fresh_until(crl.view.this_update, crl.view.next_update) < now;
        let needed = if crls.iter().any(is_stale) { self.read_needed().await } else { Some(BTreeSet::new()) };
        let before = BTreeSet::from_iter(
            self.crls.lock().iter().flatten().filter(|crl| crl.needed).map(|crl| (crl.issuer_key, crl.hash)),
        );
        let marked = |crl: CrlDetails| {
            let was_needed = || before.contains(&(crl.place.0, crl.hash));
            let is_needed = needed.as_ref().map_or_else(was_needed, |needed| needed.contains(&crl.place));
            ActiveCrl::new(crl, is_needed)
        };
        crls.into_iter().map(marked).collect()
    }

    async fn read_needed(&self) -> Option<BTreeSet<CrlPlace>> {
        let able = self.cluster().node_ids().into_iter().filter(|node| self.speaks_newest(*node)).count();
        if able < self.facts.honest_quorum() {
            return None;
        }
        match self.read_changing(Read::CrlsNeeded).await.ok()?? {
            View::CrlsNeeded(places) => Some(places.into_iter().collect()),
            _ => None,
        }
    }

    /// Returns the highest log index that any node reports as applied.
    fn applied(&self) -> u64 {
        self.probes.lock().values().filter_map(Probe::status).map(|status| status.applied).max().unwrap_or(0)
    }
}

/// Returns `None` if a page cannot be read, or if the pages do not end where they must.
async fn all_pages<F: Future<Output = Option<Vec<CrlDetails>>>>(
    page_after: impl Fn(Option<CrlPlace>) -> F,
) -> Option<Vec<CrlDetails>> {
    let mut all = Vec::<CrlDetails>::new();
    for _ in 0..PAGES_MAX {
        let page = page_after(all.last().map(|crl| crl.place)).await?;
        let is_last = page.len() < CRLS_PER_REPLY_MAX;
        all.extend(page);
        if is_last {
            return Some(all);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use warifu_protocol::wire::CrlView;
    use warifu_protocol::{Sha256, SpkiHash};
    use warifu_testkit::NOW;

    use super::*;

    #[tokio::test]
    async fn reading_of_crls_takes_a_full_state_and_no_more() {
        let hash = Sha256::new([1; 32]);
        let view =
            CrlView { issuer: String::new(), number: String::new(), this_update: NOW, next_update: NOW, revoked: 0 };
        let crl = CrlDetails { place: (SpkiHash::new([2; 32]), hash), view, hash, points: Vec::new() };
        for (stored, read) in [(0, Some(0)), (CRLS_MAX as usize, Some(CRLS_MAX as usize)), (usize::MAX, None)] {
            let left = Cell::new(stored);
            let page = |_| {
                let count = left.get().min(CRLS_PER_REPLY_MAX);
                left.set(left.get() - count);
                ready(Some(vec![crl.clone(); count]))
            };
            assert_eq!(all_pages(page).await.map(|all| all.len()), read);
        }
    }
}
