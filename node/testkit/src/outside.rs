//! Files and processes outside the test's own. A test that needs such a file is `#[ignore = "needs …"]`, and fails when
//! it is run without it.

use std::path::PathBuf;
use std::process::Command;

/// A public sample document of the national service, from the directory that `WARIFU_SAMPLES` names.
pub fn public_sample(file: &str) -> String {
    std::fs::read_to_string(named_by("WARIFU_SAMPLES", file)).unwrap()
}

/// The compressed command of the release with this commit, in the directory that `WARIFU_RELEASED` names.
pub fn released_command(commit: &str) -> PathBuf {
    named_by("WARIFU_RELEASED", &format!("warifu-{commit}.xz"))
}

fn named_by(variable: &str, file: &str) -> PathBuf {
    let directory = std::env::var_os(variable).unwrap_or_else(|| panic!("set {variable} to a directory with {file}"));
    let path = PathBuf::from(directory).join(file);
    assert!(path.is_file(), "{variable} names a directory without {file}");
    path
}

/// Sends a signal, such as `HUP`, to a process. The shell does it, since not every Linux has a program `kill`.
#[track_caller]
pub fn must_signal(signal: &str, process: impl std::fmt::Display) {
    let status = Command::new("sh").arg("-c").arg(format!("kill -{signal} {process}")).status().unwrap();
    assert!(status.success(), "process {process} did not get {signal}");
}
