//! The book has every page, and each Japanese page keeps up with its English one.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use warifu_pages::glossary::misused;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const SUMMARY: &str = "deploy/book/SUMMARY.md";

#[test]
fn book_lists_every_page_once() {
    let summary = read(SUMMARY);
    let mut unlisted = pages();
    unlisted.remove(SUMMARY);
    for page in summary.lines().filter_map(|line| line.split_once("](../../")?.1.strip_suffix(')')) {
        assert!(unlisted.remove(page), "{SUMMARY} lists {page} twice, or that page does not exist");
    }
    assert!(unlisted.is_empty(), "{SUMMARY} lacks {unlisted:?}");
}

#[test]
fn translations_have_the_english_commands() {
    for page in translations() {
        let (japanese, english) = (Commands::of(&page), Commands::of(&page.replace(".ja.", ".")));
        for line in 0..japanese.lines.len().max(english.lines.len()) {
            assert_eq!(japanese.lines.get(line), english.lines.get(line), "{page} differs from the English page");
        }
        let differing: Vec<_> = japanese.inline.symmetric_difference(&english.inline).collect();
        assert!(differing.is_empty(), "only one of {page} and the English page has {differing:?}");
    }
}

#[test]
fn translations_use_the_glossary() {
    assert_eq!(misused("資格名簿と名簿"), Some(("名簿", "構成情報")));
    assert_eq!(misused("鍵を失効させる"), Some(("鍵を失効", "永久停止")));
    for page in translations() {
        assert_eq!(misused(&read(&page)), None, "{page}");
    }
}

#[test]
fn translations_say_that_they_are_unreviewed() {
    for page in translations() {
        assert!(read(&page).contains("AI モデルによる翻訳で、日本語を母語とする人の確認を受けていません"), "{page}");
    }
}

struct Commands {
    /// The lines of code blocks in order, without shell comments and diagrams.
    lines: Vec<String>,
    /// Inline code that is an option or has several words. A translation may reorder it.
    inline: BTreeSet<String>,
}

impl Commands {
    fn of(page: &str) -> Self {
        let text = read(page);
        let (mut code, mut inline) = (Vec::new(), BTreeSet::new());
        if has_extension(page, "txt") {
            // A Windows note indents its commands, and its table of exit codes.
            let indented = text.lines().filter_map(|line| line.strip_prefix("    "));
            code.extend(indented.filter(|line| !line.starts_with(char::is_numeric)));
        } else {
            let blocks = text.split("```").skip(1).step_by(2);
            code.extend(blocks.filter(|block| !block.starts_with("mermaid")).flat_map(str::lines));
            let spans = text.split("```").step_by(2).flat_map(|prose| prose.split('`').skip(1).step_by(2));
            let spans = spans.map(|span| span.split_whitespace().collect::<Vec<_>>().join(" "));
            inline.extend(spans.filter(|span| span.starts_with("--") || span.contains(' ')));
        }
        let lines = code.into_iter().map(|line| line.split_once("# ").map_or(line, |(command, _)| command).trim_end());
        Self { lines: lines.filter(|line| !line.is_empty()).map(str::to_owned).collect(), inline }
    }
}

fn translations() -> Vec<String> {
    let found: Vec<_> = pages().into_iter().filter(|page| page.contains(".ja.")).collect();
    assert!(!found.is_empty(), "the repository has Japanese pages");
    found
}

/// Returns the pages' paths from the repository's root. Other top-level directories hold builds and trial clusters.
fn pages() -> BTreeSet<String> {
    let mut waiting = ["", "chaos-tests/", "coordinator/", "deploy/", "node/"].map(str::to_owned).to_vec();
    let mut found = BTreeSet::new();
    while let Some(directory) = waiting.pop() {
        for entry in fs::read_dir(Path::new(REPOSITORY).join(&directory)).expect("a directory") {
            let entry = entry.expect("an entry");
            let name = entry.file_name().to_string_lossy().into_owned();
            if has_extension(&name, "md") || (name.starts_with("README.") && has_extension(&name, "txt")) {
                found.insert(format!("{directory}{name}"));
            } else if !directory.is_empty() && !name.starts_with('.') && name != "target" && entry.path().is_dir() {
                waiting.push(format!("{directory}{name}/"));
            }
        }
    }
    found
}

fn has_extension(file: &str, extension: &str) -> bool {
    Path::new(file).extension().is_some_and(|found| found == extension)
}

fn read(page: &str) -> String {
    fs::read_to_string(Path::new(REPOSITORY).join(page)).unwrap_or_else(|error| panic!("{page}: {error}"))
}
