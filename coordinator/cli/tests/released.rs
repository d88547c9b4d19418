//! The clusters that the releases stored open whole with today's programs. Each script in `released/` says what it checks.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use tempfile::TempDir;
use warifu_testkit::released_command;

use crate::support::command::Ends as _;

/// The commit of the last release.
const LAST: &str = "6e432e56";

/// The stored clusters have their ports in their configurations. A program that one test has just written also cannot
/// be run while the child of another test has it open.
static ALONE: Mutex<()> = Mutex::new(());

/// What a script gets beside today's command.
#[derive(Clone, Copy)]
pub(crate) enum With {
    Nothing,
    /// The time in which the sites generate a key after the conversion.
    Generation,
    LastRelease,
}

/// The release's own command, which has both daemons in it.
pub(crate) fn unpack(commit: &str, directory: &TempDir) -> PathBuf {
    let program = directory.path().join("warifu-released");
    if !program.exists() {
        let mut xz = Command::new("xz");
        xz.arg("-dkc").arg(released_command(commit)).stdout(File::create(&program).unwrap());
        assert!(xz.status().expect("xz").success());
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    }
    program
}

pub(crate) fn must_run(script: &str, with: With) {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(format!("{}/tests/released/{script}.sh", env!("CARGO_MANIFEST_DIR")));
    command.env("BIN", Path::new(env!("CARGO_BIN_EXE_warifu")).parent().unwrap());
    match with {
        With::Nothing => command.env_remove("GENERATE"),
        With::Generation => command.env("GENERATE", "1"),
        With::LastRelease => command.env("RELEASED", unpack(LAST, &directory)),
    };
    command.ends(0).unwrap().out_has("opened, listed, signed, verified").unwrap();
}

#[test]
#[ignore = "needs bash, xz and jq"]
fn first_release_cluster_converts_then_takes_new_store() {
    must_run("open-d61ce2c", With::Nothing);
}

#[test]
#[ignore = "needs bash, xz, jq and curl"]
fn the_second_releases_cluster_opens() {
    must_run("open-49a755f", With::Nothing);
}

#[test]
#[ignore = "needs bash, xz, jq, curl and libfaketime"]
fn the_third_releases_cluster_opens() {
    must_run("open-87c1f2b", With::Nothing);
}

#[test]
#[ignore = "needs bash, xz, jq, curl and libfaketime"]
fn fourth_release_cluster_converts_then_recovers() {
    must_run("open-51cd4c6", With::Nothing);
}

#[test]
#[ignore = "needs bash, xz, jq, curl and libfaketime"]
fn fifth_release_strict_cluster_recovers() {
    must_run("open-6e432e56", With::Nothing);
}

#[test]
#[ignore = "needs bash, xz, jq and libfaketime"]
fn fifth_release_legacy_or_converted_cluster_imports_key() {
    must_run("open-6e432e56-legacy", With::Nothing);
}

#[test]
#[ignore = "needs bash, xz and jq"]
fn old_log_upgrades_despite_crashes_or_dead_site() {
    must_run("jump-d61ce2c", With::Nothing);
}

#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn last_release_nodes_join_version_jump_only_once_upgraded() {
    must_run("jump-51cd4c6", With::LastRelease);
}

#[test]
#[ignore = "needs bash, xz, jq, curl, libfaketime and a release run"]
fn the_first_two_releases_clusters_generate_keys_once_converted() {
    must_run("open-d61ce2c", With::Generation);
    must_run("open-49a755f", With::Generation);
}

#[test]
#[ignore = "needs bash, xz, jq, curl, libfaketime and a release run"]
fn the_third_releases_open_application_gets_a_generated_key_once_converted() {
    must_run("open-87c1f2b", With::Generation);
}

#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn fourth_release_cluster_converts_under_load() {
    must_run("convert-51cd4c6", With::LastRelease);
}

#[test]
#[ignore = "needs bash, xz, jq, libfaketime and a release run"]
fn fifth_release_legacy_or_converted_cluster_generates_keys() {
    must_run("open-6e432e56-legacy", With::Generation);
}
