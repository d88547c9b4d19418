//! Snapshots, as the daemon verifies and installs them. A leader's snapshot is untrusted until enough other nodes vouch
//! for it. Until then the state is unchanged, and afterwards the node must be confirmed again.

use std::collections::BTreeSet;

use warifu_core::confirmation::{FORGER_PAUSE_MILLIS, MarkTally, MarkVerdict, VOUCH_MILLIS};
use warifu_core::registry::{
    AuthenticatorRecord, CredentialRecord, MemoryStore, Registry as _, StateStore as _, applied_consents, encode, key,
    state_root, table,
};
use warifu_core::site::{ANSWER_MILLIS, RETRY_MILLIS, SnapshotSummary, mark};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, CredentialState};
use warifu_protocol::{AuthenticatorKind, NodeId, Sha256};

use super::Site;
use crate::event::Place;
use crate::fact::Fact;
use crate::world::World;

/// Orders that are read from a snapshot, as the daemon's.
const CHANGES_MAX: usize = 64;
/// So far beyond the log's end a position is that no run reaches.
const UNREACHED: u64 = 1 << 32;

pub(super) struct Judging {
    from: NodeId,
    index: u64,
    registry: MemoryStore,
    tally: MarkTally,
    waits: BTreeSet<NodeId>,
    ends_at: u64,
    again_at: u64,
    forged: bool,
}

impl World {
    /// A leader sends its state to a node that lacks entries it does not keep any more, or to one that lacks none, with
    /// a forged content.
    pub(crate) fn send_snapshot(&mut self, leader: Place, to: Place, forged: bool) {
        let Some(sender) = self.sites.get(&leader) else { return };
        if !self.takes_snapshot(to, leader.node, sender.disk.state.applied) {
            return;
        }
        let (index, mut registry) = (sender.disk.state.applied, sender.disk.state.registry.clone());
        if forged {
            if !self.forge_state(&mut registry) {
                return;
            }
            self.counters.injected("forged snapshot", 1);
        }
        self.judge_snapshot(to, leader.node, index, &registry, forged);
    }

    /// The corrupt nodes forge a snapshot together. One sends it as if it led, for a position that no honest node can
    /// contradict, and all vouch for it.
    pub(crate) fn send_joint_forgery(&mut self, to: Place) {
        let is_sender = |(node, site): &(NodeId, &Site)| *node != to.node && site.mischief.is_some();
        let Some((from, sender)) = self.reached_sites().find(is_sender) else { return };
        let (index, mut registry) = (self.log.first() + UNREACHED + self.now, sender.disk.state.registry.clone());
        if self.takes_snapshot(to, from, index) && self.forge_state(&mut registry) {
            self.counters.injected("snapshot forged by all corrupt sites", 1);
            self.judge_snapshot(to, from, index, &registry, true);
        }
    }

    /// What a corrupt node says of a position, if it lies. Where an honest leader's snapshot may come to be, more than f
    /// of them would only have that leader taken for a forger.
    pub(super) fn false_mark(&self, index: u64) -> Option<Sha256> {
        self.adversary.forged_mark(index).filter(|_| index >= self.log.first() + UNREACHED || self.plan.within_liars())
    }

    /// One binding more: a card that the adversary has, for a credential that signs.
    fn forge_state(&mut self, registry: &mut MemoryStore) -> bool {
        let is_active = |(_, record): &(_, CredentialRecord)| record.state == CredentialState::Active;
        let credentials = registry.credentials(None, usize::MAX).unwrap_or_default();
        let Some((id, mut record)) = credentials.into_iter().find(is_active) else { return false };
        let Some(bound) = record.authenticators.first().cloned() else { return false };
        let card = warifu_protocol::CertificateHash::new(self.dice.bytes());
        let serial_digest = Sha256::new(self.dice.bytes());
        let kind = AuthenticatorKind::MyNumberCard;
        record.authenticators.push(AuthenticatorRecord { card, kind, serial_digest, ..bound });
        registry.0.insert(key(table::CREDENTIAL, &[id.as_ref()]), encode(&record));
        true
    }

    /// Whether a node looks at a snapshot at all.
    fn takes_snapshot(&self, place: Place, from: NodeId, index: u64) -> bool {
        let Some(site) = self.sites.get(&place) else { return false };
        let Some(process) = &site.process else { return false };
        let is_free = process.judging.is_none() && !process.is_admitting() && !process.state_failed;
        let is_paused = process.forgers.get(&from).is_some_and(|since| self.now < since + FORGER_PAUSE_MILLIS);
        // Entries that are being applied come first.
        is_free && !is_paused && !process.is_applying && index > site.disk.state.applied
    }

