//! The plan that follows from a set of offers.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use warifu_pki::CrlNumber;
use warifu_protocol::canonical::{TAG_RECOVERY_PLAN, postcard_message, sha256};
use warifu_protocol::cluster::revisions;
use warifu_protocol::wire::CrlPlace;
use warifu_protocol::{
    Blob, ClusterRecord, Genesis, LOG_ENTRY_VERSION, NodeEntry, NodeId, NodeSigned, Order, OrderBody, OrderCommand,
    OrderId, PublicKey, RosterChain, Sha256, SpkiHash, StoreId, UnixMillis,
};

use super::future::{Present, carrying};
use super::indexes::{MARK, begins_recovery, first_index};
use super::{
    JournalEntry, JournalLine, LostOrder, PointSummary, RecoveryError, RecoveryOffer, Restriction, Restrictions,
};

/// Everything that the desk chooses.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlanBody {
    pub at: UnixMillis,
    pub is_drill: bool,
    /// True if the officers accept that fewer than t journals are whole.
    pub accepts_journal_gaps: bool,
    pub offers: Vec<NodeSigned<RecoveryOffer>>,
    /// Further orders that take something away.
    pub added: Vec<Order>,
    /// The plans that were given up for this one.
    pub replaces: Vec<Sha256>,
    /// The version at which the new log begins. Stored plans name none and keep their digest, so only fields that
    /// they lack too may follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_version: Option<u16>,
    /// The sites whose time in the future the officers accept.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accepts_future_time: BTreeSet<NodeId>,
}

impl PlanBody {
    /// Begins the plan of a real recovery that adds no order, accepts no gap and replaces no other plan.
    #[must_use]
    pub const fn new(at: UnixMillis, offers: Vec<NodeSigned<RecoveryOffer>>) -> Self {
        Self {
            at,
            is_drill: false,
            accepts_journal_gaps: false,
            offers,
            added: Vec::new(),
            replaces: Vec::new(),
            log_version: Some(LOG_ENTRY_VERSION),
            accepts_future_time: BTreeSet::new(),
        }
    }

    /// Returns true for a plan of a release before 0.6.0.
    pub(super) fn is_stored(&self) -> bool {
        self.log_version.is_none_or(|version| version < 6)
    }
}

/// A verified plan.
#[derive(Debug)]
pub struct RecoveryPlan {
    pub body: PlanBody,
    pub digest: Sha256,
    /// The roster chain before the recovery.
    pub chain: RosterChain,
    pub point: PointSummary,
    pub restrictions: Restrictions,
    pub lost: Vec<LostOrder>,
    /// Which recovery of the cluster this is, from 1.
    pub number: u8,
    /// True for a stored plan in which a site of release 0.4.0 took part. It still derives the state as that release did.
    pub follows_version_4: bool,
    /// The point's time, unless that was in the future at this recovery or an earlier one: then the time of that recovery.
    pub(crate) point_time: UnixMillis,
    pub(crate) present: Present,
    /// The cluster at each revision of the chain.
    rosters: Vec<ClusterRecord>,
    /// The median of the journals' times for each order, by digest.
    pub(crate) dates: BTreeMap<Sha256, UnixMillis>,
    /// The order that replaces each store, with the cluster before it. A drill has none.
    pub(super) replacements: Vec<(OrderBody, ClusterRecord)>,
}

impl RecoveryPlan {
    /// Verifies the offers, and chooses the newest point that t of them have. A point in the future is the last resort.
    pub fn of(genesis: &Genesis, body: PlanBody) -> Result<Self, RecoveryError> {
        if let Some(version) = body.log_version.filter(|version| *version > LOG_ENTRY_VERSION) {
            return Err(RecoveryError::PlanTooNew { version });
        }
        let (chain, rosters) = newest_chain(genesis, &body.offers)?;
        check_offers(chain.cluster(), &body)?;
        let present = Present::of(&body, chain.cluster());
        present.check_accepted(&body)?;
        let point = newest_point(chain.cluster(), &body.offers, present)?;
        let point_time = present.true_time(&body, &point, chain.orders());
        let (whole, needed) =
            (body.offers.iter().filter(|offer| offer.body.follows(&point)).count(), chain.cluster().threshold.0);
        if whole < needed.into() && (body.is_drill || !body.accepts_journal_gaps) {
            return Err(RecoveryError::JournalGaps { present: whole, needed });
        }
        let follows_version_4 = body.log_version.is_none()
            && !chain.cluster().is_strict()
            && body.offers.iter().any(|offer| offer.body.journal.is_of_version_4());
        let truly_dated = PointSummary { at: point_time, ..point.clone() };
        let restrictions =
            Restrictions::of(&body, &truly_dated, &rosters[point.revision as usize..], follows_version_4)?;
        let dates = median_dates(&body.offers);
        // Every version counts, so that one site can hide neither an order's holders nor its expiry.
        let lost =
            body.offers.iter().flat_map(|offer| &offer.body.journal.others).filter(|one| one.index > point.index);
        let lost = BTreeMap::from_iter(lost.map(|one| ((one.index, one.digest, one.not_after, &one.summary), one)));
        let lost = lost.into_values().cloned().collect();
        let earlier = chain.orders().iter().filter(|order| begins_recovery(order)).count();
        let number = u8::try_from(earlier + 1).map_err(|_| RecoveryError::TooOften)?;
        let digest = Sha256::new(derive(&body));
        let mut plan = Self {
            body,
            digest,
            chain,
            point,
            restrictions,
            lost,
            number,
            follows_version_4,
            point_time,
            present,
            rosters,
            dates,
            replacements: Vec::new(),
        };
        if !plan.body.is_drill {
            plan.replace_stores()?;
        }
        Ok(plan)
    }

