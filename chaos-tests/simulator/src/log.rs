//! The log: one order of entries, appended by a leader that may delay, censor, forge or [fork](super::fork) them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use warifu_core::registry::{
    self, ApplyError, CeremonyStep, ClusterRecord, ImportStep, KeyReads as _, MembershipPlans, MemoryStore, Overlay,
    Registry as _, state_root, table,
};
use warifu_core::site::DurableFile;
use warifu_protocol::limits::ENTRY_LAG_MILLIS;
use warifu_protocol::wire::{EntryVerdict, OrderReply};
use warifu_protocol::{
    Command, LOG_ENTRY_VERSION, LOG_ENTRY_VERSION_SERVED, LogEntry, NodeId, Refusal, Sha256, StopId, UnixMillis,
};

use super::cost;
use super::disk::{changes_cluster, read_cluster};
use super::event::{Party, Place, Reply, ReplyTo};
use super::fact::{Fact, Unshown};
use super::fork::Fork;
use super::plan::LAG_USUAL;
use super::world::World;

/// Pause of a leader that reaches no majority.
const COMMIT_RETRY_MILLIS: u64 = 100;
/// Nodes hear of the log so often.
const REPLICATE_MILLIS: u64 = 40;
/// Chance in a thousand, each time that a node hears of the log, that a lying leader sends it a forged snapshot
/// instead; and the same that the corrupt nodes do.
const FORGED_SNAPSHOTS: u32 = 4;
/// For how long followers refuse a leader's entries for their time before one of them begins a new term.
const REFUSED_MILLIS_MAX: u64 = 3_000;
/// From a leader's end to the next leader.
const ELECTION_MILLIS: (u64, u64) = (600, 2_000);

#[derive(Clone, Debug)]
pub(super) enum Payload {
    Command(Arc<[u8]>),
    /// Consensus reached what applied state asks of it.
    Membership,
}

/// The log and what it comes to.
pub(super) struct OrderedLog {
    /// The index before the first entry: 0, or that of a recovery.
    first: u64,
    entries: Vec<(u64, Payload)>,
    /// How many signatures of each kind applying each entry verifies.
    signatures: Vec<(u64, u64)>,
    truth: MemoryStore,
    cluster: Arc<ClusterRecord>,
    plans: MembershipPlans,
    pub(super) leader: Option<NodeId>,
    /// Whose elections are under way.
    pub(super) term: u64,
    pub(super) forks: Vec<Fork>,
    pending: VecDeque<Pending>,
    /// Since when followers refuse the first of these for its time.
    refused_since: Option<u64>,
}

/// What becomes of an entry at the followers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Followed {
    Appended,
    /// A majority is there, and does not append it for its time.
    Refused,
    Away,
}

struct Pending {
    command: Command,
    at: UnixMillis,
    /// The version that a lying leader gives the entry.
    stamp: Option<u16>,
    reply: Option<(Place, ReplyTo)>,
    term: u64,
}

impl OrderedLog {
    /// Begins a log with the state at this index.
    pub(super) fn beginning(first: u64, truth: MemoryStore) -> anyhow::Result<Self> {
        let (cluster, plans) = (read_cluster(&truth), truth.membership_plans()?);
        Ok(Self {
            first,
            entries: Vec::new(),
            signatures: Vec::new(),
            truth,
            cluster,
            plans,
            leader: None,
            term: 0,
            forks: Vec::new(),
            pending: VecDeque::new(),
            refused_since: None,
        })
    }

    pub(super) const fn truth(&self) -> &MemoryStore {
        &self.truth
    }

    /// The cluster in what the log comes to.
    pub(super) const fn cluster(&self) -> &Arc<ClusterRecord> {
        &self.cluster
    }

    pub(super) const fn first(&self) -> u64 {
        self.first
    }

    /// The index of the last entry.
    pub(super) fn last(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// The number of entries that the leader has, and no majority yet.
    pub(super) fn uncommitted(&self) -> u64 {
        self.pending.len() as u64
    }

    /// The last index that was committed by an instant.
    pub(super) fn last_by(&self, at: u64) -> u64 {
        self.first + self.entries.partition_point(|(committed, _)| *committed <= at) as u64
    }

    /// An entry is applied once more.
    pub(super) fn count_signatures(&self, index: u64) {
        if let Some((ed25519, rsa)) = self.place(index).and_then(|place| self.signatures.get(place)) {
            cost::count(*ed25519, *rsa);
        }
    }

    pub(super) fn payload(&self, index: u64) -> Option<&Payload> {
        self.entries.get(self.place(index)?).map(|(_, payload)| payload)
    }

    fn place(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.first + 1)?).ok()
    }

    pub(super) fn commands(&self) -> impl DoubleEndedIterator<Item = Command> {
        self.entries.iter().filter_map(|(_, payload)| match payload {
            Payload::Command(bytes) => LogEntry::decode(bytes).ok().map(|entry| entry.command),
            Payload::Membership => None,
        })
    }
}

