//! `warifu terminal request`: a new terminal asks to be enrolled.

use std::path::PathBuf;

use serde_json::json;
use warifu_agent::AgentConfig;
use warifu_api::TerminalShown;
use warifu_client::cluster::load_genesis;
use warifu_client::keys::TerminalKey;
use warifu_client::terminal::TerminalCode;
use warifu_protocol::Name;

use crate::args::{ConnectionArgs, required_genesis};
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Args, Debug)]
pub(crate) struct RequestArgs {
    /// The agent's configuration, from which the facility, the key, the genesis and the connection are taken
    #[arg(long, value_name = "FILE", conflicts_with_all = ["facility", "terminal_key"])]
    agent: Option<PathBuf>,
    /// ID of the facility that the terminal belongs to
    #[arg(long, required_unless_present = "agent")]
    facility: Option<Name>,
    /// Terminal key file from `warifu terminal new-key`
    #[arg(long, value_name = "FILE", required_unless_present = "agent")]
    terminal_key: Option<PathBuf>,
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn request(args: RequestArgs, console: Console) -> Result<(), CommandError> {
    let (facility, key, genesis, client) = match (args.agent, args.facility.zip(args.terminal_key)) {
        (Some(file), _) => {
            let config = AgentConfig::load(&file)?;
            (config.facility, config.terminal_key, config.genesis, config.coordinators.client()?)
        }
        (None, Some((facility, key))) => {
            (facility, key, required_genesis(args.genesis.as_deref())?.to_owned(), args.connection.client()?)
        }
        (None, None) => unreachable!("the parser asks for one of them"),
    };
    let key = TerminalKey::load(&key)?;
    let terminal = TerminalShown { facility: facility.clone(), terminal: key.terminal, key: key.public() };
    let code = TerminalCode::of(load_genesis(&genesis)?.cluster(), &terminal).to_string();
    client.request_terminal(&terminal).await?;
    console.data(&json!({ "facility": facility, "terminal": key.terminal, "code": code }), || {
        format!(
            "端末の登録を依頼しました。認証局の窓口に、次の 2 つを伝えてください。\n\
             This terminal has asked to be enrolled. Tell the CA's desk:\n\n  \
             医療機関コード / facility: {facility}\n  \
             端末コード / code: {code}"
        )
    });
    Ok(())
}
