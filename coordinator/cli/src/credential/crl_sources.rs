//! CRLs from where CAs publish them into the cluster: only what is new, and what fails keeps nothing else back.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use futures::StreamExt as _;
use warifu_api::{ApiClient, ApiError, Proxy};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, END_OF_FILE};
use warifu_desk::crl::Web;
use warifu_desk::crl::{FetchedCrl, fetch_crls};
use warifu_pki::{Certificate, Crl};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
use warifu_protocol::{Blob, Policy, Sha256, UnixMillis};

use super::crls::{crl_command, set_command};
use super::error::CredentialError;
use crate::console::Console;
use crate::orders::{OrderArgs, OrderContext, crl_name};

/// Where CRLs are, and where they are kept
#[derive(clap::Args, Clone, Debug)]
pub struct SourceArgs {
    /// Where the lists are
    #[arg(required_unless_present = "lists", value_name = "SOURCE")]
    pub(super) sources: Vec<String>,
    /// A file that names a source on each line
    #[arg(long = "sources", value_name = "FILE")]
    lists: Vec<PathBuf>,
    /// Certificate of a CA that is not pinned itself and issued one of them
    #[arg(long = "issuer", value_name = "FILE")]
    issuers: Vec<PathBuf>,
    /// Where to keep the lists, for `officer submit --crl`; made if it is not there
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// HTTP proxy for the sources, or `none` [default: --proxy, else HTTP_PROXY or HTTPS_PROXY]
    #[arg(long, value_name = "URL")]
    source_proxy: Option<Proxy>,
    /// CA certificates that https:// sources must chain to [default: the public CAs that browsers trust]
    #[arg(long, value_name = "FILE")]
    source_ca: Vec<PathBuf>,
}

impl SourceArgs {
    fn all(&self) -> Result<Vec<String>, CredentialError> {
        let mut all = self.sources.clone();
        for path in &self.lists {
            let found = sources_in(&files::read_text(path, "list of sources", SOURCES_BYTES_MAX)?);
            if found.is_empty() {
                return Err(files::malformed(path, "list of sources", "no line of it names one").into());
            }
            all.extend(found);
        }
        Ok(all)
    }
}

/// The source that each line names. Of a table, as a spreadsheet saves it, that is the address in the row.
fn sources_in(text: &str) -> Vec<String> {
    let lines = text.split(['\r', '\n', END_OF_FILE]).map(str::trim);
    let mut lines: Vec<&str> = lines.filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let is_address = |line: &&str| line.contains("://");
    let header = lines.first().filter(|first| !is_address(first) && lines.iter().any(is_address)).copied();
    let header = header.filter(|first| !Path::new(first.trim_matches('"')).exists());
    if header.is_some() {
        lines.remove(0);
    }
    let separator = header.and_then(|header| header.chars().find(|letter| SEPARATORS.contains(letter)));
    lines.into_iter().map(|line| source_in(line, separator).to_owned()).collect()
}

/// An address may have a comma in it. Only what stands beside it in the row, or above, says that one ends it.
fn source_in(line: &str, separator: Option<char>) -> &str {
    let Some(colon) = line.find("://") else { return line.trim_end_matches(SEPARATORS) };
    let (before, address) =
        line.split_at(line[..colon].trim_end_matches(|letter: char| letter.is_ascii_alphanumeric()).len());
    let separator = separator.or_else(|| before.chars().rfind(|letter| SEPARATORS.contains(letter)));
    let end = address.find('"').or_else(|| address.find(separator?));
    address[..end.unwrap_or(address.len())].trim_end_matches(SEPARATORS).trim_end()
}

