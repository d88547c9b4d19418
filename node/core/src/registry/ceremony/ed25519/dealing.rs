//! The replicated state of imports: the confirmations that they need, and the cleanup of a failed import.

use warifu_protocol::limits::IMPORTS_OPEN_MAX;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    CeremonyId, ImportAbort, ImportConfirm, ImportFailure, KeyImport, NodeSigned, Order, Origin, Refusal,
};

use super::generation;
use crate::import::check_import;
use crate::registry::ceremony::orders;
use crate::registry::ceremony::orders::Kept;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials;
use crate::registry::nodes::check_signature;
use crate::registry::reader::{Registry, encode, key, table};
use crate::registry::records::{CredentialKey, EpochMade, ImportRecord, ImportStep, ImportTerms};
use crate::registry::refusals::{check_participant, malformed, too_large};
use crate::registry::store::{Overlay, StateStore};

/// An import waits for all nodes this many times the policy's deadline of a ceremony. Its packets come from a person's
/// machine, and a missed deadline means that the seed must be taken out again.
const IMPORT_DEADLINES: u64 = 10;

/// Opens an import: the credential is there without a key, and its public key is taken, until every node has confirmed.
pub(in crate::registry) fn start<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
    import: &KeyImport,
) -> Result<Applied, ApplyAbort> {
    let id = credentials::new_ceremony(state, order.body.id)?;
    if state.open_imports(IMPORTS_OPEN_MAX)?.len() >= IMPORTS_OPEN_MAX {
        return Err(too_large("the number of open imports", IMPORTS_OPEN_MAX).into());
    }
    let unusable = || Refusal::ImportRefused { reason: "it has no public key".to_owned() };
    let package = check_import(import, context.cluster.threshold, &context.cluster.node_ids())?;
    let group_key = import.group_key().ok_or_else(unusable)?;
    crate::registry::marks::check_unmarked(state, warifu_protocol::Sha256::new(*group_key.as_bytes()))?;
    if let Some(credential) = state.credential_with_key(group_key.as_bytes())? {
        return Err(Refusal::KeyUsed { credential }.into());
    }
    let officers = order.approvals.iter().map(|approval| approval.officer.clone()).collect();
    let credential = import.enrolment.credential;
    credentials::admit(state, order.body.id, &import.enrolment, Origin::Imported { order: order.body.id, officers })?;
    state.put(key(table::GROUP_KEY, &[group_key.as_ref()]), encode(&credential));
    let stores = state.store_numbers()?;
    let public_key_package = package.encode().map_err(|_| unusable())?.into();
    let record = ImportRecord {
        credential,
        participants: stores.holdings(&context.cluster.node_ids()),
        deadline: context.now.plus(IMPORT_DEADLINES * context.cluster.policy.ceremony_millis_max),
        step: ImportStep::Open,
        confirmed: Vec::new(),
        terms: Some(ImportTerms { import: import.clone(), public_key_package }),
    };
    write(state, id, &record);
    Kept::Opening.write(state, id, order)?;
    state.put(key(table::IMPORT_OPEN, &[id.as_ref()]), Vec::new());
    Ok(Applied::CeremonyStarted(id))
}

/// A participant has its share. With the last one the key comes into use.
pub(in crate::registry) fn confirm<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<ImportConfirm>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (node, id) = (message.node, message.body.ceremony);
    let (mut record, terms) = open(state, id)?;
    check_participant(&record.nodes(), node)?;
    if message.body.transcript != terms.import.transcript(context.cluster.cluster, id) {
        return Err(malformed("the confirmation", "it is of another import than was ordered").into());
    }
    generation::note(&mut record.confirmed, node)?;
    if record.confirmed != record.nodes() {
        write(state, id, &record);
        return Ok(Applied::Done);
    }
    // A site that has left or lost its disk since has no share, whatever it confirmed. The import then fails, because a
    // new key must have all n shares.
    if !state.store_numbers()?.holds_all(&record.participants) {
        fail(state, id, record)?;
        return Ok(Applied::Done);
    }
    let mut credential = credentials::existing(state, record.credential)?;
    let group_key = terms.import.group_key().ok_or(Refusal::CeremonyStep)?;
    credential.key =
        Some(CredentialKey { group_key: *group_key.as_bytes(), public_key_package: terms.public_key_package });
    credential.share_nodes.clone_from(&record.participants);
    credential.epoch_made = EpochMade { index: context.index, at: context.now, given: record.nodes() };
    credential.state = CredentialState::Generated;
    credentials::write_changed(state, record.credential, credential);
    end(state, id, record, ImportStep::Done)?;
    Ok(Applied::Done)
}

/// A participant cannot go on, or the deadline has passed by the log's time.
pub(in crate::registry) fn abort<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<ImportAbort>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (node, id) = (message.node, message.body.ceremony);
    let (record, _) = open(state, id)?;
    check_participant(&record.nodes(), node)?;
    match message.body.cause {
        ImportFailure::Overdue if context.now < record.deadline => {
            return Err(Refusal::CeremonyNotOverdue { deadline: record.deadline }.into());
        }
        // This node has already confirmed that its packet is usable.
        ImportFailure::PacketUnusable if record.confirmed.contains(&node) => {
            return Err(Refusal::CeremonyDuplicate { node }.into());
        }
        ImportFailure::Overdue | ImportFailure::PacketUnusable => {}
    }
    fail(state, id, record)?;
    Ok(Applied::Done)
}

fn open<S: StateStore>(state: &S, ceremony: CeremonyId) -> Result<(ImportRecord, ImportTerms), ApplyAbort> {
    let record = state.import(ceremony)?.ok_or(Refusal::CeremonyUnknown { ceremony })?;
    match (record.step, record.terms.clone()) {
        (ImportStep::Open, Some(terms)) => Ok((record, terms)),
        (ImportStep::Open | ImportStep::Done | ImportStep::Failed, _) => Err(Refusal::CeremonyStep.into()),
    }
}

/// The credential is forgotten and its holder and key are free again; nodes delete what they stored.
pub(in crate::registry) fn fail<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CeremonyId,
    record: ImportRecord,
) -> Result<(), ApplyAbort> {
    if let Some(group_key) = record.terms.as_ref().and_then(|terms| terms.import.group_key()) {
        state.delete(key(table::GROUP_KEY, &[group_key.as_ref()]));
    }
    credentials::forget(state, record.credential)?;
    end(state, id, record, ImportStep::Failed)?;
    Ok(())
}

fn end<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CeremonyId,
    mut record: ImportRecord,
    step: ImportStep,
) -> Result<(), ApplyAbort> {
    record.step = step;
    record.terms = None;
    state.delete(key(table::IMPORT_OPEN, &[id.as_ref()]));
    write(state, id, &record);
    Ok(orders::forget(state, id)?)
}

fn write<S: StateStore>(state: &mut Overlay<'_, S>, id: CeremonyId, record: &ImportRecord) {
    state.put(key(table::IMPORT, &[id.as_ref()]), encode(record));
}
