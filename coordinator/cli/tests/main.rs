//! The crate's integration tests. They are one program, which is compiled and linked once.

mod card_pkcs11;
mod cli;
mod cluster;
mod offline;
mod quickstart;
mod released;
mod support;