    pub fn offer(&self, site: NodeId) -> Result<&RecoveryOffer, RecoveryError> {
        let found = self.body.offers.iter().find(|offer| offer.node == site);
        found.map(|offer| &offer.body).ok_or(RecoveryError::NotNamed { site })
    }

    /// Returns the sites that the plan names.
    #[must_use]
    pub fn sites(&self) -> BTreeSet<NodeId> {
        self.body.offers.iter().map(|offer| offer.node).collect()
    }

    /// Returns those of them that have their shares of the point.
    #[must_use]
    pub fn share_nodes(&self) -> BTreeSet<NodeId> {
        self.body.offers.iter().filter(|offer| offer.body.has(&self.point)).map(|offer| offer.node).collect()
    }

    /// Returns for each series of CRLs the highest number that f + 1 journals reach, because the numbers are unsigned.
    pub(crate) fn crl_numbers(&self) -> impl Iterator<Item = (CrlPlace, CrlNumber)> {
        let mut offered = BTreeMap::<_, BTreeMap<_, _>>::new();
        for offer in &self.body.offers {
            for (place, number) in &offer.body.journal.crls {
                offered.entry(*place).or_default().insert(offer.node, *number);
            }
        }
        offered.into_iter().filter_map(|(place, numbers)| {
            let mut numbers = Vec::from_iter(numbers.into_values());
            numbers.sort_unstable();
            Some((place, numbers.into_iter().nth_back(self.chain.cluster().liars.into())?))
        })
    }

    /// Returns the index at which the new log begins, which is above every index of the lost one.
    #[must_use]
    pub fn index(&self) -> u64 {
        first_index(self.number.into())
    }

    /// Returns the changes of the cluster after the point, each with the cluster before it.
    pub(crate) fn later_changes(&self) -> impl Iterator<Item = (&Order, &ClusterRecord)> {
        self.chain.orders().iter().zip(&self.rosters).skip(self.point.revision as usize)
    }

    /// Returns the time at which an order was journalled, or else the plan's. It lies between the point and the plan,
    /// whatever a site says.
    #[must_use]
    pub fn time_of(&self, order: &Order) -> UnixMillis {
        let journalled = self.dates.get(&order.body.digest()).copied().unwrap_or(self.body.at);
        journalled.min(self.body.at).max(self.point_time)
    }

    /// Returns by log index those other orders on which f + 1 journals agree.
    pub(crate) fn agreed_orders(&self) -> BTreeMap<u64, &LostOrder> {
        let mut witnesses = BTreeMap::<_, BTreeSet<NodeId>>::new();
        let mut agreed = BTreeMap::new();
        for offer in &self.body.offers {
            for one in offer.body.journal.other_orders() {
                let sites = witnesses.entry((one.index, one.digest, one.not_after)).or_default();
                sites.insert(offer.node);
                if sites.len() > self.chain.cluster().liars.into() {
                    agreed.insert(one.index, one);
                }
            }
        }
        agreed
    }

    /// Returns by digest the journalled orders up to the point that are unexpired at the plan's time. Each has its latest
    /// offered expiry, and whether f + 1 journals have it.
    pub(crate) fn earlier_orders(&self) -> impl Iterator<Item = (Sha256, UnixMillis, bool)> {
        let mut all = BTreeMap::<_, (UnixMillis, BTreeSet<NodeId>)>::new();
        for offer in &self.body.offers {
            let journal = &offer.body.journal;
            let others = journal.other_orders().map(|one| (one.index, one.digest, one.not_after));
            let applied = |one: &Restriction| Some((one.index?, one.order.body.digest(), one.order.body.not_after));
            for (index, digest, not_after) in others.chain(journal.restrictions.iter().filter_map(applied)) {
                if index <= self.point.index && not_after >= self.body.at {
                    let (expiry, sites) = all.entry(digest).or_default();
                    *expiry = not_after.max(*expiry);
                    sites.insert(offer.node);
                }
            }
        }
        let liars = usize::from(self.chain.cluster().liars);
        all.into_iter().map(move |(digest, (expiry, sites))| (digest, expiry, sites.len() > liars))
    }

