//! The kinds of cluster in a [`World`]: new ones, stored ones, and the conversion.

use warifu_core::registry::{Registry as _, applied_consents};
use warifu_protocol::genesis::{FORMAT_LEGACY, FORMAT_STRICT};
use warifu_protocol::{CommandClass, Conversion, GenesisBody, KeyRules, LOG_ENTRY_VERSION, OrderCommand, RosterChain};

use crate::World;

/// Turns a genesis into that of a stored legacy cluster, with the approvals that such a cluster began with.
pub fn make_legacy(body: &mut GenesisBody) {
    (body.format, body.key_rules) = (FORMAT_LEGACY, None);
    body.policy.approvals.remove(&CommandClass::Revoke);
}

impl World {
    /// A stored legacy cluster at log version 1, for tests of replay and conversion.
    pub fn legacy() -> Self {
        Self::founded_with(make_legacy)
    }

    /// A stored legacy cluster whose log has reached this version.
    pub fn legacy_at(version: u16) -> Self {
        let mut world = Self::legacy();
        world.use_version(version);
        world
    }

    /// A stored legacy cluster after its upgrade, and before its conversion.
    pub fn unconverted() -> Self {
        Self::legacy_at(LOG_ENTRY_VERSION)
    }

    /// A stored strict cluster, whose log is at version 5.
    pub fn strict_at_5() -> Self {
        Self::founded_with(|body| body.format = FORMAT_STRICT)
    }

    /// A new cluster with these rules on keys.
    pub fn strict(rules: KeyRules) -> Self {
        Self::founded_with(|body| body.make_strict(rules))
    }

    /// Returns the applied roster chain.
    pub fn roster_chain(&self) -> RosterChain {
        let orders = self.store.roster_orders(0, usize::MAX).unwrap();
        RosterChain::verify(&self.genesis, orders, &applied_consents(&self.store).unwrap()).unwrap()
    }

    /// Returns a truthful conversion, without CAs or administrators.
    pub fn conversion(&self) -> Conversion {
        let chain = self.roster_chain();
        let unconsented = chain.unconsented().to_vec();
        Conversion { chain: chain.hash(), unconsented, applicant_cas: Vec::new(), administrators: Vec::new() }
    }

    /// Upgrades a legacy cluster, and makes it strict.
    #[track_caller]
    pub fn convert(&mut self) {
        self.upgrade();
        self.must_order(OrderCommand::MakeStrict(self.conversion()));
    }
}
