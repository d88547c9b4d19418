//! One round over all sources of CRLs. A source that fails does not block the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use warifu_api::{ActiveCrl, ApiClient, ApiError};
use warifu_client::clock::now;
use warifu_client::crl::{FetchError, Web, fetch_crls, host_of};
use warifu_client::trust::{FetchedCrl, Loaded, describe};
use warifu_pki::{Crl, CrlIssuers, Profile, pinned_cas};
use warifu_protocol::{ClusterRecord, UnixMillis};

use crate::facts::{Claim, Sites};
use crate::orders::crl_name;

/// The result of a round. Each entry begins with its source.
#[derive(Default)]
pub struct Round<'a> {
    /// CRLs that the cluster does not have, each once.
    pub new: Vec<(&'a str, FetchedCrl)>,
    /// The names of CRLs that are active already.
    pub active: Vec<(&'a str, String)>,
    /// Sources that failed, and the unusable parts of the others.
    pub failed: Vec<(&'a str, FetchError)>,
    /// Remarks on files and objects that are not CRLs.
    pub skipped: Vec<String>,
}

/// Fetches all sources, and compares their CRLs with those of the cluster.
pub async fn fetch_round<'a>(sites: &Sites, sources: &'a [String], web: &Web) -> Result<Round<'a>, ApiError> {
    let listed = active(sites.client()).await?;
    let (mut round, mut seen, mut old) = (Round::default(), BTreeSet::new(), Vec::new());
    let hosts = Hosts::default();
    let mut fetched = futures::stream::iter(sources)
        .map(async |source| {
            (source.as_str(), hosts.unless_hanging(source, fetch_crls(source, web, Profile::Current)).await)
        })
        .buffered(FETCHES_MAX);
    while let Some((source, crls)) = fetched.next().await {
        let mut crls = crls.unwrap_or_else(|error| {
            round.failed.push((source, error));
            Loaded::default()
        });
        round.failed.extend(crls.unusable.drain(..).map(|error| (source, error.into())));
        round.skipped.extend(describe(&crls.skipped));
        for one in crls.take_usable() {
            if listed.contains(&identity(&one.crl)) { &mut old } else { &mut round.new }.push((source, one));
        }
    }
    // A coordinator could keep a revocation out by listing its CRL as active. Without facts, such a CRL is sent again.
    let claims: Vec<Claim> = old.iter().map(|(_, one)| Claim::crl_active(&one.crl)).collect();
    let shown = sites.check(&claims).await.unwrap_or_else(|_| vec![false; claims.len()]);
    for ((source, one), is_active) in old.into_iter().zip(shown) {
        if is_active {
            round.active.push((source, crl_name(&one.crl)));
        } else {
            round.new.push((source, one));
        }
    }
    // A CA may publish a CRL at more than one URL.
    round.new.retain(|(_, one)| seen.insert(one.crl.hash()));
    Ok(round)
}

/// The consecutive timeouts of each host in one round. One host may serve thousands of CRLs, and waiting for each
/// would delay the CRLs of other CAs for hours.
#[derive(Default)]
struct Hosts(Mutex<BTreeMap<String, u32>>);

impl Hosts {
    /// Runs `fetch`, unless the source's host has timed out [`TIMEOUTS_MAX`] times in a row.
    async fn unless_hanging<T>(
        &self,
        source: &str,
        fetch: impl Future<Output = Result<T, FetchError>>,
    ) -> Result<T, FetchError> {
        let Some(host) = host_of(source) else { return fetch.await };
        let timeouts = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if timeouts().get(&host).is_some_and(|count| *count >= TIMEOUTS_MAX) {
            return Err(FetchError::HostSkipped { host });
        }
        let began = Instant::now();
        let outcome = fetch.await;
        let timed_out = match &outcome {
            Err(FetchError::Deadline { .. }) => true,
            Err(_) => began.elapsed() >= SLOW_FAILURE,
            Ok(_) => false,
        };
        let mut timeouts = timeouts();
        let count = timeouts.entry(host).or_default();
        *count = if timed_out { *count + 1 } else { 0 };
        outcome
    }
}

/// Names the cluster's stale CRLs by their issuer and distribution point.
pub async fn stale_crls(client: &ApiClient, cluster: &ClusterRecord) -> Result<Vec<String>, ApiError> {
    let all = client.crl_details().await?;
    let now = now();
    let issuers = CrlIssuers::new(&pinned_cas(cluster), all.iter().map(|crl| crl.known(Some(&cluster.policy))), now);
    let name = |crl: &ActiveCrl| match crl.points.join(", ") {
        points if points.is_empty() => issuers.name(crl.issuer_key).to_owned(),
        points => format!("{points} of {}", issuers.name(crl.issuer_key)),
    };
    Ok(issuers.stale(now).map(|position| name(&all[position])).collect())
}

/// The identity of a CRL: its issuer, distribution points, number and date.
type Identity = (String, Vec<String>, String, UnixMillis);

fn identity(crl: &Crl) -> Identity {
    (crl.issuer().to_string(), crl.scope().points(), crl.number().to_string(), crl.this_update())
}

/// A CRL that is active under two keys has one identity, since one upload serves both.
async fn active(client: &ApiClient) -> Result<BTreeSet<Identity>, ApiError> {
    let all = client.crl_details().await?;
    Ok(all.into_iter().map(|crl| (crl.issuer, crl.points, crl.number, crl.this_update)).collect())
}

/// The number of concurrent fetches, kept low to spare the CAs' servers.
const FETCHES_MAX: usize = 8;
/// Consecutive timeouts after which a host's remaining sources are skipped.
const TIMEOUTS_MAX: u32 = 4;
/// A failure that takes this long counts as a timeout, such as that of a connection or of a proxy.
const SLOW_FAILURE: Duration = Duration::from_secs(4);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_host_that_keeps_timing_out_is_skipped() {
        let hosts = Hosts::default();
        let hangs = || async { Err::<(), _>(FetchError::Deadline { address: String::new() }) };
        let is_skipped = |outcome| matches!(outcome, Err(FetchError::HostSkipped { .. }));
        for _ in 1..TIMEOUTS_MAX {
            assert!(!is_skipped(hosts.unless_hanging("http://a.invalid/1.crl", hangs()).await));
        }
        hosts.unless_hanging("http://a.invalid/2.crl", async { Ok(()) }).await.expect("it resets the count");
        for _ in 0..TIMEOUTS_MAX {
            assert!(!is_skipped(hosts.unless_hanging("http://a.invalid/3.crl", hangs()).await));
        }
        assert!(is_skipped(hosts.unless_hanging(" \"http://A.invalid/4.crl\"", async { Ok(()) }).await));
        for other in ["http://b.invalid/1.crl", "http://a.invalid:8080/1.crl", "a.invalid"] {
            hosts.unless_hanging(other, async { Ok(()) }).await.expect(other);
        }
    }
}
