//! The course of an application, on which the desk and the registrar must agree.
//!
//! [`observe`] reads the cluster. All else has no I/O: [`need`] derives the next step, [`orders_for`] its orders, and
//! [`advance`] is the state machine through which every change of a stored application goes.

mod competing;
mod handover;
mod holder;
mod machine;
mod name;
mod needs;
mod next_key;
mod observed;
mod obstacle;
mod orders;
mod revoked;
#[cfg(test)]
mod tests;
mod withdrawal;

pub use competing::{gives_way, replaces};
pub use handover::could_hand_over;
pub use holder::{Existing, Match, cards, has_card, has_licence, has_number, installed_certificate, place, placement};
pub use machine::{Checks, Event, Rejection, advance};
pub use name::verified_name;
pub use needs::{Changes, Need, Pause, Rules, need};
pub use next_key::{is_handle_of, mark_of, new_handle};
pub use observed::{Observed, is_listed, observe, open_entries, read_entries};
pub use obstacle::Obstacle;
pub use orders::{carries_out, orders_for};
pub use revoked::{earlier_revocation, note_revocation};
pub use withdrawal::{is_cluster_clear, leftovers};
