//! Fetches all pages of a search, and verifies their rows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use warifu_core::audit::verify_inclusion;
use warifu_pages::{Text, text};
use warifu_protocol::audit_query::{
    AuditCall, AuditReply, Cursor, Filter, Gap, Labels, PAGE_ROWS_MAX, Page, Record, Records, Row, kind_of,
};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{CRL_BYTES_MAX, CRL_SET_PIECE_BYTES};
use warifu_protocol::{AuditEntry, Blob, Command, CrlSet, LogEntry, LogId, NodeId, Order, Sha256, UnixMillis};

use super::auditor::Auditor;
use super::coverage::{Coverage, Tally};
use super::error::AuditError;
use crate::progress::{Activity, Progress, Silent};

/// Empty pages of one log, after which it counts as not heard. Ten years without a match take a handful.
const EMPTY_PAGES_MAX: usize = 1_000;
/// Pages that are requested again because the index is behind. Each request gives the node two seconds to catch up.
const CATCH_UPS_MAX: usize = 5;
/// The longest search of a running cluster. A year of a nation's orders takes minutes.
const SEARCH_DEADLINE: Duration = Duration::from_secs(12 * 60 * 60);
/// The last f nodes of a search get twice the time that the others took, and this much more.
const STRAGGLER_GRACE: Duration = Duration::from_secs(45);
/// Pieces of the largest CRL.
const CRL_PIECES_MAX: usize = (CRL_BYTES_MAX as usize).div_ceil(CRL_SET_PIECE_BYTES);

/// The entries that match a filter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Found {
    /// The entries of all logs, by time.
    pub entries: Vec<FoundEntry>,
    pub coverage: Coverage,
    /// Set if a log has reached the limit: entries from this time on may be missing.
    pub cut_at: Option<UnixMillis>,
    /// The holder, facility and kinds of the filter that occur in no log.
    pub unknown: Vec<String>,
}

/// An entry whose inclusion proof and record were verified.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FoundEntry {
    pub log: LogId,
    pub position: u64,
    /// The entry as it is hashed.
    pub bytes: Blob,
    pub entry: AuditEntry,
    pub labels: Labels,
    pub record: Record,
}

/// Returns the Raft entry that came with an audit entry.
pub(super) fn kept(found: &FoundEntry) -> Option<LogEntry> {
    match &found.record {
        Record::Kept(bytes) => LogEntry::decode(bytes.as_slice()).ok(),
        Record::NotAsked | Record::Missing { .. } => None,
    }
}

/// Returns the order that came with an audit entry.
pub(super) fn kept_order(found: &FoundEntry) -> Option<Order> {
    if let Command::Order(order) = kept(found)?.command { Some(order) } else { None }
}

pub(super) fn of_kinds(kinds: &[&str]) -> Filter {
    Filter { kinds: kinds.iter().map(|kind| (*kind).to_owned()).collect(), ..Filter::default() }
}

/// The progress of one log.
#[derive(Default)]
struct Reading {
    next: Option<Cursor>,
    rows: usize,
    empty_pages: usize,
    catch_ups: usize,
}

/// A search in progress.
pub(super) struct Paging<'a> {
    filter: &'a Filter,
    limit: usize,
    logs: BTreeMap<LogId, Reading>,
    pub(super) tally: Tally,
    pub(super) entries: Vec<FoundEntry>,
    unknown: Option<Vec<String>>,
    /// The time from the start at which unfinished logs are given up.
    deadline: Duration,
}

impl<'a> Paging<'a> {
    pub(super) fn new(filter: &'a Filter, limit: usize) -> Self {
        Self {
            filter,
            limit,
            logs: BTreeMap::new(),
            tally: Tally::default(),
            entries: Vec::new(),
            unknown: None,
            deadline: SEARCH_DEADLINE,
        }
    }

    /// Returns the logs that have more rows to give.
    pub(super) fn pending(&self) -> Vec<(LogId, Cursor)> {
        let open = self.logs.iter().filter(|(_, reading)| reading.rows < self.limit);
        open.filter_map(|(log, reading)| Some((*log, reading.next?))).collect()
    }

    /// Takes a page. A log whose page is wrong counts as not heard.
    pub(super) fn take(&mut self, page: Page) {
        let log = page.state.log;
        if let Err(reason) = self.try_take(page) {
            self.fail(log, reason);
        }
    }

