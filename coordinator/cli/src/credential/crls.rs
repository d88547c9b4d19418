//! `warifu crl`: CRLs on their way into the cluster, and those that are there.

use std::path::PathBuf;

use warifu_client::files;
use warifu_pki::{Certificate, Crl};
use warifu_protocol::{Blob, CrlSet, OrderCommand};

use super::crl_list::{ListArgs, list};
use super::crl_sources::{SourceArgs, fetch};
use super::error::CredentialError;
use super::watch::{WatchArgs, watch};
use crate::console::Console;
use crate::orders::{OrderArgs, OrderContext};

/// Certificate revocation lists
#[derive(clap::Subcommand, Debug)]
pub enum CrlCommand {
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
/// See [`CredentialError`].
pub async fn run_crl(command: CrlCommand, console: Console) -> Result<(), CredentialError> {
    match command {
        CrlCommand::Update { files, issuer, order } => {
            let lists = files.iter().map(|path| files::read_crls(path)).collect::<Result<Vec<_>, _>>()?.concat();
            let issuers = issuer.iter().map(|path| files::read_authority(path)).collect::<Result<Vec<_>, _>>()?;
            let crls = lists
                .iter()
                .map(|der| Crl::parse(der))
                .collect::<Result<Vec<_>, _>>()
                .map_err(|source| CredentialError::Crl { source })?;
            let context = order.context(console)?;
            match (&lists[..], &issuers[..]) {
                ([one], [] | [_]) => {
                    let issuer = issuers.first().map(|issuer| Blob::from(issuer.der()));
                    order.dispatch(&context, crl_command(one, issuer)?, Some(one)).await?;
                }
                _ => {
                    order
                        .dispatch(&context, set_command(&context, &lists, &crls, &issuers), Some(&lists.concat()))
                        .await?
                }
            }
        }
        CrlCommand::Fetch { sources, order } => fetch(&sources, &order, console).await?,
        CrlCommand::Watch(args) => watch(&args, console).await?,
        CrlCommand::List(args) => list(&args, console).await?,
    }
    Ok(())
}

/// The order that announces a CRL; `issuer` is the certificate of its CA where that is not pinned.
///
/// # Errors
/// [`CredentialError::Crl`] for what every node would refuse to read.
pub fn crl_command(der: &[u8], issuer: Option<Blob>) -> Result<OrderCommand, CredentialError> {
    let crl = Crl::parse(der).map_err(|source| CredentialError::Crl { source })?;
    Ok(match crl.number().to_u64() {
        Some(number) => OrderCommand::update_crl(der, number, issuer),
        // That order has no room for a longer one.
        None => CrlSet::pack([der]).announce(issuer.into_iter().collect()),
    })
}

/// The order that announces many CRLs, with those of the certificates that stand for a CA of theirs which is not
/// pinned.
pub(super) fn set_command(
    context: &OrderContext,
    lists: &[Vec<u8>],
    crls: &[Crl],
    issuers: &[Certificate],
) -> OrderCommand {
    let is_pinned = |issuer: &Certificate| {
        context.cluster.anchors.iter().any(|anchor| anchor.certificate.as_slice() == issuer.der())
    };
    let signed_one = |issuer: &&Certificate| crls.iter().any(|crl| crl.verify(issuer).is_ok());
    let needed = issuers.iter().filter(|issuer| !is_pinned(issuer)).filter(signed_one);
    CrlSet::pack(lists.iter().map(Vec::as_slice)).announce(needed.map(|issuer| Blob::from(issuer.der())).collect())
}
