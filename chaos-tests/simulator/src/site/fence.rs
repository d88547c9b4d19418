//! The fences against old machines, as the daemon drives them: the journal at a start, the marker, and a shown plan.

use anyhow::Result;
use warifu_core::recovery::judge_plan;
use warifu_core::registry::{Registry as _, applied_consents};
use warifu_core::site::{ANSWER_MILLIS, JournalCheck, JournalFinding, JournalStep};
use warifu_protocol::wire::{CeremonyCall, CeremonyReply, JournalFound};
use warifu_protocol::{FinishedPlan, NodeId, RosterChain};

use super::Site;
use crate::event::{Party, Place, Reply, ReplyTo, Request, Then};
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
}

impl World {
    pub(super) fn fence_tick(&mut self, place: Place) {
        let Some(site) = self.sites.get_mut(&place) else { return };
        let was_confirmed = site.process.as_ref().is_some_and(|process| process.gate.was_confirmed());
        match site.mount {
            Mount::Marked => self.stop_for_good(place),
            Mount::Empty if was_confirmed => site.mount = Mount::Whole,
            Mount::Whole | Mount::Gone | Mount::Empty => {}
        }
    }

    pub(super) fn journal_step(&mut self, place: Place, step: JournalStep) {
        match step {
            JournalStep::Look => match self.sites.get(&place).and_then(Site::find_journal) {
                Some(finding) => self.tell_journal_check(place, |check| check.looked(finding)),
                None => self.stop_for_good(place),
            },
            JournalStep::Ask { question, nodes } => {
                for node in nodes {
                    let request = Request::Ceremony(CeremonyCall::FindJournal(question));
                    self.call(Party::Site(place), node, request, ANSWER_MILLIS, Then::Journal(node));
                }
            }
            JournalStep::Wait { .. } => self.counters.injected("start held for its journal", 1),
        }
    }

    pub(super) fn journal_called(&mut self, place: Place, from: ReplyTo, question: JournalFound) {
        let site = self.sites.get(&place).filter(|site| site.find_journal() == Some(JournalFinding::Found));
        let reply =
            site.map_or(CeremonyReply::NotYet, |site| CeremonyReply::JournalFound(site.identity.sign(question)));
        self.reply(place, from, Reply::Ceremony(reply));
    }

    pub(super) fn journal_answered(&mut self, place: Place, node: NodeId, reply: Option<Reply>) {
        let signed = match reply {
            Some(Reply::Ceremony(CeremonyReply::JournalFound(signed))) => Some(signed),
            Some(_) | None => None,
        };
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
