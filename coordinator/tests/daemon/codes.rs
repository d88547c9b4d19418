//! The error reference lists every problem code that the coordinator itself returns.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::path::Path;

use regex::Regex;

fn sources(directory: &Path, found: &mut String) {
    for entry in std::fs::read_dir(directory).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            sources(&entry.path(), found);
        } else {
            found.push_str(&std::fs::read_to_string(entry.path()).unwrap());
        }
    }
}

#[test]
fn the_guide_says_what_to_do_after_each_code() {
    let mut text = String::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut text);
    let made = Regex::new(r#"Problem::new\(\s*[0-9a-z_.()]+,\s*"([a-z-]+)""#).unwrap();
    let codes: BTreeSet<&str> = made.captures_iter(&text).map(|found| found.get(1).unwrap().as_str()).collect();
    assert!(codes.len() > 20, "{codes:?}");
    let guide = include_str!("../../api/errors.md");
    let missing: Vec<&&str> = codes.iter().filter(|code| !guide.contains(&format!("`{code}`"))).collect();
    assert!(missing.is_empty(), "{missing:?}");
}
