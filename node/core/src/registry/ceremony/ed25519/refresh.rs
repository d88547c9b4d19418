//! The replicated state of Ed25519 refreshes: the same rounds as a key generation, then two epochs side by side until
//! all nodes have the new one.
//!
//! A refresh is a key generation among the nodes that hold shares, with polynomials that have no constant: the key
//! and the threshold stay. At least t + 1 take part.
//!
//! 1. As a key generation until all have confirmed. The share of the next epoch is sealed beside the old one. *A
//!    crash, or a refresh that is given up, changes nothing: the old epoch signs on.*
//! 2. `CeremonyStep::Switch`: the record names the new epoch and the one before. Nodes sign in either, never with
//!    shares of both, and coordinators use the newer one.
//! 3. Each participant logs `EpochReceived`. When all have, or three deadlines later, `EpochRetired` ends the old
//!    epoch. Whoever has not said that it has the new one counts as without a share and is repaired. The old epoch
//!    stays while fewer than t of today's stores have said it.
//! 4. Nodes delete shares of ended epochs in the background, and the next rotation of the key-encryption key shreds
//!    them.

use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::wire::Applied;
use warifu_protocol::{
    Blob, CeremonyId, CredentialId, EpochReceipt, EpochRetired, NodeId, NodeSigned, NodeStatement, OrderId, Refusal,
};

use super::generation;
use crate::registry::ceremony::rsa;
use crate::registry::context::{ApplyAbort, Context};
use crate::registry::credentials;
use crate::registry::key_reads::KeyReads as _;
use crate::registry::nodes::check_signature;
use crate::registry::old_rules::StampRule;
use crate::registry::reader::{Registry, encode, key, table};
use crate::registry::records::{
    CeremonyKind, CeremonyRecord, CeremonyStep, CredentialRecord, EpochMade, PreviousEpoch, StoreNumbers,
};
use crate::registry::refusals::{check_ascending, check_participant, malformed};
use crate::registry::store::{Overlay, StateStore, StateStoreError};

/// The old epoch waits for a participant's receipt this many times the policy's deadline of a ceremony.
const SWITCH_DEADLINES: u64 = 3;

/// Opens a refresh of the Ed25519 keys that an order names, and makes its RSA keys due, next keys included.
pub(in crate::registry) fn start<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    ids: &[CredentialId],
) -> Result<Applied, ApplyAbort> {
    let ceremony = CeremonyId::new(*order.as_bytes());
    if state.ceremony(ceremony)?.is_some() {
        return Err(Refusal::OrderReplayed.into());
    }
    check_named(ids)?;
    let mut others = Vec::new();
    for id in ids {
        let keys = state.credential_keys(*id)?;
        if let Some(next) = keys.next.filter(|next| next.generated.is_some()) {
            let record = credentials::existing_key(state, next.handle)?;
            rsa::refresh::order(state, context, next.handle, &record)?;
        }
        match state.credential(*id)?.filter(|record| record.needs_shares() && record.is_rsa()) {
            Some(record) if context.stamp.has(StampRule::RsaRefresh) => {
                rsa::refresh::order(state, context, keys.in_use, &record)?;
            }
            Some(_) | None => others.push(*id),
        }
    }
    if others.is_empty() {
        return Ok(Applied::Done);
    }
    open(state, context, (ceremony, None), &others, |_, record| {
        let needs = match (record.needs_shares(), record.is_ed25519()) {
            (true, true) => return Ok(()),
            (true, false) => "an Ed25519 key: RSA keys can be refreshed only after every node has been upgraded",
            (false, _) => "a key that is in use",
        };
        Err(credentials::wrong_state(record, needs))
    })
}

/// Checks the list of credentials of a refresh or a repair.
pub(in crate::registry) fn check_named(ids: &[CredentialId]) -> Result<(), Refusal> {
    check_ascending(ids, "credentials", CEREMONY_CREDENTIALS_MAX)
}

/// Opens a refresh of credentials that are all held by the same nodes, at least t + 1, and that `check` lets through.
pub(in crate::registry) fn open<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    (ceremony, opened_by): (CeremonyId, Option<NodeId>),
    ids: &[CredentialId],
    check: impl Fn(CredentialId, &CredentialRecord) -> Result<(), Refusal>,
) -> Result<Applied, ApplyAbort> {
    check_named(ids)?;
    let stores = state.store_numbers()?;
    let mut share_nodes = None;
    for id in ids {
        let record = credentials::existing_key(state, *id)?;
        check(*id, &record)?;
        if state.ceremony_of(*id)?.is_some() {
            return Err(Refusal::CredentialInCeremony { credential: *id }.into());
        }
        let held_by = stores.share_nodes(&record.share_nodes);
        let needed = u64::from(context.cluster.threshold.0) + 1;
        if (held_by.len() as u64) < needed || share_nodes.get_or_insert_with(|| held_by.clone()) != &held_by {
            return Err(Refusal::HoldersTooFew { needed }.into());
        }
        state.put(key(table::CREDENTIAL_CEREMONY, &[id.as_ref()]), encode(&ceremony));
    }
    generation::start(
        state,
        context,
        ceremony,
        (CeremonyKind::Refresh, opened_by),
        ids.to_vec(),
        share_nodes.unwrap_or_default(),
    );
    Ok(Applied::CeremonyStarted(ceremony))
}

