//! What outlives a site's machine, its journals and backup points, and the steps of a recovery that read them.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use warifu_core::identity::NodeIdentity;
use warifu_core::recovery::{
    JournalEntry, JournalLine, Journals, OfferedPoint, PlanBody, PlanFile, PointSummary, RecoveryOffer, RecoveryPlan,
};
use warifu_core::recovery_reads::{CrlNumbers, ready_keys};
use warifu_core::registry::{self, Changes, MemoryStore, Registry as _};
use warifu_core::signer::ShareRecord;
use warifu_core::site::{HoldEnd, HoldRecord};
use warifu_protocol::{
    Genesis, NodeEntry, NodeSigned, OfficerRole, Order, RosterChain, Sha256, StopCommand, StopId, UnixMillis,
};
use warifu_testkit::Officers;

/// The security officers who approve a plan.
const APPROVALS: usize = 2;

#[derive(Clone, Default)]
pub(crate) struct Volume {
    /// The journals of earlier stores, and of applied plans.
    closed: Vec<Vec<JournalLine>>,
    lines: Vec<JournalLine>,
    written: Written,
    pub(crate) points: BTreeMap<u64, Arc<Point>>,
}

/// What the present store has journalled.
#[derive(Clone, Default)]
struct Written {
    index: u64,
    revision: u64,
    has_consent_rule: bool,
    crls: Vec<JournalEntry>,
    /// For each held stop, whether its end is journalled too.
    holds: BTreeMap<StopId, bool>,
}

pub(crate) struct Point {
    summary: PointSummary,
    pub(crate) registry: MemoryStore,
    pub(crate) shares: Vec<ShareRecord>,
}

impl Volume {
    pub(crate) fn new(now: UnixMillis) -> Self {
        let mut volume = Self::default();
        volume.skip_to(0, now);
        volume
    }

    /// Begins the journal of a new store, whose state is at this index.
    pub(crate) fn begin(&mut self, index: u64, now: UnixMillis) {
        self.closed.push(std::mem::take(&mut self.lines));
        self.written = Written::default();
        self.skip_to(index, now);
        if let Some(entry) = JournalEntry::of_recovered_store(index) {
            self.append(entry, now);
        }
    }

    /// Notes a gap, as a snapshot leaves it.
    pub(crate) fn skip_to(&mut self, index: u64, now: UnixMillis) {
        self.written.index = index;
        self.append(JournalEntry::Begin, now);
    }

    /// Journals a plan, and begins the journal of the store that it founds.
    pub(crate) fn apply(&mut self, plan: &RecoveryPlan, chain: &RosterChain) {
        self.closed.push(plan.journal_lines(chain));
        self.begin(plan.index(), plan.body.at);
    }

    fn append(&mut self, entry: JournalEntry, at: UnixMillis) {
        self.lines.push(JournalLine { number: self.length() + 1, at, entry });
    }

    pub(crate) const fn length(&self) -> u64 {
        self.lines.len() as u64
    }

    pub(crate) const fn revision(&self) -> u64 {
        self.written.revision
    }

    /// Journals the log up to `applied`. `orders` has those that took effect, by index.
    pub(crate) fn follow(
        &mut self,
        state: &MemoryStore,
        applied: u64,
        orders: &BTreeMap<u64, Order>,
        now: UnixMillis,
    ) -> Result<()> {
        if applied <= self.written.index {
            return Ok(());
        }
        for (index, order) in orders.range(self.written.index + 1..=applied) {
            if JournalEntry::records(&order.body.command) {
                self.append(JournalEntry::of_order(state, order.clone(), Some(*index))?, now);
            }
        }
        self.written.index = applied;
        let crls = CrlNumbers::default().update(state)?;
        if crls != self.written.crls {
            crls.iter().for_each(|entry| self.append(entry.clone(), now));
            self.written.crls = crls;
        }
        self.follow_roster(state, now)
    }

    fn follow_roster(&mut self, state: &MemoryStore, now: UnixMillis) -> Result<()> {
        for order in state.roster_orders(self.written.revision, usize::MAX)? {
            let digest = order.body.digest();
            let mut consents = registry::applied_consents(state)?;
            consents.retain(|consent| consent.body.order == digest);
            self.written.revision += 1;
            self.append(JournalEntry::Roster { revision: self.written.revision, order, consents }, now);
        }
        if !self.written.has_consent_rule && registry::consent_rule(state)?.holds {
            self.written.has_consent_rule = true;
            self.append(JournalEntry::ConsentRule, now);
        }
        Ok(())
    }

