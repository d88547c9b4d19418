//! The commands that change the inbox.

use warifu_protocol::limits::{APPROVALS_MAX, INBOX_COMMAND_ORDERS_MAX, INBOX_ORDER_BYTES_MAX};
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    Approval, ClusterRecord, Consent, Declining, Endorsement, InboxCommand, InboxEntry, InboxState, NodeId, NodeSigned,
    Objection, OfficerEntry, Order, OrderCommand, Posting, Reference, Refusal, Sha256, SiteDeclining, UnixMillis,
};

use super::entries::{self, new_entry};
use super::{new_keys, redrafts, rivals};
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::nodes::check_signature;
use crate::registry::old_rules::Rule;
use crate::registry::orders::{check_not_lost, check_time};
use crate::registry::reader::{Registry as _, encode};
use crate::registry::refusals::{check_count, too_large};
use crate::registry::replacements::logged_consents;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Applies a command. Orders that have ended are skipped, so that one of them does not fail its batch. A command that
/// changes nothing is refused as a replay, which keeps it out of the log.
pub(in crate::registry) fn apply<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    command: &InboxCommand,
) -> Result<Applied, ApplyAbort> {
    let revision = entries::inbox_revision(state)?;
    match command {
        InboxCommand::Post(postings) => bounded(postings)?.iter().try_for_each(|one| post(state, context, one))?,
        InboxCommand::Endorse(endorsements) => {
            for Endorsement { order, approvals, consents } in bounded(endorsements)? {
                check_not_lost(state, *order)?;
                let found = existing(state, *order)?;
                endorse(state, context, found, approvals, consents)?;
            }
        }
        InboxCommand::Decline(declining) => decline(state, context, declining)?,
        InboxCommand::Object(signed) => object(state, context, signed)?,
    }
    if entries::inbox_revision(state)? == revision { Err(Refusal::OrderReplayed.into()) } else { Ok(Applied::Done) }
}

/// Records that an order was applied, from the inbox or from a file. An order for new keys always gets an entry, by
/// which its dealer finds it.
pub(in crate::registry) fn note_applied<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
    order: &Order,
    digest: Sha256,
) -> Result<(), StateStoreError> {
    let outcome = new_keys::dealer_of(order).map_or(InboxState::Done { at: now }, |dealer| InboxState::Dealing {
        dealer: dealer.clone(),
        left: Vec::new(),
        in_progress: 0,
    });
    let (place, entry) = match entries::find(state, digest)? {
        Some((place, entry)) => (Some(place), entry),
        None if outcome.is_open() => (None, new_entry(order, digest, None, now)),
        None => return Ok(()),
    };
    entries::write(state, place, InboxEntry { order: Some(order.clone()), state: outcome, ..entry }, now)
}

/// Records that a site's consent was logged beside an order: it ends the site's objection, and the leader looks at the
/// inbox again.
pub(in crate::registry) fn note_consented<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
    consent: &NodeSigned<Consent>,
) -> Result<(), StateStoreError> {
    let Some((place, mut entry)) = entries::find(state, consent.body.order)? else { return Ok(()) };
    if !collecting(&entry, now).is_some_and(|order| order.body.command.replaces_store()) {
        return Ok(());
    }
    entry.objections.retain(|objection| objection.node != consent.node);
    entries::write(state, Some(place), entry, now)
}

fn post<S: StateStore>(state: &mut Overlay<'_, S>, context: &Context<'_>, posting: &Posting) -> Result<(), ApplyAbort> {
    let Posting { order, batch, by } = posting;
    let digest = order.body.digest();
    context.check_cluster(order.body.cluster)?;
    context.cluster.verify_officer(by, &Posting::message(digest, *batch))?;
    if let Some(found) = entries::find(state, digest)? {
        return endorse(state, context, found, &order.approvals, &order.consents);
    }
    check_time(context, order)?;
    check_not_lost(state, digest)?;
    context.cluster.check_key_rules(&order.body.command)?;
    if state.order_applied(digest)? {
        return Err(refused(format!("order {} was applied already", order.body.id)));
    }
    if matches!(order.body.command, OrderCommand::DealNewKeys { .. }) {
        return Err(refused("a dealer submits a dealing directly".to_owned()));
    }
    if Rule::RivalsRefused.holds(&*state)?
        && let Some(credential) = rivals::served_by_rival(&*state, &order.body.command, context.now)?
    {
        return Err(Refusal::NextKeyExists { credential }.into());
    }
    if encode(&order.body).len() > INBOX_ORDER_BYTES_MAX {
        return Err(refused(format!("an order has more than {INBOX_ORDER_BYTES_MAX} bytes; split it")));
    }
    let status = check_signatures(context.cluster, order)?;
    let entry = InboxEntry { state: status, ..new_entry(order, *batch, Some(by.clone()), context.now) };
    entries::write(state, None, entry, context.now)?;
    if let Some((entries::Usage { orders, bytes }, are_open)) = entries::exceeded(state, &by.officer)? {
        let (kind, end) = if are_open { ("open orders", "applied or declined") } else { ("orders", "removed") };
        return Err(refused(format!(
            "it holds at most {orders} {kind} and {bytes} bytes of officer {}; let another officer post these orders, \
             use order files, or wait until older ones are {end}",
            by.officer
        )));
    }
    Ok(())
}

