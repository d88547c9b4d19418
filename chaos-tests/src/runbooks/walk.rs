//! What is known of the commands of a document: how each is run here, or why it is not.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::{Command, CommandFactory as _};
use serde::Deserialize;

use super::documents::{Written, commands, is_whole};

pub(super) const DOCUMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy");
/// What is known of their commands, a file for each document; the files' names give the order.
const WALKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/runbooks");

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Step {
    /// How the command begins in the document. Without it people do what `before` says, as a document asks in words.
    pub(super) command: Option<String>,
    /// Why it is not run.
    pub(super) listed: Option<String>,
    /// The machines at which it is run, with blanks between them. Default: those of the step before.
    pub(super) at: Option<String>,
    /// Texts that are something else here, and what. `{n}` is the machine's number, in scripts too.
    #[serde(default)]
    pub(super) with: Vec<[String; 2]>,
    /// What people do before it, as a shell script at the same machine.
    pub(super) before: Option<String>,
    /// What is looked at afterwards, in the same way.
    pub(super) after: Option<String>,
    /// What it must say.
    pub(super) says: Option<String>,
    /// The word at which a person presses Ctrl-C.
    pub(super) until: Option<String>,
    /// The exit code, if it is not 0.
    #[serde(default)]
    pub(super) code: i32,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct File {
    document: String,
    #[serde(default)]
    step: Vec<Step>,
}

#[derive(Debug)]
pub(super) struct Walk {
    /// Its file below `deploy`.
    pub(super) document: String,
    /// Each command with how it is run.
    pub(super) steps: Vec<(Option<Written>, Step)>,
}

/// Reads the documents and what is known of their commands.
///
/// # Errors
/// A document of which nothing is known, a command that is neither run nor listed, a step whose command is not there, or
/// a command or option that the programs do not have.
pub(super) fn read() -> anyhow::Result<Vec<Walk>> {
    let mut programs = [warifu::command(), warifu_node::command(), warifu_coordinator::Args::command()];
    programs.iter_mut().for_each(Command::build);
    let mut walks = Vec::new();
    for path in files(Path::new(WALKS), "toml")? {
        let text = std::fs::read_to_string(&path)?;
        let file: File = toml::from_str(&text).with_context(|| path.display().to_string())?;
        let text = std::fs::read_to_string(Path::new(DOCUMENTS).join(&file.document))
            .with_context(|| format!("{} is about {}", path.display(), file.document))?;
        let mut written = Vec::new();
        for one in commands(&text, &programs[0]) {
            match is_whole(&one, &programs) {
                Ok(true) => written.push(one),
                Ok(false) => {}
                Err(wrong) => bail!("deploy/{}:{one}: {wrong}", file.document),
            }
        }
        let steps = together(written, file.step).with_context(|| {
            format!("deploy/{} does not fit {}", file.document, path.file_name().unwrap_or_default().display())
        })?;
        walks.push(Walk { document: file.document, steps });
    }
    for directory in ["", "runbooks"] {
        for path in files(&Path::new(DOCUMENTS).join(directory), "md")? {
            let name = Path::new(directory).join(path.file_name().unwrap_or_default());
            let is_known = walks.iter().any(|walk| Path::new(&walk.document) == name);
            ensure!(is_known, "nothing in chaos-tests/runbooks is about deploy/{}", name.display());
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
            None => bail!("`{command}` does not stand in it any more, or not there"),
        }
    }
    match written.next() {
        Some(one) => bail!("line {one} is neither run nor listed"),
        None => Ok(both),
    }
}

/// The files of a directory with this ending, by name.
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
    fn every_command_of_the_documents_exists_and_is_run_or_listed() {
        let walks = read().expect("the documents and what is known of them");
        assert!(walks.iter().map(|walk| walk.steps.len()).sum::<usize>() > 100);
    }

    #[test]
    fn a_command_without_a_step_and_a_step_without_a_command_are_named() {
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
