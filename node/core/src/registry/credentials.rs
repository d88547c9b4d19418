//! The lifecycle of a credential: enrolled, certified, suspended, resumed, revoked.

use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{Applied, CredentialState};
use warifu_protocol::{
    AnchorKind, Blob, CeremonyId, CredentialId, Enrolment, OrderId, Origin, Refusal, SubjectFields, UnixMillis,
};

use super::bindings;
use super::cards;
use super::ceremony::rsa::generation::GenerationReads as _;
use super::ceremony::{ed25519, rsa};
use super::context::{ApplyAbort, Context};
use super::crl::holds;
use super::due;
use super::key_reads::{KeyReads as _, record_key};
use super::licences::{self, TakenLicence};
use super::next_keys;
use super::old_rules::StampRule;
use super::reader::{Registry, encode, key, table};
use super::records::{CeremonyKind, CertificateRecord, CredentialKey, CredentialRecord, Due, SerialOwner};
use super::refusals::check_count;
use super::store::{Overlay, StateStore, StateStoreError};
use super::{card_validity, marks, reasons, sessions, workplaces};
use warifu_pki::{Certificate, check_signing_certificate};
use warifu_protocol::printable::error_chain;

pub(super) fn enrol<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    order: OrderId,
    enrolments: &[Enrolment],
) -> Result<Applied, ApplyAbort> {
    check_count(enrolments, "enrolments", CEREMONY_CREDENTIALS_MAX)?;
    let ceremony = new_ceremony(state, order)?;
    for enrolment in enrolments {
        // This also refuses an identifier that the order has twice, because the first has its record by then.
        admit(state, order, enrolment, Origin::Generated)?;
    }
    let ids = enrolments.iter().map(|enrolment| enrolment.credential).collect();
    let kind = (CeremonyKind::Generate, None);
    ed25519::generation::start(state, context, ceremony, kind, ids, context.cluster.node_ids());
    Ok(Applied::CeremonyStarted(ceremony))
}

/// Returns the id of an order's ceremony, unless it was used before. A ceremony's record outlasts that of its order, so
/// the check for a replayed order is not enough.
pub(super) fn new_ceremony<S: StateStore>(state: &S, order: OrderId) -> Result<CeremonyId, ApplyAbort> {
    let ceremony = CeremonyId::new(*order.as_bytes());
    if state.ceremony(ceremony)?.is_some()
        || state.import(ceremony)?.is_some()
        || state.dealing(order)?.is_some()
        || state.has_queued_keys(order)?
    {
        return Err(Refusal::OrderReplayed.into());
    }
    Ok(ceremony)
}

/// Creates a credential without a key, for a holder who has none.
pub(super) fn admit<S: StateStore>(
    state: &mut Overlay<'_, S>,
    order: OrderId,
    enrolment: &Enrolment,
    origin: Origin,
) -> Result<(), ApplyAbort> {
    let Enrolment { credential, holder, subject } = enrolment;
    check_unused(state, *credential)?;
    // Lookups and stops by holder find one credential, so a second one would escape them.
    if state.credential_of(holder)?.is_some() {
        return Err(Refusal::HolderHasCredential { holder: holder.clone() }.into());
    }
    let record = CredentialRecord::enrolled(holder.clone(), subject.clone(), order, origin);
    write(state, *credential, &record);
    state.put(key(table::HOLDER, &[holder.as_str().as_bytes()]), encode(credential));
    Ok(())
}

/// Refuses the identifier of a new credential or key if either has it already. Shares are stored under both.
pub(super) fn check_unused<S: StateStore>(state: &S, id: KeyHandle) -> Result<(), ApplyAbort> {
    if state.key_record(id)?.is_some() || super::recovery::has_tombstone(state, table::CREDENTIAL, id.as_ref())? {
        return Err(Refusal::CredentialExists { credential: id }.into());
    }
    Ok(())
}

/// Undoes [`admit`] for a credential that got no key.
pub(super) fn forget<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId) -> Result<(), ApplyAbort> {
    let credential = existing(state, id)?;
    state.delete(key(table::CREDENTIAL, &[id.as_ref()]));
    state.delete(key(table::HOLDER, &[credential.holder.as_str().as_bytes()]));
    Ok(())
}

