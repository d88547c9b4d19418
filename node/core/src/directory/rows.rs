//! The rows of the directory, each made from the records of one object.

use warifu_pki::alternative_names;
use warifu_protocol::directory::{
    CardRow, CardStatus, FacilityRow, HolderRow, PendingRow, Person, SessionRow, TerminalRow,
};
use warifu_protocol::key_directory::KeysRow;
use warifu_protocol::wire::{CredentialState, CredentialView};
use warifu_protocol::{CertificateHash, ClusterRecord, CredentialId, Name, SessionId, Sha256, TerminalId, UnixMillis};

use crate::registry::{
    CredentialRecord, FacilityRecord, GenerationReads as _, KeyReads as _, Registry as _, StateStore, StateStoreError,
    card_status, facility_ended_at, facility_name, holder_names, is_backed_up, key, makes_points, path_end, read,
    table, terminal_name,
};

type Row<T> = Result<Option<T>, StateStoreError>;

pub(super) fn holder(state: &impl StateStore, credential: CredentialId) -> Row<HolderRow> {
    state.credential(credential)?.map(|record| holder_of(state, credential, &record)).transpose()
}

pub(super) fn keys(state: &impl StateStore, credential: CredentialId) -> Row<KeysRow> {
    let Some(record) = state.credential(credential)? else { return Ok(None) };
    let keys = state.credential_keys(credential)?;
    let is_next_backed_up = match keys.next {
        Some(next) if makes_points(state)? => {
            Some(next.generated.map_or(Ok(false), |generated| is_backed_up(state, generated.index))?)
        }
        Some(_) | None => None,
    };
    let queued_bits = state.queued_bits(record.enrolled_by)?.filter(|_| record.state == CredentialState::Generating);
    Ok(Some(KeysRow {
        holder: holder_of(state, credential, &record)?,
        origin: record.origin,
        keys,
        queued_bits,
        is_next_backed_up,
    }))
}

/// Returns what a coordinator needs for the CSR of a credential's next key.
pub fn next_key_view(state: &impl StateStore, credential: CredentialId) -> Row<CredentialView> {
    let Some(next) = state.credential_keys(credential)?.next else { return Ok(None) };
    let Some((owner, record)) = state.credential(credential)?.zip(state.key_record(next.handle)?) else {
        return Ok(None);
    };
    let view = record.view(next.handle, &state.store_numbers()?);
    Ok(Some(CredentialView { subject: owner.subject, version: owner.version, ..view }))
}

fn holder_of(
    state: &impl StateStore,
    credential: CredentialId,
    record: &CredentialRecord,
) -> Result<HolderRow, StateStoreError> {
    let (recorded, certificate) = (holder_names(state, credential)?, record.certificate.as_ref());
    let mut certified = certificate.map(|one| alternative_names(one.der.as_slice())).unwrap_or_default().into_iter();
    let cards = |suspended: bool| -> Vec<CertificateHash> {
        record.authenticators.iter().filter(|bound| bound.suspended == suspended).map(|bound| bound.card).collect()
    };
    Ok(HolderRow {
        credential,
        holder: record.holder.clone(),
        subject: record.subject.clone(),
        kanji: certified.next().or(recorded.kanji),
        kana: recorded.kana.or_else(|| certified.next()),
        state: record.state,
        suspended_by_order: record.suspended_by_order,
        version: record.version,
        suite: record.suite().map(|suite| suite.to_string()),
        key: record.key.as_ref().map(|key| Sha256::new(key.group_key)),
        certificate: certificate.map(|certificate| certificate.hash),
        certificate_ends: certificate.map(|certificate| path_end(state, certificate)).transpose()?,
        cards: cards(false),
        suspended_cards: cards(true),
        pending_cards: record.pending.iter().map(|pending| pending.authenticator.card).collect(),
    })
}

