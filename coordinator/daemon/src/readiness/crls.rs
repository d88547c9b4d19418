//! Finds the CAs without a fresh CRL. One stale CRL may stop all holders, or only some.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pki::CrlIssuers;
use warifu_protocol::wire::CrlDetails;
use warifu_protocol::{ClusterRecord, SpkiHash, UnixMillis};

/// CAs that one text names; the rest is counted.
pub(super) const NAMED_MAX: usize = 4;

/// Refusals caused by missing or stale CRLs.
pub(super) struct Refused {
    pub(super) to_all: Vec<String>,
    pub(super) to_some: Vec<String>,
}

pub(super) fn refused(cluster: &ClusterRecord, crls: &[CrlDetails], now: UnixMillis) -> Refused {
    let issuers = CrlIssuers::new(
        &cluster.anchors,
        crls.iter().map(|crl| (crl.place.0, crl.view.issuer.as_str(), crl.view.next_update)),
        now,
    );
    let mut times = BTreeMap::<SpkiHash, Vec<(UnixMillis, UnixMillis)>>::new();
    for CrlDetails { place: (key, _), view, .. } in crls {
        times.entry(*key).or_default().push((view.this_update, view.next_update));
    }
    times.retain(|key, _| !issuers.superseded.contains(key));
    let lists: BTreeMap<SpkiHash, Vec<UnixMillis>> =
        times.into_iter().map(|(key, times)| (key, cluster.policy.crls_fresh_until(times, now))).collect();

    let why_stale = |key: &SpkiHash| why_stale(issuers.name(*key), lists.get(key), now);
    let (mut to_all, mut to_some) = (BTreeSet::new(), BTreeSet::new());
    for keys in &issuers.pinned {
        let stale: Vec<String> = keys.iter().filter_map(why_stale).collect();
        let refused = if stale.len() == keys.len() { &mut to_all } else { &mut to_some };
        refused.extend(stale);
    }
    // A CA below a pinned one certifies a part of the holders or of the cards.
    let is_pinned = |key: &SpkiHash| issuers.pinned.iter().any(|keys| keys.contains(key));
    to_some.extend(lists.keys().filter(|key| !is_pinned(key)).filter_map(why_stale));
    for (key, until) in &lists {
        let issuer = issuers.name(*key);
        let stale = until.iter().filter(|until| **until < now).count();
        if (1..until.len()).contains(&stale) {
            to_some.insert(format!(
                "{stale} of {} CRLs of {issuer} are stale: logins with cards that they cover are refused (`warifu crl list --stale`)",
                until.len()
            ));
        }
    }
    to_some.retain(|text| !to_all.contains(text));
    Refused { to_all: shortened(to_all), to_some: shortened(to_some) }
}

/// Returns the reason why this CA's certificates are refused, if they are.
fn why_stale(issuer: &str, lists: Option<&Vec<UnixMillis>>, now: UnixMillis) -> Option<String> {
    let refused = "documents and logins that depend on its certificates are refused until the CA's desk uploads a new CRL \
         (`warifu crl fetch`)";
    match lists.and_then(|lists| lists.iter().max()) {
        None => Some(format!("there is no CRL of {issuer}: {refused}")),
        Some(until) if *until < now => Some(format!("the CRL of {issuer} has been stale since {until}: {refused}")),
        Some(_) => None,
    }
}

fn shortened(texts: BTreeSet<String>) -> Vec<String> {
    let more = texts.len().saturating_sub(NAMED_MAX);
    let mut texts: Vec<String> = texts.into_iter().take(NAMED_MAX).collect();
    if more > 0 {
        texts.push(format!("the same applies to {more} more CAs (`warifu crl list`)"));
    }
    texts
}