/// The CRLs by which a certificate is judged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Crls {
    Fresh,
    /// Those of a backup point, which may be stale or missing. Nobody signs until they are loaded again.
    OfPoint,
}

pub(super) fn install_certificate<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CredentialId,
    (der, intermediates): (&Blob, &[Blob]),
    crls: Crls,
    taken: TakenLicence,
) -> Result<Applied, ApplyAbort> {
    let is_listed = |finding: Result<bool, ApplyAbort>| match finding {
        Err(ApplyAbort::Refused(Refusal::CrlStale { .. } | Refusal::CrlMissing { .. })) if crls == Crls::OfPoint => {
            Ok(false)
        }
        other => other,
    };
    let mut credential = existing(state, id)?;
    let Some(group_key) = credential.key.as_ref().map(CredentialKey::public_key) else {
        return Err(wrong_state(&credential, "a generated key").into());
    };
    if matches!(credential.state, CredentialState::Revoked | CredentialState::Destroyed) {
        return Err(wrong_state(&credential, "a credential that is not revoked").into());
    }
    check_key_unmarked(state, &credential)?;
    let refused = |error: &dyn std::error::Error| Refusal::CertificateRefused { reason: error_chain(error) };
    let certificate = Certificate::parse_in(context.profile(), der.as_slice()).map_err(|error| refused(&error))?;
    let intermediates = cards::parse_all(context, intermediates, |error| refused(error))?;
    let anchors = cards::anchors(context, AnchorKind::HpkiSigning)?;
    let checked =
        check_signing_certificate(&certificate, &group_key, &credential.subject, &intermediates, &anchors, context.now)
            .map_err(|error| refused(&error))?;
    if checked.has_more && !context.stamp.has(StampRule::MoreInCertificates) {
        let reason = "its subject or hcRole has more than the programs of some sites read: it can be installed once all sites are upgraded";
        return Err(Refusal::CertificateRefused { reason: reason.to_owned() }.into());
    }
    if is_listed(cards::intermediate_revoked(state, context, &checked.path))? {
        return Err(Refusal::CertificateRefused { reason: "its CA's certificate is revoked".to_owned() }.into());
    }
    let issuer = checked.path.issuer();
    let serial_digest = cards::serial_digest(issuer.spki_hash(), certificate.serial());
    if is_listed(cards::is_revoked(state, context, &certificate, issuer, serial_digest))? {
        return Err(Refusal::CertificateRevoked.into());
    }
    // A CRL names only the serial, and finds the credential to suspend by this record.
    state.put(key(table::SERIAL, &[serial_digest.as_ref()]), encode(&SerialOwner::Certificate(id)));
    if let Some(authority) = checked.path.intermediate() {
        super::intermediates::remember(state, authority, checked.path.anchor().certificate.spki_hash())?;
    }
    let installed = CertificateRecord {
        der: der.clone(),
        hash: certificate.hash(),
        not_before: certificate.not_before(),
        not_after: certificate.not_after(),
        roles: checked.roles,
        issuer: issuer.spki_hash(),
    };
    licences::claim(state, (id, &credential), &installed, taken)?;
    unschedule_end(state, id, &credential);
    due::add(state, installed.ends_at(), &Due::CertificateEnd { credential: id });
    credential.certificate = Some(installed);
    // A new certificate lifts only the suspensions that the old one caused. An officer's suspension stays.
    credential.certificate_listed = false;
    credential.certificate_ended = false;
    credential.settle();
    write_changed(state, id, credential);
    Ok(Applied::Done)
}

/// Renames the holder: the next CSR has the new name, and the next certificate must have it. The installed certificate,
/// cards and sessions stay valid.
pub(super) fn rename<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    subject: &SubjectFields,
) -> Result<Applied, ApplyAbort> {
    let mut credential = existing(state, id)?;
    if matches!(credential.state, CredentialState::Revoked | CredentialState::Destroyed) {
        return Err(wrong_state(&credential, "a credential that is not revoked").into());
    }
    if credential.subject != *subject {
        credential.subject = subject.clone();
        write_changed(state, id, credential);
    }
    Ok(Applied::Done)
}

