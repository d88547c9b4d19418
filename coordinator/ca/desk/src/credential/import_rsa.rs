//! Import of RSA keys: every file is checked before any officer approves. A repeated import skips the keys that the
//! cluster has already.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_pages::{Text, text};
use warifu_pki::TrustAnchor;
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{AnchorKind, CredentialId, Enrolment, KeyMaking, KeyToDeal, Name, Sha256, SubjectFields};

use super::error::CredentialError;
use super::import_checks::{KeyPath, Known, check_certificate, check_revocation};
use super::import_report::{ImportStatus, ImportedFile, statuses};
use super::known_keys::KnownKeys;
use crate::Remedy;
use crate::orders::Desk;
use crate::progress::{Activity, Progress};
use crate::rsa_keys::{KeyBatch, KeyFault, KeyFiles, KeyStore, KeyToImport, RsaKeyError, key_to_deal};

/// The role of the cluster in an examination.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClusterCheck {
    /// The keys are dealt next: a coordinator must respond, and the unfinished keys of an earlier run are awaited.
    Required,
    /// A coordinator is asked if one responds. Without one, a certificate from a CA that is not pinned here is a fault
    /// if `roster_is_current`, and otherwise a warning.
    Optional { roster_is_current: bool },
    /// As `Optional` with a current roster, and no order follows.
    DryRun,
}

/// The result of checking the files of an import.
pub struct Examination {
    /// Keys without a fault that the cluster does not have.
    pub new: Vec<KeyToImport>,
    /// Keys without a fault that the cluster has already.
    pub imported: Vec<KeyToImport>,
    /// Those of `imported` that are not in use.
    pub unused: Vec<(ImportedFile, ImportStatus)>,
    pub faults: Vec<KeyFault>,
    /// The files that have a fault.
    pub faulty_files: BTreeSet<PathBuf>,
    /// The source of the private keys for the dealing.
    pub store: KeyStore,
    /// True if the files were checked against the cluster.
    pub is_online: bool,
    /// True if the certificates were checked against its CRLs too.
    pub has_checked_crls: bool,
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
    let unchecked = |error: CredentialError| {
        if check == ClusterCheck::Required {
            return Err(error);
        }
        progress.warn(&Text::new(
            "登録内容と CRL には照合していません。",
            format!("NOT CHECKED against the cluster's credentials and CRLs: {}", chain(&error)),
        ));
        Ok(())
    };
    let memory = desk.sites().ok().and_then(|sites| sites.memory());
    let mut known_keys = KnownKeys::load(memory.map(|memory| memory.keys_file(desk.cluster.cluster)), progress);
    let (mut client, current) = match survey(desk, &mut known_keys, progress).await {
        Ok((client, current)) => (Some(client), current),
        Err(error) => unchecked(error).map(|()| (None, None))?,
    };
    let moduli = known_keys.moduli();
    if !moduli.is_empty() {
        progress.note(&Text::new(
            "ハッシュのない鍵は、公開鍵で比較します",
            format!("{} imported key(s) have no hashes on this machine, and are compared by modulus", moduli.len()),
        ));
    }
    let KeyBatch { mut keys, mut faults, store } = files.read(holder, subject, &moduli, progress)?;
    let (shared, mut known) = (known_keys.shared_primes(&keys), Known::default());
    if let Some(online) = client.take() {
        let _activity = Activity::start(
            progress,
            &text!("登録済みの加入者を探しています", "looking for holders who have a credential already"),
        );
        match Known::fetch(&online, &keys, &Vec::from_iter(shared.iter().flatten().copied())).await {
            Ok(found) => (client, known) = (Some(online), found),
            Err(error) => unchecked(error.into())?,
        }
    }
    faults.extend(keys.iter().zip(shared).filter_map(|(key, other)| Some(known.shared_prime(key, other?))));
    if let (Some(client), ClusterCheck::Required) = (&client, check) {
        await_earlier_run(client, &mut known, &keys, progress).await?;
    }
    faults.extend(keys.iter().flat_map(|key| known.conflicts(key)));
    let to_certify: Vec<&KeyToImport> = keys.iter().filter(|key| !known.has_certified(key)).collect();
    let knows_anchors = client.is_some() || check != ClusterCheck::Optional { roster_is_current: false };
    let current = current.as_ref().unwrap_or(desk);
    let is_online = client.is_some();
    let (of_certificates, paths) = certificate_faults(&to_certify, current, knows_anchors, progress);
    let mut of_crls = None;
    if is_online {
        match revocation_faults(current, &paths).await {
            Ok(found) => of_crls = Some(found),
            Err(error) => unchecked(error)?,
        }
    }
    let has_checked_crls = of_crls.is_some();
    faults.extend(of_certificates.into_iter().chain(of_crls.into_iter().flatten()));

    let faulty_files: BTreeSet<PathBuf> = faults.iter().filter_map(KeyFault::faulty_file).collect();
    keys.retain(|key| !faulty_files.contains(&key.source));
    known_keys.keep_hashes(&keys, check != ClusterCheck::DryRun);
    known_keys.save(progress);
    let (listed, mut new): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| known.has(key));
    let mut imported = Vec::new();
    let mut unused = Vec::new();
    if !listed.is_empty() {
        // The coordinator's listing alone is no reason to skip a key.
        let files: Vec<ImportedFile> = listed.iter().map(ImportedFile::from).collect();
        for (key, status) in listed.into_iter().zip(statuses(desk, &files, false).await?) {
            match status {
                ImportStatus::NotHeld => new.push(key),
                _ if status.is_in_use() => imported.push(key),
                _ => {
                    unused.push((ImportedFile::from(&key), status));
                    imported.push(key);
                }
            }
        }
    }
    Ok(Examination { new, imported, unused, faults, faulty_files, store, is_online, has_checked_crls })
}

