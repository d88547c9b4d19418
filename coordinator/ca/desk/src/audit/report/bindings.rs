//! The cards that were bound in a period: whether each took effect, and the application that asked for it.

use std::collections::BTreeMap;

use warifu_core::registry::{HISTORY_BEGINNING, HISTORY_MAX};
use warifu_protocol::audit_query::{Filter, Records, kind_of};
use warifu_protocol::description::OrderKind;
use warifu_protocol::limits::ORDER_MILLIS_MAX;
use warifu_protocol::{CredentialChange, CredentialEvent, CredentialId, OrderCommand, OrderId, Sha256, UnixMillis};
use warifu_report::facts::Binding;

use super::events::{applied_once, from_orders};
use super::reader::{Reader, holder_of};
use super::scope::Members;
use super::state;
use crate::audit::entries::of_kinds;
use crate::audit::evidence::BINDINGS;
use crate::audit::{AuditError, FoundEntry};

/// The desk writes an application's note and its binding in one step, without a call between them. So their expiries lie
/// at most this far apart. A person who binds a card by hand takes far longer.
const WRITTEN_TOGETHER_MILLIS: u64 = 1_000;

/// The orders of a period that bind a card.
#[derive(Default)]
pub(super) struct Cards {
    pub(super) bound: Vec<Binding>,
    /// Those with a notice period that were cancelled, or still wait.
    pub(super) announced: Vec<Binding>,
    /// The number of the bound ones that may belong to the announced ones.
    pub(super) unconfirmed: u64,
}

/// An order for a credential, dated by its expiry.
type Written = (CredentialId, UnixMillis);

pub(super) async fn read(reader: &Reader<'_>, members: &Members<'_>) -> Result<Cards, AuditError> {
    let found = reader.in_period(&BINDINGS).await?;
    let mut rows = Vec::from_iter(applied_once(reader, &found).into_iter().map(|one| (one, holder_of(&one.labels))));
    members.keep(reader, &mut rows, |(_, holder)| holder);
    let entries = Vec::from_iter(rows.iter().map(|(found, _)| *found));
    let written = from_orders(reader, &entries, |body| Some((body.command.credential()?, body.not_after))).await?;
    let notes = if rows.is_empty() { Vec::new() } else { notes(reader).await? };
    let mut cards = Cards::default();
    for ((found, holder), application) in rows.into_iter().zip(applications(&written, &notes)) {
        let binding = Binding { at: found.entry.at, holder, officers: found.labels.officers.clone(), application };
        let has_taken_effect = has_taken_effect(reader, found).await;
        cards.unconfirmed += u64::from(has_taken_effect.is_none());
        if has_taken_effect == Some(false) { &mut cards.announced } else { &mut cards.bound }.push(binding);
    }
    Ok(cards)
}

/// Returns the notes that name an application, and may have been written with a binding of the period.
async fn notes(reader: &Reader<'_>) -> Result<Vec<(Written, Sha256)>, AuditError> {
    let (from, to) = (reader.period.from.minus(ORDER_MILLIS_MAX), reader.period.to.plus(ORDER_MILLIS_MAX));
    let filter = Filter { from: Some(from), to: Some(to), ..of_kinds(&[OrderKind::CredentialAnnotated.name()]) };
    let found = reader.look_up(&filter, Records::Omit, None).await?;
    let applied = applied_once(reader, &found);
    let notes = from_orders(reader, &applied, |body| match &body.command {
        OrderCommand::Annotate { credential, note } => {
            Some(((*credential, body.not_after), Binding::application_in(note)?))
        }
        _ => None,
    });
    Ok(notes.await?.into_iter().flatten().collect())
}

/// Returns the application of each binding. A note does not name its card, and its application may have been refused or
/// have been for a certificate alone. So a note counts only for the one binding that was written together with it.
fn applications(bindings: &[Option<Written>], notes: &[(Written, Sha256)]) -> Vec<Option<Sha256>> {
    let places = bindings.iter().enumerate().filter_map(|(place, written)| Some(((*written)?, place)));
    let (places, mut named) = (BTreeMap::from_iter(places), vec![None; bindings.len()]);
    for &((credential, expiry), application) in notes {
        let together = (credential, expiry)..=(credential, expiry.plus(WRITTEN_TOGETHER_MILLIS));
        if let Some((_, place)) = places.range(together).next() {
            named[*place] = Some(application);
        }
    }
    named
}

