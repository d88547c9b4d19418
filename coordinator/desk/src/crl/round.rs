//! One round over all sources of CRLs. A source that fails does not block the others.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use warifu_api::{ApiClient, ApiError};
use warifu_client::clock::now;
use warifu_pki::Crl;
use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
use warifu_protocol::{Policy, UnixMillis};

use super::fetch::{FetchError, FetchedCrl, fetch_crls};
use super::web::Web;
use crate::orders::crl_name;

/// The result of a round. Each entry begins with its source.
#[derive(Default)]
pub struct Round<'a> {
    /// CRLs that the cluster does not have, each once.
    pub new: Vec<(&'a str, FetchedCrl)>,
    /// The names of CRLs that are active already.
    pub active: Vec<(&'a str, String)>,
    pub failed: Vec<(&'a str, FetchError)>,
}

/// Fetches all sources, and compares their CRLs with those of the cluster.
pub async fn fetch_round<'a>(client: &ApiClient, sources: &'a [String], web: &Web) -> Result<Round<'a>, ApiError> {
    let active = active(client).await?;
    let (mut round, mut seen) = (Round::default(), BTreeSet::new());
    let mut fetched = futures::stream::iter(sources)
        .map(async |source| (source.as_str(), fetch_crls(source, web).await))
        .buffered(FETCHES_MAX);
    while let Some((source, crls)) = fetched.next().await {
        let crls = crls.unwrap_or_else(|error| {
            round.failed.push((source, error));
            Vec::new()
        });
        for one in crls {
            if active.contains(&identity(&one.crl)) {
                round.active.push((source, crl_name(&one.crl)));
            } else if seen.insert(one.crl.hash()) {
                // A CA may publish a CRL at more than one URL.
                round.new.push((source, one));
            }
        }
    }
    Ok(round)
}

/// Names the cluster's stale CRLs, by distribution point or else by issuer.
pub async fn stale_crls(client: &ApiClient, policy: &Policy) -> Result<Vec<String>, ApiError> {
    let all = client.crl_details().await?;
    let recently = now().minus(CRL_ABANDONED_MILLIS)..now();
    let stale =
        all.into_iter().filter(|crl| recently.contains(&policy.crl_fresh_until(crl.this_update, crl.next_update)));
    Ok(stale.map(|crl| if crl.points.is_empty() { crl.issuer } else { crl.points.join(", ") }).collect())
}

/// The identity of a CRL: its issuer, distribution points, number and date.
type Identity = (String, Vec<String>, String, UnixMillis);

fn identity(crl: &Crl) -> Identity {
    (crl.issuer().to_string(), crl.scope().points(), crl.number().to_string(), crl.this_update())
}

async fn active(client: &ApiClient) -> Result<BTreeSet<Identity>, ApiError> {
    match client.crl_details().await {
        Ok(all) => Ok(all.into_iter().map(|crl| (crl.issuer, crl.points, crl.number, crl.this_update)).collect()),
        // Older coordinators and nodes have only this listing, and their CAs have few CRLs.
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

/// The number of concurrent fetches, kept low to spare the CAs' servers.
const FETCHES_MAX: usize = 8;
