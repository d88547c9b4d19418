//! The command line of `warifu-node`.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::{CommandFactory as _, Parser, Subcommand};
use warifu_daemon::probe;
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{Name, NodeId, Sha256, TerminalId, UnixMillis, printable};

use super::recover::command::RecoverCommand;
use super::replacement;
use super::submit::{self, OutcomeUnknown};
use super::support::{load_for_shares, print, put, runtime};
use super::{backup, consent, found, inbox, offline_store};
use crate::background::backup::points::BackupRequest;
use crate::daemon::admin::{self, AUDIT_PAGE_MAX, AdminReply, AdminRequest, ArchiveRequest, RotationOutcome};
use crate::daemon::assembly;
use crate::daemon::store_pin::PinSource;
use crate::daemon::{process, start_files};
use crate::disk::config::NodeConfig;
use crate::disk::keys::NodeKeys;
use crate::disk::placement::BackupPlaces;

/// Run one node of a Warifu cluster. The node holds key shares, verifies every request and issues signature shares.
#[derive(Parser, Debug)]
#[command(name = "warifu-node", version, args_conflicts_with_subcommands = true, arg_required_else_help = true)]
#[command(after_help = "SIGHUP reloads the log filter.\n\n\
                        Examples:\n  warifu-node init --dir keys --id 3 --address site-3.example:7400 > node-3.toml\n  \
                        warifu-node check --config node.toml\n  \
                        warifu-node found --config node.toml    # once, for a new node\n  \
                        warifu-node --config node.toml\n  warifu-node admin --socket data/admin.sock status\n  \
                        warifu-node admin --socket data/admin.sock consent --order order.json\n  \
                        warifu-node init --replace data --genesis genesis.toml --dir keys-2 --id 3 \\\n    \
                        --address site-3.example:7400 > replacement-3.toml")]
