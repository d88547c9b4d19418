//! Search results for people: one row for each event, with the sites that recorded it.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use warifu_pages::Text;
use warifu_protocol::audit_query::{
    Filter, KIND_CERTIFICATE_LISTED, Labels, PAGE_ROWS_MAX, Records, kind_of, refusal_of,
};
use warifu_protocol::directory::{DirectoryAnswer, DirectoryQuery, HolderRow, Lookup};
use warifu_protocol::wire::{Read, View};
use warifu_protocol::{
    AuditEvent, CallRefusal, CertificateHash, CredentialChange, CredentialEvent, DocumentDigest, DocumentId, LogId,
    NodeId, Refusal, Request, RequestHash, Sha256, UnixMillis,
};
use warifu_report::japan_time;
use warifu_sheet::to_csv;

use super::auditor::Auditor;
use super::changes::change;
use super::coverage::Coverage;
use super::entries::{Found, FoundEntry};
use super::error::AuditError;
use crate::progress::Progress;

/// The events that match a filter.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct SearchResult {
    /// The events, by time.
    pub rows: Vec<EventRow>,
    pub coverage: Coverage,
    /// Set if the limit was reached: events from this time on may be missing.
    pub cut_at: Option<UnixMillis>,
    /// The holder, facility and kinds of the filter that occur in no log.
    pub unknown: Vec<String>,
}

/// One event.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct EventRow {
    /// The earliest time at which a site recorded it.
    pub at: UnixMillis,
    pub kind: String,
    /// The subjects that most of its sites report.
    #[serde(flatten)]
    pub labels: Labels,
    /// The terminal's own reference for the document.
    pub document_id: Option<DocumentId>,
    pub digest: Option<DocumentDigest>,
    /// The code of the refusal.
    pub refusal: Option<String>,
    /// Further facts, in words.
    pub detail: String,
    /// The name, certificate or card that its order changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<Text>,
    /// The entries that record it.
    pub sources: Vec<Source>,
}

/// The place of an entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub struct Source {
    pub log: LogId,
    pub position: u64,
}

/// The identity of an event across logs. It has everything that a row takes from its earliest entry to say what
/// happened, so that one node cannot disguise the entries of the others with an earlier one of its own.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum EventKey {
    Request(RequestHash, String, Option<String>),
    Applied(u64, Sha256, String, Option<String>),
    Query(Sha256, String),
    Single(Source),
}

impl Auditor {
    /// Returns the first `limit` events that match.
    pub async fn search(
        &self,
        filter: &Filter,
        limit: usize,
        progress: &dyn Progress,
    ) -> Result<SearchResult, AuditError> {
        let mut found = self.entries(filter, Records::Omit, limit, progress).await?;
        self.add_orders(filter, &mut found.entries).await;
        let mut result = SearchResult::merge(found, limit);
        let listings = self.listings(filter).await.into_iter();
        result.rows.extend(listings.filter(|row| result.cut_at.is_none_or(|cut| row.at < cut)));
        result.rows.sort_by_key(|row| row.at);
        Ok(result)
    }

