//! CRLs: their upload into the log, and revocation checks against them.

pub(super) mod activation;
mod compromises;
pub(super) mod holds;
pub(super) mod issuers;
mod last_numbers;
pub(super) mod lookup;
pub(super) mod needed;
pub(super) mod revocations;
pub(super) mod serials;
pub(super) mod sets;
pub(super) mod signers;
pub(super) mod uploads;
