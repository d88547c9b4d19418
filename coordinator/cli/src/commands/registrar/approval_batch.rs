//! `warifu work do`: one approval batch for an officer's rows of the work list.

use serde::Serialize;
use warifu_application::ReceiptNumber;
use warifu_client::error::ErrorKind;
use warifu_desk::applications::{ApprovalBatch, Choice, Row, RowState};
use warifu_desk::inbox::{Inbox, Item, Scope, is_whole_batch};
use warifu_desk::work::{Extent, Gap, Target, WorkList};
use warifu_protocol::{Name, Reference, Sha256};

use super::decide::{OfficerArgs, print_grounds};
use super::view;
use crate::args::{announce_suspension, print_reviews};
use crate::console::Console;
use crate::error::{CommandError, Exit};

#[derive(clap::Args, Debug)]
#[command(
    after_help = "It shows all that your key will sign, asks once, and prints the result of each row. It waits for \
    no key or certificate, and is safe to repeat. A row that has a doubt, pins a CA, changes the cluster or destroys a key \
    is taken only if you name it.\n\n\
    Exits with code 1 if a row has failed or is unfinished, and with 3 if a result or a part of the list is unknown.\n\n\
    Examples:\n  \
    warifu work do --approve-with op-1.key\n  \
    warifu work do 6871-9476-73570 --approve-with op-1.key"
)]
pub(crate) struct ApprovalBatchArgs {
    /// Receipt numbers and inbox references from `warifu work` [default: all rows that need only your signature]
    #[arg(value_name = "ROW")]
    rows: Vec<String>,
    #[command(flatten)]
    officer: OfficerArgs,
}

#[derive(Serialize)]
struct Output<'a> {
    rows: Vec<Line<'a>>,
    /// The reasons why rows may be missing.
    missing: Vec<String>,
}

#[derive(Serialize)]
struct Line<'a> {
    id: Sha256,
    reference: &'a str,
    name: Option<&'a str>,
    result: RowState,
    details: Vec<String>,
}

impl<'a> Line<'a> {
    fn of(row: &'a Row) -> Self {
        Self {
            id: row.id,
            reference: &row.reference,
            name: row.name.as_deref(),
            result: row.state,
            details: view::result_details(row),
        }
    }
}

impl ApprovalBatchArgs {
    pub(crate) async fn run(&self, console: Console) -> Result<Exit, CommandError> {
        let registrar = self.officer.optional_registrar()?;
        let (inbox, officer) = self.officer.open_inbox().await?;
        let items = inbox.list(Scope::Open).await?;
        let mut list = WorkList::default();
        let stops = self.named_stops(&items);
        if stops.is_none() {
            let is_chosen = |item: &Item| {
                self.rows.is_empty() || self.rows.iter().any(|text| is_named(Target::Batch(item.batch), text))
            };
            let has_stop = items.iter().any(|item| item.is_stop_for(&officer) && is_chosen(item));
            let client = registrar.as_ref();
            list = WorkList::read(inbox.desk(), client, Extent::Signatures { has_stop }).await;
        }
        let missing = Vec::from_iter(list.gaps.iter().map(|gap| gap.text().en));
        missing.iter().for_each(|line| console.warn(line));
        let unnamed =
            list.rows.iter().filter(|row| row.is_ready && row.is_for(&officer.id) && row.caution.is_some()).count();
        if self.rows.is_empty() && unnamed > 0 {
            console.warn(format!("{unnamed} of your rows are left out until you name them: `warifu work` says why"));
        }
        let is_whole = list.gaps.iter().all(|gap| *gap == Gap::NoRegistrar);
        let choice = stops.map_or_else(|| self.choose(&list, &officer.id, is_whole), Ok)?;
        let approval_batch = ApprovalBatch::of_rows(inbox.clone(), registrar, &choice, &officer).await?;
        if !approval_batch.is_empty() {
            show(&inbox, &approval_batch, console).await?;
        }
        let rows = if approval_batch.is_empty() || self.officer.dry_run {
            approval_batch.rows()
        } else {
            if self.officer.yes {
                self.check_unread(&approval_batch)?;
            }
            self.officer.sign(approval_batch, &officer, console).await?.rows
        };
        console.data(&Output { rows: rows.iter().map(Line::of).collect(), missing }, || {
            if rows.is_empty() { "no row was found that you can sign now".to_owned() } else { view::results(&rows) }
        });
        let is_known = is_whole && rows.iter().all(|row| row.state != RowState::Unknown);
        let kind = if is_known { ErrorKind::Refused } else { ErrorKind::Unknown };
        match rows.iter().filter(|row| row.state < RowState::Signed).count() {
            0 => Ok(if is_whole { Exit::Done } else { Exit::Unknown }),
            count => Err(CommandError::RowsNotDone { count, kind }),
        }
    }

