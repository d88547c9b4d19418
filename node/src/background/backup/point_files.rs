//! The two files of a backup point: a snapshot of the registry, and a backup of the shares from the same instant.

use std::collections::{BTreeSet, HashSet};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use warifu_core::registry::{CredentialRecord, KeyReads as _, Registry as _};
use warifu_core::signer::{KeyShare, ShareRecord};
use warifu_protocol::canonical::Hasher;
use warifu_protocol::{NodeId, Sha256, StoreId};
use warifu_threshold::rsa::Shares;

use crate::base::durable;
use crate::disk::kek::KekProvider;
use crate::disk::local::check_backup;
use crate::replicated::state::StateView;

/// Shares that are checked together.
const BATCH: usize = 512;

/// One file of a point.
#[derive(Clone, Copy)]
pub(crate) enum Part {
    Checksums,
    Shares,
    Registry,
}

impl Part {
    /// In the order of a daily file.
    pub(crate) const ALL: [Self; 3] = [Self::Checksums, Self::Shares, Self::Registry];

    pub(crate) const fn extension(self) -> &'static str {
        match self {
            Self::Checksums => "sha256",
            Self::Shares => "shares",
            Self::Registry => "registry",
        }
    }
}

/// The files of one store's point in a directory.
pub(crate) struct PointFiles {
    pub(crate) store: StoreId,
    pub(crate) index: u64,
    pub(crate) registry: PathBuf,
    pub(crate) shares: PathBuf,
}

impl PointFiles {
    pub(crate) fn new(directory: &Path, store: StoreId, index: u64) -> Self {
        let [registry, shares] =
            ["registry", "shares"].map(|part| directory.join(format!("point-{store}-{index}.{part}")));
        Self { store, index, registry, shares }
    }

    /// Returns the index and the store in the name of a point's file.
    pub(super) fn parse_name(name: &str) -> Option<(u64, StoreId)> {
        let (store, index) = name.strip_prefix("point-")?.split_once('.')?.0.split_once('-')?;
        Some((index.parse().ok()?, store.parse().ok()?))
    }

    /// Lists the points of which a directory has any file, the oldest first.
    pub(crate) fn list(directory: &Path) -> anyhow::Result<Vec<Self>> {
        let points = BTreeSet::from_iter(durable::names(directory)?.iter().filter_map(|name| Self::parse_name(name)));
        Ok(points.into_iter().map(|(index, store)| Self::new(directory, store, index)).collect())
    }

    /// Copies both files, and reads the copies back.
    pub(crate) fn copy_to(&self, to: &Self, digests: [Sha256; 2]) -> anyhow::Result<()> {
        let copy = || {
            durable::copy(&self.registry, &to.registry)?;
            durable::copy(&self.shares, &to.shares)?;
            ensure!(
                to.digests()? == digests,
                "{} differs from what the node wrote; check both disks",
                to.shares.with_extension("*").display()
            );
            durable::write(&to.checksums(), to.listing(digests).as_bytes())
        };
        copy().inspect_err(|_| drop(to.remove()))
    }

    /// Returns true if a copy is still as it was written.
    pub(crate) fn is_intact(&self) -> anyhow::Result<bool> {
        let compare = || anyhow::Ok(std::fs::read(self.checksums())? == self.listing(self.digests()?).as_bytes());
        match compare() {
            Err(error) if error.downcast_ref().map(std::io::Error::kind) == Some(ErrorKind::NotFound) => Ok(false),
            compared => compared.with_context(|| format!("cannot verify {}", self.checksums().display())),
        }
    }

    fn checksums(&self) -> PathBuf {
        self.path(Part::Checksums)
    }

    pub(crate) fn path(&self, part: Part) -> PathBuf {
        self.shares.with_extension(part.extension())
    }

    /// Returns the digests in the format of `sha256sum`.
    fn listing(&self, [registry, shares]: [Sha256; 2]) -> String {
        let Self { store, index, .. } = self;
        format!("{registry}  point-{store}-{index}.registry\n{shares}  point-{store}-{index}.shares\n")
    }

