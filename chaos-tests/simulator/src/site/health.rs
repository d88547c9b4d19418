//! A node's answer to a coordinator's call for its health.

use warifu_protocol::health::NodeHealth;
use warifu_protocol::wire::{NodeStatus, OrderReply};
use warifu_protocol::{Checkpoint, Sha256};

use crate::event::{Place, Reply, ReplyTo};
use crate::world::World;

impl World {
    pub(super) fn give_health(&mut self, place: Place, from: ReplyTo) {
        let (now, wall) = (self.now, self.clocks_of(place).wall);
        let leader = self.leader().filter(|leader| self.is_connected(*leader, place));
        let uncommitted = if leader == Some(place) { self.log.uncommitted() } else { 0 };
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = &site.process else { return };
        let status = NodeStatus {
            node: place.node,
            cluster: self.people.cluster(),
            boot: process.gate.boot(),
            confirmed: process.gate.is_open(),
            reasons: process.gate.reasons(),
            leader: leader.map(|leader| leader.node),
            term: self.log.term,
            applied: site.disk.state.applied,
            last_log: process.known + uncommitted,
            now: wall,
            audit: Checkpoint { size: site.disk.local.audit.len() as u64, root: Sha256::new([0; 32]) },
            shares_given: 0,
            version: "simulated".to_owned(),
        };
        let stall = site.stall.as_mut().and_then(|stall| stall.file.reason(stall.waited_millis(now), "its data"));
        let health = NodeHealth { status, reasons: Vec::from_iter(stall), keys: None, refresh: None };
        self.reply(place, from, Reply::Order(OrderReply::Health(Box::new(health))));
    }
}
