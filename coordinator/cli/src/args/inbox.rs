//! The steps and the output that order commands share with `warifu officer inbox`.

use std::collections::BTreeSet;

use serde::Serialize;
use warifu_desk::inbox::{Caveat, InboxState, Item, Reference, is_shown_in_full};
use warifu_desk::orders::runs_by_itself;
use warifu_protocol::{OfficerEntry, printable};

use super::order::NewCredential;
use crate::console::Console;
use crate::error::CommandError;

/// The JSON output of a command about the inbox.
#[derive(Serialize)]
struct Listing<'a> {
    /// Present if all orders are of one batch.
    reference: Option<Reference>,
    orders: Vec<Row<'a>>,
}

#[derive(Serialize)]
struct Row<'a> {
    reference: Reference,
    batch_reference: Reference,
    /// Absent if no officer was named.
    #[serde(skip_serializing_if = "Option::is_none")]
    waits_for_you: Option<bool>,
    status: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    credentials: Vec<NewCredential>,
    #[serde(flatten)]
    item: &'a Item,
}

/// Prints orders that were just signed, and what they wait for.
///
/// # Errors
/// [`CommandError::NotApplied`] if the nodes refuse one of the orders.
pub(crate) fn conclude(items: &[Item], console: Console) -> Result<(), CommandError> {
    print_items(items, None, console);
    let mut steps: Vec<&str> = items.iter().filter_map(next_step).collect();
    steps.sort_unstable();
    steps.dedup();
    steps.iter().for_each(|step| console.print(format!("next: {step}")));
    let has_failed = |item: &&Item| {
        use InboxState::{Blocked, Declined, Expired, Outdated};
        matches!(item.state, Blocked { .. } | Outdated { .. } | Declined { .. } | Expired)
            && !runs_by_itself(&item.state)
    };
    match items.iter().filter(has_failed).count() {
        0 => Caveat::worst(items.iter().filter_map(|item| item.caveat.as_ref())).map_or(Ok(()), |one| Err(one.into())),
        count => Err(CommandError::NotApplied { count }),
    }
}

/// Prints orders. Those of one batch that are in the same state share a paragraph.
pub(crate) fn print_items(items: &[Item], officer: Option<&OfficerEntry>, console: Console) {
    let rows = items.iter().map(|item| Row {
        reference: Reference::of(item.digest),
        batch_reference: Reference::of(item.batch),
        waits_for_you: officer.map(|officer| item.waits_for(officer)),
        status: item.status(),
        credentials: item.order.as_ref().map(NewCredential::all_of).unwrap_or_default(),
        item,
    });
    let batch = items.first().map(|first| first.batch).filter(|batch| items.iter().all(|item| item.batch == *batch));
    console.data(&Listing { reference: batch.map(Reference::of), orders: rows.collect() }, || {
        let are_alike = |left: &Item, right: &Item| {
            let are_done = [left, right].iter().all(|item| matches!(item.state, InboxState::Done { .. }));
            left.batch == right.batch
                && left.caveat == right.caveat
                && left.approved_by == right.approved_by
                && (are_done || left.state == right.state)
        };
        let paragraphs: Vec<String> = items.chunk_by(are_alike).map(|group| paragraph(group, officer)).collect();
        if paragraphs.is_empty() { "the inbox has no such orders".to_owned() } else { paragraphs.join("\n\n") }
    });
}

fn paragraph(group: &[Item], officer: Option<&OfficerEntry>) -> String {
    let [first, others @ ..] = group else { return String::new() };
    let (reference, more) = match others.len() {
        0 => (first.digest, String::new()),
        count => (first.batch, format!(", and {count} more order(s) of this batch")),
    };
    let mark = if officer.is_some_and(|officer| first.waits_for(officer)) { "FOR YOU: " } else { "" };
    let mut facts: Vec<String> = first.posted_by.iter().map(|poster| format!("posted by {poster}")).collect();
    facts.extend(first.is_redraft.then(|| "written again by the sites, because the nodes changed".to_owned()));
    facts.push(format!("approved by {}", listed(&first.approved_by)));
    if first.consents_missing > 0 || !first.consented_by.is_empty() {
        facts.push(format!("consent of nodes: {}", listed(&first.consented_by)));
    }
    if first.state.is_open() {
        facts.push(format!("valid until {}", first.not_after));
    }
    let mut lines = vec![
        format!("{}  {mark}{}", Reference::of(reference), first.status()),
        format!("  {}{more}", first.title),
        format!("  {}", facts.join("; ")),
    ];
    let kinds: BTreeSet<&str> = group.iter().map(|item| item.kind.as_str()).collect();
    if kinds.len() > 1 {
        lines.push(format!(
            "  the batch has several kinds of order: {}",
            listed(&kinds.into_iter().collect::<Vec<_>>())
        ));
    }
    // A coordinator could put the reference of another batch beside harmless orders.
    if first.state.is_open() && !is_shown_in_full(&Reference::of(reference), group) {
        lines.push("  the reference does not name exactly these orders: approve it without --yes".to_owned());
    }
    lines.extend(first.objections.iter().map(|site| format!("  node {} does not consent: {}", site.node, site.reason)));
    lines.iter().map(|line| printable::line(line)).collect::<Vec<_>>().join("\n")
}

fn listed(names: &[impl ToString]) -> String {
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }
}

fn next_step(item: &Item) -> Option<&'static str> {
    Some(match item.state {
        InboxState::Waiting if !item.missing.is_empty() => {
            "another officer runs `warifu officer inbox approve --key KEY`"
        }
        InboxState::Waiting if item.consents_missing > 0 => {
            "each site's administrator runs `warifu-node admin --socket SOCKET inbox consent`"
        }
        InboxState::Waiting | InboxState::NeedsFiles => {
            "run `warifu officer submit --inbox REFERENCE`, with --rsa-key, --packets or --crl for the order's files"
        }
        InboxState::Dealing { .. } => "the dealer runs `warifu officer inbox deal --key KEY`",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{OrderId, Sha256, UnixMillis};

    use super::*;

    #[test]
    fn a_listing_says_when_a_batch_is_mixed_or_does_not_match_its_reference() {
        let item = |number: u8, kind: &str| Item {
            digest: Sha256::new([number; 32]),
            id: OrderId::new([number; 16]),
            batch: Sha256::new([9; 32]),
            kind: kind.to_owned(),
            credential: None,
            title: kind.to_owned(),
            posted_by: None,
            is_redraft: false,
            posted_at: UnixMillis(0),
            not_after: UnixMillis(0),
            approved_by: Vec::new(),
            consented_by: Vec::new(),
            missing: Vec::new(),
            consents_missing: 0,
            objections: Vec::new(),
            other_roles: Vec::new(),
            obstacle: None,
            caveat: None,
            state: InboxState::Waiting,
            order: None,
        };
        let text = paragraph(&[item(1, "credential-resumed"), item(2, "credential-revoked")], None);
        assert!(text.contains("several kinds of order: credential-resumed, credential-revoked"), "{text}");
        assert!(text.contains("does not name exactly these orders"), "{text}");
    }
}
