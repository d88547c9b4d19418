//! `chaos counts` refuses what it cannot finish before it starts to count.

use std::process::Command;

#[test]
fn a_mistake_is_named_before_anything_is_counted() {
    let directory = tempfile::tempdir().expect("a directory");
    for (arguments, message) in [
        (&["--only", "candidates", "--program", "old"][..], "leave it or --program out"),
        (&[], "cannot find chaos-tests/counts.toml"),
        (&["--update"], "cannot write chaos-tests/counts.toml"),
        (&["--update", "--figures", "new.toml", "--dir", "a b"], "pass another --dir"),
        (&["--update", "--figures", "new.toml"], "cannot run valgrind"),
    ] {
        let mut chaos = Command::new(env!("CARGO_BIN_EXE_chaos"));
        chaos.arg("counts").args(arguments).current_dir(&directory).env("PATH", directory.path());
        let output = chaos.output().expect("chaos runs");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(message), "{arguments:?}: {error}");
    }
}
