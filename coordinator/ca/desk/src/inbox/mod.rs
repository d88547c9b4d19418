//! The inbox: orders that wait in the cluster for approvals or consents, so that nobody carries a file.
//!
//! A coordinator is not trusted. [`Inbox`] recomputes each order's hash and verifies its signatures against the roster,
//! and an approval signs the order that the [`Item`] holds. An item's state is the coordinator's own in a listing.
//! After a change, the sites confirm it.

mod changes;
mod item;
mod new_keys;
mod reads;
mod suspensions;

pub use crate::orders::Caveat;
pub use item::{Item, is_shown_in_full, is_whole_batch, orders_of};
pub use reads::{Inbox, Scope};
pub(crate) use suspensions::Suspensions;
pub use warifu_protocol::{InboxState, Objection, Reference};
