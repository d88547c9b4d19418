//! The state after a recovery, which every site derives from the backup point and the plan alone.
//!
//! No number of the lost log recurs. The k-th recovery sets object versions to k·2³² and the epoch to k·2²⁴, so that
//! an order from before it fits no object.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use warifu_pki::{Crl, CrlNumber};
use warifu_protocol::clients::{ClientAction, ClientChange};
use warifu_protocol::stop_reason::CredentialStop;
use warifu_protocol::wire::{CredentialState, CrlPlace};
use warifu_protocol::{
    Command, CredentialId, Epoch, LogEntry, ObjectVersion, Order, OrderCommand, RosterChain, Sha256, StopCommand,
    StopId, UnixMillis, chain_hash,
};

use super::ceremony::{ending, refreshes_due, rsa};
use super::clients::ClientRecord;
use super::context::{ApplyAbort, Context, verdict_of};
use super::old_rules::{self, Stamp};
use super::{
    Changes, CredentialRecord, CrlRecord, FacilityRecord, KeyReads as _, MembershipPlan, MembershipPlans, NodeRecord,
    Overlay, Registry as _, SessionRecord, StateStore, StateStoreError, StoreNumbers, TerminalRecord, bindings,
    credentials, decode, encode, handover, history, key, lost_orders, nodes, orders, plan, reasons, set_back,
    state_root, switch, table,
};
use crate::recovery::{RecoveryPlan, Restrictions, recovered_node, store_of};

/// Records that are changed at once, which bounds memory.
const PAGE: usize = 1000;
/// The tables of work that was under way, and of the old stores.
const DROPPED: [u8; 22] = [
    table::ANSWERS_ACCEPTED,
    table::OPEN_SESSION,
    table::REPAIR,
    table::REPAIR_MESSAGE,
    table::CREDENTIAL_CEREMONY,
    table::RSA_REFRESH,
    table::RSA_REFRESH_FAILURES,
    table::CRL_UPLOAD,
    table::CRL_CHUNK,
    table::CRL_SET,
    table::CRL_SET_NAMED,
    table::INBOX,
    table::INBOX_PLACE,
    table::INBOX_OPEN,
    table::INBOX_COMPLETE,
    table::INBOX_EXPIRY,
    table::INBOX_USAGE,
    table::INBOX_OPEN_USAGE,
    table::CONSENT_GIVEN,
    table::CEREMONY_ORDER,
    table::NODE,
    table::BACKUPS,
];
/// A carried order is never forgotten, because an old journal may show it as held at every later recovery.
const FOR_EVER: UnixMillis = UnixMillis(u64::MAX);
/// The hash in the record of a CRL that must be loaded again. Its number is then taken once more.
pub(super) const CRL_TO_RELOAD: Sha256 = Sha256::new([0; 32]);

/// An order that a recovery has carried over, for the new audit logs. It has its journalled time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Carried {
    Applied {
        index: u64,
        entry: Box<LogEntry>,
    },
    /// An irreversible stop or a switch has only suspended its credential.
    Suspended {
        at: UnixMillis,
        stop: StopId,
        credential: CredentialId,
    },
}