    /// As [`Self::search`], but hands the rows to `write` a part at a time, and returns the result without them.
    pub async fn export(
        &self,
        filter: &Filter,
        mut limit: usize,
        mut write: impl FnMut(&SearchResult),
        progress: &dyn Progress,
    ) -> Result<SearchResult, AuditError> {
        // The sites' entries of one event lie this close together.
        let spread = 2 * self.revisions.largest_skew_millis().max(self.cluster().policy.clock_skew_millis_max);
        let (mut part, mut page, mut open) = (filter.clone(), PAGE_ROWS_MAX as usize, Vec::new());
        let (mut listings, mut worst) = (self.listings(filter).await, None::<Coverage>);
        loop {
            let Found { mut entries, coverage, cut_at: next, unknown } =
                self.entries(&part, Records::Omit, page, progress).await?;
            self.add_orders(&part, &mut entries).await;
            let coverage = worst.into_iter().fold(coverage, Coverage::and);
            worst = Some(coverage.clone());
            open.extend(entries.into_iter().filter(|found| next.is_none_or(|next| found.entry.at < next)));
            let is_settled = |at: UnixMillis| next.is_none_or(|next| at.plus(spread) < next);
            let begun = BTreeSet::from_iter(open.iter().filter(|found| is_settled(found.entry.at)).map(key));
            let entries = open.extract_if(.., |found| begun.contains(&key(found))).collect();
            let mut result = SearchResult::merge(Found { entries, coverage, cut_at: None, unknown }, limit);
            limit -= result.rows.len();
            result.rows.extend(listings.extract_if(.., |row| is_settled(row.at)));
            result.rows.sort_by_key(|row| row.at);
            write(&result);
            if next.is_none() || result.cut_at.is_some() {
                return Ok(SearchResult { rows: Vec::new(), ..result });
            }
            // One millisecond may have more entries than a page.
            page = if next == part.from { 2 * page } else { PAGE_ROWS_MAX as usize };
            part.from = next;
            if page > ENTRIES_AT_ONCE_MAX || open.len() > ENTRIES_AT_ONCE_MAX {
                return Ok(SearchResult {
                    rows: Vec::new(),
                    cut_at: open.first().map(|found| found.entry.at).or(next),
                    ..result
                });
            }
        }
    }

    /// Returns a row for each time that a CRL listed a certificate of the filter's holder. Only the registry knows that.
    async fn listings(&self, filter: &Filter) -> Vec<EventRow> {
        let Filter { from, to, kinds, holder, credential, .. } = filter.clone();
        let is_wanted = kinds.is_empty() || kinds.iter().any(|kind| kind == KIND_CERTIFICATE_LISTED);
        let key = credential.map(Lookup::Credential).or_else(|| holder.clone().map(Lookup::Holder));
        let is_by_person = *filter == Filter { from, to, kinds, holder, credential, ..Filter::default() };
        let Some(key) = key.filter(|_| is_wanted && is_by_person) else { return Vec::new() };
        let mut rows = Vec::new();
        for row in self.holders(key).await {
            let Ok(Some(View::History(events))) = self.agreed_view(Read::History(row.credential)).await else {
                continue;
            };
            for event in events.iter().filter(|event| from <= Some(event.at) && to.is_none_or(|to| event.at < to)) {
                let CredentialChange::CertificateListed { certificate } = event.change else { continue };
                let then = events.iter().find_map(|later| match &later.change {
                    CredentialChange::Renamed { from, .. } if later.index > event.index => Some(from),
                    _ => None,
                });
                let (credential, holder) = (Some(row.credential), Some(row.holder.clone()));
                let name = Some(then.unwrap_or(&row.subject).common_name().to_owned());
                let effect = if is_of_former_key(&events, event, certificate) {
                    "of a former key, which suspended nothing"
                } else {
                    "which suspended the key"
                };
                rows.push(EventRow {
                    at: event.at,
                    kind: KIND_CERTIFICATE_LISTED.to_owned(),
                    labels: Labels { credential, holder, name, credentials: 1, ..Labels::default() },
                    document_id: None,
                    digest: None,
                    refusal: None,
                    detail: format!("a CRL revoked certificate {certificate}, {effect}"),
                    change: None,
                    sources: Vec::new(),
                });
            }
        }
        rows
    }

    /// Looks holders up in the registry. It finds none in copies, or for a holder's own card.
    pub(super) async fn holders(&self, key: Lookup) -> Vec<HolderRow> {
        if !self.is_officers() {
            return Vec::new();
        }
        match self.agreed_view(Read::Directory(DirectoryQuery::LookUp(vec![key]))).await {
            Ok(Some(View::Directory(DirectoryAnswer::Found(rows)))) => rows.concat(),
            _ => Vec::new(),
        }
    }
}

/// Returns true if another certificate was in use at a listing. The history notes that only for a former key.
fn is_of_former_key(history: &[CredentialEvent], listing: &CredentialEvent, listed: CertificateHash) -> bool {
    let in_use =
        history.iter().rev().filter(|event| event.index <= listing.index).find_map(|event| match event.change {
            CredentialChange::Certified { certificate } => Some(certificate),
            _ => None,
        });
    in_use.is_some_and(|certificate| certificate != listed)
}

