//! The fences against old machines, as the daemon drives them: the journal at a start, the marker, and a shown plan.

use std::sync::Arc;

use anyhow::Result;
use warifu_core::recovery::judge_plan;
use warifu_core::registry::{Registry as _, applied_consents};
use warifu_core::site::{ANSWER_MILLIS, JournalCheck, JournalFinding, JournalStep, JournalTally};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, JournalFound};
use warifu_protocol::{FinishedPlan, NodeId, NodeSigned, RosterChain};

use super::Site;
use crate::event::{Place, Reply, ReplyTo};
use crate::volume::Volume;
use crate::world::World;

/// What a machine finds in the place of its journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mount {
    /// Its journal, without a marker. That is so too if a recovery has used a copy.
    Whole,
    /// Its journal, and the marker of its site's consent.
    Marked,
    Gone,
    Empty,
}

impl Site {
    /// Returns `None` if the node sees a marker.
    fn find_journal(&self) -> Option<JournalFinding> {
        let remembered = self.volume.as_ref().map_or(0, Volume::length);
        let length = match self.mount {
            Mount::Marked => return None,
            Mount::Whole => Some(remembered),
            Mount::Gone => None,
            Mount::Empty => Some(0),
        };
        Some(JournalFinding::of(remembered, length))
    }

    fn vouch(&self, question: JournalFound) -> Option<NodeSigned<JournalFound>> {
        (self.find_journal() == Some(JournalFinding::Found)).then(|| self.identity.sign(question))
    }
}

impl World {
    pub(super) fn fence_tick(&mut self, place: Place) {
        let Some(mount) = self.sites.get(&place).map(|site| site.mount) else { return };
        match mount {
            Mount::Marked => self.stop_for_good(place),
            Mount::Empty if self.may_begin_journal(place) => {
                self.sites.entry(place).and_modify(|site| site.mount = Mount::Whole);
            }
            Mount::Whole | Mount::Gone | Mount::Empty => {}
        }
    }

    /// Every running peer answers at once, which is the worst case for the fence.
    fn may_begin_journal(&self, place: Place) -> bool {
        let confirmed = self.process(place).filter(|process| process.gate.was_confirmed());
        let Some((process, cluster)) = confirmed.zip(self.cluster_of(place)) else { return false };
        let question = JournalFound { boot: process.gate.boot(), round: 0 };
        let mut tally = JournalTally::new(Arc::clone(cluster), place.node, question);
        for (peer, site) in self.sites.iter().filter(|(_, site)| site.process.is_some()) {
            tally.hear(peer.node, site.vouch(question).as_ref());
        }
        tally.verdict().is_ok()
    }

    pub(super) fn journal_step(&mut self, place: Place, step: JournalStep) {
        match step {
            JournalStep::Look => match self.sites.get(&place).and_then(Site::find_journal) {
                Some(finding) => self.tell_journal_check(place, |check| check.looked(finding)),
                None => self.stop_for_good(place),
            },
            JournalStep::Ask { question, nodes } => {
                for node in nodes {
                    let then = move |world: &mut Self, reply| world.journal_answered(place, node, reply);
                    self.ask_peer(place, node, CeremonyCall::FindJournal(question), ANSWER_MILLIS, then);
                }
            }
            JournalStep::Wait(_) => self.counters.injected("start held for its journal", 1),
        }
    }

    pub(super) fn journal_called(&mut self, place: Place, from: ReplyTo, question: JournalFound) {
        let signed = self.sites.get(&place).and_then(|site| site.vouch(question));
        let reply = signed.map_or(CeremonyReply::NotYet, CeremonyReply::JournalFound);
        self.reply(place, from, Reply::Ceremony(reply));
    }

    fn journal_answered(&mut self, place: Place, node: NodeId, reply: Option<CeremonyReply>) {
        let signed = if let Some(CeremonyReply::JournalFound(signed)) = reply { Some(signed) } else { None };
        self.tell_journal_check(place, |check| check.hear(node, signed.as_ref()));
    }

    fn tell_journal_check(&mut self, place: Place, tell: impl FnOnce(&mut JournalCheck)) {
        if let Some(confirming) = self.process_mut(place).and_then(|process| process.confirming.as_mut()) {
            tell(confirming.journal());
            self.confirm_step(place);
        }
    }

    /// Shows a node a finished plan. Returns true if that stops it.
    pub(crate) fn show_plan(&mut self, place: Place, plan: &FinishedPlan) -> Result<bool> {
        let identity = self.sites[&place].identity.public_key();
        let stops = judge_plan(&self.people.genesis, &self.applied_chain(place)?, &identity, plan).is_ok();
        if stops {
            self.stop_for_good(place);
        }
        Ok(stops)
    }

    pub(crate) fn applied_chain(&self, place: Place) -> Result<RosterChain> {
        let state = &self.sites[&place].disk.state.registry;
        Ok(RosterChain::verify(&self.people.genesis, state.roster_orders(0, usize::MAX)?, &applied_consents(state)?)?)
    }

    fn stop_for_good(&mut self, place: Place) {
        self.crash(place);
        if let Some(site) = self.sites.get_mut(&place) {
            site.is_lost = true;
        }
    }
}
