//! The programs under test, which may be of another version than this one.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::process::Command;
use warifu_trial::cluster::{COORDINATOR_COMMAND, EXIT_WITH_STDIN, NODE_COMMAND};

use crate::command::WARIFU_COMMAND;

const NAMES: [&str; 3] = ["warifu", "warifu-node", "warifu-coordinator"];
/// Longer than a drain or a backup of a few keys takes.
const COMMAND_DEADLINE: Duration = Duration::from_secs(90);

/// One program that is each of the three, by the hidden command in its first argument, as `chaos` is.
#[derive(Debug, Clone)]
pub(super) struct Programs(PathBuf);

impl Programs {
    /// Takes the programs in a directory, or else this one. The script that chooses among them goes to `script`.
    pub(super) fn new(directory: Option<&Path>, script: &Path) -> anyhow::Result<Self> {
        let Some(directory) = directory else { return Ok(Self(std::env::current_exe()?)) };
        for name in NAMES {
            ensure!(directory.join(name).is_file(), "{} has no program `{name}`", directory.display());
        }
        // Through a link, so that no path has to be quoted for the shell.
        symlink(directory.canonicalize()?, script.with_extension("d"))?;
        let text = format!(
            r#"#!/bin/sh
command=$1; shift
case $command in
{NODE_COMMAND}) exec "$0.d/warifu-node" "$@" ;;
{COORDINATOR_COMMAND})
    # Only an embedded coordinator has this option.
    if [ "$1" = {EXIT_WITH_STDIN} ]; then shift; fi
    exec "$0.d/warifu-coordinator" "$@" ;;
{WARIFU_COMMAND}) exec "$0.d/warifu" "$@" ;;
esac
exit 2
"#
        );
        fs::write(script, text)?;
        fs::set_permissions(script, fs::Permissions::from_mode(0o700))?;
        Ok(Self(script.canonicalize()?))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// Runs a command in a daemon's directory, whatever its exit code.
    pub(super) async fn run(
        &self,
        directory: &Path,
        arguments: &[&str],
        environment: Vec<(OsString, OsString)>,
    ) -> anyhow::Result<Output> {
        let mut command = Command::new(&self.0);
        command.args(arguments).current_dir(directory).envs(environment).stdin(Stdio::null()).kill_on_drop(true);
        let output = tokio::time::timeout(COMMAND_DEADLINE, command.output()).await;
        Ok(output.with_context(|| format!("`{}` does not end", arguments.join(" ")))??)
    }
}

/// What a command printed, in one line.
pub(super) fn words_of(output: &Output) -> String {
    let text = String::from_utf8_lossy(&[output.stderr.as_slice(), b" ", &output.stdout].concat()).into_owned();
    Vec::from_iter(text.split_whitespace()).join(" ")
}
