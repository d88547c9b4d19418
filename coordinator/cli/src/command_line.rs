//! The command line of `warifu`.

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser};
use warifu_client::error::chain;
use warifu_protocol::printable;

use crate::args::{ConnectionArgs, TrustArgs};
use crate::commands::anchors::{self, AnchorsCommand};
use crate::commands::apply::{self, ApplyArgs};
use crate::commands::audit::{self, AuditCommand};
use crate::commands::card::{self, CardCommand};
use crate::commands::client::{self, ClientCommand};
use crate::commands::completions::{self, CompletionsArgs};
use crate::commands::console::{self, ConsoleArgs};
use crate::commands::credential::{self, CredentialCommand};
use crate::commands::crl::{self, CrlCommand};
use crate::commands::facility::{self, FacilityCommand};
use crate::commands::genesis::{self, GenesisCommand};
use crate::commands::manual::{self, ManualArgs};
use crate::commands::officer::{self, OfficerCommand};
use crate::commands::policy::{self, PolicyCommand};
use crate::commands::receipts::{self, ReceiptsCommand};
use crate::commands::recover::{self, RecoverCommand};
use crate::commands::registrar::{self, RegistrarCommand};
use crate::commands::roster::{self, RosterCommand};
use crate::commands::session::{self, SessionCommand};
use crate::commands::status;
use crate::commands::support_bundle::{self, SupportBundleArgs};
use crate::commands::terminal::{self, TerminalCommand};
use crate::commands::trial_ca::{self, TrialCaCommand};
use crate::commands::verify::{self, VerifyArgs};
use crate::commands::work::{self, WorkArgs};
use crate::connection_file;
use crate::console::{Console, output_error};
use crate::error::{CommandError, Exit};
use crate::help::group_commands;
use crate::hints::Hint as _;
use crate::removed;

