//! The reasons to refuse a plan.

use warifu_protocol::cluster::RosterChainError;
use warifu_protocol::{NodeId, OrderId, PinError, Refusal, UnixMillis};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryError {
    #[error("the offer of site {site} is for another cluster: check its configuration and this genesis")]
    OtherCluster { site: NodeId },
    #[error("the roster in the offer of site {site} is invalid: leave that site out")]
    Roster { site: NodeId, source: Box<RosterChainError> },
    #[error("the rosters of sites {site} and {other} contradict each other: leave one of them out")]
    Fork { site: NodeId, other: NodeId },
    #[error(
        "the offer of site {site} was changed, or its key is not in the newest roster of the offers: get a new one"
    )]
    Signature { site: NodeId },
    #[error(
        "the offer of site {site} is from a store that a recovery or a replacement has retired, so the offer is old or the site's journal lacks its newer files: the site mounts or restores them and offers again (runbook recover), or the desk leaves it out"
    )]
    RetiredStore { site: NodeId },
    #[error("the plan is of a program before version 0.6.0: the desk upgrades, and makes the plan again")]
    PlanOutdated,
    #[error("the plan begins its log at version {version}, which this program does not know: upgrade it")]
    PlanTooNew { version: u16 },
    #[error("site {site} has two offers: keep its newest")]
    Twice { site: NodeId },
    #[error("{present} site(s) have made an offer, but a recovery needs {needed}")]
    TooFewSites { present: usize, needed: usize },
    #[error("the offer of site {site} is dated {at}, after the plan: correct the clocks")]
    Future { site: NodeId, at: UnixMillis },
    #[error(
        "these offers have a time in the future: {found}. The desk checks its own clock first. If that is right, the security officers must accept those times: pass `--accept-future-time {sites}` (runbook recover)"
    )]
    FutureTime { found: String, sites: String },
    #[error("the plan is dated {at}, which is in the future: correct the clocks")]
    PlanAhead { at: UnixMillis },
    #[error(
        "the plan is dated {at}, more than {days} days ago: this site and the desk check their clocks, and the desk makes the plan again"
    )]
    PlanTooOld { at: UnixMillis, days: u64 },
    #[error(
        "the plan of {at} takes the backup point of {point} for a future one, but that time has passed: this site and the desk check their clocks, and the desk makes the plan again"
    )]
    FuturePassed { at: UnixMillis, point: UnixMillis },
    #[error("the offer of site {site} is for a drill, and can recover nothing")]
    DrillOffer { site: NodeId },
    #[error("the offer of site {site} is for a real recovery, not for a drill")]
    RealOffer { site: NodeId },
    #[error(
        "no backup point is complete at {needed} of these sites ({found}). That does not mean that the keys are lost: each site's `recover offer` says why it left a point out, and how to get it back, as with another site's registry. Also get offers from other copies of the backups, and from further sites"
    )]
    NoCommonPoint { needed: u8, found: String },
    #[error(
        "order {order} cannot be added: it must take something away and outlast the backup point; write it again after the recovery"
    )]
    Added { order: OrderId },
    #[error("order {order} cannot be added, because it is about retention: submit it after the recovery")]
    AddedRetention { order: OrderId },
    #[error("order {order} cannot be added, because the log would refuse it")]
    AddedRefused { order: OrderId, source: Box<Refusal> },
    #[error(
        "only {present} of {needed} journals follow the backup point without a gap, so something that was revoked could come back: get offers from further sites"
    )]
    JournalGaps { present: usize, needed: u8 },
    #[error("the cluster has been recovered 255 times, which is the limit")]
    TooOften,
    #[error("the new keys of site {site} are refused")]
    Successor { site: NodeId, source: Refusal },
    #[error("the security officers' approvals of the plan are not valid yet")]
    Approvals(#[source] Refusal),
    #[error("the plan lacks the consent of site {site}; every site that it names must consent")]
    ConsentMissing { site: NodeId },
    #[error("the plan does not name site {site}, which returns later as after a lost disk")]
    NotNamed { site: NodeId },
    #[error("this site's journal differs from its offer in the plan: make a new offer, and get a new plan")]
    JournalChanged,
    #[error("the plan has a roster that this site's journal does not support: report it to the other sites")]
    Unsupported(#[from] PinError),
    #[error("the files are copies of different plans")]
    OtherPlan,
}