    /// Counts the unfinished logs as not heard once their time is up, so that `liars` nodes cannot prolong a search.
    pub(super) fn give_up_late(&mut self, elapsed: Duration, liars: usize) {
        let pending = self.pending();
        let nodes: BTreeSet<NodeId> = pending.iter().map(|(log, _)| log.node).collect();
        if nodes.len() <= liars {
            self.deadline = self.deadline.min(elapsed * 2 + STRAGGLER_GRACE);
        }
        if elapsed >= self.deadline {
            for (log, _) in pending {
                self.fail(log, format!("its search did not end within {} s; narrow the period", elapsed.as_secs()));
            }
        }
    }

    fn fail(&mut self, log: LogId, reason: String) {
        self.logs.remove(&log);
        self.tally.fail(log, reason);
    }

    fn try_take(&mut self, Page { state, rows, next, unknown }: Page) -> Result<(), String> {
        let reading = self.logs.entry(state.log).or_default();
        let asked = reading.next.unwrap_or_default();
        if reading.catch_ups < CATCH_UPS_MAX && state.gaps.iter().any(|gap| matches!(gap, Gap::Behind { .. })) {
            (reading.catch_ups, reading.next) = (reading.catch_ups + 1, Some(asked));
            return Ok(());
        }
        reading.empty_pages += usize::from(rows.is_empty());
        if reading.empty_pages > EMPTY_PAGES_MAX {
            return Err("its search does not end; narrow the period".to_owned());
        }
        let (mut earliest, mut entries) = (asked, Vec::new());
        reading.next = next;
        for row in rows {
            let found = verified(self.filter, state.log, (state.checkpoint.size, state.checkpoint.root), row)?;
            let place = Cursor { at: found.entry.at, position: found.position };
            if place < earliest {
                return Err(format!("its entry {} is repeated or out of order", place.position));
            }
            if reading.rows + entries.len() == self.limit {
                reading.next = Some(place);
                break;
            }
            earliest = Cursor { position: place.position + 1, ..place };
            entries.push(found);
        }
        if reading.next.is_some_and(|next| next < earliest) {
            return Err("its pages are out of order".to_owned());
        }
        reading.rows += entries.len();
        self.entries.append(&mut entries);
        self.unknown.get_or_insert_with(|| unknown.clone()).retain(|name| unknown.contains(name));
        self.tally.add(state);
        Ok(())
    }
}

fn verified(filter: &Filter, log: LogId, (size, root): (u64, Sha256), row: Row) -> Result<FoundEntry, String> {
    let Row { position, entry: bytes, proof, labels, record } = row;
    let wrong = |what: &str| format!("its entry {position} {what}");
    verify_inclusion(&proof, size, root, position, bytes.as_slice()).map_err(|_| wrong("is not in its own log"))?;
    let entry: AuditEntry = postcard::from_bytes(bytes.as_slice()).map_err(|_| wrong("is of a later version"))?;
    let is_in_period = filter.from.is_none_or(|from| from <= entry.at) && filter.to.is_none_or(|to| entry.at < to);
    if !is_in_period || !(filter.kinds.is_empty() || filter.kinds.iter().any(|kind| kind == kind_of(&entry.event))) {
        return Err(wrong("does not match the search"));
    }
    if let Record::Kept(kept) = &record
        && entry.event.record().is_none_or(|(_, hash)| *hash.as_bytes() != sha256(kept.as_slice()))
    {
        return Err(wrong("comes with another record than it names"));
    }
    Ok(FoundEntry { log, position, bytes, entry, labels, record })
}

impl Auditor {
    /// Returns the matching entries of every log, up to `limit` from each.
    pub async fn entries(
        &self,
        filter: &Filter,
        records: Records,
        limit: usize,
        progress: &dyn Progress,
    ) -> Result<Found, AuditError> {
        self.entries_of(&[], filter, records, limit, progress).await
    }

    /// Returns the CRL with this hash from the first node that has all its pieces. A login names an OCSP answer in the same
    /// way, so this finds those too.
    pub async fn crl_or_answer(&self, hash: Sha256) -> Result<Option<Vec<u8>>, AuditError> {
        let filter = Filter { crl: Some(hash), ..Filter::default() };
        let first = self.entries(&filter, Records::Omit, 1, &Silent).await?.entries;
        let mut holding = Vec::from_iter(first.iter().map(|found| found.log.node));
        holding.dedup();
        for node in holding {
            // Most CRLs fit one piece, which is uploaded again with every set that has the CRL.
            for limit in [1, CRL_PIECES_MAX] {
                let Ok(found) = self.entries_of(&[node], &filter, Records::Include, limit, &Silent).await else {
                    break;
                };
                if let Some(crl) = assemble_crl(&found.entries, hash).or_else(|| find_answer(&found.entries, hash)) {
                    return Ok(Some(crl));
                }
            }
        }
        Ok(None)
    }

