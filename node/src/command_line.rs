//! The command line of `warifu-node`.

use std::ffi::OsString;
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::{CommandFactory as _, Parser, Subcommand};
use rustix::process::{Resource, getrlimit};
use tokio::sync::watch;
use tracing_subscriber::EnvFilter;
use warifu_core::printable;
use warifu_protocol::NodeId;

use crate::admin::{self, AUDIT_PAGE_MAX, AdminReply, AdminRequest, ArchiveRequest, RotationOutcome};
use crate::cluster::replacement;
use crate::config::{LogFormat, LogSection, NodeConfig};
use crate::keys::NodeKeys;
use crate::{backup_command, consent_command, inbox_command, offline_store};

/// Run one node of a Warifu cluster. The node holds key shares, verifies every request and issues signature shares.
#[derive(Parser, Debug)]
#[command(name = "warifu-node", version, args_conflicts_with_subcommands = true, arg_required_else_help = true)]
#[command(
    after_help = "Examples:\n  warifu-node init --dir keys --id 3 --address site-3.example:7400 > node-3.toml\n  \
                        warifu-node --config node.toml --found    # first start of a new node only\n  \
                        warifu-node --config node.toml\n  warifu-node admin --socket data/admin.sock status\n  \
                        warifu-node admin --socket data/admin.sock consent --order order.json\n  \
                        warifu-node init --replace data --genesis genesis.toml --dir keys-2 --id 3 \\\n    \
                        --address site-3.example:7400 > replacement-3.toml"
)]
struct Arguments {
    /// The node's configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Create empty stores. Use this only at the first start of a new node; a node that lost its disk must be repaired
    /// by order instead.
    #[arg(long, requires = "config")]
    found: bool,
    /// Exit when standard input is closed, so that the node does not outlive its parent process.
    #[arg(long, hide = true)]
    exit_with_stdin: bool,
    #[command(subcommand)]
    command: Option<NodeCommand>,
}

#[derive(Subcommand, Debug)]
enum NodeCommand {
    /// Generate the node's keys and print its entry for the genesis (TOML).
    Init {
        /// Directory for the keys. It must not contain keys yet.
        #[arg(long)]
        dir: PathBuf,
        /// Node id, 1 to 15.
        #[arg(long)]
        id: u8,
        /// Advertised `host:port` of the node's QUIC endpoint.
        #[arg(long)]
        address: String,
        /// Replace a node that lost its disk: also create a new store in this directory, and print the entry that
        /// officers need for the order that admits it.
        #[arg(long, value_name = "DATA", requires = "genesis")]
        replace: Option<PathBuf>,
        /// The cluster's signed genesis.toml. Required with --replace.
        #[arg(long, value_name = "FILE", requires = "replace")]
        genesis: Option<PathBuf>,
    },
    /// Restore the sealed shares of a backup into an empty replacement store.
    ///
    /// The node must be stopped. The result is printed as JSON. The node signs with the restored shares only after
    /// officers have admitted the store by order.
    Restore {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
        /// The backup file.
        #[arg(long)]
        from: PathBuf,
    },
    /// Check the stores of a stopped node for damage.
    ///
    /// This command changes nothing. It exits with code 1 if it finds damage. It does not read the audit archive,
    /// which `warifu audit check` checks.
    CheckStore {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
    },
    /// Send a request to a running node through its admin socket and print the response as JSON.
    Admin {
        /// Path of the node's admin socket.
        #[arg(long)]
        socket: PathBuf,
        #[command(subcommand)]
        request: AdminCommand,
    },
}

