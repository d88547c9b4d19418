//! What became of the machine with a site's old store, if the site consents to a plan on another one.
//!
//! No marker reaches that machine's disk. The site's statement goes into the audit log of its new store.

use std::io::{BufRead, IsTerminal as _, Write};
use std::path::PathBuf;

use anyhow::Context as _;
use clap::ValueEnum;
use warifu_core::identity::NodeIdentity;
use warifu_core::recovery::RecoveryPlan;
use warifu_protocol::{AuditEvent, OrderCommand, RosterChain};

use super::site::Site;
use crate::base::durable;
use crate::disk::keys::load_identity_key;
use crate::disk::local::LocalStore;

const WARNING: &str = "warning: this site's old store is not here, and what became of its machine is unknown. If it \
    still runs, or starts with a copy of its journal, it can help to sign with revoked keys: find it and erase it.";

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OldMachine {
    /// Its data disk is destroyed or erased.
    Destroyed,
    /// It is switched off or unplugged, and cannot come back by itself.
    Disconnected,
    /// It may still run, or start again.
    Unknown,
}

impl OldMachine {
    const fn name(self) -> &'static str {
        match self {
            Self::Destroyed => "destroyed",
            Self::Disconnected => "disconnected",
            Self::Unknown => "unknown",
        }
    }

    fn ask(mut input: impl BufRead, mut out: impl Write) -> anyhow::Result<Self> {
        write!(
            out,
            "This site's old store is not here. What became of its machine? [destroyed/disconnected/unknown] "
        )?;
        out.flush()?;
        let mut answer = String::new();
        input.read_line(&mut answer)?;
        let fate = Self::from_str(answer.trim(), true).ok();
        fate.context("not consented: answer `destroyed`, `disconnected` or `unknown`")
    }
}

impl Site {
    /// Keeps the site's statement for `recover apply`. A script that makes none has said `unknown`.
    pub(super) fn note_old_machine(
        &self,
        plan: &RecoveryPlan,
        stated: Option<OldMachine>,
        yes: bool,
    ) -> anyhow::Result<()> {
        let mut out = std::io::stderr();
        let note = self.old_machine_note(plan)?;
        let fate = match stated {
            Some(fate) => fate,
            None if self.has_old_store(plan)? || note.exists() => return Ok(()),
            None if yes || !std::io::stdin().is_terminal() || !out.is_terminal() => OldMachine::Unknown,
            None => OldMachine::ask(std::io::stdin().lock(), &mut out)?,
        };
        if fate == OldMachine::Unknown {
            let hint = if stated.is_none() { " If you know its fate, state it with --old-machine." } else { "" };
            writeln!(out, "{WARNING}{hint}")?;
        }
        durable::write(&note, fate.name().as_bytes())
    }

    /// Writes the statement, if there is one, into the new audit log.
    pub(super) fn audit_old_machine(
        &self,
        plan: &RecoveryPlan,
        chain: &RosterChain,
        local: &LocalStore,
    ) -> anyhow::Result<()> {
        let note = self.old_machine_note(plan)?;
        if !note.exists() {
            return Ok(());
        }
        let fate = std::io::read_to_string(durable::open(&note)?)?;
        let is_own = |command: &OrderCommand| matches!(command, OrderCommand::ReplaceStore { node, .. } if node.id == self.config.node.id);
        let replacement = chain.orders().iter().rfind(|order| is_own(&order.body.command));
        let body = &replacement.expect("a plan replaces every store").body;
        let kind = format!("{} (old machine: {fate})", body.command.kind());
        let event = AuditEvent::Consented { order: body.id, digest: body.digest(), kind };
        Ok(futures::executor::block_on(local.record_event(event))?)
    }

    fn has_old_store(&self, plan: &RecoveryPlan) -> anyhow::Result<bool> {
        let old = self.old_entry(plan)?;
        let key = load_identity_key(&self.config.node.keys);
        let identity = key.map(|key| NodeIdentity::new(old.id, self.genesis.cluster(), key));
        Ok(self.config.local_store().exists() && identity.is_ok_and(|identity| identity.public_key() == old.identity))
    }

    fn old_machine_note(&self, plan: &RecoveryPlan) -> anyhow::Result<PathBuf> {
        Ok(self.staging(self.old_entry(plan)?).join(format!("old-machine-{}", plan.digest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_on_the_old_machine_has_no_default() {
        let answer = |typed: &str| OldMachine::ask(typed.as_bytes(), std::io::sink()).ok();
        assert_eq!(answer(" Destroyed\r\n"), Some(OldMachine::Destroyed));
        assert_eq!(["", "\n", "y\n"].map(answer), [None; 3]);
    }
}