    fn judge_snapshot(&mut self, place: Place, from: NodeId, index: u64, sent: &MemoryStore, forged: bool) {
        let now = self.now;
        let Some(site) = self.sites.get(&place) else { return };
        let known = (*site.disk.state.cluster).clone();
        let Some((registry, examined)) = examine(sent, known.revision()) else { return };
        let plan = &examined.plans.current;
        let Ok(cluster) = examined.explain(known, std::slice::from_ref(&plan.voters), &plan.nodes) else { return };
        let found = mark(&index.to_be_bytes(), examined.root);
        if forged {
            self.adversary.note_forged_mark(index, found);
        }
        let tally = MarkTally::new(cluster, place.node, index, found);
        let (waits, ends_at) = (BTreeSet::new(), now + VOUCH_MILLIS);
        let judging = Judging { from, index, registry, tally, waits, ends_at, again_at: 0, forged };
        if let Some(process) = self.process_mut(place) {
            process.judging = Some(Box::new(judging));
        }
        self.ask_for_marks(place);
    }

    fn judging(&mut self, place: Place) -> Option<&mut Judging> {
        self.process_mut(place)?.judging.as_deref_mut()
    }

    fn ask_for_marks(&mut self, place: Place) {
        let Some(judging) = self.judging(place) else { return };
        let index = judging.index;
        let nodes: Vec<NodeId> = judging.tally.silent().iter().map(|node| node.id).collect();
        judging.waits = nodes.iter().copied().collect();
        for node in nodes {
            let then = move |world: &mut Self, reply| world.mark_answered(place, node, reply);
            self.ask_peer(place, node, CeremonyCall::StateMark { index }, ANSWER_MILLIS, then);
        }
    }

    fn mark_answered(&mut self, place: Place, node: NodeId, reply: Option<CeremonyReply>) {
        let again_at = self.now + RETRY_MILLIS;
        let Some(judging) = self.judging(place) else { return };
        if !judging.waits.remove(&node) {
            return;
        }
        judging.again_at = again_at;
        if let Some(CeremonyReply::StateMark(signed)) = reply {
            judging.tally.hear(node, &signed);
        }
        self.look_at_snapshot(place);
    }

    /// Called after each answer and now and then.
    pub(super) fn look_at_snapshot(&mut self, place: Place) {
        let now = self.now;
        let Some(process) = self.process_mut(place) else { return };
        let Some(judging) = process.judging.as_mut() else { return };
        match judging.tally.verdict(judging.waits.len()) {
            Some(MarkVerdict::Vouched) => self.install_snapshot(place),
            Some(MarkVerdict::Contradicted { .. }) => {
                let from = judging.from;
                process.judging = None;
                process.forgers.insert(from, now);
            }
            None if !judging.waits.is_empty() || now < judging.again_at => {}
            None if now >= judging.ends_at => process.judging = None,
            None => self.ask_for_marks(place),
        }
    }

    /// Puts it in the place of everything in one write, and begins again under a new boot id.
    fn install_snapshot(&mut self, place: Place) {
        self.sync_journal(place);
        let now = self.clock_of(place);
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut() else { return };
        let Some(judging) = process.judging.take() else { return };
        if process.is_applying || judging.index <= site.disk.state.applied {
            return;
        }
        let Judging { index, registry, forged, .. } = *judging;
        process.known = process.known.max(index);
        let root = state_root::root(&registry).unwrap_or_else(|_| Sha256::new([0; 32]));
        site.disk.state.install(registry, index, root);
        if let Some(volume) = &mut site.volume {
            volume.skip_to(index, now);
        }
        site.disk.log_through = site.disk.log_through.max(index);
        self.counters.injected("snapshot installed", 1);
        self.tell(Fact::SnapshotInstalled { site: place.node, index, root, forged });
        self.begin_again(place);
        self.judge_self(place);
        self.apply_next(place);
    }
}

/// What a snapshot's content comes to, with the tree that it makes.
fn examine(sent: &MemoryStore, after: u64) -> Option<(MemoryStore, SnapshotSummary)> {
    let pairs = sent.scan(&[table::HASHED_FROM], &[u8::MAX], usize::MAX).ok()?;
    let mut registry = MemoryStore::default();
    let root = warifu_testkit::change(&mut registry, |overlay| state_root::load(overlay, pairs)).ok()?;
    let examined = SnapshotSummary {
        root,
        cluster: registry.cluster().ok()?,
        plans: registry.membership_plans().ok()?,
        orders: registry.roster_orders(after, CHANGES_MAX).ok()?,
        consents: applied_consents(&registry).ok()?,
    };
    Some((registry, examined))
}
