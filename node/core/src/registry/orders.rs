//! Orders: the checks of their approvals and validity, and their execution.

use warifu_protocol::wire::{Applied, ObjectRef};
use warifu_protocol::{
    Name, ObjectVersion, Order, OrderBody, OrderCommand, OrderObject, PublicKey, Refusal, Sha256, TerminalId,
    UnixMillis,
};

use super::bindings::{self, BindingEvidence};
use super::ceremony::orders::Kept;
use super::ceremony::{ed25519, refreshes_due, rsa};
use super::context::{ApplyAbort, Context};
use super::credentials::Crls;
use super::crl::sets::{self, AnnouncedSet};
use super::crl::uploads::{self, Announced};
use super::licences::TakenLicence;
use super::old_rules::Rule;
use super::reader::{Registry, encode, key, read, table};
use super::records::{FacilityRecord, TerminalRecord};
use super::store::{Overlay, StateStore, StateStoreError};
use super::{credentials, evidence, handover, inbox, marks, names, next_keys, reasons, roster, sessions, switch};

/// Ended orders that one order clears away: more than one, so that they cannot pile up.
const CLEARED_PER_ORDER: usize = 8;

pub(super) fn apply<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
) -> Result<Applied, ApplyAbort> {
    let body = &order.body;
    context.check_cluster(body.cluster)?;
    check_time(context, order)?;
    let digest = body.digest();
    if state.order_applied(digest)? {
        return Err(Refusal::OrderReplayed.into());
    }
    check_not_lost(state, digest)?;
    // Authority is checked before the object, so a refusal for the object's state shows that the order was genuine.
    // Nodes end their holds on such a refusal.
    context.cluster.check_authority(order)?;
    if let OrderObject::Existing(ObjectRef::Credential(credential)) = body.command.spec().object {
        credentials::existing(state, credential)?;
    }
    let version = state.version_for(&body.command)?;
    // The version keeps a delayed order from undoing a later one. A stop is exempt, so that no other change can void
    // it.
    if !body.command.is_stopping() && body.object_version != version {
        return Err(Refusal::ObjectVersionMoved { written: body.object_version, current: version }.into());
    }
    check_holder(state, body)?;
    let applied = carry_out(state, context, order)?;
    inbox::note_applied(state, context.now, order, digest)?;
    clear_ended(state, context)?;
    names::clear_unused(state, context.now)?;
    // After its expiry `check_time` refuses a replay, so the digest need not be kept longer.
    remember(state, digest, body.not_after);
    Ok(applied)
}

/// Records an order as applied until it expires.
pub(super) fn remember<S: StateStore>(state: &mut Overlay<'_, S>, digest: Sha256, not_after: UnixMillis) {
    state.put(key(table::ORDER, &[digest.as_ref()]), encode(&not_after));
    state.put(key(table::ORDER_EXPIRY, &[&not_after.0.to_be_bytes(), digest.as_ref()]), Vec::new());
}

/// Records an order as lost until it expires. It stays in the table of applied orders, with an empty value.
pub(super) fn lose<S: StateStore>(state: &mut Overlay<'_, S>, digest: Sha256, not_after: UnixMillis) {
    remember(state, digest, not_after);
    state.put(key(table::ORDER, &[digest.as_ref()]), Vec::new());
}

/// Returns true if a recovery has lost the order with this digest. That is known until the order expires.
pub fn is_order_lost<S: StateStore>(state: &S, digest: Sha256) -> Result<bool, StateStoreError> {
    Ok(state.get(&key(table::ORDER, &[digest.as_ref()]))?.is_some_and(|expiry| expiry.is_empty()))
}

pub(super) fn check_not_lost<S: StateStore>(state: &S, digest: Sha256) -> Result<(), ApplyAbort> {
    if !is_order_lost(state, digest)? {
        Ok(())
    } else if Rule::LostOrderCode.holds(state)? {
        Err(Refusal::OrderLost.into())
    } else {
        Err(Refusal::InboxRefused { reason: Refusal::OrderLost.to_string() }.into())
    }
}

/// Refuses an order that names a holder, if the state knows its credential as anything but that holder's newest.
pub(super) fn check_holder<S: StateStore>(state: &S, body: &OrderBody) -> Result<(), ApplyAbort> {
    let Some(credential) = body.command.credential().filter(|_| body.names_holder()) else { return Ok(()) };
    let Some(record) = state.credential(credential)? else { return Ok(()) };
    if !Rule::NamedHolders.holds(state)? {
        return Ok(());
    }
    // The desk gets the credential's id from a coordinator, which could otherwise aim the order at somebody else.
    let found = if !body.names(&body.holder_to_name(&record.holder, &record.subject)) {
        "another holder's"
    } else if state.credential_of(&record.holder)?.is_some_and(|newest| newest != credential) {
        "an earlier one of its holder"
    } else {
        return Ok(());
    };
    let needs = "the newest credential of the holder that the order names; report the coordinator that looked it up";
    Err(Refusal::CredentialState { state: found.to_owned(), needs: needs.to_owned() }.into())
}

