//! Where a site keeps its store, KEK, journal and backups. No one disk may hold shares together with the key to them, or
//! the store together with what replaces it.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf, absolute};

use anyhow::{Context as _, bail, ensure};
use rustix::fs::{Access, access};
use warifu_protocol::health::StorageFault;

use super::config::{KekSource, NodeConfig};

/// The directories that the package's unit backs up to.
pub(crate) const PACKAGED_BACKUPS: &str = "/var/backups/warifu";
pub(crate) const PACKAGED_SAVED_KEYS: &str = "/var/backups/warifu-keys";

/// The directories to which a site will back up.
#[derive(clap::Args, Clone, Debug)]
pub struct BackupPlaces {
    /// The directory for `backup --to`, while the node has no store.
    #[arg(long, value_name = "DIR", default_value = PACKAGED_BACKUPS)]
    pub to: PathBuf,
    /// The directory for `backup --keys-to`, while the node has no store.
    #[arg(long, value_name = "DIR", default_value = PACKAGED_SAVED_KEYS)]
    pub keys_to: PathBuf,
}

impl Default for BackupPlaces {
    fn default() -> Self {
        Self { to: PACKAGED_BACKUPS.into(), keys_to: PACKAGED_SAVED_KEYS.into() }
    }
}

/// What the devices of a backup's two directories show. The node's unit or container may hide those from it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BackupDevices {
    pub(crate) is_on_data_disk: bool,
    /// True if the saved keys or the KEK are on the device of the backups.
    pub(crate) has_keys_beside: bool,
}

/// A site's directories, and the means to find their devices.
pub(crate) struct Storage<'a> {
    config: &'a NodeConfig,
    device: fn(&Path) -> Option<u64>,
    is_writable: fn(&Path) -> bool,
}

impl<'a> Storage<'a> {
    pub(crate) fn of(config: &'a NodeConfig) -> Self {
        Self {
            config,
            device: |path| fs::metadata(path).ok().map(|found| found.dev()),
            is_writable: |path| path.is_dir() && access(path, Access::WRITE_OK).is_ok(),
        }
    }

    /// Returns true if a path exists, and is on the device of the stores.
    pub(crate) fn is_on_data_disk(&self, path: &Path) -> bool {
        (self.device)(path)
            .is_some_and(|found| self.future_device(&self.config.node.data).is_none_or(|data| data == found))
    }

    pub(crate) fn compare_backups(&self, to: &Path, keys_to: &Path) -> BackupDevices {
        let keys = [(self.device)(keys_to), self.kek_device()];
        BackupDevices {
            is_on_data_disk: self.is_on_data_disk(to) || self.is_on_data_disk(keys_to),
            has_keys_beside: (self.device)(to).is_some_and(|backups| keys.contains(&Some(backups))),
        }
    }

    /// Returns what the site's administrator must mend. Blocks.
    pub(crate) fn faults(&self, backups: BackupDevices) -> BTreeSet<StorageFault> {
        let node = &self.config.node;
        let mut faults = BTreeSet::from_iter(node.journal.is_none().then_some(StorageFault::NoJournal));
        if !self.is_waived() {
            let has_kek_there = self.kek_device().is_some_and(|kek| Some(kek) == self.future_device(&node.data));
            let has_journal_there = node.journal.iter().any(|journal| self.is_on_data_disk(journal));
            faults.extend(has_kek_there.then_some(StorageFault::KekOnDataDisk));
            faults.extend((backups.is_on_data_disk || has_journal_there).then_some(StorageFault::BackupsOnDataDisk));
            faults.extend(backups.has_keys_beside.then_some(StorageFault::KeysBesideBackups));
        }
        faults
    }

    /// Fails unless a store may be made here.
    pub(crate) fn check_new(&self, BackupPlaces { to, keys_to }: &BackupPlaces) -> anyhow::Result<()> {
        self.check(self.compare_backups(to, keys_to))?;
        self.require(to, "the backups (--to)")?;
        self.require(keys_to, "the saved keys (--keys-to)")
    }

    /// Fails if the site has a fault, or the device of its journal is unknown.
    pub(crate) fn check(&self, backups: BackupDevices) -> anyhow::Result<()> {
        let faults = self.faults(backups);
        if !faults.is_empty() {
            let is_of_devices = faults.iter().any(|fault| *fault != StorageFault::NoJournal);
            let waiver = "; for a trial, `allow_backups_on_data_disk = true` in [node] waives the devices";
            let faults = Vec::from_iter(faults.iter().map(ToString::to_string)).join("; it ");
            bail!(
                "the site's administrator must mend its storage: this site {faults}{}",
                if is_of_devices { waiver } else { "" }
            );
        }
        self.config.node.journal.iter().try_for_each(|journal| self.require(journal, "the journal"))
    }

