//! The crate's integration tests. They are one program, which is compiled and linked once.

mod facts;
mod genesis;
mod golden;
