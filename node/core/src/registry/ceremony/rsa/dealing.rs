//! The replicated state of dealt keys: their credentials, the nodes that hold shares, and their activation. The
//! protocol is described at [`warifu_protocol::dealing`].
//!
//! Every site checks the public part of a key by itself: that its shares make the key up, and that none is longer than
//! a site may use. *A site that restarts has lost its one-time key: if its packet had not come, the dealing ends at its
//! deadline, and the tool deals again.*

use warifu_protocol::limits::{DEALING_KEYS_MAX, DEALING_MILLIS_MAX, DEALINGS_OPEN_MAX};
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    AnchorKind, Blob, CredentialId, DealingOverdue, DealtKey, Epoch, KeyMaking, KeyToDeal, KeysReady, Name, NodeId,
    NodeSigned, OneTimeKey, Order, OrderId, Origin, Refusal, TestedKey,
};
use warifu_threshold::rsa::{KeyOrder, KeyState, Members, PublicKey, SiteSet};

use crate::registry::cards;
use crate::registry::ceremony::orders::Kept;
use crate::registry::ceremony::{ed25519, orders};
use crate::registry::context::{ApplyAbort, Context, verdict_of};
use crate::registry::credentials::{self, Crls};
use crate::registry::licences::TakenLicence;
use crate::registry::nodes::check_signature;
use crate::registry::old_rules::Rule;
use crate::registry::reader::{Registry, encode, key, table};
use crate::registry::records::{CredentialKey, DealingKey, DealingRecord, EpochMade};
use crate::registry::refusals::{check_ascending, check_count, check_participant, malformed, too_large};
use crate::registry::store::{Overlay, StateStore, StateStoreError};
use warifu_pki::{Certificate, check_signing_certificate};
use warifu_protocol::printable::error_chain;

/// Opens a dealing: creates the credentials without keys, and reserves their public keys.
pub(in crate::registry) fn open<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
    keys: &[KeyToDeal],
) -> Result<Applied, ApplyAbort> {
    let officers: Vec<_> = order.approvals.iter().map(|approval| approval.officer.clone()).collect();
    open_for(state, context, order, keys, (order.body.id, &officers))
}

/// As [`open`], with the order and the officers that the keys' origin names.
pub(in crate::registry) fn open_for<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
    keys: &[KeyToDeal],
    (ordered_by, officers): (OrderId, &[Name]),
) -> Result<Applied, ApplyAbort> {
    let id = order.body.id;
    check_count(keys, "keys to deal", DEALING_KEYS_MAX)?;
    if state.open_dealings(DEALINGS_OPEN_MAX)?.len() >= DEALINGS_OPEN_MAX {
        return Err(too_large("the number of open dealings", DEALINGS_OPEN_MAX).into());
    }
    let current = context.cluster.roster_version;
    if let Some(written) = order.body.dealing_roster()
        && written != current
        && Rule::DealingRoster.holds(state)?
    {
        return Err(Refusal::ObjectVersionMoved { written, current }.into());
    }
    credentials::new_ceremony(state, id)?;
    members(context)?;
    for key_to_deal in keys {
        let KeyToDeal { enrolment, key: key_id, bits, made, certificate, intermediates } = key_to_deal;
        crate::registry::marks::check_unmarked(state, *key_id)?;
        // Destroyed keys count too, so that no stopped key returns under another credential.
        if let Some(credential) = state.credential_with_key(key_id.as_bytes())? {
            return Err(Refusal::KeyUsed { credential }.into());
        }
        check_certificate(context, key_to_deal)?;
        let officers = officers.to_vec();
        let origin = match made {
            KeyMaking::Imported => Origin::Imported { order: ordered_by, officers },
            KeyMaking::Dealt => Origin::Dealt { order: ordered_by, officers },
        };
        credentials::admit(state, id, enrolment, origin)?;
        state.put(key(table::GROUP_KEY, &[key_id.as_ref()]), encode(&enrolment.credential));
        let (certificate, intermediates) = (certificate.clone(), intermediates.clone());
        let dealing_key = DealingKey {
            id: *key_id,
            bits: *bits,
            certificate,
            intermediates,
            state: None,
            ready: Vec::new(),
            in_use: false,
        };
        write_key(state, id, enrolment.credential, &dealing_key);
    }
    let epoch = Epoch(state.dealing_epoch()?.0 + 1);
    state.put(key(table::DEALING_EPOCH, &[]), encode(&epoch));
    let stores = state.store_numbers()?;
    let record = DealingRecord {
        digest: order.body.digest(),
        epoch,
        deadline: context.now.plus(DEALING_MILLIS_MAX),
        share_nodes: stores.holdings(&context.cluster.node_ids()),
        one_time_keys: Vec::new(),
        left: keys.len() as u32,
    };
    write(state, id, &record);
    Kept::Opening.write(state, id.into(), order)?;
    state.put(key(table::DEALING_OPEN, &[id.as_ref()]), Vec::new());
    Ok(Applied::CeremonyStarted(id.into()))
}

