//! `warifu facility`: clinics and pharmacies.

use warifu_protocol::{Name, OrderCommand};

use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum FacilityCommand {
    /// Enrol a clinic or pharmacy
    #[command(after_help = "Example:\n  \
        warifu facility enrol 1310000001 --genesis genesis.toml --approve-with op-1.key")]
    Enrol {
        /// Facility ID, such as the ten-digit institution code
        facility: Name,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// Runs a command on facilities.
pub(crate) async fn run(command: FacilityCommand, console: Console) -> Result<(), CommandError> {
    let FacilityCommand::Enrol { facility, order } = command;
    order.order(OrderCommand::EnrolFacility { facility }, console).await
}
