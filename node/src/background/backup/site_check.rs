//! This site's check of its point, its saved keys and its journal.
//!
//! `warifu-node backup` reads everything back, and tells the node how that ended. Between backups the node only compares
//! the lengths of a few files. Its unit or container may hide them, so it watches those that it saw after the backup.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use warifu_protocol::backup::{BackupFault, BackupStep, Placement, SiteCheck};
use warifu_protocol::health::StorageFault;
use warifu_protocol::{StoreId, UnixMillis};

use super::point_files::PointFiles;
use super::saved_keys::SavedKeys;
use crate::base::{blocking, durable};
use crate::disk::config::{KekProviderName, NodeConfig};
use crate::disk::placement::{BackupDevices, Storage};
use crate::services::journal;

/// The file in the data directory that keeps the last backup's result over a restart.
const RESULT_FILE: &str = "backup-check.json";
/// The time after which files that do not respond count as missing.
const PATIENCE: Duration = Duration::from_secs(10);

/// How a run of `warifu-node backup` has ended. Paths are absolute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum BackupOutcome {
    Passed {
        to: PathBuf,
        keys_to: PathBuf,
        is_on_data_disk: bool,
        has_keys_beside: bool,
    },
    Failed(BackupFault),
    /// A destination cannot be opened. That says nothing about the backups if its name was only mistyped.
    Unreachable(PathBuf),
}

/// What a recovery needs of this site now. A running backup may be deleting everything else.
#[derive(Clone, Copy)]
pub(super) struct Needed {
    pub(super) point: u64,
    pub(super) oldest_generation: u64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct LastBackup {
    fault: Option<BackupFault>,
    /// Absent until a backup has passed.
    is_on_data_disk: Option<bool>,
    #[serde(default)]
    has_keys_beside: bool,
    directories: Vec<PathBuf>,
    /// The files that the node could see, with their lengths.
    files: BTreeMap<PathBuf, (Part, u64)>,
}

impl LastBackup {
    fn read(config: &NodeConfig) -> Option<(StoreId, Self)> {
        serde_json::from_slice(&fs::read(config.node.data.join(RESULT_FILE)).ok()?).ok()
    }

