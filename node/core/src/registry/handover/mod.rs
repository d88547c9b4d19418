//! The rules of [handovers](warifu_protocol::handover).
//!
//! Only a log of version 5 can have a handover, and without one these rules write nothing. They therefore need no
//! feature gate, which a lying leader could switch off by its choice of an entry's version.

pub(super) mod binding;
pub(super) mod records;
pub(super) mod recovery;
pub(super) mod statements;
pub(super) mod voiding;
