//! The cluster's RSA keys as this machine remembers them, so that an import finds a shared prime factor without reading
//! every credential.
//!
//! # Security
//! The file has public keys and SHA-256 hashes of primes. A hash confirms a guess of a whole prime, and equal hashes show
//! a shared one. Anybody can do both with the public moduli, by a division and a greatest common divisor. Nothing that
//! keeps a prime's arithmetic, such as a remainder or a product, may be added.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warifu_api::limits::CREDENTIALS_PAGE_MAX;
use warifu_api::{ApiClient, ApiError, CredentialView, Open};
use warifu_client::error::chain;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_pages::Text;
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::key_directory::{KEY_ROWS_MAX, KeyFilter};
use warifu_protocol::{CredentialId, Origin, Sha256};
use warifu_threshold::PublicKeyBytes;
use warifu_threshold::rsa::PublicKey;

use super::error::CredentialError;
use crate::directory::{DirectoryError, Lookup, Search, find, find_all, find_keys, look_up};
use crate::facts::Sites;
use crate::progress::Progress;
use crate::rsa_keys::KeyToImport;

/// The start of the file. A checksum and the content follow.
const FORMAT: &[u8] = b"warifu-known-keys-v1\n";
/// Room for 1.9 million moduli of 4,096 bits, or 11 million keys with hashes. A larger file is written anew.
const FILE_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// Keys that were ordered and have not arrived: two of the largest imports. Further ones replace them, and those are then
/// compared by modulus.
const EXPECTED_MAX: usize = 100_000;
/// A call for one credential costs about as much as this many credentials of a listing.
const LISTED_PER_CALL: usize = 10;

/// The wait for the nodes' search index after their start. The import fails after it.
const INDEX_WAIT_SECONDS: u32 = 300;

type KeyId = [u8; 32];
type PrimeHashes = [[u8; 32]; 2];

/// The way in which a key of the cluster is compared with new ones.
#[derive(Clone, Serialize, Deserialize)]
enum Comparison {
    /// This machine has read the key's file.
    Primes(PrimeHashes),
    Modulus(Vec<u8>),
    /// Warifu drew its primes at random, so no other generator repeats them.
    Needless,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct KnownKeys {
    /// The roster's revision, and the number of RSA credentials that `keys` covers. The cluster keeps destroyed credentials,
    /// and loses some only in a recovery, which changes the roster. So the same two numbers mean the same keys.
    covered: Option<(u64, u64)>,
    keys: BTreeMap<KeyId, Comparison>,
    /// Keys that were about to be ordered, and have not been seen in the cluster.
    expected: BTreeMap<KeyId, PrimeHashes>,
    #[serde(skip)]
    path: Option<PathBuf>,
}

impl KnownKeys {
    /// Reads the file. Without an intact one, no key is known.
    pub(super) fn load(path: Option<PathBuf>, progress: &dyn Progress) -> Self {
        let read = path.as_deref().filter(|path| path.exists()).map(Self::read).transpose().unwrap_or_else(|error| {
            progress.warn(&Text::new(
                "公開鍵を読み込み直します。",
                format!("the cluster's keys are read again, and compared by modulus: {}", chain(&error)),
            ));
            None
        });
        Self { path, ..read.unwrap_or_default() }
    }

    fn read(path: &Path) -> Result<Self, FileError> {
        const WHAT: &str = "list of known keys";
        let bytes = files::read(path, WHAT, FILE_BYTES_MAX)?;
        let parts = bytes.strip_prefix(FORMAT).and_then(<[u8]>::split_first_chunk::<32>);
        let intact = parts.filter(|(checksum, content)| **checksum == sha256(content));
        let known = intact.and_then(|(_, content)| postcard::from_bytes(content).ok());
        known.ok_or_else(|| files::malformed(path, WHAT, "it is damaged"))
    }

