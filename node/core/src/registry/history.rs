//! The history of each credential, recorded as it happens, so that a CA can answer questions years later.
//!
//! Events are derived from the records before and after an entry, so that no change can go unnoticed.

use std::collections::BTreeSet;

use warifu_protocol::handover::{HandoverState, Handovers};
use warifu_protocol::renewal::CredentialKeys;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CertificateHash, Command, CredentialChange, CredentialEvent, CredentialId, Name, NodeId, Note, OrderCommand,
    OrderId, Origin, UnixMillis,
};

use super::handover::records::{changed_in, handovers};
use super::key_reads::KeyReads as _;
use super::old_rules::{Stamp, StampRule};
use super::reader::{Registry, encode, key, table};
use super::records::{CredentialRecord, Holding};
use super::store::{Overlay, StateStore, StateStoreError};
use super::{marks, past, reasons};

/// Events kept of one credential. Beyond it the oldest after [`HISTORY_BEGINNING`] are dropped, because refreshes add
/// events without end.
pub const HISTORY_MAX: usize = 64;
/// Events at the beginning that are always kept: how the key came to be.
pub const HISTORY_BEGINNING: usize = 8;
/// Notes kept of one credential; beyond it the oldest goes, so that notes never crowd out what happened.
pub const NOTES_MAX: usize = 16;
/// Handovers that are kept as made or void. Beyond it the oldest goes, because a card alone can add any number.
const HANDOVER_EVENTS_MAX: usize = 8;

/// Records the changes that `trial` makes to credentials on top of `before`, in the entry of this index, time and
/// stamp. `command` is `None` for changes that came due.
pub(super) fn note<S: StateStore>(
    before: &S,
    trial: &mut Overlay<'_, S>,
    (index, at, stamp): (u64, UnixMillis, Stamp),
    command: Option<&Command>,
) -> Result<(), StateStoreError> {
    let ids: BTreeSet<CredentialId> = trial.changes().keys().filter_map(|changed| credential_of(changed)).collect();
    let (order, officers) = behind(command);
    let event = |change| CredentialEvent { index, at, change, order, officers: officers.clone() };
    for id in changed_in(trial, table::HANDOVERS) {
        for change in handovers_changed(&handovers(before, id)?, &handovers(&*trial, id)?, command) {
            let mut history: Vec<CredentialEvent> = trial.history(id)?;
            make_room(&mut history, HANDOVER_EVENTS_MAX, |change| {
                matches!(change, CredentialChange::HandoverMade { .. } | CredentialChange::HandoverVoid { .. })
            });
            history.push(event(change));
            write(trial, id, history);
        }
    }
    for (id, note) in annotations(command) {
        let mut history: Vec<CredentialEvent> = trial.history(id)?;
        make_room(&mut history, NOTES_MAX, |change| matches!(change, CredentialChange::Annotated { .. }));
        history.push(event(CredentialChange::Annotated { note: note.clone() }));
        write(trial, id, history);
    }
    for id in changed_in(trial, table::STOP_RECORD) {
        // A recovery marks the key of a credential that it has lost, which has no history.
        if trial.credential(id)?.is_some() {
            let mut history: Vec<CredentialEvent> = trial.history(id)?;
            let changes = reasons::changes(&marks::stop_record(before, id)?, &marks::stop_record(&*trial, id)?);
            history.extend(changes.into_iter().map(event));
            write(trial, id, history);
        }
    }
    for id in ids {
        let (old, new) = (before.credential(id)?, trial.credential(id)?);
        let Some(new) = new else {
            // The credential got no key and was deleted.
            trial.delete(key(table::HISTORY, &[id.as_ref()]));
            past::forget(trial, id)?;
            continue;
        };
        if let Some(old) = &old {
            past::follow(before, trial, id, (old, &new), at)?;
        }
        let mut changes = compare(old.as_ref(), &new);
        if stamp.has(StampRule::CardsInHistory)
            && let Some(old) = &old
        {
            // These events go before the change of state that they cause.
            changes.splice(..0, cards_changed(old, &new));
        }
        if trial.changes().contains_key(&key(table::CREDENTIAL_KEYS, &[id.as_ref()])) {
            note_keys(&before.credential_keys(id)?, &trial.credential_keys(id)?, &mut changes);
        }
        if changes.is_empty() {
            continue;
        }
        let mut history: Vec<CredentialEvent> = trial.history(id)?;
        for change in changes {
            // Repeated losses and repairs of a share keep only their last event, so that they do not crowd out the
            // others.
            let is_of_share_nodes = |change: &CredentialChange| matches!(change, CredentialChange::Holders { .. });
            if is_of_share_nodes(&change) && history.last().is_some_and(|last| is_of_share_nodes(&last.change)) {
                history.pop();
            }
            history.push(event(change));
        }
        write(trial, id, history);
    }
    Ok(())
}

