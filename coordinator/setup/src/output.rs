//! The output directory. It records the hash of each generated file, so that a later run recognises an edit.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_client::files::{self, FileError, MODE_PUBLIC};
use warifu_pages::{Text, text};
use warifu_protocol::Sha256;
use warifu_protocol::canonical::sha256;

use crate::error::SetupError;

/// The record in the organiser's directory.
pub(crate) const RECORD_FILE: &str = ".warifu-setup.json";
/// The largest file that is read. It is larger than any generated file, so a file beyond it was edited.
const FILE_BYTES_MAX: usize = 8 * 1024 * 1024;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    trial: bool,
    /// The hash of the text that was last generated for each path.
    files: BTreeMap<PathBuf, Sha256>,
}

#[derive(Debug)]
pub(crate) struct Output<'a> {
    directory: &'a Path,
    record_file: PathBuf,
    record: Record,
}

/// The effect of [`Output::write`].
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// The files that were created or updated, relative to the directory.
    pub(crate) written: Vec<PathBuf>,
    pub(crate) warnings: Vec<Text>,
}

/// The state of a file, compared with the text that was last generated for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Absent,
    Unedited,
    Edited,
}

impl<'a> Output<'a> {
    /// Reads the directory's record, if it has one. Writes nothing.
    pub(crate) fn open(directory: &'a Path, record: &str, trial: bool) -> Result<Self, SetupError> {
        let file = directory.join(record);
        if !file.exists() {
            return Ok(Self { directory, record_file: file, record: Record { trial, files: BTreeMap::new() } });
        }
        let mut record: Record = files::read_json(&file, "record of generated files", FILE_BYTES_MAX)?;
        if record.trial != trial {
            let found = if record.trial { "trial" } else { "real" };
            return Err(SetupError::OtherMode { directory: directory.to_owned(), found });
        }
        // The recorded files may be removed, so they must be inside the directory.
        record.files.retain(|path, _| path.components().all(|part| matches!(part, Component::Normal(_))));
        Ok(Self { directory, record_file: file, record })
    }

    /// Returns true if an earlier run has generated this file.
    pub(crate) fn has_generated(&self, name: &str) -> bool {
        self.record.files.contains_key(Path::new(name))
    }

    /// Brings the directory up to date with these texts, and removes the files of earlier runs that are not among them.
    /// An edited file is neither replaced nor removed; a new text for it goes into `NAME.new`.
    pub(crate) fn write(mut self, texts: BTreeMap<PathBuf, String>) -> Result<Changes, FileError> {
        let mut changes = Changes::default();
        for (name, &recorded) in self.record.files.iter().filter(|(name, _)| !texts.contains_key(*name)) {
            let path = self.directory.join(name);
            if state(&path, Some(recorded))? == State::Unedited {
                files::remove(&path)?;
            }
        }
        self.record.files.retain(|name, _| texts.contains_key(name));
        for (name, text) in texts {
            self.update(name, &text, &mut changes)?;
        }
        files::update(&self.record_file, &files::json_bytes(&self.record), MODE_PUBLIC)?;
        Ok(changes)
    }

    fn update(&mut self, name: PathBuf, text: &str, changes: &mut Changes) -> Result<(), FileError> {
        let (hash, recorded) = (Sha256::new(sha256(text.as_bytes())), self.record.files.get(&name).copied());
        let (path, beside) = (self.directory.join(&name), name.with_added_extension("new"));
        let proposal = self.directory.join(&beside);
        let target = if state(&path, Some(hash))? == State::Unedited {
            None
        } else if state(&path, recorded)? != State::Edited {
            Some(name.clone())
        } else if recorded == Some(hash) && !proposal.exists() {
            None
        } else {
            let (path, shown) = (path.display(), proposal.display());
            if recorded != Some(hash) && state(&proposal, recorded)? == State::Edited {
                changes.warnings.push(text!(
                    "「{path}」と「{shown}」は編集されていて、内容が古くなっています。後者を削除して、やり直してください。",
                    "`{path}` and `{shown}` were edited and are outdated; remove the second, and run again"
                ));
                return Ok(());
            }
            changes
                .warnings
                .push(text!("「{path}」は編集されていて、内容が古くなっています。「{shown}」の内容を取り込んでから、後者を削除してください。", "`{path}` was edited and is outdated; merge `{shown}` into it, and remove that file"));
            (recorded != Some(hash)).then_some(beside)
        };
        if let Some(target) = target {
            let path = self.directory.join(&target);
            make_directory(&path.with_file_name(""))?;
            files::update(&path, text.as_bytes(), MODE_PUBLIC)?;
            changes.written.push(target);
        }
        self.record.files.insert(name, hash);
        Ok(())
    }
}

/// Creates a directory that other users may read, such as Prometheus. Key files protect themselves.
pub(crate) fn make_directory(path: &Path) -> Result<(), FileError> {
    fs::create_dir_all(path).map_err(|source| files::system("create the directory", path, source))
}

fn state(path: &Path, hash: Option<Sha256>) -> Result<State, FileError> {
    match files::read(path, "generated file", FILE_BYTES_MAX) {
        Ok(bytes) if hash == Some(Sha256::new(sha256(&bytes))) => Ok(State::Unedited),
        Ok(_) | Err(FileError::TooLarge { .. }) => Ok(State::Edited),
        Err(FileError::System { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(State::Absent),
        Err(error) => Err(error),
    }
}