    /// Writes the file. A failure only slows the next import down.
    pub(super) fn save(&self, progress: &dyn Progress) {
        let Some(path) = &self.path else { return };
        let content = postcard::to_vec(self).expect("maps of bytes serialize");
        let write = |()| files::replace(path, &[FORMAT, &sha256(&content), &content].concat(), MODE_SECRET);
        if let Err(error) = path.parent().map_or(Ok(()), files::make_directory).and_then(write) {
            progress.warn(&Text::new(
                "次回のインポートのための記録を保存できません。",
                format!("this machine cannot remember the keys for the next import: {}", chain(&error)),
            ));
        }
    }

    /// Learns the keys that the cluster has gained. It lists nobody if they were all expected, and the roster is known to
    /// have the same revision.
    pub(crate) async fn update(&mut self, sites: &Sites, revision: Option<u64>) -> Result<(), CredentialError> {
        let client = sites.client();
        let (covered, rsa) = (self.covered.take(), Search { suite: Some("rsa".to_owned()), ..Search::default() });
        // The count comes second, so that a key that arrives meanwhile cannot stand in for an unknown one.
        let arrived = self.take_arrivals(client).await?;
        let total = once_indexed(|| find(client, &rsa, None, 1)).await?.total;
        if covered.is_some_and(|(then, count)| Some(then) == revision && count + arrived == total) {
            self.covered = revision.zip(Some(total));
            return Ok(());
        }
        let rows = find_all(client, &rsa, usize::MAX).await?.holders;
        let present: BTreeMap<KeyId, CredentialId> =
            rows.iter().filter_map(|row| Some((*row.key?.as_bytes(), row.credential))).collect();
        let former = former_imports(sites, rows.len()).await?;
        self.keys.retain(|key, _| present.contains_key(key) || former.contains_key(key));
        for (key, modulus) in former {
            let primes = self.expected.remove(&key);
            self.keys.entry(key).or_insert_with(|| primes.map_or(Comparison::Modulus(modulus), Comparison::Primes));
        }
        let unknown = Vec::from_iter(present.iter().filter(|(key, _)| !self.keys.contains_key(*key)));
        if unknown.len() * LISTED_PER_CALL > rows.len() {
            each_credential(client, |view| self.add(&view)).await?;
        } else {
            for (_, credential) in &unknown {
                self.add(&client.credential(**credential).await?);
            }
        }
        if unknown.iter().any(|(key, _)| !self.keys.contains_key(*key)) {
            return Err(DirectoryError::Unexpected.into());
        }
        self.covered = revision.zip(Some(rows.len() as u64));
        Ok(())
    }

    /// Moves the expected keys that the cluster now has to the known ones, and counts them.
    async fn take_arrivals(&mut self, client: &ApiClient) -> Result<u64, DirectoryError> {
        let lookups = Vec::from_iter(self.expected.keys().map(|key| Lookup::Key(Sha256::new(*key))));
        let before = self.keys.len();
        for key in once_indexed(|| look_up(client, &lookups)).await?.iter().flatten().filter_map(|row| row.key) {
            let arrived = self.expected.remove_entry(key.as_bytes());
            self.keys.extend(arrived.map(|(key, primes)| (key, Comparison::Primes(primes))));
        }
        Ok((self.keys.len() - before) as u64)
    }

    fn add(&mut self, view: &CredentialView) {
        let Some(key) = rsa_key_of(view) else { return };
        self.keys.entry(key.id().0).or_insert_with_key(|id| match (self.expected.remove(id), &view.origin) {
            (Some(primes), _) => Comparison::Primes(primes),
            (None, Open::Known(Origin::Generated | Origin::Dealt { .. })) => Comparison::Needless,
            (None, _) => Comparison::Modulus(key.modulus()),
        });
    }

    /// Returns the moduli of the keys that have no hashes.
    pub(crate) fn moduli(&self) -> Vec<Vec<u8>> {
        self.without_hashes().map(|(_, modulus)| modulus.clone()).collect()
    }

    fn without_hashes(&self) -> impl Iterator<Item = (&KeyId, &Vec<u8>)> {
        self.keys
            .iter()
            .filter_map(|(id, by)| if let Comparison::Modulus(modulus) = by { Some((id, modulus)) } else { None })
    }