/// Applies one entry, as consensus has a node's state do it. Gives what came of a command, and the root after the
/// entry.
pub(super) fn apply_payload(
    overlay: &mut Overlay<'_, MemoryStore>,
    index: u64,
    payload: &Payload,
) -> Result<(Option<registry::EntryOutcome>, Sha256), ApplyError> {
    match payload {
        Payload::Command(bytes) => {
            let outcome = registry::apply(overlay, index, bytes)?;
            let root = outcome.root;
            Ok((Some(outcome), root))
        }
        Payload::Membership => {
            let plan = overlay.membership_plans()?.current;
            registry::membership_applied(overlay, &[plan.voters], &plan.nodes)?;
            Ok((None, state_root::root(overlay)?))
        }
    }
}

/// The stop that an entry is, unless it was refused for what is wrong with it or its approvals: another copy of it may
/// be in order.
fn settled(command: &Command, refusal: Option<&Refusal>) -> Option<StopId> {
    let is_of_object = |refusal: &Refusal| {
        matches!(
            refusal,
            Refusal::OrderReplayed
                | Refusal::CredentialState { .. }
                | Refusal::CredentialUnknown { .. }
                | Refusal::SessionUnknown
                | Refusal::CardUnbound
        )
    };
    if !refusal.is_none_or(is_of_object) {
        return None;
    }
    command.as_stop().map(|stop| stop.id())
}

impl World {
    /// A leader takes a command from `place`, or on its own.
    pub(super) fn take_command(&mut self, leader: Place, command: Command, reply: Option<ReplyTo>) {
        if self.log.leader != Some(leader.node) || self.reached.get(&leader.node) != Some(&leader) {
            if let Some(reply) = reply {
                let unknown = OrderReply::Unknown { reason: "another node leads".to_owned() };
                self.reply(leader, reply, Reply::Order(unknown));
            }
            return;
        }
        // One node's leaders keep stops back; its successors do not.
        let censor = self.plan.seed % u64::from(self.plan.nodes) + 1;
        if self.faults.leader_censors && u64::from(leader.node.get()) == censor && command.as_stop().is_some() {
            self.counters.injected("stop kept back by the leader", 1);
            return;
        }
        let mut at = self.clock_of(leader).minus(ENTRY_LAG_MILLIS);
        if self.dice.permille(self.faults.leader_forges / 4) {
            // Mostly as old as followers take it: what has ended would be valid still.
            let skew = self.log.cluster().policy.clock_skew_millis_max;
            at = if self.dice.permille(800) { at.minus(self.dice.below(skew)) } else { at.plus(self.dice.below(skew)) };
            self.counters.injected("entry dated falsely by the leader", 1);
        }
        // What is changed twice may be true again.
        if self.dice.permille(self.faults.leader_forges)
            && !self.adversary.has_forged(&command)
            && let Some(forged) = super::forgery::forge(&command, &self.people, &mut self.dice)
        {
            self.counters.injected("command forged by the leader", 1);
            self.adversary.note_forged(&forged);
            self.append(forged, at, None, None);
        }
        let mut stamp = self.draw_old_stamp();
        if let Some(refused) = stamp.take_if(|version| *version < LOG_ENTRY_VERSION_SERVED) {
            self.append(command.clone(), at, Some(refused), None);
        }
        self.append(command, at, stamp, reply.map(|reply| (leader, reply)));
    }

    /// A lying leader tries to select an old rule by the version of an entry.
    fn draw_old_stamp(&mut self) -> Option<u16> {
        if !self.dice.permille(self.faults.leader_forges) || self.log_version() < LOG_ENTRY_VERSION {
            return None;
        }
        self.counters.injected("entry stamped with an old version", 1);
        Some(self.dice.between(1, LOG_ENTRY_VERSION_SERVED.into()) as u16)
    }

    fn append(&mut self, command: Command, at: UnixMillis, stamp: Option<u16>, reply: Option<(Place, ReplyTo)>) {
        self.log.pending.push_back(Pending { command, at, stamp, reply, term: self.log.term });
        let delay = 2 + self.dice.below(2 * self.faults.delay_max);
        self.after(delay, Self::commit);
    }