/// Turns the registry of the plan's point into the recovered one. `chain` is [`RecoveryPlan::signed_chain`], and `write` applies
/// changes to the store.
///
/// # Errors
/// When the store fails, or is not that of the point. The store is then useless.
pub fn recover<S: StateStore>(
    store: &mut S,
    write: fn(&mut S, &Changes) -> Result<(), StateStoreError>,
    plan: &RecoveryPlan,
    chain: &RosterChain,
) -> Result<Vec<Carried>, StateStoreError> {
    let (before, cluster) = (store.cluster()?, chain.cluster());
    let applied = chain_hash(before.cluster, &store.roster_orders(0, usize::MAX)?);
    // t sites have offered this root, so a damaged or forged backup cannot become the new state.
    if state_root::root(store)? != plan.point.root || !chain.goes_through(applied) {
        return Err(StateStoreError { reason: "it is not the registry of the plan's backup point".to_owned() });
    }
    let now = if plan.sets_times_back() { plan.body.at } else { plan.body.at.max(store.time()?) };
    let stamp = Stamp::of_recovery(store, plan, cluster)?;
    let context = Context { index: plan.index(), now, stamp, cluster, verified: None };
    let mut steps = Steps { store, write };
    steps.run(|state| {
        if !plan.follows_version_4 {
            lost_orders::lose_unfinished(state)?;
        }
        ending::end_open(state, |_| true)?;
        rsa::generation::cluster_revised(state, &Context { cluster: &before, ..context }, cluster)
    })?;
    for table in DROPPED {
        steps.each(table, |state, key, _| {
            state.delete(key);
            Ok(())
        })?;
    }
    steps.run(|state| admit_stores(state, &context, plan, chain))?;
    steps.each(table::HANDOVERS, |state, key, _| handover::recovery::void_all(state, &context, decode(&key[1..])?))?;
    let carried = carry(&mut steps, &context, plan)?;
    steps.run(|state| Ok(lost_orders::lose_later(state, plan)?))?;
    if plan.sets_times_back() {
        steps.run(|state| Ok(lost_orders::recall_earlier(state, plan)?))?;
        set_back::all(&mut steps, &context)?;
    }

    let journalled = plan.agreed_orders();
    let (version, stores) = (ObjectVersion(u64::from(plan.number) << 32), StoreNumbers::of(cluster));
    let holdings = Vec::from_iter(plan.share_nodes().into_iter().filter_map(|node| stores.holding(node)));
    let move_to_new_stores = |record: &mut CredentialRecord| {
        record.previous = None;
        if record.needs_shares() {
            record.share_nodes.clone_from(&holdings);
            holdings.iter().for_each(|holding| record.epoch_made.give(holding.node));
        }
    };
    steps.each(table::CREDENTIAL, |state, key, value| {
        let (id, mut record): (CredentialId, CredentialRecord) = (decode(&key[1..])?, decode(value)?);
        if !plan.follows_version_4 {
            lost_orders::lose_pending(state, &journalled, id, &record)?;
        }
        bindings::end_pending(state, id, &mut record, |_| true);
        record.version = version;
        move_to_new_stores(&mut record);
        state.put(key, encode(&record));
        Ok(())
    })?;
    steps.edit(table::OTHER_KEY, move_to_new_stores)?;
    steps.edit(table::FACILITY, |record: &mut FacilityRecord| record.version = version)?;
    steps.edit(table::TERMINAL, |record: &mut TerminalRecord| record.version = version)?;
    steps.edit(table::CLIENT, |record: &mut ClientRecord| record.version = version)?;
    // The lost log may have closed any session, and the old stores had its spent request numbers.
    steps.edit(table::SESSION, |record: &mut SessionRecord| record.closed = true)?;
    steps.edit(table::INBOX_REVISION, |revision: &mut u64| *revision = context.index)?;
    steps.run(|state| Ok(rsa::generation::redraft(state, cluster, now)?))?;
    steps.run(|state| {
        plan.crl_numbers().for_each(|(place, number)| state.put(lost_crl_key(place), encode(&(number, now))));
        Ok(())
    })?;
    steps.each(table::CARD_ANSWER, |state, key, value| super::ocsp::answers::recover(state, now, key, value))?;
    steps.edit(table::CRL, |record: &mut CrlRecord| {
        // A desk sends a CRL again if its date differs from the active one's.
        record.this_update = record.this_update.minus(1);
        // The point's CRLs may lack later revocations, so they count as stale until they are loaded again.
        (record.hash, record.next_update) = (CRL_TO_RELOAD, record.next_update.min(plan.point_time));
    })?;
    Ok(carried)
}

/// Returns true if this credential, terminal, client or card was stopped, and a recovery has lost its record.
pub(super) fn has_tombstone<S: StateStore>(state: &S, record: u8, id: &[u8]) -> Result<bool, StateStoreError> {
    Ok(state.get(&key(table::TOMBSTONE, &[&[record], id]))?.is_some())
}

