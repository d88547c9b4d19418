//! A tool's progress and outcome.

use std::fmt;
use std::io::Write as _;

use serde::Serialize;

/// The commit that the working directory stands at, if git says so.
pub fn commit() -> String {
    let output = std::process::Command::new("git").args(["rev-parse", "HEAD"]).output();
    output
        .ok()
        .filter(|output| output.status.success())
        .map_or_else(|| "unknown".to_owned(), |output| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// What came of a run, for people by its text.
pub trait Outcome: Serialize + fmt::Display {
    /// Whether what the program holds to be true was so.
    fn passes(&self) -> bool;
}

/// The name under which a program tells how far it is, on standard error.
#[derive(Debug, Clone, Copy, Default)]
pub struct Progress(pub &'static str);

impl Progress {
    pub fn tell(self, what: &str) -> anyhow::Result<()> {
        Ok(writeln!(std::io::stderr().lock(), "{}: {what}", self.0)?)
    }
}