    /// Returns the journal that each site keeps of the plan, for a second recovery from the same point. `chain` is
    /// [`Self::signed_chain`].
    #[must_use]
    pub fn journal_lines(&self, chain: &RosterChain) -> Vec<JournalLine> {
        let mut entries = Vec::new();
        for (order, revision) in chain.orders().iter().zip(1..) {
            let digest = order.body.digest();
            let consents = chain.consents().iter().filter(|consent| consent.body.order == digest).cloned().collect();
            entries.push((self.time_of(order), JournalEntry::Roster { revision, order: order.clone(), consents }));
        }
        let restriction = |one: &Restriction, index| {
            (self.time_of(&one.order), JournalEntry::Restriction(Restriction { index, ..one.clone() }))
        };
        let failed = self.restrictions.failed_switches.iter().map(|(one, _)| one);
        for one in self.restrictions.certain.iter().chain(failed) {
            let is_unexpired = one.order.body.not_after >= self.point_time;
            entries.push(restriction(one, one.index.or_else(|| is_unexpired.then(|| self.index()))));
        }
        // A stop that has merely expired is left out, because the next recovery would take it for certain if every site held it.
        let stays_doubtful =
            |one: &&Restriction| !self.follows_version_4 && self.chain.cluster().check_authority(&one.order).is_err();
        entries.extend(self.restrictions.doubtful.iter().filter(stays_doubtful).map(|one| restriction(one, None)));
        entries.extend(self.lost.iter().map(|one| (self.body.at, JournalEntry::Other(one.clone()))));
        entries.into_iter().zip(1..).map(|((at, entry), number)| JournalLine { number, at, entry }).collect()
    }

    /// Writes the replacements. They expire at the plan's time, so that no live log takes them.
    fn replace_stores(&mut self) -> Result<(), RecoveryError> {
        let mut cluster = self.chain.cluster().clone();
        for old in cluster.nodes.clone() {
            let site = old.id;
            let offered = self.offer(site).ok().and_then(|offer| offer.successor.clone());
            // An absent site's store is replaced too, so that its old machine cannot join the recovered cluster.
            let node = NodeEntry { id: site, ..offered.unwrap_or_else(|| unowned(self.digest, old)) };
            let mut id = derive(&("order", self.digest, site));
            if self.replacements.is_empty() {
                id[..MARK.len()].copy_from_slice(MARK);
            }
            let future = self.future_time().filter(|_| self.replacements.len() == 1);
            let order = OrderBody {
                cluster: cluster.cluster,
                id: future.map_or_else(|| OrderId::new(id), carrying),
                not_after: self.body.at,
                object_version: cluster.roster_version,
                command: OrderCommand::ReplaceStore { store: store_of(&node.identity), node },
            };
            let next = cluster.revised(&order).map_err(|source| RecoveryError::Successor { site, source })?;
            self.replacements.push((order, std::mem::replace(&mut cluster, next)));
        }
        Ok(())
    }
}

/// Returns the node's new entry, if the order is one of a recovery's replacements.
#[must_use]
pub fn recovered_node(order: &Order) -> Option<&NodeEntry> {
    let OrderCommand::ReplaceStore { node, store } = &order.body.command else { return None };
    (*store == store_of(&node.identity)).then_some(node)
}

fn median_dates(offers: &[NodeSigned<RecoveryOffer>]) -> BTreeMap<Sha256, UnixMillis> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (digest, at) in offers.iter().flat_map(|offer| offer.body.journal.dates()) {
        all.entry(digest).or_default().push(at);
    }
    all.values_mut().for_each(|times| times.sort_unstable());
    // Dates are each site's own word, and a minority cannot move the median beyond the others' times.
    all.into_iter().map(|(digest, times)| (digest, times[times.len() / 2])).collect()
}

/// Returns the identifier of the store that a recovery gives the node with this identity key.
#[must_use]
pub fn store_of(identity: &PublicKey) -> StoreId {
    StoreId::new(derive(&("store", identity)))
}

