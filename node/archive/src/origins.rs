//! Proofs of origin: one file for each key, `origins/<first two digits>/<handle>.proof`.

use std::fs::File;
use std::path::PathBuf;

use warifu_protocol::CredentialId;
use warifu_protocol::generation::OriginProof;

use crate::directory::Archive;
use crate::error::ArchiveError;
use crate::files::{self, SHARED};

const DIRECTORY: &str = "origins";
/// Several times the largest proof. A longer file counts as damaged.
const PROOF_BYTES_MAX: usize = 256 * 1024;

impl Archive {
    /// Reads the proof of the key with this handle, unverified. Returns `None` if it is missing or cannot be read.
    #[must_use]
    pub fn origin_proof(&self, credential: CredentialId) -> Option<OriginProof> {
        postcard::from_bytes(&files::read(&self.proof_path(credential), PROOF_BYTES_MAX).ok()?).ok()
    }

    /// Writes a proof durably, unless the archive has it. Two calls must not run at once.
    pub fn keep_origin_proof(&self, proof: &OriginProof) -> Result<(), ArchiveError> {
        let path = self.proof_path(proof.credential);
        path.parent().map_or(Ok(()), |parent| files::create_directory(parent, SHARED))?;
        files::write(&path, SHARED, &proof.encode())
    }

    /// Copies the readable proofs that the backup lacks, has only in part, or has of a key that a recovery lost.
    pub(crate) fn back_up_origin_proofs(&self, backup: &Self) -> Result<(), ArchiveError> {
        for first in 0..=u8::MAX {
            let listed = files::list(&self.proof_directory(first), |name| name.strip_suffix(".proof")?.parse().ok())?;
            listed.into_iter().try_for_each(|handle| self.back_up_origin_proof(backup, handle))?;
        }
        Ok(())
    }

    fn back_up_origin_proof(&self, backup: &Self, handle: CredentialId) -> Result<(), ArchiveError> {
        let stamp = |archive: &Self| {
            archive.proof_path(handle).metadata().ok().map(|file| (file.len(), file.modified().ok())).unzip()
        };
        let (size, written) = stamp(self);
        let (copied_size, copied) = stamp(backup);
        if size <= copied_size && written <= copied {
            return Ok(());
        }
        let Some(proof) = self.origin_proof(handle) else { return Ok(()) };
        // A key that was queued at a recovery's point is generated again under its handle, on a new order.
        let supersedes =
            |kept: OriginProof| if kept.order == proof.order { copied_size < size } else { kept.epoch < proof.epoch };
        if backup.origin_proof(handle).is_none_or(supersedes) {
            return backup.keep_origin_proof(&proof);
        }
        if let Some(time) = written.flatten() {
            // Where this fails, each backup compares the two files again.
            let _ = File::open(backup.proof_path(handle)).and_then(|copy| copy.set_modified(time));
        }
        Ok(())
    }

    fn proof_path(&self, credential: CredentialId) -> PathBuf {
        self.proof_directory(credential.as_bytes()[0]).join(format!("{credential}.proof"))
    }

    fn proof_directory(&self, first: u8) -> PathBuf {
        self.directory().join(DIRECTORY).join(format!("{first:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::Retention;
    use warifu_protocol::wire::CeremonyReply;

    use super::*;

    #[test]
    fn backup_copies_proofs_but_not_later_damage() -> Result<(), Box<dyn std::error::Error>> {
        let proofs = |reply| if let CeremonyReply::OriginProofs(proofs) = reply { proofs } else { Vec::new() };
        let proof = warifu_testkit::golden().into_iter().flat_map(proofs).next().ok_or("a sample")?;
        let (directory, cluster) = (tempfile::tempdir()?, proof.order.body.cluster);
        let [archive, backup] = ["archive", "backup"].map(|name| Archive::new(&directory.path().join(name), None));
        let info = crate::StoreInfo {
            cluster,
            node: warifu_testkit::node(1),
            store: warifu_protocol::StoreId::new([1; 16]),
            number: 0,
        };
        std::fs::create_dir_all(archive.store(info).directory())?;
        std::fs::write(archive.store(info).directory().join(crate::directory::STORE_FILE), serde_json::to_vec(&info)?)?;
        for kept in [proof.clone(), OriginProof { signatures: Vec::new(), ..proof.clone() }] {
            archive.keep_origin_proof(&kept)?;
            archive.back_up(&backup, cluster, &Retention::default())?;
            assert_eq!(backup.origin_proof(proof.credential).as_ref(), Some(&proof));
        }
        let mut again = OriginProof { epoch: warifu_protocol::Epoch(proof.epoch.0 + 1), ..proof.clone() };
        again.order.body.id = warifu_protocol::OrderId::new([9; 16]);
        for kept in [&again, &proof] {
            archive.keep_origin_proof(kept)?;
            File::open(backup.proof_path(proof.credential))?.set_modified(std::time::UNIX_EPOCH)?;
            archive.back_up(&backup, cluster, &Retention::default())?;
            assert_eq!(backup.origin_proof(proof.credential).as_ref(), Some(&again));
        }
        Ok(())
    }
}
