//! The record of backup points. A cluster has none until a site opens the first.

use warifu_protocol::backup::{
    BackupFault, BackupPoint, BackupStep, Backups, POINT_PATIENCE_MILLIS, Placement, SiteCheck, SiteChecks,
};
use warifu_protocol::facts::ConversionStage;
use warifu_protocol::recovery_status::RecoveryStatus;
use warifu_protocol::wire::Applied;
use warifu_protocol::{ClusterRecord, NodeId, NodeSigned, Refusal};

use super::context::{ApplyAbort, Context};
use super::nodes::check_signature;
use super::{Overlay, Registry as _, StateStore, StateStoreError, encode, read, table};

/// Returns the record.
pub fn backups<S: StateStore>(state: &S) -> Result<Backups, StateStoreError> {
    Ok(read(state, &[table::BACKUPS])?.unwrap_or_default())
}

/// The key of the sites' checks.
const CHECKS: [u8; 2] = [table::BACKUPS, 2];

/// Returns each site's last check.
pub fn site_checks<S: StateStore>(state: &S) -> Result<SiteChecks, StateStoreError> {
    Ok(read(state, &CHECKS)?.unwrap_or_default())
}

/// Returns whether the cluster could be recovered now.
pub fn recovery_status<S: StateStore>(state: &S, cluster: &ClusterRecord) -> Result<RecoveryStatus, StateStoreError> {
    Ok(RecoveryStatus::of(&backups(state)?, &site_checks(state)?, cluster))
}

/// Returns the index of the complete point, if enough sites count by the rules of a strict or a legacy cluster.
pub(crate) fn recoverable_point<S: StateStore>(
    state: &S,
    cluster: &ClusterRecord,
    is_strict: bool,
) -> Result<Option<u64>, StateStoreError> {
    let record = backups(state)?;
    let status = RecoveryStatus::under_rules(&record, &site_checks(state)?, cluster, is_strict);
    Ok(status.recoverable_from.and(record.complete).map(|point| point.index))
}

/// Returns true if too few sites count for a recovery once those with a KEK in a TPM have lost their machines.
pub(crate) fn needs_machines<S: StateStore>(state: &S, cluster: &ClusterRecord) -> Result<bool, StateStoreError> {
    let (mut counted, checks) = (recovery_status(state, cluster)?.counted, site_checks(state)?);
    counted.retain(|node| checks.get(node).is_none_or(|(_, check)| check.placement != Placement::NeedsMachine));
    Ok(counted.len() < cluster.backup_quorum())
}

/// Returns true if the sites mean to be recoverable: one keeps a journal, or a point has been complete.
pub(crate) fn expects_backups<S: StateStore>(state: &S) -> Result<bool, StateStoreError> {
    let has_journal = site_checks(state)?.values().any(|(_, check)| check.fault != Some(BackupFault::NoJournal));
    Ok(has_journal || backups(state)?.complete.is_some())
}

/// Returns true if changes of keys wait for backup points. A recovery drops the record of points, but shows that they are made.
pub(crate) fn makes_points<S: StateStore>(state: &S) -> Result<bool, StateStoreError> {
    Ok(expects_backups(state)? || state.get(&[table::RECOVERED])?.is_some())
}

/// Returns true if a recovery would have the entry at `index`, or if the cluster makes no backup points.
pub fn is_backed_up<S: StateStore>(state: &S, index: u64) -> Result<bool, StateStoreError> {
    let cluster = state.cluster()?;
    let point = recoverable_point(state, &cluster, cluster.is_strict())?;
    Ok(point.is_some_and(|point| index < point) || !makes_points(state)?)
}

/// The key of the conversion's log index. A recovery drops it with the points, and every later point has the conversion.
const CONVERTED_AT: [u8; 2] = [table::BACKUPS, 1];

pub(super) fn note_conversion<S: StateStore>(state: &mut Overlay<'_, S>, index: u64) {
    state.put(CONVERTED_AT.to_vec(), encode(&index));
}

/// Returns how far the cluster is converted. A site journals its roster before it reports a point as stored, so the sites
/// of a later point have journalled the conversion too.
pub fn conversion_stage<S: StateStore>(state: &S, cluster: &ClusterRecord) -> Result<ConversionStage, StateStoreError> {
    // A conversion cannot be undone, so the point must still count after it.
    let point = recoverable_point(state, cluster, true)?;
    let converted_at: Option<u64> = read(state, &CONVERTED_AT)?;
    Ok(if cluster.is_converted() && point <= converted_at {
        ConversionStage::Applied
    } else if cluster.is_strict() {
        ConversionStage::Done
    } else if point.is_none() {
        ConversionStage::NeedsBackup
    } else {
        ConversionStage::Possible
    })
}

