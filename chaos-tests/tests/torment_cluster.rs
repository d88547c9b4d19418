//! Real processes under faults, as short as it can be: one kind of each. `.ci/release` has them all, and looks at times
//! too.

use std::process::Command;

use serde_json::Value;

#[test]
#[ignore = "needs a release run"]
fn infrastructure_faults_lose_nothing_acknowledged() {
    let kinds = ["site-loss", "too-many-lost", "leader-nearly-alone", "disk-wiped", "power-cut"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_chaos"));
    let directory = warifu_testkit::cluster_directory().expect("a directory");
    command.args(["torment", "--write-pause", "250", "--keep", "--dir"]).arg(directory.path());
    command.args(["--json", "--seed", "1", "--seconds", "1", "--hold", "2", "--quiet", "3", "--rate", "8"]);
    command.args(kinds.iter().flat_map(|kind| ["--only", kind]));
    let output = command.output().expect("the program starts");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let shown = format!("{}\n{report:#}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(report["stuck"], Value::Null, "{shown}");
    assert_eq!(report["failures"].as_array().map(Vec::len), Some(0), "{shown}");
    assert_eq!(report["not_done"].as_object().map(serde_json::Map::len), Some(0), "{shown}");
    let rounds = report["rounds"].as_array().expect("rounds");
    assert_eq!(rounds.len(), kinds.len(), "{shown}");
    for round in rounds {
        assert_eq!(round["signed_in_the_dark"], 0, "{shown}");
        assert!(round["times"].as_u64() > Some(0), "nothing was done in {}: {shown}", round["title"]);
    }
    let checked = report["checked"].as_array().expect("promises");
    // The lights are judged only if requests have failed for long, as on a busy machine.
    let always = checked.iter().filter(|promise| promise["invariant"] != "lasting_failures_are_shown");
    assert_eq!(always.count(), 16, "{shown}");
    for promise in checked {
        assert_eq!(promise["violations"].as_array().map(Vec::len), Some(0), "{shown}");
        assert!(promise["looked_at"].as_u64() > Some(0), "nothing was looked at for {}: {shown}", promise["invariant"]);
    }
}
