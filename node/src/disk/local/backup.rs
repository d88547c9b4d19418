//! The shares of a backup point: sealed, with their wrapped record keys. Releases before 0.6.0 also wrote such a file alone.
//!
//! `warifu-backup-v1\n` | header length (4) | header (postcard) | shares: key (20), length (2), sealed bytes | SHA-256
//! of everything before it. Numbers are big endian. Shares stand in the order of their keys.
//!
//! A stopped node's empty store takes a backup of the same node and cluster: the digest and each share are checked
//! first, and all is written in one transaction. The store keeps its own id, so the cluster treats it as the new
//! store that it is. Once an order has admitted it, shares that fit the state are reported as found and count
//! without a repair.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek as _, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redb::{ReadableTable as _, ReadableTableMetadata as _, WriteTransaction};
use serde::{Deserialize, Serialize};
use warifu_core::signer::ShareRecord;
use warifu_protocol::canonical::Hasher;
use warifu_protocol::{AuditEntry, AuditEvent, ClusterId, CredentialId, NodeId, Sha256, StoreId, UnixMillis};

use super::destroyed::is_destroyed;
use super::shares::{DAMAGED, SHARES, parse_share_key};
use super::vault::{WRAPPED, context, store_wrapped};
use super::{LocalStore, LocalStoreError, Mark, audit};
use crate::base::clock;
use crate::disk::kek::{KekError, KekGeneration, KekProvider, RecordSealer, SealError, WrappedKey};
use crate::disk::store::StoreError;

const MAGIC: &[u8] = b"warifu-backup-v1\n";
/// A header has some record keys of 60 bytes.
const HEADER_BYTES_MAX: u32 = 64 * 1024;
const KEY_BYTES: usize = CredentialId::LEN + 4;

/// The shares of one instant.
pub(crate) struct FrozenShares(redb::ReadTransaction);

/// The header of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHeader {
    /// Whose node.
    pub node: NodeId,
    /// Which cluster.
    pub cluster: ClusterId,
    /// Which store it was made from.
    pub store: StoreId,
    /// When, by the node's clock.
    pub made_at: UnixMillis,
    /// Record keys, wrapped by the KEK generation that each names. They die with it.
    pub record_keys: Vec<(KekGeneration, WrappedKey)>,
    /// Number of shares.
    pub shares: u64,
}

/// A summary of a backup or restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSummary {
    /// Store that the backup was made from.
    pub store: StoreId,
    /// When it was made.
    pub made_at: UnixMillis,
    /// KEK generations that it rests on: when one of them is destroyed, it is noise.
    pub generations: Vec<KekGeneration>,
    /// Shares in it.
    pub shares: u64,
    /// SHA-256 at its end.
    pub digest: Sha256,
}

impl BackupSummary {
    pub(crate) fn oldest_generation(&self) -> u64 {
        self.generations.first().map_or(0, |generation| generation.0.into())
    }

    /// Of a backup that stands in this file from its beginning to its end. Reads all of it, and opens nothing.
    ///
    /// # Errors
    /// [`BackupError::Damaged`].
    pub fn read(mut file: &File) -> Result<Self, BackupError> {
        file.rewind().map_err(|source| BackupError::File { path: PathBuf::new(), source })?;
        let (header, digest) = read_backup(file, |_, _| Ok(()))?;
        Ok(summary(&header, digest))
    }
}

/// The shares that a backup restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RestoredShares {
    /// The backup.
    pub backup: BackupSummary,
    /// Shares in it of credentials that were destroyed: they stay away.
    pub destroyed: u64,
}

