//! New RSA keys. Officers order them without a modulus, and the dealer whom they name supplies the keys afterwards.
//!
//! The applied order stays in the inbox until it expires or is declined. It reserves nothing: a credential is created
//! when its dealing opens, and deleted if that is abandoned. A credential's identifier can be in use only once, so
//! each holder gets one key however often the dealer starts again.

use warifu_protocol::limits::DEALING_KEYS_MAX;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    Enrolment, InboxEntry, InboxState, KeyMaking, KeyToDeal, Name, OfficerRole, Order, OrderCommand, Origin, Refusal,
    Sha256,
};
use warifu_threshold::rsa::KeySize;

use super::entries;
use crate::registry::ceremony::orders::Kept;
use crate::registry::ceremony::rsa;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials;
use crate::registry::old_rules::Rule;
use crate::registry::orders::check_time;
use crate::registry::reader::Registry as _;
use crate::registry::refusals::check_count;
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// Checks that the keys could be dealt now.
pub(in crate::registry) fn order_new_keys<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    order: &Order,
    (enrolments, bits, dealer): (&[Enrolment], u16, &Name),
) -> Result<Applied, ApplyAbort> {
    check_count(enrolments, "keys to deal", DEALING_KEYS_MAX)?;
    if KeySize::from_bits(bits.into()).is_none() {
        return Err(refused(format!("RSA keys have 2048, 3072 or 4096 bits, not {bits}")));
    }
    check_dealer(context, dealer)?;
    rsa::dealing::members(context)?;
    let mut trial = Overlay::new(state);
    for enrolment in enrolments {
        credentials::admit(&mut trial, order.body.id, enrolment, Origin::Generated)?;
    }
    Ok(Applied::Done)
}

/// Opens a dealing of keys that the order with this digest allows.
pub(in crate::registry) fn deal_new_keys<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    dealing: &Order,
    digest: Sha256,
    keys: &[KeyToDeal],
) -> Result<Applied, ApplyAbort> {
    let not_ordered = || refused("its order was not applied, or was declined; check the inbox".to_owned());
    let (place, entry) = entries::find(state, digest)?.ok_or_else(not_ordered)?;
    let is_applied = matches!(entry.state, InboxState::Dealing { .. });
    let order = entry.order.as_ref().filter(|_| is_applied).ok_or_else(not_ordered)?;
    let OrderCommand::NewRsaKeys { enrolments, bits, dealer } = &order.body.command else { return Err(not_ordered()) };
    check_time(context, order)?;
    check_dealer(context, dealer)?;
    if Rule::DealerApprovals.holds(state)? {
        let mut current = order.clone();
        context.cluster.retain_valid(&mut current);
        if !context.cluster.is_complete(&current) {
            let reason = "its order lacks approvals under the current roster and policy; order the keys again";
            return Err(refused(reason.to_owned()));
        }
    }
    if !dealing.approvals.iter().map(|approval| &approval.officer).eq([dealer]) {
        return Err(refused(format!("officer {dealer} alone may deal these keys")));
    }
    if dealing.body.dealing_roster().is_none() {
        return Err(refused("its identifier names no roster".to_owned()));
    }
    let is_ordered = |key: &KeyToDeal| {
        let is_plain = key.made == KeyMaking::Dealt && key.certificate.is_none() && key.intermediates.is_empty();
        is_plain && key.bits == *bits && enrolments.contains(&key.enrolment)
    };
    if let Some(key) = keys.iter().find(|key| !is_ordered(key)) {
        return Err(refused(format!("the key of holder {} is not as the officers ordered it", key.enrolment.holder)));
    }
    let mut officers = entry.approved_by.clone();
    if !officers.contains(dealer) {
        officers.push(dealer.clone());
    }
    let applied = rsa::dealing::open_for(state, context, dealing, keys, (entry.id, &officers))?;
    Kept::Mandate.write(state, dealing.body.id.into(), order)?;
    entries::write(state, Some(place), entry, context.now)?;
    Ok(applied)
}

pub(super) const fn dealer_of(order: &Order) -> Option<&Name> {
    if let OrderCommand::NewRsaKeys { dealer, .. } = &order.body.command { Some(dealer) } else { None }
}

/// Derives the state of an applied order for new keys from its credentials; `None` for other entries.
pub(super) fn progress<S: StateStore>(state: &S, entry: &InboxEntry) -> Result<Option<InboxState>, StateStoreError> {
    let (InboxState::Dealing { dealer, .. }, Some(OrderCommand::NewRsaKeys { enrolments, .. })) =
        (&entry.state, entry.order.as_ref().map(|order| &order.body.command))
    else {
        return Ok(None);
    };
    let (mut left, mut in_progress, mut taken) = (Vec::new(), 0, None);
    for Enrolment { credential, holder, .. } in enrolments {
        match state.credential(*credential)? {
            Some(record) if record.state == CredentialState::Generating => in_progress += 1,
            Some(_) => {}
            None if state.credential_of(holder)?.is_some() => taken = Some(holder),
            None => left.push(*credential),
        }
    }
    Ok(Some(match taken {
        _ if !left.is_empty() || in_progress > 0 => InboxState::Dealing { dealer: dealer.clone(), left, in_progress },
        Some(holder) => InboxState::Blocked {
            reason: format!("holder {holder} got a credential by another order; nothing else is left to deal"),
        },
        None => InboxState::Done { at: entry.changed_at },
    }))
}

fn check_dealer(context: &Context<'_>, dealer: &Name) -> Result<(), ApplyAbort> {
    match context.cluster.officer(dealer) {
        None => Err(Refusal::OfficerUnknown { officer: dealer.clone() }.into()),
        Some(officer) if officer.role.only_reads() => {
            Err(refused(format!("officer {dealer} is an {}; name another dealer", officer.role)))
        }
        Some(officer) if context.cluster.is_strict() && officer.role == OfficerRole::Administrator => {
            Err(refused(format!("officer {dealer} is an administrator; name another dealer")))
        }
        Some(_) => Ok(()),
    }
}

const fn refused(reason: String) -> ApplyAbort {
    ApplyAbort::Refused(Refusal::DealingRefused { reason })
}
