//! Fetching the records of entries that a snapshot skipped.
//!
//! The node asks all others for the same range and keeps a record only if f + 1 give the same bytes. It moves past a
//! part of the range when 2f + 1 have answered for it, so that f nodes cannot hide a record by leaving it out. If
//! fewer have that part, f + 1 are enough, provided that they confirm every record that any of them gives.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::sync::watch;
use warifu_archive::{AuditLog as _, is_to_be_kept};
use warifu_core::registry;
use warifu_protocol::canonical::sha256;
use warifu_protocol::retention::{RecordPage, SharedRecord};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{AuditEvent, LogEntry, NodeId, Sha256};

use crate::base::{blocking, clock};
use crate::disk::local::Mark;
use crate::disk::store::quiet_if;
use crate::replicated::adapter::Progress;
use crate::replicated::context::NodeContext;
use crate::replicated::state::EntryEvidence;

/// The pause while there is nothing to fetch, or too few nodes answer.
const IDLE_REST: Duration = Duration::from_secs(1);
/// A page is followed by a rest of its own time divided by this, so the links and disks set the pace.
const WORK_PER_REST: u32 = 4;
/// The longest rest after a page. It limits the fetching to some megabytes a second.
const PAGE_REST_MAX: Duration = Duration::from_millis(200);
/// With more entries than this waiting for the archive, every rest is the longest, so that the archiver can catch up.
/// They are four segments of the default size.
const WAITING_ENTRIES_MAX: u64 = 131_072;
/// The time for one node's page.
const CALL_DEADLINE: Duration = Duration::from_secs(5);

/// Fetches skipped records, and gives records to other nodes.
pub struct Backfill {
    context: NodeContext,
    progress: watch::Receiver<Progress>,
    /// Held while a page is read, so that other nodes can occupy only one thread.
    serving: Arc<tokio::sync::Mutex<()>>,
}

impl Backfill {
    /// Creates the service of a node.
    #[must_use]
    pub fn new(context: NodeContext, progress: watch::Receiver<Progress>) -> Self {
        Self { context, progress, serving: Arc::default() }
    }

    pub async fn run(self: Arc<Self>) {
        let mut changes = self.context.changes();
        loop {
            let rest = self.step().await.unwrap_or_else(|error| {
                tracing::debug!("cannot fetch skipped records: {error:#}");
                Some(IDLE_REST)
            });
            changes.tick(rest.unwrap_or(IDLE_REST), quiet_if(rest.is_none())).await;
        }
    }

    /// Answers another node's request for records.
    pub async fn handle(&self, from: u64, through: u64) -> CeremonyReply {
        if !self.context.gate.is_open() || self.progress.borrow().applied < through {
            return CeremonyReply::NotYet;
        }
        let (local, turn) = (Arc::clone(&self.context.local), Arc::clone(&self.serving).lock_owned().await);
        let read = move || {
            let _turn = turn;
            local.record_page(from, through)
        };
        match blocking::run_behind_signing(read).await {
            Ok(Ok(Some(page))) => CeremonyReply::Records(page),
            Ok(Err(error)) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "cannot read records for another node");
                CeremonyReply::NotYet
            }
            Ok(Ok(None)) | Err(_) => CeremonyReply::NotYet,
        }
    }

    /// Fetches one page of the first range that enough nodes have, and returns the pause before the next; `None` if no
    /// record is missing.
    async fn step(&self) -> anyhow::Result<Option<Duration>> {
        let NodeContext { gate, local, .. } = &self.context;
        if !gate.is_open() {
            return Ok(Some(IDLE_REST));
        }
        let (local, start) = (Arc::clone(local), Instant::now());
        let read =
            move || anyhow::Ok((local.skipped()?, local.positions()?.end.saturating_sub(local.mark(Mark::Archived)?)));
        let (ranges, waiting) = blocking::run(read).await??;
        if ranges.is_empty() {
            return Ok(None);
        }
        for range in ranges {
            if self.fetch(range).await? {
                return Ok(Some(rest_after(start.elapsed(), waiting)));
            }
        }
        Ok(Some(IDLE_REST))
    }

    /// Fetches the first page of a range, and returns whether that succeeded.
    async fn fetch(&self, range: RangeInclusive<u64>) -> anyhow::Result<bool> {
        let NodeContext { identity, current, local, state, .. } = &self.context;
        let (cluster, state) = (current.cluster(), state.clone());
        let others = Vec::from_iter(cluster.node_ids().into_iter().filter(|node| *node != identity.node()));
        let pages = join_all(others.iter().map(|node| self.ask(*node, &range))).await.into_iter().flatten().collect();
        let (liars, from) = (usize::from(cluster.liars), *range.start());
        let judge = move || {
            let Some((through, records)) = agreed(&range, pages, liars, others.len()) else { return Ok(None) };
            let (rule, now, mut writes) = (registry::retention(&state.view()?)?.rule, clock::now(), Vec::new());
            for (SharedRecord { index, bytes, login }, from) in records {
                let LogEntry { command, at, .. } = LogEntry::decode(bytes.as_slice())?;
                let at = login.as_ref().map_or(at, |login| login.at);
                let (entry, kind) = (Sha256::new(sha256(bytes.as_slice())), command.kind().to_owned());
                let evidence = EntryEvidence { record: is_to_be_kept(&command, rule).then_some(bytes), login };
                writes.extend(evidence.into_writes(
                    Some(at),
                    now,
                    AuditEvent::RecordRecovered { index, entry, kind, from },
                ));
            }
            anyhow::Ok(Some((through, writes)))
        };
        let Some((through, writes)) = blocking::run_behind_signing(judge).await?? else { return Ok(false) };
        local.record_recovered(writes, from..=through).await?;
        Ok(true)
    }

    async fn ask(&self, node: NodeId, range: &RangeInclusive<u64>) -> Option<(NodeId, RecordPage)> {
        let call = CeremonyCall::Records { from: *range.start(), through: *range.end() };
        let reply = self.context.ask_peer(node, call, CALL_DEADLINE).await;
        let Ok(CeremonyReply::Records(page)) = reply else { return None };
        Some((node, page))
    }
}

