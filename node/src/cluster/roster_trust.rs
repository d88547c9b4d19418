//! The roster chains that a node believes before it has applied them: its roster file's, and a snapshot's.
//!
//! Officers alone can sign a chain that replaces stores. A new store therefore takes a pin from its settings. Once its
//! state has reached that pin, or has the rule that replacements need consent, the applied chain is the pin.

use std::sync::Arc;

use warifu_core::registry::{Registry as _, StateStore, StateStoreError, consent_rule};
use warifu_protocol::{Consent, Genesis, NodeSigned, Order, PinError, RosterChain, RosterChainError, Sha256};

/// What the node's settings say about the roster.
pub(crate) struct RosterTrust {
    pub(crate) genesis: Arc<Genesis>,
    /// The chain of the roster file, with the consents beside it.
    pub(crate) file: Option<RosterChain>,
    pub(crate) pin: Option<Sha256>,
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
pub(crate) const FILE_REFUSED: &str = "the roster file is refused; export it again with `warifu roster export`, install \
    its `.consents.json` file beside it, and compare `roster_pin` with what t sites print";

impl RosterTrust {
    /// Checks the roster file against the configured pin alone, as for an empty store.
    pub(crate) fn check_without_state(&self) -> Result<(), PinError> {
        let founded = RosterChain::founded(&self.genesis);
        self.pin.map_or(Ok(()), |pin| self.file.as_ref().unwrap_or(&founded).check_pin(pin))
    }

    /// Checks the roster file, unless the state has come as far.
    pub(crate) fn check_file(&self, state: &impl StateStore) -> Result<(), TrustError> {
        let Some((applied, pin)) = self.pinned(state)? else { return Ok(()) };
        let newer = self.file.as_ref().filter(|file| file.orders().len() > applied.orders().len());
        Ok(newer.unwrap_or(&applied).check_pin(pin)?)
    }

    /// Checks the orders that a snapshot has beyond the applied ones. A beginning of the roster file passes, because a
    /// snapshot may be older than the pin.
    pub(crate) fn check_snapshot(
        &self,
        state: &impl StateStore,
        orders: &[Order],
        consents: &[NodeSigned<Consent>],
    ) -> Result<(), TrustError> {
        let Some((applied, pin)) = self.pinned(state)? else { return Ok(()) };
        let chain = RosterChain::verify(&self.genesis, [applied.orders(), orders].concat(), consents)?;
        if self.file.as_ref().is_some_and(|file| file.goes_through(chain.hash()) && file.check_pin(pin).is_ok()) {
            return Ok(());
        }
        Ok(chain.check_pin(pin)?)
    }

    /// Returns the applied chain and the pin that counts, if there is one.
    fn pinned(&self, state: &impl StateStore) -> Result<Option<(RosterChain, Sha256)>, TrustError> {
        if self.pin.is_none() && !consent_rule(state)?.holds {
            return Ok(None);
        }
        let applied = RosterChain::verify(&self.genesis, state.roster_orders(0, usize::MAX)?, &[])?;
        let pin = self.pin.filter(|pin| !applied.goes_through(*pin)).unwrap_or_else(|| applied.hash());
        Ok(Some((applied, pin)))
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::{BootId, Command, ConsentDemand, OrderCommand, StoreId};
    use warifu_testkit::{World, identity, node, node_entry_of};

    use super::*;
    use crate::cluster::{CurrentCluster, OwnKeys};
    use crate::gate::Gate;

    /// Returns a cluster without the rule, and a roster file that replaces the store of node 3 without consent.
    fn unconsented() -> (World, RosterChain, Arc<RosterTrust>) {
        let mut world = World::founded();
        world.upgrade();
        let order =
            world.order(OrderCommand::ReplaceStore { node: node_entry_of(node(3), 99), store: StoreId::new([9; 16]) });
        let file = RosterChain::verify(&world.genesis, vec![order], &[]).expect("a chain");
        let trust =
            RosterTrust { genesis: Arc::new(Genesis::clone(&world.genesis)), file: Some(file.clone()), pin: None };
        (world, file, Arc::new(trust))
    }

    fn begin_rule(world: &mut World) {
        for site in 1..=3 {
            world.must(Command::ConsentDemanded(identity(world.cluster(), site).sign(ConsentDemand {})));
        }
    }

    #[test]
    fn a_running_node_drops_an_unconsented_file_when_the_rule_begins_unless_the_file_admits_it() {
        for (site, revision) in [(1, 0), (3, 1)] {
            let (mut world, file, trust) = unconsented();
            let entry = file.cluster().node(node(site)).expect("a node");
            let own = OwnKeys {
                node: entry.id,
                tls_spki: entry.tls_spki,
                identity: entry.identity,
                store: StoreId::new([9; 16]),
            };
            let gate = Arc::new(Gate::new(BootId::new([1; 16])));
            let current = CurrentCluster::open(&world.store, Some(file.cluster().clone()), own, false, [].into(), gate);
            let current = current.expect("a state").checked_by(trust);
            current.refresh(&world.store).expect("a state");
            assert_eq!(current.cluster().revision(), 1);
            begin_rule(&mut world);
            current.refresh(&world.store).expect("a state");
            assert_eq!(current.cluster().revision(), revision, "node {site}");
        }
    }

    #[test]
    fn under_the_rule_a_snapshot_needs_t_consents_even_if_the_file_has_its_order() {
        let (mut world, file, trust) = unconsented();
        assert!(trust.check_snapshot(&world.store, file.orders(), &[]).is_ok());
        begin_rule(&mut world);
        let order = file.orders()[0].body.digest();
        let consents = [1, 2, 4].map(|site| identity(world.cluster(), site).sign(Consent { order }));
        assert!(matches!(trust.check_snapshot(&world.store, file.orders(), &consents[..2]), Err(TrustError::Pin(_))));
        assert!(trust.check_snapshot(&world.store, file.orders(), &consents).is_ok());
    }
}
