//! The CA's desk, without a user interface.

pub mod crl;
pub mod genesis;
pub mod holders;
pub mod receipts;