/// Returns `None` if that cannot be read.
async fn has_taken_effect(reader: &Reader<'_>, found: &FoundEntry) -> Option<bool> {
    if kind_of(&found.entry.event) != OrderKind::AuthenticatorPending.name() {
        return Some(true);
    }
    effect_in(&state::history(reader.auditor, found.labels.credential?).await?, found.labels.order?)
}

/// Tells from a credential's history whether the card that an order announced was bound when its notice period ended.
fn effect_in(history: &[CredentialEvent], order: OrderId) -> Option<bool> {
    let (place, announced) = history.iter().enumerate().find_map(|(place, event)| match event.change {
        CredentialChange::CardPending { card, .. } if event.order == Some(order) => Some((place, card)),
        _ => None,
    })?;
    // A full history drops the events that follow its beginning.
    let is_whole = history.len() < HISTORY_MAX || place >= HISTORY_BEGINNING;
    let end = if is_whole { history.len() } else { HISTORY_BEGINNING };
    let next = history[place + 1..end].iter().find_map(|event| match event.change {
        // The end of a notice period has no order. One with an order binds the card anew.
        CredentialChange::Bound { card, .. } if card == announced => Some(event.order.is_none()),
        CredentialChange::CardPending { card, .. } if card == announced => Some(false),
        _ => None,
    });
    next.or_else(|| is_whole.then_some(false))
}

#[cfg(test)]
mod tests {
    use warifu_protocol::AuthenticatorKind;
    use warifu_testkit::{DAY, NOW};

    use super::*;

    #[test]
    fn a_binding_names_only_the_application_that_was_written_with_it() {
        let at = |credential: u8, millis| (CredentialId::new([credential; 16]), NOW.plus(millis));
        let [second, refused, third, renewal, others] = [1, 2, 3, 4, 5].map(|byte| Sha256::new([byte; 32]));
        let notes = [
            (at(2, 0), others),
            (at(1, DAY), second),
            (at(1, 2 * DAY), refused),
            (at(1, 3 * DAY), third),
            (at(1, 4 * DAY), renewal),
        ];
        let cases = [
            (Some(at(1, 0)), None),
            (Some(at(1, DAY - 1)), None),
            (Some(at(1, DAY + 2)), Some(second)),
            (Some(at(1, DAY + 3)), None),
            (Some(at(1, 3 * DAY)), Some(third)),
            (Some(at(1, 4 * DAY + WRITTEN_TOGETHER_MILLIS + 1)), None),
            (None, None),
        ];
        assert_eq!(applications(&cases.map(|case| case.0), &notes), cases.map(|case| case.1));
    }

    #[test]
    fn an_announced_card_counts_only_if_its_own_notice_period_bound_it() {
        let event = |change, order: Option<u8>| CredentialEvent {
            index: 1,
            at: NOW,
            change,
            order: order.map(|byte| [byte; 16].into()),
            officers: Vec::new(),
        };
        let pending =
            |order| event(CredentialChange::CardPending { card: [7; 32].into(), effective_at: NOW }, Some(order));
        let bound = |card: u8, order| {
            event(CredentialChange::Bound { card: [card; 32].into(), kind: AuthenticatorKind::MyNumberCard }, order)
        };
        let crowded = [vec![pending(1)], vec![event(CredentialChange::Enrolled, None); HISTORY_MAX - 1]].concat();
        for (history, expected) in [
            (vec![pending(1), bound(7, None)], Some(true)),
            (vec![pending(1), bound(8, None)], Some(false)),
            (vec![pending(1), pending(2), bound(7, None)], Some(false)),
            (vec![pending(1), bound(7, Some(2))], Some(false)),
            (vec![pending(2), bound(7, None)], None),
            (crowded, None),
        ] {
            assert_eq!(effect_in(&history, [1; 16].into()), expected, "{history:?}");
        }
    }
}
