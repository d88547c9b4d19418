//! The order among the calls and logins of one holder.

use std::collections::{BTreeMap, BTreeSet};

use crate::messages::Reference;

/// Names one call or login in a holder's queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Place(u64);

/// The kind of work at a place.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// Documents at an agent, which are sent beside others.
    Sign,
    /// Documents at a gateway, where one call of a holder is at the cluster at a time. All holders share the gateway's
    /// limits at the coordinators, which one holder's slow or refused documents must not use up.
    SignInTurn,
    /// A login ends the earlier session, so nothing else may be at the cluster meanwhile.
    LogIn,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stage {
    /// It waits until all its ids are free, and then takes them together, which rules out deadlocks.
    Queued,
    /// It has its ids, and waits for its turn at the cluster.
    Ready,
    Sending,
}

#[derive(Debug)]
struct Claim {
    purpose: Purpose,
    references: BTreeSet<Reference>,
    stage: Stage,
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    claims: BTreeMap<Place, Claim>,
    joined: u64,
}

impl Queue {
    pub(crate) fn join(&mut self, purpose: Purpose, references: BTreeSet<Reference>) -> Place {
        self.joined += 1;
        self.claims.insert(Place(self.joined), Claim { purpose, references, stage: Stage::Queued });
        Place(self.joined)
    }

    pub(crate) fn leave(&mut self, place: Place) {
        self.claims.remove(&place);
    }

    pub(crate) fn clear(&mut self) {
        self.claims.clear();
    }

    pub(crate) fn stage(&self, place: Place) -> Option<Stage> {
        self.claims.get(&place).map(|claim| claim.stage)
    }

    /// Moves a place to its next stage. Returns false if it must wait.
    pub(crate) fn advance(&mut self, place: Place) -> bool {
        let must_wait = self.claims.get(&place).is_some_and(|claim| self.must_wait(place, claim));
        let Some(claim) = self.claims.get_mut(&place).filter(|_| !must_wait) else { return false };
        claim.stage = if claim.stage == Stage::Queued { Stage::Ready } else { Stage::Sending };
        true
    }

    pub(crate) fn waiting(&self) -> BTreeSet<Place> {
        self.claims.iter().filter(|(place, claim)| self.must_wait(**place, claim)).map(|(place, _)| *place).collect()
    }

    fn must_wait(&self, place: Place, own: &Claim) -> bool {
        let mut others = self.claims.iter().filter(|(at, other)| **at != place && other.stage != Stage::Queued);
        match (own.stage, own.purpose) {
            (Stage::Queued, _) => others.any(|(_, other)| !other.references.is_disjoint(&own.references)),
            (Stage::Ready, Purpose::Sign) => others.any(|(_, other)| other.purpose == Purpose::LogIn),
            (Stage::Ready, Purpose::SignInTurn) => others
                .any(|(at, other)| *at < place || other.stage == Stage::Sending || other.purpose == Purpose::LogIn),
            (Stage::Ready, Purpose::LogIn) => others.any(|(_, other)| other.stage == Stage::Sending),
            // It waits for its own calls.
            (Stage::Sending, _) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::DocumentKind;

    use super::*;

    fn join(queue: &mut Queue, purpose: Purpose, ids: &[&str]) -> Place {
        let (holder, kind) = ("dr-1", DocumentKind::Prescription);
        let reference =
            |id: &&str| Reference { holder: holder.parse().expect("a name"), kind, id: id.parse().expect("an id") };
        queue.join(purpose, ids.iter().map(reference).collect())
    }

    #[test]
    fn id_has_one_owner_at_a_time() {
        let mut queue = Queue::default();
        let [first, other, second, past, last] =
            [&["1", "2"][..], &["3"], &["2", "4"], &["4"], &["2"]].map(|ids| join(&mut queue, Purpose::Sign, ids));
        assert!(queue.advance(first) && queue.advance(other), "other ids stay free");
        assert!(!queue.advance(second) && queue.advance(past), "a waiter holds no ids");
        queue.leave(first);
        queue.leave(past);
        assert!(queue.advance(second) && !queue.advance(last));
    }

    #[test]
    fn login_goes_between_turns() {
        let mut queue = Queue::default();
        let [first, second] = ["1", "2"].map(|id| join(&mut queue, Purpose::SignInTurn, &[id]));
        let login = join(&mut queue, Purpose::LogIn, &[]);
        let advanced = [first, second, second, first, login, login].map(|place| queue.advance(place));
        assert_eq!(advanced, [true, true, false, true, true, false]);
        queue.leave(first);
        assert_eq!(queue.waiting(), [second].into());
    }
}