/// Why a backup is not made or not taken. Nothing is half done.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file cannot be read or written.
    #[error("the backup {path}")]
    File { path: PathBuf, source: io::Error },
    /// Not a backup, cut off, or changed.
    #[error("the file is damaged or is not a backup: {reason}")]
    Damaged {
        /// What is wrong.
        reason: String,
    },
    /// Of another node or cluster.
    #[error("the backup belongs to node {node} of cluster {cluster}; a node can restore only its own backup")]
    Foreign {
        /// Node found.
        node: NodeId,
        /// Cluster found.
        cluster: ClusterId,
    },
    /// Sealed under a destroyed generation.
    #[error(
        "the backup needs KEK generation {generation}, which is not at the location that `kek` in the configuration names: mount or attach it there. If it was destroyed, the backup cannot be restored"
    )]
    Shredded { generation: KekGeneration },
    /// There is something to lose.
    #[error("the store has {shares} shares; a backup can be restored only into an empty replacement store")]
    NotEmpty { shares: u64 },
    /// This node's own store or KEK.
    #[error(transparent)]
    Store(#[from] LocalStoreError),
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> Self {
        Self::Store(error.into())
    }
}

impl LocalStore {
    /// Writes a backup of one instant to wherever it goes; `path` says where that is in an error. Blocks; the node goes
    /// on meanwhile. Without the digest at its end it is none, and that is written when the audit log has it.
    ///
    /// # Errors
    /// [`BackupError::File`], [`BackupError::Store`].
    pub fn write_backup(&self, out: impl Write, path: &Path) -> Result<BackupSummary, BackupError> {
        self.write_frozen(&self.freeze_shares()?, out, path)
    }

    pub(crate) fn freeze_shares(&self) -> Result<FrozenShares, StoreError> {
        self.database.begin_read().map(FrozenShares)
    }

    /// As [`Self::write_backup`], of an earlier instant.
    pub(crate) fn write_frozen(
        &self,
        FrozenShares(view): &FrozenShares,
        out: impl Write,
        path: &Path,
    ) -> Result<BackupSummary, BackupError> {
        let failed = |source| BackupError::File { path: path.to_owned(), source };
        let engine = |error: redb::Error| BackupError::from(StoreError::from(error));
        let wrapped = view.open_table(WRAPPED).map_err(|error| engine(error.into()))?;
        let shares = view.open_table(SHARES).map_err(|error| engine(error.into()))?;
        let mut record_keys = Vec::new();
        for pair in wrapped.iter().map_err(|error| engine(error.into()))? {
            let (generation, key) = pair.map_err(|error| engine(error.into()))?;
            record_keys.push((KekGeneration(generation.value()), WrappedKey(key.value().to_vec())));
        }
        let header = BackupHeader {
            node: self.node,
            cluster: self.cluster,
            store: self.meta.store,
            made_at: clock::now(),
            record_keys,
            shares: shares.len().map_err(|error| engine(error.into()))?,
        };
        let mut out = Hashing { inner: BufWriter::new(out), hasher: Hasher::default() };
        let bytes = postcard::to_vec(&header).expect("a header serializes");
        out.write_all(MAGIC).map_err(failed)?;
        out.write_all(&u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_be_bytes()).map_err(failed)?;
        out.write_all(&bytes).map_err(failed)?;
        for pair in shares.iter().map_err(|error| engine(error.into()))? {
            let (key, sealed) = pair.map_err(|error| engine(error.into()))?;
            // Those of an RSA key have 48 KB at most: 165 of 294 bytes, at the site of a cluster of twelve.
            let length = u16::try_from(sealed.value().len())
                .map_err(|_| BackupError::Damaged { reason: "a share in this store has an invalid size".to_owned() })?;
            out.write_all(key.value()).map_err(failed)?;
            out.write_all(&length.to_be_bytes()).map_err(failed)?;
            out.write_all(sealed.value()).map_err(failed)?;
        }
        let digest = Sha256::new(out.hasher.clone().finish());
        let entry = AuditEntry::new(clock::now(), AuditEvent::BackedUp { shares: header.shares, digest });
        self.database.write_blocking(move |transaction| audit::append_plain(transaction, &entry))?;
        out.inner.write_all(digest.as_bytes()).map_err(failed)?;
        out.inner.flush().map_err(failed)?;
        Ok(summary(&header, digest))
    }

