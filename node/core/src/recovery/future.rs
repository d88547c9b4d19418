//! Times in the offers that lie after the plan's own, because clocks were ahead.
//!
//! A running log is never set back, since what it has forgotten could then be replayed. A recovery is the way back.

use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{ClusterRecord, NodeId, Order, OrderId, UnixMillis};

use super::indexes::begins_recovery;
use super::{PlanBody, PointSummary, RecoveryError, RecoveryOffer, RecoveryPlan};

/// An offered journal begins this long before the site's oldest point, because the plan may choose an older one.
const JOURNAL_LEAD_MILLIS: u64 = 7 * DAY_MILLIS;
/// The time that officers and sites have for a plan.
const PLAN_AGE_DAYS_MAX: u64 = 7;
/// The identifier of a plan's second replacement is this and the future time, if the plan has one. The replacement's
/// expiry cannot carry that time, because an old log would then take the order.
const MARK: [u8; 8] = *b"dated-to";

/// The latest time that a plan takes for true.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Present(UnixMillis);

impl Present {
    /// Stored plans know no future, and must still derive the state that they did.
    pub(super) fn of(body: &PlanBody, cluster: &ClusterRecord) -> Self {
        Self(if body.is_stored() { UnixMillis(u64::MAX) } else { body.at.plus(cluster.policy.clock_skew_millis_max) })
    }

    pub(crate) fn precedes(self, at: UnixMillis) -> bool {
        self.0 < at
    }

    /// Refuses the offers with a future time, unless the officers accept each.
    pub(super) fn check_accepted(self, body: &PlanBody) -> Result<(), RecoveryError> {
        // Without a version, the accepted sites would stand in its place in the digest.
        if body.is_stored() && !body.accepts_future_time.is_empty() {
            return Err(RecoveryError::PlanOutdated);
        }
        let ahead = Vec::from_iter(self.sites_ahead(body));
        if ahead.iter().all(|(site, _)| body.accepts_future_time.contains(site)) {
            return Ok(());
        }
        Err(RecoveryError::FutureTime {
            found: Vec::from_iter(ahead.iter().map(|(site, at)| format!("site {site} has {at}"))).join(", "),
            sites: Vec::from_iter(ahead.iter().map(|(site, _)| site.to_string())).join(" "),
        })
    }

    fn sites_ahead(self, body: &PlanBody) -> impl Iterator<Item = (NodeId, UnixMillis)> {
        let latest = body.offers.iter().map(|offer| (offer.node, offer.body.latest_time()));
        latest.filter(move |(_, at)| self.precedes(*at))
    }

    /// Returns the time from which orders count as later than the point. `roster` is the whole chain.
    pub(super) fn true_time(self, body: &PlanBody, point: &PointSummary, roster: &[Order]) -> UnixMillis {
        if body.is_stored() {
            return point.at;
        }
        let at = if self.precedes(point.at) { body.at } else { point.at };
        later_recoveries(point, roster).fold(at, Ord::min)
    }
}

impl RecoveryOffer {
    /// Returns the latest time of the site's journal and points.
    #[must_use]
    pub fn latest_time(&self) -> UnixMillis {
        self.points.iter().map(|one| one.point.at).fold(self.journal.end, Ord::max)
    }
}

impl RecoveryPlan {
    /// Returns the latest time of the offers, if that lies in the future.
    #[must_use]
    pub fn future_time(&self) -> Option<UnixMillis> {
        self.present.sites_ahead(&self.body).map(|(_, at)| at).max()
    }

    /// Returns true if the point lies in the future, because no earlier one is complete.
    #[must_use]
    pub fn sets_times_back(&self) -> bool {
        self.present.precedes(self.point.at)
    }

    /// Checks the plan's time against a site's clock. Too early a time would skip good points, and would let a proof of
    /// absence leave out the old stores for a time at which they still signed.
    pub fn check_date(&self, now: UnixMillis) -> Result<(), RecoveryError> {
        let at = self.body.at;
        if at > now.plus(self.chain.cluster().policy.clock_skew_millis_max) {
            return Err(RecoveryError::PlanAhead { at });
        }
        if at < now.minus(PLAN_AGE_DAYS_MAX * DAY_MILLIS) {
            return Err(RecoveryError::PlanTooOld { at, days: PLAN_AGE_DAYS_MAX });
        }
        let mut times = self.body.offers.iter().flat_map(|offer| &offer.body.points).map(|one| one.point.at);
        let passed = times.find(|point| self.present.precedes(*point) && *point <= now);
        passed.map_or(Ok(()), |point| Err(RecoveryError::FuturePassed { at, point }))
    }
}

/// Returns the [start](super::Extract::since) of the journal that a site offers with this oldest point. A point whose
/// time was false says nothing about the orders after it, so the whole journal is offered.
#[must_use]
pub fn journal_start(oldest: &PointSummary, roster: &[Order], now: UnixMillis) -> UnixMillis {
    let is_true = later_recoveries(oldest, roster).chain([now]).all(|later| oldest.at <= later);
    if is_true { oldest.at.minus(JOURNAL_LEAD_MILLIS) } else { UnixMillis(0) }
}

/// Returns the times of the recoveries since a point. One that is earlier than the point has set the log's time back.
fn later_recoveries(point: &PointSummary, roster: &[Order]) -> impl Iterator<Item = UnixMillis> {
    let later = roster.iter().skip(point.revision as usize);
    later.filter(|order| begins_recovery(order)).map(|order| order.body.not_after)
}

/// Returns the identifier that carries a plan's future time into the roster chain.
pub(super) fn carrying(time: UnixMillis) -> OrderId {
    let bytes = [MARK, time.0.to_be_bytes()].concat();
    OrderId::new(bytes.try_into().expect("8 and 8 bytes are 16"))
}

/// Returns the future time that officers have accepted, if the order at this place in a roster chain begins such a
/// recovery. The stores that it retires may have entries and signatures that are dated up to then.
#[must_use]
pub fn accepted_future(roster: &[Order], place: usize) -> Option<UnixMillis> {
    let [first, second] = roster.get(place..)?.first_chunk()?;
    let time = second.body.id.as_bytes().strip_prefix(&MARK).filter(|_| begins_recovery(first))?;
    Some(UnixMillis(u64::from_be_bytes(time.try_into().ok()?)))
}
