//! The arguments of `warifu sandbox`, and its course from start to stop.

use std::path::PathBuf;
use std::pin::pin;
use std::time::{Duration, Instant};

use warifu_client::interrupt::interrupted;
use warifu_trial::cluster::{LocalCluster, rounded};

use super::directory::{CLUSTER, Directory};
use super::error::SandboxError;
use super::first_start;
use super::services::Services;
use super::settings::Addresses;
use super::summary::Summary;
use crate::console::Console;

/// The start fails if the daemons of a killed sandbox have not exited after this time.
const VACATE_DEADLINE: Duration = Duration::from_secs(30);

#[derive(clap::Args, Debug)]
#[command(
    after_help = "Starts a trial cluster, an agent each for a clinic and a pharmacy, and a gateway for both, and \
    logs a doctor and a pharmacist in. It runs until Ctrl-C. The next start has the same addresses, tokens and keys.\n\n\
    Examples:\n  \
    warifu sandbox\n  \
    warifu sandbox --dir /tmp/sandbox --free-ports --json"
)]
pub(crate) struct SandboxArgs {
    /// Directory of an earlier sandbox, or a new or empty one
    #[arg(long, value_name = "DIR", default_value = "warifu-sandbox")]
    dir: PathBuf,
    /// Give a new sandbox any free ports [default: 18750 to 18753, as in the guides]
    #[arg(long)]
    free_ports: bool,
    /// Print the addresses and files as JSON, once the sandbox is ready
    #[arg(long)]
    json: bool,
}

/// Runs the sandbox until it is interrupted.
pub(crate) async fn run(args: SandboxArgs) -> Result<(), SandboxError> {
    let (console, began) = (Console::new(args.json), Instant::now());
    let mut interrupt = pin!(interrupted());
    let directory = Directory::lock(&args.dir)?;
    let is_first = directory.needs_first_start();
    Console::spin(Some(if is_first { "creating the sandbox" } else { "starting the sandbox" }));
    let started = tokio::select! {
        started = Box::pin(start(&directory, is_first, args.free_ports)) => started,
        () = &mut interrupt => Err(SandboxError::Interrupted),
    };
    Console::spin(None);
    let mut services = started?;
    let serve = async {
        services.log_in(console).await?;
        let summary = Summary::new(&services, &directory, is_first, rounded(began.elapsed()));
        console.data(&summary, || summary.text());
        services.keep_up(&directory, console).await
    };
    let outcome = tokio::select! {
        outcome = Box::pin(serve) => outcome,
        () = interrupt => Ok(()),
    };
    services.stop().await;
    outcome
}

async fn start(directory: &Directory, is_first: bool, free_ports: bool) -> Result<Services, SandboxError> {
    let (program, home) = (std::env::current_exe().map_err(SandboxError::Program)?, directory.join(CLUSTER));
    LocalCluster::wait_vacated(&home, VACATE_DEADLINE).await?;
    if is_first {
        let addresses = if free_ports { Addresses::free() } else { Addresses::usual() }?;
        return Services::start(first_start::create(directory, &program, addresses).await?, directory).await;
    }
    let restart = async { Services::start(LocalCluster::reopen(&home, &program)?, directory).await };
    restart.await.map_err(|error| SandboxError::Restart { path: directory.path.clone(), source: Box::new(error) })
}
