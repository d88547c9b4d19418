//! `warifu session`: listing and closing holders' sessions as an officer.

use warifu_protocol::{CredentialId, OrderCommand, SessionId};

use super::terminal::sessions_table;
use crate::args::{ConnectionArgs, OrderArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum SessionCommand {
    /// List the open sessions of a credential
    #[command(
        after_help = "A platform's client certificate shows only the sessions at that platform's facilities.\n\n\
        Example:\n  \
        warifu session list 6f1e... --api https://coordinator:8443 --ca ca.pem --cert ca-desk.pem \\\n    \
        --key ca-desk.key"
    )]
    List {
        /// Credential ID
        credential: CredentialId,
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
        SessionCommand::List { credential, connection } => {
            let sessions = connection.client()?.open_sessions(credential).await?;
            console.data(&sessions, || sessions_table(&sessions));
        }
        SessionCommand::Close { session, order } => {
            order.order(OrderCommand::CloseSession { session }, console).await?;
        }
    }
    Ok(())
}
