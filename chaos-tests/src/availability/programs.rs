//! The programs under test, which may be of another version than this one.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::process::Command;
use warifu_trial::cluster::{COORDINATOR_COMMAND, EXIT_WITH_STDIN, NODE_COMMAND};

use crate::command::WARIFU_COMMAND;

const NAMES: [&str; 3] = ["warifu", "warifu-node", "warifu-coordinator"];
/// Longer than a drain or a backup of a few keys takes.
const COMMAND_DEADLINE: Duration = Duration::from_secs(90);

/// Returns one program that is each of the three in a directory, by the hidden command in its first argument, as `chaos`
/// is. It is written to `script`. Without a directory it is this program.
pub(super) fn combine(directory: Option<&Path>, script: &Path) -> anyhow::Result<PathBuf> {
    let Some(directory) = directory else { return Ok(std::env::current_exe()?) };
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
    Ok(script.canonicalize()?)
}

/// Runs a command to its end, whatever its exit code.
pub(super) async fn output_of(command: &mut Command) -> anyhow::Result<Output> {
    let output = tokio::time::timeout(COMMAND_DEADLINE, command.output()).await;
    Ok(output.with_context(|| format!("{:?} does not end", command.as_std()))??)
}

/// What a command printed, in one line.
pub(super) fn words_of(output: &Output) -> String {
    let text = String::from_utf8_lossy(&[output.stderr.as_slice(), b" ", &output.stdout].concat()).into_owned();
    Vec::from_iter(text.split_whitespace()).join(" ")
}
