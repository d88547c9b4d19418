//! One module for each noun of the command line.

pub mod genesis;
pub mod receipts;
pub mod terminal;
pub mod verify;