struct Arguments {
    /// The node's configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[arg(long, hide = true)]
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
        #[command(flatten)]
        pin: PinSource,
    },
    /// Print the entry for the genesis again, from keys that `init` has generated.
    Entry {
        /// Directory of the keys.
        #[arg(long)]
        dir: PathBuf,
        /// Node id, 1 to 15.
        #[arg(long)]
        id: u8,
        /// Advertised `host:port` of the node's QUIC endpoint.
        #[arg(long)]
        address: String,
    },
    /// Check the configuration and the files that it names, without starting.
    ///
    /// The result is printed as JSON. The exit code is 1 if the node could not work with them, has no journal, or has
    /// its KEK or backups on the wrong device. This command does not open the stores, so the node may be running. It logs
    /// in to a token, and tries the node's key there, or else a new key that it destroys again.
    Check {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
        #[command(flatten)]
        backups: BackupPlaces,
    },
    /// Create the store of a new node, and exit.
    ///
    /// Run it once, as the node's user. It also generates a file KEK if `kek.directory` has none. It is refused if the
    /// node has run before: officers must replace a lost store by order. It needs a journal, and the KEK, the journal
    /// and the backups on other devices than the store.
    Found {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
        #[command(flatten)]
        backups: BackupPlaces,
    },
    /// Print the running node's /readyz, and exit with code 1 unless it is ready.
    Probe {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
        /// Ask /healthz instead, which only shows that the process responds.
        #[arg(long)]
        live: bool,
    },
    /// Back up a running node's backup point, audit archive and keys.
    ///
    /// Run it as the node's user. It adds new files to the copy of the archive, and deletes from that copy what officers
    /// have erased. The result is printed as JSON. Without a `journal`, it copies only the archive, and exits with code 1.
    Backup {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
        /// An existing directory for this node's backup points and archive.
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        /// An existing directory, elsewhere, for the archive keys. It also gets the identity key and a
        /// file KEK, so whoever reads it can act as this site.
        #[arg(long, value_name = "DIR")]
        keys_to: PathBuf,
    },
    /// Restore the sealed shares of a backup into an empty replacement store.
    ///
    /// The node must be stopped. The result is printed as JSON. The node signs with the restored shares only after
    /// officers have admitted the store by order.
    Restore {
        /// The node's configuration file.
        #[arg(long)]
        config: PathBuf,
        /// The `.shares` file of a backup point.
        #[arg(long)]
        from: PathBuf,
    },
    /// Recover the cluster from the sites' backups, after too many disks were lost for a repair.
    #[command(
        subcommand,
        after_help = "Run these as the node's user; see runbooks/recover.md.\n\nExamples:\n  \
        warifu-node recover offer --config node.toml > offer-3.json\n  \
        warifu-node recover consent --config node.toml --plan plan.json > consent-3.json\n  \
        warifu-node recover apply --config node.toml --plan final.json"
    )]
    Recover(RecoverCommand),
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
    /// List the snapshots that this node has refused because too few other nodes vouch for them.
    WaitingSnapshots,
    /// Show the hash of this node's state at a log index, for a site that must accept a snapshot.
    StateHash {
        /// The index of the waiting snapshot.
        #[arg(long, value_name = "N")]
        index: u64,
    },
    /// Accept a waiting snapshot, if fewer than t other nodes are left to vouch for it.
    ///
    /// Ask every remaining site for its `state-hash` first. If all of them lie, they can sign for any holder with this
    /// node's help. The acceptance is written to the audit log.
    AcceptSnapshot {
        /// The index of the waiting snapshot.
        #[arg(long, value_name = "N")]
        index: u64,
        /// The hash that the other sites have given.
        #[arg(long)]
        hash: Sha256,
    },
    /// Let a node that waits for its journal go on without it, or begin it again.
    ///
    /// Make sure first that the cluster was not recovered on other machines: this node could then sign with keys that
    /// were revoked since. The decision is written to the audit log.
    OverruleJournal {
        /// Overrule without asking for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Confirm the time of a node that doubts its clock after a jump.
    ///
    /// Compare the time that is shown with a source of your own first. The confirmation is written to the audit log.
    ConfirmTime {
        /// Confirm without asking.
        #[arg(long)]
        yes: bool,
    },
    /// Take the node out of service before it is stopped.
    ///
    /// The node asks the others whether signing and logins go on without it, moves the leadership, and finishes the
    /// work in hand. If they would stop, the exit code is 1 and the node keeps serving. A restart ends the drain.
    Drain {
        /// Take a drained node back into service.
        #[arg(long)]
        cancel: bool,
    },
    /// Drop all unused nonces.
    DropNonces,
    /// Show the status of the key-encryption key (KEK).
    Kek,
    /// Rotate the KEK. Existing backups become unreadable within two days of running time.
    ///
    /// The node creates a new KEK generation, reseals all shares while it keeps signing, and retires the old
    /// generations. It destroys them at once, or waits up to two days for a newer backup point.
    RotateKek,
    #[command(hide = true)]
    Backup {
        #[arg(long)]
        out: Option<PathBuf>,
    },
    /// Show from which backup point the cluster could be recovered, and which sites lack the latest.
    Backups,
    /// List the orders in the cluster's inbox that need the consent of sites, and consent to them.
    #[command(after_help = "Examples:\n  warifu-node admin --socket data/admin.sock inbox\n  \
                            warifu-node admin --socket data/admin.sock inbox consent")]
    Inbox {
        #[command(subcommand)]
        action: Option<inbox::InboxAction>,
    },
    /// Print the roster file, for a coordinator or a new store that cannot start without it.
    Roster,
    /// Print the roster pin, for desks and new stores. They take one that t sites print alike.
    RosterPin,
    /// Submit an approved order without a coordinator.
    ///
    /// A stop goes to every node, and needs no leader. Orders with CRLs or key shares need a coordinator. The result is
    /// printed as JSON. The exit code is 1 for a refusal, and 3 if the outcome is unknown; submitting again is safe.
    Submit {
        /// The order file, with its approvals and consents.
        #[arg(long, value_name = "FILE")]
        order: PathBuf,
        /// Write the receipts of a stop to this new file once it is done, for `warifu receipts verify`.
        #[arg(long, value_name = "FILE")]
        receipts: Option<PathBuf>,
    },
    /// Find holders, with the credential, cards and version that an order needs. At most 100 are shown.
    Find {
        /// Parts of a holder's ID, serial number or name, or a credential's ID.
        #[arg(required = true)]
        text: Vec<String>,
    },
    /// Print the version of a terminal or facility, for an order that is written without a coordinator.
    #[command(subcommand)]
    ObjectVersion(VersionedObject),
    /// Show an order and add this site's consent to the order file.
    ///
    /// The consent to the replacement of a store goes into the cluster's log instead.
    Consent {
        /// The order file that `warifu` wrote.
        #[arg(long, value_name = "FILE")]
        order: PathBuf,
        /// Consent without asking for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Subcommand, Debug)]
enum VersionedObject {
    /// Print the version of a terminal.
    Terminal {
        /// The terminal's ID.
        id: TerminalId,
    },
    /// Print the version of a facility.
    Facility {
        /// The facility's ID.
        id: Name,
    },
}

/// Returns the command-line definition of `warifu-node`, for generating shell completions.
#[must_use]
pub fn command() -> clap::Command {
    Arguments::command()
}

/// Runs `warifu-node` with these arguments, the program's name first.
///
/// Exit codes: 0 after a clean shutdown, 1 if the node cannot start or continue, 2 for a usage error, 3 if the outcome
/// of a submitted order is unknown.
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
            if error.is::<OutcomeUnknown>() { ExitCode::from(OutcomeUnknown::EXIT) } else { ExitCode::FAILURE }
        }
    }
}