    fn devices(&self) -> Option<BackupDevices> {
        Some(BackupDevices { is_on_data_disk: self.is_on_data_disk?, has_keys_beside: self.has_keys_beside })
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Part {
    Identity,
    Kek { generation: u64 },
    Point { index: u64 },
}

pub(crate) struct SiteChecker {
    config: NodeConfig,
    store: StoreId,
    last: Mutex<LastBackup>,
    found: Mutex<Option<SiteCheck>>,
    /// Held during a look, so that a hanging mount occupies one thread.
    looking: Arc<tokio::sync::Mutex<()>>,
    /// Held from a look until it is logged, so that no older result follows a newer one. It has the last report and its time.
    pub(super) turn: tokio::sync::Mutex<Option<(BackupStep, Instant)>>,
}

impl SiteChecker {
    /// Reads the last backup's result. One that is damaged, or is another store's, leaves the site unchecked.
    pub(crate) fn open(config: NodeConfig, store: StoreId) -> Arc<Self> {
        let last = LastBackup::read(&config).filter(|(of, _)| *of == store).map(|(_, last)| last).unwrap_or_default();
        Arc::new(Self {
            config,
            store,
            last: Mutex::new(last),
            found: Mutex::default(),
            looking: Arc::default(),
            turn: tokio::sync::Mutex::default(),
        })
    }

    /// Returns the result of the latest look since the start.
    pub(super) fn found(&self) -> Option<SiteCheck> {
        *self.found.lock()
    }

    /// Returns true if a backup could mend a fault, or check a point that an earlier release has stored.
    pub(super) fn needs_backup(&self, has_point: bool) -> bool {
        match self.found().map(|check| check.fault) {
            None | Some(Some(BackupFault::NoJournal | BackupFault::JournalFailing)) => false,
            Some(Some(_)) => true,
            Some(None) => has_point && self.last.lock().is_on_data_disk.is_none(),
        }
    }

    /// Returns what is unsafe in the site's storage. Blocks.
    pub(super) fn storage_faults(&self) -> BTreeSet<StorageFault> {
        let backups = self.last.lock().devices().unwrap_or_default();
        Storage::of(&self.config).faults(backups)
    }

    /// Takes a backup's result. Blocks.
    pub(super) fn record(&self, outcome: BackupOutcome) {
        let mut last = self.last.lock().clone();
        match outcome {
            BackupOutcome::Passed { to, keys_to, is_on_data_disk, has_keys_beside } => {
                let files = self.visible_files(&to, &keys_to);
                let directories = vec![to, keys_to];
                last = LastBackup {
                    fault: None,
                    is_on_data_disk: Some(is_on_data_disk),
                    has_keys_beside,
                    directories,
                    files,
                };
            }
            BackupOutcome::Failed(fault) => last.fault = Some(fault),
            BackupOutcome::Unreachable(path) if last.directories.contains(&path) => {
                last.fault = Some(BackupFault::FilesMissing);
            }
            BackupOutcome::Unreachable(_) => return,
        }
        let path = self.config.node.data.join(RESULT_FILE);
        let save = || durable::write(&path, &serde_json::to_vec(&(self.store, &last))?);
        if let Err(error) = save() {
            tracing::warn!("the node will forget the backup's result at a restart: {error:#}");
            // An older and better result must not come back then.
            let _ = durable::remove(&path);
        }
        *self.last.lock() = last;
    }

    /// Reads the journal back, and returns those of the points that it does not follow without a gap. Blocks.
    pub(super) fn not_journalled(&self, mut points: Vec<u64>) -> anyhow::Result<Vec<u64>> {
        if let Some(directory) = &self.config.node.journal {
            let journals = journal::read(directory, self.config.node.id, UnixMillis(u64::MAX))?;
            points.retain(|point| !journals.covers(*point));
        }
        Ok(points)
    }

    /// Checks the site now. The caller has tried the journal.
    pub(super) async fn look(self: &Arc<Self>, needed: Needed, journal: Result<(), BackupFault>) -> SiteCheck {
        let look = async {
            journal?;
            let looking = Arc::clone(&self.looking).lock_owned().await;
            let this = Arc::clone(self);
            let work = move || {
                let _looking = looking;
                this.placement(needed)
            };
            blocking::run(work).await.unwrap_or(Err(BackupFault::FilesMissing))
        };
        let found = tokio::time::timeout(PATIENCE, look).await.unwrap_or(Err(BackupFault::FilesMissing));
        let check = SiteCheck {
            fault: found.err(),
            placement: found.unwrap_or_default(),
            needs_token: self.config.kek.provider != KekProviderName::File,
        };
        *self.found.lock() = Some(check);
        check
    }

    fn placement(&self, needed: Needed) -> Result<Placement, BackupFault> {
        let last = self.last.lock().clone();
        last.fault.map_or(Ok(()), Err)?;
        for (path, (part, known)) in &last.files {
            let is_needed = match *part {
                Part::Identity => true,
                Part::Kek { generation } => generation >= needed.oldest_generation,
                Part::Point { index } => index == needed.point,
            };
            if is_needed && length(path) != Some(*known) {
                return Err(BackupFault::FilesMissing);
            }
        }
        let node = &self.config.node;
        let has_journal_there = node.journal.iter().any(|journal| Storage::of(&self.config).is_on_data_disk(journal));
        Ok(match (last.is_on_data_disk, has_journal_there) {
            (Some(true), _) | (_, true) => Placement::DataDisk { is_allowed: node.allow_backups_on_data_disk },
            (Some(false), false) if self.config.kek.provider == KekProviderName::Tpm => Placement::NeedsMachine,
            (Some(false), false) => Placement::Apart,
            (None, false) => Placement::Unchecked,
        })
    }

    fn visible_files(&self, to: &Path, keys_to: &Path) -> BTreeMap<PathBuf, (Part, u64)> {
        let keys = SavedKeys::new(keys_to, self.config.node.id, self.store);
        let mut files = vec![(keys.identity_file(), Part::Identity)];
        for (generation, path) in keys.kek_files().unwrap_or_default() {
            files.push((path, Part::Kek { generation: generation.0.into() }));
        }
        for point in PointFiles::list(to).unwrap_or_default().into_iter().filter(|point| point.store == self.store) {
            let part = Part::Point { index: point.index };
            files.extend([(point.registry, part), (point.shares, part)]);
        }
        files.into_iter().filter_map(|(path, part)| length(&path).map(|length| (path, (part, length)))).collect()
    }
}

/// Returns what the last backup that passed has found out about its directories, and whether one has lost its mount since.
pub(crate) fn last_backup_devices(config: &NodeConfig) -> Option<BackupDevices> {
    let (_, last) = LastBackup::read(config)?;
    let mut devices = last.devices()?;
    devices.is_on_data_disk |= last.directories.iter().any(|path| Storage::of(config).is_on_data_disk(path));
    Some(devices)
}

fn length(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|found| found.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORE: StoreId = StoreId::new([1; 16]);
    const NEEDED: Needed = Needed { point: 7, oldest_generation: 2 };

    fn checker(data: &Path) -> anyhow::Result<Arc<SiteChecker>> {
        let text = "node = { id = 1, genesis = 'g', keys = 'k', data = 'd' }\n\
                    listen = { quic = '127.0.0.1:1', http = '127.0.0.1:2' }";
        let mut config = NodeConfig::from_toml(text)?;
        config.node.data = data.to_owned();
        Ok(SiteChecker::open(config, STORE))
    }

    fn passed(directory: &Path, is_on_data_disk: bool) -> BackupOutcome {
        BackupOutcome::Passed {
            to: directory.to_owned(),
            keys_to: directory.to_owned(),
            is_on_data_disk,
            has_keys_beside: true,
        }
    }

    #[test]
    fn a_site_lacks_its_backup_while_a_needed_file_is_cut() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let (place, site) = (directory.path(), checker(directory.path())?);
        let keys = SavedKeys::new(place, site.config.node.id, STORE);
        fs::create_dir_all(keys.0.join("kek"))?;
        let files = [
            (keys.identity_file(), true),
            (keys.0.join("kek/kek-00000001"), false),
            (keys.0.join("kek/kek-00000002"), true),
            (PointFiles::new(place, STORE, 6).shares, false),
            (PointFiles::new(place, STORE, 7).shares, true),
            (PointFiles::new(place, STORE, 7).registry, true),
        ];
        files.iter().try_for_each(|(path, _)| fs::write(path, "whole"))?;
        site.record(passed(place, false));
        for (path, is_needed) in files {
            fs::write(&path, "")?;
            assert_eq!(site.placement(NEEDED).err(), is_needed.then_some(BackupFault::FilesMissing), "{path:?}");
            fs::write(&path, "whole")?;
            assert_eq!(site.placement(NEEDED), Ok(Placement::Apart));
        }
        Ok(())
    }

    #[test]
    fn a_node_that_cannot_see_its_backups_keeps_the_last_result() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let hidden = directory.path().join("hidden");
        for (outcome, expected) in [
            (passed(&hidden, false), Ok(Placement::Apart)),
            (BackupOutcome::Unreachable(directory.path().join("mistyped")), Ok(Placement::Apart)),
            (BackupOutcome::Unreachable(hidden.clone()), Err(BackupFault::FilesMissing)),
            (BackupOutcome::Failed(BackupFault::KeysUnusable), Err(BackupFault::KeysUnusable)),
            (passed(&hidden, true), Ok(Placement::DataDisk { is_allowed: None })),
        ] {
            checker(directory.path())?.record(outcome);
            assert_eq!(checker(directory.path())?.placement(NEEDED), expected);
        }
        let next_store = SiteChecker::open(checker(directory.path())?.config.clone(), StoreId::new([2; 16]));
        assert_eq!(next_store.placement(NEEDED), Ok(Placement::Unchecked));
        Ok(())
    }

