//! `warifu terminal`: the commands for a machine at a clinic or pharmacy.

mod adapter;
mod by_agent;
mod check;
mod credential;
mod handover;
mod login;
mod request;
pub(super) mod roster;
mod serve;
mod sessions;
mod sign;

use std::path::PathBuf;

use serde::Serialize;
use warifu_client::files;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_client::terminal::{SessionFile, TerminalCode, TerminalError, close};
use warifu_desk::batch::{BatchRequest, List};
use warifu_desk::directory::terminals;
use warifu_pki::Certificate;
use warifu_protocol::{Name, Note, OrderCommand, PublicKey, TerminalId};

use self::adapter::{AdapterArgs, prepare_adapter};
use self::by_agent::sign_by_agent;
use self::check::{CheckArgs, check};
use self::credential::{CredentialArgs, credential};
use self::handover::{CancelCardArgs, HandoverArgs, cancel_card, handover};
use self::login::{LoginArgs, login};
use self::request::{RequestArgs, request};
use self::serve::{ServeArgs, serve};
pub(crate) use self::sessions::sessions_table;
use self::sessions::{SessionsArgs, sessions};
use self::sign::{SignArgs, sign};
use crate::args::{BatchArgs, ConnectionArgs, ListArgs, OrderArgs, RowsArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum TerminalCommand {
    /// Generate this terminal's ID and key
    #[command(after_help = "Example:\n  warifu terminal new-key --out terminal.key")]
    NewKey {
        /// Write the key to this file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Use ECDSA P-256 instead of Ed25519
        #[arg(long)]
        p256: bool,
    },
    /// Ask the CA to enrol this terminal, and show the code that its desk needs
    #[command(after_help = "The code stays the same if you ask again.\n\n\
        Examples:\n  \
        warifu terminal request --agent agent.toml\n  \
        warifu terminal request --facility 1310000001 --terminal-key terminal.key --genesis genesis.toml")]
    Request(Box<RequestArgs>),
    /// Enrol a terminal at a facility, or a list of terminals (for officers)
    #[command(after_help = "A list has the columns `terminal`, `public_key`, `facility` and optionally `name`.\n\n\
        Examples:\n  \
        warifu terminal enrol --code 7Q0M-1ZKD-94XW-B3TR-H6AE --facility 1310000001 \\\n    \
        --genesis genesis.toml --approve-with op-1.key\n  \
        warifu terminal enrol --terminal 5b20... --public-key ed25519:c4a1... --facility 1310000001 \\\n    \
        --genesis genesis.toml --order-out terminal.json\n  \
        warifu terminal enrol --list terminals.csv --genesis genesis.toml --approve-with op-1.key")]
    Enrol {
        /// The code that `warifu terminal request` has shown at the facility
        #[arg(long, conflicts_with_all = ["list", "terminal", "public_key"])]
        code: Option<TerminalCode>,
        /// Terminal ID, as printed by `warifu terminal new-key`
        #[arg(long, required_unless_present_any = ["list", "code"], conflicts_with = "list")]
        terminal: Option<TerminalId>,
        /// Terminal's public key, as printed by `warifu terminal new-key`
        #[arg(long, required_unless_present_any = ["list", "code"], conflicts_with = "list")]
        public_key: Option<PublicKey>,
        /// ID of the facility that the terminal belongs to
        #[arg(long, required_unless_present = "list", conflicts_with = "list")]
        facility: Option<Name>,
        /// Name or place of the terminal, for lists
        #[arg(long, value_name = "TEXT", conflicts_with = "list")]
        name: Option<Note>,
        #[command(flatten)]
        list: ListArgs,
        #[command(flatten)]
        batch: BatchArgs,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// List enrolled terminals (for officers)
    List {
        /// Show only the terminals of this facility
        #[arg(long)]
        facility: Option<Name>,
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Retire an enrolled terminal (for officers)
    Retire {
        /// Terminal ID
        terminal: TerminalId,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Open a signing session with the holder's card and PIN
    #[command(after_help = "The holder enters the PIN once. Documents are then signed without the PIN until the \
        session expires or reaches its limit.\n\n\
        Example:\n  \
        warifu terminal login --facility 1310000001 --terminal-key terminal.key --card mnc \\\n    \
        --genesis genesis.toml --hours 10 --max 300 --out session.json")]
    Login(Box<LoginArgs>),
    /// Show a holder's credential, its state and its certificate's expiry
    #[command(
        after_help = "Examples:\n  warifu terminal credential --card mnc\n  warifu terminal credential --holder dr-1"
    )]
    Credential(Box<CredentialArgs>),
    /// Run the agent, which signs documents for the software on this machine
    #[command(after_help = "The agent handles cards, PINs, sessions and retries. Run exactly one agent per machine. \
        Applications connect to it on the loopback interface, with a token. deploy/config/agent.toml describes the \
        configuration.\n\n\
        Example:\n  \
        warifu terminal serve --config agent.toml")]
    Serve(ServeArgs),
    /// Prepare this machine for software that calls the national remote-signing adapter (for administrators)
    #[command(after_help = "It writes a TLS certificate for the adapter's host name, has this machine trust it, and \
        adds the name to the hosts file. It shows these changes first.\n\n\
        Example:\n  \
        warifu terminal prepare-adapter --config agent.toml")]
    PrepareAdapter(AdapterArgs),
    /// Check the data of documents as signing does, without an agent, a login or a signature
    #[command(after_help = "The exit code is 1 if any file is refused. Warnings do not change it.\n\n\
        Examples:\n  \
        warifu terminal check prescription.csv\n  \
        warifu terminal check --kind dispensing --json dispensing.csv dispensed.xml")]
    Check(CheckArgs),
    /// Sign a document, through the agent or with a session file
    #[command(after_help = "If the outcome is unknown, run the same command again. It resends the same request, so \
        the document is signed only once.\n\n\
        Examples:\n  \
        # Through the agent\n  \
        warifu terminal sign prescription.csv signed.xml --holder dr-1 --agent agent.toml\n  \
        # With a session from `warifu terminal login`\n  \
        warifu terminal sign prescription.xml --session session.json --kind prescription \\\n    \
        --reference visit-0001-1 --out signed.xml")]
    Sign(Box<SignArgs>),
    /// List or close a holder's sessions on all terminals, using the holder's card
    #[command(after_help = "Use this command if a session file is lost, or if the holder is still logged in at \
        another terminal. Only the card that opened a session can close it.\n\n\
        Examples:\n  \
        warifu terminal sessions --card mnc --genesis genesis.toml\n  \
        warifu terminal sessions --card mnc --genesis genesis.toml --end-all")]
    Sessions(Box<SessionsArgs>),
    /// Make or end the handover code of a My Number Card, before the card is renewed
    #[command(
        after_help = "With the code, the renewed card is bound without a notice period. The code is shown once, \
        lasts 120 days, and replaces the card's earlier one.\n\n\
        Example:\n  \
        warifu terminal handover --facility 1310000001 --terminal-key terminal.key --card mnc \\\n    \
        --genesis genesis.toml"
    )]
    Handover(Box<HandoverArgs>),
    /// Cancel a card that waits to be bound to the holder's key, with a card that can log in
    #[command(after_help = "Example:\n  \
        warifu terminal cancel-card HASH --facility 1310000001 --terminal-key terminal.key \\\n    \
        --card mnc --genesis genesis.toml")]
    CancelCard(Box<CancelCardArgs>),
    /// Close a session and delete its key
    #[command(after_help = "Example:\n  warifu terminal logout --session session.json")]
    Logout {
        /// Session file from `warifu terminal login`
        #[arg(long, value_name = "FILE")]
        session: PathBuf,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// A new terminal, in JSON.
#[derive(Serialize)]
struct NewTerminal {
    terminal: TerminalId,
    key: PublicKey,
}

/// Runs a subcommand.
pub(crate) async fn run(command: TerminalCommand, console: Console) -> Result<(), CommandError> {
    match command {
        TerminalCommand::NewKey { out, p256 } => {
            let key = TerminalKey::generate(key_kind(p256))?;
            key.save(&out)?;
            let new = NewTerminal { terminal: key.terminal, key: key.public() };
            console.data(&new, || {
                format!(
                    "terminal {}\nkey      {}\nnext, ask to be enrolled with `warifu terminal request`, or have an \
                     officer run: warifu terminal enrol --terminal {} --public-key {} --facility FACILITY --genesis FILE",
                    new.terminal, new.key, new.terminal, new.key
                )
            });
            Ok(())
        }
        TerminalCommand::Request(args) => request(*args, console).await,
        TerminalCommand::Enrol { code: Some(code), facility: Some(facility), name, batch, order, .. } => {
            batch.run(BatchRequest::TerminalByCode { facility, code, name }, &order, console).await
        }
        TerminalCommand::Enrol {
            terminal: Some(terminal),
            public_key: Some(key),
            facility: Some(facility),
            name: None,
            batch,
            order,
            ..
        } if !batch.is_given() => order
            .order(OrderCommand::EnrolTerminal { terminal, facility, key }, console)
            .await
            .map_err(|error| match error {
                CommandError::Order(warifu_desk::orders::OrderError::Api(refused))
                    if refused.is(warifu_api::ProblemCode::ObjectVersionMoved) =>
                {
                    CommandError::TerminalUsed { terminal }
                }
                error => error,
            }),
        TerminalCommand::Enrol { terminal, public_key, facility, name, list, batch, order, .. } => {
            let row = [
                ("terminal", terminal.map(|id| id.to_string())),
                ("public_key", public_key.map(|key| key.to_string())),
                ("facility", facility.map(|id| id.to_string())),
                ("name", name.map(String::from)),
            ];
            let list = list.read()?.unwrap_or_else(|| List::of_row(&row));
            batch.run(BatchRequest::Terminals(list), &order, console).await
        }
        TerminalCommand::List { facility, rows, connection } => {
            rows.print(&terminals(&connection.client()?, facility.as_ref()).await?, console)
        }
        TerminalCommand::Retire { terminal, order } => {
            order.order(OrderCommand::RetireTerminal { terminal }, console).await
        }
        TerminalCommand::Login(args) => login(&args, console).await,
        TerminalCommand::Credential(args) => credential(&args, console).await,
        TerminalCommand::Serve(args) => serve(&args, console).await,
        TerminalCommand::PrepareAdapter(args) => prepare_adapter(&args, console),
        TerminalCommand::Check(args) => check(&args, console),
        TerminalCommand::Sign(args) => match &args.holder {
            Some(holder) => sign_by_agent(&args, holder, console).await,
            None => sign(&args, console).await,
        },
        TerminalCommand::Handover(args) => handover(&args, console).await,
        TerminalCommand::CancelCard(args) => cancel_card(&args, console).await,
        TerminalCommand::Sessions(args) => sessions(&args, console).await,
        TerminalCommand::Logout { session, connection } => {
            let file = SessionFile::open_in_turn(&session).await?;
            let id = file.secret.session();
            let answer = connection.client()?.close_session(&close(id, &file.secret.key)?).await?;
            file.end(&answer)?;
            console.data(&answer, || format!("session {id} is closed, and its key was deleted"));
            Ok(())
        }
    }
}

/// Reads CA certificates. A file may contain several.
fn read_intermediates(paths: &[PathBuf]) -> Result<Vec<Certificate>, TerminalError> {
    let read = paths.iter().map(|path| files::read_certificates(path)).collect::<Result<Vec<_>, _>>()?;
    Ok(read.into_iter().flatten().collect())
}

const fn key_kind(p256: bool) -> KeyKind {
    if p256 { KeyKind::P256 } else { KeyKind::Ed25519 }
}
