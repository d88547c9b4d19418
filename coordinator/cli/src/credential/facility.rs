//! The commands on facilities and sessions.

use warifu_protocol::{CredentialId, Name, OrderCommand, SessionId};

use super::error::CredentialError;
use crate::args::ConnectionArgs;
use crate::commands::terminal::sessions_table;
use crate::console::Console;
use crate::orders::OrderArgs;

/// Clinics and pharmacies
#[derive(clap::Subcommand, Debug)]
pub enum FacilityCommand {
    /// Enrol a clinic or pharmacy
    Enrol {
        /// Its identifier, for instance the ten-digit institution code
        facility: Name,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// Holders' sessions, as officers see them
#[derive(clap::Subcommand, Debug)]
pub enum SessionCommand {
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

/// Runs a command on facilities.
///
/// # Errors
/// See [`CredentialError`].
pub async fn run_facility(command: FacilityCommand, console: Console) -> Result<(), CredentialError> {
    let FacilityCommand::Enrol { facility, order } = command;
    let context = order.context(console)?;
    order.dispatch(&context, OrderCommand::EnrolFacility { facility }, None).await?;
    Ok(())
}

/// Runs a command on sessions.
///
/// # Errors
/// See [`CredentialError`].
pub async fn run_session(command: SessionCommand, console: Console) -> Result<(), CredentialError> {
    match command {
        SessionCommand::List { credential, connection } => {
            let sessions = connection.client()?.open_sessions(credential).await?;
            console.data(&sessions, || sessions_table(&sessions));
        }
        SessionCommand::Close { session, order } => {
            let context = order.context(console)?;
            order.dispatch(&context, OrderCommand::CloseSession { session }, None).await?;
        }
    }
    Ok(())
}
