//! What a site keeps for the day on which the cluster's disks are lost, and `warifu-node recover`.
//!
//! A running node writes the [`Journal`], and prepares each backup point for `warifu-node backup`, which stores it with
//! the site's keys. [`warifu_core::recovery`] has the rules of the plan.

mod apply;
mod command;
mod daily_file;
mod daily_rules;
mod fence;
mod journal;
mod journal_watch;
mod old_machine;
mod point_check;
mod point_files;
mod points;
mod saved_keys;
mod site;
mod site_check;
mod stored_point;
mod survivor;

pub(crate) use command::RecoverCommand;
pub(crate) use daily_file::DailyFile;
pub(crate) use fence::{refuse_retired, refuse_retired_backup, refuse_retired_start, refuse_stopped, stop_for_good};
pub use journal::Journal;
pub(crate) use journal::journalled_chain;
pub use journal_watch::JournalWatch;
pub(crate) use point_files::PointFiles;
pub(crate) use points::PointSlot;
pub use points::{BackupRequest, BackupService, BackupStatus, PreparedPoint};
pub(crate) use saved_keys::SavedKeys;
pub use site_check::BackupOutcome;
pub(crate) use site_check::{SiteChecker, last_backup_devices};
