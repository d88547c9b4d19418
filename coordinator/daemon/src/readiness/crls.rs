//! Finds the CAs without a fresh CRL. One stale CRL may stop all holders, or only some.

use std::collections::BTreeSet;

use warifu_api::ActiveCrl;
use warifu_pki::{CrlIssuers, KeyCrls, pinned_cas};
use warifu_protocol::{ClusterRecord, UnixMillis};

/// CAs that one text names; the rest is counted.
pub(super) const NAMED_MAX: usize = 4;

/// Refusals caused by missing or stale CRLs.
pub(super) struct Refused {
    pub(super) to_all: Vec<String>,
    pub(super) to_some: Vec<String>,
}

pub(super) fn refused(cluster: &ClusterRecord, crls: &[ActiveCrl], now: UnixMillis) -> Refused {
    let issuers = CrlIssuers::new(&pinned_cas(cluster), crls.iter().map(|crl| crl.known(Some(&cluster.policy))), now);
    let (mut to_all, mut to_some) = (BTreeSet::new(), BTreeSet::new());
    for (key, crls) in issuers.keys() {
        if issuers.stops_all(key, now) { &mut to_all } else { &mut to_some }.extend(why_refused(crls, now));
    }
    Refused { to_all: shortened(to_all), to_some: shortened(to_some) }
}

/// Returns the reason why certificates of this key are refused, if any are.
fn why_refused(crls: &KeyCrls, now: UnixMillis) -> Option<String> {
    let refused = "documents and logins that depend on its certificates are refused until the CA's desk uploads a new CRL \
         (`warifu crl fetch`)";
    let (issuer, stale) = (&crls.name, crls.stale(now));
    match crls.lists.iter().map(|list| list.fresh_until).max() {
        None => Some(format!("there is no CRL of {issuer}: {refused}")),
        Some(until) if until < now => Some(format!("the CRL of {issuer} has been stale since {until}: {refused}")),
        Some(_) if stale == 0 => None,
        Some(_) => Some(format!(
            "{stale} of {} CRLs of {issuer} are stale: logins with cards that they cover are refused (`warifu crl list --stale`)",
            crls.lists.len()
        )),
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
