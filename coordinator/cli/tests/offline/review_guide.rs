//! The reviewer's guide matches the node's files, the guarantees and the weakenings.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use walkdir::{DirEntry, WalkDir};

/// The directory to which the guide's paths, and those here, are relative.
const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node");
const GUIDE: &str = "review.md";
/// The names of files and directories whose code no node runs.
const SKIPPED: [&str; 5] = ["tests", "tests.rs", "testkit", "examples", "target"];

#[test]
fn every_source_is_in_one_row() {
    let (rows, sources, mut listed) = (table(GUIDE, "row"), sources(), BTreeSet::new());
    for path in rows.iter().flat_map(|row| code_spans(&row[3])) {
        assert!(sources.iter().any(|file| file.starts_with(path)), "{GUIDE} lists {path}, which has no source");
        assert!(listed.insert(path), "{GUIDE} lists {path} twice");
    }
    for file in &sources {
        assert!(listed.iter().any(|path| file.starts_with(path)), "{GUIDE} has no row for {}", file.display());
    }
}

#[test]
fn every_guarantee_has_a_row() {
    let rows = table(GUIDE, "guarantee");
    for guarantee in table("../SECURITY.md", "guarantee") {
        let title = guarantee[0].trim_matches(['*', '.']);
        assert!(rows.iter().any(|row| row[0] == title), "{GUIDE} has no row for \"{title}\"");
    }
}

/// The tests of `mutants` check that each weakening applies, and that its tests exist.
#[test]
fn each_weakening_matches_its_guide_row() {
    for row in table(GUIDE, "guarantee") {
        let cells = row[1..].join(" ");
        let [function, file, test, name] = code_spans(&cells)[..] else {
            panic!("\"{}\" needs a function, a file, a test and a weakening", row[0]);
        };
        let source = read(file);
        let is_defined = ['(', '<'].iter().any(|next| source.contains(&format!("fn {function}{next}")));
        assert!(is_defined, "{file} has no function {function}");
        let weakening = read(format!("../chaos-tests/weakenings/{name}.toml"));
        let from_root = file.strip_prefix("../").map_or_else(|| format!("node/{file}"), str::to_owned);
        assert!(weakening.contains(&format!("file = \"{from_root}\"")), "{name} does not patch {file}");
        assert!(weakening.contains(&format!("::{test}\"")), "{name} does not name the test {test}");
    }
}

/// Returns the rows of the table whose first column has this heading.
fn table(page: &str, heading: &str) -> Vec<Vec<String>> {
    let text = read(page);
    let header = format!("| {heading} |");
    let body = text.lines().skip_while(|line| !line.starts_with(&header)).skip(2);
    let rows: Vec<Vec<String>> = body
        .take_while(|line| line.starts_with('|'))
        .map(|line| line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect())
        .collect();
    assert!(!rows.is_empty(), "{page} has no table that begins with {header}");
    rows
}

fn code_spans(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

fn sources() -> Vec<PathBuf> {
    let is_run = |entry: &DirEntry| SKIPPED.iter().all(|name| entry.file_name() != *name);
    let entries = WalkDir::new(NODE).into_iter().filter_entry(is_run).map(|entry| entry.expect("an entry"));
    let sources = entries.filter(|entry| entry.path().extension().is_some_and(|extension| extension == "rs"));
    sources.map(|entry| entry.path().strip_prefix(NODE).expect("below the root").to_owned()).collect()
}

fn read(file: impl AsRef<Path>) -> String {
    let file = file.as_ref();
    fs::read_to_string(Path::new(NODE).join(file)).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}
