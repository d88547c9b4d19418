//! The long tables of a report, for a spreadsheet.

use warifu_protocol::stop_reason::StopReason;
use warifu_protocol::{Name, NodeId, UnixMillis};

use crate::facts::{EndingKind, Holder, LeakSource, OwedRevocation, Switch};
use crate::report::SignedReport;
use crate::time::japan_time;

pub const ANNEX_HEADER: [&str; 7] = ["time_jst", "event", "holder", "name", "credential", "officers", "detail"];

impl SignedReport {
    /// Returns a row for each ending of a key, switch, owed revocation, binding, handover, stop, leak, change and
    /// incident, by time.
    #[must_use]
    pub fn annex(&self) -> Vec<[String; 7]> {
        let (facts, nobody, mut rows) = (&self.report.facts, &Holder::default(), Vec::new());
        let mut add = |at: Option<UnixMillis>, event: &str, holder: &Holder, officers: &[Name], detail: String| {
            let cells = [
                at.map(japan_time),
                holder.id.as_ref().map(Name::to_string),
                holder.name.clone(),
                holder.credential.map(|id| id.to_string()),
            ];
            let [at, id, name, credential] = cells.map(Option::unwrap_or_default);
            rows.push([
                at,
                event.to_owned(),
                id,
                name,
                credential,
                Vec::from_iter(officers.iter().map(Name::as_str)).join(" "),
                detail,
            ]);
        };
        for ending in &facts.endings {
            let receipts = match ending.kind {
                EndingKind::Revocation => entries(ending.receipts.iter().map(|one| (one.node, one.position))),
                EndingKind::Destruction => entries(ending.erasures.iter().map(|one| (one.node, one.position))),
            };
            let took =
                ending.took_millis().map_or_else(|| "UNFINISHED".to_owned(), |millis| format!("took {millis} ms"));
            let due = deadline(ending.due().filter(|_| ending.took_millis().is_none()), facts.prepared_at);
            let detail =
                format!("{took}; later partial signatures: {}; receipts: {receipts}{due}", ending.late_signatures);
            add(Some(ending.at), ending.kind.order_kind(), &ending.holder, &ending.officers, detail);
        }
        for one in facts.supplement.iter().flat_map(|more| &more.listings).flatten() {
            let dated = |at| format!("revoked as of {}; documents since: {}", japan_time(at), one.later_documents);
            add(
                one.at,
                "certificate-listed",
                &one.holder,
                &[],
                one.revoked_at.map_or_else(|| "date unknown".to_owned(), dated),
            );
        }
        let announced = facts.addendum().into_iter().flat_map(|more| &more.announced_cards);
        let bound = facts.bindings.iter().map(|one| ("card-bound", one));
        for (event, one) in bound.chain(announced.map(|one| ("card-announced", one))) {
            add(
                Some(one.at),
                event,
                &one.holder,
                &one.officers,
                one.application.map(|id| format!("application {id}")).unwrap_or_default(),
            );
        }
        if let Some(renewals) = facts.renewals() {
            for one in &renewals.switches {
                add(Some(one.at), "key-switched", &one.holder, &[], former_key(one, facts.prepared_at));
            }
            for OwedRevocation { holder, issuer, serial, not_after, due } in &renewals.owed_revocations {
                let due = deadline(*due, facts.prepared_at);
                let detail = format!("serial {serial} of {issuer}; valid until {}{due}", japan_time(*not_after));
                add(None, "revocation-owed", holder, &[], detail);
            }
            for one in &renewals.handovers {
                add(Some(one.at), one.step.kind(), &one.holder, &one.officers, String::new());
            }
        }
        if let Some(more) = facts.addendum() {
            for one in &more.cancellations {
                let detail = format!("key {} ({}); {}", one.handle, one.suite, destruction(one, facts.prepared_at));
                add(Some(one.at), "next-key-cancelled", &one.holder, &[], detail);
            }
            for one in &more.stops.orders {
                let reason = one.reason.map_or("unknown", StopReason::word);
                let detail = format!("{}; reason: {reason}", one.stop.text().en);
                add(Some(one.at), "stop-ordered", &one.holder, &one.officers, detail);
            }
            for one in more.stops.leaks.iter().flatten() {
                let source = if one.source == LeakSource::Crl { "a CRL" } else { "an order" };
                let key = one.key.map(|key| format!("; public key {key}")).unwrap_or_default();
                let withdrawn = if one.is_withdrawn { "; withdrawn as mistaken" } else { "" };
                add(one.at, "key-leaked", &one.holder, &[], format!("reported by {source}{key}{withdrawn}"));
            }
        }
        for one in &facts.changes {
            add(
                one.at,
                "cluster-changed",
                nobody,
                &one.officers,
                Vec::from_iter(one.differences.iter().map(|text| text.en.as_str())).join("; "),
            );
        }
        for one in &facts.incidents {
            let kind = serde_json::json!(one.kind);
            add(
                Some(one.at),
                kind.as_str().unwrap_or_default(),
                nobody,
                &[],
                format!("node {} entry {}: {}", one.node, one.position, one.detail),
            );
        }
        rows.sort_unstable();
        rows
    }
}

/// Lists entries of audit logs by their nodes and positions.
fn entries(places: impl Iterator<Item = (NodeId, u64)>) -> String {
    Vec::from_iter(places.map(|(node, position)| format!("node {node} entry {position}"))).join(", ")
}

/// Returns the last part of a detail, which is empty without a deadline.
fn deadline(due: Option<UnixMillis>, now: UnixMillis) -> String {
    let words =
        |due: UnixMillis| format!("; {} {}", if now < due { "due by" } else { "OVERDUE since" }, japan_time(due));
    due.map(words).unwrap_or_default()
}

fn former_key(switch: &Switch, now: UnixMillis) -> String {
    let Switch { handle, key, suite, origin, .. } = switch;
    let origin = serde_json::json!(origin);
    format!(
        "{}; former key {handle} ({suite}, {}, public key {key}); {}",
        if switch.is_routine { "routine" } else { "not routine" },
        origin.as_str().unwrap_or_default(),
        destruction(switch, now),
    )
}

fn destruction(key: &Switch, now: UnixMillis) -> String {
    let due = deadline((!key.is_attested()).then(|| key.due()), now);
    let receipts = entries(key.erasures.iter().map(|one| (one.node, one.position)));
    format!("destruction {}; receipts: {receipts}{due}", if key.is_attested() { "attested" } else { "UNFINISHED" })
}
