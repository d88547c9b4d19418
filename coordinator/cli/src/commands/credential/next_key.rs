//! `warifu credential next-key`, `cancel-next-key` and `revocations`.

use warifu_client::error::ErrorKind;
use warifu_desk::batch::{BatchRequest, Holders, Status, await_ordered_keys};
use warifu_desk::directory::CredentialRef;
use warifu_desk::generation::QueueNote;
use warifu_desk::renewal::OwedRevocation;
use warifu_protocol::UnixMillis;
use warifu_threshold::Suite;

use super::batches::rsa_size;
use super::find::{KeyOrigin, SUITES};
use crate::args::{BatchArgs, ConnectionArgs, ListArgs, OrderArgs, RowsArgs, TrustArgs, start_time};
use crate::console::Console;
use crate::error::CommandError;

const SELECTIONS: [&str; 4] = ["list", "present_suite", "origin", "ends_before"];

#[derive(clap::Args, Debug)]
pub(crate) struct NextKeyArgs {
    /// One or more credential IDs or holder IDs
    #[arg(value_name = "CREDENTIAL", required_unless_present_any = SELECTIONS, conflicts_with_all = SELECTIONS)]
    credentials: Vec<CredentialRef>,
    /// Type of the next keys: rsa-2048 or rsa-3072 [default: the size that `warifu policy keys` shows, or the present
    /// key's if that is larger]
    #[arg(long)]
    suite: Option<Suite>,
    /// Select the holders whose present key is of this type
    #[arg(long, value_name = "SUITE", value_parser = SUITES, conflicts_with = "list")]
    present_suite: Option<String>,
    /// Select the holders whose present key has this origin
    #[arg(long, value_enum, conflicts_with = "list")]
    origin: Option<KeyOrigin>,
    /// Select the holders whose certificate ends before this day in Japan (2027-04-01) or within this many days (90d)
    #[arg(long, value_name = "DATE", value_parser = start_time, conflicts_with = "list")]
    ends_before: Option<UnixMillis>,
    /// Wait for the keys, and verify their proofs of origin
    #[arg(long, requires = "approve_with", conflicts_with_all = ["inbox", "dry_run", "skip_invalid"])]
    wait: bool,
    #[command(flatten)]
    list: ListArgs,
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    order: OrderArgs,
}

pub(super) async fn order(args: &NextKeyArgs, console: Console) -> Result<(), CommandError> {
    let holders = match args.list.read()? {
        Some(list) => Holders::List(list),
        None if args.credentials.is_empty() => {
            Holders::to_renew(args.present_suite.clone(), args.origin.map(Into::into), args.ends_before)
        }
        None => Holders::Named(args.credentials.clone()),
    };
    let request = BatchRequest::NextKeys { holders, size: rsa_size(args.suite)? };
    let lines = args.batch.run_for_lines(request, &args.order, console).await?;
    let count = |status| lines.iter().filter(|line| line.status == status).count();
    let desk = args.order.desk()?;
    if args.wait && count(Status::InInbox) > 0 {
        return Err(CommandError::LinesNotDone { count: count(Status::InInbox), kind: ErrorKind::Unknown });
    } else if args.wait {
        let keys = await_ordered_keys(desk.sites()?, &lines, &console).await?;
        console.print(format!("the sites have generated {keys} next key(s), and the proofs of origin are verified"));
    } else if count(Status::Done) > 0 {
        console.print("the sites generate the keys: `warifu status` shows the queue, and when it will be done");
        if let Ok(status) = desk.sites()?.client().generation().await {
            let obstacles = QueueNote::obstacles(status.as_ref(), desk.sites()?).await;
            obstacles.iter().for_each(|note| console.warn(note.to_string()));
        }
    } else {
        return Ok(());
    }
    console.print("next, export the CSRs of the generated keys: warifu credential csr --next --out DIR");
    Ok(())
}

pub(super) async fn revocations(
    rows: RowsArgs,
    trust: &TrustArgs,
    connection: &ConnectionArgs,
    console: Console,
) -> Result<(), CommandError> {
    let owed = OwedRevocation::all(&trust.sites(connection)?).await?;
    let advice = if owed.is_empty() { "" } else { "; keyCompromise voids a holder's open prescriptions" };
    rows.print_with(&owed, &owed, &format!("{} found{advice}", owed.len()), console)
}