    /// Returns for each key another one with which it shares a prime. The keys must have been read with [`Self::moduli`].
    pub(super) fn shared_primes(&self, keys: &[KeyToImport]) -> Vec<Option<Sha256>> {
        let mut owners: HashMap<_, Vec<&KeyId>> =
            keys.iter().flat_map(|key| &key.primes).map(|prime| (prime, Vec::new())).collect();
        let hashed = self
            .keys
            .iter()
            .filter_map(|(id, by)| if let Comparison::Primes(primes) = by { Some((id, primes)) } else { None });
        for (id, primes) in hashed.chain(&self.expected) {
            for prime in primes {
                if let Some(owners) = owners.get_mut(prime) {
                    owners.push(id);
                }
            }
        }
        let other = |key: &KeyToImport| {
            let by_hash = key.primes.iter().flat_map(|prime| &owners[prime]).copied().find(|id| **id != key.key.id().0);
            by_hash.or_else(|| Some(self.without_hashes().nth(key.shares_prime_with?)?.0)).copied().map(Sha256::new)
        };
        keys.iter().map(other).collect()
    }

    /// Keeps the hashes of those keys that the cluster has, and also of the others if they `will_be_ordered`.
    pub(super) fn keep_hashes(&mut self, keys: &[KeyToImport], will_be_ordered: bool) {
        if will_be_ordered && self.expected.len() + keys.len() > EXPECTED_MAX {
            self.expected.clear();
        }
        for KeyToImport { key, primes, .. } in keys {
            if let Some(comparison) = self.keys.get_mut(&key.id().0) {
                *comparison = Comparison::Primes(*primes);
            } else if will_be_ordered {
                self.expected.insert(key.id().0, *primes);
            }
        }
    }
}

/// Returns the moduli of imported keys that their holders have switched from. They stay public, so they still reveal a key
/// that shares a prime with them. The number of `credentials` bounds the pages.
async fn former_imports(sites: &Sites, credentials: usize) -> Result<BTreeMap<KeyId, Vec<u8>>, CredentialError> {
    let filter = KeyFilter { has_former: true, ..KeyFilter::default() };
    let mut moduli = BTreeMap::new();
    let mut after = None;
    for _ in 0..=credentials {
        let page = find_keys(sites.client(), &Search::default(), &filter, after, KEY_ROWS_MAX).await?;
        for former in page.rows.iter().flat_map(|row| &row.keys.former) {
            if matches!(former.origin, Origin::Imported { .. }) {
                let certificate =
                    Certificate::parse(former.certificate.as_slice()).map_err(|_| DirectoryError::Unexpected)?;
                moduli.extend(certificate.key().rsa_modulus().map(|modulus| (*former.key.as_bytes(), modulus)));
            }
        }
        after = page.next;
        if after.is_none() {
            return Ok(moduli);
        }
    }
    Err(DirectoryError::Unexpected.into())
}

/// Returns a credential's key, if that is an RSA key.
fn rsa_key_of(view: &CredentialView) -> Option<PublicKey> {
    match PublicKeyBytes::of_rsa(view.public_key_package.as_ref()?.as_slice())? {
        PublicKeyBytes::Rsa(modulus) => PublicKey::from_modulus(&modulus).ok(),
        PublicKeyBytes::Ed25519(_) => None,
    }
}

/// Goes through all credentials of the cluster, a page at a time.
async fn each_credential(client: &ApiClient, mut visit: impl FnMut(CredentialView)) -> Result<(), ApiError> {
    let mut after = None;
    loop {
        let page = client.credentials(after, CREDENTIALS_PAGE_MAX).await?;
        page.credentials.into_iter().for_each(&mut visit);
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

async fn once_indexed<T, F: Future<Output = Result<T, DirectoryError>>>(
    ask: impl Fn() -> F,
) -> Result<T, DirectoryError> {
    for _ in 0..INDEX_WAIT_SECONDS {
        match ask().await {
            Err(DirectoryError::Indexing) => tokio::time::sleep(Duration::from_secs(1)).await,
            found => return found,
        }
    }
    Err(DirectoryError::Indexing)
}