pub(super) fn check_time(context: &Context<'_>, order: &Order) -> Result<(), Refusal> {
    let (not_after, limit_millis) = (order.body.not_after, context.cluster.policy.order_millis_max);
    if not_after < context.now {
        return Err(Refusal::OrderExpired { not_after });
    }
    // The limit bounds how long a signed order can be withheld and then used, and how long its digest is kept.
    if not_after > context.now.plus(limit_millis) {
        return Err(Refusal::OrderLifeTooLong { limit_millis });
    }
    Ok(())
}

pub(super) fn carry_out<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
) -> Result<Applied, ApplyAbort> {
    let id = order.body.id;
    match &order.body.command {
        OrderCommand::Enrol { enrolments } => {
            Kept::Opening.write(state, id.into(), order)?;
            credentials::enrol(state, context, id, enrolments)
        }
        OrderCommand::InstallCertificate { credential, certificate, intermediates } => {
            let taken = TakenLicence::by(context.cluster, order);
            credentials::install_certificate(
                state,
                context,
                *credential,
                (certificate, intermediates),
                Crls::Fresh,
                taken,
            )
        }
        OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, bound_card } => {
            let evidence = BindingEvidence { binding, certificate, intermediates, card_signature };
            bindings::bind(state, context, &evidence, bound_card.as_ref())
        }
        OrderCommand::BindWithNotice { binding, certificate, intermediates, card_signature } => {
            let evidence = BindingEvidence { binding, certificate, intermediates, card_signature };
            bindings::bind_with_notice(state, context, id, &evidence)
        }
        OrderCommand::BindByHandover { binding, certificate, intermediates, card_signature, old_card, handover } => {
            let evidence = BindingEvidence { binding, certificate, intermediates, card_signature };
            handover::binding::bind(state, context, &evidence, *old_card, handover)
        }
        OrderCommand::UnbindAuthenticator { credential, card } => bindings::unbind(state, *credential, *card),
        OrderCommand::SuspendBinding { credential, card } => {
            handover::binding::suspend_or_successor(state, *credential, *card)
        }
        OrderCommand::Destroy { credential } => credentials::destroy(state, context, *credential),
        OrderCommand::ResumeBinding { credential, card } => bindings::resume(state, *credential, *card),
        OrderCommand::Suspend { credential } => credentials::suspend(state, *credential),
        OrderCommand::Resume { credential } => credentials::resume(state, context, *credential),
        OrderCommand::Revoke { credential } => credentials::revoke(state, context, *credential),
        OrderCommand::StopWithReason { credential, stop, reason } => {
            reasons::stop(state, context, id, (*credential, *stop), *reason)
        }
        OrderCommand::WithdrawMark { credential, key, entries } => {
            marks::withdraw(state, (order, context.now), *credential, *key, entries)
        }
        OrderCommand::Rename { credential, subject } => credentials::rename(state, *credential, subject),
        OrderCommand::DealKeys { keys } => rsa::dealing::open(state, context, order, keys),
        OrderCommand::NewRsaKeys { enrolments, bits, dealer } => {
            inbox::order_new_keys(state, context, order, (enrolments, *bits, dealer))
        }
        OrderCommand::DealNewKeys { order: digest, keys } => inbox::deal_new_keys(state, context, order, *digest, keys),
        OrderCommand::GenerateRsaKeys { bits, .. } | OrderCommand::GenerateNextKeys { bits, .. } => {
            rsa::generation::enqueue(state, context, order, *bits)
        }
        OrderCommand::CancelNextKey { credential, key } => next_keys::cancel(state, context, *credential, *key),
        OrderCommand::SwitchKey { .. } => switch::ordered(state, context, order),
        // The history has it from the order itself.
        OrderCommand::Annotate { .. } => Ok(Applied::Done),
        OrderCommand::CloseSession { session } => sessions::close(state, *session),
        OrderCommand::Refresh { credentials } => ed25519::refresh::start(state, context, id, credentials),
        OrderCommand::RefreshAll { held_by } => refreshes_due::order_all(state, context, *held_by),
        OrderCommand::Import { import } => ed25519::dealing::start(state, context, order, import),
        OrderCommand::EnrolFacility { facility } => enrol_facility(state, facility),
        OrderCommand::EndFacility { facility } => end_facility(state, context, facility),
        OrderCommand::RecordNames { names, .. } => names::record(state, context.now, names),
        OrderCommand::AnnotateAll { notes } => names::check_notes(state, notes),
        OrderCommand::EnrolTerminal { terminal, facility, key } => enrol_terminal(state, *terminal, facility, *key),
        OrderCommand::RetireTerminal { terminal } => retire_terminal(state, *terminal),
        OrderCommand::ChangeClient(change) => super::clients::change(state, change),
        OrderCommand::UpdateCrl { hash, number, size, pieces, issuer } => {
            let upload = Announced { hash: *hash, number: *number, size: *size, pieces, issuer: issuer.as_ref() };
            uploads::announce(state, context, id, &upload)
        }
        OrderCommand::UpdateCrls { lists, size, pieces, issuers } => {
            sets::announce(state, context, id, &AnnouncedSet { lists: *lists, size: *size, pieces, issuers })
        }
        OrderCommand::Retention(order) => evidence::order_retention(state, context, *order),
        OrderCommand::AcceptAnswers { since, roster } => super::ocsp::answers::accept(state, context, *since, *roster),
        OrderCommand::UpdatePolicy { .. }
        | OrderCommand::SetStatusSources { .. }
        | OrderCommand::SetRosterNames { .. }
        | OrderCommand::UpdateAnchors { .. }
        | OrderCommand::UpdateRoster { .. }
        | OrderCommand::SetMinorityThreshold { .. }
        | OrderCommand::MakeStrict(_)
        | OrderCommand::SetKeyRules { .. }
        | OrderCommand::ReplaceStore { .. } => roster::revise(state, context, order),
    }
}

