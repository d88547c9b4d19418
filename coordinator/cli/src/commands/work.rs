//! `warifu work`: the desk's work list.

use serde::Serialize;
use warifu_application::ReceiptNumber;
use warifu_client::clock::now;
use warifu_desk::work::{Count, Extent, Gap, Row, Target, WorkList};
use warifu_protocol::{Name, Reference, UnixMillis};

use super::registrar::ApprovalBatchArgs;
use crate::args::{ConnectionArgs, RegistrarArgs, TrustArgs};
use crate::console::{Console, table};
use crate::error::{CommandError, Exit};

#[derive(clap::Args, Debug)]
#[command(after_help = "Exits with code 3 if the sites, the inbox or the registrar could not be read. The other rows \
    are still printed.\n\n\
    Examples:\n  \
    warifu work --connection op-1/connection.toml\n  \
    warifu work --for op-1 --all --json")]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct WorkArgs {
    #[command(subcommand)]
    action: Option<WorkAction>,

    /// List only the rows on which this officer can act
    #[arg(long = "for", value_name = "OFFICER")]
    officer: Option<Name>,

    /// List every row [default: the most urgent of each kind]
    #[arg(long)]
    all: bool,

    /// Print the result as JSON; messages go to standard error
    #[arg(long, global = true)]
    json: bool,

    #[command(flatten)]
    trust: TrustArgs,

    #[command(flatten)]
    registrar: RegistrarArgs,

    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(clap::Subcommand, Debug)]
enum WorkAction {
    /// Sign for your rows in one approval batch: applications and orders of the inbox alike
    Do(Box<ApprovalBatchArgs>),
}

#[derive(Serialize)]
struct Output {
    rows: Vec<Line>,
    /// The number of rows of the whole list, including those that are not printed.
    total: u64,
    /// `exact`, `at-most` or `at-least`.
    total_is: &'static str,
    complete: bool,
    /// The reasons why it is not complete.
    missing: Vec<String>,
}

#[derive(Serialize)]
struct Line {
    kind: &'static str,
    /// A receipt number, an inbox reference, a credential, a node, the roster or the registrar.
    reference: String,
    holder: Option<Name>,
    name: Option<String>,
    owed: String,
    details: Vec<String>,
    /// The reason why `work do` takes it only if it is named.
    #[serde(skip_serializing_if = "Option::is_none")]
    caution: Option<String>,
    by: String,
    officers: Vec<Name>,
    since: Option<UnixMillis>,
    due: Option<UnixMillis>,
    overdue: bool,
}

pub(crate) async fn run(args: WorkArgs) -> Result<Exit, CommandError> {
    let console = Console::new(args.json);
    if let Some(WorkAction::Do(approval_batch)) = &args.action {
        return Box::pin(approval_batch.run(console)).await;
    }
    let desk = args.trust.desk(&args.connection)?;
    // A mistyped name must not look like an officer without work.
    if let Some(officer) = &args.officer
        && desk.cluster.officer(officer).is_none()
        && desk.refreshed().await?.cluster.officer(officer).is_none()
    {
        return Err(CommandError::Usage(format!("the roster has no officer `{officer}`")));
    }
    let registrar = args.registrar.optional(&args.connection)?;
    let extent = if args.all { Extent::Whole } else { Extent::First };
    let list = WorkList::read(&desk, registrar.as_ref(), extent).await;
    let total = args.officer.as_ref().map_or_else(|| list.total(), |officer| list.count_for(officer));
    let WorkList { mut rows, gaps, .. } = list;
    rows.retain(|row| args.officer.as_ref().is_none_or(|officer| row.is_for(officer)));
    let output = Output {
        rows: rows.into_iter().map(Line::of).collect(),
        total: total.number(),
        total_is: match total {
            Count::Exactly(_) => "exact",
            Count::AtMost(_) => "at-most",
            Count::AtLeast(_) => "at-least",
        },
        complete: gaps.is_empty(),
        missing: gaps.iter().map(|gap| gap.text().en).collect(),
    };
    console.data(&output, || output.text(total));
    if gaps.iter().any(|gap| matches!(gap, Gap::More { .. })) {
        console.hint("pass `--all` for every row");
    }
    Ok(if gaps.iter().any(Gap::is_failure) { Exit::Unknown } else { Exit::Done })
}

impl Output {
    fn text(&self, total: Count) -> String {
        let header = ["person", "what is owed", "by whom", "by when (JST)", "reference"];
        let rows = (!self.rows.is_empty()).then(|| table(header, self.rows.iter().map(Line::cells)));
        let count = match (self.rows.len(), self.complete) {
            (shown, true) => format!("{shown} row(s)"),
            (shown, false) => format!("{shown} of {} row(s); THE LIST IS INCOMPLETE", total.text().en),
        };
        Vec::from_iter(rows.into_iter().chain([count]).chain(self.missing.iter().cloned())).join("\n")
    }
}

impl Line {
    fn of(row: Row) -> Self {
        let overdue = row.is_overdue(now());
        let (holder, name) = row.person.unzip();
        Self {
            kind: row.topic.word(),
            reference: match row.target {
                Target::Application(id) => ReceiptNumber::of(id).to_string(),
                Target::Batch(id) => Reference::of(id).to_string(),
                Target::Holder(credential, _) => credential.to_string(),
                Target::Site(node) => format!("node {node}"),
                Target::Roster => "roster".to_owned(),
                Target::Notice => "registrar".to_owned(),
            },
            holder,
            name,
            owed: row.owed.en,
            details: row.details.into_iter().map(|detail| detail.en).collect(),
            caution: row.caution.map(|caution| caution.en),
            by: row.by.text().en,
            officers: row.by.officers().iter().map(|officer| officer.id.clone()).collect(),
            since: row.since,
            due: row.due,
            overdue,
        }
    }

    fn cells(&self) -> [String; 5] {
        let person = self.name.as_ref().zip(self.holder.as_ref()).map(|(name, holder)| format!("{name} ({holder})"));
        let owed =
            Vec::from_iter([&self.owed].into_iter().chain(&self.caution).chain(&self.details).cloned()).join("; ");
        let due =
            self.due.map(warifu_report::japan_time).unwrap_or_default() + if self.overdue { " OVERDUE" } else { "" };
        [person.unwrap_or_default(), owed, self.by.clone(), due, self.reference.clone()]
    }
}
