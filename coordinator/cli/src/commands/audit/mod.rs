//! `warifu audit`: the auditor's commands.

mod search;
mod source;

use crate::console::Console;
use crate::error::{CommandError, Exit};

#[derive(clap::Subcommand, Debug)]
pub(crate) enum AuditCommand {
    /// Search the sites' audit logs by holder, time, facility, document and kind of event
    #[command(after_help = search::AFTER_HELP)]
    Search(Box<search::SearchArgs>),
}

pub(crate) async fn run(command: AuditCommand, console: Console) -> Result<Exit, CommandError> {
    match command {
        AuditCommand::Search(args) => search::run(&args, console).await,
    }
}
