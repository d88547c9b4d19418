//! The stops that this node enforces (holds), in memory. They are the last check before a signature share leaves.
//!
//! A stop reaches each node directly. The node checks its cluster, approvals and time as the log will. It does not
//! require the object to be in its state, which may be behind.
//!
//! 1. The node holds the object in memory. From then on it releases no share for it, even for work that was already
//!    checked. *A crash loses the hold, but nothing has been acknowledged.*
//! 2. It writes the hold, the receipt and the audit entries in one transaction. *After a crash, it reloads the hold.*
//! 3. It sends the receipt. An unconfirmed node holds the object too, but signs no receipt.
//!
//! Each node that holds a stop also proposes it, and calls for an election if the leader does not log it within five
//! seconds. A confirmed node ends the hold when it has applied that stop, which the state then enforces, or when the
//! log has refused it because there is nothing to stop.
//!
//! A change of the cluster can overtake a stop and void its approvals, as a conversion does to one operator's
//! revocation. No leader can log such a **stranded** stop. Its receipts stay true: the node holds the object and
//! reports it, until the officers have stopped it again.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::RwLock;
use warifu_protocol::{ClusterRecord, Order, Refusal, StopCommand, StopId, StopKind, StopObject, UnixMillis};

use super::hold_record::{HoldEnd, HoldRecord};
use super::hold_schedule::HoldSchedule;
use crate::signer::MonotonicMillis;

/// An object that is no longer held is remembered for this long: work that was checked before the hold may still wait
/// for the disk.
const REMEMBERED_MILLIS: u64 = 60_000;

/// The holds of this node.
#[derive(Debug)]
pub struct Holds {
    /// Place of this node in the roster.
    rank: u64,
    index: RwLock<Index>,
}

#[derive(Debug, Default)]
struct Index {
    /// Grows with each hold that is taken or ended.
    taken: u64,
    objects: BTreeMap<StopObject, Held>,
    open: BTreeMap<StopId, OpenHold>,
    /// When this node last replaced a leader.
    replaced: Option<MonotonicMillis>,
}

#[derive(Debug, Default)]
struct Held {
    open: BTreeSet<StopId>,
    /// The value of [`Index::taken`] when a hold on this object last began or ended.
    taken: u64,
    lowered: Option<MonotonicMillis>,
}

/// A stop that the log does not have yet.
#[derive(Debug)]
struct OpenHold {
    stop: StopCommand,
    object: StopObject,
    /// Whether the state knew the object when it was held.
    known: bool,
    kind: StopKind,
    schedule: HoldSchedule,
    /// The revision of the cluster under which its approvals were last checked.
    checked_at: Option<u64>,
    is_stranded: bool,
}

/// The actions that are due for the stops that are not in the log yet.
#[derive(Debug, Default)]
pub struct HoldsDue {
    /// Stops to propose.
    pub propose: Vec<StopCommand>,
    /// True if the leader has failed to log a stop for too long, and should be replaced.
    pub replace_leader: bool,
    /// Stranded stops to report.
    pub stranded: Vec<(StopObject, StopKind)>,
}

/// A position in the sequence of changes to the holds. It shows whether a hold began or ended later.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HoldMark(u64);

impl Holds {
    /// Restores the holds from their records on disk. `rank` is this node's position in the roster.
    #[must_use]
    pub fn new(records: Vec<HoldRecord>, rank: u64, now: MonotonicMillis) -> Self {
        let holds = Self { rank, index: RwLock::default() };
        for record in records {
            holds.hold(record.stop, record.known, now);
        }
        holds
    }

    /// Returns the current mark. Take it before reading the state against which work is checked.
    #[must_use]
    pub fn mark(&self) -> HoldMark {
        HoldMark(self.index.read().taken)
    }

    /// Returns a refusal if one of the objects is held now, or was held or stopped at any time after `since`.
    #[must_use]
    pub fn refuses(&self, objects: &[StopObject], since: HoldMark) -> Option<Refusal> {
        self.index.read().refuses(objects, since)
    }

    /// Holds the stop's object from now on. A command that stops nothing is ignored.
    pub fn hold(&self, stop: StopCommand, known: bool, now: MonotonicMillis) {
        let Some((object, kind)) = stop.target() else { return };
        let (id, schedule) = (stop.id(), HoldSchedule::new(now, self.rank));
        let mut index = self.index.write();
        index.note(object);
        index.objects.entry(object).or_default().open.insert(id);
        index.open.entry(id).or_insert(OpenHold {
            stop,
            object,
            known,
            kind,
            schedule,
            checked_at: None,
            is_stranded: false,
        });
    }

