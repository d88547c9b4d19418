//! `warifu policy`: showing and replacing the cluster policy.

use std::path::PathBuf;

use warifu_client::cluster::{load_cluster, load_genesis, read_toml};
use warifu_protocol::{OrderCommand, Policy};

use super::roster::{current_desk, order_change};
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum PolicyCommand {
    /// Print the policy as TOML, in the format that `set` reads
    Show {
        /// Signed genesis file of the cluster
        #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
        genesis: PathBuf,
        /// Roster file from `warifu roster export` [default: show the policy of the genesis]
        #[arg(long, value_name = "FILE", env = "WARIFU_ROSTER")]
        roster: Option<PathBuf>,
    },
    /// Replace the entire policy
    #[command(after_help = "Example:\n  warifu policy show --genesis genesis.toml > policy.toml\n  \
                            warifu policy set policy.toml --genesis genesis.toml --order-out policy.json")]
    Set {
        /// Policy file (TOML); omitted settings revert to their defaults
        file: PathBuf,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
}

/// Runs a command on the policy.
pub(crate) async fn run(command: PolicyCommand, console: Console) -> Result<(), CommandError> {
    match command {
        PolicyCommand::Show { genesis, roster } => {
            let cluster = load_cluster(&load_genesis(&genesis)?, roster.as_deref())?;
            if roster.is_none() {
                console.warn("this is the policy of the genesis; for later changes, pass --roster with the file of `warifu roster export`");
            }
            console.data(&cluster.policy, || toml::to_string_pretty(&cluster.policy).unwrap_or_default());
            Ok(())
        }
        PolicyCommand::Set { file, order } => {
            let policy = read_toml::<Policy>(&file, "policy")?;
            let desk = current_desk(&order).await?;
            policy.check(&desk.cluster.officers).map_err(|error| CommandError::Usage(error.to_string()))?;
            order_change(console, &order, &desk, OrderCommand::UpdatePolicy { policy }).await
        }
    }
}
