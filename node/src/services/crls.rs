//! Statistics of the active CRLs: the number per CA, and the number that are stale. A CA may have thousands and the
//! statistics are read every second, so they are cached until a CRL is added or removed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::registry::{
    CrlRecord, CrlTally, Registry as _, StateStoreError, crl_tally, crls_in_use, crls_missing,
};
use warifu_pki::Certificate;
use warifu_protocol::{AnchorKind, ClusterRecord, Policy, UnixMillis};

use crate::replicated::state::StateView;

/// The active CRLs of each CA, as they were looked at last.
#[derive(Default)]
pub struct KnownCrls(Mutex<Option<(Version, Arc<CrlSummary>)>>);

/// The CRLs that a state has, and those that it lacks.
#[derive(Debug, Default)]
pub struct CrlSummary {
    /// The active CRLs by CA.
    pub active: Vec<CrlsOfCa>,
    /// The subjects of the pinned CAs that have none.
    pub missing: BTreeSet<String>,
    /// The subjects of the pinned signing CAs, and of the pinned CAs of cards. A signature needs one of each.
    pinned: [BTreeSet<String>; 2],
}

/// What stale and missing CRLs refuse.
#[derive(Debug, Default)]
pub(super) struct CrlRefusals {
    pub(super) to_all: Vec<String>,
    pub(super) to_some: Vec<String>,
}

impl CrlSummary {
    pub(super) fn refusals(&self, cluster: &ClusterRecord, now: UnixMillis) -> CrlRefusals {
        let policy = &cluster.policy;
        let is_fresh = |of_ca: &&CrlsOfCa| {
            let Freshness { count, stale, .. } = of_ca.look(policy, now);
            stale < count
        };
        let fresh = BTreeSet::from_iter(self.active.iter().filter(is_fresh).map(|of_ca| &of_ca.issuer));
        let stopped = self.pinned.iter().filter(|issuers| !issuers.iter().any(|issuer| fresh.contains(issuer)));
        let stopped = BTreeSet::from_iter(stopped.flatten());
        let stale = self.active.iter().filter_map(|of_ca| Some((&of_ca.issuer, of_ca.trouble(policy, now)?)));
        let missing = self.missing.iter().map(|issuer| {
            (
                issuer,
                format!("there is no CRL of {issuer}; sessions with its certificates are refused until one is loaded"),
            )
        });
        let mut refusals = CrlRefusals::default();
        for (issuer, text) in stale.chain(missing) {
            if stopped.contains(issuer) { &mut refusals.to_all } else { &mut refusals.to_some }.push(text);
        }
        refusals
    }
}

fn pinned_subjects(cluster: &ClusterRecord) -> [BTreeSet<String>; 2] {
    [true, false].map(|is_signing| {
        let anchors = cluster.node_anchors().filter(|anchor| (anchor.kind == AnchorKind::HpkiSigning) == is_signing);
        // Every pinned certificate was parsed when it was pinned.
        let certificates = anchors.filter_map(|anchor| Certificate::parse(anchor.certificate.as_slice()).ok());
        certificates.map(|certificate| certificate.subject().to_string()).collect()
    })
}

/// It changes with the CRLs, and with the pinned CAs.
type Version = (CrlTally, u64);

/// The freshness of a CA's CRLs, excluding those that it has discontinued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Freshness {
    /// How many there are.
    pub count: usize,
    /// How many of them are stale.
    pub stale: usize,
    /// When the first of them goes stale.
    pub until: UnixMillis,
}

/// The active CRLs of one CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CrlsOfCa {
    /// The CA's subject.
    pub issuer: String,
    /// thisUpdate and nextUpdate of each.
    times: Vec<(UnixMillis, UnixMillis)>,
}

impl KnownCrls {
    /// Returns the summary of a state.
    ///
    /// # Errors
    /// When the store fails.
    pub fn look(&self, state: &StateView) -> Result<Arc<CrlSummary>, StateStoreError> {
        let tally = crl_tally(state)?.zip(Some(state.cluster()?.revision()));
        if let (Some(tally), Some((seen, known))) = (tally, &*self.0.lock())
            && tally == *seen
        {
            return Ok(Arc::clone(known));
        }
        let all = crls_in_use(state, None, usize::MAX)?;
        let active = CrlsOfCa::group(all.into_iter().map(|(_, crl)| crl));
        let known =
            Arc::new(CrlSummary { active, missing: crls_missing(state)?, pinned: pinned_subjects(&state.cluster()?) });
        // The summary is cached only with a tally, which shows when it is outdated.
        *self.0.lock() = tally.map(|tally| (tally, Arc::clone(&known)));
        Ok(known)
    }
}

impl CrlsOfCa {
    fn group(crls: impl IntoIterator<Item = CrlRecord>) -> Vec<Self> {
        let mut by_issuer = BTreeMap::<String, Vec<_>>::new();
        for crl in crls {
            by_issuer.entry(crl.issuer).or_default().push((crl.this_update, crl.next_update));
        }
        by_issuer.into_iter().map(|(issuer, times)| Self { issuer, times }).collect()
    }

    /// Returns the freshness of these CRLs at an instant.
    #[must_use]
    pub fn look(&self, policy: &Policy, now: UnixMillis) -> Freshness {
        let ends = policy.crls_fresh_until(self.times.iter().copied(), now);
        let stale = ends.iter().filter(|end| **end < now).count();
        Freshness { count: ends.len(), stale, until: ends.into_iter().min().unwrap_or_default() }
    }

    /// Describes the refusals that stale CRLs cause, if there are any.
    #[must_use]
    pub fn trouble(&self, policy: &Policy, now: UnixMillis) -> Option<String> {
        let (issuer, Freshness { count, stale, .. }) = (&self.issuer, self.look(policy, now));
        match (stale, count) {
            (0, _) => None,
            (_, 1) => Some(format!("the CRL of {issuer} is stale; sessions with its certificates are refused")),
            _ => Some(format!(
                "{stale} of {count} CRLs of {issuer} are stale; sessions with certificates that only these cover are refused (`warifu crl list --stale`)"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_says_how_many_lists_of_a_ca_are_stale() {
        let (policy, now) = (Policy::default(), UnixMillis(1_800_000_000_000));
        let crls = |ends: &[u64]| CrlsOfCa {
            issuer: "CN=CA".to_owned(),
            times: ends.iter().map(|end| (now.minus(1), UnixMillis(*end))).collect(),
        };
        let (past, future) = (now.0 - 1, now.0 + 1);
        assert_eq!(crls(&[future, future]).trouble(&policy, now), None);
        let text = |ends: &[u64]| crls(ends).trouble(&policy, now).expect("trouble");
        assert!(text(&[past]).starts_with("the CRL of CN=CA is stale; "), "{}", text(&[past]));
        assert!(
            text(&[past, future, past]).starts_with("2 of 3 CRLs of CN=CA are stale; "),
            "{}",
            text(&[past, future, past])
        );
        let given_up = past - warifu_protocol::limits::CRL_ABANDONED_MILLIS;
        let fresh = Freshness { count: 1, stale: 0, until: UnixMillis(future) };
        assert_eq!(crls(&[future, given_up]).look(&policy, now), fresh, "a municipality that is no more");
        assert_eq!(crls(&[past, given_up]).look(&policy, now).stale, 2, "a CA that renews nothing");
    }
}
