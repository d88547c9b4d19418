//! `warifu crl`: CRLs on their way into the cluster, and those that are there.

mod fetch;
mod list;
mod watch;

use std::path::PathBuf;

use warifu_client::files;
use warifu_desk::crl::{crl_set, one_crl};

use self::fetch::{SourceArgs, fetch};
use self::list::{ListArgs, list};
use self::watch::{WatchArgs, watch};
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

/// Certificate revocation lists
#[derive(clap::Subcommand, Debug)]
pub(crate) enum CrlCommand {
    /// Bring CRLs into the cluster; each is checked and becomes active when all of it has arrived
    #[command(
        after_help = "Several CRLs take one order. `officer submit --crl` takes the same files and directories.\n\nExamples:\n  warifu crl update jpki.crl --genesis genesis.toml --approve-with op-1.key\n  warifu crl update lists-of-today --genesis genesis.toml --approve-with op-1.key"
    )]
    Update {
        /// The CRLs, DER or PEM, one or more in a file; of a directory, the files whose names end in .crl or .crls
        #[arg(required = true, value_name = "FILE|DIR")]
        files: Vec<PathBuf>,
        /// Certificate of its CA, where that is not pinned itself but was issued by a pinned one
        #[arg(long, value_name = "FILE")]
        issuer: Vec<PathBuf>,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Fetch CRLs from their CAs, and bring those that are new into the cluster
    #[command(
        after_help = "A source is an http:// or https:// address (a CRL's distribution point), a file or a directory. CRLs that are active already are left out; more than four new ones take one order.\nRun it by a timer with the key of an operator who has no other task.\n\nExamples:\n  warifu crl fetch http://crl.example.jp/cards.crl --dir lists --genesis genesis.toml --approve-with crl-op.key --yes\n  warifu crl fetch --sources municipalities.txt --dir lists --genesis genesis.toml --approve-with crl-op.key --yes"
    )]
    Fetch {
        /// What to fetch
        #[command(flatten)]
        sources: SourceArgs,
        /// The order
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// As `fetch`, again and again until Ctrl-C or SIGTERM; what fails is tried again
    #[command(
        after_help = "The process holds an operator's key, which can approve all that one operator may: give it a key and a machine of its own.\n\nExample:\n  warifu crl watch http://crl.example.jp/cards.crl --dir lists --every 21600 --genesis genesis.toml --approve-with crl-op.key --passphrase-file crl-op.pass --yes"
    )]
    Watch(Box<WatchArgs>),
    /// List the active CRLs; of a CA with many, how many there are and which are stale
    List(ListArgs),
}

/// Runs a command on CRLs.
///
/// # Errors
/// See [`CommandError`].
pub(crate) async fn run(command: CrlCommand, console: Console) -> Result<(), CommandError> {
    match command {
        CrlCommand::Update { files, issuer, order } => {
            let lists = files.iter().map(|path| files::read_crls(path)).collect::<Result<Vec<_>, _>>()?.concat();
            let issuers = issuer.iter().map(|path| files::read_authority(path)).collect::<Result<Vec<_>, _>>()?;
            let desk = order.desk()?;
            let request = match (&lists[..], &issuers[..]) {
                ([one], [] | [_]) => one_crl(one, issuers.first())?,
                _ => crl_set(&desk.cluster, &lists, &issuers)?,
            };
            order.run(&desk, request, console).await?;
        }
        CrlCommand::Fetch { sources, order } => fetch(&sources, &order, console).await?,
        CrlCommand::Watch(args) => watch(&args, console).await?,
        CrlCommand::List(args) => list(&args, console).await?,
    }
    Ok(())
}
