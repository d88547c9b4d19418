//! The command line's side of an order: options, prompts and output around the desk's plan and delivery.

use std::path::{Path, PathBuf};

use serde::Serialize;
use warifu_api::{OrderAnswer, ProblemCode};
use warifu_client::error::chain;
use warifu_client::files;
use warifu_desk::directory::CredentialRef;
use warifu_desk::orders::{Attachment, HolderLookup, OrderError, OrderFile, Review, approvals_text};
use warifu_desk::renewal::KeyNote;
use warifu_desk::{Approvers, Delivered, Desk, IfIncomplete, OrderPlan, Outcome, Request};
use warifu_protocol::limits::HOUR_MILLIS;
use warifu_protocol::{ClusterRecord, CredentialId, Name, ObjectVersion, OrderCommand, OrderId, limits};

use super::connection::ConnectionArgs;
use super::inbox::conclude;
use super::passphrase::PassphraseArgs;
use super::stop::StopArgs;
use super::trust::RosterPinArg;
use crate::console::Console;
use crate::error::{CommandError, Exit};

/// Options of every command that creates an order. The order is written to a file, or approved and submitted
/// immediately.
#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Order options")]
pub(crate) struct OrderArgs {
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    pub(crate) genesis: PathBuf,

    /// Roster file from `warifu roster export`, for a machine without a network
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    pub(crate) roster: Option<PathBuf>,

    #[command(flatten)]
    pin: RosterPinArg,

    /// Write the order to this file for officers to approve; the default is `order-<id>.json`
    #[arg(long, value_name = "FILE", conflicts_with = "approve_with")]
    pub(crate) order_out: Option<PathBuf>,

    /// Hours until the order expires
    #[arg(long, value_name = "HOURS", default_value_t = VALID_HOURS, value_parser = clap::value_parser!(u64).range(1..=VALID_HOURS_MAX))]
    pub(crate) valid_hours: u64,

    /// Current version of the object that the order changes [default: ask the sites]
    #[arg(long, value_name = "NUMBER")]
    pub(crate) object_version: Option<u64>,

    /// Approve the order with these officer key files and submit it immediately
    #[arg(long, value_name = "KEY", num_args = 1..)]
    pub(crate) approve_with: Vec<PathBuf>,

    /// With --approve-with: if approvals or consents are missing, let the order wait in the cluster's inbox. The first
    /// key posts it, and may be of a role that cannot approve it. A revocation is posted by the first key that may suspend
    #[arg(long, requires = "approve_with")]
    pub(crate) inbox: bool,

    /// With --approve-with: skip the confirmation prompt
    #[arg(long)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) passphrase: PassphraseArgs,

    #[command(flatten)]
    pub(crate) stop: StopArgs,

    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The JSON output of a command that creates an order.
#[derive(Serialize)]
struct Written {
    order: OrderId,
    file: Option<PathBuf>,
    submitted: Option<OrderAnswer>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    credentials: Vec<NewCredential>,
}

/// A credential that an order creates.
#[derive(Serialize)]
pub(super) struct NewCredential {
    holder: Name,
    credential: CredentialId,
}

impl NewCredential {
    pub(super) fn all_of(OrderFile(order, _): &OrderFile) -> Vec<Self> {
        let enrolments = order.body.command.enrolments();
        enrolments.into_iter().map(|one| Self { holder: one.holder.clone(), credential: one.credential }).collect()
    }
}

impl OrderArgs {
    /// Reads the genesis and the roster.
    pub(crate) fn desk(&self) -> Result<Desk, CommandError> {
        let mut desk = self.pin.desk(&self.genesis, self.roster.as_deref(), &self.connection)?;
        desk.order_life_millis = self.valid_hours * HOUR_MILLIS;
        desk.plans_offline = self.roster.is_some() && !self.submits();
        Ok(desk)
    }

    /// As [`Self::desk`], with the current roster. Only the inbox cannot do without a coordinator.
    pub(crate) async fn current_desk(&self) -> Result<Desk, CommandError> {
        let desk = self.desk()?;
        Ok(if self.inbox { desk.refreshed().await? } else { desk.current().await? })
    }

    /// As [`Self::run`], for one order about the credential that an argument names.
    pub(crate) async fn order_for(
        &self,
        named: &CredentialRef,
        command: impl Fn(CredentialId) -> OrderCommand,
        console: Console,
    ) -> Result<(), CommandError> {
        let (desk, request) = self.desk()?.request_about(named, command, self.version()).await?;
        self.run(&desk, request, console).await
    }