fn rest_after(work: Duration, waiting_entries: u64) -> Duration {
    if waiting_entries > WAITING_ENTRIES_MAX { PAGE_REST_MAX } else { PAGE_REST_MAX.min(work / WORK_PER_REST) }
}

/// A record with the nodes that gave it.
type Vouched = (SharedRecord, Vec<NodeId>);

/// Returns the last index for which enough nodes have answered, and the records up to it on which enough agree.
fn agreed(
    range: &RangeInclusive<u64>,
    mut pages: Vec<(NodeId, RecordPage)>,
    liars: usize,
    asked: usize,
) -> Option<(u64, Vec<Vouched>)> {
    pages.retain(|(_, page)| range.contains(&page.through));
    pages.sort_by_key(|(_, page)| std::cmp::Reverse(page.through));
    let quorum = pages.get(asked.min(2 * liars + 1).checked_sub(1)?);
    let (has_quorum, through) = (quorum.is_some(), quorum.or_else(|| pages.get(liars))?.1.through);
    let mut given = BTreeMap::new();
    for (node, page) in pages {
        for record in page.records.into_iter().filter(|record| (*range.start()..=through).contains(&record.index)) {
            let key = (record.index, sha256(&postcard::to_vec(&record).expect("a record serializes")));
            given.entry(key).or_insert_with(|| (record, BTreeSet::new())).1.insert(node);
        }
    }
    let given = given.into_values().map(|(record, nodes)| (record, Vec::from_iter(nodes)));
    let (records, doubtful): (Vec<Vouched>, Vec<Vouched>) = given.partition(|(_, nodes)| nodes.len() > liars);
    if let Some((first, nodes)) = doubtful.first() {
        if !has_quorum {
            return None;
        }
        tracing::warn!(
            count = doubtful.len(),
            first = first.index,
            ?nodes,
            "too few nodes confirm some skipped records, so this node does not keep them"
        );
    }
    Some((through, records))
}

#[cfg(test)]
mod tests {
    use warifu_protocol::Blob;
    use warifu_testkit::node;

    use super::*;

    /// Judges the pages of nodes 1, 2, … for the indexes 10 to 20, in a cluster of five with f = 1.
    fn judge(pages: &[(u64, &[(u64, u8)])]) -> Option<(u64, Vec<(u64, u8)>)> {
        let record = |&(index, byte): &(u64, u8)| SharedRecord { index, bytes: Blob(vec![byte]), login: None };
        let pages = pages.iter().zip(1..).map(|((through, records), number)| {
            (node(number), RecordPage { records: records.iter().map(record).collect(), through: *through })
        });
        let (through, records) = agreed(&(10..=20), pages.collect(), 1, 4)?;
        Some((through, records.into_iter().map(|(record, _)| (record.index, record.bytes.0[0])).collect()))
    }

    #[test]
    fn a_quick_page_has_a_short_rest_unless_the_archiver_is_behind() {
        let rest = |(millis, waiting)| rest_after(Duration::from_millis(millis), waiting).as_millis();
        assert_eq!([(20, 0), (5000, 0), (20, WAITING_ENTRIES_MAX + 1)].map(rest), [5, 200, 200]);
    }

    #[test]
    fn one_node_can_neither_add_nor_change_nor_hide_a_record() {
        let honest: &[(u64, u8)] = &[(11, 1), (15, 2)];
        let lies: [&[(u64, u8)]; 3] = [&[], &[(11, 9), (15, 2)], &[(12, 9), (12, 9)]];
        for lie in lies {
            assert_eq!(judge(&[(20, lie), (20, honest)]), None);
            assert_eq!(judge(&[(20, lie), (20, honest), (20, honest)]), Some((20, honest.to_vec())));
        }
        assert_eq!(judge(&[(99, honest), (20, honest)]), None, "a page beyond the range does not count");
    }

    #[test]
    fn two_nodes_are_enough_if_they_agree_on_everything() {
        let honest: &[(u64, u8)] = &[(11, 1), (15, 2)];
        assert_eq!(judge(&[(20, honest)]), None);
        assert_eq!(judge(&[(20, honest), (20, honest)]), Some((20, honest.to_vec())));
        assert_eq!(judge(&[(20, &honest[..1]), (20, honest)]), None);
    }

    #[test]
    fn the_range_advances_only_as_far_as_three_nodes_have_answered() {
        let long: &[(u64, u8)] = &[(11, 1), (15, 2)];
        let short = &long[..1];
        assert_eq!(judge(&[(14, short), (20, long), (20, long)]), Some((14, short.to_vec())));
        assert_eq!(judge(&[(10, &[]), (20, long), (20, long), (20, long)]), Some((20, long.to_vec())));
    }
}
