//! `warifu crl fetch`: downloading CRLs and uploading the new ones to the cluster.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use warifu_api::Proxy;
use warifu_client::error::chain;
use warifu_client::files::{self, FileError};
use warifu_client::keys::OfficerKeyFile;
use warifu_desk::Desk;
use warifu_desk::crl::{FetchedCrl, Round, Web, crl_set, fetch_round, issuer_of, one_crl, read_sources, stale_crls};
use warifu_desk::orders::crl_name;
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Sha256, printable};

use crate::args::OrderArgs;
use crate::console::Console;
use crate::error::CommandError;

/// The sources of CRLs, and the directory that stores them.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct SourceArgs {
    /// URL (http:// or https://), file or directory to fetch CRLs from
    #[arg(required_unless_present = "lists", value_name = "SOURCE")]
    pub(super) sources: Vec<String>,
    /// Read sources from this file, one per line
    #[arg(long = "sources", value_name = "FILE")]
    lists: Vec<PathBuf>,
    /// Certificate of a CRL issuer that is not pinned itself (repeatable)
    #[arg(long = "issuer", value_name = "FILE")]
    issuers: Vec<PathBuf>,
    /// Save the CRLs in this directory, for `officer submit --crl`; created if missing
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// HTTP proxy for the sources, or `none` [default: --proxy, else HTTP_PROXY or HTTPS_PROXY]
    #[arg(long, value_name = "URL")]
    source_proxy: Option<Proxy>,
    /// CA certificates that verify https:// sources [default: the public CAs that browsers trust]
    #[arg(long, value_name = "FILE")]
    source_ca: Vec<PathBuf>,
}

/// Fetches from every source. Continues after a failure, and returns the first error.
pub(super) async fn fetch(args: &SourceArgs, order: &OrderArgs, console: Console) -> Result<(), CommandError> {
    let mut sources = args.sources.clone();
    for path in &args.lists {
        sources.extend(read_sources(path)?);
    }
    let web = Web::new(args.source_proxy.clone().or_else(|| order.connection.proxy.clone()), &args.source_ca)?;
    files::make_directory(&args.dir)?;
    let issuers =
        args.issuers.iter().map(|path| files::read_certificates(path)).collect::<Result<Vec<_>, _>>()?.concat();
    let upload = Upload { order, desk: order.current_desk().await?, issuers, directory: &args.dir, console };
    warn_of_powerful_keys(&upload.desk, order, console);
    let sites = upload.desk.sites()?;
    let Round { mut new, active, failed, skipped } = fetch_round(sites, &sources, &web).await?;
    // Retired machines get the plans in a round without a new CRL, too.
    sites.client_for_crls(upload.desk.cluster.cluster).await?;
    skipped.iter().for_each(|remark| console.warn(remark));

    let (mut first_error, sources_failed) = (None, BTreeSet::from_iter(failed.iter().map(|(source, _)| *source)).len());
    let mut report = |what: &str, error: CommandError| {
        console.print_lines(format!("{}: FAILED: {}", printable::line(what), printable::message(&chain(&error))));
        first_error.get_or_insert(error);
    };
    failed.into_iter().for_each(|(source, error)| report(source, error.into()));
    if sources.len() < 2 * SEPARATE_ORDERS_MAX && active.len() < 2 * SEPARATE_ORDERS_MAX {
        active.iter().for_each(|(source, name)| console.print(format!("{source}: {name} is already active")));
    }
    // An order file holds a single order.
    let has_one_file = order.order_out.is_some() && new.len() > 1;
    if new.len() <= SEPARATE_ORDERS_MAX && !has_one_file {
        // Pinned CAs go first, because intermediate CAs depend on their CRLs. Then the newest of a series goes first, so
        // that an older one is recognized.
        new.sort_by_key(|(_, FetchedCrl { crl, .. })| {
            (issuer_of(crl, &upload.issuers).is_some(), Reverse(crl.number()))
        });
        let mut uploaded = BTreeSet::new();
        for (source, fetched) in &new {
            if order.submits() && uploaded.contains(&fetched.crl.series()) {
                console.print(format!(
                    "{source}: {} is older than another CRL that was just fetched",
                    crl_name(&fetched.crl)
                ));
                continue;
            }
            match upload.one(source, fetched).await {
                Ok(()) => drop(uploaded.insert(fetched.crl.series())),
                Err(error) => report(source, error),
            }
        }
    } else {
        console.print(format!(
            "CRLs: {} new, {} already active; failed sources: {sources_failed}",
            new.len(),
            active.len()
        ));
        if let Err(error) = upload.all(&new.into_iter().map(|(_, fetched)| fetched.der).collect::<Vec<_>>()).await {
            report("new CRLs", error);
        }
    }
    if order.submits()
        && let Ok(stale) = stale_crls(sites.client(), &upload.desk.cluster).await
        && !stale.is_empty()
    {
        let (count, named) = (stale.len(), stale[..stale.len().min(SEPARATE_ORDERS_MAX)].join("; "));
        let error = CommandError::CrlsStale { count, named };
        if first_error.is_some() {
            console.warn(error.to_string());
        }
        first_error.get_or_insert(error);
    }
    first_error.map_or(Ok(()), Err)
}

/// A key that signs unasked, on a machine that fetches from the Internet, should be able to do nothing else.
fn warn_of_powerful_keys(desk: &Desk, order: &OrderArgs, console: Console) {
    if !order.yes {
        return;
    }
    for file in order.approve_with.iter().filter_map(|path| OfficerKeyFile::read(path).ok()) {
        if desk.cluster.officer(&file.officer.id).is_some_and(|entry| !desk.cluster.only_loads_crls(entry.role)) {
            console.warn(format!(
                "the unattended key of {} can do more than load CRLs, and whoever takes it counts as a second person: \
                 use an administrator's key (runbooks/crl-stale.md)",
                file.officer.id
            ));
        }
    }
}

/// Writes fetched CRLs to files, for `officer submit`, and orders them into the cluster.
struct Upload<'a> {
    order: &'a OrderArgs,
    desk: Desk,
    issuers: Vec<Certificate>,
    directory: &'a Path,
    console: Console,
}

impl Upload<'_> {
    async fn one(&self, source: &str, FetchedCrl { der, crl }: &FetchedCrl) -> Result<(), CommandError> {
        let path = self.save(&format!("crl-{}.crl", crl.hash()), der)?;
        self.console.print(format!("{source}: {}, saved as {}", crl_name(crl), path.display()));
        self.order.run(&self.desk, one_crl(der, issuer_of(crl, &self.issuers))?, self.console).await
    }

    /// The file is needed only until the CRLs are in the cluster.
    async fn all(&self, ders: &[Vec<u8>]) -> Result<(), CommandError> {
        let bytes = ders.concat();
        let path = self.save(&format!("crls-{}.crls", Sha256::new(sha256(&bytes))), &bytes)?;
        self.console.print(format!("saved as {}", path.display()));
        self.order.run(&self.desk, crl_set(&self.desk.cluster, ders, &self.issuers)?, self.console).await?;
        if !self.order.may_wait() {
            files::remove(&path)?;
        }
        Ok(())
    }

    fn save(&self, name: &str, bytes: &[u8]) -> Result<PathBuf, FileError> {
        let path = self.directory.join(name);
        if !path.exists() {
            files::write_new(&path, bytes, files::MODE_PUBLIC)?;
        }
        Ok(path)
    }
}

/// The most new CRLs that get one order each, which nodes of every version support. More than this share one order.
const SEPARATE_ORDERS_MAX: usize = 4;