    pub(crate) fn version(&self) -> Option<ObjectVersion> {
        self.object_version.map(ObjectVersion)
    }

    /// The request for one order, with the object's version if the arguments give it.
    #[must_use]
    pub(crate) fn request(&self, command: OrderCommand) -> Request {
        Request::Order { command, version: self.version() }
    }

    /// As [`Self::run`], for one order.
    pub(crate) async fn order(&self, command: OrderCommand, console: Console) -> Result<(), CommandError> {
        let desk = if command.is_stopping() { self.desk()?.for_stop().await } else { self.current_desk().await? };
        self.run(&desk, self.request(command), console).await
    }

    /// As [`Self::run_all`], for one request.
    pub(crate) async fn run(&self, desk: &Desk, request: Request, console: Console) -> Result<(), CommandError> {
        Box::pin(self.run_all(desk, vec![request], console)).await
    }

    /// Shows the orders of some requests. Then it writes them to files, or has them approved and delivered.
    pub(crate) async fn run_all(
        &self,
        desk: &Desk,
        requests: Vec<Request>,
        console: Console,
    ) -> Result<(), CommandError> {
        let if_incomplete = self.if_incomplete(IfIncomplete::Fail);
        let plan = desk.propose(requests, (self.approve_with.len(), if_incomplete), &console).await?;
        self.show(desk, &plan, console).await?;
        if !self.submits() {
            return self.write(desk, plan.orders(), console);
        }
        if !self.inbox {
            if plan.orders().iter().any(|order| order.0.body.command.class().needs_consent()) {
                let reason = "this order needs the consent of sites before it is submitted: add --inbox, or omit \
                    --approve-with and follow the printed steps";
                return Err(CommandError::Usage(reason.to_owned()));
            }
            self.stop.check(&plan)?;
        }
        desk.sites()?;
        announce_suspension(desk, plan.orders(), console);
        console.confirm(&approval_question(plan.orders().len()), self.yes)?;
        match desk.deliver(plan, self.approvers(if_incomplete)?, self.stop.wait(), &console).await? {
            Delivered::Posted(items) => {
                if self.stop.receipts.is_some() {
                    console.warn("there are no receipts yet: get them later with `warifu officer submit --inbox REFERENCE --receipts FILE`");
                }
                conclude(&items, console)
            }
            Delivered::Submitted(plan, result) => {
                let outcomes = self.stop.conclude(&plan, result.map_err(|failure| *failure), console);
                if outcomes.as_ref().is_err_and(may_be_submitted_again) {
                    keep(&plan, console);
                }
                print_outcomes(console, plan.orders(), outcomes?);
                Ok(())
            }
        }
    }

    /// Returns what the desk does with an incomplete order. Without `--inbox`, that is `otherwise`.
    pub(super) const fn if_incomplete(&self, otherwise: IfIncomplete) -> IfIncomplete {
        if self.inbox { IfIncomplete::AskOthers } else { otherwise }
    }

    /// Opens the officers' keys.
    pub(crate) fn approvers(&self, if_incomplete: IfIncomplete) -> Result<Approvers, CommandError> {
        let keys = self.approve_with.iter().map(|path| self.passphrase.open_key(path)).collect::<Result<_, _>>()?;
        Ok(Approvers { keys, if_incomplete })
    }

    /// Shows the orders of a plan, and the holders that they affect.
    pub(crate) async fn show(&self, desk: &Desk, plan: &OrderPlan, console: Console) -> Result<(), CommandError> {
        for Review { description, holders, departures, keys, .. } in
            reviews(desk, plan.orders(), &[], !self.submits()).await?
        {
            description.iter().chain(&holders).for_each(|line| console.print(line));
            departures.iter().for_each(|text| console.warn(&text.en));
            print_key_notes(&keys, console);
        }
        Ok(())
    }

    /// Returns true if orders are approved and submitted at once.
    #[must_use]
    pub(crate) const fn submits(&self) -> bool {
        !self.approve_with.is_empty()
    }

    /// Returns true if the order may have to be submitted by a later command, which then needs its files.
    #[must_use]
    pub(crate) const fn may_wait(&self) -> bool {
        self.inbox || !self.submits()
    }

