//! CRLs: how they come into the log, and what they say of a certificate.

pub(super) mod activation;
pub(super) mod issuers;
pub(super) mod lookup;
pub(super) mod revocations;
pub(super) mod serials;
pub(super) mod sets;
pub(super) mod uploads;
