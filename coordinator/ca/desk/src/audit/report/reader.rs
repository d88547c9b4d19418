//! Searches for one report, with a record of everything that their answers lack.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use warifu_pages::{Text, text};
use warifu_protocol::audit_query::{Filter, Gap, Labels, Records};
use warifu_protocol::{LogId, NodeId};
use warifu_report::facts::{Holder, Unread};
use warifu_report::{Period, japan_time};

use crate::audit::coverage::RETIRED;
use crate::audit::entries::of_kinds;
use crate::audit::{AuditError, Auditor, Coverage, FoundEntry};
use crate::progress::Silent;

/// Reasons that are kept for one node. A node that fails repeats itself in every search.
const REASONS_MAX: usize = 3;
/// Characters of a text from a node that enter the report.
const TEXT_CHARACTERS_MAX: usize = 400;

pub(super) struct Reader<'a> {
    pub(super) auditor: &'a Auditor,
    pub(super) period: Period,
    gaps: Mutex<BTreeMap<Option<NodeId>, Vec<Text>>>,
    /// The gaps in the logs of retired stores that the other logs make up for.
    retired: Mutex<Vec<Unread>>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(auditor: &'a Auditor, period: Period) -> Self {
        Self { auditor, period, gaps: Mutex::default(), retired: Mutex::default() }
    }

    /// Returns the period's entries of these kinds.
    pub(super) async fn in_period(&self, kinds: &[&str]) -> Result<Vec<FoundEntry>, AuditError> {
        let filter = Filter { from: Some(self.period.from), to: Some(self.period.to), ..of_kinds(kinds) };
        let found = self.auditor.entries(&filter, Records::Omit, usize::MAX, &Silent).await?;
        self.note_period(&found.coverage);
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
        let found = self.auditor.entries(filter, records, limit.unwrap_or(usize::MAX), &Silent).await?;
        for (log, reason) in
            lacks(&found.coverage, |gap| matches!(gap, Gap::Behind { .. })).filter(|(log, _)| self.is_current(*log))
        {
            self.note(Some(log.node), reason);
        }
        Ok(found.entries)
    }

    /// Records what an answer about the period lacks.
    pub(super) fn note_period(&self, coverage: &Coverage) {
        // A criterion that needs a missing record says so itself.
        for (log, reason) in lacks(coverage, |gap| *gap != Gap::RecordsMissing) {
            if self.is_current(log) || !coverage.sees_every_signature {
                self.note(Some(log.node), reason);
            } else {
                let (mut retired, gap) = (self.retired.lock(), Unread { node: Some(log.node), reason });
                if !retired.contains(&gap) {
                    retired.push(gap);
                }
            }
        }
        if coverage.roster_outdated {
            self.note(
                None,
                text!(
                    "コーディネーターが示した構成情報は、拠点のものより古い。",
                    "the nodes have a later roster than the coordinator showed"
                ),
            );
        }
    }

    pub(super) fn note(&self, node: Option<NodeId>, reason: Text) {
        let mut gaps = self.gaps.lock();
        let reasons = gaps.entry(node).or_default();
        if reasons.len() < REASONS_MAX && !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }

    pub(super) fn has_gap(&self, node: NodeId) -> bool {
        self.gaps.lock().contains_key(&Some(node))
    }

    /// Returns the gaps, and then those of retired stores.
    pub(super) fn into_gaps(self) -> [Vec<Unread>; 2] {
        let gaps = self.gaps.into_inner().into_iter();
        [
            gaps.flat_map(|(node, reasons)| reasons.into_iter().map(move |reason| Unread { node, reason })).collect(),
            self.retired.into_inner(),
        ]
    }

    fn is_current(&self, log: LogId) -> bool {
        self.auditor.cluster().node(log.node).is_some() && self.auditor.cluster().log_of(log.node) == log
    }
}

fn lacks(coverage: &Coverage, matters: fn(&Gap) -> bool) -> impl Iterator<Item = (LogId, Text)> {
    let gaps = coverage.heard.iter().flat_map(move |heard| {
        heard.gaps.iter().filter(move |gap| matters(gap)).map(|gap| (heard.log, described(gap)))
    });
    coverage.unheard.iter().map(|one| (one.log, unheard(&one.reason))).chain(gaps)
}

pub(super) fn unheard(reason: &str) -> Text {
    let japanese = if reason == RETIRED {
        "交換または除外されたストアのログがない。アーカイブの複製が必要である。"
    } else {
        "有効な応答が得られなかった。"
    };
    Text::new(japanese, shortened(reason))
}

fn described(gap: &Gap) -> Text {
    let japanese = match *gap {
        Gap::CopyEnds { at } => {
            let at = japan_time(at);
            return text!("ログの複製が {at} で終わっている。", "its copy ends at {at} JST");
        }
        Gap::LostInRecovery { from, to } => {
            let (from, to) = (japan_time(from), japan_time(to));
            return text!(
                "{from} から {to} の復旧までの記録は失われた。",
                "whatever it recorded between {from} and the recovery at {to} JST is lost"
            );
        }
        Gap::Behind { .. } => "索引を作成中である。",
        Gap::Ended { .. } => "古い記録は消去済みである。",
        Gap::Unreadable { .. } => "ログの一部が欠落または破損している。",
        Gap::Unwitnessed { .. } => "ログの末尾に、他の拠点の連署がない。",
        Gap::FacilityUnknown | Gap::HolderUnknown | Gap::RecordsMissing => "ログインや指示の原本の一部がない。",
    };
    Text::new(japanese, shortened(&gap.to_string()))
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
