//! Alarms, changes of the cluster and counts, from the logs.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::recovery::{begins_recovery, is_carried};
use warifu_pages::text;
use warifu_protocol::audit_query::{Filter, Records, kind_of};
use warifu_protocol::{AuditEvent, ClusterRecord, NodeId, Order, OrderBody, OrderCommand, Sha256, UnixMillis};
use warifu_report::facts::{Activity, EventCount, Incident, IncidentKind, RetentionChange};
use warifu_report::plot::Buckets;

use super::error::ReportError;
use super::reader::{Reader, shortened};
use crate::audit::entries::{kept, kept_order, of_kinds};
use crate::audit::revisions::Revisions;
use crate::audit::{AuditError, FoundEntry};

/// The orders that are fetched together. One that binds a card has several kilobytes, and comes from every site.
const ORDERS_AT_ONCE: usize = 1_000;

/// The cluster at each time.
pub(super) struct RosterHistory<'a> {
    orders: &'a [Order],
    /// The cluster as it was founded, and after each order.
    pub(super) records: &'a [ClusterRecord],
    /// The time at which each order was applied.
    pub(super) times: Vec<Option<UnixMillis>>,
}

impl<'a> RosterHistory<'a> {
    pub(super) async fn read(reader: &Reader<'a>) -> Result<Self, ReportError> {
        let Revisions { chain, records } = &reader.auditor.revisions;
        let orders = chain.orders();
        if records.last() != Some(reader.auditor.cluster()) {
            return Err(ReportError::RosterOutdated);
        }
        let kinds = Vec::from_iter(orders.iter().map(|order| order.body.command.kind()).collect::<BTreeSet<_>>());
        let found =
            if kinds.is_empty() { Vec::new() } else { reader.look_up(&of_kinds(&kinds), Records::Omit, None).await? };
        let applied = applied_once(reader, &found);
        // An earlier release logged no order ids, but the orders are in the sequence of their entries.
        let time = |(place, order): (usize, &Order)| {
            let by_id = applied.iter().find(|found| found.labels.order == Some(order.body.id));
            by_id.or_else(|| applied.get(place).filter(|_| applied.len() == orders.len())).map(|found| found.entry.at)
        };
        Ok(Self { orders, records, times: orders.iter().enumerate().map(time).collect() })
    }

    pub(super) fn at(&self, time: UnixMillis) -> &ClusterRecord {
        let applied = self.times.iter().zip(self.orders).map(|(at, order)| at.unwrap_or(order.body.not_after));
        &self.records[applied.take_while(|at| *at <= time).count()]
    }
}

/// Returns one entry for each applied command, in the order of the Raft log. A command that at most f nodes have logged
/// may be invented: it yields to a confirmed one of the same order, and is otherwise named as a gap of a live report.
pub(super) fn applied_once<'a>(reader: &Reader<'_>, entries: &'a [FoundEntry]) -> Vec<&'a FoundEntry> {
    let mut applied = BTreeMap::<(u64, Sha256), BTreeMap<NodeId, &'a FoundEntry>>::new();
    for found in entries {
        if let Some(command) = found.entry.event.record() {
            applied.entry(command).or_default().entry(found.log.node).or_insert(found);
        }
    }
    let liars = usize::from(reader.auditor.cluster().liars);
    let chosen: Vec<(&'a FoundEntry, bool)> =
        applied.values().filter_map(|by_node| Some((typical(by_node)?, by_node.len() > liars))).collect();
    let confirmed: BTreeSet<_> =
        chosen.iter().filter(|(_, is_confirmed)| *is_confirmed).filter_map(|(found, _)| found.labels.order).collect();
    let mut once = Vec::new();
    let mut seen = BTreeSet::new();
    for (found, is_confirmed) in chosen {
        if !is_confirmed && found.labels.order.is_some_and(|order| confirmed.contains(&order)) {
            continue;
        }
        // A log from before a recovery may have the order too.
        let is_repeated = found.labels.order.is_some_and(|order| !seen.insert(order));
        if is_repeated && found.entry.event.record().is_some_and(|(index, _)| is_carried(index)) {
            continue;
        }
        if !is_confirmed && reader.auditor.is_live() && found.entry.at >= reader.period.from {
            let position = found.position;
            reader.note(
                Some(found.log.node),
                text!(
                    "この報告書が用いた記録 {position} を、他の拠点で確認できない。",
                    "too few other sites confirm its entry {position}, which this report uses"
                ),
            );
        }
        once.push(found);
    }
    once
}

/// Chooses among the nodes' entries for one command: one that knows its order, with the most common labels and the
/// median time. A recovered record counts only if all logs give it one time, because earlier releases dated it late.
fn typical<'a>(by_node: &BTreeMap<NodeId, &'a FoundEntry>) -> Option<&'a FoundEntry> {
    let mut entries: Vec<&'a FoundEntry> = by_node.values().copied().collect();
    let is_applied = |found: &&FoundEntry| matches!(found.entry.event, AuditEvent::EntryApplied { .. });
    let is_dated = entries.len() > 1 && entries.iter().all(|found| found.entry.at == entries[0].entry.at);
    entries.retain(|found| is_dated || is_applied(found));
    let common: &'a FoundEntry = entries.iter().copied().max_by_key(|found| {
        (found.labels.order.is_some(), entries.iter().filter(|other| other.labels == found.labels).count())
    })?;
    entries.retain(|found| found.labels == common.labels);
    entries.sort_by_key(|found| found.entry.at);
    entries.get(entries.len() / 2).copied()
}