    /// Notes that the state refuses an object from now on: work that was checked before gives no share.
    pub fn note(&self, object: StopObject, now: MonotonicMillis) {
        let mut index = self.index.write();
        index.note(object);
        index.objects.entry(object).or_default().lowered = Some(now);
    }

    /// Ends holds.
    pub fn end(&self, stops: impl IntoIterator<Item = StopId>, now: MonotonicMillis) {
        let mut index = self.index.write();
        for stop in stops {
            let Some(hold) = index.open.remove(&stop) else { continue };
            // Pending work may have been checked against a state that did not have the stop yet.
            index.note(hold.object);
            if let Some(held) = index.objects.get_mut(&hold.object) {
                held.open.remove(&stop);
                held.lowered = held.open.is_empty().then_some(now);
            }
        }
    }

    /// Forgets objects that have not been held for a while.
    pub fn tidy(&self, now: MonotonicMillis) {
        let is_old = |lowered: MonotonicMillis| now.0.saturating_sub(lowered.0) > REMEMBERED_MILLIS;
        self.index.write().objects.retain(|_, held| !held.open.is_empty() || !held.lowered.is_none_or(is_old));
    }

    /// Number of stops that the log does not have yet, and how many of them are of objects that the state did not know.
    #[must_use]
    pub fn counts(&self) -> (usize, usize) {
        let index = self.index.read();
        (index.open.len(), index.open.values().filter(|hold| !hold.known).count())
    }

    /// All stops that the log does not have yet.
    #[must_use]
    pub fn open(&self) -> Vec<(StopId, StopCommand)> {
        self.index.read().open.iter().map(|(id, hold)| (*id, hold.stop.clone())).collect()
    }

    /// Returns the actions that are due now. `follows` is true if this node is a follower that has applied all entries
    /// that it knows to be committed. Only then does it blame the leader for a missing stop.
    pub fn due(&self, now: MonotonicMillis, follows: bool) -> HoldsDue {
        let mut due = HoldsDue::default();
        let Index { open, replaced, .. } = &mut *self.index.write();
        for hold in open.values_mut() {
            if let Some(replaced) = *replaced {
                hold.schedule.spare_successor(replaced);
            }
            let step = hold.schedule.step(now);
            // No leader could log this stop, so neither a proposal nor an election would help.
            if hold.is_stranded {
                due.stranded.extend(step.propose.then_some((hold.object, hold.kind)));
                continue;
            }
            due.propose.extend(step.propose.then(|| hold.stop.clone()));
            due.replace_leader |= step.replace_leader && follows;
        }
        if due.replace_leader {
            *replaced = Some(now);
        }
        due
    }

    /// Notes and returns whether a held order is stranded. Its signatures are verified once for each revision, outside the
    /// lock that signing takes.
    pub(super) fn check_stranded(&self, id: StopId, order: &Order, cluster: &ClusterRecord) -> bool {
        let revision = Some(cluster.revision());
        if let Some(hold) = self.index.read().open.get(&id).filter(|hold| hold.checked_at == revision) {
            return hold.is_stranded;
        }
        let is_stranded = cluster.check_approvals(order, order.body.command.class()).is_err();
        if let Some(hold) = self.index.write().open.get_mut(&id) {
            hold.checked_at = revision;
            hold.is_stranded = is_stranded;
        }
        is_stranded
    }

    /// Returns true if this stop is held, and this refusal would end the hold once the log gives it.
    #[must_use]
    pub fn awaits_refusal(&self, stop: &StopCommand, refusal: &Refusal) -> bool {
        refusal.ends_stop() && self.index.read().open.contains_key(&stop.id())
    }

