//! Reads a daemon's metrics, and compares them with the table in the manual.

use std::collections::BTreeSet;
use std::fs::{self, File};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/observability/metrics.md");
const HEADER: &str = "| metric | type | labels | meaning |\n|---|---|---|---|\n";

/// Returns the value of a series, such as `up{node="1"}`, on a page of metrics.
pub fn metric_value(page: &str, series: &str) -> Option<f64> {
    page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

/// Checks that the table has exactly these rows for the daemon whose metrics begin with `prefix`, and that the manual
/// gives each label's bound. With `UPDATE_EXPECT=1` it rewrites the daemon's rows instead of comparing them.
pub fn must_list_metrics(prefix: &str, rows: &[String]) {
    // The daemons' tests may run at the same time.
    let turn = File::open(FILE).unwrap();
    turn.lock().unwrap();
    let manual = fs::read_to_string(FILE).unwrap();
    let (before, table) = manual.split_once(HEADER).expect("the table");
    let cell = |row: &str, column: usize| row.split('|').nth(column + 1).unwrap_or_default().trim().to_owned();
    let bounded: Vec<String> = before.lines().map(|row| cell(row, 0)).collect();
    for row in rows {
        for label in cell(row, 2).split_terminator(", ") {
            assert!(bounded.iter().any(|labels| labels.contains(label)), "{FILE} gives no bound for {label}: {row}");
        }
    }
    let is_own = |row: &&str| [prefix, "process_"].iter().any(|start| row.starts_with(&format!("| `{start}")));
    let (listed, others): (BTreeSet<&str>, BTreeSet<&str>) = table.lines().partition(is_own);
    let rows: BTreeSet<&str> = rows.iter().map(String::as_str).collect();
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let table = Vec::from_iter(others.union(&rows).copied()).join("\n");
        fs::write(FILE, format!("{before}{HEADER}{table}\n")).unwrap();
    } else {
        let differing = Vec::from_iter(listed.symmetric_difference(&rows));
        assert!(differing.is_empty(), "{FILE} differs from the code; run with UPDATE_EXPECT=1: {differing:#?}");
    }
}