    /// Journals the stops that have begun or ended.
    pub(crate) fn follow_holds(
        &mut self,
        state: &MemoryStore,
        holds: &BTreeMap<StopId, HoldRecord>,
        now: UnixMillis,
    ) -> Result<()> {
        for (stop, record) in holds {
            let StopCommand::Order(order) = &record.stop else { continue };
            let had_ended = self.written.holds.insert(*stop, record.ended.is_some());
            if had_ended.is_none() && JournalEntry::records(&order.body.command) {
                self.append(JournalEntry::of_order(state, order.clone(), None)?, now);
            }
            if let Some(end) = record.ended.filter(|_| had_ended != Some(true)) {
                let applied = end.index().filter(|_| matches!(end, HoldEnd::Logged(_)));
                self.append(JournalEntry::HoldEnded { stop: *stop, applied }, now);
            }
        }
        Ok(())
    }

    /// Stores the point that the state has just opened.
    pub(crate) fn store_point(&mut self, state: &MemoryStore, shares: Vec<ShareRecord>, now: UnixMillis) -> Result<()> {
        let summary = PointSummary::of(state)?;
        self.append(JournalEntry::Covers { point: summary.index, line: self.length() }, now);
        self.points.insert(summary.index, Arc::new(Point { summary, registry: state.clone(), shares }));
        Ok(())
    }

    /// Returns the orders in the present store's journal that a recovery from this point loses.
    pub(crate) fn grants_after(&self, point: u64) -> impl Iterator<Item = Sha256> {
        self.lines.iter().filter_map(move |line| match &line.entry {
            JournalEntry::Other(order) if order.index > point => Some(order.digest),
            _ => None,
        })
    }

    pub(crate) fn offer(&self, genesis: &Genesis, successor: NodeEntry, now: UnixMillis) -> RecoveryOffer {
        let mut journals = Journals::default();
        for file in self.closed.iter().chain([&self.lines]) {
            journals.read(file.iter().cloned().map(Some));
        }
        let points = Vec::from_iter(self.points.iter().map(|(index, point)| OfferedPoint {
            point: point.summary.clone(),
            shares: point.summary.keys,
            is_journalled: journals.covers(*index),
        }));
        let mut journal = journals.into_extract();
        for (index, point) in &self.points {
            journal.add_next_keys(ready_keys(&point.registry).unwrap_or_default(), *index);
        }
        RecoveryOffer { cluster: genesis.cluster(), made_at: now, successor: Some(successor), points, journal }
    }

    /// Derives the recovered state from this site's copy of the point.
    pub(crate) fn recover(&self, plan: &RecoveryPlan, chain: &RosterChain) -> Result<MemoryStore> {
        let mut state = self.points.get(&plan.point.index).context("the site lacks the point")?.registry.clone();
        let write = |state: &mut MemoryStore, changes: &Changes| {
            state.write(changes);
            Ok(())
        };
        registry::recover(&mut state, write, plan, chain)?;
        Ok(state)
    }
}

pub(crate) fn plan_body(offers: Vec<NodeSigned<RecoveryOffer>>, added: Vec<Order>, at: UnixMillis) -> PlanBody {
    // The officers accept whatever time a wrong clock has left in an offer.
    let accepts_future_time = offers.iter().map(|offer| offer.node).collect();
    PlanBody { added, accepts_future_time, ..PlanBody::new(at, offers) }
}

/// Has the security officers approve a plan, and each site check it and consent, with its old and its new identity.
pub(crate) fn finish(
    plan: &RecoveryPlan,
    officers: &Officers,
    sites: &[(NodeIdentity, NodeIdentity)],
) -> Result<PlanFile> {
    let mut approvals = vec![Vec::new(); APPROVALS];
    for order in plan.replacements() {
        let signed = officers.approvals(order, OfficerRole::SecurityOfficer, APPROVALS);
        approvals.iter_mut().zip(signed).for_each(|(of_one, approval)| of_one.push(approval));
    }
    let mut file = PlanFile { plan: plan.body.clone(), approvals, consents: Vec::new() };
    for (old, new) in sites {
        plan.check_journal(old.node(), &plan.offer(old.node())?.journal)?;
        let consents = plan.consent(&file, old, new);
        file.consents.extend(consents);
    }
    Ok(file)
}