fn endorse<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    (place, mut entry): (u64, InboxEntry),
    approvals: &[Approval],
    consents: &[NodeSigned<Consent>],
) -> Result<(), ApplyAbort> {
    if approvals.len() > APPROVALS_MAX || consents.len() > usize::from(NodeId::MAX) {
        return Err(too_large("approvals or consents", APPROVALS_MAX).into());
    }
    let Some(stored) = collecting(&entry, context.now) else { return Ok(()) };
    context.cluster.check_key_rules(&stored.body.command)?;
    let mut order = stored.clone();
    context.cluster.retain_valid(&mut order);
    for approval in approvals {
        if order.approvals.iter().all(|known| known.officer != approval.officer) {
            order.approvals.push(approval.clone());
        }
    }
    for consent in consents {
        if order.consents.iter().all(|known| known.node != consent.node) {
            order.consents.push(consent.clone());
        }
    }
    let status = check_signatures(context.cluster, &order)?;
    if order == *stored && status == entry.state {
        return Ok(());
    }
    entry.objections.retain(|objection| order.consents.iter().all(|consent| consent.node != objection.node));
    Ok(entries::write(state, Some(place), InboxEntry { order: Some(order), state: status, ..entry }, context.now)?)
}

fn decline<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    Declining { orders, reason, by }: &Declining,
) -> Result<(), ApplyAbort> {
    let message = Declining::message(context.cluster.cluster, bounded(orders)?, reason);
    let officer = context.cluster.verify_officer(by, &message)?;
    for digest in orders {
        let (place, entry) = existing(state, *digest)?;
        let has_ended =
            !entry.state.is_open() || new_keys::progress(state, &entry)?.is_some_and(|progress| !progress.is_open());
        let Some(order) = entry.order.as_ref().filter(|_| !has_ended) else { continue };
        if redrafts::is_redraft(&entry) {
            return Err(refused(format!(
                "order {} is for keys that were ordered already, so it cannot be declined; to give one up, cancel that \
                 next key, or destroy the credential if it has no key yet",
                order.body.id
            )));
        }
        if entry.posted_by.as_ref().is_none_or(|poster| poster.officer != officer.id) {
            check_may_decline(context.cluster, officer, order)?;
        }
        let declined = InboxState::Declined { by: officer.id.clone(), reason: reason.clone() };
        entries::write(state, Some(place), InboxEntry { state: declined, ..entry }, context.now)?;
    }
    Ok(())
}

/// Returns true if an officer may decline an order that somebody else has posted.
#[must_use]
pub fn may_decline(cluster: &ClusterRecord, officer: &OfficerEntry, order: &Order) -> bool {
    check_may_decline(cluster, officer, order).is_ok()
}

fn check_may_decline(cluster: &ClusterRecord, officer: &OfficerEntry, order: &Order) -> Result<(), ApplyAbort> {
    let (id, command) = (&officer.id, &order.body.command);
    if !cluster.role_approves(officer.role, command.class()) && new_keys::dealer_of(order) != Some(id) {
        return Err(refused(format!(
            "officer {id} may not decline order {}; only its poster and the officers who can approve it may",
            order.body.id
        )));
    }
    if matches!(command, OrderCommand::UpdateRoster { officers, .. } if !officers.contains(officer)) {
        return Err(refused(format!("officer {id} may not decline the order that removes or replaces that officer")));
    }
    Ok(())
}

fn object<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<SiteDeclining>,
) -> Result<(), ApplyAbort> {
    check_signature(context, signed)?;
    let node = signed.node;
    let (place, mut entry) = existing(state, signed.body.order)?;
    let Some(order) = collecting(&entry, context.now) else { return Ok(()) };
    let has_consented = match logged_consents(state, order)? {
        Some(logged) => logged.sites.contains(&node),
        None if order.body.command.class().needs_consent() => order.consents.iter().any(|consent| consent.node == node),
        None => return Err(Refusal::ConsentUnneeded.into()),
    };
    if has_consented {
        return Err(refused(format!("node {node} has consented already; ask an officer to decline the order")));
    }
    if entry.objections.iter().any(|objection| objection.node == node) {
        return Ok(());
    }
    entry.objections.push(Objection { node, reason: signed.body.reason.clone() });
    Ok(entries::write(state, Some(place), entry, context.now)?)
}

/// Returns the order of an entry that still takes signatures.
fn collecting(entry: &InboxEntry, now: UnixMillis) -> Option<&Order> {
    let takes_more = matches!(entry.state, InboxState::Waiting | InboxState::Submitting) && entry.not_after >= now;
    entry.order.as_ref().filter(|_| takes_more)
}

/// Verifies every signature on an order, and returns the state that they give it.
fn check_signatures(cluster: &ClusterRecord, order: &Order) -> Result<InboxState, Refusal> {
    let class = order.body.command.class();
    let mut status = InboxState::Submitting;
    for checked in [cluster.check_approvals(order, class), cluster.check_consents(order, class)] {
        match checked {
            Ok(()) => {}
            Err(Refusal::ApprovalsMissing { .. } | Refusal::ConsentsMissing { .. }) => status = InboxState::Waiting,
            Err(refusal) => return Err(refusal),
        }
    }
    Ok(status)
}

fn existing<S: StateStore>(state: &S, digest: Sha256) -> Result<(u64, InboxEntry), ApplyAbort> {
    let missing = || refused(format!("it has no order {}; list the inbox again", Reference::of(digest)));
    entries::find(state, digest)?.ok_or_else(missing)
}

fn bounded<T>(orders: &[T]) -> Result<&[T], Refusal> {
    check_count(orders, "orders in one change to the inbox", INBOX_COMMAND_ORDERS_MAX)?;
    Ok(orders)
}

const fn refused(reason: String) -> ApplyAbort {
    ApplyAbort::Refused(Refusal::InboxRefused { reason })
}
