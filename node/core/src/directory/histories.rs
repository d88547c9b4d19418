//! A credential's history, made from its records.

use warifu_pki::{Certificate, Profile, alternative_names};
use warifu_protocol::credential_history::{CertificateRow, CredentialHistory, CrlListing, FormerName, NameKind};
use warifu_protocol::renewal::{CredentialKeys, KeyHandle};
use warifu_protocol::stop_reason::StopRecord;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{ClusterRecord, CredentialChange, CredentialEvent, CredentialId, UnixMillis};

use super::rows;
use crate::registry::{
    CertificateRecord, CredentialRecord, HolderNames, KeyReads as _, Past, Registry as _, StateStore, StateStoreError,
    crl_listing, holder_names, is_spelt_alike, past_of, stop_record,
};

/// What the registry has about one credential.
pub(super) struct Records<'a> {
    pub(super) record: &'a CredentialRecord,
    pub(super) keys: CredentialKeys,
    pub(super) past: Past,
    pub(super) recorded: HolderNames,
    pub(super) history: Vec<CredentialEvent>,
    pub(super) stops: StopRecord,
}

pub(super) fn history(
    state: &impl StateStore,
    cluster: &ClusterRecord,
    id: CredentialId,
) -> Result<Option<CredentialHistory>, StateStoreError> {
    let Some((record, keys)) = state.credential(id)?.zip(rows::keys(state, id)?) else { return Ok(None) };
    let records = Records::read(state, id, &record)?;
    let certificates = records.certificates().map(|(key, one)| records.certificate_row(state, key, one));
    let certificates = certificates.collect::<Result<Vec<_>, _>>()?;
    let (cards, recorded_kanji) = (rows::cards(state, cluster, &record)?, records.recorded.kanji.clone());

    let mut present = vec![record.subject.common_name(), record.subject.serial_number()];
    present.extend(keys.holder.kanji.iter().chain(&keys.holder.kana).chain(&recorded_kanji).map(String::as_str));
    let mut former_names = Vec::<FormerName>::new();
    for former in records.former_names() {
        let mut shown = present.iter().copied().chain(former_names.iter().map(|one| one.name.as_str()));
        if !shown.any(|name| is_spelt_alike(name, &former.name)) {
            former_names.push(former);
        }
    }

    let (enrolled_at, ended_at) = (records.enrolled_at(), records.ended_at());
    let Past { cards: mut ended_cards, earlier_certificates: mut unrecorded_certificates, .. } = records.past;
    ended_cards.retain(|ended| cards.iter().all(|bound| bound.card != ended.card));
    unrecorded_certificates.retain(|hash| certificates.iter().all(|known| known.hash != *hash));
    Ok(Some(CredentialHistory {
        keys,
        recorded_kanji,
        former_names,
        certificates,
        unrecorded_certificates,
        cards,
        ended_cards,
        enrolled_at,
        ended_at,
        destroy_at: record.destroy_at,
    }))
}

pub(super) const fn has_ended(state: CredentialState) -> bool {
    matches!(state, CredentialState::Revoked | CredentialState::Destroyed)
}

impl<'a> Records<'a> {
    pub(super) fn read(
        state: &impl StateStore,
        id: CredentialId,
        record: &'a CredentialRecord,
    ) -> Result<Self, StateStoreError> {
        Ok(Self {
            record,
            keys: state.credential_keys(id)?,
            past: past_of(state, id)?,
            recorded: holder_names(state, id)?,
            history: state.history(id)?,
            stops: stop_record(state, id)?,
        })
    }

    pub(super) fn enrolled_at(&self) -> Option<UnixMillis> {
        self.history.first().map(|event| event.at)
    }

    pub(super) fn ended_at(&self) -> Option<UnixMillis> {
        let is_end =
            |change: &CredentialChange| matches!(change, CredentialChange::State { state } if has_ended(*state));
        self.history.iter().find(|event| is_end(&event.change)).map(|event| event.at)
    }

    /// Lists the names that were recorded or certified before, the oldest first. She may have one of them again.
    pub(super) fn former_names(&self) -> Vec<FormerName> {
        let mut names = self.past.names.clone();
        for replaced in &self.past.certificates {
            let certified = alternative_names(replaced.record.der.as_slice());
            let kinds = [NameKind::Kanji, NameKind::Kana].into_iter().zip(certified);
            names.extend(kinds.map(|(kind, name)| FormerName { kind, name, until: replaced.until }));
        }
        names.sort_by_key(|name| name.until);
        names
    }

    /// Lists the certificates with their keys, the installed one last.
    pub(super) fn certificates(&self) -> impl Iterator<Item = (KeyHandle, &CertificateRecord)> {
        let installed = self.record.certificate.as_ref();
        let replaced = self.past.certificates.iter().filter(move |one| Some(&one.record) != installed);
        replaced.map(|one| (one.key, &one.record)).chain(installed.map(|one| (self.keys.in_use, one)))
    }

    /// Returns the time at which a key ended or was marked as leaked, unless its certificates may simply expire.
    pub(super) fn revocation_due_since(&self, key: KeyHandle) -> Option<UnixMillis> {
        let (public, ended) = match self.keys.former.iter().find(|former| former.handle == key) {
            Some(former) => (Some(former.key), (!former.is_routine).then_some(former.switched_at)),
            None => (self.record.key_id(), has_ended(self.record.state).then(|| self.ended_at().unwrap_or_default())),
        };
        self.stops.marked_since(public).or(ended)
    }

    pub(super) fn certificate_row(
        &self,
        state: &impl StateStore,
        key: KeyHandle,
        record: &CertificateRecord,
    ) -> Result<CertificateRow, StateStoreError> {
        let der = record.der.as_slice();
        let parsed = Certificate::parse(der).or_else(|_| Certificate::parse_in(Profile::First, der)).ok();
        let text = |part: fn(&Certificate) -> String| parsed.as_ref().map_or_else(|| "?".to_owned(), part);
        let listing = parsed.as_ref().map(|one| crl_listing(state, record.issuer, one)).transpose()?;
        Ok(CertificateRow {
            hash: record.hash,
            key,
            issuer: text(|one| one.issuer().to_string()),
            serial: text(|one| one.serial().as_bytes().iter().map(|byte| format!("{byte:02x}")).collect()),
            subject: text(|one| one.subject().to_string()),
            kanji: alternative_names(der).into_iter().next(),
            roles: record.roles.clone(),
            not_before: record.not_before,
            not_after: record.not_after,
            listing: listing.unwrap_or(CrlListing::Unlisted),
            revocation_due_since: self.revocation_due_since(key),
        })
    }
}
