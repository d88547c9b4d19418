//! Statistics of the active CRLs: the number per CA, and the number that are stale. A CA may have thousands and the
//! statistics are read every second, so they are cached.

use std::sync::Arc;

use parking_lot::Mutex;
use warifu_core::registry::{CrlRecord, CrlTally, Registry as _, StateStoreError, crl_tally, crls_in_use, crls_needed};
use warifu_pki::{CrlIssuers, KeyCrls, pinned_cas};
use warifu_protocol::crl_status::KnownCrl;
use warifu_protocol::wire::CrlPlace;
use warifu_protocol::{ClusterRecord, UnixMillis};

use crate::base::clock;
use crate::replicated::state::StateView;

/// The longest time for which a summary is kept. CAs and cards expire, and cards are bound, while the CRLs stay the same.
const KEPT_MILLIS: u64 = 60_000;

/// The active CRLs of each CA, as they were looked at last.
#[derive(Default)]
pub struct KnownCrls(Mutex<Option<(Version, Arc<CrlSummary>)>>);

/// It changes with the CRLs, with the pinned CAs and the policy, and every [`KEPT_MILLIS`].
type Version = (CrlTally, u64, u64);

/// The CRLs that a state has, and those that it lacks.
#[derive(Debug, Default)]
pub struct CrlSummary {
    /// The keys that need CRLs, with their CRLs.
    pub issuers: CrlIssuers,
    /// The number of active CRLs, with those that nobody needs.
    pub active: usize,
}

/// What stale and missing CRLs refuse.
#[derive(Debug, Default)]
pub(super) struct CrlRefusals {
    pub(super) to_all: Vec<String>,
    pub(super) to_some: Vec<String>,
}

impl KnownCrls {
    /// Returns the summary of a state.
    ///
    /// # Errors
    /// When the store fails.
    pub fn look(&self, state: &StateView) -> Result<Arc<CrlSummary>, StateStoreError> {
        let (cluster, now) = (state.cluster()?, clock::now());
        let version = crl_tally(state)?.map(|tally| (tally, cluster.revision(), now.0 / KEPT_MILLIS));
        if let (Some(version), Some((seen, known))) = (version, &*self.0.lock())
            && version == *seen
        {
            return Ok(Arc::clone(known));
        }
        let crls = crls_in_use(state, None, usize::MAX)?;
        let known = Arc::new(CrlSummary::of(&cluster, &crls, &crls_needed(state, now)?, now));
        // The summary is cached only with a tally, which shows when it is outdated.
        *self.0.lock() = version.map(|version| (version, Arc::clone(&known)));
        Ok(known)
    }
}

impl CrlSummary {
    /// `needed` is in ascending order.
    fn of(cluster: &ClusterRecord, crls: &[(CrlPlace, CrlRecord)], needed: &[CrlPlace], now: UnixMillis) -> Self {
        let known = crls.iter().map(|(place, crl)| KnownCrl {
            key: place.0,
            issuer: &crl.issuer,
            fresh_until: crl.fresh_until(&cluster.policy),
            is_needed: needed.binary_search(place).is_ok(),
        });
        Self { issuers: CrlIssuers::new(&pinned_cas(cluster), known, now), active: crls.len() }
    }

    pub(super) fn refusals(&self, now: UnixMillis) -> CrlRefusals {
        let mut refusals = CrlRefusals::default();
        for (key, crls) in self.issuers.keys() {
            let refused = if self.issuers.stops_all(key, now) { &mut refusals.to_all } else { &mut refusals.to_some };
            refused.extend(trouble(crls, now));
        }
        refusals
    }
}

/// Describes the refusals that a key's stale or missing CRLs cause, if there are any.
fn trouble(crls: &KeyCrls, now: UnixMillis) -> Option<String> {
    let issuer = &crls.name;
    match (crls.stale(now), crls.lists.len()) {
        (_, 0) => {
            Some(format!("there is no CRL of {issuer}; sessions with its certificates are refused until one is loaded"))
        }
        (0, _) => None,
        (_, 1) => Some(format!("the CRL of {issuer} is stale; sessions with its certificates are refused")),
        (stale, count) => Some(format!(
            "{stale} of {count} CRLs of {issuer} are stale; sessions with certificates that only these cover are refused (`warifu crl list --stale`)"
        )),
    }
}

