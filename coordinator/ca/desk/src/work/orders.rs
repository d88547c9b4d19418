//! The inbox's orders that a list reads.

use warifu_client::clock::now;
use warifu_protocol::inbox_outline::OutlineQuery;

use super::list::Sources;
use super::reader::Extent;
use super::topic::{Place, Topic};
use crate::inbox::{Inbox, Item};
use crate::orders::OrderError;

/// The inbox's latest changes in which a declined order is looked for. An approval batch finds an older one too.
const RECENT_CHANGES: u64 = 512;

/// The open batches that were not read.
#[derive(Clone, Copy, Default)]
pub(super) struct OtherBatches {
    pub(super) count: u64,
    pub(super) next: Option<Place>,
}

/// Returns open orders, and recent ones that have ended, the oldest first.
pub(super) async fn read(
    inbox: &Inbox,
    extent: Extent,
    query: Option<OutlineQuery>,
) -> Result<(Vec<Item>, OtherBatches), OrderError> {
    // During a rolling upgrade, coordinators and nodes of the release before make no outline.
    let outline = match query {
        Some(query) => inbox.sites().client().outline_inbox(&query).await.ok(),
        None => None,
    };
    let Some(outline) = outline else {
        let (mut items, _) = inbox.list_recent(RECENT_CHANGES).await?;
        items.sort_by_key(|item| item.posted_at);
        return Ok((items, OtherBatches::default()));
    };
    // Places count among the batches that a page does not show anyway, so they hold only within one topic.
    let next = outline.next.filter(|_| matches!(extent, Extent::Only(Topic::Approvals, _)));
    let next = next.and_then(|next| next.try_into().ok()).map(Place::Queue);
    Ok((inbox.list_outlined(&outline).await?, OtherBatches { count: outline.other_batches, next }))
}

impl Sources {
    /// Returns the question for the orders of a page. A list that needs all open orders has none.
    pub(super) fn outline_query(&self, extent: Extent) -> Option<OutlineQuery> {
        let skip = match extent {
            Extent::Only(Topic::Approvals, Some(Place::Queue(skip))) => skip.unsigned_abs(),
            Extent::First | Extent::Only(..) => 0,
            Extent::Whole | Extent::Signatures { .. } => return None,
        };
        let applicants = self.cases.iter().map(|case| case.dossier.status.credential);
        let holders = self.duties.iter().map(|(_, row)| row.history.keys.holder.credential);
        let shown = applicants.chain(holders).chain(self.ca_requests.iter().map(|request| request.credential));
        let query = OutlineQuery { now: now(), shown: shown.collect(), applying: self.other_decided.clone(), skip };
        query.is_within_limits().then_some(query)
    }
}