    /// Returns the time of the latest backup. Earlier releases did not record it.
    ///
    /// # Errors
    /// When the store fails.
    pub fn backup_time(&self) -> Result<Option<UnixMillis>, LocalStoreError> {
        Ok(Some(self.mark(Mark::BackupTime)?).filter(|millis| *millis > 0).map(UnixMillis))
    }

    /// Whether there are shares, and no point is stored under the current KEK generation alone. Older points end with
    /// their generations.
    ///
    /// # Errors
    /// When the store fails.
    pub fn lacks_backup(&self) -> Result<bool, LocalStoreError> {
        let Some(current) = self.kek_status()?.current else { return Ok(false) };
        Ok(self.share_count()? > 0 && self.mark(Mark::StoredGeneration)? != u64::from(current.0))
    }

    /// Puts a backup's shares and record keys into this store, which must be locked and without shares. Everything is
    /// checked first, each share opened once, and then written in one transaction, but for those of credentials that
    /// this store knows to be destroyed. Blocks.
    ///
    /// What was destroyed without this store's knowledge is deleted and shredded once the node is confirmed. Whether
    /// the cluster counts the shares is another matter: a store that is new to it must be admitted by order.
    pub fn restore(&self, path: &Path, kek: &Arc<dyn KekProvider>) -> Result<RestoredShares, BackupError> {
        let failed = |source| BackupError::File { path: path.to_owned(), source };
        let mut file = File::open(path).map_err(failed)?;
        let held = self.share_count()?;
        if held > 0 {
            return Err(BackupError::NotEmpty { shares: held });
        }
        let (header, digest) = check_backup(&file, self.cluster, self.node, &**kek, |_| {})?;
        let found = summary(&header, digest);
        let now = self.moment();
        let destroyed = self
            .database
            .write_blocking(move |transaction| {
                let declined = |error: BackupError| StoreError::declined(error.to_string());
                if transaction.open_table(SHARES)?.len()? > 0 {
                    return Err(StoreError::declined("shares were stored in the meantime"));
                }
                // No share is sealed under what is there.
                transaction.open_table(WRAPPED)?.retain(|_, _| false)?;
                transaction.open_table(DAMAGED)?.retain(|_, ()| false)?;
                for (generation, wrapped) in &header.record_keys {
                    store_wrapped(transaction, *generation, wrapped, now)?;
                }
                file.rewind().map_err(|error| StoreError::declined(error.to_string()))?;
                let (mut refused, mut destroyed) = (None, 0);
                let (_, again) = read_backup(&file, |key, sealed| {
                    if refused.is_none() {
                        match put_back(transaction, key, sealed) {
                            Ok(put_back) => destroyed += u64::from(!put_back),
                            Err(error) => refused = Some(error),
                        }
                    }
                    Ok(())
                })
                .map_err(declined)?;
                if let Some(error) = refused {
                    return Err(error);
                }
                if again != digest {
                    return Err(StoreError::declined("the backup was changed while it was read"));
                }
                let event = AuditEvent::Restored { shares: header.shares - destroyed, digest };
                audit::append_plain(transaction, &AuditEntry::new(UnixMillis(now.wall), event))?;
                Ok(destroyed)
            })
            .map_err(|error| BackupError::Store(error.into()))?;
        Ok(RestoredShares { backup: found, destroyed })
    }
}

