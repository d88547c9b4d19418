//! Tests that need a process of their own, for its environment or its global state.

use std::env;
use std::ffi::OsString;
use std::process::Command;

/// Returns the program and the arguments that run the calling test alone. Call it on the test's own thread.
pub fn this_test() -> Vec<OsString> {
    let thread = std::thread::current();
    let name = thread.name().expect("the harness names a thread after its test");
    let arguments = ["--exact", name, "--include-ignored", "--nocapture"].map(OsString::from);
    [env::current_exe().unwrap().into()].into_iter().chain(arguments).collect()
}

/// Runs the calling test again with these environment variables, and panics unless it passes.
pub fn must_pass_with<const N: usize>(variables: [(&str, OsString); N]) {
    let words = this_test();
    must_pass(Command::new(&words[0]).args(&words[1..]).envs(variables));
}

/// Runs a command that was built from [`this_test`], and panics unless the test passes.
pub fn must_pass(command: &mut Command) {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains(" 1 passed"),
        "{text}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
