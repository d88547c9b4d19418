//! Stored clusters on their way to today's rules: the upgrade of their nodes, and the conversion of a legacy cluster.

use warifu_core::registry::{Registry as _, applied_consents, log_version};
use warifu_protocol::wire::{EntryVerdict, OrderReply};
use warifu_protocol::{Command, Conversion, KeyRules, LOG_ENTRY_VERSION, LOG_ENTRY_VERSION_SERVED};
use warifu_protocol::{NodeId, OrderCommand, RosterChain, StopKind, StopObject};

use super::event::Place;
use super::world::World;

/// The chance in a thousand, at each step of the workload, that another site upgrades while there are faults.
const UPGRADES: u32 = 50;
/// The same for an order of the conversion, so that the cluster stays unconverted for a while.
const CONVERTS: u32 = 40;

impl World {
    pub(super) fn log_version(&self) -> u16 {
        log_version(self.truth()).expect("a map in memory does not fail")
    }

    /// Returns the log version that a node reports at its start.
    pub(super) fn program_of(&self, node: NodeId) -> u16 {
        if self.outdated.contains(&node) { LOG_ENTRY_VERSION_SERVED } else { LOG_ENTRY_VERSION }
    }

    /// Now and then restarts a site with the present release.
    pub(super) fn upgrade_a_site(&mut self) {
        if self.outdated.is_empty() || self.is_warming || !(self.is_quiet || self.dice.permille(UPGRADES)) {
            return;
        }
        let outdated = Vec::from_iter(self.outdated.iter().copied());
        let Some(node) = self.dice.pick(&outdated).copied() else { return };
        self.outdated.remove(&node);
        self.counters.injected("site upgraded", 1);
        self.end_copy(node);
        self.crash(Place { node, copy: 0 });
    }

    /// Orders the conversion of an upgraded legacy cluster, and then allows every kind of key. Says whether it did.
    pub(super) fn convert(&mut self) -> bool {
        if self.takes_keys() || self.log_version() < LOG_ENTRY_VERSION || self.is_roster_awaited() {
            return false;
        }
        if !(self.is_quiet || self.is_warming || self.workload.dice.permille(CONVERTS)) {
            return false;
        }
        let order = if self.log.cluster().is_strict() {
            OrderCommand::SetKeyRules { rules: KeyRules::ALLOW_ALL }
        } else {
            self.counters.injected("conversion ordered", 1);
            OrderCommand::MakeStrict(self.conversion().expect("the applied chain verifies"))
        };
        self.order_with_consents(order);
        true
    }

    /// Two operators repeat a revocation that the conversion has overtaken, as the node's log asks them to.
    pub(super) fn stop_again(&mut self, object: StopObject, kind: StopKind) {
        if let (StopObject::Credential(credential), StopKind::Revoke) = (object, kind)
            && let Some(number) = self.workload.holders.iter().position(|holder| holder.credential == credential)
        {
            self.counters.injected("revocation overtaken", 1);
            self.stop_something(number, OrderCommand::Revoke { credential });
        }
    }

    fn conversion(&self) -> anyhow::Result<Conversion> {
        let orders = self.truth().roster_orders(0, usize::MAX)?;
        let chain = RosterChain::verify(&self.people.genesis, orders, &applied_consents(self.truth())?)?;
        let unconsented = chain.unconsented().to_vec();
        Ok(Conversion { chain: chain.hash(), unconsented, applicant_cas: Vec::new(), administrators: Vec::new() })
    }

    /// Whether the desk orders keys of every kind. Before the upgrade, it did so in a legacy cluster too.
    pub(super) fn takes_keys(&self) -> bool {
        let cluster = self.log.cluster();
        let is_before_upgrade = self.outdated.len() == usize::from(self.plan.nodes);
        (is_before_upgrade || cluster.check_converted().is_ok()) && cluster.key_rules() == KeyRules::ALLOW_ALL
    }

    /// Returns an upgraded node's refusal to propose a new key in a legacy cluster.
    pub(super) fn refusal_of_key(&self, place: Place, command: &Command) -> Option<OrderReply> {
        let Command::Order(order) = command else { return None };
        let state = &self.sites.get(&place).filter(|_| !self.outdated.contains(&place.node))?.disk.state;
        let unconverted = state.cluster.check_converted_for(&order.body.command).err()?;
        Some(OrderReply::Verdict(EntryVerdict { index: state.applied, outcome: Err(unconverted.into()) }))
    }

    /// Returns the step that a stored cluster still lacks.
    pub(super) fn upgrade_lacks(&self) -> Option<&'static str> {
        if self.log_version() < LOG_ENTRY_VERSION {
            Some("the log is not at the newest version")
        } else {
            (!self.takes_keys()).then_some("the cluster is not converted")
        }
    }
}

#[cfg(test)]
mod tests {
    use warifu_testkit::node;

    use super::*;
    use crate::plan::{FaultPlan, Origin};
    use crate::scenarios::{assert_well, brief};

    fn world(origin: Origin) -> World {
        World::found(FaultPlan { origin, holders: 1, rsa_holders: 1, ..brief(3, 2, 0) }, false).expect("a world")
    }

    #[test]
    fn version_1_log_upgrades_without_dead_site() {
        let mut world = world(Origin::Legacy1);
        assert_eq!(world.log_version(), 1);
        world.sites.get_mut(&Place { node: node(3), copy: 0 }).expect("a site").is_lost = true;
        world.start();
        assert!(world.run_until(10_000, |world| world.log_version() == LOG_ENTRY_VERSION));
        assert!(world.run_until(60_000, |world| !world.keys.is_empty()), "{}", world.why_not_well());
        let mut orders = world.log.commands().filter_map(|command| match command {
            Command::Order(order) => Some(order.body.command),
            _ => None,
        });
        let first = orders.find(|order| order.brings_key() || matches!(order, OrderCommand::MakeStrict(_)));
        assert!(matches!(first, Some(OrderCommand::MakeStrict(_))), "{first:?}");
    }

    #[test]
    fn a_key_that_a_log_of_version_5_has_made_signs_after_the_upgrade() {
        for origin in [Origin::Strict5, Origin::Legacy5] {
            let mut world = world(origin);
            world.begin(crate::world::WARM_MILLIS_MAX);
            assert_eq!((world.log_version(), world.keys.len()), (LOG_ENTRY_VERSION_SERVED, 1), "{origin:?}");
            world.end_faults();
            world.run_until(world.now + 60_000, World::is_well);
            assert_well(&world);
            assert!(world.log_version() == LOG_ENTRY_VERSION && world.log.cluster().is_strict(), "{origin:?}");
        }
    }
}
