//! The commands that use an officer's key. Each shows everything, asks once, and then signs.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use serde::Serialize;
use warifu_application::{Dossier, RegistrarClient, Stage};
use warifu_client::error::ErrorKind;
use warifu_client::keys::OfficerKeyFile;
use warifu_desk::applications::{self, ApprovalBatch, LeftOut, RowState};
use warifu_desk::inbox::{Inbox, InboxState, Item};
use warifu_desk::orders::runs_by_itself;
use warifu_protocol::{Note, OfficerEntry, Sha256};

use super::{Place, view};
use crate::args::{PassphraseArgs, RosterPinArg};
use crate::console::Console;
use crate::error::CommandError;
use crate::hardening::harden_for_keys;

#[derive(clap::Args, Debug)]
pub(crate) struct OfficerArgs {
    /// Officer key file
    #[arg(long, value_name = "KEY")]
    approve_with: PathBuf,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    #[command(flatten)]
    pin: RosterPinArg,
    /// Show what would be signed, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    pub(super) yes: bool,
    #[command(flatten)]
    passphrase: PassphraseArgs,
    #[command(flatten)]
    at: Place,
}

/// The JSON output.
#[derive(Default, Serialize)]
struct Outcome {
    /// The applications that were decided.
    decided: Vec<Sha256>,
    /// The orders that were signed.
    orders: Vec<Item>,
    /// The applications that wait for somebody else.
    waiting: Vec<String>,
    /// The applications that have failed a fresh check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_out: Vec<Sha256>,
    /// The refusals that are unfinished.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unfinished: Vec<String>,
}

/// Three days, so that an order waits in the inbox over a weekend.
const ORDER_LIFE_MILLIS: u64 = 72 * 60 * 60 * 1000;

impl OfficerArgs {
    /// Accepts the named applications, or else all that passed every check.
    pub(super) async fn accept(
        &self,
        ids: &[String],
        checked: Option<&Note>,
        limit: Option<NonZeroUsize>,
        console: Console,
    ) -> Result<(), CommandError> {
        let (inbox, registrar, officer) = self.open().await?;
        let approval_batch = if ids.is_empty() {
            let page = registrar.all(&[Stage::Review]).await?;
            page.warnings().for_each(|warning| console.warn(warning.en));
            let count = page.applications.len();
            let approval_batch = match limit {
                Some(limit) => ApprovalBatch::accept_some(inbox, registrar, page.applications, limit, &officer).await?,
                None => ApprovalBatch::accept_passed(inbox, registrar, page.applications, &officer).await?,
            };
            if let doubtful @ 1.. =
                count - approval_batch.decided().len() - approval_batch.left_out().len() - approval_batch.later()
            {
                console.warn(format!(
                    "{doubtful} application(s) need a person and are left out; see `warifu registrar list`"
                ));
            }
            approval_batch
        } else {
            let dossiers = named(&registrar, ids).await?;
            ApprovalBatch::accept(inbox, registrar, dossiers, checked, &officer).await?
        };
        self.show_and_sign(approval_batch, &officer, "ACCEPT", console).await
    }

    pub(super) async fn refuse(&self, ids: &[String], reason: &Note, console: Console) -> Result<(), CommandError> {
        let (inbox, registrar, officer) = self.open().await?;
        let dossiers = named(&registrar, ids).await?;
        let approval_batch = ApprovalBatch::refuse(inbox, registrar, dossiers, reason, &officer).await?;
        self.show_and_sign(approval_batch, &officer, "REFUSE", console).await
    }

    pub(super) async fn resume(
        &self,
        ids: &[String],
        limit: Option<NonZeroUsize>,
        console: Console,
    ) -> Result<(), CommandError> {
        let (inbox, registrar, officer) = self.open().await?;
        let named = named(&registrar, ids).await?;
        for dossier in named.iter().filter(|dossier| !Stage::DECIDED.contains(&dossier.status.stage)) {
            console.warn(format!("application {}: {}", dossier.short_id(), dossier.status.text().en));
        }
        let only: Vec<Sha256> = named.iter().map(Dossier::id).collect();
        let approval_batch = match limit {
            Some(limit) => ApprovalBatch::resume_some(inbox, registrar, limit, &officer, &console).await?,
            None => ApprovalBatch::resume(inbox, registrar, &only, &officer, &console).await?,
        };
        self.show_and_sign(approval_batch, &officer, "", console).await
    }

    async fn open(&self) -> Result<(Inbox, RegistrarClient, OfficerEntry), CommandError> {
        let registrar = self.at.client()?;
        let (inbox, officer) = self.open_inbox().await?;
        Ok((inbox, registrar, officer))
    }

    pub(super) async fn open_inbox(&self) -> Result<(Inbox, OfficerEntry), CommandError> {
        let mut desk = self.pin.desk(&self.genesis, None, &self.at.connection)?;
        let officer = OfficerKeyFile::read(&self.approve_with)?.officer;
        desk.order_life_millis = ORDER_LIFE_MILLIS;
        Ok((Inbox::open(&desk).await?, officer))
    }

    pub(super) fn optional_registrar(&self) -> Result<Option<RegistrarClient>, CommandError> {
        self.at.registrar.optional(&self.at.connection)
    }

