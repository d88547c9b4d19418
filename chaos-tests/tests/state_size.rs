//! The measurement of memory itself, on a small load.

use std::process::Command;

use warifu_chaos::command::Outcome as _;
use warifu_chaos::state_size::Report;

#[test]
#[ignore = "needs a release run"]
fn a_small_load_is_applied_read_reopened_and_installed_with_one_root_and_daemons_sign_on_it() {
    let output = Command::new(env!("CARGO_BIN_EXE_chaos"))
        .arg("state-size")
        .args(["--credentials", "516", "--applied", "1", "--bound-every", "100", "--reads", "40", "--json"])
        .args(["--compare-with", "0", "--rate", "5", "--seconds", "1"])
        .output()
        .expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let report: Report = serde_json::from_slice(&output.stdout).expect("a report");
    assert!(report.passes());
    assert_eq!((report.credentials, report.applied, report.bound), (516, 4, 7));
    assert_eq!(report.load.reads.expect("it reads").credential.count, 40);
    // A ceremony of an order and three messages of five nodes; certificates; a card.
    assert_eq!(report.load.entries, 16 + 4 + 1);
    assert!(report.daemons.beside_snapshot.attempted > 0, "{report}");
    let grown = Report { credentials: 5_160, compared: Some(Box::new(report.clone())), ..report.clone() };
    assert!(grown.to_string().contains("516.0    5160.0   10.0 times"), "{grown}");
    let mut refused = report.clone();
    refused.daemons.beside_snapshot.failed = 1;
    assert!(!refused.passes(), "a document that was not signed fails");
    let mut too_large = report.clone();
    too_large.reopen.end.peak_bytes = 512_000_001;
    assert!(!too_large.passes(), "more memory than the bound fails");
    let mut other = report;
    other.install.root = warifu_protocol::Sha256::new([0; 32]);
    assert!(!other.passes(), "another registry than the one that was loaded fails");
}
