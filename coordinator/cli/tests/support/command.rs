//! Programs that tests start, and how they end.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::panic::Location;
use std::path::Path;
use std::process::{Child, Command, Output};

use anyhow::{Context as _, ensure};
use serde_json::Value;
use warifu_testkit::ensure_contains;

pub(crate) const WARIFU: &str = env!("CARGO_BIN_EXE_warifu");

/// Returns `warifu` in this directory, with the words of a line as its arguments.
pub(crate) fn warifu(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(WARIFU);
    command.current_dir(directory).args(line.split_whitespace());
    command
}

/// Writes a file that only its owner can read, as the commands demand of secrets.
pub(crate) fn write_secret(path: &Path, content: impl AsRef<[u8]>) -> std::io::Result<()> {
    fs::write(path, content)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))
}

/// Fails unless the text contains each of these parts.
#[track_caller]
pub(crate) fn must_contain(text: &str, parts: &[&str]) -> anyhow::Result<()> {
    let missing = Vec::from_iter(parts.iter().filter(|part| !text.contains(**part)));
    ensure!(missing.is_empty(), "{}: no {missing:?} in: {text}", Location::caller());
    Ok(())
}

/// The exit code and output of a command.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Ended {
    pub(crate) fn of(command: &mut Command) -> anyhow::Result<Self> {
        let Output { status, stdout, stderr } = command.output()?;
        Ok(Self { code: status.code(), out: String::from_utf8(stdout)?, err: String::from_utf8(stderr)? })
    }

    /// Fails unless standard output contains `text`.
    pub(crate) fn out_has(&self, text: &str) -> anyhow::Result<()> {
        ensure_contains!(self.out, text, "standard output");
        Ok(())
    }

    /// Fails unless standard error contains `text`.
    pub(crate) fn err_has(&self, text: &str) -> anyhow::Result<()> {
        ensure_contains!(self.err, text, "standard error");
        Ok(())
    }

    /// Fails unless either of them contains `text`.
    pub(crate) fn says(&self, text: &str) -> anyhow::Result<()> {
        ensure!(self.err.contains(text) || self.out.contains(text), "no `{text}` in {}{}", self.out, self.err);
        Ok(())
    }

    /// Standard output as the one JSON value that it must be.
    pub(crate) fn json(&self) -> anyhow::Result<Value> {
        serde_json::from_str(&self.out).with_context(|| format!("not one JSON value: {}{}", self.out, self.err))
    }
}

pub(crate) trait Ends {
    /// Runs a command that must end with this exit code.
    fn ends(&mut self, code: i32) -> anyhow::Result<Ended>;
}

impl Ends for Command {
    fn ends(&mut self, code: i32) -> anyhow::Result<Ended> {
        let (ended, arguments) = (Ended::of(self)?, self.get_args());
        let Ended { code: found, out, err } = &ended;
        ensure!(*found == Some(code), "{arguments:?} ends with {found:?}, not {code}: {out}{err}");
        Ok(ended)
    }
}

/// A process that does not outlive its test, however that ends.
pub(crate) struct Guarded(pub(crate) Child);

impl Drop for Guarded {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}
