//! The reviewer's guide matches the node's files, the guarantees and the weakenings.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The directory to which the guide's paths, and those here, are relative.
const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node");
const GUIDE: &str = "review.md";
const TOLERANCE_PERCENT: usize = 10;
/// The names of files and directories whose code no node runs.
const SKIPPED: [&str; 5] = ["tests", "tests.rs", "testkit", "examples", "target"];

#[test]
fn every_source_is_in_one_row_of_the_right_size() {
    assert!(read(GUIDE).contains(&format!("{TOLERANCE_PERCENT} %")), "{GUIDE} states another tolerance");
    let rows = table(GUIDE, "row");
    let sources = sources(Path::new(""));
    let mut owners = BTreeMap::new();
    for (index, row) in rows.iter().enumerate() {
        for path in code_spans(&row[3]) {
            assert!(sources.iter().any(|file| file.starts_with(path)), "{GUIDE} lists {path}, which has no source");
            assert!(owners.insert(path, index).is_none(), "{GUIDE} lists {path} twice");
        }
    }
    let mut sizes = vec![0; rows.len()];
    for file in &sources {
        let owner = file.ancestors().find_map(|path| owners.get(path.to_str()?));
        let owner = owner.unwrap_or_else(|| panic!("{GUIDE} has no row for {}", file.display()));
        sizes[*owner] += read(file).lines().take_while(|line| !line.ends_with("mod tests {")).count();
    }
    let mut wrong = Vec::new();
    for (row, size) in rows.iter().zip(sizes) {
        let stated: usize = row[2].replace(',', "").parse().expect("a number of lines");
        if stated.abs_diff(size) * 100 > size * TOLERANCE_PERCENT {
            wrong.push(format!("row {} has {size} lines, not {stated}", row[0]));
        }
    }
    assert!(wrong.is_empty(), "in {GUIDE}, {}", wrong.join("; "));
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

#[test]
fn each_protocol_opens_with_its_steps() {
    for row in table(GUIDE, "directory") {
        for file in &row[1..] {
            let path = format!("{}/{file}", row[0]).replace('`', "");
            assert!(read(&path).contains("\n//! 1. "), "{path} lists no steps");
        }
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

fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(Path::new(NODE).join(directory)).expect("a directory") {
        let entry = entry.expect("an entry");
        let path = directory.join(entry.file_name());
        if SKIPPED.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        if entry.path().is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

fn read(file: impl AsRef<Path>) -> String {
    let file = file.as_ref();
    fs::read_to_string(Path::new(NODE).join(file)).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}
