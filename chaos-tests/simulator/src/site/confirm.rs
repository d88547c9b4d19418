//! Confirmation: the daemon's own steps, between this disk and this network.

use warifu_core::site::gate::Confirmed;
use warifu_core::site::{ANSWER_MILLIS, AuditWrite, ConfirmStep, Confirming};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::{CeremonyCall, CeremonyReply};
use warifu_protocol::{AuditEntry, AuditEvent, BootId, Checkpoint, Command, NodeId, NodeStarted, Sha256};

use crate::disk::LocalWrite;
use crate::event::Place;
use crate::fact::Fact;
use crate::world::World;

/// Checkpoints are offered so often: oftener than the daemon does, since a run is short.
const CHECKPOINT_MILLIS: u64 = 10_000;

impl World {
    /// Takes the next step of a confirmation, if one is due.
    pub(super) fn confirm_step(&mut self, place: Place) {
        let (now, log_version) = (self.boot_clock(), self.program_of(place.node));
        let Some(cluster) = self.cluster_of(place).cloned() else { return };
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut() else { return };
        let Some(confirming) = process.confirming.as_mut() else { return };
        let boot = process.gate.boot();
        match confirming.step(now, process.own_start.as_ref(), &cluster) {
            None => {}
            Some(ConfirmStep::Announce) => {
                let started = NodeStarted { log_version, ..site.disk.local.starts.announcement(boot) };
                let command = Command::NodeStarted(site.identity.sign(started));
                self.propose_then(place, command, move |world, _| world.announced(place, boot));
            }
            Some(ConfirmStep::Ask { index, nodes }) => {
                for node in nodes {
                    let then = move |world: &mut Self, reply| world.root_answered(place, node, reply);
                    self.ask_peer(place, node, CeremonyCall::StateRoot { boot, index }, ANSWER_MILLIS, then);
                }
            }
            Some(ConfirmStep::Journal(step)) => self.journal_step(place, step),
            Some(ConfirmStep::Open { root, confirmed }) => {
                process.confirming = None;
                let event = AuditEvent::Confirmed { index: confirmed.index, root, by: confirmed.by.clone() };
                let entry = AuditEntry::new(self.clock_of(place), event);
                self.write_local_then(place, LocalWrite::Confirmed(entry), move |world, outcome| {
                    world.confirmation_recorded(place, boot, confirmed, outcome.is_some());
                });
            }
            Some(ConfirmStep::Alarm { text }) => self.alarm(place, text),
            Some(ConfirmStep::BeginAgain { .. }) => self.begin_again(place),
        }
    }

    /// What was learnt about this start is void: another begins, under a new boot id and without a nonce.
    pub(super) fn begin_again(&mut self, place: Place) {
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut() else { return };
        let (before, boot) = (process.gate.boot(), BootId::new(site.dice.bytes()));
        process.gate.unconfirm(boot);
        process.pools.lock().drop_all();
        process.own_start = None;
        process.confirming = Some(Confirming::new(place.node, &process.gate));
        site.disk.local.starts.begin(boot, site.disk.local.audit.len() as u64, site.disk.log_through);
        self.tell(Fact::Unconfirmed { site: place.node, before, boot });
    }

    fn announced(&mut self, place: Place, boot: BootId) {
        let now = self.boot_clock();
        let process = self.process_mut(place).filter(|process| process.gate.boot() == boot);
        if let Some(confirming) = process.and_then(|process| process.confirming.as_mut()) {
            confirming.announced(now);
        }
    }

    fn root_answered(&mut self, place: Place, node: NodeId, reply: Option<CeremonyReply>) {
        let now = self.boot_clock();
        let signed = if let Some(CeremonyReply::StateRoot(signed)) = reply { Some(signed) } else { None };
        if let Some(confirming) = self.process_mut(place).and_then(|process| process.confirming.as_mut()) {
            confirming.hear(now, node, signed.as_ref());
            self.confirm_step(place);
        }
    }

    fn confirmation_recorded(&mut self, place: Place, boot: BootId, confirmed: Confirmed, is_recorded: bool) {
        let Some(site) = self.sites.get_mut(&place) else { return };
        let store = site.disk.local.starts.store;
        let Some(process) = site.process.as_mut() else { return };
        let Confirmed { index, by } = confirmed.clone();
        if is_recorded && process.gate.confirm(boot, confirmed) {
            self.tell(Fact::Confirmed { site: place.node, store, boot, index, by });
        }
    }

    pub(super) fn alarm(&mut self, place: Place, text: String) {
        let Some(process) = self.process_mut(place) else { return };
        process.gate.raise_alarm(text.clone());
        let boot = process.gate.boot();
        process.confirming = None;
        let entry = AuditEntry::new(self.clock_of(place), AuditEvent::Alarm { text: text.clone() });
        self.write_local(place, LocalWrite::Audit(vec![AuditWrite::plain(entry)]));
        self.tell(Fact::Alarmed { site: place.node, boot, text });
    }

    /// Others are to remember how long this node's audit log is.
    pub(super) fn offer_checkpoint(&mut self, place: Place) {
        let now = self.now;
        let Some(site) = self.sites.get_mut(&place) else { return };
        let size = site.disk.local.audit.len() as u64;
        let Some(process) = site.process.as_mut() else { return };
        let (offered_at, offered) = process.checkpoint;
        if now < offered_at + CHECKPOINT_MILLIS || size <= offered || !process.gate.is_open() {
            return;
        }
        process.checkpoint = (now, size);
        // The tree over the entries is the real store's; here a digest of the last entry stands for its root.
        let root = site.disk.local.audit.last().map(|entry| sha256(&entry.encode())).unwrap_or_default();
        let command = Command::CheckpointWitnessed(site.identity.sign(Checkpoint { size, root: Sha256::new(root) }));
        self.propose(place, command);
    }
}