/// Cancels the event that is scheduled for the end of the credential's certificate.
fn unschedule_end<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId, credential: &CredentialRecord) {
    if let Some(certificate) = &credential.certificate {
        due::remove(state, certificate.ends_at(), &Due::CertificateEnd { credential: id });
    }
}

/// Suspends a credential whose certificate has expired, until another is installed.
pub(super) fn certificate_ended<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    if let Some(mut credential) = state.credential(id)?
        && credential.is_certified()
        && credential.certificate.as_ref().is_some_and(|certificate| certificate.ends_at() <= now)
    {
        credential.certificate_ended = true;
        credential.settle();
        write_changed(state, id, credential);
        sessions::close_all(state, id, None)?;
    }
    Ok(())
}

pub(super) fn suspend<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId) -> Result<Applied, ApplyAbort> {
    let credential = existing(state, id)?;
    if !credential.is_certified() {
        return Err(wrong_state(&credential, "a certified or active credential").into());
    }
    suspend_if_alive(state, id)?;
    Ok(Applied::Done)
}

/// Suspends a credential that has a key and has not ended. Without a certificate, it takes effect with the first.
pub(super) fn suspend_if_alive<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId) -> Result<(), ApplyAbort> {
    let mut credential = existing(state, id)?;
    if credential.suspended_by_order || !credential.needs_shares() {
        return Ok(());
    }
    credential.suspended_by_order = true;
    bindings::end_pending(state, id, &mut credential, |_| true);
    credential.settle();
    write_changed(state, id, credential);
    sessions::close_all(state, id, None)?;
    Ok(())
}

fn check_key_unmarked<S: StateStore>(state: &S, credential: &CredentialRecord) -> Result<(), ApplyAbort> {
    credential.key_id().map_or(Ok(()), |key| marks::check_unmarked(state, key))
}

pub(super) fn resume<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CredentialId,
) -> Result<Applied, ApplyAbort> {
    let mut credential = existing(state, id)?;
    if credential.state != CredentialState::Suspended {
        return Err(wrong_state(&credential, "a suspended credential").into());
    }
    check_key_unmarked(state, &credential)?;
    let is_released = match &credential.certificate {
        Some(certificate) if credential.certificate_listed && !credential.certificate_ended => {
            holds::release(state, context, certificate)?
        }
        Some(_) | None => false,
    };
    credential.certificate_listed &= !is_released;
    // Officers cannot overrule a CRL or a certificate's end. Only a released hold or a new certificate lifts those.
    if !credential.suspended_by_order && !is_released {
        let refusal =
            if credential.certificate_listed { Refusal::CertificateRevoked } else { Refusal::CertificateNotValid };
        return Err(refusal.into());
    }
    reasons::resumed(state, id)?;
    credential.suspended_by_order = false;
    credential.settle();
    write_changed(state, id, credential);
    Ok(Applied::Done)
}

pub(super) fn revoke<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CredentialId,
) -> Result<Applied, ApplyAbort> {
    let mut credential = existing(state, id)?;
    if credential.state == CredentialState::Generating && state.has_queued_keys(credential.enrolled_by)? {
        rsa::generation::withdraw(state, id)?;
    } else if matches!(credential.state, CredentialState::Generating | CredentialState::Destroyed) {
        return Err(wrong_state(&credential, "a generated key").into());
    }
    if credential.state == CredentialState::Revoked {
        return Ok(Applied::Done);
    }
    next_keys::end_with_credential(state, context, id)?;
    let delay = context.cluster.policy.destroy_after_revocation_millis;
    if delay == Some(0) {
        sessions::close_all(state, id, None)?;
        end_for_good(state, context.index, id, credential)?;
        return Ok(Applied::Done);
    }
    credential.state = CredentialState::Revoked;
    credential.destroy_at = delay.map(|delay| context.now.plus(delay));
    if let Some(at) = credential.destroy_at {
        due::add(state, at, &Due::Destruction { credential: id });
    }
    bindings::end_pending(state, id, &mut credential, |_| true);
    write_changed(state, id, credential);
    sessions::close_all(state, id, None)?;
    Ok(Applied::Done)
}

