//! The union of the offered journals' restrictions.

use std::collections::{BTreeMap, BTreeSet};

use warifu_protocol::{ClusterRecord, NodeId, Order, OrderCommand, OrderId, RecoveryFate, Refusal};

use super::{PlanBody, PointSummary, RecoveryError, Restriction};

/// The orders that a recovery applies again.
#[derive(Debug, Default)]
pub struct Restrictions {
    /// In the sequence of the log.
    pub certain: Vec<Restriction>,
    /// Irreversible orders that no log would take any more, and that only liars may have offered or that a
    /// conversion has overtaken. They only suspend.
    pub doubtful: Vec<Restriction>,
    /// Orders whose approvals are invalid.
    pub ignored: BTreeSet<OrderId>,
}

impl Restrictions {
    /// `rosters` has the cluster at each revision from the point's on.
    pub(super) fn of(body: &PlanBody, point: &PointSummary, rosters: &[ClusterRecord]) -> Result<Self, RecoveryError> {
        let approves = |roster: &ClusterRecord, order: &Order| {
            order.body.cluster == roster.cluster && roster.check_approvals(order, order.body.command.class()).is_ok()
        };
        let is_valid = |order: &Order| {
            order.body.command.spec().recovery == RecoveryFate::Applied
                && rosters.iter().rev().any(|roster| approves(roster, order))
        };
        let (mut all, mut offered) = (Self::default(), BTreeMap::<_, BTreeMap<NodeId, &Restriction>>::new());
        let mut overtaken = BTreeMap::new();
        for offer in &body.offers {
            for one in offer.body.journal.restrictions.iter().filter(|one| one.is_later_than(point)) {
                if is_valid(&one.order) {
                    offered.entry(one.order.body.digest()).or_default().insert(offer.node, one);
                } else if rosters.iter().any(|roster| one.is_overtaken_in(roster)) {
                    overtaken.insert(one.order.body.digest(), one);
                } else {
                    all.ignored.insert(one.order.body.id);
                }
            }
        }
        overtaken.retain(|digest, _| !offered.contains_key(digest));
        all.doubtful.extend(overtaken.into_values().cloned());
        for order in &body.added {
            let added = Restriction { order: order.clone(), index: None, summary: "added by the officers".to_owned() };
            if !is_valid(order) || !added.is_later_than(point) {
                return Err(RecoveryError::Added { order: order.body.id });
            }
            offered.remove(&order.body.digest());
            all.certain.push(added);
        }
        for copies in offered.into_values() {
            let mut copies = Vec::from_iter(copies.into_values());
            copies.sort_by_key(|one| one.index.unwrap_or(u64::MAX));
            let one @ Restriction { order, .. } = copies[(copies.len() - 1) / 2];
            let is_final = matches!(
                order.body.command,
                OrderCommand::Revoke { .. } | OrderCommand::Destroy { .. } | OrderCommand::Retention(_)
            );
            let is_doubtful = is_final
                && rosters.last().is_some_and(|newest| {
                    copies.len() <= newest.liars.into() && (order.body.not_after < point.at || !approves(newest, order))
                });
            if is_doubtful { &mut all.doubtful } else { &mut all.certain }.push(one.clone());
        }
        all.certain.sort_by_key(|one| one.index.unwrap_or(u64::MAX));
        Ok(all)
    }
}

impl Restriction {
    /// Returns true for a held revocation that lacks only the approval which the conversion added.
    fn is_overtaken_in(&self, roster: &ClusterRecord) -> bool {
        let body = &self.order.body;
        self.index.is_none()
            && roster.is_converted()
            && body.cluster == roster.cluster
            && matches!(body.command, OrderCommand::Revoke { .. })
            && matches!(
                roster.check_approvals(&self.order, body.command.class()),
                Err(Refusal::ApprovalsMissing { present: 1.., .. })
            )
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