    /// Writes each order to its file. Writes nothing if any of the files exists.
    pub(super) fn write(&self, desk: &Desk, orders: &[OrderFile], console: Console) -> Result<(), CommandError> {
        let numbered = |place: usize, path: &Path| match orders.len() {
            1 => path.to_owned(),
            count => {
                let (stem, digits) = (path.file_stem().unwrap_or_default().to_string_lossy(), count.to_string().len());
                let extension =
                    path.extension().map(|extension| format!(".{}", extension.to_string_lossy())).unwrap_or_default();
                path.with_file_name(format!("{stem}-{:0digits$}{extension}", place + 1))
            }
        };
        let path = |(place, order): (usize, &OrderFile)| match &self.order_out {
            Some(path) => numbered(place, path),
            None => PathBuf::from(format!("order-{}.json", order.0.body.id)),
        };
        let paths: Vec<PathBuf> = orders.iter().enumerate().map(path).collect();
        if let Some(path) = paths.iter().find(|path| path.exists()) {
            return Err(files::exists(path).into());
        }
        for (order, path) in orders.iter().zip(&paths) {
            order.save_new(path)?;
        }
        if let Some(order) = orders.first() {
            console.print_lines(next_steps(&desk.cluster, order, &paths));
            warn_unstopped(desk, orders, console);
        }
        let written = orders.iter().zip(paths).map(|(order, path)| Written {
            order: order.0.body.id,
            file: Some(path),
            submitted: None,
            credentials: NewCredential::all_of(order),
        });
        console.data_all(&written.collect::<Vec<_>>(), orders.iter().map(|order| format!("order {}", order.0.body.id)));
        Ok(())
    }
}

/// Describes orders for an officer who may approve them next.
///
/// # Errors
/// If the sites do not sign whom the orders affect, unless `may_be_offline` and no coordinator responds.
async fn reviews(
    desk: &Desk,
    orders: &[OrderFile],
    about: &[PathBuf],
    may_be_offline: bool,
) -> Result<Vec<Review>, CommandError> {
    let mut lookup = HolderLookup::ask(desk, orders, about).await?;
    desk.agent_warning(orders).iter().for_each(|text| Console::new(false).warn(&text.en));
    match lookup.take_failure() {
        Some(error) if !(may_be_offline && error.is_offline()) => Err(error.into()),
        Some(_) | None => Ok(orders.iter().map(|order| desk.review(order, &lookup)).collect()),
    }
}

/// Tells an officer of the further order that her key may sign.
pub(crate) fn announce_suspension(desk: &Desk, orders: &[OrderFile], console: Console) {
    if orders.iter().any(|order| desk.to_suspend(order).is_some()) {
        console.print(
            "if a revocation lacks approvals after yours, it waits in the inbox, and your key SUSPENDS its credential at once",
        );
    }
}

/// Warns of revocations that wait for approvals in files.
pub(crate) fn warn_unstopped(desk: &Desk, orders: &[OrderFile], console: Console) {
    if orders.iter().any(|order| desk.to_suspend(order).is_some()) {
        console.warn("a revocation in a file stops nothing yet: if it is urgent, run `warifu credential suspend` now");
    }
}

/// Shows everything that an officer reads before the key is used. It fails as [`reviews`] does.
pub(crate) async fn print_reviews(
    desk: &Desk,
    orders: &[OrderFile],
    about: &[PathBuf],
    may_be_offline: bool,
    console: Console,
) -> Result<(), CommandError> {
    for Review { description, changes, warnings, departures, holders, keys, digest, references: _ } in
        reviews(desk, orders, about, may_be_offline).await?
    {
        description.iter().for_each(|line| console.print(line));
        if !changes.is_empty() {
            console.print("changes to the cluster, according to the local genesis and roster:");
            changes.iter().for_each(|line| console.print(format!("  {line}")));
        }
        warnings.iter().chain(departures.iter().map(|text| &text.en)).for_each(|warning| console.warn(warning));
        holders.iter().for_each(|line| console.print(line));
        print_key_notes(&keys, console);
        console.print(format!("SHA-256 of the order: {digest}"));
    }
    Ok(())
}

fn print_key_notes(notes: &[KeyNote], console: Console) {
    for note in notes {
        if note.is_warning() { console.warn(note.to_string()) } else { console.print(note.to_string()) }
    }
}

/// Prints the outcomes of orders. Names that accompany an enrolment are left out of the JSON, whose form must not
/// depend on the columns of a list.
pub(crate) fn print_outcomes(console: Console, orders: &[OrderFile], outcomes: Vec<Outcome>) {
    let texts: Vec<String> = outcomes.iter().map(applied_text).collect();
    let written = orders.iter().zip(outcomes).filter_map(|(file, Outcome { order, answer })| {
        let written = Written { order, file: None, submitted: Some(answer), credentials: NewCredential::all_of(file) };
        (!matches!(file.0.body.command, OrderCommand::RecordNames { .. })).then_some(written)
    });
    console.data_all(&written.collect::<Vec<_>>(), texts);
}

/// Reports that an order took effect, and at which log index. Nodes enforce a stop before the log has it.
#[must_use]
pub(crate) fn applied_text(Outcome { order, answer }: &Outcome) -> String {
    let place = match answer.index.or_else(|| answer.stop.as_ref()?.logged) {
        Some(index) => format!(" at index {index}"),
        None if answer.stop.is_some() => " by the nodes that gave receipts; its log entry is not confirmed".to_owned(),
        None => String::new(),
    };
    format!("order {order} was applied{place}")
}

fn may_be_submitted_again(error: &CommandError) -> bool {
    match error {
        CommandError::Order(OrderError::Api(error)) if error.is(ProblemCode::ConsentsMissing) => true,
        CommandError::Order(OrderError::RevocationNotPosted { .. }) => false,
        error => error.exit() == Exit::Unknown,
    }
}

/// Saves approved orders, so that they can be resubmitted. After an unknown outcome, new orders could apply the change
/// twice.
fn keep(plan: &OrderPlan, console: Console) {
    let option = match plan.attachment() {
        Attachment::None => "",
        Attachment::Crls(_) => " --crl FILE",
        // Their attachments exist only in this process.
        Attachment::Packets(_) | Attachment::RsaKeys { .. } => return,
    };
    let mut paths = Vec::new();
    for order in plan.orders() {
        let path = PathBuf::from(format!("order-{}.json", order.0.body.id));
        if let Err(error) = order.save_new(&path) {
            return console.print(format!("the approved order could not be saved: {}", chain(&error)));
        }
        paths.push(path.display().to_string());
    }
    console.print(format!(
        "the approved order was saved; to retry, run: warifu officer submit --order {}{option}",
        paths.join(" ")
    ));
}

/// Returns the confirmation prompt for `count` orders.
#[must_use]
pub(crate) fn approval_question(count: usize) -> String {
    if count == 1 { "Approve this order?".to_owned() } else { format!("Approve these {count} orders?") }
}

fn next_steps(cluster: &ClusterRecord, order: &OrderFile, paths: &[PathBuf]) -> String {
    let enclosed = match order.0.body.command {
        OrderCommand::UpdateCrl { .. } => " --crl FILE",
        OrderCommand::UpdateCrls { .. } => " --crl FILE|DIR",
        OrderCommand::Import { .. } => " --packets FILE",
        OrderCommand::DealKeys { .. } => " --genesis FILE --rsa-key FILE|DIR",
        _ => "",
    };
    let files = paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(" ");
    let has = if paths.len() == 1 { "it has" } else { "each has" };
    let consent = if order.0.body.command.replaces_store() || order.0.body.command.class().needs_consent() {
        format!(
            "\nthen at {} sites, each on its own node: warifu-node admin --socket SOCKET consent --order {files}",
            cluster.threshold.0
        )
    } else {
        String::new()
    };
    format!(
        "written to {files}; {has} {}\nnext: warifu officer approve --order {files} --key KEY --genesis \
         FILE{consent}\nthen: warifu officer submit --order {files}{enclosed}",
        approvals_text(cluster, order)
    )
}

/// One day, because the officers may work at different places.
const VALID_HOURS: u64 = 24;
const VALID_HOURS_MAX: u64 = limits::ORDER_MILLIS_MAX / HOUR_MILLIS;

#[cfg(test)]
mod tests {
    use warifu_api::{StopReport, StopReportState};
    use warifu_protocol::wire::Applied;
    use warifu_protocol::{StopId, StopKind, StopObject};

    use super::*;

    #[test]
    fn a_stop_without_a_log_index_is_not_reported_as_logged() {
        let stop = |logged| StopReport {
            stop: StopId::new([1; 32]),
            object: StopObject::Credential(CredentialId::new([1; 16])),
            kind: StopKind::Destroy,
            state: StopReportState::Done,
            until: None,
            needed: 0,
            liars: 0,
            receipts: Vec::new(),
            missing: Vec::new(),
            logged,
            gone: Vec::new(),
        };
        for (index, stop, end) in [
            (None, Some(stop(None)), "its log entry is not confirmed"),
            (None, Some(stop(Some(7))), "was applied at index 7"),
            (Some(8), Some(stop(None)), "was applied at index 8"),
            (None, None, "was applied"),
        ] {
            let answer = OrderAnswer { index, applied: Applied::Done, stop };
            let text = applied_text(&Outcome { order: OrderId::new([2; 16]), answer });
            assert!(text.ends_with(end), "{text}");
        }
    }
}