fn enrol_facility<S: StateStore>(state: &mut Overlay<'_, S>, facility: &Name) -> Result<Applied, ApplyAbort> {
    if state.facility(facility)?.is_some() {
        return Err(Refusal::FacilityExists { facility: facility.clone() }.into());
    }
    let id = facility.as_str().as_bytes();
    let ended: Option<FacilityRecord> = read(state, &key(table::FACILITY, &[id]))?;
    if ended.is_some() {
        state.delete(key(table::FACILITY_ENDED, &[id]));
    }
    // The version continues, so that an order to end the earlier enrolment cannot end this one.
    let record = FacilityRecord { version: ObjectVersion(ended.map_or(1, |ended| ended.version.0 + 1)) };
    state.put(key(table::FACILITY, &[id]), encode(&record));
    Ok(Applied::Done)
}

fn end_facility<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    facility: &Name,
) -> Result<Applied, ApplyAbort> {
    if state.facility(facility)?.is_none() {
        return Err(Refusal::FacilityUnknown { facility: facility.clone() }.into());
    }
    state.put(key(table::FACILITY_ENDED, &[facility.as_str().as_bytes()]), encode(&context.now));
    Ok(Applied::Done)
}

fn enrol_terminal<S: StateStore>(
    state: &mut Overlay<'_, S>,
    terminal: TerminalId,
    facility: &Name,
    terminal_key: PublicKey,
) -> Result<Applied, ApplyAbort> {
    sessions::check_key(&terminal_key, "a terminal's key")?;
    if state.facility(facility)?.is_none() {
        return Err(Refusal::FacilityUnknown { facility: facility.clone() }.into());
    }
    // An id is never used again, so that no new enrolment revives a retired terminal or its sessions.
    if state.terminal(terminal)?.is_some() || super::recovery::has_tombstone(state, table::TERMINAL, terminal.as_ref())?
    {
        return Err(Refusal::TerminalExists { terminal }.into());
    }
    let record =
        TerminalRecord { version: ObjectVersion(1), facility: facility.clone(), key: terminal_key, retired: false };
    state.put(key(table::TERMINAL, &[terminal.as_ref()]), encode(&record));
    Ok(Applied::Done)
}

fn retire_terminal<S: StateStore>(state: &mut Overlay<'_, S>, terminal: TerminalId) -> Result<Applied, ApplyAbort> {
    let mut record = state.terminal(terminal)?.ok_or(Refusal::TerminalUnknown { terminal })?;
    record.retired = true;
    record.version.0 += 1;
    state.put(key(table::TERMINAL, &[terminal.as_ref()]), encode(&record));
    Ok(Applied::Done)
}

fn clear_ended<S: StateStore>(state: &mut Overlay<'_, S>, context: &Context<'_>) -> Result<(), ApplyAbort> {
    let to = key(table::ORDER_EXPIRY, &[&context.now.0.to_be_bytes()]);
    for (expiry, _) in state.scan(&[table::ORDER_EXPIRY], &to, CLEARED_PER_ORDER)? {
        if let Some(digest) = expiry.get(1 + size_of::<u64>()..) {
            state.delete(key(table::ORDER, &[digest]));
        }
        state.delete(expiry);
    }
    Ok(())
}