    fn commit(&mut self) {
        let Some(pending) = self.log.pending.pop_front() else { return };
        if pending.term != self.log.term && self.dice.permille(500) {
            // A leader that was lost took it along; nobody can tell.
            return;
        }
        let inherited = pending.term != self.log.term;
        match self.followed(pending.at, inherited) {
            Followed::Appended => self.log.refused_since = None,
            // Only the one that led before has it.
            Followed::Refused if inherited => return,
            followed => {
                self.wait_for_followers(followed);
                self.log.pending.push_front(pending);
                self.after(COMMIT_RETRY_MILLIS, Self::commit);
                return;
            }
        }
        let Pending { command, at, stamp, reply, .. } = pending;
        let kind = command.kind();
        let is_too_old = stamp.is_some_and(|version| version < LOG_ENTRY_VERSION_SERVED);
        let void = if is_too_old { Some("its version is below 5") } else { self.why_void(&command, at) };
        let version = stamp.unwrap_or_else(|| self.log_version());
        let Ok(bytes) = (LogEntry { version, at, command: command.clone() }).encode() else { return };
        self.log.signatures.push(cost::signatures_in(&command));
        let verdict = self.commit_payload(Payload::Command(Arc::from(bytes)), kind, void);
        if let Some(EntryVerdict { index, outcome: Ok(_), .. }) = &verdict {
            self.learn(&command, *index);
            self.counters.ceremonies += u64::from(self.has_ended_ceremony(&command));
            self.fork_at(&command);
            self.count_rsa_refresh(&command);
            self.follow_generation(&command);
        }
        if let (Some(verdict), Some((leader, reply))) = (verdict, reply)
            && self.is_running(leader)
        {
            self.reply(leader, reply, Reply::Order(OrderReply::Verdict(verdict)));
        }
        // Consensus follows the plan as soon as there is one.
        if !self.log.plans.reached {
            self.log.signatures.push((0, 0));
            self.commit_payload(Payload::Membership, "membership", None);
            if self.log.leader.is_some_and(|leader| !self.voters().contains(&leader)) {
                self.depose();
            }
        }
    }

    /// Whether a command that took effect was the last of a ceremony that ended well.
    fn has_ended_ceremony(&self, command: &Command) -> bool {
        match command {
            Command::CeremonyConfirm(signed) => {
                let record = self.truth().ceremony(signed.body.ceremony).ok().flatten();
                record.is_none_or(|record| matches!(record.step, CeremonyStep::Done | CeremonyStep::Switch))
            }
            Command::ImportConfirmed(signed) => {
                let record = self.truth().import(signed.body.ceremony).ok().flatten();
                record.is_some_and(|record| record.step == ImportStep::Done)
            }
            other => matches!(other.kind(), "repair-confirmed" | "key-tested"),
        }
    }

    fn commit_payload(
        &mut self,
        payload: Payload,
        kind: &'static str,
        void: Option<&'static str>,
    ) -> Option<EntryVerdict> {
        let index = self.log.last() + 1;
        self.log.count_signatures(index);
        let mut overlay = Overlay::new(&self.log.truth);
        let (outcome, root) = apply_payload(&mut overlay, index, &payload).expect("a map in memory does not fail");
        let changes = overlay.into_changes();
        self.log.truth.write(&changes);
        if changes_cluster(&changes) {
            self.log.cluster = read_cluster(&self.log.truth);
            self.sites_ever.extend(self.log.cluster.node_ids());
        }
        if changes.contains_key(&[table::MEMBERSHIP_PLAN][..]) {
            self.log.plans = self.log.truth.membership_plans().expect("a log that was founded has a membership");
        }
        if changes.keys().any(|key| matches!(key.first(), Some(&(table::CREDENTIAL | table::OTHER_KEY)))) {
            self.keys = self.truth().key_records(None, usize::MAX).unwrap_or_default();
        }
        let bytes = if let Payload::Command(bytes) = &payload { bytes.to_vec() } else { Vec::new() };
        self.log.entries.push((self.now, payload));
        self.counters.entries += 1;
        let refusal = outcome.as_ref().and_then(|outcome| outcome.verdict.outcome.as_ref().err());
        let refused = refusal.map(Refusal::to_string);
        let command = LogEntry::decode(&bytes).ok().map(|entry| entry.command);
        let settles = command.as_ref().and_then(|command| settled(command, refusal));
        self.known.settled.extend(settles);
        let (bytes, command) = (Unshown(bytes), Unshown(command));
        self.tell(Fact::Committed { index, kind, void, refused, settles, root, bytes, command });
        outcome.map(|outcome| outcome.verdict)
    }

    /// Nodes that consensus counts.
    pub(super) const fn voters(&self) -> &BTreeSet<NodeId> {
        &self.log.plans.current.voters
    }

    /// The process that leads.
    pub(super) fn leader(&self) -> Option<Place> {
        self.reached.get(&self.log.leader?).copied()
    }

    /// Whether a node and its leader hear each other.
    pub(super) fn is_connected(&self, leader: Place, place: Place) -> bool {
        let (from, to) = (Party::Site(leader), Party::Site(place));
        place == leader || !(self.is_cut(from, to) || self.is_cut(to, from))
    }

    /// Voters that run.
    fn voters_up(&self) -> impl Iterator<Item = Place> {
        self.reached.values().copied().filter(|place| self.voters().contains(&place.node) && self.is_running(*place))
    }

