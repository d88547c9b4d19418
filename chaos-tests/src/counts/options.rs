//! The command line of `counts`.

use std::fmt;
use std::path::PathBuf;

use clap::{Parser, ValueEnum};

use crate::command::ClusterOptions;

/// Count the instructions, flushes and bytes of operations, and compare them with the stored figures.
///
/// The exit code is 1 if a figure has grown by more than 5 %, is not stored, or was not measured. It needs valgrind
/// and a C compiler.
#[derive(Debug, Clone, Parser)]
#[command(name = "counts", version)]
#[command(after_help = "Examples:\n  chaos counts\n  chaos counts --only login --profiles /var/tmp/profiles")]
pub(crate) struct Options {
    /// Count and compare only these operations.
    #[arg(long, value_delimiter = ',', value_name = "OPERATION")]
    only: Vec<Operation>,
    /// The file of the stored figures.
    #[arg(long, value_name = "FILE", default_value = "chaos-tests/counts.toml")]
    pub(super) figures: PathBuf,
    /// Store the figures of the operations that were counted.
    #[arg(long)]
    pub(super) update: bool,
    /// Keep callgrind's profiles in this directory. A file's name ends with the number of operations in it.
    #[arg(long, value_name = "DIR")]
    pub(super) profiles: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Operation {
    Idle,
    Login,
    Ed25519,
    Ed25519Batch,
    Rsa,
    Candidates,
}

impl Options {
    pub(super) fn wants(&self, operation: Operation) -> bool {
        if self.only.is_empty() {
            operation != Operation::Candidates || self.cluster.program.is_none()
        } else {
            self.only.contains(&operation)
        }
    }

    /// Returns the names of the operations that are not counted.
    pub(super) fn left_out(&self) -> Vec<String> {
        let all = Operation::value_variants().iter();
        all.filter(|operation| !self.wants(**operation)).map(Operation::to_string).collect()
    }

    pub(super) fn wants_daemons(&self) -> bool {
        self.only != [Operation::Candidates]
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}
