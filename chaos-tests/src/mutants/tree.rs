//! The copy of the workspace that is weakened.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};

use super::weakening::{Weakening, read_unsettled, workspace};
use crate::commands::must_run;

/// Where the copy and what is built of it are, in the workspace.
const PLACE: &str = "target/mutants";

/// A copy of the workspace with every weakening in it, each behind its switch.
pub(super) struct Tree {
    pub(super) root: PathBuf,
    pub(super) target: PathBuf,
}

impl Tree {
    /// Brings the copy up to date. What did not change is not written, so that only what did is compiled.
    pub(super) fn weakened(weakenings: &[Weakening]) -> anyhow::Result<Self> {
        let place = workspace().join(PLACE);
        let (root, target) = (place.join("tree"), place.join("build"));
        let weakened = changed_sources(weakenings)?;
        let files = sources()?;
        for file in &files {
            let bytes = match weakened.get(file) {
                Some(text) => text.clone().into_bytes(),
                None => fs::read(workspace().join(file)).with_context(|| format!("cannot read {}", file.display()))?,
            };
            let copy = root.join(file);
            if fs::read(&copy).ok().is_none_or(|before| before != bytes) {
                fs::create_dir_all(copy.parent().context("a file is in a directory")?)?;
                fs::write(&copy, bytes)?;
                fs::set_permissions(&copy, fs::metadata(workspace().join(file))?.permissions())?;
            }
        }
        remove_others(&root, &root, &files)?;
        Ok(Self { root, target })
    }
}

fn changed_sources(weakenings: &[Weakening]) -> anyhow::Result<BTreeMap<PathBuf, String>> {
    weaken(&[weakenings, &[read_unsettled()?]].concat(), |file| Ok(fs::read_to_string(workspace().join(file))?))
}

/// The files that git knows, and new ones that it does not ignore.
fn sources() -> anyhow::Result<BTreeSet<PathBuf>> {
    let mut git = Command::new("git");
    let names = must_run(git.args(["ls-files", "-co", "--exclude-standard", "-z"]).current_dir(workspace()))?;
    let there = |file: &PathBuf| workspace().join(file).is_file();
    Ok(names.split_terminator('\0').map(PathBuf::from).filter(there).collect())
}

/// A file that is gone from the workspace could still be compiled.
fn remove_others(root: &Path, directory: &Path, files: &BTreeSet<PathBuf>) -> anyhow::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_others(root, &path, files)?;
        } else if !files.contains(path.strip_prefix(root)?) {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// A piece of a file that changes.
struct Piece<'a> {
    range: Range<usize>,
    /// What comes into its place.
    source: String,
    weakening: &'a str,
}

/// The changed files with all weakenings in them.
pub(super) fn weaken(
    weakenings: &[Weakening],
    read: impl Fn(&Path) -> anyhow::Result<String>,
) -> anyhow::Result<BTreeMap<PathBuf, String>> {
    let mut files: BTreeMap<&Path, (String, Vec<Piece<'_>>)> = BTreeMap::new();
    for weakening in weakenings {
        for change in &weakening.changes {
            let file = change.file.as_path();
            if !files.contains_key(file) {
                let text = read(file).with_context(|| format!("{}: cannot read {}", weakening.name, file.display()))?;
                files.insert(file, (text, Vec::new()));
            }
            let (text, pieces) = files.get_mut(file).context("it was just put in")?;
            let found: Vec<usize> = text.match_indices(change.find.as_str()).map(|(place, _)| place).collect();
            let [place] = found[..] else {
                bail!(
                    "{}: the quoted code occurs {} times in {}, but must occur once:\n{}",
                    weakening.name,
                    found.len(),
                    file.display(),
                    change.find
                );
            };
            let range = place..place + change.find.len();
            pieces.push(Piece { range, source: change.source(&weakening.name), weakening: &weakening.name });
        }
    }
    let mut weakened = BTreeMap::new();
    for (file, (mut text, mut pieces)) in files {
        pieces.sort_by_key(|piece| piece.range.start);
        for [first, second] in pieces.array_windows() {
            let (one, other, file) = (first.weakening, second.weakening, file.display());
            ensure!(first.range.end <= second.range.start, "{one} and {other} change the same piece of {file}");
        }
        for piece in pieces.into_iter().rev() {
            text.replace_range(piece.range, &piece.source);
        }
        weakened.insert(file.to_owned(), text);
    }
    Ok(weakened)
}

#[cfg(test)]
mod tests {
    use super::super::weakening::{Change, read_all};
    use super::*;

    #[test]
    fn every_piece_that_a_weakening_changes_stands_in_the_source_once() {
        let all = read_all().expect("weakenings");
        let weakened = changed_sources(&all).expect("each piece is there once");
        assert!(weakened.len() > 20, "{} files", weakened.len());
    }

    fn weakening(name: &str, find: &str) -> Weakening {
        let change =
            Change { file: "guard.rs".into(), find: find.to_owned(), replace: "if bad && !WEAKENED {".to_owned() };
        Weakening { name: name.to_owned(), about: String::new(), tests: Vec::new(), seeds: None, changes: vec![change] }
    }

    #[test]
    fn a_piece_that_is_gone_there_twice_or_changed_twice_is_named() {
        let source = "if bad { refuse() }\nif worse { refuse() }\n";
        let weaken =
            |weakenings: &[Weakening]| weaken(weakenings, |_| Ok(source.to_owned())).map_err(|error| error.to_string());
        let changed = weaken(&[weakening("one", "if bad {")]).expect("it is there once");
        let text = &changed[Path::new("guard.rs")];
        assert!(
            text.starts_with("if bad && !std::convert::identity({ static ON")
                && text.ends_with("refuse() }\nif worse { refuse() }\n"),
            "{text}"
        );
        for (find, times) in [("if good {", 0), ("refuse()", 2)] {
            let error = weaken(&[weakening("one", find)]).expect_err(find);
            assert!(error.starts_with(&format!("one: the quoted code occurs {times} times in guard.rs")), "{error}");
        }
        let both = weaken(&[weakening("one", "if bad {"), weakening("two", "bad { refuse() }")]);
        assert!(both.expect_err("the same piece").contains("one and two change the same piece"));
    }
}
