//! `warifu console`: the desk in a browser.

use std::path::PathBuf;

use warifu_client::interrupt::interrupted;
use warifu_console::{ConsoleConfig, start};
use warifu_protocol::limits;
use warifu_protocol::limits::HOUR_MILLIS;

use crate::args::{ConnectionArgs, RegistrarArgs, RosterPinArg};
use crate::console::Console;
use crate::error::CommandError;
use crate::invitations::invite_on_enter;

#[derive(clap::Args, Debug)]
#[command(after_help = "Run it on your own machine. It prints an address on 127.0.0.1 that works once; press Enter \
    for a new one. The pages ask for your passphrase whenever your key signs.\n\n\
    Example:\n  \
    warifu console --connection op-1/connection.toml")]
pub(crate) struct ConsoleArgs {
    /// Officer's key file
    #[arg(long, value_name = "FILE")]
    officer: PathBuf,

    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,

    /// Roster file from `warifu roster export`; later changes are fetched and verified
    #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
    roster: Option<PathBuf>,

    #[command(flatten)]
    pin: RosterPinArg,

    /// Port on 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,

    /// Hours until a new order expires
    #[arg(long, value_name = "HOURS", default_value_t = VALID_HOURS, value_parser = clap::value_parser!(u64).range(1..=limits::ORDER_MILLIS_MAX / HOUR_MILLIS))]
    valid_hours: u64,

    #[command(flatten)]
    registrar: RegistrarArgs,

    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Serves the console until the process is interrupted.
pub(crate) async fn run(args: ConsoleArgs, console: Console) -> Result<(), CommandError> {
    let mut desk = args.pin.desk(&args.genesis, args.roster.as_deref(), &args.connection)?;
    desk.order_life_millis = args.valid_hours * HOUR_MILLIS;
    let registrar = args.registrar.optional(&args.connection)?;
    // The console may be asked to deal holders' keys, and is hardened from its start. Only a dealing fails without that.
    crate::hardening::obstacle();
    let consoles =
        [start(ConsoleConfig { port: args.port.unwrap_or(0), desk, officer_key: args.officer, registrar }).await?];
    tokio::select! {
        () = invite_on_enter(&consoles, console) => {}
        () = interrupted() => {}
    }
    if consoles[0].is_busy() {
        console.warn("waiting for the work in progress; press Ctrl-C again to abandon it");
        tokio::select! {
            () = consoles[0].finish() => {}
            () = interrupted() => {}
        }
    }
    Ok(())
}

/// Three days, so that an order waits in the inbox over a weekend.
const VALID_HOURS: u64 = 72;
