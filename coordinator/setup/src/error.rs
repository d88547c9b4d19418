//! The errors of a set-up. All but a failure to write occur before anything is written.

use std::path::PathBuf;

use warifu_client::files::FileError;
use warifu_desk::genesis::FoundingError;

/// A set-up cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The set-up file is not TOML.
    #[error("`{}`, line {line}: {problem}; correct this line", file.display())]
    Syntax { file: PathBuf, line: usize, problem: String },
    /// A value of the set-up file is missing, unknown or contradictory.
    #[error("`{}`, field `{field}`: {problem}; {remedy}", file.display())]
    Field {
        file: PathBuf,
        /// The field's dotted path, such as `sites.3.address`.
        field: String,
        problem: String,
        remedy: String,
    },
    /// A public entry is unreadable, or is not the one that the set-up file expects.
    #[error("the entry `{}` is refused: {problem}; {remedy}", file.display())]
    Entry { file: PathBuf, problem: String, remedy: String },
    /// The set-up file or an entry differs from the genesis that was written earlier.
    #[error(
        "`{}` differs from the set-up file or the entries in `{field}`. If no node has been founded with it, remove it \
         and run again; every officer must then sign the new one. Otherwise undo the change, and make it by order: see \
         runbooks/{}.md",
        file.display(),
        if *field == "strict" { "upgrade" } else { "change-roster" }
    )]
    GenesisDiffers { file: PathBuf, field: &'static str },
    #[error(transparent)]
    Genesis(#[from] FoundingError),
    /// A trial and a real set-up would share a directory.
    #[error("`{}` holds a {found} set-up, and trial keys must not mix with real ones; choose another directory", directory.display())]
    OtherMode { directory: PathBuf, found: &'static str },
}