fn write<S: StateStore>(trial: &mut Overlay<'_, S>, id: CredentialId, mut history: Vec<CredentialEvent>) {
    while history.len() > HISTORY_MAX {
        history.remove(HISTORY_BEGINNING);
    }
    trial.put(key(table::HISTORY, &[id.as_ref()]), encode(&history));
}

/// Removes the oldest event of a kind, if the history has `limit` of them.
fn make_room(history: &mut Vec<CredentialEvent>, limit: usize, is_kind: fn(&CredentialChange) -> bool) {
    if history.iter().filter(|event| is_kind(&event.change)).count() >= limit
        && let Some(oldest) = history.iter().position(|event| is_kind(&event.change))
    {
        history.remove(oldest);
    }
}

fn handovers_changed(old: &Handovers, new: &Handovers, command: Option<&Command>) -> Vec<CredentialChange> {
    let changed = new.handovers.iter().filter(|handover| !old.handovers.contains(handover));
    let changes = changed.filter_map(|handover| match (handover.state, command) {
        (HandoverState::Open, Some(Command::Handover(signed))) => Some(CredentialChange::HandoverMade {
            card: handover.card,
            facility: signed.statement.facility.clone(),
            not_after: handover.not_after,
        }),
        (HandoverState::Open, _) => None,
        (HandoverState::Used { .. }, _) => Some(CredentialChange::HandoverUsed { card: handover.card }),
        (HandoverState::Void(cause), _) => Some(CredentialChange::HandoverVoid { card: handover.card, cause }),
    });
    changes.collect()
}

fn annotations(command: Option<&Command>) -> Vec<(CredentialId, &Note)> {
    let Some(Command::Order(order)) = command else { return Vec::new() };
    match &order.body.command {
        OrderCommand::Annotate { credential, note } => vec![(*credential, note)],
        OrderCommand::AnnotateAll { notes } => notes.iter().map(|one| (one.credential, &one.note)).collect(),
        _ => Vec::new(),
    }
}

fn credential_of(changed: &[u8]) -> Option<CredentialId> {
    let (first, id) = changed.split_first()?;
    matches!(*first, table::CREDENTIAL | table::CREDENTIAL_KEYS)
        .then(|| <[u8; CredentialId::LEN]>::try_from(id).ok().map(CredentialId::new))?
}

fn behind(command: Option<&Command>) -> (Option<OrderId>, Vec<Name>) {
    match command {
        Some(Command::Order(order)) => {
            (Some(order.body.id), order.approvals.iter().map(|approval| approval.officer.clone()).collect())
        }
        _ => (None, Vec::new()),
    }
}

fn compare(old: Option<&CredentialRecord>, new: &CredentialRecord) -> Vec<CredentialChange> {
    let Some(old) = old else { return vec![CredentialChange::Enrolled] };
    let mut changes = Vec::new();
    if old.subject != new.subject {
        changes.push(CredentialChange::Renamed { from: old.subject.clone(), to: new.subject.clone() });
    }
    if old.key.is_none() && new.key.is_some() {
        changes.push(match &new.origin {
            Origin::Generated => CredentialChange::KeyMade { ceremony: new.ceremony, holders: nodes(&new.share_nodes) },
            Origin::Imported { order, officers } => CredentialChange::KeyImported {
                order: *order,
                officers: officers.clone(),
                holders: nodes(&new.share_nodes),
            },
            Origin::Dealt { order, officers } => CredentialChange::KeyDealt {
                order: *order,
                officers: officers.clone(),
                holders: nodes(&new.share_nodes),
            },
        });
    } else if old.epoch != new.epoch {
        changes.push(CredentialChange::Refreshed { epoch: new.epoch, holders: nodes(&new.share_nodes) });
    } else if old.share_nodes != new.share_nodes {
        changes.push(CredentialChange::Holders { holders: nodes(&new.share_nodes) });
    }
    let certificate = |record: &CredentialRecord| record.certificate.as_ref().map(|certificate| certificate.hash);
    if let Some(certificate) = certificate(new).filter(|hash| certificate(old) != Some(*hash)) {
        changes.push(CredentialChange::Certified { certificate });
    }
    let cards = |record: &CredentialRecord| {
        record.authenticators.iter().map(|bound| bound.card).collect::<BTreeSet<CertificateHash>>()
    };
    let (had, has) = (cards(old), cards(new));
    changes.extend(had.difference(&has).map(|card| CredentialChange::Unbound { card: *card }));
    let bound = new.authenticators.iter().filter(|bound| !had.contains(&bound.card));
    changes.extend(bound.map(|bound| CredentialChange::Bound { card: bound.card, kind: bound.kind }));
    if old.state != new.state && !follows(new.state, &changes) {
        changes.push(CredentialChange::State { state: new.state });
    }
    changes
}