    #[test]
    fn the_devices_that_a_backup_has_compared_outlast_a_restart() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let is_named =
            || anyhow::Ok(checker(directory.path())?.storage_faults().contains(&StorageFault::KeysBesideBackups));
        assert!(!is_named()?);
        checker(directory.path())?.record(passed(directory.path(), false));
        assert!(is_named()?);
        Ok(())
    }

    #[tokio::test]
    async fn a_site_asks_for_a_backup_only_if_that_can_help() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let site = checker(directory.path())?;
        site.look(NEEDED, Ok(())).await;
        assert!(site.needs_backup(true), "an earlier release has stored the point");
        assert!(!site.needs_backup(false));
        site.record(BackupOutcome::Failed(BackupFault::BackupFailed));
        site.look(NEEDED, Ok(())).await;
        assert!(site.needs_backup(false));
        site.look(NEEDED, Err(BackupFault::JournalFailing)).await;
        assert!(!site.needs_backup(true));
        Ok(())
    }

    #[test]
    fn a_journal_alone_puts_a_site_on_the_data_disk() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let mut config = checker(directory.path())?.config.clone();
        config.node.journal = Some(directory.path().to_owned());
        let site = SiteChecker::open(config, STORE);
        site.record(passed(directory.path(), false));
        assert_eq!(site.placement(NEEDED), Ok(Placement::DataDisk { is_allowed: None }));
        Ok(())
    }
}