    /// Returns the named rows if they are all stops, for which the list need not be read.
    fn named_stops(&self, items: &[Item]) -> Option<Choice> {
        let batch = |text: &String| match only_named(items.iter().map(|item| Target::Batch(item.batch)), text) {
            Some(Target::Batch(id)) => Some(id),
            _ => None,
        };
        let choice = Choice { batches: self.rows.iter().map(batch).collect::<Option<_>>()?, ..Choice::default() };
        (!self.rows.is_empty() && choice.has_only_stops(items)).then_some(choice)
    }

    fn choose(&self, list: &WorkList, officer: &Name, is_whole: bool) -> Result<Choice, CommandError> {
        let own = list.rows.iter().filter(|row| self.rows.is_empty() && row.is_routine_for(officer));
        let mut targets = Vec::from_iter(own.map(|row| row.target));
        for text in &self.rows {
            let first = only_named(list.rows.iter().map(|row| row.target), text);
            let kind = if is_whole { ErrorKind::Usage } else { ErrorKind::Unknown };
            targets.push(first.ok_or_else(|| CommandError::NoSuchRow { text: text.clone(), kind })?);
        }
        let mut choice = Choice::default();
        for target in targets {
            match target {
                Target::Application(id) => choice.applications.extend([id]),
                Target::Batch(id) => choice.batches.extend([id]),
                Target::Holder(..) | Target::Site(_) | Target::Roster | Target::Notice => {}
            }
        }
        Ok(choice)
    }

    /// Any officer can post any order. So `--yes` approves a batch only by a reference that commits to all its orders.
    fn check_unread(&self, approval_batch: &ApprovalBatch) -> Result<(), CommandError> {
        for batch in approval_batch.approved() {
            let reference = Reference::of(batch[0].batch);
            if self.rows.is_empty() || !is_whole_batch(batch) {
                return Err(CommandError::Usage(format!(
                    "--yes approves batch {reference} only if you name it and the inbox shows it whole: omit --yes, and read each order"
                )));
            }
        }
        Ok(())
    }
}

fn only_named(targets: impl Iterator<Item = Target>, text: &str) -> Option<Target> {
    let mut found = targets.filter(|target| is_named(*target, text));
    found.next().filter(|first| found.all(|other| other == *first))
}

fn is_named(target: Target, text: &str) -> bool {
    match target {
        Target::Application(id) => ReceiptNumber::parse(text) == Some(ReceiptNumber::of(id)) || id.to_string() == text,
        Target::Batch(id) => text.parse::<Reference>().is_ok_and(|reference| reference.matches(id)),
        Target::Holder(..) | Target::Site(_) | Target::Roster | Target::Notice => false,
    }
}

async fn show(inbox: &Inbox, approval_batch: &ApprovalBatch, console: Console) -> Result<(), CommandError> {
    print_grounds(approval_batch, "ACCEPT", console);
    let orders = approval_batch.orders();
    announce_suspension(inbox.desk(), &orders, console);
    print_reviews(inbox.desk(), &orders, &[], false, console).await?;
    for batch in approval_batch.approved().filter(|batch| !is_whole_batch(batch)) {
        console.warn(format!("these are not exactly the orders of {}: read each one", Reference::of(batch[0].batch)));
    }
    for site in approval_batch.approved().flatten().flat_map(|item| &item.objections) {
        console.warn(format!("node {} does not consent: {}", site.node, site.reason));
    }
    for row in approval_batch.rows() {
        row.notes.iter().for_each(|note| console.print(format!("{}: {}", row.reference, note.en)));
    }
    Ok(())
}
