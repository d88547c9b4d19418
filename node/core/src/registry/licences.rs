//! The licences that credentials have or had, so that operators cannot enrol a holder a second time.
//!
//! The table is kept only while operators may order keys. When that begins, each applied command reads some of the credentials.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use warifu_pki::{Certificate, Profile};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{ClusterRecord, CredentialId, KeyApprovers, Order, Refusal};

use super::context::ApplyAbort;
use super::past::past_of;
use super::reader::{Registry as _, encode, key, read, scan_prefix, table};
use super::records::{CertificateRecord, CredentialRecord};
use super::store::{Overlay, StateStore, StateStoreError};
use super::strict::strictness;

/// The credentials that one entry reads. The rest waits for the next entries, so that no entry takes long to apply.
const READ_PER_ENTRY: usize = 256;

#[derive(Serialize, Deserialize)]
enum Progress {
    UpTo(CredentialId),
    Complete,
}

/// The digest of a role and a number.
type Licence = [u8; 32];

/// Says whether a certificate may have a licence that another credential has or had.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TakenLicence {
    Approved,
    Refused,
}

impl TakenLicence {
    /// Judges an order whose approvals are verified.
    pub(super) fn by(cluster: &ClusterRecord, order: &Order) -> Self {
        let is_approved = cluster.missing_of(order, cluster.taken_licence_approvals()).is_empty();
        if is_approved { Self::Approved } else { Self::Refused }
    }
}

/// Records the licences of a certificate that is to replace the credential's present one.
pub(super) fn claim<S: StateStore>(
    state: &mut Overlay<'_, S>,
    (id, credential): (CredentialId, &CredentialRecord),
    certificate: &CertificateRecord,
    taken: TakenLicence,
) -> Result<(), ApplyAbort> {
    if !is_kept(&*state)? {
        return Ok(());
    }
    let present = credential.certificate.as_ref().map(licences).unwrap_or_default();
    for licence in licences(certificate) {
        // A renewal is routine, also for a holder who had another credential before this one.
        if taken == TakenLicence::Refused && !present.contains(&licence) {
            check_free(&*state, licence, id)?;
        }
        state.put(place(licence, id), Vec::new());
    }
    Ok(())
}

fn check_free(state: &impl StateStore, licence: Licence, id: CredentialId) -> Result<(), ApplyAbort> {
    let owners = scan_prefix(state, &key(table::LICENCE, &[&licence]), 2)?;
    if owners.iter().any(|(owner, _)| *owner != place(licence, id)) {
        return Err(Refusal::LicenceTaken.into());
    }
    match read(state, &[table::LICENCES_READ])? {
        Some(Progress::Complete) => Ok(()),
        Some(Progress::UpTo(_)) | None => Err(Refusal::LicencesUnread.into()),
    }
}

/// Reads the next credentials, if some are unread. All count as unread again while the table is not kept.
pub(super) fn read_on<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    if !is_kept(&*state)? {
        return state.delete_existing(vec![table::LICENCES_READ]);
    }
    let after = match read(&*state, &[table::LICENCES_READ])? {
        Some(Progress::Complete) => return Ok(()),
        Some(Progress::UpTo(last)) => Some(last),
        None => None,
    };
    let page = state.credentials(after, READ_PER_ENTRY)?;
    for (id, credential) in &page {
        let past = past_of(&*state, *id)?;
        let certificates = past.certificates.iter().map(|replaced| &replaced.record).chain(&credential.certificate);
        for licence in certificates.flat_map(licences) {
            state.put(place(licence, *id), Vec::new());
        }
    }
    let progress = page.get(READ_PER_ENTRY - 1).map_or(Progress::Complete, |(last, _)| Progress::UpTo(*last));
    state.put(vec![table::LICENCES_READ], encode(&progress));
    Ok(())
}

fn is_kept(state: &impl StateStore) -> Result<bool, StateStoreError> {
    Ok(strictness(state)?.is_some_and(|strict| strict.key_rules.approvers == KeyApprovers::Operators))
}

/// Returns a certificate's licences. The credential's own subject will not do, because a rename changes it.
fn licences(record: &CertificateRecord) -> BTreeSet<Licence> {
    let der = record.der.as_slice();
    let parsed = Certificate::parse(der).or_else(|_| Certificate::parse_in(Profile::First, der));
    let Some(subject) = parsed.ok().and_then(|certificate| certificate.subject().to_subject_fields().ok()) else {
        return BTreeSet::new();
    };
    let number = plain_number(subject.serial_number());
    record.roles.iter().map(|role| sha256(&encode(&(role, &number)))).collect()
}

/// Returns a number without what a reader ignores in it: punctuation, case and leading zeros.
fn plain_number(number: &str) -> String {
    let characters = number.chars().filter(char::is_ascii_alphanumeric).skip_while(|character| *character == '0');
    characters.map(|character| character.to_ascii_uppercase()).collect()
}

fn place(licence: Licence, id: CredentialId) -> Vec<u8> {
    key(table::LICENCE, &[&licence, id.as_ref()])
}
