//! The addresses of CRLs that were found in verified certificates. They outlive a restart, so that their CRLs are renewed
//! before a pharmacist needs them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use warifu_client::clock::now;
use warifu_client::files::{self, FileError, MODE_SECRET};
use warifu_client::verify::{CrlAddress, Verifier};

/// A CA may split its CRL, but HPKI's have one or two each.
const ADDRESSES_MAX: usize = 1024;
/// Each address comes with the certificates of a few CAs.
const FILE_BYTES_MAX: usize = ADDRESSES_MAX * 32 * 1024;
/// A refill prescription is dispensed for months after its certificate has expired.
const KEPT_MILLIS: u64 = 366 * 24 * 60 * 60 * 1000;

#[derive(Debug)]
pub(super) struct Addresses {
    path: PathBuf,
    /// The sources that the setting lists.
    listed: Vec<String>,
    all: Mutex<BTreeMap<String, CrlAddress>>,
    /// The content of the file.
    stored: Mutex<Vec<CrlAddress>>,
}

impl Addresses {
    /// Reads the addresses whose CAs are still trusted. A damaged file loses nothing that verdicts do not find again.
    pub(super) fn open(state: &Path, verifier: &Verifier, listed: &[String]) -> Self {
        let path = state.join("crl-addresses.json");
        let stored: Vec<CrlAddress> = files::read_json(&path, "list of addresses", FILE_BYTES_MAX).unwrap_or_default();
        let addresses =
            Self { path, listed: listed.to_vec(), all: Mutex::default(), stored: Mutex::new(stored.clone()) };
        addresses.add(stored);
        addresses.drop_outdated(verifier);
        addresses
    }

    pub(super) fn add(&self, new: Vec<CrlAddress>) {
        let mut all = self.all.lock();
        for address in new.into_iter().filter(|address| !self.listed.contains(&address.url)) {
            if all.get(&address.url).map_or(all.len() < ADDRESSES_MAX, |known| known.until < address.until) {
                all.insert(address.url.clone(), address);
            }
        }
    }

    /// Removes and returns the addresses that no certificate needs, or whose CA is no longer trusted.
    pub(super) fn drop_outdated(&self, verifier: &Verifier) -> Vec<String> {
        let is_outdated = |address: &CrlAddress| address.until.plus(KEPT_MILLIS) < now() || !verifier.admit(address);
        self.all.lock().extract_if(.., |_, address| is_outdated(address)).map(|(url, _)| url).collect()
    }

    pub(super) fn has(&self, url: &str) -> bool {
        self.all.lock().contains_key(url)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.lock().is_empty()
    }

    pub(super) fn urls(&self) -> Vec<String> {
        self.all.lock().keys().cloned().collect()
    }

    /// Writes the file if the addresses have changed.
    pub(super) fn store(&self) -> Result<(), FileError> {
        let mut stored = self.stored.lock();
        let all = Vec::from_iter(self.all.lock().values().cloned());
        if *stored != all {
            files::replace(&self.path, &files::json_bytes(&all), MODE_SECRET)?;
            *stored = all;
        }
        Ok(())
    }
}