#[derive(Subcommand, Debug)]
enum AdminCommand {
    /// Show the node's status.
    Status,
    /// Show background work: missing shares, due refreshes and the progress of a membership change.
    Work,
    /// Show the size and root hash of the audit log.
    Checkpoint,
    /// Have the other nodes cosign a checkpoint of the audit log, and print it as a signed note.
    Cosign {
        /// Also print the consistency proof from an earlier checkpoint with this number of entries.
        #[arg(long, value_name = "SIZE")]
        since: Option<u64>,
    },
    /// Show when this node last cosigned each other node's audit log, and which logs were cut or rewritten.
    Witnessed,
    /// Print entries of the audit log.
    Audit {
        /// Position of the first entry to print.
        #[arg(long, default_value_t = 0)]
        from: u64,
        /// Maximum number of entries to print, up to 1000.
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
    /// Show, close or check the audit archive.
    #[command(subcommand)]
    Archive(ArchiveRequest),
    /// Take a Raft snapshot now.
    Snapshot,
    /// Drop all unused nonces.
    DropNonces,
    /// Show the status of the key-encryption key (KEK).
    Kek,
    /// Rotate the KEK. Existing backups can never be restored afterwards.
    ///
    /// The node creates a new KEK generation, reseals all shares while it keeps signing, and destroys the old
    /// generations.
    RotateKek,
    /// Back up the sealed shares and their wrapped record keys to a new file.
    ///
    /// This command writes the file with your permissions, not the node's. The backup can be restored only while the
    /// KEK generations that it was sealed under exist.
    Backup {
        /// The backup file to create. It must not exist.
        #[arg(long)]
        out: PathBuf,
    },
    /// List the orders in the cluster's inbox that need the consent of sites, and consent to them.
    #[command(after_help = "Examples:\n  warifu-node admin --socket data/admin.sock inbox\n  \
                            warifu-node admin --socket data/admin.sock inbox consent")]
    Inbox {
        #[command(subcommand)]
        action: Option<inbox_command::InboxAction>,
    },
    /// Show an order and add this site's consent to the order file.
    Consent {
        /// The order file that `warifu` wrote.
        #[arg(long, value_name = "FILE")]
        order: PathBuf,
        /// Consent without asking for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// Returns the command-line definition of `warifu-node`, for generating shell completions.
#[must_use]
pub fn command() -> clap::Command {
    Arguments::command()
}

/// Runs `warifu-node` with these arguments, the program's name first.
///
/// Exit codes: 0 after a clean shutdown, 1 if the node cannot start or continue, 2 for a usage error.
pub fn run_main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let arguments = match Arguments::try_parse_from(arguments) {
        Ok(arguments) => arguments,
        Err(error) => {
            // If the terminal is closed, the error cannot be reported.
            let _ = if error.use_stderr() {
                // It quotes the argument, which may be a file's name.
                write!(std::io::stderr(), "{}", printable::lines(&error.to_string()))
            } else {
                error.print()
            };
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    match carry_out(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "warifu-node: {}", printable::message(&format!("{error:#}")));
            ExitCode::FAILURE
        }
    }
}

fn carry_out(arguments: Arguments) -> anyhow::Result<()> {
    match arguments.command {
        Some(NodeCommand::Init { dir, id, address, replace, genesis }) => {
            let id = NodeId::new(id).context("a node id must be 1 to 15")?;
            let text = match (replace, genesis) {
                (Some(data), Some(genesis)) => {
                    toml::to_string(&replacement::prepare(&dir, &data, &genesis, id, &address)?)?
                }
                _ => toml::to_string(&NodeKeys::init(&dir, id, &address).context("cannot generate the keys")?)?,
            };
            put(&text)
        }
        Some(NodeCommand::Admin { socket, request: AdminCommand::Consent { order, yes } }) => {
            runtime()?.block_on(consent_command::run(&socket, &order, yes))
        }
        Some(NodeCommand::Admin { socket, request }) => runtime()?.block_on(ask(socket, request)),
        Some(NodeCommand::Restore { config, from }) => {
            print(&offline_store::restore(&NodeConfig::load(&config)?, &from)?)
        }
        Some(NodeCommand::CheckStore { config }) => {
            let report = offline_store::check(&NodeConfig::load(&config)?)?;
            print(&report)?;
            anyhow::ensure!(
                report.damage.is_empty(),
                "found {} problem(s) in the stores; see runbooks/damaged-store.md",
                report.damage.len()
            );
            Ok(())
        }
        None => {
            let path = arguments.config.context("--config FILE is required")?;
            let config = NodeConfig::load(&path)?;
            start_logging(&config.log)?;
            harden();
            runtime()?.block_on(serve(path, config, arguments.found, arguments.exit_with_stdin))
        }
    }
}

async fn ask(socket: PathBuf, request: AdminCommand) -> anyhow::Result<()> {
    let request = match request {
        AdminCommand::Status => AdminRequest::Status,
        AdminCommand::Work => AdminRequest::Work,
        AdminCommand::Checkpoint => AdminRequest::Checkpoint,
        AdminCommand::Cosign { since } => AdminRequest::Cosign { since },
        AdminCommand::Witnessed => AdminRequest::Witnessed,
        AdminCommand::Audit { from, limit } => AdminRequest::Audit { from, limit },
        AdminCommand::Archive(request) => AdminRequest::Archive(request),
        AdminCommand::Snapshot => AdminRequest::Snapshot,
        AdminCommand::DropNonces => AdminRequest::DropNonces,
        AdminCommand::Kek => AdminRequest::Kek,
        AdminCommand::RotateKek => return rotate_kek(&socket).await,
        AdminCommand::Backup { out } => return print(&AdminReply::BackedUp(backup_command::run(&socket, &out).await?)),
        AdminCommand::Inbox { action } => return print(&AdminReply::Inbox(inbox_command::run(&socket, action).await?)),
        AdminCommand::Consent { .. } => unreachable!("handled before"),
    };
    match admin::ask(&socket, &request).await? {
        AdminReply::Error(error) => anyhow::bail!(error),
        reply => {
            print(&reply)?;
            cut_short(&request, &reply).map_or(Ok(()), |note| Ok(writeln!(std::io::stderr(), "{note}")?))
        }
    }
}

/// Returns a note if the node sent fewer audit entries than were requested because its page was full.
fn cut_short(request: &AdminRequest, reply: &AdminReply) -> Option<String> {
    let (AdminRequest::Audit { limit, .. }, AdminReply::Audit(entries)) = (request, reply) else { return None };
    let (last, _) = entries.last().filter(|_| *limit > AUDIT_PAGE_MAX && entries.len() == AUDIT_PAGE_MAX as usize)?;
    Some(format!("note: one request returns at most {AUDIT_PAGE_MAX} entries; continue with --from {}", last + 1))
}

fn print(value: &impl serde::Serialize) -> anyhow::Result<()> {
    put(&printable::json(&serde_json::to_string_pretty(value)?))
}

/// Writes to standard output. A closed pipe is not an error.
fn put(text: &str) -> anyhow::Result<()> {
    match writeln!(std::io::stdout(), "{text}") {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("standard output"),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// The interval for polling the progress of a rotation.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

async fn rotate_kek(socket: &Path) -> anyhow::Result<()> {
    let mut request = AdminRequest::RotateKek;
    let mut told = None;
    loop {
        let status = match admin::ask(socket, &request).await? {
            AdminReply::Kek(status) => status,
            AdminReply::Error(error) => anyhow::bail!(error),
            other => anyhow::bail!("the node sent an unexpected response: {other:?}"),
        };
        if !status.rotation_pending {
            print(&status)?;
            return match status.last {
                Some(RotationOutcome::Done { .. }) => Ok(()),
                Some(RotationOutcome::Failed(reason)) => anyhow::bail!("the rotation did not finish: {reason}"),
                None => anyhow::bail!("the node restarted during the rotation; check its state with `admin kek`"),
            };
        }
        if told != Some(status.kek.records_left) {
            told = Some(status.kek.records_left);
            writeln!(std::io::stderr(), "resealing: {} shares left", status.kek.records_left)?;
        }
        request = AdminRequest::Kek;
        tokio::time::sleep(PROGRESS_INTERVAL).await;
    }
}

async fn serve(path: PathBuf, config: NodeConfig, found: bool, exit_with_stdin: bool) -> anyhow::Result<()> {
    let (stop, stopped) = watch::channel(false);
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).context("SIGTERM")?;
    let mut interrupt = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::interrupt()).context("SIGINT")?;
    // Log rotation sends SIGHUP to every daemon. A node logs to standard error and its identity is fixed by the roster.
    let mut hangup = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).context("SIGHUP")?;
    let running = config.clone();
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            match running.has_changed(&path) {
                Ok(false) => tracing::info!("SIGHUP: the configuration is unchanged; there is nothing to reload"),
                Ok(true) => tracing::warn!("SIGHUP: the configuration has changed; restart the node to apply it"),
                Err(error) => tracing::error!(
                    error = &error as &dyn std::error::Error,
                    "SIGHUP: the configuration is invalid; the node keeps running, but would fail to restart"
                ),
            }
        }
    });
    let (ended, stdin_ended) = tokio::sync::oneshot::channel();
    if exit_with_stdin {
        std::thread::spawn(move || {
            // A read error counts as the end of input.
            let _ = std::io::stdin().read_to_end(&mut Vec::new());
            let _ = ended.send(());
        });
    }
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            Ok(()) = stdin_ended => {}
        }
        let _ = stop.send(true);
    });
    crate::daemon::run(config, found, stopped).await
}

fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().context("cannot start the async runtime")
}

fn start_logging(log: &LogSection) -> anyhow::Result<()> {
    // openraft logs several lines, up to `warn`, for each election attempt, and an isolated node tries every second.
    let filter = EnvFilter::try_new(format!("openraft=error,{}", log.filter))
        .with_context(|| format!("log.filter `{}`", log.filter))?;
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let started = match log.format {
        LogFormat::Text => builder.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).try_init(),
        LogFormat::Json => builder.json().try_init(),
    };
    started.map_err(|error| anyhow::anyhow!("logging: {error}"))
}

/// Disables core dumps and debuggers, and locks memory if the limit allows it.
fn harden() {
    if let Err(error) = secmem_proc::harden_process() {
        tracing::warn!(%error, "the process could not be hardened: a core dump could hold secrets");
    }
    // With a limit, locking what comes later would make allocations fail.
    if getrlimit(Resource::Memlock).current.is_some() {
        tracing::warn!("memory is not locked: set LimitMEMLOCK=infinity (systemd) or disable swap");
        return;
    }
    let everything =
        rustix::mm::MlockAllFlags::CURRENT | rustix::mm::MlockAllFlags::FUTURE | rustix::mm::MlockAllFlags::ONFAULT;
    if let Err(error) = rustix::mm::mlockall(everything) {
        tracing::warn!(%error, "memory could not be locked");
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{AuditEntry, AuditEvent, UnixMillis};

    use super::*;

    #[test]
    fn a_full_page_of_audit_entries_says_where_to_continue() {
        let page = |count| {
            let entry = AuditEntry::new(UnixMillis(0), AuditEvent::Stopped);
            AdminReply::Audit((5..).take(count).map(|position| (position, entry.clone())).collect())
        };
        let note = |limit, count| cut_short(&AdminRequest::Audit { from: 5, limit }, &page(count));
        assert!(note(100_000, 1000).is_some_and(|note| note.ends_with("--from 1005")));
        assert_eq!((note(1000, 1000), note(100_000, 999)), (None, None));
    }
}