    pub(crate) fn remove(&self) -> anyhow::Result<()> {
        let paths = [&self.registry, &self.shares, &self.checksums()]
            .map(|path| [path.clone(), path.with_added_extension("tmp")]);
        paths.iter().flatten().try_for_each(|path| durable::remove(path))
    }

    pub(crate) fn digests(&self) -> anyhow::Result<[Sha256; 2]> {
        Ok([digest_of(&self.registry)?, digest_of(&self.shares)?])
    }

    /// Opens every share, and counts the living keys that have one of their current epoch. `passes` counts a batch.
    pub(crate) fn count_shares(
        &self,
        registry: &StateView,
        node: NodeId,
        kek: &dyn KekProvider,
        mut passes: impl FnMut(&[(KeyShare, CredentialRecord)]) -> usize,
    ) -> anyhow::Result<u64> {
        let current = |opened: &[u8]| {
            let share = ShareRecord::decode(opened).ok()?;
            let record = registry.key_record(share.credential).ok()??;
            (record.needs_shares() && record.epoch == share.epoch).then_some((share.open().ok()?, record))
        };
        let (file, mut batch, mut count) = (durable::open(&self.shares)?, Vec::with_capacity(BATCH), 0);
        check_backup(&file, registry.cluster()?.cluster, node, kek, |opened| {
            batch.extend(current(opened));
            if batch.len() == BATCH {
                count += passes(&batch);
                batch.clear();
            }
        })
        .with_context(|| self.shares.display().to_string())?;
        Ok((count + passes(&batch)) as u64)
    }
}

pub(crate) fn digest_of(path: &Path) -> anyhow::Result<Sha256> {
    let mut file = durable::open(path)?;
    let mut hasher = Hasher::default();
    let mut buffer = vec![0; 1 << 16];
    while let length @ 1.. = file.read(&mut buffer).with_context(|| format!("cannot read {}", path.display()))? {
        hasher.update(&buffer[..length]);
    }
    Ok(Sha256::new(hasher.finish()))
}

/// Identifies an RSA share together with its commitments.
fn fingerprint((share, record): &(KeyShare, CredentialRecord)) -> Option<Sha256> {
    let KeyShare::Rsa(own) = share else { return None };
    let mut hasher = Hasher::default();
    hasher.update(&postcard::to_vec(&record.key).ok()?);
    hasher.update(own.encode());
    Some(Sha256::new(hasher.finish()))
}

/// Counts the shares that match their public commitments. That takes milliseconds for an RSA key, so all cores work, and
/// `matched` remembers the result for the site's other points.
pub(crate) fn count_matching(
    node: NodeId,
    shares: &[(KeyShare, CredentialRecord)],
    matched: &mut HashSet<Sha256>,
) -> usize {
    let matches = |(share, record): &(KeyShare, CredentialRecord)| {
        Some(match share {
            KeyShare::Ed25519(own) => record.is_share_of(node, Some(own.verifying_share())),
            KeyShare::Rsa(own) => {
                Shares::read_back(&own.encode(), &record.key.as_ref()?.rsa()?).ok()?.1.site() == node.get()
            }
        })
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let check = |one: &(KeyShare, CredentialRecord)| {
        let fingerprint = fingerprint(one);
        let is_known = fingerprint.is_some_and(|fingerprint| matched.contains(&fingerprint));
        (is_known || matches(one) == Some(true)).then_some(fingerprint)
    };
    let passed = std::thread::scope(|scope| {
        let parts = shares.chunks(BATCH.div_ceil(cores));
        let threads =
            Vec::from_iter(parts.map(|part| scope.spawn(move || Vec::from_iter(part.iter().filter_map(check)))));
        Vec::from_iter(threads.into_iter().flat_map(|thread| thread.join().unwrap_or_default()))
    });
    matched.extend(passed.iter().flatten());
    passed.len()
}
