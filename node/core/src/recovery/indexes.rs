//! How recoveries show in log indexes and in the roster chain.

pub(super) use warifu_protocol::finished_plan::RECOVERY_MARK as MARK;
pub use warifu_protocol::finished_plan::begins_recovery;

/// The indexes between two recoveries. No log ever uses half of them.
const SPAN: u64 = 1 << 40;

/// Returns the index at which the log begins after this many recoveries.
pub(super) const fn first_index(recoveries: u64) -> u64 {
    recoveries * SPAN
}

pub(crate) const fn recoveries_before(index: u64) -> u64 {
    index / SPAN
}

/// Returns true for the index of an order that a recovery has carried over.
#[must_use]
pub const fn is_carried(index: u64) -> bool {
    index % SPAN > SPAN / 2
}
