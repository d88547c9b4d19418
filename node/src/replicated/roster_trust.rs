//! The roster chains that a node believes before it has applied them: its roster file's, and a snapshot's.
//!
//! Officers alone can sign a chain that replaces stores, so a chain needs the sites' consents after the node's pin.
//! The pin is the one that the store was given, until the state has reached it, and else the
//! applied chain, which is the genesis in an empty store.

use std::sync::Arc;

use warifu_core::registry::{Registry as _, StateStore, StateStoreError, applied_consents};
use warifu_protocol::{
    ClusterRecord, Consent, Genesis, NodeSigned, Order, PinError, PublicKey, RosterChain, RosterChainError, Sha256,
    chain_hash,
};

/// What the node's settings say about the roster.
pub(crate) struct RosterTrust {
    pub(crate) genesis: Arc<Genesis>,
    /// The chain of the roster file, with its consents.
    pub(crate) file: Option<RosterChain>,
    pub(crate) pin: Option<Sha256>,
    /// The node's identity key.
    pub(crate) identity: PublicKey,
}

/// A chain is not believed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TrustError {
    #[error(transparent)]
    Pin(#[from] PinError),
    #[error(transparent)]
    Chain(#[from] RosterChainError),
    #[error(transparent)]
    State(#[from] StateStoreError),
}

/// What the administrator does about a roster file that is not believed.
pub(crate) const FILE_REFUSED: &str = "the roster file is refused; install the one that `warifu roster export` writes now, \
    and set `roster_pin` to what t sites print with `admin roster-pin`";

impl RosterTrust {
    /// Returns true if the order that admits this store is still to be applied.
    pub(crate) fn is_new_store(&self, applied: &ClusterRecord) -> bool {
        applied.nodes.iter().all(|node| node.identity != self.identity)
    }

    /// Checks the roster file as for an empty store.
    pub(crate) fn check_without_state(&self) -> Result<(), PinError> {
        let founded = RosterChain::founded(&self.genesis);
        self.file.as_ref().unwrap_or(&founded).check_pin(self.pin_for(&founded))
    }

    /// Checks the roster file, or the state if that has come as far.
    pub(crate) fn check_file(&self, state: &impl StateStore) -> Result<(), TrustError> {
        let revision = state.cluster()?.revision();
        let Some(file) = self.file.as_ref().filter(|file| file.cluster().revision() > revision) else {
            return self.check_applied(state);
        };
        Ok(file.check_pin(self.pin_for(&self.applied(state)?))?)
    }

    /// Checks a state that takes the roster file's place. Under a legacy genesis, a leader could feed an empty store a
    /// log that never reaches the pin, or leaves the conversion out.
    pub(crate) fn check_applied(&self, state: &impl StateStore) -> Result<(), TrustError> {
        let pins = Vec::from_iter(self.pin.into_iter().chain(self.conversion()));
        if pins.is_empty() {
            return Ok(());
        }
        let applied = self.applied(state)?;
        match pins.into_iter().find(|pin| !applied.goes_through(*pin)) {
            Some(pin) => Err(PinError::NotReached { pin }.into()),
            None => Ok(()),
        }
    }

    /// Checks the orders that a snapshot has beyond the applied ones. A beginning of the roster file passes, because a
    /// snapshot may be older than the pin.
    pub(crate) fn check_snapshot(
        &self,
        state: &impl StateStore,
        orders: &[Order],
        consents: &[NodeSigned<Consent>],
    ) -> Result<(), TrustError> {
        let applied = self.applied(state)?;
        let consents = [applied.consents(), consents].concat();
        let chain = RosterChain::verify(&self.genesis, [applied.orders(), orders].concat(), &consents)?;
        let pin = self.pin_for(&applied);
        if self.file.as_ref().is_some_and(|file| file.goes_through(chain.hash()) && file.check_pin(pin).is_ok()) {
            return Ok(());
        }
        Ok(chain.check_pin(pin)?)
    }

    fn applied(&self, state: &impl StateStore) -> Result<RosterChain, TrustError> {
        Ok(RosterChain::verify(&self.genesis, state.roster_orders(0, usize::MAX)?, &applied_consents(state)?)?)
    }

    /// Returns the hash of the roster file's chain up to its conversion, if it has one.
    fn conversion(&self) -> Option<Sha256> {
        let orders = self.file.as_ref()?.orders();
        let place = orders.iter().position(|order| order.body.command.conversion().is_some())?;
        Some(chain_hash(self.genesis.cluster(), &orders[..=place]))
    }

    /// Returns the pin that counts.
    fn pin_for(&self, applied: &RosterChain) -> Sha256 {
        self.pin.filter(|pin| !applied.goes_through(*pin)).unwrap_or_else(|| applied.hash())
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{BootId, Command, KeyRules, OrderCommand, StoreId};
    use warifu_testkit::{World, founded_store, identity, node, node_entry_of};

    use super::*;
    use crate::replicated::current::{CurrentCluster, OwnKeys};
    use warifu_core::site::gate::Gate;

    /// Returns a legacy cluster, and a roster file that replaces the store of node 3 without consent.
    fn unconsented() -> (World, RosterChain, Arc<RosterTrust>) {
        let mut world = World::legacy_at(5);
        let order =
            world.order(OrderCommand::ReplaceStore { node: node_entry_of(node(3), 99), store: StoreId::new([9; 16]) });
        let file = RosterChain::verify(&world.genesis, vec![order], &[]).expect("a chain");
        let trust = trust_of(&world, &file, 1);
        (world, file, Arc::new(trust))
    }

    /// Returns the settings of a site that has this roster file and nothing else.
    fn trust_of(world: &World, file: &RosterChain, site: u8) -> RosterTrust {
        RosterTrust {
            genesis: Arc::new(world.genesis.clone()),
            file: Some(file.clone()),
            pin: None,
            identity: file.cluster().node(node(site)).expect("a node").identity,
        }
    }

    fn replacement(world: &mut World) -> Order {
        world.order(OrderCommand::ReplaceStore { node: node_entry_of(node(5), 98), store: StoreId::new([8; 16]) })
    }

    fn consents_to(order: &Order) -> [NodeSigned<Consent>; 3] {
        [1, 2, 3].map(|site| identity(order.body.cluster, site).sign(Consent { order: order.body.digest() }))
    }

    #[test]
    fn a_running_node_drops_an_unconsented_file_unless_the_file_admits_it() {
        for (site, revision) in [(1, 0), (3, 1)] {
            let (world, file, trust) = unconsented();
            let entry = file.cluster().node(node(site)).expect("a node");
            let store = StoreId::new([9; 16]);
            let own = OwnKeys { node: entry.id, tls_spki: entry.tls_spki, identity: entry.identity, store };
            let gate = Arc::new(Gate::new(BootId::new([1; 16])));
            let current = CurrentCluster::open(&world.store, Some(file.cluster().clone()), own, false, [].into(), gate);
            let current = current.expect("a state").checked_by(trust);
            current.refresh(&world.store).expect("a state");
            assert_eq!(current.cluster().revision(), revision, "node {site}");
        }
    }

    #[test]
    fn a_snapshot_needs_t_consents_even_if_the_file_has_its_order() {
        let (world, file, trust) = unconsented();
        let order = file.orders()[0].body.digest();
        let consents = [1, 2, 4].map(|site| identity(world.cluster(), site).sign(Consent { order }));
        assert!(matches!(trust.check_snapshot(&world.store, file.orders(), &consents[..2]), Err(TrustError::Pin(_))));
        assert!(trust.check_snapshot(&world.store, file.orders(), &consents).is_ok());
    }

    #[test]
    fn genesis_is_the_default_pin() {
        let (mut world, file, _) = unconsented();
        for (site, pin) in [(3, None), (1, None), (3, Some(file.hash()))] {
            let trust = RosterTrust { pin, ..trust_of(&world, &file, site) };
            let verdicts = [
                trust.check_without_state().is_ok(),
                trust.check_file(&world.store).is_ok(),
                trust.check_snapshot(&world.store, file.orders(), &[]).is_ok(),
            ];
            assert_eq!(verdicts, [pin.is_some(); 3], "site {site}, {pin:?}");
        }
        world.must(Command::Order(file.orders()[0].clone()));
        let trust = trust_of(&world, &file, 1);
        trust.check_file(&world.store).expect("its own history opens");
        trust.check_snapshot(&world.store, &[], &[]).expect("its own history needs no consents");
    }

    #[test]
    fn an_empty_store_without_a_pin_demands_a_strict_snapshots_consents() {
        let mut converted = World::legacy_at(5);
        converted.convert();
        for mut world in [World::strict(KeyRules::default()), converted] {
            let trust = trust_of(&world, &RosterChain::founded(&world.genesis), 1);
            let order = replacement(&mut world);
            let consents = consents_to(&order);
            for consent in &consents {
                world.must(Command::ReplacementConsented(consent.clone()));
            }
            world.must(Command::Order(order));
            let empty = founded_store(&world.genesis);
            let check = |consents| trust.check_snapshot(&empty, world.roster_chain().orders(), consents);
            assert!(matches!(check(&consents[..2]), Err(TrustError::Chain(_))));
            check(&consents).expect("t consents");
            trust.check_snapshot(&world.store, &[], &[]).expect("the state has the consents that it applied");
        }
    }

    #[test]
    fn a_converted_roster_with_an_unconsented_past_needs_a_pin() {
        let mut world = World::legacy_at(5);
        let order = replacement(&mut world);
        world.must(Command::Order(order));
        world.convert();
        let file = world.roster_chain();
        let trust = trust_of(&world, &file, 5);
        let empty = founded_store(&world.genesis);
        assert!(matches!(trust.check_file(&empty), Err(TrustError::Pin(PinError::Unconsented { .. }))));
        trust.check_file(&world.store).expect("its own state is its pin");
        RosterTrust { pin: Some(file.hash()), ..trust }.check_file(&empty).expect("the sites' pin");
    }

    #[test]
    fn log_that_bypasses_pin_or_conversion_is_not_trusted() {
        for converts in [false, true] {
            let (mut world, forged, _) = unconsented();
            let honest = world.order(if converts {
                OrderCommand::MakeStrict(world.conversion())
            } else {
                OrderCommand::SetMinorityThreshold { allowed: true }
            });
            let file = RosterChain::verify(&world.genesis, vec![honest], &[]).expect("a chain");
            let trust = Arc::new(RosterTrust { pin: (!converts).then(|| file.hash()), ..trust_of(&world, &file, 1) });
            let entry = &file.cluster().nodes[0];
            let store = StoreId::new([9; 16]);
            let own = OwnKeys { node: entry.id, tls_spki: entry.tls_spki, identity: entry.identity, store };
            let gate = Arc::new(Gate::new(BootId::new([1; 16])));
            let known = Some(file.cluster().clone());
            let current = CurrentCluster::open(&world.store, known, own, false, [].into(), Arc::clone(&gate));
            let current = current.expect("a state").checked_by(Arc::clone(&trust));

            world.must(Command::Order(forged.orders()[0].clone()));
            current.refresh(&world.store).expect("a state");
            assert_eq!(*current.cluster(), *file.cluster());
            assert!(gate.alarm().is_some());
            assert!(trust.check_file(&world.store).is_err(), "a restart changes nothing");
        }
    }
}
