//! The report at the end of an import: the key files that are safe to destroy, as the sites have signed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use warifu_protocol::wire::CredentialState;
use warifu_protocol::{KeyToDeal, Name, Sha256};

use super::requests::find_enrolled;
use crate::directory::HolderRow;
use crate::facts::{FactsError, Sites};
use crate::orders::Desk;
use crate::rsa_keys::{KeyStore, KeyToImport};

/// A file whose key the cluster should have now.
pub struct ImportedFile {
    pub path: PathBuf,
    pub holder: Name,
    pub key: Sha256,
    /// True if a certificate came with the key.
    pub has_certificate: bool,
}

/// The state of an imported key in the cluster.
#[derive(PartialEq, Eq, Debug)]
pub enum ImportStatus {
    /// The key is in use and in a complete backup point, so the file is safe to destroy.
    BackedUp,
    /// The key is in use, but no backup point that counts has it.
    NotBackedUp,
    /// The key is in use, and the cluster makes no backup points.
    NoJournals,
    /// The holder has switched to another key. The cluster destroys this one once no recovery would bring it back.
    Former {
        is_destroyed: bool,
    },
    NotHeld,
    Uncertified,
    /// Fewer than t nodes have a share on their present store.
    TooFewShares,
    /// The credential is in this state, in which it does not sign.
    Stopped(String),
}

impl ImportStatus {
    /// Returns true if the cluster signs with the key, whether or not it is backed up.
    #[must_use]
    pub const fn is_in_use(&self) -> bool {
        matches!(self, Self::BackedUp | Self::NotBackedUp | Self::NoJournals)
    }
}

impl From<&KeyToImport> for ImportedFile {
    fn from(key: &KeyToImport) -> Self {
        Self {
            path: key.source.clone(),
            holder: key.holder.clone(),
            key: Sha256::new(key.key.id().0),
            has_certificate: key.certificate.is_some(),
        }
    }
}

impl ImportedFile {
    /// The file of a key that an order deals, if the store has it.
    #[must_use]
    pub fn of(key: &KeyToDeal, store: &KeyStore) -> Option<Self> {
        let (path, holder) = (store.path(key.key)?.to_owned(), key.enrolment.holder.clone());
        Some(Self { path, holder, key: key.key, has_certificate: key.certificate.is_some() })
    }

    /// Nodes record an RSA key only after all of them have reported their shares, and its test signature has verified.
    fn status(&self, enrolled: Option<&HolderRow>) -> ImportStatus {
        match enrolled.filter(|one| one.key == Some(self.key)).map(|one| one.state) {
            None => ImportStatus::NotHeld,
            Some(CredentialState::Certified | CredentialState::Active) => ImportStatus::NotBackedUp,
            Some(CredentialState::Generated) => ImportStatus::Uncertified,
            Some(state) => ImportStatus::Stopped(state.to_string()),
        }
    }
}

/// Asks the sites for the state of each file's key. If `were_dealt`, it waits briefly for keys that are missing.
pub async fn statuses(desk: &Desk, files: &[ImportedFile], were_dealt: bool) -> Result<Vec<ImportStatus>, FactsError> {
    let (sites, until) = (desk.sites()?, Instant::now() + CATCH_UP);
    let (known, mut statuses) = loop {
        let known = find_enrolled(sites, files.iter().map(|file| &file.holder)).await?;
        let mut statuses: Vec<ImportStatus> = files.iter().map(|file| file.status(known.get(&file.holder))).collect();
        mark_former(sites, files, &known, &mut statuses).await?;
        if !were_dealt || !statuses.contains(&ImportStatus::NotHeld) || Instant::now() >= until {
            break (known, statuses);
        }
        tokio::time::sleep(PAUSE).await;
    };
    let in_use = statuses.iter_mut().zip(files).filter(|(status, _)| status.is_in_use());
    let (in_use, credentials): (Vec<_>, Vec<_>) =
        in_use.map(|(status, file)| (status, known[&file.holder].credential)).unzip();
    let shares = sites.shares(&credentials).await?;
    let backed_up = sites.backed_up(&credentials).await?;
    for ((status, nodes), backed_up) in in_use.into_iter().zip(shares).zip(backed_up) {
        *status = match *backed_up {
            _ if nodes.len() < desk.cluster.threshold.0.into() => ImportStatus::TooFewShares,
            Some(true) => ImportStatus::BackedUp,
            Some(false) => ImportStatus::NotBackedUp,
            None => ImportStatus::NoJournals,
        };
    }
    Ok(statuses)
}

/// Finds the former keys among those that are not in use.
async fn mark_former(
    sites: &Sites,
    files: &[ImportedFile],
    known: &BTreeMap<Name, HolderRow>,
    statuses: &mut [ImportStatus],
) -> Result<(), FactsError> {
    let credential = |file: &ImportedFile| {
        known.get(&file.holder).filter(|one| one.key.is_some_and(|key| key != file.key)).map(|one| one.credential)
    };
    let credentials = Vec::from_iter(files.iter().filter_map(credential));
    let rows = sites.keys(&credentials).await?;
    for (status, file) in statuses.iter_mut().zip(files) {
        let row = credential(file).and_then(|credential| rows.get(&credential));
        if let Some(former) = row.and_then(|row| row.keys.former.iter().find(|former| former.key == file.key)) {
            *status = ImportStatus::Former { is_destroyed: former.destroyed_at.is_some() };
        }
    }
    Ok(())
}

/// The nodes that serve a read may lag briefly behind the node that applied the dealing.
const CATCH_UP: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(300);
