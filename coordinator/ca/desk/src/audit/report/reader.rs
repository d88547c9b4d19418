//! Searches for one report, with a record of everything that their answers lack.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use warifu_protocol::audit_query::{Filter, Gap, Labels, Record, Records};
use warifu_protocol::{LogEntry, NodeId};
use warifu_report::facts::{Holder, LogGap};
use warifu_report::{Period, japan_time};

use crate::audit::{AuditError, Auditor, Coverage, FoundEntry};
use crate::progress::Silent;

/// Entries of one kind that are read from each log: a year's bindings of a national cluster. Beyond it, the report says
/// where it stopped.
const ENTRIES_MAX: usize = 200_000;
/// Reasons that are kept for one node. A node that fails repeats itself in every search.
const REASONS_MAX: usize = 3;
/// Characters of a text from a node that enter the report.
const TEXT_CHARACTERS_MAX: usize = 400;

pub(super) struct Reader<'a> {
    pub(super) auditor: &'a Auditor,
    pub(super) period: Period,
    gaps: Mutex<BTreeMap<Option<NodeId>, Vec<String>>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(auditor: &'a Auditor, period: Period) -> Self {
        Self { auditor, period, gaps: Mutex::default() }
    }

    /// Returns the period's entries of these kinds.
    pub(super) async fn in_period(&self, kinds: &[&str]) -> Result<Vec<FoundEntry>, AuditError> {
        let filter = Filter { from: Some(self.period.from), to: Some(self.period.to), ..of_kinds(kinds) };
        let found = self.auditor.entries(&filter, Records::Omit, ENTRIES_MAX, &Silent).await?;
        self.note_period(&found.coverage);
        if let Some(at) = found.cut_at {
            let (kinds, at) = (kinds.join(", "), japan_time(at));
            self.note(None, &format!("too many entries ({kinds}): none after {at} was read; choose a shorter period"));
        }
        Ok(found.entries)
    }

    /// Returns entries that may lie outside the period, where logs may have ended or left the cluster. Reaching `limit`
    /// is no gap.
    pub(super) async fn look_up(
        &self,
        filter: &Filter,
        records: Records,
        limit: Option<usize>,
    ) -> Result<Vec<FoundEntry>, AuditError> {
        let found = self.auditor.entries(filter, records, limit.unwrap_or(ENTRIES_MAX), &Silent).await?;
        let cluster = self.auditor.cluster();
        for unheard in &found.coverage.unheard {
            let node = unheard.log.node;
            if cluster.node(node).is_some() && cluster.log_of(node) == unheard.log {
                self.note(Some(node), &unheard.reason);
            }
        }
        self.note_heard(&found.coverage, |gap| matches!(gap, Gap::Behind { .. }));
        if found.cut_at.is_some() && limit.is_none() {
            self.note(None, &format!("too many entries ({filter}); choose a shorter period"));
        }
        Ok(found.entries)
    }

    /// Records what an answer about the period lacks.
    pub(super) fn note_period(&self, coverage: &Coverage) {
        for unheard in &coverage.unheard {
            self.note(Some(unheard.log.node), &unheard.reason);
        }
        // A criterion that needs a missing record says so itself.
        self.note_heard(coverage, |gap| *gap != Gap::RecordsMissing);
        if coverage.roster_outdated {
            self.note(None, "the nodes have a later roster than the coordinator showed");
        }
    }

    pub(super) fn note(&self, node: Option<NodeId>, reason: &str) {
        let mut gaps = self.gaps.lock().unwrap_or_else(PoisonError::into_inner);
        let (reasons, reason) = (gaps.entry(node).or_default(), shortened(reason));
        if reasons.len() < REASONS_MAX && !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }

    pub(super) fn into_gaps(self) -> Vec<LogGap> {
        let gaps = self.gaps.into_inner().unwrap_or_else(PoisonError::into_inner).into_iter();
        gaps.flat_map(|(node, reasons)| reasons.into_iter().map(move |reason| LogGap { node, reason })).collect()
    }

    fn note_heard(&self, coverage: &Coverage, matters: impl Fn(&Gap) -> bool) {
        for heard in &coverage.heard {
            for gap in heard.gaps.iter().filter(|gap| matters(gap)) {
                self.note(Some(heard.log.node), &gap.to_string());
            }
        }
    }
}

pub(super) fn of_kinds(kinds: &[&str]) -> Filter {
    Filter { kinds: kinds.iter().map(|kind| (*kind).to_owned()).collect(), ..Filter::default() }
}

/// Returns the Raft entry that came with an audit entry.
pub(super) fn kept(found: &FoundEntry) -> Option<LogEntry> {
    match &found.record {
        Record::Kept(bytes) => LogEntry::decode(bytes.as_slice()).ok(),
        Record::NotAsked | Record::Missing { .. } => None,
    }
}

pub(super) fn holder_of(labels: &Labels) -> Holder {
    Holder { credential: labels.credential, id: labels.holder.clone(), name: labels.name.as_deref().map(shortened) }
}

pub(super) fn shortened(text: &str) -> String {
    match text.char_indices().nth(TEXT_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
