//! Recovery from the sites' backups, without I/O.
//!
//! The protocol is this project's own. `deploy/runbooks/recover.md` has its procedure and its limits.
//!
//! 1. Each site that takes part signs an [`RecoveryOffer`] with its backup points, its journal and its new keys.
//! 2. The desk derives a [`RecoveryPlan`] from the offers, and the officers and the sites each derive it again. It replaces all
//!    n stores by ordinary orders whose identifiers commit to it, so every asker follows them as any other roster.
//! 3. The security officers approve those orders, and thereby the plan.
//! 4. Each site consents, and writes a marker that keeps its old store from starting again.
//! 5. Each site derives the same state from the backup point and the plan, which carries later restrictions over
//!    ([`crate::registry::recover`]).
//! 6. An old node that is shown the finished plan stops for good (`finished.rs`).
//!
//! A recovery is also the way back from a log whose time is in the future (`future.rs`).

mod error;
mod finished;
mod future;
mod indexes;
mod journal;
mod offer;
mod plan;
mod restrictions;
mod signatures;
mod switches;

pub use error::RecoveryError;
pub use finished::{PlanIgnored, count_recoveries, finished_plans, judge_plan};
pub use future::{accepted_future, journal_start};
pub(crate) use indexes::recoveries_before;
pub use indexes::{begins_recovery, is_carried};
pub use journal::{Extract, JournalEntry, JournalLine, Journals, LostOrder, Restriction};
pub use offer::{OfferedPoint, PointSummary, RecoveryOffer};
pub use plan::{PlanBody, RecoveryPlan, recovered_node, store_of};
pub use restrictions::Restrictions;
pub use signatures::PlanFile;
pub use switches::{ReadyKey, SwitchFault};

/// The largest offer or plan: fifteen journals with some hundred thousand orders each.
pub const FILE_BYTES_MAX: usize = 1 << 30;
