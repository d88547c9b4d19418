//! The commands `simulate` and `replay`.

use warifu_simulator::run_seed;

use crate::chaos;

#[test]
fn two_processes_get_the_same_facts_from_the_same_seeds() {
    let hash = || {
        let output = chaos("simulate --seed 40 --iterations 2 --seconds 3 --json", &[]);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
        let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a report");
        report["hash"].as_str().expect("a hash").to_owned()
    };
    let first = hash();
    assert_eq!(first.len(), 64);
    assert_eq!(first, hash());
}

#[test]
fn replay_exit_code_tells_whether_facts_matched() {
    let directory = tempfile::tempdir().expect("a directory");
    let log = directory.path().join("facts.jsonl");
    let mut file = std::fs::File::create(&log).expect("a file");
    run_seed(7, 3_000, Some(&mut file)).expect("a run can be set up");
    drop(file);
    let replay = |options: &str| {
        let output = chaos(&format!("replay {options}"), &[&log]);
        (output.status.code(), String::from_utf8_lossy(&output.stdout).lines().count())
    };
    assert_eq!(replay("--kind started --last 2"), (Some(0), 2));
    assert_eq!(replay("--kind no-such-kind"), (Some(1), 0));
    let (code, of_one) = replay("--site 1 --to 2000");
    assert!(code == Some(0) && of_one < replay("").1, "{of_one} lines");
    std::fs::write(&log, "no log\n").expect("a file");
    assert_eq!(replay("").0, Some(2));
}