    /// Returns the holds that an applied stop ends: its own, and those of expired stops of the same object that are no
    /// stronger.
    ///
    /// A copy of the stop that the log refused for its approvals ends nothing. A stop that took effect is noted even if
    /// it was never held, so that work which was checked earlier gets no share.
    #[must_use]
    pub fn ended_by(
        &self,
        stop: &StopCommand,
        (index, at): (u64, UnixMillis),
        refusal: Option<&Refusal>,
        now: MonotonicMillis,
    ) -> Vec<(StopId, HoldEnd)> {
        if let (None, Some((object, _))) = (refusal, stop.target()) {
            self.note(object, now);
        }
        let how = match refusal {
            None | Some(Refusal::OrderReplayed) => HoldEnd::Logged(index),
            Some(refusal) if refusal.ends_stop() => HoldEnd::Refused(index),
            // A Byzantine leader could otherwise lift any hold by logging a copy with damaged approvals.
            Some(_) => return Vec::new(),
        };
        let id = stop.id();
        let holds = self.index.read();
        let mut ended = Vec::new();
        if holds.open.contains_key(&id) {
            ended.push((id, how));
        }
        if let (None, Some((object, kind))) = (refusal, stop.target()) {
            let earlier = holds.open.iter().filter(|(other, hold)| {
                let expired = matches!(&hold.stop, StopCommand::Order(order) if order.body.not_after < at);
                let is_as_strong = hold.kind <= kind && marks(&hold.stop) <= marks(stop);
                **other != id && hold.object == object && is_as_strong && expired
            });
            ended.extend(earlier.map(|(other, _)| (*other, HoldEnd::Logged(index))));
        }
        ended
    }
}

/// Returns true if the stop marks a key. A stop without a mark could be resumed, so it does not stand in for it.
const fn marks(stop: &StopCommand) -> bool {
    matches!(stop, StopCommand::Order(order) if order.body.command.leaked_key().is_some())
}

impl Index {
    fn note(&mut self, object: StopObject) {
        self.taken += 1;
        let taken = self.taken;
        self.objects.entry(object).or_default().taken = taken;
    }

