//! Statistics of the active CRLs: the number per CA, and the number that are stale. A CA may have thousands and the
//! statistics are read every second, so they are cached until a CRL is added or removed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::registry::{CrlRecord, CrlTally, Registry as _, StateStoreError, crl_tally, crls_in_use};
use warifu_pki::CrlIssuers;
use warifu_protocol::wire::CrlPlace;
use warifu_protocol::{AnchorEntry, ClusterRecord, Policy, UnixMillis};

use crate::base::clock;
use crate::replicated::state::StateView;

/// The active CRLs of each CA, as they were looked at last.
#[derive(Default)]
pub struct KnownCrls(Mutex<Option<(Version, Arc<CrlSummary>)>>);

/// The CRLs that a state has, and those that it lacks.
#[derive(Debug, Default)]
pub struct CrlSummary {
    /// The active CRLs by CA.
    pub active: Vec<CrlsOfCa>,
    /// The names of the pinned CAs that have none.
    pub missing: BTreeSet<String>,
    /// The names of the pinned signing CAs, and of the pinned CAs of cards. A signature needs one of each.
    pinned: [BTreeSet<String>; 2],
}

/// What stale and missing CRLs refuse.
#[derive(Debug, Default)]
pub(super) struct CrlRefusals {
    pub(super) to_all: Vec<String>,
    pub(super) to_some: Vec<String>,
}

impl CrlSummary {
    fn of(anchors: &[AnchorEntry], crls: &[(CrlPlace, CrlRecord)], now: UnixMillis) -> Self {
        let issuers = CrlIssuers::new(
            anchors,
            crls.iter().map(|((key, _), crl)| (*key, crl.issuer.as_str(), crl.next_update)),
            now,
        );
        let mut times = BTreeMap::<_, Vec<_>>::new();
        for ((key, _), crl) in crls {
            times.entry(*key).or_default().push((crl.this_update, crl.next_update));
        }
        times.retain(|key, _| !issuers.superseded.contains(key));
        let name = |key: &_| issuers.name(*key).to_owned();
        Self {
            missing: issuers.pinned.iter().flatten().filter(|key| !times.contains_key(*key)).map(name).collect(),
            pinned: issuers.pinned.each_ref().map(|keys| keys.iter().map(name).collect()),
            active: times.into_iter().map(|(key, times)| CrlsOfCa { issuer: name(&key), times }).collect(),
        }
    }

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

/// The active CRLs of one key of a CA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CrlsOfCa {
    /// The key's [name](CrlIssuers::name).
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
        let known =
            Arc::new(CrlSummary::of(&state.cluster()?.anchors, &crls_in_use(state, None, usize::MAX)?, clock::now()));
        // The summary is cached only with a tally, which shows when it is outdated.
        *self.0.lock() = tally.map(|tally| (tally, Arc::clone(&known)));
        Ok(known)
    }
}

impl CrlsOfCa {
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
    use warifu_pki::Crl;
    use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
    use warifu_protocol::{AnchorKind, ClusterId};
    use warifu_testkit::{Ca, NOW, cluster_record, set_validity};

    use super::*;

    #[test]
    fn each_generation_of_a_ca_needs_its_own_crl() {
        let doctors = Ca::named(AnchorKind::HpkiSigning, "Doctors");
        let [old, new] = [(); 2].map(|()| Ca::named(AnchorKind::JpkiUserAuthentication, "Cards"));
        let applicants = Ca::named(AnchorKind::ApplicantJpki, "Applicants");
        let expired = Ca::with(AnchorKind::JpkiUserAuthentication, "Cards", |params| {
            params.distinguished_name = old.params.distinguished_name.clone();
            set_validity(params, UnixMillis(0), NOW.minus(1_000));
        });
        // An intermediate CA has changed its key too.
        let [retired, intermediate] = [1, 2].map(|serial| doctors.under(serial, "Intermediate", |_| {}));
        let anchors = [&doctors, &expired, &old, &new, &applicants].map(Ca::anchor).to_vec();
        let cluster = ClusterRecord { anchors, ..cluster_record(ClusterId::new([1; 32])) };
        let active = |ca: &Ca, at| {
            let crl = Crl::parse(&ca.crl(1, at, &[])).expect("a CRL");
            let record = CrlRecord {
                issuer: crl.issuer().to_string(),
                hash: crl.hash(),
                number: 1,
                scope: crl.scope().clone(),
                vouched_by: None,
                this_update: crl.this_update(),
                next_update: crl.next_update(),
                revoked: 0,
            };
            ((ca.spki(), crl.series()), record)
        };
        let long_ago = NOW.minus(2 * CRL_ABANDONED_MILLIS);
        for (of_old, trouble) in
            [(None, Some("there is no CRL")), (Some(long_ago), Some("is stale")), (Some(NOW), None)]
        {
            let mut crls = vec![active(&doctors, NOW), active(&expired, long_ago), active(&new, NOW)];
            crls.extend([active(&retired, long_ago), active(&intermediate, NOW)]);
            crls.extend(of_old.map(|at| active(&old, at)));
            let CrlRefusals { to_all, to_some } = CrlSummary::of(&cluster.anchors, &crls, NOW).refusals(&cluster, NOW);
            assert_eq!((to_all.len(), to_some.len()), (0, usize::from(trouble.is_some())), "{to_all:?} {to_some:?}");
            let name = format!("CN=Cards (key {:.8}, valid from ", old.spki().to_string());
            assert!(
                trouble.is_none_or(|words| to_some[0].contains(words) && to_some[0].contains(&name)),
                "{to_some:?}"
            );
        }
    }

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
        let given_up = past - CRL_ABANDONED_MILLIS;
        let fresh = Freshness { count: 1, stale: 0, until: UnixMillis(future) };
        assert_eq!(crls(&[future, given_up]).look(&policy, now), fresh, "a municipality that is no more");
        assert_eq!(crls(&[past, given_up]).look(&policy, now).stale, 2, "a CA that renews nothing");
    }
}