    async fn entries_of(
        &self,
        nodes: &[NodeId],
        filter: &Filter,
        records: Records,
        limit: usize,
        progress: &dyn Progress,
    ) -> Result<Found, AuditError> {
        if filter.from.zip(filter.to).is_some_and(|(from, to)| from >= to) {
            return Err(AuditError::EmptyPeriod);
        }
        let activity = Activity::start(progress, &text!("監査ログを検索しています", "searching the audit logs"));
        let (mut paging, mut after, mut nodes) = (Paging::new(filter, limit.max(1)), Vec::new(), nodes.to_vec());
        let limit = u32::try_from(limit).unwrap_or(u32::MAX).clamp(1, PAGE_ROWS_MAX);
        let start = Instant::now();
        loop {
            let call = AuditCall::Search { filter: filter.clone(), records, limit, after: after.clone() };
            let mut unanswered: BTreeSet<LogId> = after.iter().map(|(log, _)| *log).collect();
            let (heard, unheard) = match self.call(&call, &nodes).await {
                Ok(answers) => {
                    let answers = answers
                        .filter_map(|reply| if let AuditReply::Pages(pages) = reply { Some(pages) } else { None });
                    (answers.heard, answers.unheard)
                }
                Err(AuditError::NobodyHeard(unheard)) if !after.is_empty() => (Vec::new(), unheard),
                Err(error) => return Err(error),
            };
            let mut taken = BTreeSet::new();
            for (node, pages) in heard {
                for page in pages {
                    let log = page.state.log;
                    if self.is_log_of(node, log) && (after.is_empty() || unanswered.remove(&log)) && taken.insert(log) {
                        paging.take(page);
                    }
                }
            }
            if after.is_empty() {
                unanswered.extend(unheard.iter().map(|(node, _)| self.cluster().log_of(*node)));
            }
            for log in unanswered {
                let reason = unheard.iter().find(|(node, _)| *node == log.node).map(|(_, reason)| reason.clone());
                paging.fail(log, reason.unwrap_or_else(|| "it did not continue its answer".to_owned()));
            }
            if self.is_live() {
                paging.give_up_late(start.elapsed(), usize::from(self.cluster().liars));
            }
            after = paging.pending();
            if after.is_empty() {
                break;
            }
            nodes = after.iter().map(|(log, _)| log.node).collect();
            nodes.dedup();
            activity.update(&Text::new(
                "監査ログを検索しています",
                format!("searching the audit logs: {} entries", paging.entries.len()),
            ));
        }
        let Paging { logs, tally, mut entries, unknown, .. } = paging;
        entries.sort_by_key(|found| (found.entry.at, found.log, found.position));
        let cut_at = logs.values().filter_map(|reading| reading.next).map(|next| next.at).min();
        Ok(Found { entries, coverage: self.coverage(tally, filter.from), cut_at, unknown: unknown.unwrap_or_default() })
    }
}

/// Joins the pieces of each upload, and picks the CRL with this hash.
fn assemble_crl(entries: &[FoundEntry], hash: Sha256) -> Option<Vec<u8>> {
    let mut uploads = BTreeMap::<_, BTreeMap<u32, Vec<u8>>>::new();
    for entry in entries.iter().filter_map(kept) {
        if let Command::CrlChunk { order, index, bytes } = entry.command {
            uploads.entry(order).or_default().insert(index, bytes.0);
        }
    }
    uploads.into_values().find_map(|pieces| {
        let bytes = pieces.into_values().collect::<Vec<_>>().concat();
        CrlSet::objects(&bytes)?.into_iter().find(|crl| sha256(crl) == *hash.as_bytes()).map(<[u8]>::to_vec)
    })
}

/// Picks the OCSP answer with this hash from the records that brought answers.
fn find_answer(entries: &[FoundEntry], hash: Sha256) -> Option<Vec<u8>> {
    let mut answers = entries.iter().filter_map(kept).filter_map(|entry| match entry.command {
        Command::SessionOpened(opening) => opening.ocsp,
        Command::CardStatus(brought) => Some(brought.answer),
        _ => None,
    });
    answers.find(|answer| sha256(answer.as_slice()) == *hash.as_bytes()).map(|answer| answer.0)
}
