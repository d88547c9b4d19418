//! What needs no cluster: verification of documents, the trial card, and which crate may depend on which.

mod architecture;
mod card_module;
mod card_software;
mod help;
mod verify;
