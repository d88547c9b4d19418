//! The product is compiled once for the quickstart, the tests and the chaos tools, and every crate is tested.

use std::collections::BTreeSet;
use std::process::Command;

use super::architecture::metadata;

const TIERS: &str = include_str!("../../../../.ci/lib/tiers.txt");

fn crates_of(tier: &str) -> Vec<&'static str> {
    TIERS.lines().filter_map(|line| line.strip_prefix(tier)?.strip_prefix(' ')?.split(' ').next()).collect()
}

/// Returns the packages under `warifu`, each with the features that it gets when Cargo builds this selection.
fn product_in(selection: &str) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--offline", "--color", "never", "--prefix", "none", "--format", "{p} {f}"]);
    let output = tree.args(selection.split(' ')).output().expect("cargo runs");
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8_lossy(&output.stdout);
    // The roots are sorted by name, so the first tree is the product's, with no package left out as a repetition.
    assert!(printed.starts_with("warifu v"), "{printed}");
    printed.lines().take_while(|line| !line.is_empty()).map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn test_tools_reuse_product_build() {
    let alone = product_in("-p warifu --edges no-dev");
    assert!(alone.len() > 100, "{alone:?}");
    let quick = format!("-p {}", crates_of("quick").join(" -p "));
    for selection in
        ["-p warifu -p warifu-chaos --edges no-dev", &quick, "--workspace", "--workspace --no-default-features"]
    {
        let together = product_in(selection);
        let rebuilt = Vec::from_iter(alone.difference(&together));
        assert!(
            rebuilt.is_empty(),
            "`{selection}` changes the features of {rebuilt:?}; add those in coordinator/cli/Cargo.toml"
        );
    }
}

#[test]
fn the_build_for_windows_leaves_out_the_transport_of_the_sites() {
    let all = product_in("-p warifu --no-default-features --edges no-dev");
    let protocol = all.iter().find(|line| line.starts_with("warifu-protocol ")).expect("the protocol");
    assert!(!protocol.contains("transport"), "it compiles only for Unix: {protocol}");
}

#[test]
fn every_crate_is_in_one_tier() {
    let metadata = metadata();
    let mut members = Vec::from_iter(metadata.workspace_packages().into_iter().map(|package| package.name.as_str()));
    members.sort_unstable();
    let mut listed = [crates_of("quick"), crates_of("whole")].concat();
    listed.sort_unstable();
    assert_eq!(listed, members, "each crate needs one row in .ci/lib/tiers.txt");
}
