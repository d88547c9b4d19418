//! The union of the offered journals' restrictions.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{ClusterRecord, Order, OrderCommand, OrderId, RecoveryFate, Refusal, Sha256};

use super::switches::{SwitchCheck, SwitchFault};
use super::{PlanBody, PointSummary, RecoveryError, Restriction};

/// The orders that a recovery applies again.
#[derive(Debug, Default)]
pub struct Restrictions {
    /// In the sequence of the log.
    pub certain: Vec<Restriction>,
    /// Irreversible orders that no log would take any more, and for which too few journals vouch. They only suspend.
    pub doubtful: Vec<Restriction>,
    /// Switches that cannot be applied to the point. They only suspend.
    pub failed_switches: Vec<(Restriction, SwitchFault)>,
    /// Orders that no roster since the point allows.
    pub ignored: BTreeSet<OrderId>,
}

/// Each order's valid copies by its digest, at most one of each site.
type Copies<'a> = BTreeMap<Sha256, Vec<&'a Restriction>>;

impl Restrictions {
    /// `rosters` has the cluster at each revision from the point's on. `point` has its true time.
    pub(super) fn of(
        body: &PlanBody,
        point: &PointSummary,
        rosters: &[ClusterRecord],
        follows_version_4: bool,
    ) -> Result<Self, RecoveryError> {
        let newest = rosters.last().expect("the point's revision is in the chain");
        // One site alone must not end a key for good. Stored plans must still derive the state that they did.
        let vouchers = usize::from(if body.is_stored() { newest.liars } else { newest.liars.max(1) }) + 1;
        let is_vouched = |copies: &[&Restriction]| {
            // Fewer than t sites must not erase evidence, even with a retired store's key for the missing consent.
            let needs_threshold =
                matches!(copies[0].order.body.command, OrderCommand::Retention(_)) && !follows_version_4;
            let needed = if needs_threshold { usize::from(newest.threshold.0) } else { vouchers };
            copies.iter().filter(|one| one.index.is_some() || follows_version_4).count() >= needed
        };
        let mut all = Self::default();
        let mut offered = all.collect(body, point, rosters);
        for order in &body.added {
            let added = check_added(order, point, rosters)?;
            let digest = order.body.digest();
            // An order that had expired by the point cannot have been in the lost log.
            let is_current = order.body.not_after >= point.at && authorizes(newest, order);
            if !is_irreversible(order) || is_current || follows_version_4 {
                offered.remove(&digest);
                all.certain.push(added);
            } else if !offered.contains_key(&digest) {
                all.doubtful.push(added);
            }
        }
        for mut copies in offered.into_values() {
            copies.sort_by_key(|one| one.index.unwrap_or(u64::MAX));
            // An index is one site's word, so the median decides the order's place in the sequence.
            let one = copies[(copies.len() - 1) / 2];
            let is_refused = || !copies.iter().any(|copy| authorizes(newest, &copy.order));
            let is_stale = one.order.body.not_after < point.at && copies.len() < vouchers;
            let is_doubtful = is_irreversible(&one.order) && !is_vouched(&copies) && (is_stale || is_refused());
            if is_doubtful { &mut all.doubtful } else { &mut all.certain }.push(one.clone());
        }
        all.certain.sort_by_key(|one| one.index.unwrap_or(u64::MAX));
        let certain = BTreeSet::from_iter(all.certain.iter().map(|one| one.order.body.digest()));
        all.doubtful.retain(|one| !certain.contains(&one.order.body.digest()));
        for one in all.certain.iter().chain(&all.doubtful) {
            all.ignored.remove(&one.order.body.id);
        }
        all.judge_switches(body, point, newest);
        Ok(all)
    }

    fn judge_switches(&mut self, body: &PlanBody, point: &PointSummary, cluster: &ClusterRecord) {
        let mut switches = SwitchCheck::new(cluster, body.at.max(point.at));
        for offer in &body.offers {
            let of_point = offer.body.journal.next_keys.iter().filter(|(index, _)| *index == point.index);
            of_point.flat_map(|(_, keys)| keys).for_each(|ready| switches.note_key(offer.node, ready));
        }
        self.certain.iter().for_each(|one| switches.note_order(&one.order.body.command));
        let earlier = before_the_point(body, point, cluster);
        for one in std::mem::take(&mut self.certain) {
            match switches.check(&one.order.body.command) {
                Ok(()) => self.certain.push(one),
                // One site's false index must not have a key called lost that the point has in use.
                Err(_) if earlier.contains(&one.order.body.digest()) => {}
                Err(fault) => self.failed_switches.push((one, fault)),
            }
        }
    }