/// Keeps only the candidates that still hold their shares. A node whose store was replaced has nothing to refresh, and
/// its repair waits for this refresh, so waiting for it would block both.
pub(in crate::registry) fn keep_share_nodes<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    record: &mut CeremonyRecord,
) -> Result<(), ApplyAbort> {
    let stores = StoreNumbers::of(context.cluster);
    for credential in &record.credentials {
        // One that was stopped for good meanwhile needs no new shares.
        if let Some(credential) = state.key_record(*credential)?.filter(CredentialRecord::needs_shares) {
            record.candidates.retain(|node| stores.holds(&credential.share_nodes, *node));
        }
    }
    Ok(())
}

/// All participants confirmed the same: the new epoch comes into use, and the old one stays beside it.
pub(in crate::registry) fn switch<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CeremonyId,
    mut record: CeremonyRecord,
    packages: &[Blob],
) -> Result<(), ApplyAbort> {
    let stores = state.store_numbers()?;
    for (credential_id, package) in record.credentials.iter().zip(packages) {
        // One that was stopped for good meanwhile needs no new shares.
        let Some(mut credential) = state.key_record(*credential_id)?.filter(|credential| credential.needs_shares())
        else {
            continue;
        };
        let group_key = generation::group_key(&record, context, package)?;
        let key = credential.key.as_mut().filter(|key| key.group_key == group_key);
        let key = key.ok_or_else(|| malformed("a public key package", "it belongs to another key"))?;
        key.public_key_package = package.clone();
        credential.previous =
            Some(PreviousEpoch { epoch: credential.epoch, share_nodes: std::mem::take(&mut credential.share_nodes) });
        credential.epoch.0 += 1;
        credential.epoch_made = EpochMade { index: context.index, at: context.now, given: record.participants.clone() };
        credential.share_nodes = stores.holdings(&record.participants);
        credentials::write_unversioned(state, *credential_id, &credential)?;
    }
    record.step = CeremonyStep::Switch;
    record.deadline = context.now.plus(SWITCH_DEADLINES * context.cluster.policy.ceremony_millis_max);
    generation::drop_messages(state, id)?;
    generation::write(state, id, &record);
    Ok(())
}

/// Records that a participant can sign in the new epoch.
pub(in crate::registry) fn receipt<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<EpochReceipt>,
) -> Result<Applied, ApplyAbort> {
    let mut record = switching(state, context, message, message.body.ceremony, message.body.attempt)?;
    generation::note(&mut record.receipts, message.node)?;
    generation::write(state, message.body.ceremony, &record);
    Ok(Applied::Done)
}

/// The old epoch ends: when all participants have the new one, or without those that have not said so by the deadline.
/// They count as without shares and are repaired.
pub(in crate::registry) fn retire<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<EpochRetired>,
) -> Result<Applied, ApplyAbort> {
    let id = message.body.ceremony;
    let mut record = switching(state, context, message, id, message.body.attempt)?;
    let complete = record.receipts.len() == record.participants.len();
    let late = record.receipts.len() >= usize::from(context.cluster.threshold.0) && context.now >= record.deadline;
    if !complete && !late {
        return Err(Refusal::CeremonyNotOverdue { deadline: record.deadline }.into());
    }
    if let Some(refusal) = keeps_old_epoch(state, &record)? {
        return Err(refusal.into());
    }
    for credential_id in &record.credentials {
        if let Some(mut credential) = state.key_record(*credential_id)? {
            credential.previous = None;
            credential.share_nodes.retain(|holding| record.receipts.contains(&holding.node));
            credentials::write_unversioned(state, *credential_id, &credential)?;
        }
    }
    record.step = CeremonyStep::Done;
    generation::finish(state, id, &record)?;
    Ok(Applied::Done)
}

/// Returns a refusal if ending the old epoch would leave a key with fewer than t shares. That happens when nodes that
/// sent a receipt have lost their stores, and others have not sent theirs yet. No deadline overrides it.
///
/// # Errors
/// When the store fails.
pub(crate) fn keeps_old_epoch<S: StateStore>(
    state: &S,
    record: &CeremonyRecord,
) -> Result<Option<Refusal>, StateStoreError> {
    let (stores, needed) = (state.store_numbers()?, state.cluster()?.threshold.0);
    for id in &record.credentials {
        let Some(credential) = state.key_record(*id)?.filter(CredentialRecord::needs_shares) else { continue };
        if let Err(refusal) =
            stores.check_left(*id, &credential.share_nodes, needed, |node| record.receipts.contains(&node))
        {
            return Ok(Some(refusal));
        }
    }
    Ok(None)
}

fn switching<S: StateStore, T: NodeStatement>(
    state: &S,
    context: &Context<'_>,
    message: &NodeSigned<T>,
    ceremony: CeremonyId,
    attempt: u32,
) -> Result<CeremonyRecord, ApplyAbort> {
    check_signature(context, message)?;
    let record = state
        .ceremony(ceremony)?
        .filter(|record| record.attempt == attempt)
        .ok_or(Refusal::CeremonyUnknown { ceremony })?;
    check_participant(&record.participants, message.node)?;
    if record.step == CeremonyStep::Switch { Ok(record) } else { Err(Refusal::CeremonyStep.into()) }
}
