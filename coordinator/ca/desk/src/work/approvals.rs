//! The rows of the inbox's open orders.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pages::notes::{APPLICATION_HELD, APPLICATION_REFUSED};
use warifu_pages::{Explain as _, Text, glossary, text};
use warifu_protocol::credential_history::Duty;
use warifu_protocol::stop_reason::CredentialStop;
use warifu_protocol::{ClusterRecord, CommandClass, CredentialId, InboxState, Name, OrderCommand};

use super::danger::danger_of;
use super::row::{Party, Row, Target, Urgency};
use super::topic::Topic;
use crate::directory::HolderRow;
use crate::inbox::Item;
use crate::orders::{Awaited, Caveat, awaits_backup, runs_by_itself};

/// Returns the row of a batch, which has at least one item.
pub(super) fn row(batch: &[&Item], holders: &BTreeMap<CredentialId, HolderRow>, cluster: &ClusterRecord) -> Row {
    let mut seen = BTreeSet::new();
    let kinds = batch.iter().filter(|item| seen.insert(item.kind.as_str())).map(|item| glossary::kind(&item.kind));
    let (ja, en): (Vec<_>, Vec<_>) = kinds.map(|kind| (kind.ja, kind.en)).unzip();
    let people = BTreeSet::from_iter(batch.iter().flat_map(|item| item.credentials())).len();
    let count = (people > 1).then(|| text!("加入者 {people} 名", "{people} holders"));
    let (by, is_ready) = turn(batch, cluster);
    let commands = || batch.iter().filter_map(|item| item.command());
    let client = commands().find_map(|command| match command {
        OrderCommand::ChangeClient(change) => Some(Text::alike(change.client.to_string())),
        _ => None,
    });
    let first = batch[0].credentials().first().and_then(|credential| holders.get(credential));
    let urgency = if commands().any(OrderCommand::is_stopping) {
        Urgency::Stop
    } else if first.is_some_and(|holder| holder.certificate.is_some()) {
        Urgency::Holder
    } else {
        Urgency::Other
    };
    Row {
        topic: Topic::Approvals,
        target: Target::Batch(batch[0].batch),
        person: person(batch[0], holders),
        owed: Text::new(ja.join(" + "), en.join(" + ")),
        details: count.into_iter().chain(client).chain(status(batch)).collect(),
        by,
        since: Some(batch[0].posted_at),
        due: batch.iter().map(|item| item.not_after).min(),
        is_ready,
        urgency,
        caution: taken_licence(batch).or_else(|| commands().find_map(|command| danger_of(command, cluster))),
    }
}

/// Warns of a certificate whose licence another credential has or had.
pub(super) fn taken_licence(items: &[&Item]) -> Option<Text> {
    items.iter().any(|item| matches!(item.caveat, Some(Caveat::LicenceTaken))).then(|| Caveat::LicenceTaken.text())
}

fn person(item: &Item, holders: &BTreeMap<CredentialId, HolderRow>) -> Option<(Name, String)> {
    if let Some(row) = holders.get(item.credentials().first()?) {
        return Some((row.holder.clone(), row.name().to_owned()));
    }
    let enrolment = item.command()?.ordered_keys()?.first()?;
    Some((enrolment.holder.clone(), enrolment.subject.common_name().to_owned()))
}

/// Returns those whom open orders wait for, and whether their signatures are all that it takes.
pub(super) fn turn(items: &[&Item], cluster: &ClusterRecord) -> (Party, bool) {
    if let Some(signers) = Party::among(cluster, |officer| items.iter().any(|item| item.waits_for(officer))) {
        return (signers, true);
    }
    let party = match items.iter().find(|item| is_stuck(item)) {
        Some(item) => Party::among(cluster, |officer| item.may_decline(cluster, officer)).unwrap_or(Party::Unknown),
        None if items.iter().any(|item| item.consents_missing > 0 || awaits_backup(&item.state)) => {
            Party::Administrators
        }
        None if items.iter().any(|item| matches!(Awaited::of(&item.state), Some(Awaited::Crl { .. }))) => {
            Party::approving(cluster, &[CommandClass::UpdateCrl])
        }
        None if items.iter().all(|item| item.state == InboxState::Submitting || runs_by_itself(&item.state)) => {
            Party::Nobody
        }
        None => Party::Unknown,
    };
    (party, false)
}

/// Returns those whom an open order for a holder's card waits for, if she has one.
pub(crate) fn turn_of_card(open_orders: &[Item], cluster: &ClusterRecord) -> Option<Party> {
    let bindings = Vec::from_iter(open_orders.iter().filter(|item| duties(item).contains(&Duty::NoCard)));
    (!bindings.is_empty()).then(|| turn(&bindings, cluster).0)
}

/// Returns true if an officer must look into the order, because no signature advances it.
pub(super) fn is_stuck(item: &Item) -> bool {
    match &item.state {
        InboxState::Waiting => item.missing.is_empty() && item.consents_missing == 0,
        InboxState::Submitting | InboxState::Dealing { .. } => false,
        other => !runs_by_itself(other),
    }
}

/// Returns true if an officer has declined the order for a reason of her own.
pub(super) fn is_objection(item: &Item) -> bool {
    let InboxState::Declined { reason, .. } = &item.state else { return false };
    ![APPLICATION_HELD, APPLICATION_REFUSED].contains(&reason.as_str())
}

/// Describes the order that is furthest from its end.
pub(super) fn status(items: &[&Item]) -> Option<Text> {
    let approvals = |item: &Item| item.missing.iter().map(|rule| usize::from(rule.count)).sum::<usize>();
    items.iter().max_by_key(|item| (is_stuck(item), approvals(item))).map(|item| item.order_status().text())
}

/// Returns the duties for which this order is the next step.
pub(super) fn duties(item: &Item) -> &'static [Duty] {
    match item.command().filter(|_| !is_stuck(item)) {
        Some(OrderCommand::InstallCertificate { .. }) => &[Duty::FirstCertificate, Duty::CertificateEnd, Duty::Rename],
        Some(OrderCommand::SwitchKey { .. }) => &[Duty::NextKey, Duty::CertificateEnd, Duty::Rename],
        Some(OrderCommand::GenerateNextKeys { .. }) => &[Duty::NextKey, Duty::CertificateEnd],
        // An order that takes no card away gives her one.
        Some(command)
            if command.card().is_some() && !matches!(command.class(), CommandClass::Unbind | CommandClass::Suspend) =>
        {
            &[Duty::NoCard]
        }
        Some(OrderCommand::Resume { .. }) => &[Duty::Suspension],
        Some(command) if command.is_stop(CredentialStop::Revoke) => &[Duty::Suspension],
        Some(command) if command.is_stop(CredentialStop::Destroy) => &[Duty::Destruction],
        _ => &[],
    }
}
