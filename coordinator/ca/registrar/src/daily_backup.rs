//! The backup that a timer makes: a copy of the store on one volume, and its sealing key on another.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use warifu_client::files::{self, MODE_SECRET};
use warifu_protocol::{ClusterId, UnixMillis};
use zeroize::Zeroizing;

use crate::error::StartError;
use crate::store::{Backup, Store};

/// The file in the data directory with the time of the last backup.
const TIME_FILE: &str = "last-backup.json";
const SAVED_KEY_FILE: &str = "sealing.key";
/// Far more than either file has.
const SMALL_FILE_BYTES_MAX: usize = 4096;
/// Older copies are deleted, because erasure does not reach them.
const COPIES_MAX: usize = 30;
/// The age from which a backup is shown with a warning. `WarifuRegistrarBackupOld` has the same limit.
const AGE_MILLIS_MAX: u64 = 2 * 86_400_000;

/// The places of a daily backup.
pub(crate) struct DailyBackup<'a> {
    pub(crate) data: &'a Path,
    pub(crate) sealing_key: &'a Path,
    pub(crate) to: &'a Path,
    pub(crate) key_to: &'a Path,
}

impl DailyBackup<'_> {
    /// Fails unless the store, its copies and the saved key are on three devices. A bare mount point is not.
    pub(crate) fn check_devices(&self) -> Result<(), StartError> {
        let device = |path: &Path| {
            fs::metadata(path).map(|found| found.dev()).map_err(|error| files::system("find", path, error))
        };
        let fault = device_fault([device(self.data)?, device(self.to)?, device(self.key_to)?]);
        fault.map_or(Ok(()), |reason| Err(self.failed(reason)))
    }

    /// Saves the key, writes a copy, and reads it back with the saved key.
    pub(crate) fn run(&self, cluster: ClusterId, now: UnixMillis) -> Result<Backup, StartError> {
        let read = |path: &Path| files::read(path, "sealing key", SMALL_FILE_BYTES_MAX).map(Zeroizing::new);
        let (key, saved) = (read(self.sealing_key)?, self.key_to.join(SAVED_KEY_FILE));
        if !saved.exists() {
            files::replace(&saved, &key, MODE_SECRET)?;
        } else if read(&saved)? != key {
            let reason = format!("`{}` is another key, which older copies may need: move it away", saved.display());
            return Err(self.failed(&reason));
        }
        let time = now.to_string().replace(['-', ':'], "");
        let backup = Store::back_up(self.data, &saved, cluster, &self.to.join(format!("registrar-{time}.sqlite")))?;
        files::replace(&self.data.join(TIME_FILE), &files::json_bytes(&now), MODE_SECRET)?;
        // Only the older copies may still have a damaged record intact.
        if backup.damaged.is_empty() {
            self.delete_old_copies()?;
        }
        Ok(backup)
    }

    fn delete_old_copies(&self) -> Result<(), StartError> {
        let is_copy = |name: &String| {
            let time = name.strip_prefix("registrar-").and_then(|rest| rest.strip_suffix("Z.sqlite"));
            time.is_some_and(|time| time.chars().all(|one| one.is_ascii_digit() || "T.".contains(one)))
        };
        let entries = fs::read_dir(self.to).map_err(|error| files::system("list", self.to, error))?.flatten();
        let mut names =
            Vec::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(is_copy));
        names.sort_unstable();
        Ok(names.iter().rev().skip(COPIES_MAX).try_for_each(|name| files::remove(&self.to.join(name)))?)
    }

    fn failed(&self, reason: &str) -> StartError {
        StartError::Backup { path: self.to.to_owned(), reason: reason.to_owned() }
    }
}

const fn device_fault([data, to, key_to]: [u64; 3]) -> Option<&'static str> {
    if to == data || key_to == data {
        Some(
            "the copy or its key would be lost with the store's disk: the administrator must mount a volume at --to, and one at --key-to",
        )
    } else if to == key_to {
        Some("whoever steals that volume would have the copy and its key: give the key a volume of its own")
    } else {
        None
    }
}

/// Returns the age of the last daily backup in milliseconds, if there was one.
pub(crate) fn age(data: &Path, now: UnixMillis) -> Option<u64> {
    let at: UnixMillis =
        files::read_json(&data.join(TIME_FILE), "time of the last backup", SMALL_FILE_BYTES_MAX).ok()?;
    Some(now.0.abs_diff(at.0))
}

/// Returns a warning unless a backup of this age is recent.
pub(crate) fn warning(age: Option<u64>) -> Option<String> {
    let text = "warning: the store has no backup from the last two days; see `journalctl -u warifu-registrar-backup`";
    age.is_none_or(|age| age > AGE_MILLIS_MAX).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_needs_three_separate_devices() {
        let refused = [[1, 2, 3], [1, 1, 3], [1, 2, 1], [1, 2, 2]].map(|devices| device_fault(devices).is_some());
        assert_eq!(refused, [false, true, true, true]);
    }
}
