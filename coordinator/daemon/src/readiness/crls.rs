//! Finds the CAs without a fresh CRL. One stale CRL may stop all holders, or only some.

use std::collections::{BTreeMap, BTreeSet};

use warifu_pki::Certificate;
use warifu_protocol::wire::CrlView;
use warifu_protocol::{AnchorKind, ClusterRecord, UnixMillis};

/// CAs that one text names; the rest is counted.
pub(super) const NAMED_MAX: usize = 4;

/// Refusals caused by missing or stale CRLs.
pub(super) struct Refused {
    pub(super) to_all: Vec<String>,
    pub(super) to_some: Vec<String>,
}

/// The purpose of a pinned CA's certificates. Each signature depends on one CA of each purpose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Use {
    Signing,
    Cards,
}

pub(super) fn refused(cluster: &ClusterRecord, crls: &[CrlView], now: UnixMillis) -> Refused {
    let mut times = BTreeMap::<&str, Vec<(UnixMillis, UnixMillis)>>::new();
    for crl in crls {
        times.entry(&crl.issuer).or_default().push((crl.this_update, crl.next_update));
    }
    let lists: BTreeMap<&str, Vec<UnixMillis>> =
        times.into_iter().map(|(issuer, times)| (issuer, cluster.policy.crls_fresh_until(times, now))).collect();
    let mut pinned = BTreeMap::<Use, BTreeSet<String>>::new();
    for anchor in &cluster.anchors {
        let purpose = match anchor.kind {
            AnchorKind::HpkiSigning => Use::Signing,
            AnchorKind::HpkiAuthentication | AnchorKind::JpkiUserAuthentication => Use::Cards,
            AnchorKind::ApplicantJpki | AnchorKind::ApplicantHpki => continue,
        };
        // Every node has parsed it before it was pinned.
        if let Ok(certificate) = Certificate::parse(anchor.certificate.as_slice()) {
            pinned.entry(purpose).or_default().insert(certificate.subject().to_string());
        }
    }

    let why_stale = |issuer: &str| why_stale(issuer, lists.get(issuer), now);
    let (mut to_all, mut to_some) = (BTreeSet::new(), BTreeSet::new());
    for issuers in pinned.values() {
        let stale: Vec<String> = issuers.iter().filter_map(|issuer| why_stale(issuer)).collect();
        let refused = if stale.len() == issuers.len() { &mut to_all } else { &mut to_some };
        refused.extend(stale);
    }
    // A CA below a pinned one certifies a part of the holders or of the cards.
    let is_pinned = |issuer: &str| pinned.values().any(|issuers| issuers.contains(issuer));
    to_some.extend(lists.keys().filter(|issuer| !is_pinned(issuer)).filter_map(|issuer| why_stale(issuer)));
    for (issuer, until) in &lists {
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
