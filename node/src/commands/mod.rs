//! The commands of `warifu-node`.

pub mod backup;
pub mod command_line;
pub(crate) mod consent;
pub mod found;
pub(crate) mod inbox;
pub mod offline_store;
pub(crate) mod recover;
pub mod replacement;
pub(crate) mod submit;
pub(crate) mod support;
