//! `warifu session`: holders' sessions, as officers see them.

use warifu_protocol::{CredentialId, OrderCommand, SessionId};

use super::terminal::sessions_table;
use crate::args::{ConnectionArgs, OrderArgs};
use crate::console::Console;
use crate::error::CommandError;

/// Holders' sessions, as officers see them
#[derive(clap::Subcommand, Debug)]
pub(crate) enum SessionCommand {
    /// List the open sessions of a credential; a platform's client sees those at its own facilities
    #[command(
        after_help = "Example:\n  warifu session list 6f1e... --api https://coordinator:7443 --ca ca.pem --cert ca-desk.pem --key ca-desk.key"
    )]
    List {
        /// The credential
        credential: CredentialId,
        /// How to reach the coordinator
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Close a session by order
    Close {
        /// The session
        session: SessionId,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// Runs a command on sessions.
///
/// # Errors
/// See [`CommandError`].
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
