//! Import of existing keys: an officer's tool splits them, and resends each node's packet until the log shows that all
//! have their shares.

use std::sync::Arc;

use warifu_core::import::{ImportSeed, prepare};
use warifu_core::registry::{ImportStep, Registry as _};
use warifu_protocol::wire::OrderCall;
use warifu_protocol::{Blob, CeremonyId, Command, Enrolment, ImportPacket, NodeId, OrderCommand, OrderId};

use super::cost::{self, Of};
use super::event::{Party, Request};
use super::fact::{Fact, Unshown};
use super::world::World;

/// Packets are brought again so often, oftener than the officer's tool does.
const BRING_MILLIS: u64 = 400;
/// Time for a node to take one.
const BRING_DEADLINE: u64 = 2_000;
/// An order that is not in the log by then never will be.
pub(super) const ORDERED_MILLIS: u64 = 60_000;

pub(super) struct Importing {
    order: OrderId,
    packets: Vec<ImportPacket>,
    bring_at: u64,
    ordered_until: u64,
}

impl World {
    /// A holder has a key already: it is split for all nodes of now.
    pub(super) fn import(&mut self, number: usize, enrolment: Enrolment) {
        let order = OrderId::new(self.workload.dice.bytes());
        let Ok(seed) = ImportSeed::parse(&self.workload.dice.bytes::<32>()) else { return };
        let cluster = Arc::clone(self.log.cluster());
        let credential = enrolment.credential;
        let (people, rng) = (&self.people, &mut self.workload.dice.0);
        let mut dealt = std::cell::RefCell::new(Vec::new());
        let seal = |recipient: &[u8], context: &[u8], plaintext: &[u8]| {
            // After its version.
            dealt.borrow_mut().extend(plaintext.get(1..).and_then(|scalar| <[u8; 32]>::try_from(scalar).ok()));
            Ok(people.sealing_for(recipient).seal(context, plaintext))
        };
        let prepared = cost::of(Of::Threshold, || prepare(&cluster, order, enrolment, &seed, rng, seal));
        let Ok((import, packets)) = prepared else { return };
        let sites = packets.iter().map(|packet| packet.node).collect();
        let scalars = Unshown(std::mem::take(dealt.get_mut()));
        let group_key = import.group_key().map(|key| *key.as_bytes());
        self.tell(Fact::SharesDealt { credential, sites, scalars, group_key });
        let Some(signed) = self.approved(order, OrderCommand::Import { import }) else { return };
        let ordered_until = self.now + ORDERED_MILLIS;
        self.workload.imports.push(Importing { order, packets, bring_at: self.now, ordered_until });
        self.counters.injected("key imported", 1);
        self.begin_errand(Some(number), Command::Order(signed));
    }

    /// Brings packets to nodes that have not confirmed theirs.
    pub(super) fn bring_packets(&mut self) {
        let now = self.now;
        let mut due: Vec<ImportPacket> = Vec::new();
        let truth = self.log.truth();
        self.workload.imports.retain_mut(|importing| {
            if now < importing.bring_at {
                return true;
            }
            importing.bring_at = now + BRING_MILLIS;
            match truth.import(CeremonyId::new(*importing.order.as_bytes())).ok().flatten() {
                Some(record) if record.step == ImportStep::Open => {
                    let missing = importing.packets.iter().filter(|packet| !record.confirmed.contains(&packet.node));
                    due.extend(missing.cloned());
                    true
                }
                Some(_) => false,
                None => now < importing.ordered_until,
            }
        });
        if due.is_empty() {
            return;
        }
        let coordinator = self.pick_coordinator();
        for packet in due {
            let call =
                |node, sealed| OrderCall::ImportPacket(Box::new(ImportPacket { node, sealed, ..packet.clone() }));
            self.bring(coordinator, packet.node, &packet.sealed, call);
        }
    }

    /// A coordinator brings a node what is sealed for it; one that lies brings it wrongly first.
    pub(super) fn bring(
        &mut self,
        coordinator: usize,
        site: NodeId,
        sealed: &Blob,
        call: impl Fn(NodeId, Blob) -> OrderCall,
    ) {
        let Some(lies) = self.coordinators.get(coordinator).filter(|one| one.is_up).map(|one| one.lies) else { return };
        let wrong = if lies && self.faults.attack_every > 0 { self.mislead(site, sealed) } else { None };
        for (site, sealed) in wrong.into_iter().chain([(site, sealed.clone())]) {
            let request = Request::Order(call(site, sealed));
            self.call(Party::Coordinator(coordinator), site, request, BRING_DEADLINE, |_, _| {});
        }
    }

    /// Has a node's packet go to another node, or changes it on the way.
    fn mislead(&mut self, of: NodeId, sealed: &Blob) -> Option<(NodeId, Blob)> {
        let sites: Vec<NodeId> = self.reached.keys().copied().collect();
        let dice = &mut self.adversary.dice;
        let site = dice.pick(&sites).copied()?;
        let mut wrong = sealed.clone();
        if site == of || dice.permille(300) {
            let place = dice.below(wrong.len() as u64) as usize;
            wrong.0.iter_mut().skip(place).take(1).for_each(|byte| *byte ^= 1);
        }
        self.counters.injected("packet changed or misled", 1);
        Some((site, wrong))
    }
}
