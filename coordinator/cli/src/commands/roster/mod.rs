//! `warifu roster`: the cluster's members, and the orders that change them.

mod forget;
mod make_strict;
mod names;
mod show;

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use warifu_client::cluster::read_toml;
use warifu_client::error::{ErrorKind, chain};
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_core::{coordinator_reserve, officer_reserve};
use warifu_desk::Desk;
use warifu_desk::roster::{self, Change, Preview};
use warifu_protocol::{Name, NodeEntry, NodeId, OfficerEntry, OrderCommand, PublicKey, RosterFile, StoreId};

use crate::args::{ConnectionArgs, OrderArgs, RosterPinArg};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum RosterCommand {
    /// Download and verify all changes since the genesis, and write the roster file
    #[command(after_help = "New nodes and coordinators need the roster file, and machines without a network read it \
        with --roster.\n\n\
        Example:\n  \
        warifu roster export --genesis genesis.toml --out roster.json")]
    Export {
        /// Signed genesis file of the cluster
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: PathBuf,
        /// Write the roster to this file, replacing it if it exists
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        pin: RosterPinArg,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Show the members and pinned CAs of the remembered roster or a roster file, offline
    #[command(after_help = "Example:\n  warifu roster show --genesis genesis.toml --roster roster.json")]
    Show {
        /// Signed genesis file of the cluster
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: PathBuf,
        /// Roster file from `warifu roster export` [default: the roster that this machine remembers, or the genesis]
        #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
        roster: Option<PathBuf>,
        #[command(flatten)]
        pin: RosterPinArg,
    },
    /// Make this machine forget the newest roster that it has seen applied
    Forget(forget::ForgetArgs),
    /// Add a node to the cluster
    #[command(after_help = "Once the order is applied, give the new node a newly exported roster, and run \
        `warifu-node found` there.\n\n\
        Examples:\n  \
        warifu-node init --dir keys --id 6 --address site-6.example:7400 > node-6.toml\n  \
        warifu roster add-node node-6.toml --genesis genesis.toml --order-out add-6.json")]
    AddNode {
        /// Node entry from `warifu-node init`
        file: PathBuf,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Remove a node from the cluster permanently
    #[command(after_help = "The node's shares are lost, so the remaining nodes must hold enough shares to sign.\n\n\
        Example:\n  \
        warifu roster remove-node 6 --genesis genesis.toml --order-out remove-6.json")]
    RemoveNode {
        /// Node ID
        id: u8,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Readmit a node with a new store after it lost its disk
    #[command(after_help = "Needs two security officers, and the consent of t sites.\n\n\
        Examples:\n  \
        warifu-node init --replace data --genesis genesis.toml --dir keys-2 --id 3 \\\n    \
        --address site-3.example:7400 > replacement-3.toml\n  \
        warifu roster replace-store replacement-3.toml --genesis genesis.toml \\\n    \
        --approve-with so-1.key --inbox")]
    ReplaceStore {
        /// Output of `warifu-node init --replace`
        file: PathBuf,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Allow or forbid a threshold below a majority of the nodes
    #[command(after_help = "Allow it before you add a node that would make the threshold a minority.\n\n\
        Example:\n  \
        warifu roster minority-threshold allow --genesis genesis.toml --order-out minority.json")]
    MinorityThreshold {
        /// New setting
        #[arg(value_enum)]
        answer: Answer,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Make a legacy cluster strict, or say how far that is
    #[command(after_help = "This cannot be undone. It needs a complete backup point, two \
        security officers and the consent of t sites. Without --approve-with or --order-out, the command only reports, \
        and exits with code 0 once the conversion is journalled and in a complete backup point.\n\n\
        Examples:\n  \
        warifu roster make-strict --administrator crl-loader --approve-with so-1.key --inbox \\\n    \
        --applicant-ca applicant-hpki:1.2.392.100495.1.5.1.1.3.1:hpki-ca.pem\n  \
        warifu roster make-strict")]
    MakeStrict(Box<make_strict::MakeStrictArgs>),
    /// Give a node another address. Its store and keys stay
    #[command(
        after_help = "Example:\n  warifu roster move-node 3 site-3b.example:7400 --genesis genesis.toml --order-out order.json"
    )]
    MoveNode {
        /// Node ID
        #[arg(value_parser = clap::value_parser!(u8).range(1..=15))]
        node: u8,
        /// The new `host:port` of its QUIC endpoint
        address: String,
        #[command(flatten)]
        order: OrderArgs,
    },
    /// Add a coordinator, or replace its keys
    #[command(after_help = "Examples:\n  \
        warifu genesis new-coordinator --id coordinator-2 --dir keys > coordinator-2.toml\n  \
        warifu roster put-coordinator coordinator-2.toml --genesis genesis.toml --order-out put.json")]
    PutCoordinator {
        /// Coordinator entry from `warifu genesis new-coordinator`
        file: PathBuf,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Remove a coordinator
    RemoveCoordinator {
        /// Coordinator ID
        id: Name,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Add an officer, or change an officer's role or key
    #[command(after_help = "Examples:\n  \
        warifu officer new-key --id op-4 --role operator --out op-4.key > op-4.toml\n  \
        warifu roster put-officer op-4.toml --genesis genesis.toml --order-out put.json")]
    PutOfficer {
        /// Officer entry from `warifu officer new-key`
        file: PathBuf,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Replace an officer with a successor of the same role, in one order
    #[command(after_help = "The successor runs `warifu officer new-key`, and reads out or sends the public key. \
        Each approving officer should compare it with the successor.\n\n\
        Example:\n  \
        warifu roster replace-officer op-2 --id op-4 --public-key ed25519:58f6... \\\n    \
        --approve-with so-1.key --inbox")]
    ReplaceOfficer {
        /// ID of the officer who leaves
        old: Name,
        /// ID of the successor
        #[arg(long)]
        id: Name,
        /// The successor's public key, as `warifu officer new-key` prints it
        #[arg(long, value_name = "KEY")]
        public_key: PublicKey,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Give officers and sites their names
    Name(Box<names::NameArgs>),
    /// Remove an officer
    RemoveOfficer {
        /// Officer ID
        id: Name,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Answer {
    /// Allow a minority threshold
    Allow,
    /// Require a majority threshold
    Forbid,
}

/// The output of `warifu-node init --replace`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Replacement {
    store: StoreId,
    node: NodeEntry,
}

/// Runs a command on the roster.
pub(crate) async fn run(command: RosterCommand, console: Console) -> Result<(), CommandError> {
    match command {
        RosterCommand::Export { genesis, out, pin, connection } => {
            export(&pin.desk(&genesis, None, &connection)?, &out, console).await
        }
        RosterCommand::Show { genesis, roster, pin } => {
            let trust = pin.trust(&genesis, roster.as_deref())?;
            let cluster = trust.pinned()?;
            console.data(&show::data(cluster), || show::cluster(cluster));
            officer_reserve::warnings(&cluster.policy, &cluster.officers)
                .iter()
                .chain(&coordinator_reserve::warning(cluster.coordinators.len()))
                .for_each(|warning| console.warn(warning));
            Ok(())
        }
        RosterCommand::Name(args) => names::run(&args, console).await,
        RosterCommand::Forget(args) => forget::run(&args, console),
        RosterCommand::AddNode { file, order } => {
            update(console, &order, Change::AddNode(read_toml(&file, "node entry")?)).await
        }
        RosterCommand::RemoveNode { id, order } => {
            let id = NodeId::new(id)
                .ok_or_else(|| CommandError::Usage(format!("a node id must be 1 to {}", NodeId::MAX)))?;
            update(console, &order, Change::RemoveNode(id)).await
        }
        RosterCommand::ReplaceStore { file, order } => {
            let Replacement { store, node } = read_toml(&file, "replacement")?;
            order.order(OrderCommand::ReplaceStore { node, store }, console).await
        }
        RosterCommand::MinorityThreshold { answer, order } => {
            let command = OrderCommand::SetMinorityThreshold { allowed: answer == Answer::Allow };
            order_change(console, &order, &current_desk(&order).await?, command).await
        }
        RosterCommand::MakeStrict(args) => Box::pin(make_strict::run(*args, console)).await,
        RosterCommand::MoveNode { node, address, order } => {
            let id = NodeId::new(node).expect("the parser has checked the range");
            update(console, &order, Change::MoveNode { id, address }).await
        }
        RosterCommand::PutCoordinator { file, order } => {
            update(console, &order, Change::PutCoordinator(read_toml(&file, "coordinator entry")?)).await
        }
        RosterCommand::RemoveCoordinator { id, order } => update(console, &order, Change::RemoveCoordinator(id)).await,
        RosterCommand::PutOfficer { file, order } => {
            update(console, &order, Change::PutOfficer(read_toml(&file, "officer entry")?)).await
        }
        RosterCommand::ReplaceOfficer { old, id, public_key: key, order } => {
            let desk = current_desk(&order).await?;
            let unknown = || CommandError::Usage(format!("there is no officer {old}; `warifu roster show` lists them"));
            let new = OfficerEntry { id, role: desk.cluster.officer(&old).ok_or_else(unknown)?.role, key };
            order_change(console, &order, &desk, roster::members(&desk.cluster, Change::ReplaceOfficer { old, new })?)
                .await
        }
        RosterCommand::RemoveOfficer { id, order } => update(console, &order, Change::RemoveOfficer(id)).await,
    }
}

async fn update(console: Console, order: &OrderArgs, change: Change) -> Result<(), CommandError> {
    let desk = current_desk(order).await?;
    order_change(console, order, &desk, roster::members(&desk.cluster, change)?).await
}

/// Shows the change, and writes its order.
pub(super) async fn order_change(
    console: Console,
    order: &OrderArgs,
    desk: &Desk,
    command: OrderCommand,
) -> Result<(), CommandError> {
    let Preview { changes, warnings } = roster::preview(desk, &command).await?;
    console.print("changes to the current cluster:");
    changes.iter().for_each(|line| console.print(format!("  {line}")));
    warnings.iter().for_each(|warning| console.warn(warning));
    order.run(desk, order.request(command), console).await
}

/// A desk with the roster that the sites have applied. Only a roster file lets it do without them.
pub(super) async fn current_desk(order: &OrderArgs) -> Result<Desk, CommandError> {
    let mut desk = order.desk()?;
    if order.roster.is_some() && !order.inbox {
        return Ok(desk.current().await?);
    }
    // An order holds the whole new state, so one that is derived from an old roster would undo later changes.
    desk.trust.roster = desk.sites()?.applied_roster().await?;
    desk.cluster = desk.trust.roster.cluster().clone();
    Ok(desk)
}

async fn export(desk: &Desk, out: &Path, console: Console) -> Result<(), CommandError> {
    let mut unchecked = None;
    let roster = match desk.sites()?.applied_roster().await {
        // A node may need the file to come back while too few others are up.
        Err(error) if error.kind() == ErrorKind::Unknown && !error.is_offline() => {
            unchecked = Some(CommandError::RosterUnchecked(chain(&error)));
            desk.sites()?.served_roster().await?
        }
        roster => roster?,
    };
    files::update(out, &files::json_bytes(&RosterFile::of(&roster)), MODE_PUBLIC)?;
    let cluster = roster.cluster();
    let revision = cluster.revision();
    console.data(&show::data(cluster), || format!("written to {}: {revision} orders since the genesis", out.display()));
    unchecked.map_or(Ok(()), Err)
}
