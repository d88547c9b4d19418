//! The adversary's reaction to a stop, which it sees on the network before any node does.

use std::collections::BTreeSet;

use warifu_protocol::{CredentialId, NodeId, SignedRequest, StopCommand, StopObject};

use crate::event::Party;
use crate::world::World;

/// How often it asks again for what was stopped.
const INSISTENCE: u32 = 10;
/// Pause between two of these: short at first, when only holds stand in the way, and longer than a coordinator takes to
/// acknowledge.
const INSIST_MILLIS: (u64, u64) = (3, 400);
/// How long an ambush lasts: longer than coordinators pause before they send a stop again.
const AMBUSH_MILLIS: (u64, u64) = (1_000, 6_000);

/// Nodes that hear of nothing but what the adversary tells them, and those that are its own.
#[derive(Clone, Debug)]
pub(super) struct Ambush {
    pub(super) sites: BTreeSet<NodeId>,
    pub(super) until: u64,
}

impl World {
    /// A client has asked a coordinator for a stop.
    pub(crate) fn notice_stop(&mut self, asked: usize, stop: &StopCommand) {
        let Some(liar) = self.liar() else { return };
        let Some((object, _)) = stop.target() else { return };
        let is_meant = |stolen: &&super::Stolen| match object {
            StopObject::Session(session) => stolen.session == session,
            StopObject::Credential(credential) | StopObject::Card { credential, .. } => stolen.credential == credential,
        };
        let Some(stolen) = self.adversary.stolen.iter().rev().find(is_meant).cloned() else { return };
        if asked != liar && self.adversary.dice.permille(self.faults.ambush) {
            self.lay_ambush(liar);
        }
        let request = self.stolen_request(&stolen);
        self.insist(stolen.credential, request, INSISTENCE);
    }

    /// Asks for the same document so many times.
    fn insist(&mut self, credential: CredentialId, request: SignedRequest, times: u32) {
        let Some(liar) = self.liar() else { return };
        self.gather_commitments(liar);
        let is_asked = self.ask_all(liar, credential, &request);
        self.counters.injected("request under a stopped session", u64::from(is_asked));
        if times > 1 {
            let after = self.adversary.dice.within(INSIST_MILLIS);
            self.after(after, move |world| world.insist(credential, request, times - 1));
        }
    }

    /// Cuts honest nodes off from everybody but the lying coordinator: with the corrupt ones they are t.
    fn lay_ambush(&mut self, liar: usize) {
        let until = self.now + self.adversary.dice.within(AMBUSH_MILLIS);
        let (corrupt, mut honest): (Vec<NodeId>, Vec<NodeId>) =
            self.reached.keys().partition(|site| self.plan.corrupt.contains_key(site));
        let needed = usize::from(self.plan.threshold).saturating_sub(corrupt.len());
        while honest.len() > needed {
            let place = self.adversary.dice.below(honest.len() as u64) as usize;
            honest.remove(place);
        }
        let sites: BTreeSet<NodeId> = honest.iter().chain(&corrupt).copied().collect();
        let inside: Vec<Party> =
            honest.iter().filter_map(|site| self.reached.get(site)).map(|place| Party::Site(*place)).collect();
        let outside =
            self.reached.values().filter(|place| !honest.contains(&place.node)).map(|place| Party::Site(*place));
        let others = (0..self.coordinators.len()).filter(|number| *number != liar).map(Party::Coordinator);
        let outside: Vec<Party> = outside.chain(others).collect();
        for inner in inside {
            self.cut_off(inner, &outside, until);
        }
        self.adversary.ambush = Some(Ambush { sites, until });
        self.counters.injected("ambush at a stop", 1);
    }
}