    /// Whether more than half of the voters have an entry on their disks. Followers append none that is ahead of their
    /// clocks, nor, unless an earlier term left it, one that is older than clocks may differ.
    fn followed(&self, at: UnixMillis, inherited: bool) -> Followed {
        let Some(leader) = self.leader() else { return Followed::Away };
        let skew = self.log.cluster().policy.clock_skew_millis_max;
        let voters = self.voters();
        let mut reached = 0;
        let mut appended = 0;
        let can_append = |place: &Place| {
            let stall = self.sites[place].stall.as_ref().filter(|stall| stall.file == DurableFile::RaftLog);
            self.is_connected(leader, *place) && stall.is_none_or(|stall| stall.has_flushed(self.now))
        };
        for place in self.voters_up().filter(can_append) {
            let clock = self.clock_of(place);
            reached += 1;
            appended += usize::from(place == leader || (at <= clock && (inherited || clock <= at.plus(skew))));
        }
        match (reached * 2 > voters.len(), appended * 2 > voters.len()) {
            (_, true) => Followed::Appended,
            (true, false) => Followed::Refused,
            (false, false) => Followed::Away,
        }
    }

    /// A leader that has nothing but entries of other times than the others' is replaced.
    fn wait_for_followers(&mut self, followed: Followed) {
        let now = self.now;
        let since = (followed == Followed::Refused).then(|| *self.log.refused_since.get_or_insert(now));
        self.log.refused_since = since;
        if since.is_some_and(|since| now >= since + REFUSED_MILLIS_MAX) {
            self.log.refused_since = None;
            self.depose();
        }
    }

    pub(super) fn elect(&mut self) {
        // After a recovery, a new store takes part only once it has a snapshot.
        let has_log = |place: &Place| self.sites[place].disk.state.applied >= self.log.first;
        let up: Vec<NodeId> = self.voters_up().filter(has_log).map(|place| place.node).collect();
        let may_follow = |node: &NodeId| Some(*node) != self.log.leader && self.is_fit_to_lead(self.reached[node]);
        let others: Vec<NodeId> = up.iter().copied().filter(may_follow).collect();
        let candidates = if others.is_empty() { &up } else { &others };
        if up.len() * 2 > self.voters().len()
            && let Some(leader) = self.dice.pick(candidates)
        {
            self.log.leader = Some(*leader);
            self.log.term += 1;
        } else {
            self.after(500, Self::elect);
        }
    }

    /// The leader drops these commands on their way into the log.
    #[cfg(test)]
    pub(super) fn keep_back(&mut self, is_meant: impl Fn(&Command) -> bool) {
        self.log.pending.retain(|pending| !is_meant(&pending.command));
    }

    /// The leader is gone, or is to go.
    pub(super) fn depose(&mut self) {
        self.log.leader = None;
        let after = self.dice.within(ELECTION_MILLIS);
        self.after(after, Self::elect);
    }

    /// A node hears of what is committed, unless nothing gets through to it.
    pub(super) fn replicate(&mut self, place: Place) {
        let Some(site) = self.sites.get(&place) else { return };
        let lag = site.lag.min(self.faults.log_lag_max);
        let pause = REPLICATE_MILLIS + self.dice.below(REPLICATE_MILLIS);
        self.after(pause, move |world| world.replicate(place));
        let Some(leader) = self.leader() else { return };
        if !self.is_connected(leader, place) || !self.is_running(leader) || !self.is_member(place) {
            return;
        }
        let last = self.log.last_by(self.now.saturating_sub(lag));
        let is_late = lag > LAG_USUAL && last < self.log.last_by(self.now - LAG_USUAL.min(self.now));
        self.counters.injected("entries late at a site", u64::from(is_late));
        let known = self.process(place).map_or(last, |process| process.known);
        let has_news = known < last || self.log.uncommitted() > 0;
        let stall = self.sites.get_mut(&place).and_then(|site| site.stall_of(DurableFile::RaftLog));
        if stall.is_some_and(|stall| has_news && !stall.poll(self.now)) {
            return;
        }
        let is_purged = self.faults.log_kept > 0 && known + self.faults.log_kept < last;
        if (is_purged && place != leader) || known < self.log.first {
            let forged = self.dice.permille(self.faults.leader_forges);
            return self.send_snapshot(leader, place, forged);
        }
        // Whoever leads can send one to anybody.
        if place != leader && self.faults.leader_forges > 0 && self.dice.permille(FORGED_SNAPSHOTS) {
            self.send_snapshot(leader, place, true);
        }
        if self.faults.leader_forges > 0 && self.dice.permille(FORGED_SNAPSHOTS) {
            self.send_joint_forgery(place);
        }
        self.hear_of_log(place, last);
    }
}
