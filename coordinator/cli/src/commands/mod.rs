//! One module for each noun of the command line.

pub mod terminal;
pub mod verify;