    /// Asks the officer, who must have been shown the approval batch, and runs it with her key.
    pub(super) async fn sign(
        &self,
        approval_batch: ApprovalBatch,
        officer: &OfficerEntry,
        console: Console,
    ) -> Result<applications::Outcome, CommandError> {
        let question = format!(
            "Sign {} decision(s) and {} order(s)?",
            approval_batch.decided().len(),
            approval_batch.orders().len()
        );
        console.confirm(&question, self.yes)?;
        if approval_batch.may_deal(officer) {
            harden_for_keys()?;
        }
        Ok(approval_batch.run(&self.passphrase.open_key(&self.approve_with)?, &console).await?)
    }

    async fn show_and_sign(
        &self,
        approval_batch: ApprovalBatch,
        officer: &OfficerEntry,
        verb: &str,
        console: Console,
    ) -> Result<(), CommandError> {
        let (decided, orders, known) =
            (approval_batch.decided().to_vec(), approval_batch.orders(), approval_batch.left_out().len());
        let waiting = Vec::from_iter(approval_batch.waiting().into_iter().map(|line| line.en));
        print_grounds(&approval_batch, verb, console);
        orders
            .iter()
            .flat_map(|order| warifu_core::describe::order(&order.0.body))
            .for_each(|line| console.print(line));
        approval_batch.left_out().iter().for_each(|one| console.warn(&one.text.en));
        waiting.iter().for_each(|line| console.print(line));
        let ids = |all: &[LeftOut]| all.iter().map(|one| one.id).collect();
        let mut outcome = Outcome { waiting, left_out: ids(approval_batch.left_out()), ..Outcome::default() };
        if approval_batch.is_empty() || self.dry_run {
            let text = match (self.dry_run, outcome.waiting.len()) {
                (true, _) => "dry run: nothing was signed".to_owned(),
                (false, 0) => "nothing waits for this officer".to_owned(),
                (false, count) => {
                    format!("nothing waits for this officer; {count} application(s) wait for the reasons above")
                }
            };
            console.data(&outcome, || text);
            return check_none(approval_batch.left_out());
        }
        let done = self.sign(approval_batch, officer, console).await?;
        (outcome.decided, outcome.orders, outcome.left_out) = (done.decided, done.items, ids(&done.left_out));
        outcome.unfinished = done.unfinished.into_iter().map(|line| line.en).collect();
        console.data(&outcome, || format!("{}\n{}", view::results(&done.rows), summary(&outcome)));
        let has_unfinished_row = done.rows.iter().any(|row| row.state <= RowState::Unfinished);
        done.left_out
            .iter()
            .skip(known)
            .map(|one| &one.text.en)
            .chain(outcome.unfinished.iter().filter(|_| has_unfinished_row))
            .for_each(|line| console.warn(line));
        check_none(&done.left_out)?;
        if !decided.is_empty() && !outcome.unfinished.is_empty() {
            return Err(CommandError::RefusalsUnfinished { count: outcome.unfinished.len() });
        }
        let has_failed = |item: &&Item| {
            matches!(item.state, InboxState::Blocked { .. } | InboxState::Outdated { .. })
                && !runs_by_itself(&item.state)
        };
        match outcome.orders.iter().filter(has_failed).count() {
            0 => Ok(()),
            count => Err(CommandError::NotApplied { count }),
        }
    }
}

/// Prints all that the officer signs apart from orders, and why.
pub(super) fn print_grounds(approval_batch: &ApprovalBatch, verb: &str, console: Console) {
    let decided = approval_batch.decided();
    if !decided.is_empty() {
        console.print_lines(format!("{verb} {} application(s):\n{}", decided.len(), view::list(decided)));
    }
    let doubtful = decided.iter().filter(|dossier| !dossier.doubts.is_empty());
    doubtful.filter_map(view::both_people).for_each(|table| console.print_lines(table));
    approval_batch.grounds().iter().for_each(|line| console.print(&line.en));
    approval_batch.declined().for_each(|item| console.print(format!("DECLINE: {}", item.title)));
}

fn check_none(left_out: &[LeftOut]) -> Result<(), CommandError> {
    let kind = left_out.iter().map(|one| one.kind).min_by_key(|kind| *kind == ErrorKind::Unknown);
    kind.map_or(Ok(()), |kind| Err(CommandError::LeftOut { count: left_out.len(), kind }))
}

async fn named(registrar: &RegistrarClient, ids: &[String]) -> Result<Vec<Dossier>, CommandError> {
    let mut found = BTreeMap::new();
    for id in ids {
        let dossier = registrar.dossier(id).await?;
        found.insert((dossier.status.received_at, dossier.id()), dossier);
    }
    Ok(found.into_values().collect())
}

/// Counts the orders by kind and state.
fn summary(Outcome { decided, orders, .. }: &Outcome) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for item in orders {
        let status = if matches!(item.state, InboxState::Done { .. }) { "done".to_owned() } else { item.status() };
        *counts.entry((item.kind.as_str(), status)).or_default() += 1;
    }
    let mut lines: Vec<String> =
        counts.iter().map(|((kind, status), count)| format!("{count} x {kind}: {status}")).collect();
    if !decided.is_empty() {
        lines.insert(0, format!("{} decision(s) recorded", decided.len()));
    }
    lines.push(
        "`warifu registrar list` shows what is left, and `warifu registrar continue` does an officer's next part"
            .to_owned(),
    );
    lines.join("\n")
}
