//! How recoveries show in log indexes and in the roster chain.

use warifu_protocol::Order;

/// The identifier of a plan's first replacement begins with this, so that the roster chain counts the recoveries.
pub(super) const MARK: &[u8] = b"recovery";
/// The indexes between two recoveries. No log ever uses half of them.
const SPAN: u64 = 1 << 40;

/// Returns true for the first of the replacements by which a recovery retires every store.
#[must_use]
pub fn begins_recovery(order: &Order) -> bool {
    order.body.id.as_bytes().starts_with(MARK)
}

/// Returns the index at which the log begins after this many recoveries.
pub(super) const fn first_index(recoveries: u64) -> u64 {
    recoveries * SPAN
}

pub(super) const fn recoveries_before(index: u64) -> u64 {
    index / SPAN
}

/// Returns true for the index of an order that a recovery has carried over.
#[must_use]
pub const fn is_carried(index: u64) -> bool {
    index % SPAN > SPAN / 2
}
