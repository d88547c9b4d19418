//! What the organiser and the officers are told about a genesis.

use warifu_core::origin::can_generate;
use warifu_protocol::NodeId;

/// A genesis does not show whether its cluster has been converted since.
pub const LEGACY_GENESIS: &str = "this is the genesis of a legacy cluster, which takes no new key unless its officers \
    have run `warifu roster make-strict` (runbooks/upgrade.md)";

/// Says why these sites cannot generate RSA keys, or returns `None` if they can.
#[must_use]
pub fn no_key_generation(threshold: u8, sites: &[NodeId]) -> Option<String> {
    (!can_generate(threshold, sites)).then(|| {
        format!(
            "{threshold} of {} sites cannot generate RSA keys, which needs n >= 2t - 1 and at most 64 shares of a key, \
             and t can never change",
            sites.len()
        )
    })
}
