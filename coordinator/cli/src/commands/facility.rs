//! `warifu facility`: clinics and pharmacies.

use warifu_protocol::{Name, OrderCommand};

use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

/// Clinics and pharmacies
#[derive(clap::Subcommand, Debug)]
pub(crate) enum FacilityCommand {
    /// Enrol a clinic or pharmacy
    Enrol {
        /// Its identifier, for instance the ten-digit institution code
        facility: Name,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// Runs a command on facilities.
///
/// # Errors
/// See [`CommandError`].
pub(crate) async fn run(command: FacilityCommand, console: Console) -> Result<(), CommandError> {
    let FacilityCommand::Enrol { facility, order } = command;
    order.order(OrderCommand::EnrolFacility { facility }, console).await
}