/// Records a site's one-time key. Only its first counts, because the dealer may have sealed its packet to that already.
pub(in crate::registry) fn one_time_key<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<OneTimeKey>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let node = message.node;
    let open = state.open_dealings(DEALINGS_OPEN_MAX)?;
    let (id, mut record) =
        open.into_iter().find(|(_, record)| record.digest == message.body.order).ok_or(Refusal::CeremonyStep)?;
    check_participant(&record.nodes(), node)?;
    if message.body.public.len() > warifu_protocol::packet::PUBLIC_KEY_BYTES {
        return Err(malformed("a one-time key", "it is too long").into());
    }
    if record.one_time_keys.iter().any(|known| known.node == node) {
        return Err(Refusal::CeremonyDuplicate { node }.into());
    }
    record.one_time_keys.push(message.clone());
    write(state, id, &record);
    Ok(Applied::Done)
}

/// Records the public part of a key. Only the first that passes the checks counts.
pub(in crate::registry) fn dealt<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    dealt: &DealtKey,
) -> Result<Applied, ApplyAbort> {
    let refused = |reason: String| Refusal::ImportRefused { reason };
    let (record, mut dealing_key) = open_key(state, dealt.order, dealt.credential)?;
    if dealing_key.state.is_some() {
        return Err(Refusal::CeremonyStep.into());
    }
    let order = KeyOrder::decode(dealt.dealing.as_slice()).map_err(|error| refused(error.to_string()))?;
    let rsa = order.key();
    // This command is unsigned. The key's identifier in the officers' order is what authorizes it.
    if rsa.id().0 != *dealing_key.id.as_bytes() || rsa.bits() != u32::from(dealing_key.bits) {
        return Err(refused("it is not the key that the officers approved".to_owned()).into());
    }
    if order.members() != members(context)? || order.members().sites() != sites(&record.nodes())? {
        return Err(
            refused("it was dealt to a different set of nodes than the cluster has; deal it again".to_owned()).into()
        );
    }
    let checked = order.check(record.epoch.0).map_err(|error| refused(error.to_string()))?;
    dealing_key.state = Some(Blob(checked.encode()));
    write_key(state, dealt.order, dealt.credential, &dealing_key);
    Ok(Applied::Done)
}

pub(in crate::registry) fn ready<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<KeysReady>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let (node, KeysReady { order, credentials }) = (message.node, &message.body);
    check_ascending(credentials, "keys", DEALING_KEYS_MAX)?;
    for credential in credentials {
        let (record, mut dealing_key) = open_key(state, *order, *credential)?;
        check_participant(&record.nodes(), node)?;
        if dealing_key.state.is_none() {
            return Err(Refusal::CeremonyStep.into());
        }
        ed25519::generation::note(&mut dealing_key.ready, node)?;
        write_key(state, *order, *credential, &dealing_key);
    }
    Ok(Applied::Done)
}

/// Brings a key into use once all sites are ready and it has signed a test. Its certificate is installed if still
/// valid.
pub(in crate::registry) fn tested<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    tested: &TestedKey,
) -> Result<Applied, ApplyAbort> {
    let (mut record, mut dealing_key) = open_key(state, tested.order, tested.credential)?;
    // A node whose store was replaced has lost the shares that it reported as ready.
    let are_there = state.store_numbers()?.holds_all(&record.share_nodes);
    let Some(public) = dealing_key.state.take().filter(|_| dealing_key.ready == record.nodes() && are_there) else {
        return Err(Refusal::CeremonyStep.into());
    };
    let key_state = KeyState::decode(public.as_slice()).map_err(|error| damaged(&error))?;
    // This command is unsigned. The test signature authorizes it, because nobody can make one without the key or its
    // shares.
    if key_state.check_test(tested.signature.as_slice()).is_err() {
        return Err(Refusal::SignatureInvalid { signer: "the dealt key".to_owned() }.into());
    }
    let id = tested.credential;
    let mut credential = credentials::existing(state, id)?;
    credential.key = Some(CredentialKey { group_key: *dealing_key.id.as_bytes(), public_key_package: public });
    credential.share_nodes.clone_from(&record.share_nodes);
    credential.epoch = record.epoch;
    credential.epoch_made = EpochMade { index: context.index, at: context.now, given: record.nodes() };
    credential.state = CredentialState::Generated;
    credentials::write_changed(state, id, credential);
    if let Some(certificate) = dealing_key.certificate.take() {
        let intermediates = std::mem::take(&mut dealing_key.intermediates);
        // The certificate was valid when the dealing began. If it is refused now, the key stays and an operator can
        // install another.
        let chain = (&certificate, intermediates.as_slice());
        // It was in the order for the import, whose officers approve taken licences too.
        _ = verdict_of(credentials::install_certificate(
            state,
            context,
            id,
            chain,
            Crls::Fresh,
            TakenLicence::Approved,
        ))?;
    }
    dealing_key.in_use = true;
    write_key(state, tested.order, id, &dealing_key);
    record.left = record.left.saturating_sub(1);
    finish(state, tested.order, &record)?;
    Ok(Applied::Done)
}

