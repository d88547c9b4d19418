//! The crate's integration tests. They are one program, which is compiled and linked once.

mod cluster;
mod daemon;
mod frozen_logs;
mod kek_pkcs11;
mod remains;
mod support;
