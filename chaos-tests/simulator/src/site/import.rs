//! Packets of keys that are imported or dealt, as the daemon takes them.

use warifu_core::ceremony::CeremonyError;
use warifu_core::registry::MemoryStore;
use warifu_core::site::Ceremonies;
use warifu_core::site::gate::Gate;
use warifu_protocol::wire::{OrderReply, PacketAnswer};
use warifu_protocol::{ImportPacket, KeyPacket};

use super::process::Process;
use crate::cost::{self, Of};
use crate::event::{Place, Reply, ReplyTo};
use crate::sealing::{Sealing, TrialKeys};
use crate::world::World;

impl World {
    pub(super) fn take_packet(&mut self, place: Place, from: ReplyTo, packet: &ImportPacket) {
        self.take(place, from, |ceremonies, gate, state| ceremonies.take_packet(gate, packet, state));
    }

    pub(super) fn take_key_packet(&mut self, place: Place, from: ReplyTo, packet: &KeyPacket) {
        self.take(place, from, |ceremonies, gate, state| ceremonies.take_key_packet(gate, packet, state));
    }

    fn take(
        &mut self,
        place: Place,
        from: ReplyTo,
        open: impl FnOnce(&Ceremonies<Sealing, TrialKeys>, &Gate, &MemoryStore) -> Result<PacketAnswer, CeremonyError>,
    ) {
        let Some(site) = self.sites.get(&place) else { return };
        let Some(Process { ceremonies, gate, .. }) = &site.process else { return };
        let answer = cost::of(Of::Threshold, || open(ceremonies, gate, &site.disk.state.registry));
        let answer = answer.unwrap_or(PacketAnswer::NotYet);
        self.reply(place, from, Reply::Order(OrderReply::ImportPacket(answer)));
    }
}
