//! The names, certificates and cards that a credential no longer has. They serve the desk, and authorize nothing.
//!
//! The history cannot stand in for this record: it has only hashes of certificates, and refreshes crowd its events out.

use serde::{Deserialize, Serialize};
use warifu_protocol::credential_history::{EndedCard, FormerName, NameKind};
use warifu_protocol::renewal::{KeyHandle, PAST_KEYS_MAX};
use warifu_protocol::{CertificateHash, CredentialChange, CredentialId, SubjectFields, UnixMillis};

use super::key_reads::KeyReads as _;
use super::old_rules::Rule;
use super::reader::{Registry as _, encode, key, read, table};
use super::records::{CertificateRecord, CredentialRecord};
use super::store::{Overlay, StateStore, StateStoreError};

/// Entries of each kind; beyond it the oldest goes. A working life has about ten.
const PAST_MAX: usize = 2 * PAST_KEYS_MAX;

/// Each list has its oldest entry first.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Past {
    pub(crate) names: Vec<FormerName>,
    pub(crate) certificates: Vec<ReplacedCertificate>,
    pub(crate) cards: Vec<EndedCard>,
    /// The certificates in the history when this record began.
    pub(crate) earlier_certificates: Vec<CertificateHash>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ReplacedCertificate {
    pub(crate) key: KeyHandle,
    pub(crate) record: CertificateRecord,
    pub(crate) until: UnixMillis,
}

/// Returns a credential's past. Until that is first written, it is what the history shows.
pub(crate) fn past_of(state: &impl StateStore, id: CredentialId) -> Result<Past, StateStoreError> {
    if let Some(stored) = read(state, &place(id))? {
        return Ok(stored);
    }
    let (mut past, mut kinds) = (Past::default(), Vec::new());
    for event in state.history(id)? {
        if let CredentialChange::Renamed { from, to } = &event.change {
            past.names.extend(dropped_names(from, to, event.at));
        } else if let CredentialChange::Certified { certificate } = event.change {
            past.earlier_certificates.push(certificate);
        } else if let CredentialChange::Bound { card, kind } = event.change {
            kinds.push((card, kind));
        } else if let CredentialChange::Unbound { card } = event.change {
            let kind = kinds.iter().find(|(bound, _)| *bound == card).map(|(_, kind)| *kind);
            past.cards.push(EndedCard { card, kind, until: event.at });
        }
    }
    Ok(past)
}

/// Keeps what a change takes from a credential's record. The history must not have that change yet.
pub(super) fn follow<S: StateStore>(
    before: &S,
    trial: &mut Overlay<'_, S>,
    id: CredentialId,
    (old, new): (&CredentialRecord, &CredentialRecord),
    until: UnixMillis,
) -> Result<(), StateStoreError> {
    let unbound = old.authenticators.iter().filter(|had| !new.has_card(had.card));
    let mut lost = Past {
        names: dropped_names(&old.subject, &new.subject, until),
        cards: unbound.map(|had| EndedCard { card: had.card, kind: Some(had.kind), until }).collect(),
        ..Past::default()
    };
    if let Some(record) = old.certificate.as_ref().filter(|_| old.certificate != new.certificate) {
        lost.certificates.push(ReplacedCertificate { key: before.key_in_use(id)?, record: record.clone(), until });
    }
    add(trial, id, lost)
}

pub(super) fn add<S: StateStore>(
    state: &mut Overlay<'_, S>,
    id: CredentialId,
    lost: Past,
) -> Result<(), StateStoreError> {
    let is_empty = lost.names.is_empty() && lost.certificates.is_empty() && lost.cards.is_empty();
    if is_empty || !Rule::Past.holds(&*state)? {
        return Ok(());
    }
    let mut past = past_of(&*state, id)?;
    append(&mut past.names, lost.names, |one, other| one.name == other.name);
    append(&mut past.certificates, lost.certificates, |one, other| one.record.hash == other.record.hash);
    append(&mut past.cards, lost.cards, |one, other| one.card == other.card);
    state.put(place(id), encode(&past));
    Ok(())
}

/// Removes the past of a credential that got no key.
pub(super) fn forget<S: StateStore>(state: &mut Overlay<'_, S>, id: CredentialId) -> Result<(), StateStoreError> {
    state.delete_existing(place(id))
}

fn append<T>(list: &mut Vec<T>, new: Vec<T>, is_same: fn(&T, &T) -> bool) {
    list.retain(|old| !new.iter().any(|one| is_same(old, one)));
    list.extend(new);
    list.drain(..list.len().saturating_sub(PAST_MAX));
}

fn dropped_names(old: &SubjectFields, new: &SubjectFields, until: UnixMillis) -> Vec<FormerName> {
    let pairs = [
        (NameKind::Latin, old.common_name(), new.common_name()),
        (NameKind::Number, old.serial_number(), new.serial_number()),
    ];
    let changed = pairs.into_iter().filter(|(_, old, new)| old != new);
    changed.map(|(kind, name, _)| FormerName { kind, name: name.to_owned(), until }).collect()
}

fn place(id: CredentialId) -> Vec<u8> {
    key(table::PAST, &[id.as_ref()])
}
