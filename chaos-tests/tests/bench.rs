//! `chaos bench`, as far as it needs no cluster.

use serde_json::Value;

use crate::chaos;

#[test]
fn threshold_arithmetic_includes_every_part() {
    let output = chaos("bench arithmetic --samples 3 --json", &[]);
    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    for section in ["RSA-2048", "RSA-3072"] {
        let rows = report["rows"].as_array().expect("rows").iter().filter(|row| row["section"] == section);
        let figures = Vec::from_iter(rows.filter_map(|row| row["value"].as_f64()));
        let [_, part, power, all, lanes, in_lanes] = figures[..] else { panic!("{report:#}") };
        assert!(all >= 3.0 * part && all > power && all > 1.0, "{report:#}");
        assert!(lanes >= 1.0 && in_lanes > 1.0, "{report:#}");
    }
}

#[test]
fn unused_size_is_refused() {
    let output = chaos("bench arithmetic --keys 3", &[]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("does not use --keys"), "{error}");
}