fn person(HolderRow { credential, holder, subject, kanji, .. }: HolderRow) -> Person {
    Person { credential, holder, common_name: subject.common_name().to_owned(), kanji }
}

/// Returns the row of a session if it can sign at the time `at`, and is at the given facility.
pub(super) fn session(state: &impl StateStore, id: SessionId, only: Option<&Name>, at: UnixMillis) -> Row<SessionRow> {
    let Some(statement) = state.session(id)?.map(|record| record.statement) else { return Ok(None) };
    if statement.not_after < at {
        return Ok(None);
    }
    let Some(place) = terminal(state, statement.terminal, only)?.filter(|row| !row.retired && !row.facility_ended)
    else {
        return Ok(None);
    };
    Ok(holder(state, statement.credential)?.map(|row| SessionRow {
        session: id,
        person: person(row),
        facility: place.facility,
        facility_name: place.facility_name,
        terminal: place.terminal,
        terminal_name: place.name,
        not_before: statement.not_before,
        not_after: statement.not_after,
    }))
}

pub(super) fn facility(state: &impl StateStore, id: &Name) -> Row<FacilityRow> {
    let record: Option<FacilityRecord> = read(state, &key(table::FACILITY, &[id.as_str().as_bytes()]))?;
    let Some(FacilityRecord { version }) = record else { return Ok(None) };
    let (name, ended_at) = (facility_name(state, id)?, facility_ended_at(state, id)?);
    Ok(Some(FacilityRow { facility: id.clone(), name, version, ended_at }))
}

/// Returns the row of a terminal if it is at the given facility.
pub(super) fn terminal(state: &impl StateStore, id: TerminalId, only: Option<&Name>) -> Row<TerminalRow> {
    let Some(record) = state.terminal(id)?.filter(|record| only.is_none_or(|only| *only == record.facility)) else {
        return Ok(None);
    };
    Ok(Some(TerminalRow {
        terminal: id,
        name: terminal_name(state, id)?,
        facility_name: facility_name(state, &record.facility)?,
        facility_ended: facility_ended_at(state, &record.facility)?.is_some(),
        facility: record.facility,
        key: record.key,
        retired: record.retired,
    }))
}

pub(super) fn pending(state: &impl StateStore, credential: CredentialId, card: CertificateHash) -> Row<PendingRow> {
    let Some(record) = state.credential(credential)? else { return Ok(None) };
    let Some(pending) = record.pending.iter().find(|pending| pending.authenticator.card == card) else {
        return Ok(None);
    };
    Ok(Some(PendingRow {
        person: person(holder_of(state, credential, &record)?),
        card,
        kind: pending.authenticator.kind,
        effective_at: pending.effective_at,
        order: pending.order,
    }))
}

/// Returns the bound cards, and then the pending ones.
pub(super) fn cards(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    record: &CredentialRecord,
) -> Result<Vec<CardStatus>, StateStoreError> {
    let pending = record.pending.iter().map(|pending| &pending.authenticator);
    record.authenticators.iter().chain(pending).map(|card| card_status(state, cluster, card)).collect()
}

pub(super) fn ending_cards(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    credential: CredentialId,
    before: UnixMillis,
) -> Row<Vec<CardRow>> {
    let Some(record) = state.credential(credential)?.filter(CredentialRecord::needs_shares) else { return Ok(None) };
    let usable =
        cards(state, cluster, &record)?.into_iter().zip(&record.authenticators).filter(|(_, bound)| !bound.suspended);
    let (ending, lasting): (Vec<_>, Vec<_>) =
        usable.map(|(status, _)| status).partition(|status| status.ends.is_none() || status.has_ended(before));
    let row = |status| {
        Ok(CardRow { person: person(holder_of(state, credential, &record)?), status, has_spare: !lasting.is_empty() })
    };
    let unreplaced = ending.into_iter().filter(|status| lasting.iter().all(|other| other.kind != status.kind));
    unreplaced.map(row).collect::<Result<_, _>>().map(Some)
}
