//! The report at the end of an import: the key files that are safe to destroy, according to the cluster.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use warifu_api::{ApiClient, ApiError, CredentialView};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{KeyToDeal, Name, Sha256};
use warifu_threshold::rsa::PublicKey;

use super::enrol::find_enrolled;
use super::import_checks::{is_in_use, modulus_of};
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
pub enum Standing {
    /// Only in this state is the file safe to destroy.
    InUse,
    NotHeld,
    Uncertified,
    /// The credential is in this state, in which it does not sign.
    Stopped(String),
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

    fn standing(&self, view: Option<&CredentialView>) -> Standing {
        let id = |view| Some(PublicKey::from_modulus(&modulus_of(view)?).ok()?.id().0);
        match view.filter(|view| id(view) == Some(*self.key.as_bytes())) {
            None => Standing::NotHeld,
            Some(view) if is_in_use(view) => Standing::InUse,
            Some(view) if view.state == CredentialState::Generated => Standing::Uncertified,
            Some(view) => Standing::Stopped(view.state.to_string()),
        }
    }
}

/// Asks the cluster for the state of each file's key. If `were_dealt`, it waits briefly for keys that are missing.
pub async fn standings(
    client: &ApiClient,
    files: &[ImportedFile],
    were_dealt: bool,
) -> Result<Vec<Standing>, ApiError> {
    let until = Instant::now() + CATCH_UP;
    loop {
        let known = find_enrolled(client, files.iter().map(|file| &file.holder)).await?;
        let standings: Vec<Standing> = files.iter().map(|file| file.standing(known.get(&file.holder))).collect();
        if !were_dealt || !standings.contains(&Standing::NotHeld) || Instant::now() >= until {
            return Ok(standings);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The nodes that serve a read may lag briefly behind the node that applied the dealing.
const CATCH_UP: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(300);
