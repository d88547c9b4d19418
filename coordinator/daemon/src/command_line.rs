//! The command line of `warifu-coordinator`.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::{Parser, Subcommand};
use warifu_daemon::probe;
use warifu_daemon::{Log, Process, ReloadError, Reloaded};
use warifu_https::log_renewal;

use crate::config::Config;
use crate::daemon::{self, RunError, Running};
use crate::drain;

/// Arguments of the program.
#[derive(Parser, Debug, Clone)]
#[command(
    name = "warifu-coordinator",
    version,
    about = "Run a Warifu coordinator, which relays logins, orders and signing requests to the nodes and combines their \
         signature shares.",
    after_help = "SIGHUP reloads the HTTPS certificate, the clients and the log filter.\n\n\
                  Examples:\n  warifu-coordinator check --config coordinator.toml\n  \
                  warifu-coordinator --config coordinator.toml",
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
pub struct Args {
    /// Path of the configuration file (TOML).
    #[arg(long, required = true)]
    pub config: Option<PathBuf>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand, Debug, Clone)]
enum Command {
    /// Check the configuration and the files that it names, without starting.
    ///
    /// The result is printed as JSON. The exit code is 1 if the coordinator could not start with them.
    Check {
        /// The coordinator's configuration file.
        #[arg(long)]
        config: PathBuf,
    },
    /// Print the running coordinator's /readyz, and exit with code 1 unless it is ready.
    Probe {
        /// The coordinator's configuration file.
        #[arg(long)]
        config: PathBuf,
        /// Ask /healthz instead, which only shows that the process responds.
        #[arg(long)]
        live: bool,
    },
    /// Take the running coordinator out of service before it is stopped.
    ///
    /// It sends new logins and documents to the other coordinators, finishes those in hand, and still passes on stops.
    /// If the nodes see no other coordinator that serves, the exit code is 1 and it keeps serving. A restart ends the
    /// drain. Run this on the coordinator's machine, as root or as its user.
    Drain {
        /// The coordinator's configuration file.
        #[arg(long)]
        config: PathBuf,
        /// Take a drained coordinator back into service.
        #[arg(long)]
        cancel: bool,
    },
}

/// Carries out a command, or runs the coordinator until SIGTERM or SIGINT.
///
/// # Errors
/// Fails if the command fails or the coordinator cannot start. The caller prints the error.
pub fn run_daemon(args: &Args) -> Result<(), RunError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(system)?;
    let text = match (&args.command, &args.config) {
        (Some(Command::Check { config }), _) => {
            let config = Config::load(config)?;
            config.log.parse_filter()?;
            let cluster = daemon::check(&config)?;
            let checked =
                serde_json::json!({ "coordinator": config.name, "cluster": cluster, "clients": config.clients.len() });
            format!("{checked:#}")
        }
        (Some(Command::Probe { config, live }), _) => {
            runtime.block_on(probe::ask(Config::load(config)?.metrics, if *live { "/healthz" } else { "/readyz" }))?
        }
        (Some(Command::Drain { config, cancel }), _) => {
            let drained = runtime.block_on(drain::ask(Config::load(config)?.metrics, !cancel))?;
            format!("{:#}", serde_json::json!(drained))
        }
        (None, Some(path)) => return runtime.block_on(serve(path)),
        (None, None) => unreachable!("clap requires --config without a command"),
    };
    // The exit code gives the result even if standard output is closed.
    let _ = writeln!(std::io::stdout(), "{text}");
    Ok(())
}

async fn serve(path: &Path) -> Result<(), RunError> {
    let config = Config::load(path)?;
    let process = Process::new("coordinator", Log::start(&config.log)).map_err(system)?;
    daemon::run(config.clone(), async |running: &Running| {
        process.until_shutdown(|| reload(running, &config, path)).await
    })
    .await
}

fn reload(running: &Running, started_with: &Config, path: &Path) -> Result<Reloaded, ReloadError> {
    log_renewal(running.renew_certificate());
    // A file that is refused for its size must raise the alert too.
    if let Ok(file) = path.metadata() {
        running.set_config_bytes(file.len());
    }
    let config = Config::load(path)?;
    let filter = config.log.parse_filter()?;
    running.replace_clients(&config.clients);
    tracing::info!(clients = config.clients.len(), "the clients were replaced");
    Ok(Reloaded {
        applied: "the clients and the log filter",
        filter,
        needs_restart: started_with.needs_restart_for(config),
    })
}

const fn system(source: std::io::Error) -> RunError {
    RunError::System { source }
}
