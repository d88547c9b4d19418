//! Recovery from the sites' backups, without I/O.
//!
//! Each site signs an [`Offer`]. A [`Plan`] follows from the offers alone, so the desk, the officers and the sites each
//! derive it themselves. It replaces all n stores by ordinary orders whose identifiers commit to it. Approving those
//! orders approves the plan, and released programs follow them as any other roster. [`crate::registry::recover`]
//! derives the state.

mod description;
mod error;
mod finished;
mod indexes;
mod journal;
mod offer;
mod plan;
mod restrictions;
mod signatures;
mod switches;

pub use error::RecoveryError;
pub use finished::{PlanIgnored, count_recoveries, finished_plans, judge_plan};
pub use indexes::{begins_recovery, is_carried};
pub use journal::{CrlNumbers, Extract, JournalEntry, JournalLine, Journals, LostOrder, Restriction};
pub use offer::{Offer, OfferedPoint, PointSummary};
pub use plan::{Plan, PlanBody, recovered_node, store_of};
pub use restrictions::Restrictions;
pub use signatures::PlanFile;
pub use switches::{ReadyKey, SwitchFault, ready_keys};

/// The largest offer or plan: fifteen journals with some hundred thousand orders each.
pub const FILE_BYTES_MAX: usize = 1 << 30;
