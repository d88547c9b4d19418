//! How far an application has come, derived from facts. The desk and the registrar must agree on it.

mod holder;
mod needs;
mod obstacle;

pub use holder::{cards, has_card, has_licence, has_number, placement};
pub use needs::{Changes, Need, needs};
pub use obstacle::{Doubts, IssuedFault, Obstacle};