    /// Returns the valid restrictions of the journals, and notes the others as doubtful or ignored.
    fn collect<'a>(&mut self, body: &'a PlanBody, point: &PointSummary, rosters: &[ClusterRecord]) -> Copies<'a> {
        let mut offered = BTreeMap::<_, BTreeMap<_, _>>::new();
        let mut overtaken = BTreeMap::new();
        for offer in &body.offers {
            for one in offer.body.journal.restrictions.iter().filter(|one| one.is_later_than(point)) {
                // One site's journal suffices, because the order has the officers' signatures and only takes something
                // away.
                if is_restriction(&one.order) && rosters.iter().rev().any(|roster| authorizes(roster, &one.order)) {
                    offered.entry(one.order.body.digest()).or_default().insert(offer.node, one);
                } else if rosters.iter().any(|roster| one.is_overtaken_in(roster)) {
                    overtaken.insert(one.order.body.digest(), one);
                } else {
                    self.ignored.insert(one.order.body.id);
                }
            }
        }
        overtaken.retain(|digest, _| !offered.contains_key(digest));
        self.doubtful.extend(overtaken.into_values().cloned());
        offered.into_iter().map(|(digest, by_site)| (digest, by_site.into_values().collect())).collect()
    }
}

/// Returns the digests of the orders that f + 1 journals place before the point.
fn before_the_point(body: &PlanBody, point: &PointSummary, cluster: &ClusterRecord) -> BTreeSet<Sha256> {
    let mut witnesses = BTreeMap::<_, BTreeSet<_>>::new();
    for offer in &body.offers {
        let is_earlier = |one: &&Restriction| one.index.is_some_and(|index| index < point.index);
        for one in offer.body.journal.restrictions.iter().filter(is_earlier) {
            witnesses.entry(one.order.body.digest()).or_default().insert(offer.node);
        }
    }
    witnesses.retain(|_, sites| sites.len() > usize::from(cluster.liars));
    witnesses.into_keys().collect()
}

fn authorizes(roster: &ClusterRecord, order: &Order) -> bool {
    roster.check_authority(order).is_ok()
}

fn is_restriction(order: &Order) -> bool {
    order.body.command.spec().recovery == RecoveryFate::Applied
}

fn is_irreversible(order: &Order) -> bool {
    let command = &order.body.command;
    matches!(command, OrderCommand::Retention(_)) || command.stops().is_some_and(|(_, kind)| kind.may_destroy())
}

fn check_added(order: &Order, point: &PointSummary, rosters: &[ClusterRecord]) -> Result<Restriction, RecoveryError> {
    let id = order.body.id;
    if matches!(order.body.command, OrderCommand::Retention(_)) {
        return Err(RecoveryError::AddedRetention { order: id });
    }
    let added = Restriction { order: order.clone(), index: None, summary: "added by the officers".to_owned() };
    if !is_restriction(order) || !added.is_later_than(point) {
        return Err(RecoveryError::Added { order: id });
    }
    if !rosters.iter().rev().any(|roster| authorizes(roster, order))
        && let Some(Err(source)) = rosters.last().map(|newest| newest.check_authority(order))
    {
        return Err(RecoveryError::AddedRefused { order: id, source: Box::new(source) });
    }
    Ok(added)
}

impl Restriction {
    /// Returns true for a held revocation that lacks only the approval which the conversion added.
    fn is_overtaken_in(&self, roster: &ClusterRecord) -> bool {
        self.index.is_none()
            && roster.is_converted()
            && matches!(roster.check_authority(&self.order), Err(Refusal::RevocationIncomplete { present: 1.., .. }))
    }

    /// Only a stop that a site still held outlasts its expiry.
    fn is_later_than(&self, point: &PointSummary) -> bool {
        let is_unexpired = self.order.body.not_after >= point.at;
        self.index.map_or_else(
            || is_unexpired || self.order.body.command.is_stopping(),
            |index| is_unexpired && index > point.index,
        )
    }
}