/// Returns true if the log that a recovery has lost had a newer CRL.
pub(super) fn had_newer_crl<S: StateStore>(state: &S, place: CrlPlace, crl: &Crl) -> Result<bool, StateStoreError> {
    let lost: Option<(CrlNumber, UnixMillis)> = super::reader::read(state, &lost_crl_key(place))?;
    Ok(lost.is_some_and(|(number, recovered)| crl.number() < number && crl.this_update() <= recovered))
}

fn lost_crl_key((issuer, series): CrlPlace) -> Vec<u8> {
    key(table::TOMBSTONE, &[&[table::CRL], issuer.as_ref(), series.as_ref()])
}

fn admit_stores<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    recovery: &RecoveryPlan,
    chain: &RosterChain,
) -> Result<(), ApplyAbort> {
    let cluster = context.cluster;
    for (order, revision) in chain.orders().iter().zip(1_u64..).skip(recovery.point.revision as usize) {
        state.put(key(table::ROSTER_ORDER, &[&revision.to_be_bytes()]), encode(order));
        let digest = order.body.digest();
        let consents = Vec::from_iter(chain.consents().iter().filter(|consent| consent.body.order == digest));
        if !consents.is_empty() {
            state.put(key(table::ROSTER_CONSENTS, &[&revision.to_be_bytes()]), encode(&(revision, consents)));
        }
    }
    if recovery.body.offers.iter().any(|offer| offer.body.journal.has_consent_rule) {
        state.put(vec![table::CONSENT_DEMAND], encode(&context.index));
    }
    for node in &cluster.nodes {
        let record = NodeRecord::admitted(store_of(&node.identity), cluster.store_number(node.id), context.index);
        nodes::write(state, node.id, &record);
        refreshes_due::store_replaced(state, context, node.id);
    }
    let nodes = plan::members(cluster, &BTreeMap::new(), recovery.digest);
    let current = MembershipPlan { number: context.index, voters: recovery.sites(), nodes };
    plan::write(state, &MembershipPlans { current, previous: None, reached: true });
    state.absorb(super::cluster_records(cluster));
    old_rules::recover(state, recovery)?;
    state.put(vec![table::TIME], encode(&context.now));
    state.put(vec![table::RECOVERED], encode(&context.now));
    state.put(vec![table::DEALING_EPOCH], encode(&Epoch(u32::from(recovery.number) << 24)));
    Ok(())
}

/// Carries the later orders over. Nodes read destroyed credentials and kept records by index, so each order gets its own,
/// just below the new log.
fn carry<S: StateStore>(
    steps: &mut Steps<'_, S>,
    context: &Context<'_>,
    plan: &RecoveryPlan,
) -> Result<Vec<Carried>, StateStoreError> {
    let Restrictions { certain, doubtful, failed_switches, .. } = &plan.restrictions;
    let changes = plan.later_changes().map(|(order, _)| order).filter(|order| recovered_node(order).is_none());
    let changes = Vec::from_iter(changes);
    let first = context.index - certain.len() as u64;
    let applied = |order: &Order, index| {
        let entry = context.stamp.carry(plan.time_of(order), Command::Order(order.clone()));
        Carried::Applied { index, entry: Box::new(entry) }
    };
    let mut carried = Vec::new();
    for (order, index) in changes.iter().copied().zip(first - changes.len() as u64..) {
        if !plan.follows_version_4 {
            steps.run(|state| {
                orders::remember(state, order.body.digest(), order.body.not_after);
                Ok(())
            })?;
        }
        carried.push(applied(order, index));
    }
    for (one, index) in certain.iter().zip(first..) {
        if steps.run(|state| restrict(state, &Context { index, ..*context }, plan, &one.order))? {
            carried.push(applied(&one.order, index));
        } else {
            // The plan cannot know the point's CRLs.
            carried.extend(steps.run(|state| give_up_switch(state, &Context { index, ..*context }, plan, &one.order))?);
        }
    }
    for (one, _) in failed_switches {
        carried.extend(steps.run(|state| give_up_switch(state, context, plan, &one.order))?);
    }
    for one in doubtful {
        carried.extend(steps.run(|state| suspend_instead(state, context, plan, &one.order))?);
    }
    Ok(carried)
}

