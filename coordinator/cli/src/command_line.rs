//! The command line of `warifu`.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser};
use warifu_client::error::chain;
use warifu_core::printable;

use crate::args::ConnectionArgs;
use crate::commands::card::{self, CardCommand};
use crate::commands::completions::{self, CompletionsArgs};
use crate::commands::credential::{self, CredentialCommand};
use crate::commands::crl::{self, CrlCommand};
use crate::commands::facility::{self, FacilityCommand};
use crate::commands::genesis::{self, GenesisCommand};
use crate::commands::officer::{self, OfficerCommand};
use crate::commands::receipts::{self, ReceiptsCommand};
use crate::commands::roster::{self, AnchorsCommand, PolicyCommand, RosterCommand};
use crate::commands::session::{self, SessionCommand};
use crate::commands::status;
use crate::commands::terminal::{self, TerminalCommand};
use crate::commands::trial_ca::{self, TrialCaCommand};
use crate::commands::verify::{self, VerifyArgs};
use crate::console::{Console, unwritten};
use crate::error::{CommandError, Exit};
use crate::hints::Hint as _;

/// Threshold remote signing of e-prescriptions for the Japanese health-care PKI.
///
/// Exit codes: 0 done, 1 refused or invalid, 2 wrong usage, 3 the cluster cannot be reached or the outcome is unknown.
#[derive(Parser, Debug)]
#[command(name = "warifu", version, arg_required_else_help = true)]
#[command(after_help = "Begin with:\n  warifu quickstart")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// Try the whole story on this machine: a cluster, a prescription, a dispensing, an outage
    #[cfg(feature = "embedded")]
    Quickstart(Box<crate::quickstart::QuickstartArgs>),
    /// Found a cluster
    Genesis(Group<GenesisCommand>),
    /// Keys of officers, and what they do with orders
    Officer(Group<OfficerCommand>),
    /// Holders' credentials
    Credential(Group<CredentialCommand>),
    /// Nodes, coordinators and officers
    Roster(Group<RosterCommand>),
    /// The policy
    Policy(Group<PolicyCommand>),
    /// The pinned CAs
    Anchors(Group<AnchorsCommand>),
    /// Clinics and pharmacies
    Facility(Group<FacilityCommand>),
    /// Certificate revocation lists
    Crl(Group<CrlCommand>),
    /// Holders' sessions, as officers see them
    Session(Group<SessionCommand>),
    /// Cards
    Card(Group<CardCommand>),
    /// The clinic's or pharmacy's machine
    Terminal(Group<TerminalCommand>),
    /// Verify the signatures of a prescription or dispensing; needs no cluster
    Verify(VerifyArgs),
    /// Receipts of what was stopped
    Receipts(Group<ReceiptsCommand>),
    /// How the cluster is; exit code 3 when it cannot sign
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// CAs for TRIALS only
    TrialCa(Group<TrialCaCommand>),
    /// What a shell needs to complete commands and options
    Completions(CompletionsArgs),
    /// The node daemon's own code, for quickstart
    #[cfg(feature = "embedded")]
    #[command(name = warifu_trial::cluster::NODE_COMMAND, hide = true, disable_help_flag = true)]
    Node(Daemon),
    /// The coordinator daemon's own code, for quickstart
    #[cfg(feature = "embedded")]
    #[command(name = warifu_trial::cluster::COORDINATOR_COMMAND, hide = true, disable_help_flag = true)]
    Coordinator(Daemon),
}

/// Commands of one subject.
#[derive(clap::Args, Debug)]
struct Group<C: clap::Subcommand> {
    /// Print data as JSON; texts for people go to standard error
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: C,
}