    fn refuses(&self, objects: &[StopObject], since: HoldMark) -> Option<Refusal> {
        // A hold that has ended since the mark counts too: the work was checked against a state without the stop.
        let stopped = |object: &StopObject| {
            self.objects.get(object).is_some_and(|held| !held.open.is_empty() || held.taken > since.0)
        };
        objects.iter().copied().find(stopped).map(|object| Refusal::Stopped { object })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warifu_protocol::{Blob, ClusterId, CredentialId, OrderCommand, SessionClosing, SessionId};
    use warifu_testkit::{order_body, unapproved};

    const CREDENTIAL: CredentialId = CredentialId::new([1; 16]);
    const SESSION: SessionId = SessionId::new([2; 32]);
    const NOW: MonotonicMillis = MonotonicMillis(1_000);
    const AT: UnixMillis = UnixMillis(5_000);

    fn order(id: u8, not_after: UnixMillis, order: OrderCommand) -> StopCommand {
        StopCommand::Order(unapproved(order_body(ClusterId::new([0; 32]), id, not_after, order)))
    }

    fn suspend(id: u8) -> StopCommand {
        order(id, AT, OrderCommand::Suspend { credential: CREDENTIAL })
    }

    fn closing() -> StopCommand {
        StopCommand::SessionClosing(SessionClosing { session: SESSION, signature: Blob::default() })
    }

    fn refused(holds: &Holds, since: HoldMark) -> Option<StopObject> {
        match holds.refuses(&[StopObject::Credential(CREDENTIAL), StopObject::Session(SESSION)], since) {
            Some(Refusal::Stopped { object }) => Some(object),
            Some(other) => panic!("{other}"),
            None => None,
        }
    }

    #[test]
    fn a_stop_each_second_costs_one_leader_in_ten_seconds() {
        for (follows_from, expected) in [(0, [5, 15, 25]), (7, [7, 17, 27])] {
            let holds = Holds::new(Vec::new(), 0, MonotonicMillis(0));
            let replacements = (0..30).filter(|second| {
                let now = MonotonicMillis(1_000 * u64::from(*second));
                holds.hold(suspend(*second), true, now);
                holds.due(now, *second >= follows_from).replace_leader
            });
            assert_eq!(Vec::from_iter(replacements), expected);
        }
    }

    #[test]
    fn hold_blocks_only_its_object_until_ended() {
        let holds = Holds::new(Vec::new(), 0, NOW);
        let before = holds.mark();
        assert_eq!(refused(&holds, before), None);
        holds.hold(suspend(1), true, NOW);
        assert_eq!(refused(&holds, holds.mark()), Some(StopObject::Credential(CREDENTIAL)));
        assert_eq!(holds.refuses(&[StopObject::Credential(CredentialId::new([9; 16]))], before), None);
        holds.hold(closing(), true, NOW);
        holds.end([suspend(1).id()], NOW);
        assert_eq!(refused(&holds, holds.mark()), Some(StopObject::Session(SESSION)));
        assert_eq!(holds.refuses(&[StopObject::Credential(CREDENTIAL)], holds.mark()), None, "a CSR is of no session");
        holds.end([closing().id()], NOW);
        assert_eq!(refused(&holds, holds.mark()), None);
        assert_eq!(holds.counts(), (0, 0));
    }

    #[test]
    fn work_checked_before_stop_yields_no_share() {
        let holds = Holds::new(Vec::new(), 0, NOW);
        let checked = holds.mark();
        holds.hold(suspend(1), true, NOW);
        let while_held = holds.mark();
        holds.end([suspend(1).id()], NOW);
        for since in [checked, while_held] {
            assert_eq!(refused(&holds, since), Some(StopObject::Credential(CREDENTIAL)), "{since:?}");
        }
        holds.tidy(MonotonicMillis(NOW.0 + REMEMBERED_MILLIS));
        assert!(refused(&holds, checked).is_some(), "its nonces could still live");
        holds.tidy(MonotonicMillis(NOW.0 + REMEMBERED_MILLIS + 1));
        assert_eq!(refused(&holds, holds.mark()), None);

        let checked = holds.mark();
        holds.note(StopObject::Session(SESSION), NOW);
        assert_eq!(refused(&holds, checked), Some(StopObject::Session(SESSION)), "the log was quicker than the stop");
    }

    #[test]
    fn forged_copy_does_not_end_hold() {
        let holds = Holds::new(Vec::new(), 0, NOW);
        holds.hold(suspend(1), true, NOW);
        let forged = Refusal::SignatureInvalid { signer: "officer op-1".to_owned() };
        let wrong_state = Refusal::CredentialState { state: "generated".to_owned(), needs: "a certificate".to_owned() };
        let (own, id) = (suspend(1), suspend(1).id());
        assert_eq!(holds.ended_by(&own, (7, AT), None, NOW), [(id, HoldEnd::Logged(7))]);
        assert_eq!(holds.ended_by(&own, (7, AT), Some(&Refusal::OrderReplayed), NOW), [(id, HoldEnd::Logged(7))]);
        assert_eq!(holds.ended_by(&own, (7, AT), Some(&wrong_state), NOW), [(id, HoldEnd::Refused(7))]);
        for refusal in [forged, Refusal::OrderExpired { not_after: AT }] {
            assert_eq!(holds.ended_by(&own, (7, AT), Some(&refusal), NOW), []);
        }
        // Another stop of the same object ends a hold only if the held stop has expired and is no stronger.
        let revoke = |id| order(id, AT.plus(1000), OrderCommand::Revoke { credential: CREDENTIAL });
        assert_eq!(holds.ended_by(&revoke(2), (8, AT), None, NOW), []);
        assert_eq!(holds.ended_by(&revoke(2), (8, AT.plus(1)), None, NOW), [(id, HoldEnd::Logged(8))]);
        holds.hold(revoke(2), true, NOW);
        assert_eq!(
            holds.ended_by(&suspend(3), (9, AT.plus(2000)), None, NOW),
            [(id, HoldEnd::Logged(9))],
            "a suspension ends no revocation"
        );
    }

    #[test]
    fn an_expired_stop_for_a_leak_is_held_until_another_marks_the_key() {
        use warifu_protocol::stop_reason::{CredentialStop, LeakedKey, OrderedReason};

        let reason = Some(OrderedReason::Leak(LeakedKey::InUseAt(AT)));
        let leak = |id| order(id, AT, CredentialStop::Suspend.order(CREDENTIAL, reason));
        let holds = Holds::new(Vec::new(), 0, NOW);
        holds.hold(leak(1), true, NOW);
        assert_eq!(holds.ended_by(&suspend(2), (8, AT.plus(1)), None, NOW), []);
        assert_eq!(holds.ended_by(&leak(3), (9, AT.plus(1)), None, NOW), [(leak(1).id(), HoldEnd::Logged(9))]);
    }

    #[test]
    fn work_that_was_checked_before_the_log_brought_a_stop_gives_no_share() {
        let holds = Holds::new(Vec::new(), 0, NOW);
        let checked = holds.mark();
        assert_eq!(holds.ended_by(&closing(), (7, AT), Some(&Refusal::SessionUnknown), NOW), []);
        assert_eq!(refused(&holds, checked), None, "it did not take effect");
        assert_eq!(holds.ended_by(&closing(), (8, AT), None, NOW), []);
        assert_eq!(refused(&holds, checked), Some(StopObject::Session(SESSION)), "this node was not told of it before");
        assert_eq!(refused(&holds, holds.mark()), None, "from then on the state refuses it");
    }
}