/// Abandons the keys that are not in use at the deadline, which frees their credentials, holders and public keys.
pub(in crate::registry) fn overdue<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    message: &NodeSigned<DealingOverdue>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, message)?;
    let id = message.body.order;
    let record = state.dealing(id)?.filter(|record| record.left > 0).ok_or(Refusal::CeremonyStep)?;
    check_participant(&record.nodes(), message.node)?;
    if context.now < record.deadline {
        return Err(Refusal::CeremonyNotOverdue { deadline: record.deadline }.into());
    }
    give_up(state, id, record).map(|()| Applied::Done)
}

/// Ends a dealing, and deletes the credentials whose keys are not in use.
pub(in crate::registry) fn give_up<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: OrderId,
    mut record: DealingRecord,
) -> Result<(), ApplyAbort> {
    for (credential, mut dealing_key) in state.dealing_keys(id)? {
        if dealing_key.in_use {
            continue;
        }
        state.delete(key(table::GROUP_KEY, &[dealing_key.id.as_ref()]));
        credentials::forget(state, credential)?;
        dealing_key.state = None;
        dealing_key.certificate = None;
        dealing_key.intermediates.clear();
        write_key(state, id, credential, &dealing_key);
    }
    record.left = 0;
    Ok(finish(state, id, &record)?)
}

/// Derives the members of an RSA key from the roster. RSA keys support only some cluster sizes.
pub(in crate::registry) fn members(context: &Context<'_>) -> Result<Members, Refusal> {
    let refused = |reason: String| Refusal::ImportRefused { reason };
    Members::new(context.cluster.threshold.0, sites(&context.cluster.node_ids())?)
        .map_err(|error| refused(error.to_string()))
}

fn sites(nodes: &[NodeId]) -> Result<SiteSet, Refusal> {
    let numbers: Vec<u8> = nodes.iter().map(|node| node.get()).collect();
    SiteSet::new(&numbers).map_err(|error| Refusal::ImportRefused { reason: error.to_string() })
}

/// A certificate that comes with a key is checked as one that is installed, and must be of that key.
fn check_certificate(context: &Context<'_>, to_deal: &KeyToDeal) -> Result<(), ApplyAbort> {
    let Some(der) = &to_deal.certificate else { return Ok(()) };
    let refused = |error: &dyn std::error::Error| Refusal::CertificateRefused { reason: error_chain(error) };
    let certificate = Certificate::parse_in(context.profile(), der.as_slice()).map_err(|error| refused(&error))?;
    let modulus = certificate.key().rsa_modulus();
    let id = modulus.and_then(|modulus| PublicKey::from_modulus(&modulus).ok()).map(|key| key.id().0);
    if id != Some(*to_deal.key.as_bytes()) {
        return Err(Refusal::CertificateRefused {
            reason: "it belongs to a different key than the one it accompanies".to_owned(),
        }
        .into());
    }
    let intermediates = cards::parse_all(context, &to_deal.intermediates, |error| refused(error))?;
    let anchors = cards::anchors(context, AnchorKind::HpkiSigning)?;
    let subject = &to_deal.enrolment.subject;
    check_signing_certificate(&certificate, certificate.key(), subject, &intermediates, &anchors, context.now)
        .map_err(|error| refused(&error))?;
    Ok(())
}

fn open_key<S: StateStore>(
    state: &S,
    order: OrderId,
    credential: CredentialId,
) -> Result<(DealingRecord, DealingKey), ApplyAbort> {
    let record = state.dealing(order)?.ok_or_else(|| Refusal::CeremonyUnknown { ceremony: order.into() })?;
    let dealing_key = state.dealing_key(order, credential)?.ok_or(Refusal::CredentialUnknown { credential })?;
    if record.left == 0 || dealing_key.in_use { Err(Refusal::CeremonyStep.into()) } else { Ok((record, dealing_key)) }
}

fn finish<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: OrderId,
    record: &DealingRecord,
) -> Result<(), StateStoreError> {
    if record.left == 0 {
        orders::forget(state, id.into())?;
        state.delete(key(table::DEALING_OPEN, &[id.as_ref()]));
    }
    write(state, id, record);
    Ok(())
}

fn write<S: StateStore>(state: &mut Overlay<'_, S>, id: OrderId, record: &DealingRecord) {
    state.put(key(table::DEALING, &[id.as_ref()]), encode(record));
}

fn write_key<S: StateStore>(state: &mut Overlay<'_, S>, order: OrderId, credential: CredentialId, record: &DealingKey) {
    state.put(key(table::DEALING_KEY, &[order.as_ref(), credential.as_ref()]), encode(record));
}

fn damaged(error: &dyn std::error::Error) -> StateStoreError {
    StateStoreError { reason: format!("the public part of a dealt key cannot be read: {error}") }
}