/// Returns the longest chain of the offers, and the cluster at each of its revisions.
fn newest_chain(
    genesis: &Genesis,
    offers: &[NodeSigned<RecoveryOffer>],
) -> Result<(RosterChain, Vec<ClusterRecord>), RecoveryError> {
    if let Some(offer) = offers.iter().find(|offer| offer.body.cluster != genesis.cluster()) {
        return Err(RecoveryError::OtherCluster { site: offer.node });
    }
    let Some(longest) = offers.iter().max_by_key(|offer| offer.body.journal.roster.len()) else {
        return Ok((RosterChain::founded(genesis), Vec::new()));
    };
    let (site, orders) = (longest.node, &longest.body.journal.roster);
    let invalid = |source| RecoveryError::Roster { site, source: Box::new(source) };
    let consents = Vec::from_iter(offers.iter().flat_map(|offer| offer.body.journal.consents.iter().cloned()));
    let chain = RosterChain::verify(genesis, orders.clone(), &consents).map_err(invalid)?;
    // Honest journals are beginnings of one chain. Nothing here can tell which side of a fork was applied.
    match offers.iter().find(|offer| !orders.starts_with(&offer.body.journal.roster)) {
        Some(other) => Err(RecoveryError::Fork { site, other: other.node }),
        None => Ok((chain, revisions(genesis, orders).map_err(invalid)?)),
    }
}

fn check_offers(cluster: &ClusterRecord, body: &PlanBody) -> Result<(), RecoveryError> {
    let mut sites = BTreeSet::new();
    for offer in &body.offers {
        let site = offer.node;
        if cluster.node(site).is_none_or(|node| offer.verify(cluster.cluster, &node.identity).is_err()) {
            let mut retired = cluster.retired.iter().filter(|old| old.id == site);
            let is_retired = retired.any(|old| offer.verify(cluster.cluster, &old.identity).is_ok());
            return Err(if is_retired {
                RecoveryError::RetiredStore { site }
            } else {
                RecoveryError::Signature { site }
            });
        }
        // Later checks count offers, so a site with two would count twice.
        if !sites.insert(site) {
            return Err(RecoveryError::Twice { site });
        }
        if offer.body.made_at > body.at {
            return Err(RecoveryError::Future { site, at: offer.body.made_at });
        }
        if offer.body.successor.is_some() == body.is_drill {
            return Err(if body.is_drill {
                RecoveryError::RealOffer { site }
            } else {
                RecoveryError::DrillOffer { site }
            });
        }
    }
    let (present, needed) = (sites.len(), cluster.recovery_quorum());
    if present < needed { Err(RecoveryError::TooFewSites { present, needed }) } else { Ok(()) }
}

fn newest_point(
    cluster: &ClusterRecord,
    offers: &[NodeSigned<RecoveryOffer>],
    present: Present,
) -> Result<PointSummary, RecoveryError> {
    let needed = cluster.threshold.0;
    let is_complete = |point: &&PointSummary| {
        // The summaries must be equal at t sites, which gives enough shares to sign and one honest site behind the
        // root.
        point.revision <= cluster.revision()
            && offers.iter().filter(|offer| offer.body.has(point)).count() >= needed.into()
    };
    let points = offers.iter().flat_map(|offer| &offer.body.points).map(|one| &one.point);
    let rank = |point: &&PointSummary| (!present.precedes(point.at), point.index);
    points.filter(is_complete).max_by_key(rank).cloned().ok_or_else(|| {
        let found = offers.iter().map(|offer| format!("site {} has {}", offer.node, offer.body.describe_points()));
        RecoveryError::NoCommonPoint { needed, found: Vec::from_iter(found).join("; ") }
    })
}

/// Returns an absent site's entry. Its keys are hashes, so nobody knows their secrets.
pub(super) fn unowned(plan: Sha256, old: NodeEntry) -> NodeEntry {
    let hash = |purpose: &str, count: u32| derive::<32>(&(purpose, plan, old.id, count));
    let identity = (0..=u32::MAX).find_map(|count| PublicKey::ed25519(hash("identity", count)).ok());
    // The mask keeps the coefficients of the ML-KEM key below its modulus.
    let sealing_key = (0..=u32::MAX).flat_map(|count| hash("sealing", count)).map(|byte| byte & 0x77);
    NodeEntry {
        tls_spki: SpkiHash::new(hash("tls", 0)),
        identity: identity.expect("every second hash is a point"),
        sealing_key: Blob(sealing_key.take(old.sealing_key.len()).collect()),
        ..old
    }
}

pub(super) fn derive<const N: usize>(from: &impl Serialize) -> [u8; N] {
    *sha256(&postcard_message(TAG_RECOVERY_PLAN, from)).first_chunk().expect("at most 32 bytes are derived")
}
