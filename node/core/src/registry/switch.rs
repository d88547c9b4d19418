//! The switch to a next key, and what becomes of the former key.
//!
//! The two keys trade records and keep their handles. No share moves, so a running refresh or repair goes on.

use std::mem::swap;

use warifu_pki::{Certificate, serial_digest};
use warifu_protocol::renewal::{CredentialKeys, FormerKey, KeyHandle};
use warifu_protocol::wire::Applied;
use warifu_protocol::{CredentialChange, CredentialId, Order, OrderCommand, Origin, Refusal, Sha256, UnixMillis};
use warifu_threshold::Suite;

use super::backups::{is_backed_up, makes_points, recoverable_point};
use super::context::{ApplyAbort, Context};
use super::credentials::Crls;
use super::crl::holds;
use super::key_reads::{KeyReads as _, indexed_handle};
use super::licences::TakenLicence;
use super::other_keys::{self, damaged};
use super::reader::{Registry as _, encode, key, read, table};
use super::records::CredentialRecord;
use super::refusals::malformed;
use super::store::{Overlay, StateStore, StateStoreError};
use super::{credentials, marks, next_keys};

/// Former keys that are destroyed at once. The rest waits for the next entries, so that no entry takes long to apply.
const RETIRED_AT_ONCE: usize = 256;

/// Applies a switch that the log has.
pub(super) fn ordered<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
) -> Result<Applied, ApplyAbort> {
    let generated = switch(state, context, order, Crls::Fresh)?;
    // It comes last, so that nobody waits for a backup with a certificate that will be refused.
    if !is_backed_up(state, generated)? {
        return Err(Refusal::NextKeyNotBackedUp.into());
    }
    retire_former_keys(state, context.index, context.now)?;
    Ok(Applied::Done)
}

/// Applies a journalled switch to a backup point. After a refusal the caller must drop the changes.
pub(super) fn recovered<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
) -> Result<Applied, ApplyAbort> {
    switch(state, context, order, Crls::OfPoint).map(|_| Applied::Done)
}

/// Puts the next key into use, and returns the log index of its generation.
fn switch<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: &Order,
    crls: Crls,
) -> Result<u64, ApplyAbort> {
    let OrderCommand::SwitchKey { credential: id, key: handle, ref certificate, ref intermediates } =
        order.body.command
    else {
        return Err(malformed("the order", "it is no switch").into());
    };
    let mut credential = credentials::existing(state, id)?;
    let mut keys = state.credential_keys(id)?;
    let next = next_keys::named(&keys, id, handle)?;
    let generated = next.generated.ok_or(Refusal::NextKeyNotGenerated)?;
    let (former, serial) = as_former(state, context, id, &credential, &keys)?;

    let mut other = other_keys::take(state, handle)?;
    trade_keys(&mut credential, &mut other);
    other_keys::insert(state, former.handle, &other);
    credentials::write_unversioned(state, handle, &credential)?;
    let taken = TakenLicence::by(context.cluster, order);
    credentials::install_certificate(state, context, id, (certificate, intermediates), crls, taken)?;

    state.put(other_keys::retiring_key(&former), Vec::new());
    state.put(key(table::FORMER_SERIAL, &[serial.as_ref()]), encode(&former.handle));
    keys.former.push(former);
    other_keys::write_keys(state, id, &CredentialKeys { in_use: handle, since: Some(next.since), next: None, ..keys });
    Ok(generated.index)
}

const fn trade_keys(one: &mut CredentialRecord, other: &mut CredentialRecord) {
    swap(&mut one.key, &mut other.key);
    swap(&mut one.origin, &mut other.origin);
    swap(&mut one.ceremony, &mut other.ceremony);
    swap(&mut one.epoch, &mut other.epoch);
    swap(&mut one.epoch_made, &mut other.epoch_made);
    swap(&mut one.share_nodes, &mut other.share_nodes);
    swap(&mut one.previous, &mut other.previous);
}

/// Describes the key in use as a former key. The digest is that of its certificate's issuer and serial.
fn as_former<S: StateStore>(
    state: &S,
    context: &Context<'_>,
    id: CredentialId,
    credential: &CredentialRecord,
    keys: &CredentialKeys,
) -> Result<(FormerKey, Sha256), StateStoreError> {
    let (Some(public), Some(installed)) = (&credential.key, &credential.certificate) else {
        return Err(damaged("a credential has a next key and no certificate"));
    };
    let der = installed.der.as_slice();
    let parsed = Certificate::parse(der).or_else(|_| Certificate::parse_in(warifu_pki::Profile::First, der));
    let serial = serial_digest(installed.issuer, parsed.map_err(|_| damaged("a certificate is unreadable"))?.serial());
    let history = state.history(id)?;
    let listing = CredentialChange::CertificateListed { certificate: installed.hash };
    let listed_at = history.iter().rfind(|event| event.change == listing).map_or(context.now, |event| event.at);
    let is_revoked = credential.certificate_listed && !holds::is_held(state, installed.issuer, serial)?;
    let is_marked = marks::is_key_marked(state, Sha256::new(public.group_key))?;
    let former = FormerKey {
        handle: keys.in_use,
        key: Sha256::new(public.group_key),
        bits: match public.suite() {
            Suite::Rsa(size) => Some(size.bits() as u16),
            Suite::Ed25519 => None,
        },
        origin: credential.origin.clone(),
        since: keys.since.or_else(|| history.first().map(|enrolment| enrolment.at)).unwrap_or_default(),
        certificate: installed.der.clone(),
        certificate_hash: installed.hash,
        not_after: installed.not_after,
        switched_at: context.now,
        switch_index: context.index,
        is_routine: credential.origin == Origin::Generated && !credential.suspended_by_order && !is_marked,
        listed_at: is_revoked.then_some(listed_at),
        destroyed_at: None,
    };
    Ok((former, serial))
}

/// Destroys the former keys that no recovery needs: a recoverable point has their switch, or the cluster makes none.
pub(super) fn retire_former_keys<S: StateStore>(
    state: &mut Overlay<'_, S>,
    index: u64,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    let all = vec![table::KEY_RETIRING + 1];
    if state.scan(&[table::KEY_RETIRING], &all, 1)?.is_empty() {
        return Ok(());
    }
    let cluster = state.cluster()?;
    // A recovery from a point before the switch starts with the former key in use, so its shares must still exist.
    let point = recoverable_point(state, &cluster, cluster.is_strict())?.unwrap_or(0);
    let end = if makes_points(state)? { key(table::KEY_RETIRING, &[&point.to_be_bytes()]) } else { all };
    for (place, _) in state.scan(&[table::KEY_RETIRING], &end, RETIRED_AT_ONCE)? {
        other_keys::destroy(state, index, now, indexed_handle(&place)?.1)?;
    }
    Ok(())
}

/// Notes that a CRL revokes a certificate, if that is a former key's.
pub(super) fn note_revocation<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
    serial: Sha256,
) -> Result<(), StateStoreError> {
    let place = key(table::FORMER_SERIAL, &[serial.as_ref()]);
    let Some(handle) = read::<_, KeyHandle>(state, &place)? else { return Ok(()) };
    state.delete(place);
    let id = state.owner_of_key(handle)?;
    let mut keys = state.credential_keys(id)?;
    for former in keys.former.iter_mut().filter(|former| former.handle == handle) {
        former.listed_at.get_or_insert(now);
    }
    other_keys::write_keys(state, id, &keys);
    Ok(())
}
