//! `warifu facility`: clinics and pharmacies.

use warifu_desk::batch::{BatchRequest, List};
use warifu_desk::directory::facilities;
use warifu_protocol::{Name, Note, OrderCommand};

use crate::args::{BatchArgs, ConnectionArgs, ListArgs, OrderArgs, RowsArgs};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum FacilityCommand {
    /// Enrol a clinic or pharmacy, or a list of them
    #[command(after_help = "A list has the columns `facility` and optionally `name`. For a facility that is already \
        enrolled, only a new name is recorded.\n\n\
        Examples:\n  \
        warifu facility enrol 1310000001 --genesis genesis.toml --approve-with op-1.key\n  \
        warifu facility enrol --list facilities.csv --genesis genesis.toml --approve-with op-1.key")]
    Enrol {
        /// Facility ID, such as the ten-digit institution code
        #[arg(required_unless_present = "list", conflicts_with = "list")]
        facility: Option<Name>,
        /// Name of the facility, for lists
        #[arg(long, value_name = "TEXT", requires = "facility", conflicts_with = "list")]
        name: Option<Note>,
        #[command(flatten)]
        list: ListArgs,
        #[command(flatten)]
        batch: BatchArgs,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// End a facility's enrolment, so that nobody can sign there
    #[command(after_help = "Its terminals cannot open sessions, and its open sessions cannot sign. `facility enrol` \
        reverses this.\n\n\
        Example:\n  \
        warifu facility end 1310000001 --genesis genesis.toml --approve-with op-1.key")]
    End {
        /// Facility ID
        facility: Name,
        #[command(flatten)]
        batch: BatchArgs,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// List facilities
    List {
        #[command(flatten)]
        rows: RowsArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// Runs a command on facilities.
pub(crate) async fn run(command: FacilityCommand, console: Console) -> Result<(), CommandError> {
    match command {
        FacilityCommand::Enrol { facility: Some(facility), name: None, batch, order, .. } if !batch.is_given() => {
            order.order(OrderCommand::EnrolFacility { facility }, console).await
        }
        FacilityCommand::Enrol { facility, name, list, batch, order } => {
            let row = [("facility", facility.map(|id| id.to_string())), ("name", name.map(String::from))];
            let list = list.read()?.unwrap_or_else(|| List::of_row(&row));
            batch.run(BatchRequest::Facilities(list), &order, console).await
        }
        FacilityCommand::End { facility, batch, order } => {
            batch.run(BatchRequest::EndFacility(facility), &order, console).await
        }
        FacilityCommand::List { rows, connection } => rows.print(&facilities(&connection.client()?).await?, console),
    }
}
