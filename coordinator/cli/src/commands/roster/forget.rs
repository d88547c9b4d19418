//! `warifu roster forget`: the way out when the remembered roster is damaged, or is not the sites'.

use std::path::PathBuf;

use serde::Serialize;
use warifu_client::cluster::{ChainMemory, load_genesis};
use warifu_client::files;

use crate::console::Console;
use crate::error::CommandError;

const RISK: &str = "without its memory, this machine can be shown an old roster, whose retired keys can then sign false \
    facts and receipts: a stop could be called done while the doctor signs on. Before its next use, set the roster pin \
    that t sites print alike (`warifu-node admin roster-pin`)";

#[derive(clap::Args, Debug)]
#[command(
    after_help = "The memory keeps a coordinator from leading this machine back to retired keys. Forget it only \
    if it is damaged, or if t sites confirm that their roster is another one. Stop a console or service first.\n\n\
    Example:\n  \
    warifu roster forget --genesis genesis.toml"
)]
pub(crate) struct ForgetArgs {
    /// Signed genesis file of the cluster
    #[arg(long, value_name = "FILE", env = "WARIFU_GENESIS")]
    genesis: PathBuf,

    /// Directory in which a registrar, agent or gateway remembers the roster [default: that of this user's commands]
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,

    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Forgotten {
    /// The file that was removed, if there was one.
    forgotten: Option<PathBuf>,
}

pub(super) fn run(args: &ForgetArgs, console: Console) -> Result<(), CommandError> {
    let cluster = load_genesis(&args.genesis)?.cluster();
    let memory = match &args.state {
        Some(directory) => Some(ChainMemory::new(&files::absolute(directory)?, cluster)),
        None => ChainMemory::of_user(cluster),
    };
    let mut forgotten = None;
    if let Some(memory) = memory
        && let Some(file) = memory.files().into_iter().next()
    {
        console.warn(RISK);
        console.confirm("Forget the roster?", args.yes)?;
        forgotten = memory.forget()?.then_some(file);
    }
    let result = Forgotten { forgotten };
    console.data(&result, || match &result.forgotten {
        Some(path) => format!("the roster is forgotten: {} was removed", path.display()),
        None => format!("no roster of cluster {cluster} is remembered here"),
    });
    Ok(())
}