/// Applies a step. One that changes nothing is refused as a replay, which keeps it out of the log.
pub(super) fn apply<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    signed: &NodeSigned<BackupStep>,
) -> Result<Applied, ApplyAbort> {
    check_signature(context, signed)?;
    if let BackupStep::Checked { after, check } = signed.body {
        return note_check(state, context, signed.node, after, check);
    }
    let (node, now) = (signed.node, context.now);
    let mut completed = None;
    let is_changed = change(state, |record| match signed.body {
        BackupStep::Open { after } => {
            let has_turn = record.opened.get(&node).is_none_or(|at| at.plus(POINT_PATIENCE_MILLIS) <= now);
            if has_turn && after == record.latest().map_or(0, |point| point.index) {
                record.open = Some(BackupPoint { index: context.index, at: now, ..BackupPoint::default() });
                record.has_changes = false;
                record.opened.insert(node, now);
            }
        }
        BackupStep::Stored { point } => {
            if let Some(point) = points(record).find(|one| one.index == point && !one.lost.contains(&node)) {
                point.stored.insert(node);
            }
            if let Some(point) = record.open.take_if(|point| point.stored.len() >= context.cluster.backup_quorum()) {
                completed = Some(point.clone());
                (record.complete, record.completed_at) = (Some(point), now);
                record.opened.clear();
            }
        }
        BackupStep::Lost { point } => points(record).filter(|one| one.index == point).for_each(|one| lose(one, node)),
        BackupStep::Checked { .. } => {}
        BackupStep::Drilled { at } => {
            if at <= now.plus(context.cluster.policy.clock_skew_millis_max) && record.drills.get(&node) < Some(&at) {
                record.drills.insert(node, at);
            }
        }
    })?;
    if let Some(point) = completed {
        super::daily_points::mark(state, &point)?;
        super::switch::retire_former_keys(state, context.index, now)?;
    }
    if is_changed { Ok(Applied::Done) } else { Err(Refusal::OrderReplayed.into()) }
}

fn note_check<S: StateStore>(
    state: &mut Overlay<'_, S>,
    context: &Context<'_>,
    node: NodeId,
    after: u64,
    check: SiteCheck,
) -> Result<Applied, ApplyAbort> {
    let mut checks = site_checks(state)?;
    let (index, last) = checks.insert(node, (context.index, check)).unzip();
    if after != index.unwrap_or(0) || last == Some(check) {
        return Err(Refusal::OrderReplayed.into());
    }
    state.put(CHECKS.to_vec(), encode(&checks));
    Ok(Applied::Done)
}

/// Notes whether a command has changed something that a recovery from the latest point would lose.
pub(super) fn note_changes<S: StateStore>(state: &mut Overlay<'_, S>) -> Result<(), StateStoreError> {
    let tables = [table::CREDENTIAL, table::OTHER_KEY, table::FACILITY, table::TERMINAL, table::CLUSTER];
    let matters = |key: &Vec<u8>| key.first().is_some_and(|first| tables.contains(first));
    if state.changes().keys().any(matters) {
        change(state, |record| record.has_changes = record.latest().is_some())?;
    }
    Ok(())
}

/// Stops counting the copies of a store that is retired, because its journal ends.
pub(super) fn leave<S: StateStore>(state: &mut Overlay<'_, S>, gone: NodeId) -> Result<(), StateStoreError> {
    let mut checks = site_checks(state)?;
    if checks.remove(&gone).is_some() {
        state.put(CHECKS.to_vec(), encode(&checks));
    }
    let forget = |record: &mut Backups| {
        points(record).for_each(|point| lose(point, gone));
        record.opened.remove(&gone);
        record.drills.remove(&gone);
    };
    change(state, forget).map(drop)
}

/// Writes the record only if it changes, so that a log of an earlier version never gets one.
fn change<S: StateStore>(state: &mut Overlay<'_, S>, edit: impl FnOnce(&mut Backups)) -> Result<bool, StateStoreError> {
    let before = backups(state)?;
    let mut record = before.clone();
    edit(&mut record);
    if record != before {
        state.put(vec![table::BACKUPS], encode(&record));
    }
    Ok(record != before)
}

fn points(record: &mut Backups) -> impl Iterator<Item = &mut BackupPoint> {
    record.open.iter_mut().chain(&mut record.complete)
}

fn lose(point: &mut BackupPoint, node: NodeId) {
    point.stored.remove(&node);
    point.lost.insert(node);
}
