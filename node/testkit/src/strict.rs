//! Strict clusters in a [`World`].

use warifu_core::registry::{Registry as _, applied_consents};
use warifu_protocol::{Conversion, KeyRules, OrderCommand, RosterChain};

use crate::World;

impl World {
    /// A cluster with nothing but a strict genesis.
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