/// Arguments for a daemon, as its own program takes them.
#[cfg(feature = "embedded")]
#[derive(clap::Args, Debug)]
struct Daemon {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// The command line of `warifu`, for what describes or checks it.
#[must_use]
pub fn command() -> clap::Command {
    Arguments::command()
}

/// Runs `warifu` with these arguments, the program's name first.
pub fn run_main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let arguments = match Arguments::try_parse_from(arguments) {
        Ok(arguments) => arguments,
        Err(error) => {
            // A closed terminal cannot be told.
            let _ = if error.use_stderr() {
                // It quotes the argument, which may be a file's name.
                write!(std::io::stderr(), "{}", printable::lines(&error.to_string()))
            } else {
                error.print()
            };
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(Exit::Usage as u8));
        }
    };
    let exit = match arguments.command {
        #[cfg(feature = "embedded")]
        Command::Node(daemon) => warifu_node::run_main(std::iter::once("warifu-node".into()).chain(daemon.arguments)),
        #[cfg(feature = "embedded")]
        Command::Coordinator(daemon) => crate::commands::coordinator::run(daemon.arguments),
        Command::Verify(args) => verify::run(&args).unwrap_or_else(|error| fail(&format!("{error:#}"), Exit::Refused)),
        command => match run_command(command) {
            Ok(exit) => match unwritten() {
                // Whatever was asked is done.
                Some(error) if exit == Exit::Done => {
                    fail(&format!("what came of it could not be written: {error}"), Exit::Unknown)
                }
                _ => exit.into(),
            },
            Err(error) => {
                let exit = fail(&chain(&error), error.exit());
                error.hint().into_iter().for_each(|hint| Console::new(false).hint(hint));
                exit
            }
        },
    };
    warifu_client::card::unload_modules();
    exit
}

fn run_command(command: Command) -> Result<Exit, CommandError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(CommandError::Runtime)?;
    runtime.block_on(async {
        match command {
            #[cfg(feature = "embedded")]
            Command::Quickstart(args) => {
                let succeeded = crate::quickstart::run(*args).await?;
                return Ok(if succeeded { Exit::Done } else { Exit::Refused });
            }
            Command::Genesis(group) => genesis::run(group.command, Console::new(group.json))?,
            Command::Officer(group) => officer::run(group.command, Console::new(group.json)).await?,
            Command::Credential(group) => credential::run(group.command, Console::new(group.json)).await?,
            Command::Roster(group) => roster::run(group.command, Console::new(group.json)).await?,
            Command::Policy(group) => roster::run_policy(group.command, Console::new(group.json)).await?,
            Command::Anchors(group) => roster::run_anchors(group.command, Console::new(group.json)).await?,
            Command::Facility(group) => facility::run(group.command, Console::new(group.json)).await?,
            Command::Crl(group) => crl::run(group.command, Console::new(group.json)).await?,
            Command::Session(group) => session::run(group.command, Console::new(group.json)).await?,
            Command::Card(group) => card::run(group.command, Console::new(group.json))?,
            Command::Terminal(group) => terminal::run(group.command, Console::new(group.json)).await?,
            Command::Completions(args) => completions::run(&args, self::command()),
            Command::TrialCa(group) => trial_ca::run(group.command, Console::new(group.json))?,
            Command::Status { json, connection } => {
                let able = status::run(&connection, Console::new(json)).await?;
                status::warn_of_reserve(&connection.client()?, Console::new(json)).await;
                return Ok(if able { Exit::Done } else { Exit::Unknown });
            }
            Command::Receipts(group) => {
                let proved = receipts::run(group.command, Console::new(group.json)).await?;
                return Ok(if proved { Exit::Done } else { Exit::Refused });
            }
            Command::Verify(_) => unreachable!("handled without a runtime"),
            #[cfg(feature = "embedded")]
            Command::Node(_) | Command::Coordinator(_) => unreachable!("daemons have a runtime of their own"),
        }
        Ok(Exit::Done)
    })
}

fn fail(text: &str, exit: Exit) -> ExitCode {
    Console::new(false).complain(text);
    exit.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Arguments::command().debug_assert();
    }
}