/// Goes through all sources; one that fails does not keep the others back, but is told at the end.
pub(super) async fn fetch(args: &SourceArgs, order: &OrderArgs, console: Console) -> Result<(), CredentialError> {
    let sources = args.all()?;
    let web = Web::new(args.source_proxy.clone().or_else(|| order.connection.proxy.clone()), &args.source_ca)?;
    files::make_directory(&args.dir)?;
    let issuers =
        args.issuers.iter().map(|path| files::read_certificates(path)).collect::<Result<Vec<_>, _>>()?.concat();
    let context = order.context(console)?;
    let client = order.connection.client()?;
    let active = active(&client).await?;
    let (mut new, mut unchanged, mut failed) = (Vec::new(), 0_usize, Vec::new());
    let mut seen = BTreeSet::new();
    let mut fetched = futures::stream::iter(&sources)
        .map(async |source| (source, fetch_crls(source, &web).await))
        .buffered(FETCHES_MAX);
    while let Some((source, lists)) = fetched.next().await {
        let lists = lists.unwrap_or_else(|error| {
            tell_failure(console, source, error.into(), &mut failed);
            Vec::new()
        });
        let is_few = sources.len() + lists.len() <= 2 * ALONE_MAX;
        for list in lists {
            if !active.contains(&identity(&list.crl)) {
                // A CA publishes a list at more than one address.
                if seen.insert(list.crl.hash()) {
                    new.push((source, list));
                }
                continue;
            }
            unchanged += 1;
            if is_few {
                console.say(format!("{source}: {} is active already", crl_name(&list.crl)));
            }
        }
    }
    // A file has one order.
    let has_one_file = order.order_out.is_some() && new.len() > 1;
    if new.len() <= ALONE_MAX && !has_one_file {
        // The newest of a series first, so that an older one is known for what it is.
        new.sort_by_key(|(_, list)| Reverse(list.crl.number()));
        let mut brought = BTreeSet::new();
        for (source, list) in &new {
            if order.submits() && brought.contains(&list.crl.series()) {
                console.say(format!("{source}: {} is older than one that came with it", crl_name(&list.crl)));
                continue;
            }
            match bring(args, order, &context, &issuers, source, list).await {
                Ok(()) => drop(brought.insert(list.crl.series())),
                Err(error) => tell_failure(console, source, error, &mut failed),
            }
        }
    } else {
        console.say(format!(
            "CRLs: {} new, {unchanged} active already; sources that failed: {}",
            new.len(),
            failed.len()
        ));
        let lists: Vec<FetchedCrl> = new.into_iter().map(|(_, list)| list).collect();
        if let Err(error) = bring_all(&args.dir, order, &context, &issuers, lists).await {
            tell_failure(console, "the CRLs that are new", error, &mut failed);
        }
    }
    if order.submits() {
        tell_stale(&client, &context.cluster.policy, console).await;
    }
    failed.into_iter().next().map_or(Ok(()), Err)
}

fn tell_failure(console: Console, what: &str, error: CredentialError, failed: &mut Vec<CredentialError>) {
    console.say(format!("{what}: FAILED: {}", chain(&error)));
    failed.push(error);
}

/// One CRL by an order of its own.
async fn bring(
    args: &SourceArgs,
    order: &OrderArgs,
    context: &OrderContext,
    issuers: &[Certificate],
    source: &str,
    FetchedCrl { der, crl }: &FetchedCrl,
) -> Result<(), CredentialError> {
    let certificate = issuers.iter().find(|issuer| crl.verify(issuer).is_ok());
    let path = args.dir.join(format!("crl-{}.crl", crl.hash()));
    if !path.exists() {
        files::write_new(&path, der, files::MODE_PUBLIC)?;
    }
    context.console.say(format!("{source}: {}, kept as {}", crl_name(crl), path.display()));
    order.dispatch(context, crl_command(der, certificate.map(|issuer| Blob::from(issuer.der())))?, Some(der)).await?;
    Ok(())
}

