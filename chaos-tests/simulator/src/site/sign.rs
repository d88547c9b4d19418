//! Signature shares: the daemon's own batch, between this disk and this network.

use warifu_core::ceremony::OpenShare as _;
use warifu_core::registry::Registry as _;
use warifu_core::site::{AuditWrite, ShareBatch};
use warifu_protocol::limits::{COMMITMENTS_PER_REPLY_MAX, SIGN_BATCH_MAX};
use warifu_protocol::wire::{FreshCommitments, SignAnswer, SignItem, SignReply, SignWork};
use warifu_protocol::{AuditEvent, Name, Refusal, UnixMillis};

use crate::byzantine;
use crate::cost::{self, Of};
use crate::disk::{Disk, LocalOutcome, LocalWrite};
use crate::event::{Place, Reply, ReplyTo};
use crate::fact::{Checked, Contribution, Fact, ShareGiven, judged};
use crate::knowledge::{is_retired, state_of};
use crate::world::World;

/// A batch that waits for its audit entries.
struct SignWait {
    batch: ShareBatch,
    items: Vec<SignItem>,
    /// What the state said of each when it was checked.
    checked: Vec<Checked>,
    coordinator: Name,
    from: ReplyTo,
    refill: u16,
}

impl World {
    pub(super) fn give_commitments(&mut self, place: Place, from: ReplyTo, coordinator: &Name, count: u16) {
        let commitments = self.fresh_commitments(place, coordinator, count);
        self.reply(place, from, Reply::Sign(SignReply { answers: Vec::new(), commitments }));
    }

    fn fresh_commitments(&mut self, place: Place, coordinator: &Name, count: u16) -> Vec<FreshCommitments> {
        let boot_now = self.boot_clock();
        let Some(site) = self.sites.get_mut(&place) else { return Vec::new() };
        let mischief = site.mischief;
        let Some(process) = site.process.as_mut() else { return Vec::new() };
        let count = usize::from(count).min(COMMITMENTS_PER_REPLY_MAX);
        if count == 0 || !process.gate.is_open() {
            return Vec::new();
        }
        let (pools, rng) = (process.pools.get_mut(), &mut process.dice.0);
        let mut fresh = cost::of(Of::Threshold, || pools.make(boot_now, coordinator, count, rng));
        byzantine::commitments(mischief, &mut fresh, &mut process.dice, &mut self.counters);
        let nonces = fresh.iter().map(|one| one.nonce).collect();
        let boot = process.gate.boot();
        self.tell(Fact::NoncesOffered { site: place.node, boot, coordinator: coordinator.clone(), nonces });
        fresh
    }

    pub(super) fn sign_batch(
        &mut self,
        place: Place,
        from: ReplyTo,
        coordinator: Name,
        items: Vec<SignItem>,
        refill: u16,
    ) {
        let (now, boot_now) = (self.clock_of(place), self.boot_clock());
        if items.len() > SIGN_BATCH_MAX {
            let refusal = Refusal::TooLarge { what: "items in a batch".to_owned(), limit: SIGN_BATCH_MAX as u64 };
            let answers = vec![SignAnswer::Refused(refusal); SIGN_BATCH_MAX];
            return self.reply(place, from, Reply::Sign(SignReply { answers, commitments: Vec::new() }));
        }
        let Some(site) = self.sites.get(&place) else { return };
        let Some(process) = &site.process else { return };
        let giver = process.share_giver(place.node);
        let view = || Ok(&site.disk.state.registry);
        cost::count(items.len() as u64, 0);
        let (batch, writes) = giver.prepare(view, &coordinator, items.clone(), now, boot_now);
        let items: Vec<SignItem> = items.into_iter().map(judged).collect();
        let checked = items.iter().map(|item| look(&site.disk, item, now)).collect();
        // What passed every check but that of its numbers had the commitments of its signers read: two points each.
        let is_share = |write: &&AuditWrite| {
            matches!(write.entry.event, AuditEvent::DocumentShare { .. } | AuditEvent::CsrShare { .. })
        };
        cost::count_points((writes.iter().filter(is_share).count() * 2 * usize::from(self.plan.threshold)) as u64);
        let wait = SignWait { batch, items, checked, coordinator, from, refill };
        let then = move |world: &mut Self, outcome| world.sign_recorded(place, wait, outcome);
        self.write_local_then(place, LocalWrite::Audit(writes), then);
    }

    /// The audit entries are on the disk, or cannot be written.
    fn sign_recorded(&mut self, place: Place, wait: SignWait, outcome: Option<LocalOutcome>) {
        let SignWait { batch, items, checked, coordinator, from, refill } = wait;
        let boot_now = self.boot_clock();
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = &site.process else { return };
        let giver = process.share_giver(place.node);
        let local = &site.disk.local;
        let share = |credential, epoch| {
            let share = local.open_record(credential, epoch).and_then(|record| record.open().ok());
            share.ok_or(SignAnswer::Refused(Refusal::ShareMissing))
        };
        let spends = outcome.map(|outcome| outcome.spends);
        let mut answers = cost::of(Of::Threshold, || giver.answer(batch, spends, || boot_now, || [0; 32], share));
        byzantine::answers(site.mischief, &mut answers, &mut site.dice, &mut self.counters);
        if byzantine::falls_silent(site.mischief, &answers, &mut site.dice, &mut self.counters) {
            return;
        }
        for ((item, checked), answer) in items.into_iter().zip(checked).zip(&answers) {
            if let Some(share) = Contribution::read(answer) {
                self.share_leaves(place, &coordinator, item, share, checked);
            }
        }
        let commitments = self.fresh_commitments(place, &coordinator, refill);
        if !self.dies_here(place) {
            self.reply(place, from, Reply::Sign(SignReply { answers, commitments }));
        }
    }

    fn share_leaves(
        &mut self,
        place: Place,
        coordinator: &Name,
        item: SignItem,
        share: Contribution,
        checked: Checked,
    ) {
        self.counters.shares += 1;
        let clock = self.clock_of(place);
        let Some(site) = self.sites.get(&place) else { return };
        let Some(process) = &site.process else { return };
        let Checked { applied, session_closed, credential_state, .. } = look(&site.disk, &item, clock);
        let given = ShareGiven {
            site: place.node,
            store: site.disk.local.starts.store,
            boot: process.gate.boot(),
            coordinator: coordinator.clone(),
            item,
            share,
            applied,
            session_closed,
            credential_state,
            checked,
        };
        self.tell(Fact::ShareGiven(Box::new(given)));
    }
}

/// What a node's state says of an item.
fn look(disk: &Disk, item: &SignItem, clock: UnixMillis) -> Checked {
    let state = &disk.state.registry;
    let session = match &item.work {
        SignWork::Document { request, .. } => state.session(request.request.session).ok().flatten(),
        _ => None,
    };
    let credential = match &item.work {
        SignWork::Document { .. } => session.as_ref().map(|session| session.statement.credential),
        other => other.credential(),
    };
    Checked {
        clock,
        applied: disk.state.applied,
        terminal_retired: session.as_ref().is_some_and(|session| is_retired(state, session.statement.terminal)),
        session_closed: session.map(|session| session.closed),
        credential_state: credential.and_then(|credential| state_of(state, credential)),
    }
}