/// Applies an order whose authority the plan has verified, whatever its object's version is. Returns false if the point
/// had it already, or if it does not hold.
fn restrict<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    plan: &RecoveryPlan,
    order: &Order,
) -> Result<bool, ApplyAbort> {
    let (body, digest) = (&order.body, order.body.digest());
    let is_known = state.order_applied(digest)? || (plan.follows_version_4 && orders::is_order_lost(state, digest)?);
    if is_known || (body.command.is_stopping() && super::is_stop_misnamed(&*state, order)?) {
        return Ok(false);
    }
    let mut trial = Overlay::new(&*state);
    let is_switch = matches!(body.command, OrderCommand::SwitchKey { .. });
    let outcome = if is_switch {
        switch::recovered(&mut trial, context, order)
    } else {
        orders::carry_out(&mut trial, context, order)
    };
    match outcome {
        Ok(_) => {
            reasons::recover_mark(&mut trial, body, context.now)?;
            let at = if plan.follows_version_4 { context.now } else { plan.time_of(order) };
            let command = Command::Order(order.clone());
            history::note(&*state, &mut trial, (context.index, at, context.stamp), Some(&command))?;
            let changes = trial.into_changes();
            state.absorb(changes);
        }
        Err(ApplyAbort::Refused(_)) if is_switch => return Ok(false),
        Err(ApplyAbort::Refused(_)) if matches!(body.command, OrderCommand::Retention(_)) => {
            let record = if plan.follows_version_4 { orders::remember } else { orders::lose };
            record(state, digest, FOR_EVER);
            return Ok(false);
        }
        // The object may have come after the point. The restriction must hold when the desk creates it again.
        Err(ApplyAbort::Refused(_)) => {
            restrict_in_advance(state, context.now, &body.command)?;
            reasons::recover_mark(state, body, context.now)?;
        }
        Err(error) => return Err(error),
    }
    orders::remember(state, digest, FOR_EVER);
    Ok(true)
}

/// Loses a switch that has not taken effect, and keeps the former key from signing. Other orders are left alone.
fn give_up_switch<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    plan: &RecoveryPlan,
    order: &Order,
) -> Result<Option<Carried>, ApplyAbort> {
    let OrderCommand::SwitchKey { credential, key, .. } = order.body.command else { return Ok(None) };
    let digest = order.body.digest();
    if state.order_applied(digest)? {
        return Ok(None);
    }
    orders::lose(state, digest, order.body.not_after);
    if state.key_in_use(credential)? == key {
        return Ok(None);
    }
    suspend_instead(state, context, plan, order)
}

/// Suspends the credential of a doubtful order, if it has one.
fn suspend_instead<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    plan: &RecoveryPlan,
    order: &Order,
) -> Result<Option<Carried>, ApplyAbort> {
    let Some(credential) = order.body.command.credential() else { return Ok(None) };
    let at = plan.time_of(order);
    let mut trial = Overlay::new(&*state);
    // A mark can be withdrawn, so it needs no more evidence than a suspension does.
    reasons::recover_mark(&mut trial, &order.body, context.now)?;
    match credentials::suspend(&mut trial, credential) {
        Ok(_) | Err(ApplyAbort::Refused(_)) if plan.follows_version_4 => {}
        Ok(_) => {
            let command = Command::Order(order.clone());
            history::note(&*state, &mut trial, (context.index, at, context.stamp), Some(&command))?;
        }
        Err(ApplyAbort::Refused(_)) => {
            restrict_in_advance(&mut trial, context.now, &OrderCommand::Suspend { credential })?
        }
        Err(error) => return Err(error),
    }
    let changes = trial.into_changes();
    let has_effect = !changes.is_empty();
    state.absorb(changes);
    Ok(has_effect.then(|| Carried::Suspended { at, stop: StopCommand::Order(order.clone()).id(), credential }))
}

