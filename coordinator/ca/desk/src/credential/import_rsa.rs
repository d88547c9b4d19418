//! Import of RSA keys: every file is checked before any officer approves. A repeated import skips the keys that the
//! cluster has already.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{AnchorKind, CredentialId, Enrolment, KeyMaking, KeyToDeal, Name, SubjectFields};

use super::error::CredentialError;
use super::import_checks::{Known, check_certificate, check_revocation};
use super::import_report::{ImportedFile, Standing, standings};
use crate::Remedy;
use crate::orders::Desk;
use crate::progress::{Activity, Progress};
use crate::rsa_keys::{KeyBatch, KeyFault, KeyFiles, KeyStore, KeyToImport, key_to_deal};

/// The role of the cluster in an examination.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClusterCheck {
    /// The keys are dealt next: a coordinator must respond, and the unfinished keys of an earlier run are awaited.
    Required,
    /// A coordinator is asked if one responds. Without one, a certificate from a CA that is not pinned here is a fault
    /// if `roster_is_current`, and otherwise a warning.
    Optional { roster_is_current: bool },
}

/// The result of checking the files of an import.
pub struct Examination {
    /// Keys without a fault that the cluster does not have.
    pub new: Vec<KeyToImport>,
    /// Keys without a fault that the cluster has already.
    pub imported: Vec<KeyToImport>,
    /// True if all of `imported` are in use.
    pub imported_are_in_use: bool,
    pub faults: Vec<KeyFault>,
    /// The files that have a fault.
    pub faulty_files: BTreeSet<PathBuf>,
    /// The source of the private keys for the dealing.
    pub store: KeyStore,
    /// True if the files were checked against the cluster.
    pub is_online: bool,
}

/// Checks key files as the nodes would. `holder` and `subject` describe a single key that has no holder list.
///
/// # Errors
/// A problem with the whole batch. The faults of single files are in the result.
pub async fn examine(
    desk: &Desk,
    files: &KeyFiles,
    (holder, subject): (Option<&Name>, Option<&SubjectFields>),
    check: ClusterCheck,
    progress: &dyn Progress,
) -> Result<Examination, CredentialError> {
    let (client, mut known) = match survey(desk, progress).await {
        Ok((client, known)) => (Some(client), known),
        Err(error) if check == ClusterCheck::Required => return Err(error),
        Err(error) => {
            progress.warn(&format!("NOT CHECKED against the cluster's credentials and CRLs: {}", chain(&error)));
            (None, Known::default())
        }
    };
    let KeyBatch { mut keys, mut faults, store } = files.read(holder, subject, &known.moduli, progress)?;
    faults.extend(keys.iter().filter_map(|key| known.shared_prime(key)));
    if let (Some(client), ClusterCheck::Required) = (&client, check) {
        await_earlier_run(client, &mut known, &keys, progress).await?;
    }
    faults.extend(keys.iter().flat_map(|key| known.conflicts(key)));
    let to_certify: Vec<&KeyToImport> = keys.iter().filter(|key| !known.has_certified(key)).collect();
    let knows_anchors = client.is_some() || check == ClusterCheck::Optional { roster_is_current: true };
    faults.extend(certificate_faults(&to_certify, client.as_ref(), desk, knows_anchors, progress).await);

    let faulty_files: BTreeSet<PathBuf> = faults.iter().filter_map(KeyFault::faulty_file).collect();
    keys.retain(|key| !faulty_files.contains(&key.source));
    let (listed, mut new): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| known.has(key));
    let (mut imported, mut imported_are_in_use) = (Vec::new(), true);
    if !listed.is_empty() {
        // The coordinator's listing alone is no reason to skip a key.
        let files: Vec<ImportedFile> = listed.iter().map(ImportedFile::from).collect();
        for (key, standing) in listed.into_iter().zip(standings(desk, &files, false).await?) {
            imported_are_in_use &= matches!(standing, Standing::InUse { .. } | Standing::NotBackedUp);
            if standing == Standing::NotHeld { &mut new } else { &mut imported }.push(key);
        }
    }
    Ok(Examination { new, imported, imported_are_in_use, faults, faulty_files, store, is_online: client.is_some() })
}

impl KeyToImport {
    /// Gives the key a new credential identifier, and returns it as an order names it.
    #[must_use]
    pub fn enrol(&self) -> KeyToDeal {
        let credential = CredentialId::new(rand::random());
        let enrolment = Enrolment { credential, holder: self.holder.clone(), subject: self.subject.clone() };
        let (certificate, intermediates) = (self.certificate.clone(), self.intermediates.clone());
        KeyToDeal { certificate, intermediates, ..key_to_deal(enrolment, &self.key, KeyMaking::Imported) }
    }
}

async fn survey(desk: &Desk, progress: &dyn Progress) -> Result<(ApiClient, Known), CredentialError> {
    let client = desk.connection.client()?;
    let _activity = Activity::start(progress, "looking for holders who have a credential already");
    let known = Known::fetch(&client).await?;
    Ok((client, known))
}

/// Waits until the cluster has abandoned the keys of these holders that an earlier run left unfinished.
async fn await_earlier_run(
    client: &ApiClient,
    known: &mut Known,
    keys: &[KeyToImport],
    progress: &dyn Progress,
) -> Result<(), CredentialError> {
    let _activity =
        Activity::start(progress, "waiting for the cluster to abandon the keys that an earlier run left unfinished");
    let until = Instant::now() + GIVEN_UP_WITHIN;
    while keys.iter().any(|key| known.is_pending(key)) && Instant::now() < until {
        tokio::time::sleep(PAUSE).await;
        *known = Known::fetch(client).await?;
    }
    Ok(())
}

/// Checks certificates against the currently pinned CAs and the cluster's CRLs, as far as a coordinator provides them.
async fn certificate_faults(
    keys: &[&KeyToImport],
    client: Option<&ApiClient>,
    desk: &Desk,
    knows_anchors: bool,
    progress: &dyn Progress,
) -> Vec<KeyFault> {
    let current = if client.is_some() { desk.refreshed().await.ok() } else { None };
    let pinned = current.as_ref().unwrap_or(desk).cluster.anchors.iter();
    let signing = pinned.filter(|entry| entry.kind == AnchorKind::HpkiSigning);
    let anchors: Vec<_> = signing.filter_map(|entry| warifu_pki::TrustAnchor::from_entry(entry).ok()).collect();
    let (mut faults, mut lookups) = (Vec::new(), Vec::new());
    for &key in keys {
        let check = check_certificate(key, &anchors, now());
        faults.extend(check.faults.into_iter().map(|reason| KeyFault::file(&key.source, reason)));
        match check.foreign {
            Some(reason) if !knows_anchors => progress.warn(&format!("`{}`: {reason}", key.source.display())),
            Some(reason) => faults.push(KeyFault::file(&key.source, reason).with(Some(Remedy::UseCurrentRoster))),
            None => {}
        }
        lookups.extend(check.to_look_up.into_iter().map(|(what, query)| (key, what, query)));
    }
    if let Some(client) = client {
        match check_revocation(client, &lookups, now()).await {
            Ok(found) => faults.extend(found),
            // Earlier releases lack this query. The nodes still refuse a revoked certificate, and the report shows it.
            Err(error) => progress.warn(&format!("NOT CHECKED against the cluster's CRLs: {}", chain(&error))),
        }
    }
    faults
}

/// Longer than the cluster waits for a dealing, with an election.
const GIVEN_UP_WITHIN: Duration = Duration::from_millis(DEALING_MILLIS_MAX + 60_000);
const PAUSE: Duration = Duration::from_secs(2);