pub(super) async fn incidents(reader: &Reader<'_>) -> Result<Vec<Incident>, AuditError> {
    let kinds = [
        "alarm",
        "log-broken",
        "snapshot-forged",
        "share-damaged",
        "backed-up",
        "restored",
        "archive-keys-destroyed",
        "segments-removed",
    ];
    Ok(reader.in_period(&kinds).await?.iter().filter_map(incident).collect())
}

fn incident(found: &FoundEntry) -> Option<Incident> {
    let (kind, detail) = match &found.entry.event {
        AuditEvent::Alarm { text } => (IncidentKind::Alarm, text.clone()),
        AuditEvent::LogBroken { log, fault, .. } => (IncidentKind::LogBroken, format!("{log}: {fault}")),
        AuditEvent::SnapshotForged { from, index, .. } => {
            (IncidentKind::SnapshotForged, format!("from node {from}, at log index {index}"))
        }
        AuditEvent::ShareDamaged { credential, epoch } => {
            (IncidentKind::ShareDamaged, format!("credential {credential}, epoch {epoch}"))
        }
        AuditEvent::BackedUp { shares, digest } => {
            (IncidentKind::BackedUp, format!("{shares} shares, SHA-256 {digest}"))
        }
        AuditEvent::Restored { shares, digest } => {
            (IncidentKind::Restored, format!("{shares} shares, SHA-256 {digest}"))
        }
        AuditEvent::ArchiveKeysDestroyed { periods } => {
            let periods: Vec<String> = periods.iter().map(ToString::to_string).collect();
            (IncidentKind::Erased, format!("archive keys of {}", periods.join(", ")))
        }
        AuditEvent::SegmentsRemoved { before, .. } => (IncidentKind::Erased, format!("log entries before #{before}")),
        _ => return None,
    };
    Some(Incident {
        at: found.entry.at,
        node: found.log.node,
        position: found.position,
        kind,
        detail: shortened(&detail),
    })
}

/// Returns the orders about retention up to the end of the period.
pub(super) async fn retention_orders(reader: &Reader<'_>) -> Result<Vec<RetentionChange>, AuditError> {
    let filter = Filter { to: Some(reader.period.to), ..of_kinds(&["retention-set", "cards-erased", "log-erased"]) };
    Ok(retention_changes(reader, reader.look_up(&filter, Records::Include, None).await?))
}

fn retention_changes(reader: &Reader<'_>, mut found: Vec<FoundEntry>) -> Vec<RetentionChange> {
    let change = |found: &FoundEntry| {
        let order = kept_order(found)?;
        let OrderCommand::Retention(what) = order.body.command else { return None };
        Some(RetentionChange {
            at: found.entry.at,
            id: order.body.id,
            officers: found.labels.officers.clone(),
            consents: order.consents.iter().map(|one| one.node).collect(),
            order: what,
        })
    };
    let all = applied_once(reader, &found).len();
    found.retain(|one| kept(one).is_some());
    let changes = Vec::from_iter(applied_once(reader, &found).into_iter().filter_map(change));
    if changes.len() < all {
        reader.note(None, text!("保存期間に関する指示の原本がない。", "no site has kept an order about retention"));
    }
    changes
}

