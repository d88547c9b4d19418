//! Tests that need no cluster: document verification, the trial card, help pages and the architecture.

mod architecture;
mod card_module;
mod card_software;
mod help;
pub(crate) mod verify;
