//! Compatibility with earlier releases: their stores open with the current binaries, their CLI works against the
//! current daemons, and their daemons work beside the current ones during an upgrade.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use tempfile::TempDir;
use warifu_testkit::released_command;
use warifu_trial::cluster::{COORDINATOR_COMMAND, NODE_COMMAND};

const FIRST: &str = "d61ce2c";
const SECOND: &str = "49a755f";
const THIRD: &str = "87c1f2b";
const FOURTH: &str = "51cd4c6";
const TODAY: &str = env!("CARGO_BIN_EXE_warifu");

/// The stored clusters have their ports in their configurations. A program that one test has just written also cannot
/// be run while the child of another test has it open.
static ALONE: Mutex<()> = Mutex::new(());

/// The components that run the release's binary. The others run the current one.
#[derive(Default)]
struct Released<'a> {
    sites: &'a [u8],
    coordinator: bool,
    client: bool,
}

fn make_executable(path: &Path) {
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

/// The release's own command, which has both daemons in it.
pub(crate) fn unpack(commit: &str, directory: &TempDir) -> PathBuf {
    let program = directory.path().join("warifu-released");
    if !program.exists() {
        let mut xz = Command::new("xz");
        xz.arg("-dkc").arg(released_command(commit)).stdout(File::create(&program).unwrap());
        assert!(xz.status().expect("xz").success());
        make_executable(&program);
    }
    program
}

fn must_open(commit: &str, released: &Released<'_>) {
    must_run("open", commit, released);
}

fn must_run(action: &str, commit: &str, released: &Released<'_>) {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let directory = tempfile::tempdir().unwrap();
    let program = |is_released: bool| if is_released { unpack(commit, &directory) } else { TODAY.into() };
    let script = |name: &str, text: String| {
        let path = directory.path().join(name);
        fs::write(&path, format!("#!/bin/sh\n{text}\n")).unwrap();
        make_executable(&path);
    };
    let site = |id: u8| {
        format!(
            "*node-{id}*|*site-{id}*) exec {} {NODE_COMMAND} \"$@\";;",
            program(released.sites.contains(&id)).display()
        )
    };
    let sites: String = (1..=5).map(site).collect();
    script("warifu-node", format!("case \"$*\" in {sites} *) echo \"no site is named in: $*\"; exit 2;; esac"));
    let coordinator = program(released.coordinator);
    script("warifu-coordinator", format!("exec {} {COORDINATOR_COMMAND} \"$@\"", coordinator.display()));
    let mut open = Command::new(format!("{}/tests/released/{action}-{commit}.sh", env!("CARGO_MANIFEST_DIR")));
    open.env_remove(warifu_client::keys::Kdf::CHEAP_VARIABLE);
    let is_mixed = !released.sites.is_empty() || released.coordinator;
    let switch = |is_on| if is_on { "1" } else { "" };
    open.env("MIXED", switch(is_mixed)).env("AUDIT", switch(!is_mixed && !released.client));
    open.env("CURRENT", TODAY);
    let signs_too = action == "convert" && std::env::var_os("WARIFU_RELEASED").is_some_and(|path| !path.is_empty());
    open.env("RELEASED", if signs_too { program(true) } else { PathBuf::new() });
    let output = open.env("BIN", directory.path()).env("WARIFU", program(released.client)).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && said.contains("opened, listed, signed, verified"),
        "{said}{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
#[ignore = "needs bash and xz"]
fn todays_programs_go_on_with_all_that_the_first_release_stored() {
    must_open(FIRST, &Released::default());
}

#[test]
#[ignore = "needs bash, xz and curl"]
fn todays_programs_go_on_with_all_that_the_second_release_stored() {
    must_open(SECOND, &Released::default());
}

#[test]
#[ignore = "needs bash, xz, curl and libfaketime"]
fn todays_programs_go_on_with_all_that_the_third_release_stored() {
    must_open(THIRD, &Released::default());
}

#[test]
#[ignore = "needs bash, xz, curl and libfaketime"]
fn todays_programs_go_on_with_all_that_the_fourth_release_stored() {
    must_open(FOURTH, &Released::default());
}

#[test]
#[ignore = "needs bash, xz, curl, libfaketime and a release run"]
fn the_fourth_releases_cluster_is_converted_under_load_and_stays_strict_through_lost_disks() {
    must_run("convert", FOURTH, &Released::default());
}

#[test]
#[ignore = "needs WARIFU_RELEASED"]
fn the_first_and_last_released_commands_work_with_todays_sites_and_coordinator() {
    for commit in [FIRST, FOURTH] {
        must_open(commit, &Released { client: true, ..Released::default() });
    }
}

#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn the_other_released_commands_work_with_todays_sites_and_coordinator() {
    for commit in [SECOND, THIRD] {
        must_open(commit, &Released { client: true, ..Released::default() });
    }
}

#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn sites_and_coordinators_of_the_first_release_work_beside_todays() {
    must_open(FIRST, &Released { sites: &[2, 3], coordinator: true, client: false });
    must_open(FIRST, &Released { sites: &[2, 3], coordinator: false, client: true });
}

#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn sites_and_coordinators_of_the_second_release_work_beside_todays() {
    must_open(SECOND, &Released { sites: &[1, 3, 5], coordinator: true, client: false });
    must_open(SECOND, &Released { sites: &[4, 5], coordinator: false, client: false });
    // Sites are upgraded first, so the cluster uses version 3 under a coordinator that knows version 2.
    must_open(SECOND, &Released { sites: &[], coordinator: true, client: true });
}

/// The script ends by signing with sites 1 to 3 alone, so those have both releases wherever the sites do.
#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn sites_and_coordinators_of_the_third_release_work_beside_todays() {
    must_open(THIRD, &Released { sites: &[1, 3, 5], coordinator: true, client: false });
    must_open(THIRD, &Released { sites: &[2, 4], coordinator: false, client: true });
    must_open(THIRD, &Released { sites: &[], coordinator: true, client: true });
}

/// The first cluster stays at version 4. The second uses version 5, under a coordinator that does not know it.
#[test]
#[ignore = "needs WARIFU_RELEASED"]
fn sites_and_coordinators_of_the_fourth_release_work_beside_todays() {
    must_open(FOURTH, &Released { sites: &[2, 4], coordinator: false, client: false });
    must_open(FOURTH, &Released { sites: &[], coordinator: true, client: false });
}

#[test]
#[ignore = "needs WARIFU_RELEASED and a release run"]
fn sites_of_the_fourth_release_recover_beside_todays_until_the_upgrade_is_over() {
    must_run("recover", FOURTH, &Released { sites: &[2, 4], coordinator: false, client: false });
}
