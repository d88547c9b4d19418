//! `warifu support-bundle`: one file that tells an engineer how this machine's daemons and the cluster are.

mod bundle;
mod pages;
mod redaction;
mod settings;

use std::path::{Path, PathBuf};

use futures::future::join_all;
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_SECRET};

use self::bundle::Part;
use self::settings::Settings;
use super::status;
use crate::args::{ConnectionArgs, TrustArgs, check_new_file};
use crate::console::Console;
use crate::error::{CommandError, Exit};

#[derive(clap::Args, Debug)]
pub(crate) struct SupportBundleArgs {
    /// Settings file of a node, coordinator, gateway or registrar on this machine; may be repeated
    #[arg(long, value_name = "FILE", required = true, num_args = 1..)]
    config: Vec<PathBuf>,
    /// New ZIP file, which only its owner can read
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    #[command(flatten)]
    trust: TrustArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Writes all that can be had, and names the rest.
pub(crate) async fn run(args: SupportBundleArgs) -> Result<Exit, CommandError> {
    let console = Console::new(false);
    check_new_file(&args.out)?;
    let daemons = join_all(args.config.iter().zip(1..).map(|(path, number)| daemon(path, number)));
    let (status, daemons) = tokio::join!(cluster_status(&args, console), daemons);
    let parts = Vec::from_iter(status.into_iter().chain(daemons.into_iter().flatten()));
    let archive = bundle::pack(&parts).map_err(|error| files::system("create", &args.out, error))?;
    files::write_new(&args.out, &archive, MODE_SECRET)?;

    let missing = bundle::missing(&parts);
    for (name, reason) in &missing {
        console.warn(format!("the bundle lacks {name}: {reason}"));
    }
    console.print(format!("wrote {} of {} parts to {}", parts.len() - missing.len(), parts.len(), args.out.display()));
    Ok(if missing.is_empty() { Exit::Done } else { Exit::Unknown })
}

/// Returns `None` if no coordinator is given.
async fn cluster_status(args: &SupportBundleArgs, console: Console) -> Option<Part> {
    args.connection.api.as_ref()?;
    let timeout = args.connection.timeout.min(warifu_daemon::probe::DEADLINE.as_secs());
    let status = status::json(&args.trust, &ConnectionArgs { timeout, ..args.connection.clone() }, console).await;
    Some(Part { name: "status.json".to_owned(), content: status.map(redaction::status).map_err(|error| chain(&error)) })
}

/// Returns the parts of one daemon. `number` is the place of its settings file on the command line.
async fn daemon(path: &Path, number: usize) -> Vec<Part> {
    let settings = match Settings::read(path) {
        Ok(settings) => settings,
        Err(reason) => return vec![Part { name: format!("{number}-unknown"), content: Err(reason) }],
    };
    let page = async |path| pages::get(settings.health_address()?, path).await;
    let (ready, metrics, log) = tokio::join!(page("/readyz"), page("/metrics"), page("/logz"));
    let contents = [
        ("settings.toml", Ok(settings.shown())),
        ("readyz.txt", ready.map(|page| redaction::text(&page))),
        ("metrics.txt", metrics.map(|page| redaction::metrics(&page))),
        ("log.jsonl", log.and_then(|page| pages::log_lines(&page))),
    ];
    let kind = settings.kind.name;
    contents.into_iter().map(|(file, content)| Part { name: format!("{number}-{kind}/{file}"), content }).collect()
}
