//! `warifu terminal serve`: the agent as a process, with its log.

use std::fmt;
use std::io::IsTerminal as _;
use std::path::PathBuf;

use tracing::field::Field;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use warifu_agent::{AgentConfig, AgentError, TOKENS_DIRECTORY, start};
use warifu_core::printable;

use crate::console::Console;

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct ServeArgs {
    /// Agent configuration file (agent.toml)
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    pub(crate) config: PathBuf,
}

/// Runs the agent until the process is interrupted.
pub(super) async fn serve(args: &ServeArgs, console: Console) -> Result<(), AgentError> {
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(std::io::stderr().is_terminal());
    let log = log.fmt_fields(debug_fn(write_field).delimited(" "));
    // A program that embeds the agent has already installed a subscriber.
    let _ = log.with_max_level(tracing::Level::INFO).try_init();
    warifu_client::hardening::harden_agent();
    let config = AgentConfig::load(&args.config)?;
    let tokens = config.state.join(TOKENS_DIRECTORY);
    let mut serving = start(config).await?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), address = %serving.address, "the agent has started");
    console.print(format!(
        "The agent is at http://{}/ for browsers, and at http://{}/v1/ for applications with a token from {}.",
        serving.address,
        serving.address,
        tokens.display()
    ));
    tokio::select! {
        () = serving.wait() => {}
        () = warifu_client::interrupt::interrupted() => {}
    }
    Ok(())
}

/// Writes a field of the log as text: paths and answers of coordinators may hold control characters.
fn write_field(out: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let value = printable::line(&format!("{value:?}"));
    if field.name() == "message" { out.write_str(&value) } else { write!(out, "{field}={value}") }
}