/// Entries that an export holds while it waits for the other sites' entries of their events: many minutes of a nation.
const ENTRIES_AT_ONCE_MAX: usize = 500_000;

impl SearchResult {
    pub(super) fn merge(Found { entries, coverage, cut_at, unknown }: Found, limit: usize) -> Self {
        let sources: BTreeSet<Source> = entries.iter().map(source).collect();
        let (mut places, mut events) = (BTreeMap::new(), Vec::<Vec<&FoundEntry>>::new());
        for found in &entries {
            let before = Source { position: found.position.wrapping_sub(1), ..source(found) };
            // A login repeats the opening before it.
            if matches!(found.entry.event, AuditEvent::Login(_)) && sources.contains(&before) {
                continue;
            }
            let place = *places.entry(key(found)).or_insert(events.len());
            events.resize_with(events.len().max(place + 1), Vec::new);
            events[place].push(found);
        }
        let shown =
            events.iter().take(limit).take_while(|event| cut_at.is_none_or(|cut| event[0].entry.at <= cut)).count();
        let cut_at = cut_at.into_iter().chain(events.get(shown).map(|event| event[0].entry.at)).min();
        Self { rows: events[..shown].iter().map(|event| EventRow::of(event)).collect(), coverage, cut_at, unknown }
    }

    /// Describes everything that the result may lack, in one line each.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings: Vec<String> = self.unknown.iter().map(|name| format!("no log has the {name}")).collect();
        warnings.extend(self.coverage.warnings());
        warnings.extend(self.cut_at.map(|at| {
            format!("the limit was reached: events from {} on are missing; search again from that time", japan_time(at))
        }));
        warnings
    }

    /// Formats the rows for a spreadsheet.
    #[must_use]
    pub fn to_csv(&self) -> Vec<u8> {
        let header = [
            "time_jst",
            "kind",
            "holder",
            "name",
            "facility",
            "document_id",
            "refusal",
            "detail",
            "sites",
            "credential",
            "terminal",
            "session",
            "digest",
            "order",
            "officers",
            "entries",
        ];
        let cells = |row: &EventRow| {
            let Labels { credential, holder, name, facility, terminal, session, order, officers, .. } = &row.labels;
            let entries = row.sources.iter().map(|Source { log, position }| format!("{log} entry {position}"));
            [
                japan_time(row.at),
                row.kind.clone(),
                cell(holder.as_ref()),
                cell(name.as_ref()),
                cell(facility.as_ref()),
                cell(row.document_id.as_ref()),
                cell(row.refusal.as_ref()),
                row.full_detail(),
                row.sites(),
                cell(credential.as_ref()),
                cell(terminal.as_ref()),
                cell(session.as_ref()),
                cell(row.digest.as_ref()),
                cell(order.as_ref()),
                joined(officers, " "),
                joined(entries, "; "),
            ]
        };
        to_csv(&header, self.rows.iter().map(cells))
    }
}

impl EventRow {
    /// Lists the nodes that recorded the event.
    #[must_use]
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.sources.iter().map(|source| source.log.node).collect()
    }

    /// Returns the detail and the change in one line.
    #[must_use]
    pub fn full_detail(&self) -> String {
        joined([&self.detail].into_iter().chain(self.change.iter().map(|change| &change.en)), "; ")
    }

    /// Formats [`Self::nodes`].
    #[must_use]
    pub fn sites(&self) -> String {
        joined(self.nodes(), " ")
    }

    /// Merges the entries of one event, the earliest first.
    fn of(entries: &[&FoundEntry]) -> Self {
        let (first, mut sources) = (entries[0], entries.iter().map(|found| source(found)).collect::<Vec<_>>());
        sources.sort_unstable();
        let logs_with = |labels: &Labels| {
            let logs = entries.iter().filter(|found| found.labels == *labels).map(|found| found.log);
            logs.collect::<BTreeSet<_>>().len()
        };
        let is_named = |labels: &Labels| (labels.holder.is_some(), labels.facility.is_some(), labels.order.is_some());
        let labels =
            entries.iter().map(|found| &found.labels).max_by_key(|labels| (logs_with(labels), is_named(labels)));
        let (event, labels) = (&first.entry.event, labels.cloned().unwrap_or_default());
        Self {
            at: first.entry.at,
            kind: kind_of(event).to_owned(),
            document_id: request(event).map(|request| request.document_id.clone()),
            digest: request(event).map(|request| request.digest),
            refusal: refusal_of(event).map(Refusal::code),
            detail: detail(event, &labels),
            change: change(entries, labels.credential),
            labels,
            sources,
        }
    }
}