#[cfg(test)]
mod tests {
    use warifu_pki::Crl;
    use warifu_protocol::card_status::{Source, StatusSource};
    use warifu_protocol::limits::CRL_ABANDONED_MILLIS;
    use warifu_protocol::{AnchorKind, ClusterId};
    use warifu_testkit::{Ca, NOW, cluster_record, set_validity};

    use super::*;

    fn active(ca: &Ca, at: UnixMillis) -> (CrlPlace, CrlRecord) {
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
    }

    fn pinning(cas: &[&Ca]) -> ClusterRecord {
        ClusterRecord { anchors: cas.iter().map(|ca| ca.anchor()).collect(), ..cluster_record(ClusterId::new([1; 32])) }
    }

    fn refusals(cluster: &ClusterRecord, crls: &[(CrlPlace, CrlRecord)], are_needed: bool) -> CrlRefusals {
        let needed = crls.iter().filter(|_| are_needed).map(|(place, _)| *place);
        let needed = Vec::from_iter(std::collections::BTreeSet::from_iter(needed));
        CrlSummary::of(cluster, crls, &needed, NOW).refusals(NOW)
    }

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
        let cluster = pinning(&[&doctors, &expired, &old, &new, &applicants]);
        let long_ago = NOW.minus(2 * CRL_ABANDONED_MILLIS);
        for (of_old, trouble) in
            [(None, Some("there is no CRL")), (Some(long_ago), Some("is stale")), (Some(NOW), None)]
        {
            let mut crls = vec![active(&doctors, NOW), active(&expired, long_ago), active(&new, NOW)];
            crls.extend([active(&retired, long_ago), active(&intermediate, NOW)]);
            crls.extend(of_old.map(|at| active(&old, at)));
            let CrlRefusals { to_all, to_some } = refusals(&cluster, &crls, false);
            assert_eq!((to_all.len(), to_some.len()), (0, usize::from(trouble.is_some())), "{to_all:?} {to_some:?}");
            let name = format!("CN=Cards (key {:.8}, valid from ", old.spki().to_string());
            assert!(
                trouble.is_none_or(|words| to_some[0].contains(words) && to_some[0].contains(&name)),
                "{to_some:?}"
            );
        }
    }

    #[test]
    fn ca_that_goes_by_ocsp_lacks_no_crl_and_keeps_the_node_ready() {
        let doctors = Ca::named(AnchorKind::HpkiSigning, "Doctors");
        let [asked, listed] = ["Asked", "Listed"].map(|name| Ca::named(AnchorKind::JpkiUserAuthentication, name));
        let mut cluster = pinning(&[&doctors, &asked, &listed]);
        let crls = [active(&doctors, NOW), active(&listed, NOW.minus(CRL_ABANDONED_MILLIS))];
        assert_eq!(refusals(&cluster, &crls, false).to_all.len(), 2);
        cluster.status_sources =
            vec![StatusSource { ca: asked.spki(), source: Source::Ocsp { responders: Vec::new() } }];
        let CrlRefusals { to_all, to_some } = refusals(&cluster, &crls, false);
        assert_eq!((to_all.len(), to_some.len()), (0, 1), "{to_all:?} {to_some:?}");
        assert!(to_some[0].starts_with("the CRL of CN=Listed is stale; "), "{to_some:?}");
    }

    #[test]
    fn one_line_counts_the_stale_crls_that_cards_need() {
        let cards = Ca::named(AnchorKind::JpkiUserAuthentication, "Cards");
        let crls =
            [NOW.minus(2 * CRL_ABANDONED_MILLIS), NOW, NOW.minus(CRL_ABANDONED_MILLIS)].map(|at| active(&cards, at));
        for (are_needed, start) in [(false, "1 of 2 CRLs of CN=Cards are stale; "), (true, "2 of 3 CRLs of CN=Cards")] {
            let CrlRefusals { to_all, to_some } = refusals(&pinning(&[&cards]), &crls, are_needed);
            assert_eq!((to_all.len(), to_some.len()), (0, 1), "{to_all:?} {to_some:?}");
            assert!(to_some[0].starts_with(start), "{to_some:?}");
        }
    }
}
