//! Pairs each command in a document with its step, which says how to run the command or why it is skipped.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::{Command, CommandFactory as _};
use serde::Deserialize;

use super::documents::{Written, commands, is_whole};

pub(super) const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
/// Every Markdown file in these directories must have a file of steps.
const DOCUMENT_DIRECTORIES: [&str; 3] = ["deploy", "deploy/runbooks", "coordinator/ca/desk"];
/// The steps, in one file per document or excerpt. The files run in the order of their names.
const WALKS: &str = "chaos-tests/runbooks";

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Step {
    /// The start of the command in the document. A step without one only runs `before`, for an instruction in prose.
    pub(super) command: Option<String>,
    /// The reason why the command is skipped.
    pub(super) listed: Option<String>,
    /// The machines that run it, separated by spaces. Default: those of the previous step.
    pub(super) at: Option<String>,
    /// The people who each type it in their own directory, separated by spaces. It counts towards their commands, even
    /// if it is skipped. Each works at the machine of their name if there is one, and otherwise at the desk.
    pub(super) by: Option<String>,
    /// The machines that lose power before the step, separated by spaces. They keep their disks.
    #[serde(default)]
    pub(super) switch_off: String,
    /// The machines that then boot, and start their enabled units. A new name is a new machine.
    #[serde(default)]
    pub(super) switch_on: String,
    /// Placeholders and their replacements. `{n}` is the machine's number and `{by}` the person, here and in scripts.
    #[serde(default)]
    pub(super) with: Vec<[String; 2]>,
    /// A shell script that runs on the same machine before the command.
    pub(super) before: Option<String>,
    /// A shell script that runs after the command.
    pub(super) after: Option<String>,
    /// Text that the output must contain.
    pub(super) says: Option<String>,
    /// Output after which the user presses Ctrl-C.
    pub(super) until: Option<String>,
    /// The exit code, if it is not 0.
    #[serde(default)]
    pub(super) code: i32,
}

impl Step {
    /// Returns the command as somebody types it. `who` is a person or a machine.
    pub(super) fn typed(&self, written: &Written, who: &str) -> anyhow::Result<String> {
        let mut text = written.text.clone();
        for [written, meant] in &self.with {
            ensure!(text.contains(written), "the command no longer contains `{written}`");
            text = text.replace(written, &fill(meant, who));
        }
        Ok(text)
    }
}

/// Replaces `{n}` and `{by}`.
pub(super) fn fill(text: &str, who: &str) -> String {
    text.replace("{n}", who.rsplit('-').next().unwrap_or_default()).replace("{by}", who)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct File {
    document: String,
    /// True if the steps repeat only some commands of a document that has a file of its own.
    #[serde(default)]
    excerpt: bool,
    #[serde(default)]
    step: Vec<Step>,
}

#[derive(Debug)]
pub(super) struct Walk {
    /// The document's path from the repository root.
    pub(super) document: String,
    /// Each command with its step.
    pub(super) steps: Vec<(Option<Written>, Step)>,
}

/// Reads the documents and their steps.
///
/// # Errors
/// Fails if a document or command has no step, a step has no command, or a document names a subcommand or option that
/// does not exist.
pub(super) fn read(checkout: &Path) -> anyhow::Result<Vec<Walk>> {
    let mut programs = [warifu::command(), warifu_node::command(), warifu_coordinator::Args::command()];
    programs.iter_mut().for_each(Command::build);
    let mut walks = Vec::new();
    let mut covered = Vec::new();
    for path in files(&checkout.join(WALKS), "toml")? {
        let text = std::fs::read_to_string(&path)?;
        let file: File = toml::from_str(&text).with_context(|| path.display().to_string())?;
        let text = std::fs::read_to_string(checkout.join(&file.document))
            .with_context(|| format!("{} is about {}", path.display(), file.document))?;
        let mut written = Vec::new();
        for one in commands(&text, &programs[0]) {
            match is_whole(&one, &programs) {
                Ok(true) => written.push(one),
                Ok(false) => {}
                Err(wrong) => bail!("{}:{one}: {wrong}", file.document),
            }
        }
        if file.excerpt {
            let mut wanted = file.step.iter().filter_map(|step| step.command.as_deref()).peekable();
            written.retain(|one| wanted.next_if(|start| one.text.starts_with(*start)).is_some());
        } else {
            covered.push(PathBuf::from(&file.document));
        }
        let steps = together(written, file.step).with_context(|| {
            format!("{} does not match {}", file.document, path.file_name().unwrap_or_default().display())
        })?;
        walks.push(Walk { document: file.document, steps });
    }
    for directory in DOCUMENT_DIRECTORIES {
        for path in files(&checkout.join(directory), "md")? {
            let name = Path::new(directory).join(path.file_name().unwrap_or_default());
            // A test of the CLI compares a translation's commands with those of its English page.
            let is_translation = name.to_string_lossy().contains(".ja.");
            let is_known = covered.contains(&name);
            ensure!(is_known || is_translation, "chaos-tests/runbooks has no steps for {}", name.display());
        }
    }
    Ok(walks)
}

fn together(written: Vec<Written>, steps: Vec<Step>) -> anyhow::Result<Vec<(Option<Written>, Step)>> {
    let mut written = written.into_iter();
    let mut both = Vec::new();
    for step in steps {
        let Some(command) = &step.command else {
            both.push((None, step));
            continue;
        };
        match written.next() {
            Some(one) if one.text.starts_with(command) => both.push((Some(one), step)),
            Some(one) => bail!("line {one} is neither run nor listed; the next step is for `{command}`"),
            None => bail!("`{command}` does not appear at this point in the document"),
        }
    }
    match written.next() {
        Some(one) => bail!("line {one} is neither run nor listed"),
        None => Ok(both),
    }
}

/// The files of a directory with this extension, sorted by name.
fn files(directory: &Path, ending: &str) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).with_context(|| directory.display().to_string())? {
        let path = entry?.path();
        found.extend(path.extension().is_some_and(|extension| extension == ending).then_some(path));
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A command that somebody adds to a document must be run, too, or listed with the reason why not.
    #[test]
    fn every_documented_command_is_run_or_listed() {
        let walks = read(Path::new(REPOSITORY)).expect("the documents match their steps");
        assert!(walks.iter().map(|walk| walk.steps.len()).sum::<usize>() > 100);
    }

    #[test]
    fn unmatched_commands_or_steps_are_reported() {
        let written = |texts: &[&str]| {
            (1..)
                .zip(texts)
                .map(|(line, text)| Written { line, text: (*text).to_owned(), in_block: true })
                .collect::<Vec<_>>()
        };
        let steps = |texts: &[&str]| {
            texts.iter().map(|text| Step { command: Some((*text).to_owned()), ..Step::default() }).collect::<Vec<_>>()
        };
        assert_eq!(together(written(&["a b", "c"]), steps(&["a", "c"])).expect("they fit").len(), 2);
        for (commands, known, said) in
            [(&["a", "new"][..], &["a"][..], "line 2: `new` is neither"), (&["a"], &["a", "gone"], "`gone` does not")]
        {
            let error = together(written(commands), steps(known)).expect_err("they do not fit").to_string();
            assert!(error.contains(said), "{error}");
        }
    }
}
