//! The crate's integration tests. They are one program, which is compiled and linked once.

mod bench;
mod counts;
mod ledger;
mod preload;
mod simulate;
mod torment_cluster;
mod units_cluster;