/// Reads all of it: whose it is, that no byte was changed, and that every share opens under the KEK that is here.
/// `each` gets every opened record.
pub(crate) fn check_backup(
    file: &File,
    cluster: ClusterId,
    node: NodeId,
    kek: &dyn KekProvider,
    mut each: impl FnMut(&[u8]),
) -> Result<(BackupHeader, Sha256), BackupError> {
    // All of it once for the digest alone: what is damaged is not judged by what it says.
    let (header, digest) = read_backup(file, |_, _| Ok(()))?;
    if header.node != node || header.cluster != cluster {
        return Err(BackupError::Foreign { node: header.node, cluster: header.cluster });
    }
    let stored = header.record_keys.iter().cloned().collect();
    let sealer = match RecordSealer::open(kek, &stored, &context(cluster, node)) {
        Ok(sealer) => sealer,
        Err(SealError::Kek(KekError::UnknownGeneration { generation })) => {
            return Err(BackupError::Shredded { generation });
        }
        Err(error) => return Err(LocalStoreError::from(error).into()),
    };
    let mut again = file;
    again.rewind().map_err(|source| BackupError::File { path: PathBuf::new(), source })?;
    read_backup(file, |key, sealed| {
        let unfit = || BackupError::Damaged { reason: "a share in it cannot be decrypted".to_owned() };
        let (credential, epoch) = parse_share_key(key).ok_or_else(unfit)?;
        let aad = ShareRecord::aad(cluster, node, credential, epoch);
        each(&sealer.unseal(&aad, sealed).map_err(|_| unfit())?);
        Ok(())
    })?;
    Ok((header, digest))
}

/// Says whether the share is back; one of a destroyed credential is not.
fn put_back(transaction: &WriteTransaction, key: &[u8], sealed: &[u8]) -> Result<bool, StoreError> {
    if is_destroyed(transaction, key.get(..CredentialId::LEN).unwrap_or_default())? {
        return Ok(false);
    }
    transaction.open_table(SHARES)?.insert(key, sealed)?;
    Ok(true)
}

fn summary(header: &BackupHeader, digest: Sha256) -> BackupSummary {
    let generations = header.record_keys.iter().map(|(generation, _)| *generation).collect();
    BackupSummary { store: header.store, made_at: header.made_at, generations, shares: header.shares, digest }
}

/// Reads a backup from the file's position to its end, and compares its digest.
fn read_backup(
    file: &File,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), BackupError>,
) -> Result<(BackupHeader, Sha256), BackupError> {
    let damaged = |reason: &str| BackupError::Damaged { reason: reason.to_owned() };
    let short = |error: io::Error| {
        damaged(if error.kind() == io::ErrorKind::UnexpectedEof { "it is truncated" } else { "it cannot be read" })
    };
    let mut input = Hashing { inner: BufReader::new(file), hasher: Hasher::default() };
    let mut magic = [0; MAGIC.len()];
    input.read_exact(&mut magic).map_err(short)?;
    if magic != *MAGIC {
        return Err(damaged("it does not start with a backup header"));
    }
    let mut length = [0; 4];
    input.read_exact(&mut length).map_err(short)?;
    let length = u32::from_be_bytes(length);
    if length > HEADER_BYTES_MAX {
        return Err(damaged("its header is too long"));
    }
    let mut bytes = vec![0; length as usize];
    input.read_exact(&mut bytes).map_err(short)?;
    let header: BackupHeader = postcard::from_bytes(&bytes).map_err(|_| damaged("its header cannot be read"))?;
    for _ in 0..header.shares {
        let (mut key, mut length) = ([0; KEY_BYTES], [0; 2]);
        input.read_exact(&mut key).map_err(short)?;
        input.read_exact(&mut length).map_err(short)?;
        let mut sealed = vec![0; usize::from(u16::from_be_bytes(length))];
        input.read_exact(&mut sealed).map_err(short)?;
        each(&key, &sealed)?;
    }
    let digest = input.hasher.clone().finish();
    let mut stated = [0; 32];
    input.inner.read_exact(&mut stated).map_err(short)?;
    if stated != digest {
        return Err(damaged("its digest does not match its content"));
    }
    if input.inner.read(&mut [0]).map_err(short)? != 0 {
        return Err(damaged("it has trailing data"));
    }
    Ok((header, Sha256::new(digest)))
}

/// Hashes what passes.
struct Hashing<T> {
    inner: T,
    hasher: Hasher,
}

impl<T: Write> Write for Hashing<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = self.inner.write(bytes)?;
        self.hasher.update(bytes.get(..taken).unwrap_or_default());
        Ok(taken)
    }
    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<T: Read> Read for Hashing<T> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let taken = self.inner.read(bytes)?;
        self.hasher.update(bytes.get(..taken).unwrap_or_default());
        Ok(taken)
    }
}