/// Destroys a revoked credential when the policy's delay is over.
pub(super) fn come_due<S: StateStore>(
    state: &mut Overlay<'_, S>,
    index: u64,
    id: CredentialId,
    now: UnixMillis,
) -> Result<(), StateStoreError> {
    if let Some(credential) = state.credential(id)?
        && credential.destroy_at.is_some_and(|at| at <= now)
    {
        end_for_good(state, index, id, credential)?;
    }
    Ok(())
}

pub(super) fn destroy<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    id: CredentialId,
) -> Result<Applied, ApplyAbort> {
    let credential = existing(state, id)?;
    match credential.state {
        CredentialState::Destroyed => return Ok(Applied::Done),
        CredentialState::Generating if state.has_queued_keys(credential.enrolled_by)? => {
            rsa::generation::withdraw(state, id)?
        }
        CredentialState::Generating => return Err(wrong_state(&credential, "a generated key").into()),
        CredentialState::Generated
        | CredentialState::Certified
        | CredentialState::Active
        | CredentialState::Suspended
        | CredentialState::Revoked => {}
    }
    next_keys::end_with_credential(state, context, id)?;
    sessions::close_all(state, id, None)?;
    end_for_good(state, context.index, id, credential)?;
    Ok(Applied::Done)
}

/// Destroys a credential whose sessions are closed, by the entry at `index`. Its record stays, without cards or share
/// nodes. Its holder and her cards can be enrolled again.
fn end_for_good<S: StateStore>(
    state: &mut Overlay<'_, S>,
    index: u64,
    id: CredentialId,
    mut credential: CredentialRecord,
) -> Result<(), StateStoreError> {
    if let Some(at) = credential.destroy_at.take() {
        due::remove(state, at, &Due::Destruction { credential: id });
    }
    unschedule_end(state, id, &credential);
    bindings::end_pending(state, id, &mut credential, |_| true);
    for bound in credential.authenticators.drain(..) {
        card_validity::release(state, &bound);
    }
    state.delete(key(table::HOLDER, &[credential.holder.as_str().as_bytes()]));
    workplaces::forget(state, id);
    credential.share_nodes.clear();
    credential.previous = None;
    credential.state = CredentialState::Destroyed;
    write_changed(state, id, credential);
    // Each node reads this table by log index to find the shares that it has yet to delete.
    state.put(key(table::DESTROYED, &[&index.to_be_bytes(), id.as_ref()]), Vec::new());
    let in_use = state.key_in_use(id)?;
    rsa::refresh::key_destroyed(state, in_use)
}

pub(super) fn existing<S: StateStore>(state: &S, credential: CredentialId) -> Result<CredentialRecord, ApplyAbort> {
    state.credential(credential)?.ok_or(ApplyAbort::Refused(Refusal::CredentialUnknown { credential }))
}

pub(super) fn existing_key<S: StateStore>(state: &S, handle: KeyHandle) -> Result<CredentialRecord, ApplyAbort> {
    state.key_record(handle)?.ok_or(ApplyAbort::Refused(Refusal::CredentialUnknown { credential: handle }))
}

/// Writes a record with its version raised.
pub(super) fn write_changed<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId, mut record: CredentialRecord) {
    record.version.0 += 1;
    write(state, id, &record);
}

/// Writes a key's record after a change that no officer's order could be about: who holds shares, and of which epoch.
pub(super) fn write_unversioned<S: StateStore>(
    state: &mut Overlay<'_, S>,
    handle: KeyHandle,
    record: &CredentialRecord,
) -> Result<(), StateStoreError> {
    let place = record_key(state, handle)?;
    state.put(place, encode(record));
    Ok(())
}

fn write<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId, record: &CredentialRecord) {
    state.put(key(table::CREDENTIAL, &[id.as_ref()]), encode(record));
}

pub(super) fn wrong_state(credential: &CredentialRecord, needs: &str) -> Refusal {
    Refusal::CredentialState { state: credential.state.to_string(), needs: needs.to_owned() }
}
