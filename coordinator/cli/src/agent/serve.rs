//! Running the agent.

use std::fmt;
use std::io::IsTerminal as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::serve::ListenerExt as _;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tracing::field::Field;
use tracing_subscriber::field::MakeExt as _;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use warifu_core::printable;

use super::config::AgentConfig;
use super::desk::Agent;
use super::error::AgentError;
use super::folder;
use super::guard::{Guard, TOKENS_DIRECTORY};
use super::http::router;
use crate::console::Console;

/// Where the agent's configuration is
#[derive(clap::Args, Clone, Debug)]
pub struct ServeArgs {
    /// The agent's configuration, agent.toml
    #[arg(long, value_name = "FILE", env = "WARIFU_AGENT")]
    pub config: PathBuf,
}

/// A running agent. It ends when this is dropped.
#[derive(Debug)]
pub struct Serving {
    /// Where it is reached.
    pub address: SocketAddr,
    pub agent: Arc<Agent>,
    tasks: JoinSet<()>,
}

impl Serving {
    /// Waits until the agent ends, which it does not by itself.
    pub async fn wait(&mut self) {
        while self.tasks.join_next().await.is_some() {}
    }
}

/// Starts the agent.
///
/// # Errors
/// See [`AgentError`].
pub async fn start(mut config: AgentConfig) -> Result<Serving, AgentError> {
    let failed = |source| AgentError::Listen { address: config.listen, source };
    let listener = TcpListener::bind(config.listen).await.map_err(failed)?;
    config.listen = listener.local_addr().map_err(failed)?;
    let address = config.listen;
    let listener = listener.tap_io(|stream| {
        // Without it an answer may wait for the last one's receipt.
        let _ = stream.set_nodelay(true);
    });
    let agent = Arc::new(Agent::open(config)?);
    let router = router(Arc::clone(&agent), Guard::open(&agent.config)?);
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        // It ends only with the process.
        let _ = axum::serve(listener, router).await;
    });
    for place in 0..agent.folders.len() {
        let agent = Arc::clone(&agent);
        tasks.spawn(async move {
            let (folder, state) = &agent.folders[place];
            folder::watch(&agent, folder, state).await;
        });
    }
    let closer = Arc::clone(&agent);
    tasks.spawn(async move {
        loop {
            closer.send_closings().await;
            tokio::time::sleep(CLOSING_PAUSE).await;
        }
    });
    let upkeep = Arc::clone(&agent);
    tasks.spawn(async move {
        loop {
            upkeep.keep_up().await;
            tokio::time::sleep(UPKEEP_PAUSE).await;
        }
    });
    Ok(Serving { address, agent, tasks })
}

/// Runs the agent until the process is told to end.
///
/// # Errors
/// See [`AgentError`].
pub async fn serve(args: &ServeArgs, console: Console) -> Result<(), AgentError> {
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(std::io::stderr().is_terminal());
    let log = log.fmt_fields(debug_fn(write_field).delimited(" "));
    // Whoever runs it as a part of another program has a log already.
    let _ = log.with_max_level(tracing::Level::INFO).try_init();
    warifu_client::hardening::harden_agent();
    let config = AgentConfig::load(&args.config)?;
    let tokens = config.state.join(TOKENS_DIRECTORY);
    let mut serving = start(config).await?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), address = %serving.address, "the agent has started");
    console.say(format!(
        "The agent is at http://{}/ for people, and at http://{}/v1/ for programs with a token of {}.",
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

/// How often logouts are sent again that the cluster has not confirmed.
const CLOSING_PAUSE: Duration = Duration::from_secs(3);
/// Writes a field of the log as text: paths and answers of coordinators may hold control characters.
fn write_field(out: &mut Writer<'_>, field: &Field, value: &dyn fmt::Debug) -> fmt::Result {
    let value = printable::line(&format!("{value:?}"));
    if field.name() == "message" { out.write_str(&value) } else { write!(out, "{field}={value}") }
}

/// How often it is looked for what is due by itself.
const UPKEEP_PAUSE: Duration = Duration::from_secs(30);
