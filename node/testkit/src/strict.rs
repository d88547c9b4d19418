//! The kinds of cluster in a [`World`]: new ones, stored ones, and the conversion.

use warifu_core::registry::{Registry as _, applied_consents, encode, table};
use warifu_protocol::cluster::follow_all;
use warifu_protocol::genesis::{FORMAT_LEGACY, FORMAT_STRICT};
use warifu_protocol::{
    ClusterRecord, CommandClass, Consent, Conversion, GenesisBody, KeyRules, LOG_ENTRY_VERSION, NodeSigned, Order,
    OrderCommand, RosterChain,
};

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
        self.verified_chain().expect("the chain verifies")
    }

    /// As [`Self::roster_chain`], where the chain may be forged.
    pub fn verified_chain(&self) -> Option<RosterChain> {
        let orders = self.store.roster_orders(0, usize::MAX).unwrap();
        RosterChain::verify(&self.genesis, orders, &applied_consents(&self.store).unwrap()).ok()
    }

    /// Returns a copy whose state has this roster chain in the place of the genesis' roster, whether a log could lead to
    /// it or not.
    #[must_use]
    pub fn with_chain(&self, orders: &[Order], consents: &[NodeSigned<Consent>]) -> Self {
        let mut world = self.clone();
        for (revision, order) in (1_u64..).zip(orders) {
            world.put(table::ROSTER_ORDER, &revision.to_be_bytes(), encode(order));
            let own = Vec::from_iter(consents.iter().filter(|consent| consent.body.order == order.body.digest()));
            if !own.is_empty() {
                world.put(table::ROSTER_CONSENTS, &revision.to_be_bytes(), encode(&(revision, own)));
            }
        }
        if let Ok(cluster) = follow_all(ClusterRecord::founded(&self.genesis), orders) {
            world.put(table::CLUSTER, &[], encode(&cluster));
        }
        world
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