/// Returns what `read` takes from the order of each entry, or `None` where no site has kept the order. The entries are
/// those of [`applied_once`].
pub(super) async fn from_orders<T>(
    reader: &Reader<'_>,
    entries: &[&FoundEntry],
    read: impl Fn(&OrderBody) -> Option<T>,
) -> Result<Vec<Option<T>>, AuditError> {
    let mut all = Vec::new();
    for part in entries.chunks(ORDERS_AT_ONCE) {
        let kinds = Vec::from_iter(BTreeSet::from_iter(part.iter().map(|found| kind_of(&found.entry.event))));
        let times = || part.iter().map(|found| found.entry.at);
        let filter = Filter { from: times().min(), to: times().max().map(|last| last.plus(1)), ..of_kinds(&kinds) };
        let mut orders = BTreeMap::new();
        for found in reader.look_up(&filter, Records::Include, None).await? {
            orders.extend(found.entry.event.record().zip(kept_order(&found)));
        }
        all.extend(part.iter().map(|found| read(&orders.get(&found.entry.event.record()?)?.body)));
    }
    Ok(all)
}

pub(super) async fn activity(reader: &Reader<'_>) -> Result<Activity, AuditError> {
    let (from, to) = (reader.period.from, reader.period.to);
    let buckets = Buckets::covering(from, to);
    // The first bucket may begin before the period, so it is counted apart.
    let second = buckets.start_of(1).min(to);
    let mut logs = BTreeMap::<_, Vec<EventCount>>::new();
    for (from, to) in [(from, second), (second, to)] {
        if from >= to {
            continue;
        }
        let counted = reader.auditor.counts(from, to, buckets.step_millis).await?;
        reader.note_period(&counted.coverage);
        for (log, counts) in counted.logs {
            logs.entry(log).or_default().extend(counts.into_iter().map(|count| EventCount {
                at: count.at,
                kind: count.kind,
                refusal: count.refusal.as_deref().map(shortened),
                count: count.count,
            }));
        }
    }
    // A new store repeats the commands since the last recovery, but none from before it.
    let Revisions { chain, records } = &reader.auditor.revisions;
    let orders = chain.orders();
    let mut eras = BTreeMap::<usize, Vec<_>>::new();
    for (log, counts) in logs {
        let ended = orders
            .iter()
            .zip(records)
            .filter(|(order, before)| begins_recovery(order) && before.log_key(log).is_some());
        eras.entry(ended.count()).or_default().push(counts);
    }
    Ok(Activity::of(buckets, reader.auditor.cluster().threshold, &Vec::from_iter(eras.into_values())))
}

#[cfg(test)]
mod tests {
    use warifu_protocol::audit_query::{Labels, Record};
    use warifu_report::Period;
    use warifu_testkit::{NOW, Officers};

    use super::*;
    use crate::Silent;
    use crate::audit::Auditor;
    use crate::audit::tests::logged;

    fn erasure(index: u64) -> FoundEntry {
        let (entry, kind) = (Sha256::new([1; 32]), "log-erased".to_owned());
        logged(1, AuditEvent::EntryApplied { index, entry, kind, refusal: None })
    }

    #[tokio::test]
    async fn a_retention_order_that_no_site_has_kept_is_a_gap() -> Result<(), AuditError> {
        let auditor = Auditor::of_archives(&Officers::default().found(|_| {}), &[], &Silent).await?;
        let reader = Reader::new(&auditor, Period { from: NOW, to: NOW.plus(1) });
        let found = FoundEntry { record: Record::Missing { reason: "damaged".to_owned() }, ..erasure(1) };
        assert!(retention_changes(&reader, vec![found]).is_empty());
        assert!(reader.into_gaps()[0].iter().any(|gap| gap.reason.en.contains("an order about retention")));
        Ok(())
    }

    #[tokio::test]
    async fn a_carried_order_counts_once() -> Result<(), AuditError> {
        let auditor = Auditor::of_archives(&Officers::default().found(|_| {}), &[], &Silent).await?;
        let reader = Reader::new(&auditor, Period { from: NOW, to: NOW.plus(1) });
        let labels = Labels { order: Some([1; 16].into()), ..Labels::default() };
        let found = [9, (1 << 40) - 1].map(|index| FoundEntry { labels: labels.clone(), ..erasure(index) });
        assert_eq!([&found[..], &found[1..]].map(|entries| applied_once(&reader, entries).len()), [1, 1]);
        Ok(())
    }
}
