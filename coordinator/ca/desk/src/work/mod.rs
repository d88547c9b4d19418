//! The work list: what is owed to whom, by whom and by when.
//!
//! It has no store. [`WorkList::read`] asks the sites, the inbox and the registrar, and the rest derives rows without I/O.
//!
//! # Security
//! The sites sign the rows about holders. A coordinator can hide an order or a site that lacks a stop, and the
//! registrar an application, a withdrawn licence or a failure of its own. A row authorizes nothing: an approval batch
//! verifies all that it offers to sign.

mod applications;
mod approvals;
mod count;
mod danger;
mod holders;
mod list;
mod officers;
mod orders;
mod reader;
mod registrar;
mod row;
mod stops;
#[cfg(test)]
mod tests;
mod topic;

pub(crate) use approvals::turn_of_card;
pub use count::{Count, Unread};
pub use danger::danger_of;
pub use list::WorkList;
pub use reader::Extent;
pub use row::{Party, Row, Step, Target, Urgency};
pub use topic::{Gap, Place, Topic};
