//! Backup points. A running node prepares each for `warifu-node backup`, which stores it with the site's keys.

pub(crate) mod daily_file;
pub(crate) mod daily_rules;
pub(crate) mod point_files;
pub mod points;
pub(crate) mod saved_keys;
pub mod site_check;

/// The file in the data directory that `warifu-backup.path` waits for.
pub const REQUEST_FILE: &str = "backup-due";
/// The directory in the data directory in which a backup point waits.
pub(crate) const POINT_DIRECTORY: &str = "backup-point";