/// Checks approved keys against the CRLs again, because a certificate may be revoked while its order waits. The nodes
/// would take the key and refuse only the certificate.
///
/// # Errors
/// [`RsaKeyError::Refused`] names each such key that the cluster does not have yet.
/// [`CredentialError::CrlsUnchecked`] if the sites do not answer.
pub async fn check_crls_again(desk: &Desk, keys: &[&KeyToDeal], store: &KeyStore) -> Result<(), CredentialError> {
    let (keys, files): (Vec<&KeyToDeal>, Vec<ImportedFile>) =
        keys.iter().filter_map(|&key| Some((key, ImportedFile::of(key, store)?))).unzip();
    let anchors = signing_anchors(desk);
    let to_look_up = keys.iter().map(|key| check_certificate(key, &anchors, now()).to_look_up);
    let paths = Vec::from_iter(files.iter().map(|file| file.path.as_path()).zip(to_look_up));
    let mut faults = revocation_faults(desk, &paths).await?;
    if !faults.is_empty() {
        // A command that is repeated for its report must still get it.
        let all = files.iter().zip(statuses(desk, &files, false).await?);
        let new = BTreeSet::from_iter(all.filter(|(_, one)| *one == ImportStatus::NotHeld).map(|(file, _)| &file.path));
        faults.retain(|fault| fault.faulty_file().is_some_and(|path| new.contains(&path)));
    }
    let faults = Vec::from_iter(faults.into_iter().map(|fault| fault.with(Some(Remedy::OrderAgain))));
    if faults.is_empty() { Ok(()) } else { Err(RsaKeyError::Refused { faults }.into()) }
}

impl KeyToImport {
    pub(super) fn id(&self) -> Sha256 {
        Sha256::new(self.key.id().0)
    }

    /// Gives the key a new credential identifier, and returns it as an order names it.
    #[must_use]
    pub fn enrol(&self) -> KeyToDeal {
        let credential = CredentialId::new(rand::random());
        let enrolment = Enrolment { credential, holder: self.holder.clone(), subject: self.subject.clone() };
        let (certificate, intermediates) = (self.certificate.clone(), self.intermediates.clone());
        KeyToDeal { certificate, intermediates, ..key_to_deal(enrolment, &self.key, KeyMaking::Imported) }
    }
}

/// Updates the known keys. Returns the client, and the desk with the current roster if that can be had.
async fn survey(
    desk: &Desk,
    keys: &mut KnownKeys,
    progress: &dyn Progress,
) -> Result<(ApiClient, Option<Desk>), CredentialError> {
    let client = desk.connection.client()?;
    let _activity = Activity::start(progress, &text!("公開鍵を読み込んでいます", "reading the cluster's public keys"));
    let current = desk.refreshed().await.ok();
    keys.update(desk.sites()?, current.as_ref().map(|desk| desk.cluster.revision())).await?;
    Ok((client, current))
}

/// Waits until the cluster has abandoned the keys of these holders that an earlier run left unfinished.
async fn await_earlier_run(
    client: &ApiClient,
    known: &mut Known,
    keys: &[KeyToImport],
    progress: &dyn Progress,
) -> Result<(), CredentialError> {
    if keys.iter().any(|key| known.is_pending(key)) {
        progress.note(&text!(
            "前回の配布が途中で止まっています",
            "an earlier run left keys unfinished; this run waits up to {GIVEN_UP_WITHIN:?} for them"
        ));
    }
    let _activity = Activity::start(
        progress,
        &text!(
            "前回の配布の取り消しを待っています",
            "waiting for the cluster to abandon the keys that an earlier run left unfinished"
        ),
    );
    let until = Instant::now() + GIVEN_UP_WITHIN;
    while keys.iter().any(|key| known.is_pending(key)) && Instant::now() < until {
        tokio::time::sleep(PAUSE).await;
        *known = Known::fetch(client, keys, &[]).await?;
    }
    Ok(())
}

/// Checks certificates against the currently pinned CAs. Returns the faults, and the paths to look up in the CRLs.
fn certificate_faults<'a>(
    keys: &[&'a KeyToImport],
    desk: &Desk,
    knows_anchors: bool,
    progress: &dyn Progress,
) -> (Vec<KeyFault>, Vec<KeyPath<'a>>) {
    let anchors = signing_anchors(desk);
    let (mut faults, mut paths) = (Vec::new(), Vec::new());
    for &key in keys {
        let check = check_certificate(&key.enrol(), &anchors, now());
        faults.extend(check.faults.into_iter().map(|reason| KeyFault::file(&key.source, reason)));
        match check.foreign {
            Some(reason) if !knows_anchors => progress
                .warn(&Text::new("確認できない証明書があります。", format!("`{}`: {reason}", key.source.display()))),
            Some(reason) => faults.push(KeyFault::file(&key.source, reason).with(Some(Remedy::UseCurrentRoster))),
            None => {}
        }
        paths.push((key.source.as_path(), check.to_look_up));
    }
    (faults, paths)
}

fn signing_anchors(desk: &Desk) -> Vec<TrustAnchor> {
    TrustAnchor::usable(desk.cluster.anchors.iter().filter(|entry| entry.kind == AnchorKind::HpkiSigning))
}

async fn revocation_faults(desk: &Desk, paths: &[KeyPath<'_>]) -> Result<Vec<KeyFault>, CredentialError> {
    check_revocation(desk, paths, now()).await.map_err(CredentialError::CrlsUnchecked)
}

/// Longer than the cluster waits for a dealing, with an election.
const GIVEN_UP_WITHIN: Duration = Duration::from_millis(DEALING_MILLIS_MAX + 60_000);
const PAUSE: Duration = Duration::from_secs(2);