/// Threshold remote signing of e-prescriptions for HPKI, Japan's health-care PKI
#[derive(Parser, Debug)]
#[command(name = "warifu", version, arg_required_else_help = true)]
#[command(after_help = "Commands that change the cluster create an order: a file that officers sign with `warifu \
    officer approve` and send with `warifu officer submit`. Pass --approve-with to do all three steps at once.\n\n\
    Exit codes:\n  \
    0  Success\n  \
    1  The request was refused or is invalid\n  \
    2  Usage error\n  \
    3  The cluster is unreachable, or the outcome is unknown\n\n\
    To try Warifu on this machine, run:\n  \
    warifu quickstart")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

// `defer` makes a start build the options of one command, and not of all. A doc comment on those options would then
// replace the command's own in its help, so they have plain comments.
#[derive(clap::Subcommand, Debug)]
#[command(defer = true)]
enum Command {
    /// Run a trial cluster on this machine, sign documents and simulate an outage
    #[cfg(feature = "embedded")]
    Quickstart(Box<crate::quickstart::QuickstartArgs>),
    /// Run a trial clinic and pharmacy to develop software against
    #[cfg(feature = "embedded")]
    Sandbox(crate::sandbox::SandboxArgs),
    /// Turn one set-up file into a cluster's configuration files, checklists and genesis
    #[cfg(feature = "embedded")]
    Setup(Box<crate::commands::setup::SetupArgs>),
    /// Work as an officer in a browser: search, approve and run batches
    Console(Box<ConsoleArgs>),
    /// List what is owed to whom, by whom and by when
    Work(Box<WorkArgs>),
    /// Sign and check the genesis file that founds a cluster
    Genesis(Group<GenesisCommand>),
    /// Manage officer keys, and approve and submit orders
    Officer(Group<OfficerCommand>),
    /// Manage holders' signing keys, certificates and cards
    Credential(Group<CredentialCommand>),
    /// Apply for a credential with a My Number Card or an HPKI card
    Apply(Box<ApplyArgs>),
    /// Run the registrar, and decide holders' applications
    Registrar(Group<RegistrarCommand>),
    /// Manage the cluster's nodes, coordinators and officers
    #[command(after_help = "A roster change needs the approval of two security officers and the consent of t sites, \
        where t is the signing threshold.")]
    Roster(Group<RosterCommand>),
    /// Show or change the cluster policy
    #[command(after_help = "A policy change needs the approval of two security officers and the consent of t sites, \
        where t is the signing threshold.")]
    Policy(Group<PolicyCommand>),
    /// Change the pinned CAs (trust anchors) and their sources of status
    #[command(
        after_help = "A change of the pinned CAs needs the approval of two security officers and the consent of \
        t sites, where t is the signing threshold."
    )]
    Anchors(Group<AnchorsCommand>),
    /// Enrol clinics and pharmacies
    Facility(Group<FacilityCommand>),
    /// Admit and remove platforms, portals and desks
    Client(Group<ClientCommand>),
    /// Upload, fetch and list certificate revocation lists (CRLs)
    Crl(Group<CrlCommand>),
    /// List and close holders' sessions as an officer
    Session(Group<SessionCommand>),
    /// Inspect smart cards and create trial cards
    Card(Group<CardCommand>),
    /// Log in, sign and run the agent at a clinic or pharmacy
    Terminal(Group<TerminalCommand>),
    /// Run the gateway, which signs for hospitals and cloud EHRs
    #[cfg(feature = "embedded")]
    #[command(subcommand)]
    Gateway(crate::commands::gateway::GatewayCommand),
    /// Verify the signatures of a prescription or dispensing record
    Verify(Box<VerifyArgs>),
    /// Verify and update the nodes' receipts for an order that stops signing
    Receipts(Group<ReceiptsCommand>),
    /// Recover the cluster from the sites' backups, or drill that
    Recover(Group<RecoverCommand>),
    /// Search the audit logs, prove signatures and report to an assessor
    Audit(Group<AuditCommand>),
    /// Show the health of the cluster
    #[command(after_help = "Asks every listed coordinator, compares their rosters, clocks and signers, and names the \
        runbook for each finding. Exits with code 3 if the cluster cannot sign through any of them.\n\n\
        Examples:\n  \
        warifu status --connection connection.toml\n  \
        warifu status --api https://coordinator:8443 --ca ca.pem --cert operations.pem \\\n    \
        --key operations.key")]
    Status {
        /// Print the status as JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        trust: TrustArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Collect status, metrics, settings and recent logs for an engineer, without secrets or names
    #[command(
        after_help = "With connection options, the bundle also has the cluster's status. Exits with code 3 if it was \
        written, but lacks a part; its `summary.json` says which.\n\n\
        Example:\n  \
        warifu support-bundle --config /etc/warifu/node.toml --out bundle.zip"
    )]
    SupportBundle(Box<SupportBundleArgs>),
    /// Create trial CAs and issue certificates and CRLs (NOT for production)
    TrialCa(Group<TrialCaCommand>),
    /// Generate shell completions
    Completions(CompletionsArgs),
    /// Generate manual pages
    Manual(ManualArgs),
    /// Run the embedded node daemon (used by quickstart)
    #[cfg(feature = "embedded")]
    #[command(name = warifu_trial::cluster::NODE_COMMAND, hide = true, disable_help_flag = true)]
    Node(Daemon),
    /// Run the embedded coordinator daemon (used by quickstart)
    #[cfg(feature = "embedded")]
    #[command(name = warifu_trial::cluster::COORDINATOR_COMMAND, hide = true, disable_help_flag = true)]
    Coordinator(Daemon),
}

// The subcommands of one noun.
#[derive(clap::Args, Debug)]
struct Group<C: clap::Subcommand> {
    /// Print the result as JSON; messages go to standard error
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: C,
}

/// Arguments that are passed unchanged to an embedded daemon.
#[cfg(feature = "embedded")]
#[derive(clap::Args, Debug)]
struct Daemon {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Returns the definition of the command line, for completions and tests. A command gets its options when it is built.
#[must_use]
pub fn command() -> clap::Command {
    group_commands(Arguments::command().arg(connection_file::option()))
}

/// Runs `warifu`. The first argument is the program name.
pub fn run_main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let variable = std::env::var_os(connection_file::VARIABLE);
    let arguments = match connection_file::complete(arguments.into_iter().collect(), variable) {
        Ok(arguments) => arguments,
        Err(error) => {
            let exit = fail(&chain(&error), Exit::Usage);
            Console::new(false)
                .hint("`--connection` or WARIFU_CONNECTION must name a connection.toml, as `warifu setup` writes it");
            return exit;
        }
    };
    let parsed = command().try_get_matches_from(&arguments).and_then(|mut matches| {
        Arguments::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command()))
    });
    let arguments = match parsed {
        Ok(arguments) => arguments,
        Err(error) => {
            if let Some(sentence) = removed::sentence(&arguments).filter(|_| error.use_stderr()) {
                return fail(sentence, Exit::Usage);
            }
            // A failure to write the error cannot be reported.
            let _ = if error.use_stderr() {
                // It quotes the argument, which may be a file's name.
                write!(std::io::stderr(), "{}", printable::lines(&error.to_string()))
            } else {
                error.print()
            };
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(Exit::Usage as u8));
        }
    };
    removed::variables().for_each(|sentence| Console::new(false).warn(sentence));
    let exit = match arguments.command {
        #[cfg(feature = "embedded")]
        Command::Node(daemon) => warifu_node::run_main(std::iter::once("warifu-node".into()).chain(daemon.arguments)),
        #[cfg(feature = "embedded")]
        Command::Coordinator(daemon) => crate::commands::coordinator::run(daemon.arguments),
        command => match run_command(command) {
            Ok(exit) => match output_error() {
                // The command itself succeeded.
                Some(error) if exit == Exit::Done => {
                    fail(&format!("the command succeeded, but its output could not be written: {error}"), Exit::Unknown)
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
            #[cfg(feature = "embedded")]
            Command::Sandbox(args) => crate::sandbox::run(args).await?,
            #[cfg(feature = "embedded")]
            Command::Setup(args) => crate::commands::setup::run(*args).await?,
            Command::Console(args) => console::run(*args, Console::new(false)).await?,
            Command::Work(args) => return Box::pin(work::run(*args)).await,
            Command::Genesis(group) => genesis::run(group.command, Console::new(group.json))?,
            Command::Officer(group) => officer::run(group.command, Console::new(group.json)).await?,
            Command::Credential(group) => credential::run(group.command, Console::new(group.json)).await?,
            Command::Apply(args) => apply::run(*args).await?,
            Command::Registrar(group) => registrar::run(group.command, Console::new(group.json)).await?,
            Command::Roster(group) => roster::run(group.command, Console::new(group.json)).await?,
            Command::Policy(group) => policy::run(group.command, Console::new(group.json)).await?,
            Command::Anchors(group) => anchors::run(group.command, Console::new(group.json)).await?,
            Command::Client(group) => Box::pin(client::run(group.command, Console::new(group.json))).await?,
            Command::Facility(group) => facility::run(group.command, Console::new(group.json)).await?,
            Command::Crl(group) => crl::run(group.command, Console::new(group.json)).await?,
            Command::Session(group) => session::run(group.command, Console::new(group.json)).await?,
            Command::Card(group) => card::run(group.command, Console::new(group.json)).await?,
            Command::Terminal(group) => terminal::run(group.command, Console::new(group.json)).await?,
            #[cfg(feature = "embedded")]
            Command::Gateway(command) => crate::commands::gateway::run(command, Console::new(false)).await?,
            Command::Audit(group) => return audit::run(group.command, Console::new(group.json)).await,
            Command::Completions(args) => completions::run(&args, self::command()),
            Command::Manual(args) => manual::run(&args, self::command())?,
            Command::TrialCa(group) => trial_ca::run(group.command, Console::new(group.json)).await?,
            Command::Status { json, trust, connection } => {
                let able = Box::pin(status::run(&trust, &connection, Console::new(json))).await?;
                return Ok(if able { Exit::Done } else { Exit::Unknown });
            }
            Command::SupportBundle(args) => return Box::pin(support_bundle::run(*args)).await,
            Command::Recover(group) => recover::run(group.command, Console::new(group.json))?,
            Command::Receipts(group) => {
                let proved = receipts::run(group.command, Console::new(group.json)).await?;
                return Ok(if proved { Exit::Done } else { Exit::Refused });
            }
            Command::Verify(args) => return Ok(verify::run(&args).await),
            #[cfg(feature = "embedded")]
            Command::Node(_) | Command::Coordinator(_) => unreachable!("daemons have a runtime of their own"),
        }
        Ok(Exit::Done)
    })
}

fn fail(text: &str, exit: Exit) -> ExitCode {
    Console::new(false).error(text);
    exit.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }
}
