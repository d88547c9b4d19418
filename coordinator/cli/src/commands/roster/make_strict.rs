//! `warifu roster make-strict`: ordering the conversion, and following it until it is done.

use serde::Serialize;
use warifu_client::error::chain;
use warifu_desk::Desk;
use warifu_desk::genesis::AnchorArgument;
use warifu_desk::inbox::{Inbox, InboxState, Scope};
use warifu_desk::orders::OrderError;
use warifu_desk::orders::conversion::{self, ConversionFault};
use warifu_protocol::facts::ConversionStage;
use warifu_protocol::{AnchorEntry, Name, OfficerRole, OrderCommand, Reference};

use super::order_change;
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct MakeStrictArgs {
    /// Operator who becomes an administrator, and can then only load CRLs: name the unattended key (repeatable)
    #[arg(long = "administrator", value_name = "OFFICER")]
    administrators: Vec<Name>,
    /// CA of applicants' signature certificates, as KIND:POLICY[+POLICY]:FILE (repeatable). KIND is applicant-jpki or
    /// applicant-hpki
    #[arg(long = "applicant-ca", value_name = "ANCHOR")]
    applicant_cas: Vec<AnchorArgument>,
    #[command(flatten)]
    order: OrderArgs,
}

/// The JSON output of a run that writes no order.
#[derive(Serialize)]
struct ConversionStatus {
    stage: ConversionStage,
}

pub(super) async fn run(args: MakeStrictArgs, console: Console) -> Result<(), CommandError> {
    let MakeStrictArgs { administrators, applicant_cas, order } = args;
    let applicant_cas: Result<Vec<_>, _> = applicant_cas.iter().map(AnchorArgument::read).collect();
    let applicant_cas = applicant_cas.map_err(|error| CommandError::Usage(chain(&error)))?;
    let mut desk = order.desk()?;
    let applied = desk.sites()?.applied_roster().await?;
    let stage = conversion::stage(desk.sites()?).await?;
    desk.cluster = applied.cluster().clone();
    let report = || {
        if console.is_json() {
            console.data(&ConversionStatus { stage }, String::new);
        }
    };
    if desk.cluster.is_strict() {
        advise(&desk, &administrators, &applicant_cas, console);
        if stage != ConversionStage::Done {
            report();
            return Err(OrderError::from(ConversionFault::Unfinished).into());
        }
        console.data(&ConversionStatus { stage }, || {
            "done: the cluster is strict, and stays so through a recovery".to_owned()
        });
        return Ok(());
    }
    let command = conversion::command(&applied, stage, administrators, applicant_cas).inspect_err(|_| report())?;
    if order.order_out.is_none() {
        let unordered =
            "no conversion waits in the inbox; pass `--approve-with KEY --inbox` or `--order-out FILE` to write one";
        if let Some(reason) = waiting(&desk, order.submits().then_some(&command))
            .await?
            .or_else(|| (!order.submits()).then(|| unordered.to_owned()))
        {
            report();
            return Err(CommandError::NotStrictYet(reason));
        }
    }
    order_change(console, &order, &desk, command).await?;
    console.print(
        "NOT DONE yet: once the order is applied, every site backs up; `warifu roster make-strict` says how far it is",
    );
    Ok(())
}

/// Describes the conversion that waits in the inbox, if there is one, and compares it with the one asked for.
async fn waiting(desk: &Desk, asked: Option<&OrderCommand>) -> Result<Option<String>, OrderError> {
    let mut items = Inbox::of(desk)?.list(Scope::Open).await?;
    items.retain(|item| matches!(item.state, InboxState::Waiting | InboxState::Submitting));
    let found = items.iter().find(|item| item.command().and_then(OrderCommand::conversion).is_some());
    Ok(found.map(|item| {
        let differs = asked.is_some() && asked != item.command();
        let advice = if differs { ", and DIFFERS from this one; decline it before you post another" } else { "" };
        format!("order {} is in the inbox ({}){advice}", Reference::of(item.digest), item.status())
    }))
}

/// Says what is left to do in a cluster that is strict already.
fn advise(desk: &Desk, administrators: &[Name], applicant_cas: &[AnchorEntry], console: Console) {
    let cluster = &desk.cluster;
    for id in administrators {
        if cluster.officer(id).is_none_or(|officer| officer.role != OfficerRole::Administrator) {
            console.warn(format!("{id} is no administrator; only `warifu roster put-officer` changes that now"));
        }
    }
    if !applicant_cas.iter().all(|anchor| cluster.anchors.contains(anchor)) {
        console.warn("not all of these CAs are pinned; only `warifu anchors update` changes that now");
    }
}