/// Keeps a restriction whose object came after the point, for the day on which the desk repeats the lost orders.
fn restrict_in_advance<S: StateStore>(
    state: &mut Overlay<'_, S>,
    now: UnixMillis,
    command: &OrderCommand,
) -> Result<(), StateStoreError> {
    if let OrderCommand::RetireTerminal { terminal } = command {
        state.put(key(table::TOMBSTONE, &[&[table::TERMINAL], terminal.as_ref()]), Vec::new());
    }
    if let OrderCommand::ChangeClient(ClientChange { client, action: ClientAction::Remove { .. } }) = command {
        state.put(key(table::TOMBSTONE, &[&[table::CLIENT], client.as_str().as_bytes()]), Vec::new());
    }
    if let OrderCommand::EndFacility { facility } = command {
        let id = facility.as_str().as_bytes();
        state.put(key(table::FACILITY, &[id]), encode(&FacilityRecord { version: ObjectVersion(0) }));
        state.put(key(table::FACILITY_ENDED, &[id]), encode(&now));
    }
    if let OrderCommand::SuspendBinding { card, .. } | OrderCommand::UnbindAuthenticator { card, .. } = command {
        state.put(key(table::TOMBSTONE, &[&[table::SERIAL], card.as_ref()]), Vec::new());
    }
    if let OrderCommand::CancelNextKey { key: handle, .. } = command {
        state.put(key(table::TOMBSTONE, &[&[table::CREDENTIAL], handle.as_ref()]), Vec::new());
        return Ok(());
    }
    let Some(id) = command.credential() else { return Ok(()) };
    match state.credential(id)? {
        None => state.put(key(table::TOMBSTONE, &[&[table::CREDENTIAL], id.as_ref()]), Vec::new()),
        Some(record)
            if matches!(record.state, CredentialState::Generating | CredentialState::Generated)
                && command.is_stop(CredentialStop::Suspend) =>
        {
            credentials::write_changed(state, id, CredentialRecord { suspended_by_order: true, ..record });
        }
        Some(_) => {}
    }
    Ok(())
}

/// Changes a store in steps, each with its state root.
pub(super) struct Steps<'a, S> {
    store: &'a mut S,
    write: fn(&mut S, &Changes) -> Result<(), StateStoreError>,
}

impl<S: StateStore> Steps<'_, S> {
    pub(super) fn run<T>(
        &mut self,
        step: impl FnOnce(&mut Overlay<'_, S>) -> Result<T, ApplyAbort>,
    ) -> Result<T, StateStoreError> {
        let mut state = Overlay::new(&*self.store);
        let result =
            verdict_of(step(&mut state))?.map_err(|refusal| StateStoreError { reason: refusal.to_string() })?;
        let changes = state.changes().clone();
        state_root::update(&mut state, &changes)?;
        let changes = state.into_changes();
        (self.write)(self.store, &changes)?;
        Ok(result)
    }

    pub(super) fn each(
        &mut self,
        table: u8,
        step: impl Fn(&mut Overlay<'_, S>, Vec<u8>, &[u8]) -> Result<(), ApplyAbort>,
    ) -> Result<(), StateStoreError> {
        let mut from = vec![table];
        while let page @ [.., (last, _)] = self.store.scan(&from, &[table + 1], PAGE)?.as_slice() {
            from = [last.as_slice(), &[0]].concat();
            self.run(|state| page.iter().try_for_each(|(key, value)| step(state, key.clone(), value)))?;
        }
        Ok(())
    }

    pub(super) fn edit<T: Serialize + DeserializeOwned>(
        &mut self,
        table: u8,
        edit: impl Fn(&mut T),
    ) -> Result<(), StateStoreError> {
        self.each(table, |state, key, value| {
            let mut record = decode(value)?;
            edit(&mut record);
            state.put(key, encode(&record));
            Ok(())
        })
    }
}
