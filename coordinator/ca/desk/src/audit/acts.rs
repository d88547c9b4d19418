//! The acts in a search's result. One act, such as a stop, leaves several events at each site.

use std::collections::BTreeMap;

use warifu_protocol::Threshold;
use warifu_protocol::audit_query::KIND_SIGNATURE;
use warifu_protocol::description::OrderKind;

use super::search::EventRow;

/// The sites' events of one act, and a terminal's retries, lie this close together.
const ACT_MILLIS: u64 = 60_000;

const LOGIN: &str = "session-opened";
const DESTRUCTION: &str = OrderKind::CredentialDestroyed.name();
const STOPS: &[&str] = &[
    OrderKind::CredentialSuspended.name(),
    OrderKind::CredentialRevoked.name(),
    DESTRUCTION,
    OrderKind::AuthenticatorSuspended.name(),
    "session-closed",
    "session-closed-by-card",
    OrderKind::SessionClosedByOrder.name(),
];
const KEY_ORDERS: &[&str] = &[
    OrderKind::EnrolAtSites.name(),
    OrderKind::NextKeysOrdered.name(),
    OrderKind::DealingOrdered.name(),
    OrderKind::NewKeysOrdered.name(),
    OrderKind::NewKeysDealt.name(),
];

/// Something that a person did, with the events that came with it. Those are matched by subject and time, which proves
/// nothing, so they must stay within a reader's reach.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Act<'a> {
    pub event: &'a EventRow,
    pub steps: Vec<&'a EventRow>,
}

impl<'a> Act<'a> {
    /// Groups rows that are sorted by time. Each row is in exactly one act.
    #[must_use]
    pub fn all(rows: &'a [EventRow], threshold: Threshold) -> Vec<Self> {
        let mut by_subject = BTreeMap::<_, Vec<&EventRow>>::new();
        for row in rows {
            by_subject.entry((row.labels.credential, row.labels.session, row.digest)).or_default().push(row);
        }
        let mut acts = Vec::from_iter(by_subject.into_values().flat_map(|rows| Self::of_subject(rows, threshold)));
        acts.sort_by_key(|act| act.event.at);
        acts
    }

    fn of_subject(rows: Vec<&'a EventRow>, threshold: Threshold) -> Vec<Self> {
        let alone = |event| Self { event, steps: Vec::new() };
        let (steps, events): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| causes(row).is_some());
        let mut acts = Vec::from_iter(events.into_iter().map(alone));
        for step in steps {
            let fitting = acts.iter_mut().filter(|act| act.takes(step, threshold));
            match fitting.min_by_key(|act| act.event.at.distance(step.at)) {
                Some(act) => act.steps.push(step),
                None => acts.push(alone(step)),
            }
        }
        acts
    }

    fn takes(&self, step: &EventRow, threshold: Threshold) -> bool {
        let (event, causes) = (self.event, causes(step).unwrap_or_default());
        // With fewer sites nothing was signed, and the refusal is the outcome.
        let took_effect = event.refusal.is_none()
            && (event.kind != KIND_SIGNATURE || event.nodes().len() >= usize::from(threshold.0));
        let is_cause = took_effect && causes.contains(&event.kind.as_str());
        let is_repeat = (&event.kind, &event.detail) == (&step.kind, &step.detail);
        // Sites attest a destruction only after they have replaced their own keys, and a key may wait long in the queue.
        let may_be_late = is_cause && event.at <= step.at && (causes == [DESTRUCTION] || causes == KEY_ORDERS);
        may_be_late || ((is_cause || is_repeat) && event.at.distance(step.at) <= ACT_MILLIS)
    }
}

/// Returns the kinds of acts that a row may be a step of, or `None` if it is an act itself.
fn causes(row: &EventRow) -> Option<&'static [&'static str]> {
    row.labels.credential?;
    Some(match row.kind.as_str() {
        "signature-refused" | "signature-deferred" => &[KIND_SIGNATURE],
        "stop-held" | "receipt" | "session-receipt" => STOPS,
        "shares-deleted" | "destruction-receipt" => &[DESTRUCTION],
        "key-dealt" | "key-test" | "key-tested" => KEY_ORDERS,
        "csr" | "key-shares-deleted" | "key-destruction-receipt" => &[],
        // Several nodes may propose one stop.
        "command-refused" if row.refusal.as_deref() == Some("order-replayed") => STOPS,
        _ if row.refused_login().is_some() => &[LOGIN],
        _ => return None,
    })
}

impl EventRow {
    /// Returns the code of the refusal, if the event is a refused login.
    #[must_use]
    pub fn refused_login(&self) -> Option<&str> {
        let reason = self.detail.strip_prefix(LOGIN)?.strip_prefix(": ")?;
        matches!(self.kind.as_str(), "command-refused" | "call-refused")
            .then(|| self.refusal.as_deref().unwrap_or(reason))
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::LogId;
    use warifu_protocol::audit_query::Labels;
    use warifu_testkit::{NOW, node};

    use super::*;
    use crate::audit::Source;

    /// Takes events by second, kind, credential and sites, and returns each act with its number of steps.
    fn acts(events: &[(u64, &str, u8, &[u8])]) -> String {
        let source = |site: &u8| Source { log: LogId { node: node(*site), store: 0 }, position: 0 };
        let rows = Vec::from_iter(events.iter().map(|(second, kind, credential, sites)| EventRow {
            at: NOW.plus(second * 1000),
            kind: (*kind).to_owned(),
            labels: Labels { credential: Some([*credential; 16].into()), ..Labels::default() },
            document_id: None,
            digest: None,
            refusal: None,
            detail: String::new(),
            change: None,
            sources: sites.iter().map(source).collect(),
        }));
        let acts = Act::all(&rows, Threshold(2));
        Vec::from_iter(acts.iter().map(|act| format!("{}+{}", act.event.kind, act.steps.len()))).join(" ")
    }

    #[test]
    fn entries_of_one_act_merge_into_one_row() {
        let found = acts(&[
            (0, "csr", 1, &[1]),
            (0, "csr", 1, &[2]),
            (100, "stop-held", 1, &[1]),
            (101, "credential-suspended", 1, &[1, 2]),
            (102, "stop-held", 2, &[1]),
            (130, "receipt", 1, &[1]),
            (300, "stop-held", 1, &[1]),
            (500, DESTRUCTION, 1, &[1, 2]),
            (9000, "destruction-receipt", 1, &[1]),
        ]);
        assert_eq!(found, "csr+1 credential-suspended+2 stop-held+0 stop-held+0 credential-destroyed+1");
    }

    #[test]
    fn a_refusal_is_a_step_only_if_enough_sites_then_signed() {
        let retried = |sites: &[u8]| acts(&[(0, "signature-refused", 1, &[2]), (1, KIND_SIGNATURE, 1, sites)]);
        assert_eq!(retried(&[1, 2]), "signature+1");
        assert_eq!(retried(&[1, 1]), "signature-refused+0 signature+0");
    }
}