/// Many CRLs by one order. The file is needed until they are in the cluster.
async fn bring_all(
    dir: &Path,
    order: &OrderArgs,
    context: &OrderContext,
    issuers: &[Certificate],
    lists: Vec<FetchedCrl>,
) -> Result<(), CredentialError> {
    let (ders, crls): (Vec<Vec<u8>>, Vec<Crl>) = lists.into_iter().map(|list| (list.der, list.crl)).unzip();
    let bytes = ders.concat();
    let path = dir.join(format!("crls-{}.crls", Sha256::new(sha256(&bytes))));
    if !path.exists() {
        files::write_new(&path, &bytes, files::MODE_PUBLIC)?;
    }
    context.console.say(format!("kept as {}", path.display()));
    order.dispatch(context, set_command(context, &ders, &crls, issuers), Some(&bytes)).await?;
    if order.submits() {
        files::remove(&path)?;
    }
    Ok(())
}

/// What tells a CRL from every other: its CA, what it is for, its number and its date.
type Identity = (String, Vec<String>, String, UnixMillis);

fn identity(crl: &Crl) -> Identity {
    (crl.issuer().to_string(), crl.scope().points(), crl.number().to_string(), crl.this_update())
}

async fn active(client: &ApiClient) -> Result<BTreeSet<Identity>, ApiError> {
    match client.crl_details().await {
        Ok(all) => Ok(all.into_iter().map(|crl| (crl.issuer, crl.points, crl.number, crl.this_update)).collect()),
        // An older coordinator, or older sites: their CAs have few.
        Err(ApiError::Problem(_)) => Ok(client
            .crls()
            .await?
            .crls
            .into_iter()
            .map(|crl| (crl.issuer, Vec::new(), crl.number, crl.this_update))
            .collect()),
        Err(error) => Err(error),
    }
}

/// Says which CRLs of the cluster are stale though everything was fetched: a source is missing, or its CA is late.
async fn tell_stale(client: &ApiClient, policy: &Policy, console: Console) {
    let Ok(all) = client.crl_details().await else { return };
    let now = now();
    let stale: Vec<String> = all
        .into_iter()
        .filter(|crl| {
            (now.minus(CRL_ABANDONED_MILLIS)..now).contains(&policy.crl_fresh_until(crl.this_update, crl.next_update))
        })
        .map(|crl| if crl.points.is_empty() { crl.issuer } else { crl.points.join(", ") })
        .collect();
    if !stale.is_empty() {
        let named = stale.iter().take(ALONE_MAX).map(String::as_str).collect::<Vec<_>>().join("; ");
        let count = stale.len();
        console.say(format!(
            "{count} active CRLs are stale and no source gave newer ones (`warifu crl list --stale`): {named}"
        ));
    }
}

/// New CRLs that take an order each, which sites of every version know. More take one together.
const ALONE_MAX: usize = 4;
/// Sources that are asked at once: a CA's server has others to serve.
const FETCHES_MAX: usize = 8;
/// Of spreadsheets.
const SEPARATORS: [char; 3] = [',', ';', '\t'];
/// Ten thousand addresses of a hundred characters.
const SOURCES_BYTES_MAX: usize = 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_found_in_each_line_of_a_list_or_a_table() {
        let [one, other] = ["http://ca.example/a.crl", "https://ca.example/cn=A,o=B.crl"];
        for text in [
            format!("# cities\r\n{one}\r\n\r\n \"{other}\" \r\n\u{1a}"),
            format!("URL\n{one},\n{other}\n"),
            format!("code,city,URL\n011002,札幌市,{one}\n\"012025\",\"函館市\",\"{other}\"\n"),
            format!("札幌市;{one};x\n函館市\t{other}\t"),
            format!("URL\t市\n{one}\t札幌市\n{other}\t函館市"),
        ] {
            assert_eq!(sources_in(&text), [one, other], "{text}");
        }
        assert_eq!(sources_in("lists/a.crl\nlists/b.crl;"), ["lists/a.crl", "lists/b.crl"]);
        assert_eq!(sources_in("#\n\n"), Vec::<String>::new());
    }
}