fn carry_out(arguments: Arguments) -> anyhow::Result<()> {
    match arguments.command {
        Some(NodeCommand::Init { dir, id, address, replace, genesis, pin }) => {
            let id = NodeId::new(id).context("a node id must be 1 to 15")?;
            let text = match (replace, genesis) {
                (Some(data), Some(genesis)) => {
                    let pin = pin.resolve(&start_files::read_genesis(&genesis)?, id)?;
                    toml::to_string(&replacement::prepare(&dir, &data, &genesis, id, &address, pin)?)?
                }
                _ => toml::to_string(
                    &NodeKeys::init(&dir, id, &address)
                        .context("cannot generate the keys (`entry` prints the entry of existing ones)")?,
                )?,
            };
            put(&text)
        }
        Some(NodeCommand::Admin { socket, request }) => runtime()?.block_on(ask(socket, request)),
        Some(NodeCommand::Entry { dir, id, address }) => {
            let id = NodeId::new(id).context("a node id must be 1 to 15")?;
            put(&toml::to_string(&NodeKeys::load(&dir)?.entry(id, &address))?)
        }
        Some(NodeCommand::Check { config, backups }) => {
            print(&start_files::check(&NodeConfig::load(&config)?, &backups)?)
        }
        Some(NodeCommand::Found { config, backups }) => print(&found::found(&NodeConfig::load(&config)?, &backups)?),
        Some(NodeCommand::Probe { config, live }) => {
            let (listen, path) = (NodeConfig::load(&config)?.listen.http, if live { "/healthz" } else { "/readyz" });
            put(&printable::lines(&runtime()?.block_on(probe::ask(listen, path))?))
        }
        Some(NodeCommand::Backup { config, to, keys_to }) => {
            let config = load_for_shares(&config)?;
            let backup = runtime()?.block_on(backup::run(&config, &to, &keys_to))?;
            print(&backup).and_then(|()| backup.check_place())
        }
        Some(NodeCommand::Restore { config, from }) => {
            print(&offline_store::restore(&load_for_shares(&config)?, &from)?)
        }
        Some(NodeCommand::Recover(command)) => command.run(),
        Some(NodeCommand::CheckStore { config }) => {
            let report = offline_store::check(&load_for_shares(&config)?)?;
            print(&report)?;
            anyhow::ensure!(
                report.damage.is_empty(),
                "found {} problem(s) in the stores; see runbooks/damaged-store.md",
                report.damage.len()
            );
            Ok(())
        }
        None => {
            anyhow::ensure!(
                !arguments.found,
                "--found was removed: run `warifu-node found --config FILE` once, and then start the node without it"
            );
            let path = arguments.config.context("--config FILE is required")?;
            let config = NodeConfig::load(&path)?;
            config.log.parse_filter()?;
            let log = warifu_daemon::Log::start(&config.log);
            // Before the node reports its version, so that an upgrade stops at the first site that fails here.
            process::harden(&config)?;
            let runtime = runtime()?;
            let served = runtime.block_on(process::serve(path, config, log, arguments.exit_with_stdin));
            // A thread that waits for a hanging mount never ends.
            runtime.shutdown_timeout(assembly::SHUTDOWN_DEADLINE);
            served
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
        AdminCommand::WaitingSnapshots => AdminRequest::WaitingSnapshots,
        AdminCommand::StateHash { index } => AdminRequest::StateHash { index },
        AdminCommand::AcceptSnapshot { index, hash } => AdminRequest::AcceptSnapshot { index, hash },
        AdminCommand::Submit { order, receipts } => return submit(&socket, &order, receipts.as_deref()).await,
        AdminCommand::Find { text } => AdminRequest::Find { text: text.join(" ") },
        AdminCommand::ObjectVersion(object) => AdminRequest::ObjectVersion(match object {
            VersionedObject::Terminal { id } => ObjectRef::Terminal(id),
            VersionedObject::Facility { id } => ObjectRef::Facility(id),
        }),
        AdminCommand::Roster => AdminRequest::Roster,
        AdminCommand::RosterPin => AdminRequest::RosterPin,
        AdminCommand::OverruleJournal { yes } => {
            confirm_overrule(&socket, yes).await?;
            AdminRequest::OverruleJournal
        }
        AdminCommand::ConfirmTime { yes } => AdminRequest::ConfirmTime { shown: confirm_time(&socket, yes).await? },
        AdminCommand::Drain { cancel: false } => AdminRequest::Drain,
        AdminCommand::Drain { cancel: true } => AdminRequest::CancelDrain,
        AdminCommand::DropNonces => AdminRequest::DropNonces,
        AdminCommand::Kek => AdminRequest::Kek,
        AdminCommand::RotateKek => return rotate_kek(&socket).await,
        AdminCommand::Backups => AdminRequest::Backups(BackupRequest::Status),
        AdminCommand::Backup { .. } => {
            anyhow::bail!("`admin backup` was removed: run `warifu-node backup --config FILE --to DIR --keys-to DIR`")
        }
        AdminCommand::Inbox { action } => return print(&AdminReply::Inbox(inbox::run(&socket, action).await?)),
        AdminCommand::Consent { order, yes } => return consent::run(&socket, &order, yes).await,
    };
    match admin::exchange(&socket, &request).await? {
        AdminReply::Roster(file) => print(&file),
        AdminReply::Found(page) => print(&page),
        reply => {
            print(&reply)?;
            cut_short(&request, &reply).map_or(Ok(()), |note| Ok(writeln!(std::io::stderr(), "{note}")?))
        }
    }
}

async fn confirm_overrule(socket: &Path, yes: bool) -> anyhow::Result<()> {
    let AdminReply::Preview(lines) = admin::exchange(socket, &AdminRequest::PreviewOverrule).await? else {
        anyhow::bail!("the node sent an unexpected response instead of the reason why it waits")
    };
    let question = "Are you sure that no recovery has replaced this machine?";
    anyhow::ensure!(consent::agrees(&lines, question, yes)?, "not overruled; the node keeps waiting");
    Ok(())
}

/// Returns the time that the administrator has confirmed.
async fn confirm_time(socket: &Path, yes: bool) -> anyhow::Result<UnixMillis> {
    let AdminReply::DoubtedTime { now, lines } = admin::exchange(socket, &AdminRequest::PreviewTime).await? else {
        anyhow::bail!("the node sent an unexpected response instead of its time")
    };
    let is_right = consent::agrees(&lines, "Is that the right time?", yes)?;
    anyhow::ensure!(is_right, "not confirmed; the node keeps doubting its clock");
    Ok(now)
}

async fn submit(socket: &Path, file: &Path, receipts: Option<&Path>) -> anyhow::Result<()> {
    let order = consent::read_order(file)?;
    let submission = submit::send(socket, &order, receipts).await?;
    let printed = print(&submission);
    submit::conclude(order, &submission, receipts).and(printed)
}

/// Returns a note if the node sent fewer audit entries than were requested because its page was full.
fn cut_short(request: &AdminRequest, reply: &AdminReply) -> Option<String> {
    let (AdminRequest::Audit { limit, .. }, AdminReply::Audit(entries)) = (request, reply) else { return None };
    let (last, _) = entries.last().filter(|_| *limit > AUDIT_PAGE_MAX && entries.len() == AUDIT_PAGE_MAX as usize)?;
    Some(format!("note: one request returns at most {AUDIT_PAGE_MAX} entries; continue with --from {}", last + 1))
}

/// The interval for polling the progress of a rotation.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

async fn rotate_kek(socket: &Path) -> anyhow::Result<()> {
    let mut request = AdminRequest::RotateKek;
    let mut told = None;
    loop {
        let status = match admin::exchange(socket, &request).await? {
            AdminReply::Kek(status) => status,
            other => anyhow::bail!("the node sent an unexpected response: {other:?}"),
        };
        if !status.rotation_pending {
            print(&status)?;
            return match status.last {
                Some(RotationOutcome::Done { .. }) if !status.kek.retired.is_empty() => Ok(writeln!(
                    std::io::stderr(),
                    "the retired generations are NOT DESTROYED YET: they wait for the next daily point, for two days at most \
                     (in a legacy cluster for any new backup point, and for one day)"
                )?),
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
