//! The commands about next keys and revocations that the registrar passes to the CA.

use std::path::PathBuf;

use warifu_application::{REVOCATION_BYTES_MAX, RegistrarClient, Revocation, SignedRevocation};
use warifu_client::files;
use warifu_desk::batch::{BatchRequest, Report};

use crate::args::{BatchArgs, OrderArgs, RegistrarArgs, RosterPinArg};
use crate::console::{Console, table};
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct InstallArgs {
    #[command(flatten)]
    batch: BatchArgs,
    #[command(flatten)]
    registrar: RegistrarArgs,
    #[command(flatten)]
    order: OrderArgs,
}

#[derive(clap::Args, Debug)]
pub(crate) struct CheckArgs {
    /// File from the registrar's `revoke_command`
    #[arg(value_name = "FILE")]
    order: PathBuf,
    /// Certificates of the CA that is to revoke
    #[arg(long, value_name = "FILE")]
    issuer: PathBuf,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,
    /// Roster file from `warifu roster export`, which counts if the order's roster is older
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,
    #[command(flatten)]
    pin: RosterPinArg,
}

pub(super) async fn list(registrar: &RegistrarClient, console: Console) -> Result<(), CommandError> {
    let requests = registrar.all_ca_requests().await?;
    let rows = requests
        .iter()
        .map(|one| [one.holder.to_string(), one.name.clone(), warifu_report::japan_time(one.since), one.text().en]);
    console.data(&requests, || match requests.is_empty() {
        true => "no open requests".to_owned(),
        false => table(["holder", "name", "since (JST)", "state"], rows),
    });
    Ok(())
}

pub(super) async fn install(args: &InstallArgs, console: Console) -> Result<(), CommandError> {
    let requests = args.registrar.client(&args.order.connection)?.all_ca_requests().await?;
    let Some(request) = BatchRequest::issued(&requests) else {
        console.data(&Report::of(Vec::new()), || "the registrar has no certificate to install".to_owned());
        return Ok(());
    };
    args.batch.run(request, &args.order, console).await
}

pub(super) fn check(args: &CheckArgs, console: Console) -> Result<(), CommandError> {
    let trust = args.pin.trust(&args.genesis, args.roster.as_deref())?;
    let issuers = Vec::from_iter(files::read_certificates(&args.issuer)?.iter().map(|ca| ca.subject().to_string()));
    let signed: SignedRevocation = files::read_json(&args.order, "revocation", REVOCATION_BYTES_MAX)?;
    let revocation = signed.check(&trust, &issuers)?;
    let Revocation { serial, reason, .. } = revocation;
    console.data(revocation, || format!("{serial} {}", reason.word()));
    Ok(())
}
