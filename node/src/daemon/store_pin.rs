//! Where a new store gets its roster pin, if the settings have none.
//!
//! A converted cluster keeps its legacy genesis, so only a pin tells an empty store of the conversion, and of replacements
//! that had no consent.

use std::io::{BufRead, IsTerminal as _, Write};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use warifu_protocol::{Genesis, NodeId, Sha256, text};

use crate::base::durable;
use crate::disk::config::NodeSection;
use crate::services::journal::journalled_chain;

/// The pin's file in the data directory.
const FILE: &str = "roster-pin.txt";

const NO_PIN: &str = "warning: the new store has no roster pin but the genesis; before the first start, set `roster_pin` \
    in [node] to what t other sites print with `admin roster-pin`";

// The options of `init --replace`.
#[derive(clap::Args, Debug)]
pub(crate) struct PinSource {
    /// Take the new store's roster pin from this site's journal. A strict genesis needs no pin; with any other, the
    /// command asks for one at a terminal.
    #[arg(long, value_name = "DIR", requires = "replace")]
    journal: Option<PathBuf>,
    /// Give the new store the pin that t sites print alike with `admin roster-pin`.
    #[arg(long, value_name = "SHA256", requires = "replace", conflicts_with = "journal")]
    roster_pin: Option<Sha256>,
    #[arg(long, hide = true)]
    no_roster_pin: bool,
}

impl PinSource {
    /// Finds the pin, and tells the administrator the result.
    pub(crate) fn resolve(&self, genesis: &Genesis, node: NodeId) -> anyhow::Result<Option<Sha256>> {
        anyhow::ensure!(
            !self.no_roster_pin,
            "--no-roster-pin was removed: pass --journal, or --roster-pin with what t sites print with `admin roster-pin`"
        );
        let mut out = std::io::stderr();
        let mut pin = match &self.journal {
            Some(directory) => Some(
                journalled_chain(directory, node, genesis)
                    .context("cannot take the roster pin from the journal; if that is lost, pass --roster-pin instead")?
                    .hash(),
            ),
            None => self.roster_pin,
        };
        let is_needed = !genesis.body().is_strict();
        if pin.is_none() && is_needed && std::io::stdin().is_terminal() && out.is_terminal() {
            pin = Some(ask(std::io::stdin().lock(), &mut out)?);
        }
        match pin {
            Some(pin) => writeln!(out, "the new store's roster pin is {pin}")?,
            None if is_needed => writeln!(out, "{NO_PIN}")?,
            None => {}
        }
        Ok(pin)
    }
}

fn ask(mut input: impl BufRead, mut out: impl Write) -> anyhow::Result<Sha256> {
    write!(out, "Roster pin that t other sites print with `admin roster-pin`: ")?;
    out.flush()?;
    let mut answer = String::new();
    input.read_line(&mut answer)?;
    answer
        .trim()
        .parse()
        .context("a roster pin has 64 hexadecimal digits; nothing was created, so run the command again")
}

/// Keeps the pin with a new store, in the place of any that an earlier attempt has left.
pub(crate) fn write(data: &Path, pin: Option<Sha256>) -> anyhow::Result<()> {
    let path = data.join(FILE);
    match pin {
        Some(pin) => durable::write(&path, format!("{pin}\n").as_bytes()),
        None => durable::remove(&path),
    }
}

/// Returns the configured pin, or else the one that the store was created with.
pub(crate) fn read(node: &NodeSection) -> anyhow::Result<Option<Sha256>> {
    let path = node.data.join(FILE);
    if node.roster_pin.is_some() || !path.exists() {
        return Ok(node.roster_pin);
    }
    let unreadable = || format!("cannot read the pin in {}; set `roster_pin` to what t sites print", path.display());
    text::read_file(&path).with_context(unreadable)?.trim().parse::<Sha256>().map(Some).with_context(unreadable)
}

/// Returns the journal's pin for a new store that was given none. A journal that fails keeps no node from starting.
pub(crate) fn from_journal(node: &NodeSection, genesis: &Genesis) -> Option<Sha256> {
    let chain = journalled_chain(node.journal.as_ref()?, node.id, genesis)
        .inspect_err(|error| tracing::warn!("the journal gives this new store no roster pin: {error:#}"))
        .ok()?;
    Some(chain.hash())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_takes_only_a_pin() {
        let answer = |typed: &str| ask(typed.as_bytes(), std::io::sink()).ok();
        let pin = Sha256::new([0xab; 32]);
        assert_eq!(answer(&format!(" {pin}\r\n")), Some(pin));
        assert_eq!(["", "none\n", "abab\n"].map(answer), [None; 3]);
    }
}
