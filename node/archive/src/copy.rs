//! Keeping a backup of an archive up to date.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use warifu_protocol::{ClusterId, Retention};
use zeroize::Zeroizing;

use crate::directory::{Archive, CONSENTS_FILE, GENESIS_FILE, RETENTION_FILE, ROSTER_FILE, STORE_FILE};
use crate::error::ArchiveError;
use crate::files::{self, NewFile, PRIVATE, SHARED};
use crate::keys::KeyName;
use crate::segment::{CHECKPOINT, RECORDS, SEGMENT, numbered};
use crate::store::StoreArchive;

impl Archive {
    /// Adds to `backup` the files that it lacks, and returns the number of new segments. The node may be running.
    ///
    /// A segment or key is deleted from the backup only if `retention` says that officers have erased it, and is
    /// overwritten only by a segment that verifies. Loss or damage in this archive therefore does not spread.
    ///
    /// # Errors
    /// When a file cannot be read or written, or a new segment is damaged.
    /// The backup stays usable, and the next call continues.
    pub fn back_up(&self, backup: &Self, cluster: ClusterId, retention: &Retention) -> Result<u64, ArchiveError> {
        let (mut segments, mut damage) = (0, None);
        for store in self.stores()? {
            segments += copy_store(&store, &backup.store(*store.info()), &mut damage)?;
        }
        // The keys come after the segments, so that every copied record has its key.
        if let (Some(keys), Some(copies)) = (self.keys(), backup.keys()) {
            for name in files::list(&keys.directory, KeyName::parse)? {
                if !name.is_erased(retention) && !copies.path(name).exists() {
                    copy(&keys.path(name), &copies.path(name), PRIVATE)?;
                }
            }
            copies.erased(retention)?.into_iter().try_for_each(|name| copies.destroy(name))?;
        }
        for store in backup.stores()?.iter().filter(|store| store.info().cluster == cluster) {
            store.write_retention(retention)?;
            if let Some(before) =
                retention.log_erased_through.map(|through| store.erasable(through)).transpose()?.flatten()
            {
                store.remove_before(before)?;
            }
        }
        self.back_up_origin_proofs(backup)?;
        damage.map_or(Ok(segments), Err)
    }
}

fn copy_store(
    store: &StoreArchive,
    backup: &StoreArchive,
    damage: &mut Option<ArchiveError>,
) -> Result<u64, ArchiveError> {
    let (from, to) = (store.directory(), backup.directory());
    // They are listed first and copied last, so that the copied segments reach every copied checkpoint.
    let checkpoints = store.checkpoint_sizes()?;
    files::create_directory(to, SHARED)?;
    for name in [STORE_FILE, GENESIS_FILE, ROSTER_FILE, CONSENTS_FILE, RETENTION_FILE] {
        if from.join(name).exists() {
            copy(&from.join(name), &to.join(name), SHARED)?;
        }
    }
    let size =
        |directory, number, extension| numbered(directory, number, extension).metadata().ok().map(|file| file.len());
    let add = |number, extension| {
        size(from, number, extension)
            .map_or(Ok(()), |_| stream(&numbered(from, number, extension), &numbered(to, number, extension)))
    };
    let verify = |store: &StoreArchive, first| store.segment(first)?.verify(|_, _| Ok(())).map(drop);
    let mut segments = 0;
    for &first in store.list_segments()?.iter() {
        let is_copied = [RECORDS, SEGMENT].into_iter().all(|part| size(from, first, part) == size(to, first, part));
        if is_copied || verify(backup, first).is_ok() {
            continue;
        }
        match verify(store, first) {
            Ok(()) => {
                add(first, RECORDS)?;
                add(first, SEGMENT)?;
                verify(backup, first).inspect_err(|_| drop(files::remove(&numbered(to, first, SEGMENT))))?;
                segments += 1;
            }
            Err(error) => *damage = Some(error),
        }
    }
    let is_short = |number: &u64| size(to, *number, CHECKPOINT) < size(from, *number, CHECKPOINT);
    checkpoints.into_iter().filter(is_short).try_for_each(|number| add(number, CHECKPOINT))?;
    Ok(segments)
}

/// Copies a small file, unless the copy already has its content.
fn copy(from: &Path, to: &Path, mode: u32) -> Result<(), ArchiveError> {
    files::write(to, mode, &Zeroizing::new(fs::read(from).map_err(ArchiveError::io("read", from))?))
}

/// Copies a file that may be too large for memory.
fn stream(from: &Path, to: &Path) -> Result<(), ArchiveError> {
    let mut original = File::open(from).map_err(ArchiveError::io("read", from))?;
    let (mut target, mut buffer) = (NewFile::create(to, SHARED)?, vec![0; 64 * 1024]);
    loop {
        match original.read(&mut buffer).map_err(ArchiveError::io("read", from))? {
            0 => return target.commit(),
            length => target.write(&buffer[..length])?,
        }
    }
}
