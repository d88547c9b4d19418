//! Tests that need no cluster: document verification, the trial card, help pages, the manual and the architecture.

mod architecture;
mod builds;
mod card_module;
mod card_software;
mod data_check;
mod help;
mod layers;
mod manual;
mod review_guide;
pub(crate) mod verify;