/// Returns the changes to cards and certificate while they stayed bound and installed.
fn cards_changed(old: &CredentialRecord, new: &CredentialRecord) -> Vec<CredentialChange> {
    let mut changes = Vec::new();
    let was_pending = |card| old.pending.iter().any(|pending| pending.authenticator.card == card);
    for pending in new.pending.iter().filter(|pending| !was_pending(pending.authenticator.card)) {
        changes.push(CredentialChange::CardPending {
            card: pending.authenticator.card,
            effective_at: pending.effective_at,
        });
    }
    for now in &new.authenticators {
        match old.authenticators.iter().find(|before| before.card == now.card).map(|before| before.suspended) {
            Some(false) if now.suspended => changes.push(CredentialChange::CardSuspended { card: now.card }),
            Some(true) if !now.suspended => changes.push(CredentialChange::CardResumed { card: now.card }),
            _ => {}
        }
    }
    if let Some(certificate) = new.certificate.as_ref().filter(|_| new.certificate_listed && !old.certificate_listed) {
        changes.push(CredentialChange::CertificateListed { certificate: certificate.hash });
    }
    changes
}

/// Adds what happened to the next and former keys.
fn note_keys(old: &CredentialKeys, new: &CredentialKeys, changes: &mut Vec<CredentialChange>) {
    match (old.next, new.next) {
        _ if old.in_use != new.in_use => {
            // The record shows the epoch and share nodes of another key, which is no refresh.
            changes.retain(|change| {
                !matches!(change, CredentialChange::Refreshed { .. } | CredentialChange::Holders { .. })
            });
            changes.insert(0, CredentialChange::KeySwitched { from: old.in_use, to: new.in_use });
        }
        (None, Some(next)) => changes.push(CredentialChange::NextKeyOrdered { key: next.handle, bits: next.bits }),
        (Some(queued), Some(next)) if queued.generated != next.generated => {
            changes.push(CredentialChange::NextKeyGenerated { key: next.handle });
        }
        (Some(next), None) => changes.push(CredentialChange::NextKeyEnded { key: next.handle }),
        _ => {}
    }
    for (place, former) in new.former.iter().enumerate() {
        let before = old.former.get(place);
        if before.is_some_and(|before| before.listed_at != former.listed_at) {
            changes.push(CredentialChange::CertificateListed { certificate: former.certificate_hash });
        }
        if before.and_then(|before| before.destroyed_at) != former.destroyed_at {
            changes.push(CredentialChange::FormerKeyDestroyed { key: former.handle });
        }
    }
}

fn nodes(holdings: &[Holding]) -> Vec<NodeId> {
    holdings.iter().map(|holding| holding.node).collect()
}

/// Whether the state is what the changes bring about anyway.
fn follows(state: CredentialState, changes: &[CredentialChange]) -> bool {
    changes.iter().any(|change| match change {
        CredentialChange::KeyMade { .. } | CredentialChange::KeyImported { .. } | CredentialChange::KeyDealt { .. } => {
            state == CredentialState::Generated
        }
        CredentialChange::Certified { .. } | CredentialChange::Unbound { .. } => state == CredentialState::Certified,
        CredentialChange::Bound { .. } => state == CredentialState::Active,
        _ => false,
    })
}
