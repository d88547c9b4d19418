//! `warifu crl`: uploading, fetching and listing CRLs.

mod fetch;
mod list;
mod watch;

use std::path::PathBuf;

use warifu_client::files;
use warifu_client::trust::load_crls;
use warifu_desk::crl::{FetchError, UnreadableCrl, crl_set, issuer_of, one_crl};
use warifu_pki::{Crl, Profile};

use self::fetch::{SourceArgs, fetch};
use self::list::{ListArgs, list};
use self::watch::{WatchArgs, watch};
use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

#[derive(clap::Subcommand, Debug)]
pub(crate) enum CrlCommand {
    /// Upload CRLs from files to the cluster
    #[command(after_help = "Each CRL is verified, and becomes active once it is completely uploaded. Several CRLs \
        share one order. `officer submit --crl` accepts the same files and directories.\n\n\
        Examples:\n  \
        warifu crl update jpki.crl --genesis genesis.toml --approve-with op-1.key\n  \
        warifu crl update crls/ --genesis genesis.toml --approve-with op-1.key")]
    Update {
        /// File with one or more CRLs (DER or PEM), or a directory of such files
        #[arg(required = true, value_name = "FILE|DIR")]
        files: Vec<PathBuf>,
        /// Certificate of a CRL issuer that is not pinned itself but was issued by a pinned CA (repeatable)
        #[arg(long, value_name = "FILE")]
        issuer: Vec<PathBuf>,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Download CRLs from their CAs and upload the new ones to the cluster
    #[command(after_help = "CRLs that are already active are skipped. More than four new CRLs share one order. Run \
        this command from a timer, with an administrator's key, which can only load CRLs.\n\n\
        Examples:\n  \
        warifu crl fetch http://crl.example.jp/cards.crl --dir crls --genesis genesis.toml \\\n    \
        --approve-with crl-loader.key --yes\n  \
        warifu crl fetch --sources municipalities.txt --dir crls --genesis genesis.toml \\\n    \
        --approve-with crl-loader.key --yes")]
    Fetch {
        #[command(flatten)]
        sources: SourceArgs,
        #[command(flatten)]
        order: Box<OrderArgs>,
    },
    /// Run `fetch` periodically until interrupted, retrying after failures
    #[command(after_help = "Requires --approve-with and --yes, and stops on Ctrl-C or SIGTERM. Give it an \
        administrator's key, which can only load CRLs.\n\n\
        Example:\n  \
        warifu crl watch http://crl.example.jp/cards.crl --dir crls --every 21600 \\\n    \
        --genesis genesis.toml --approve-with crl-loader.key \\\n    \
        --passphrase-file crl-loader.pass --yes")]
    Watch(Box<WatchArgs>),
    /// List the active CRLs
    #[command(after_help = "A CA with many CRLs gets one summary row, and its stale CRLs are named below the table.")]
    List(ListArgs),
}

/// Runs a command on CRLs.
pub(crate) async fn run(command: CrlCommand, console: Console) -> Result<(), CommandError> {
    match command {
        CrlCommand::Update { files, issuer, order } => {
            let lists = read_crls(&files, console)?;
            let issuers = issuer.iter().map(|path| files::read_authority(path)).collect::<Result<Vec<_>, _>>()?;
            let desk = order.current_desk().await?;
            let request = match (&lists[..], &issuers[..]) {
                ([one], []) => one_crl(one, None)?,
                // The nodes would try no pinned CA for an order that names an issuer.
                ([one], [_]) => one_crl(one, issuer_of(&Crl::parse(one).map_err(UnreadableCrl::from)?, &issuers))?,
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

/// Reads the CRLs of an order. An unusable one is an error, because officers approve the files as a whole.
pub(super) fn read_crls(paths: &[PathBuf], console: Console) -> Result<Vec<Vec<u8>>, FetchError> {
    let mut all = Vec::new();
    for path in paths {
        let mut found = load_crls(path, Profile::Current)?;
        let error = found.unusable.pop();
        found.unused().iter().for_each(|remark| console.warn(remark));
        error.map_or(Ok(()), Err)?;
        all.extend(found.take_usable().into_iter().map(|one| one.der));
    }
    Ok(all)
}