    pub(crate) fn is_waived(&self) -> bool {
        self.config.node.allow_backups_on_data_disk == Some(true)
    }

    fn require(&self, directory: &Path, what: &str) -> anyhow::Result<()> {
        if !self.is_waived() {
            let shown = directory.display();
            ensure!(
                (self.device)(directory).is_some(),
                "cannot find {shown}, the directory of {what}, so its device is unknown: mount it"
            );
            ensure!(
                (self.is_writable)(directory),
                "cannot write into {shown}, the directory of {what}: mount it for writing, and give it to the node's user"
            );
        }
        Ok(())
    }

    /// Returns the device of the KEK's files, if it has any.
    fn kek_device(&self) -> Option<u64> {
        self.future_device(self.config.kek_source().ok().as_ref().and_then(KekSource::directory)?)
    }

    /// Returns the device of a directory, or the one on which it would be created.
    fn future_device(&self, directory: &Path) -> Option<u64> {
        absolute(directory).ok()?.ancestors().find_map(self.device)
    }
}

/// Takes other users' access to the data directory away, because the stores name holders. Its group keeps what the
/// administrator has given it.
pub(crate) fn close_to_others(data: &Path) -> anyhow::Result<()> {
    const OTHERS: u32 = 0o007;
    let close = || {
        let mode = fs::metadata(data)?.mode();
        if mode & OTHERS == 0 { Ok(()) } else { fs::set_permissions(data, Permissions::from_mode(mode & !OTHERS)) }
    };
    close().with_context(|| format!("cannot close {} to other users; give it to the node's user", data.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a new site whose directories are `/DEVICE/…`. A device that is no number is not mounted, and device 9
    /// is read-only.
    fn refusal([data, kek, journal, to, keys_to]: [&str; 5], more: &str) -> String {
        let journal = if journal.is_empty() { String::new() } else { format!("journal = '/{journal}/journal'") };
        let text = format!(
            "listen = {{ quic = '127.0.0.1:1', http = '127.0.0.1:2' }}\n\
             [node]\nid = 1\ngenesis = 'g'\nkeys = '/{kek}/keys'\ndata = '/{data}/data'\n{journal}\n{more}"
        );
        let config = NodeConfig::from_toml(&text).expect("valid");
        let storage = Storage {
            config: &config,
            device: |path| path.iter().nth(1)?.to_str()?.parse().ok(),
            is_writable: |path| !path.starts_with("/9"),
        };
        let places = BackupPlaces { to: format!("/{to}/to").into(), keys_to: format!("/{keys_to}/keys").into() };
        storage.check_new(&places).err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn new_store_needs_journal_with_separate_device() {
        const WAIVER: &str = "allow_backups_on_data_disk = true";
        assert_eq!(refusal(["1", "2", "3", "3", "2"], ""), "");
        for (devices, says) in [
            (["1", "1", "3", "4", "5"], "its KEK on the data disk"),
            (["1", "2", "1", "4", "5"], "journal on the data disk"),
            (["1", "2", "3", "1", "5"], "journal on the data disk"),
            (["1", "2", "3", "4", "1"], "journal on the data disk"),
            (["1", "2", "3", "4", "4"], "on the device of its backups"),
            (["1", "4", "3", "4", "5"], "on the device of its backups"),
            (["1", "2", "9", "4", "5"], "cannot write into /9/journal"),
            (["1", "2", "away", "4", "5"], "cannot find /away/journal"),
            (["1", "2", "3", "away", "5"], "cannot find /away/to"),
            (["1", "2", "3", "4", "away"], "cannot find /away/keys"),
        ] {
            assert!(refusal(devices, "").contains(says), "{devices:?}: {}", refusal(devices, ""));
            assert_eq!(refusal(devices, WAIVER), "", "{devices:?}");
        }
        assert!(refusal(["1", "2", "", "4", "5"], WAIVER).contains("keeps no journal"));
        let token = "[kek]\nprovider = 'pkcs11'\nmodule = 'm'\ntoken = 't'\npin_file = 'p'";
        assert_eq!(refusal(["1", "1", "3", "4", "5"], token), "");
    }
}
