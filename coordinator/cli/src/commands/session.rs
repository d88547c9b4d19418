//! `warifu session`: listing and closing holders' sessions as an officer.

use warifu_desk::directory::{self, CredentialRef};
use warifu_protocol::{Name, OrderCommand, SessionId};

use super::terminal::sessions_table;
use crate::args::{ConnectionArgs, OrderArgs, RowsArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum SessionCommand {
    /// List open sessions, of everybody or of one credential
    #[command(
        after_help = "A platform's client certificate can list only the sessions of one credential ID, and only \
        those at that platform's facilities.\n\n\
        Examples:\n  \
        warifu session list --facility 1310000001 --csv > sessions.csv\n  \
        warifu session list dr-1 --api https://coordinator:8443 --ca ca.pem --cert ca-desk.pem \\\n    \
        --key ca-desk.key"
    )]
    List {
        /// Credential ID or holder ID
        credential: Option<CredentialRef>,
        /// Show only the sessions at this facility
        #[arg(long)]
        facility: Option<Name>,
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Close a holder's session with an officer's order
    #[command(after_help = "Example:\n  warifu session close 41d7... --genesis genesis.toml --order-out close.json")]
    Close {
        /// Session ID, as printed by `warifu session list`
        session: SessionId,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// Runs a command on sessions.
pub(crate) async fn run(command: SessionCommand, console: Console) -> Result<(), CommandError> {
    match command {
        SessionCommand::List { credential: Some(named), facility: None, rows: RowsArgs { csv: false }, connection } => {
            let sessions = connection.client()?.open_sessions(named.id(&connection.connection()).await?).await?;
            console.data(&sessions, || sessions_table(&sessions));
        }
        SessionCommand::List { credential, facility, rows, connection } => {
            let mut open = directory::sessions(&connection.client()?, facility.as_ref()).await?;
            if let Some(named) = credential {
                let credential = named.id(&connection.connection()).await?;
                open.retain(|row| row.person.credential == credential);
            }
            rows.print(&open, console)?;
        }
        SessionCommand::Close { session, order } => {
            order.order(OrderCommand::CloseSession { session }, console).await?;
        }
    }
    Ok(())
}
