#![expect(clippy::unwrap_used, reason = "tests")]

use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;

use warifu_testkit::disk::{Disk, Fault, Loss, Occasion, Shim};
use warifu_testkit::this_test;

use super::*;

const OLD: &[u8] = b"old";
/// It spans several sectors, so that a power cut can tear it.
const NEW: &[u8] = &[7; 10_000];
/// This variable tells a test's child process which file to replace.
const TARGET: &str = "WARIFU_TEST_TARGET";

fn temporary(path: &Path) -> PathBuf {
    path.with_extension("tmp")
}

fn replace(path: &Path) -> io::Result<()> {
    let mut file = AtomicFile::create(path, temporary(path), PRIVATE)?;
    file.write_all(NEW)?;
    file.commit()
}

#[test]
fn a_leftover_is_not_reused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    let other = directory.path().join("other");
    fs::write(&other, OLD).unwrap();
    symlink(&other, temporary(&path)).unwrap();

    replace(&path).unwrap();

    assert_eq!(fs::read(&other).unwrap(), OLD);
    assert_eq!(fs::read(&path).unwrap(), NEW);
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, PRIVATE);
}

#[test]
fn disk_faults_leave_the_old_file_or_the_new() {
    if let Some(path) = std::env::var_os(TARGET) {
        std::process::exit(replace(path.as_ref()).is_err().into());
    }
    let directory = tempfile::tempdir().unwrap();
    let shim = Shim::build(directory.path()).unwrap();
    for loss in [Loss::All, Loss::Pieces(1), Loss::Pieces(2)] {
        for fault in [
            Fault::SyncFails,
            Fault::SyncFailsKept,
            Fault::CutBeforeSync,
            Fault::CutAfterSync,
            Fault::WriteFull,
            Fault::WriteFails,
            Fault::WriteTorn,
        ] {
            must_survive(&shim, fault, 1, loss);
        }
        // The changes are: delete a leftover, create, write, sync the file, and sync the directory.
        for nth in 1..=5 {
            must_survive(&shim, Fault::ChangeFails, nth, loss);
        }
    }
}

/// Replaces a file under a fault and then without one, and cuts the power after each attempt.
fn must_survive(shim: &Shim, fault: Fault, nth: u64, loss: Loss) {
    let case = format!("{fault:?} at {nth}, {loss:?}");
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().join("root");
    let path = root.join("file");
    fs::create_dir(&root).unwrap();
    fs::write(&path, OLD).unwrap();
    let disk = Disk::new(shim, &root, "", &directory.path().join("journal")).unwrap();
    let words = this_test();
    let mut writer = Command::new(&words[0]);
    writer.args(&words[1..]).envs(disk.environment()).env(TARGET, &path);

    disk.arm(fault, &Occasion { nth, file: None, lasting: false }).unwrap();
    let status = writer.output().unwrap().status;
    assert_eq!(disk.counts().unwrap().fired, 1, "{case}: the fault was not met");
    assert!(!status.success(), "{case}: the failure was not reported");
    let was_killed = status.code().is_none();
    assert_eq!(temporary(&path).exists(), was_killed, "{case}: only a crash leaves a temporary file");
    disk.cut_power(loss).unwrap();
    let content = fs::read(&path).unwrap();
    assert!(content == OLD || content == NEW, "{case}: the file is torn");

    assert!(writer.output().unwrap().status.success(), "{case}: the retry failed");
    disk.cut_power(loss).unwrap();
    assert!(fs::read(&path).unwrap() == NEW, "{case}: a committed file is lost");
    assert!(!temporary(&path).exists(), "{case}: the retry left a temporary file");
}