const fn source(found: &FoundEntry) -> Source {
    Source { log: found.log, position: found.position }
}

fn key(found: &FoundEntry) -> EventKey {
    let event = &found.entry.event;
    let (kind, refusal) = (kind_of(event).to_owned(), refusal_of(event).map(Refusal::code));
    match (event, request(event)) {
        (_, Some(request)) => EventKey::Request(request.hash(), kind, refusal),
        (AuditEvent::EntryApplied { index, entry, .. } | AuditEvent::RecordRecovered { index, entry, .. }, _) => {
            EventKey::Applied(*index, *entry, kind, refusal)
        }
        (AuditEvent::Login(login), _) => {
            EventKey::Applied(login.index, Sha256::new(*login.session.as_bytes()), kind, refusal)
        }
        (AuditEvent::Queried { call, .. }, _) => EventKey::Query(*call, detail(event, &found.labels)),
        _ => EventKey::Single(source(found)),
    }
}

const fn request(event: &AuditEvent) -> Option<&Request> {
    match event {
        AuditEvent::DocumentShare { request, .. }
        | AuditEvent::ShareRefused { request: Some(request), .. }
        | AuditEvent::ShareNotYet { request: Some(request), .. } => Some(&request.request),
        _ => None,
    }
}

fn detail(event: &AuditEvent, labels: &Labels) -> String {
    if let Some(refusal) = refusal_of(event) {
        return match event {
            AuditEvent::CommandRefused { kind: what, .. } | AuditEvent::CallRefused { call: what, .. } => {
                format!("{what}: {refusal}")
            }
            _ => format!("refused: {refusal}"),
        };
    }
    match event {
        AuditEvent::DocumentShare { request, .. } => request.request.kind.to_string(),
        AuditEvent::EntryApplied { .. } | AuditEvent::RecordRecovered { .. } if !labels.officers.is_empty() => {
            let many =
                if labels.credentials > 1 { format!("{} credentials, ", labels.credentials) } else { String::new() };
            let was_carried = event.record().is_some_and(|(index, _)| warifu_core::recovery::is_carried(index));
            let carried = if was_carried { "carried over by a recovery, " } else { "" };
            format!("{carried}{many}approved by {}", joined(&labels.officers, ", "))
        }
        AuditEvent::CallRefused {
            call,
            refusal: CallRefusal::Denied { detail } | CallRefusal::Malformed { detail },
            ..
        } => {
            format!("{call}: {detail}")
        }
        AuditEvent::CallRefused { call, .. } => call.clone(),
        AuditEvent::Queried { asker, what, .. } => format!("{asker}: {what}"),
        AuditEvent::Alarm { text } => text.clone(),
        AuditEvent::Started { version, .. } => format!("version {version}"),
        AuditEvent::ReceiptGiven { receipt } => receipt.kind.to_string(),
        AuditEvent::KeySharesDeleted { key, .. } => format!("only key {key}"),
        AuditEvent::KeyGoneGiven { gone } => format!("only key {}", gone.key),
        AuditEvent::Consented { kind, .. } => kind.clone(),
        AuditEvent::SnapshotForged { from, .. } => format!("sent by node {from}"),
        AuditEvent::LogBroken { log, fault, .. } => format!("the log of {log} was {fault}"),
        AuditEvent::BackedUp { shares, .. } | AuditEvent::Restored { shares, .. } => format!("{shares} shares"),
        _ => String::new(),
    }
}

fn cell(value: Option<&impl ToString>) -> String {
    value.map(ToString::to_string).unwrap_or_default()
}

fn joined(values: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(separator)
}
