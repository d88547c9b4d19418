//! One module for each noun of the command line.

pub mod credential;
pub mod crl;
pub mod facility;
pub mod genesis;
pub mod officer;
pub mod receipts;
pub mod roster;
pub mod session;
pub mod status;
pub mod terminal;
pub mod verify;
