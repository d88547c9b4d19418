//! What the sites say about renewals: the revocations that the CA owes, the receipts for former and cancelled keys, and the handovers of cards.

use std::collections::BTreeMap;

use warifu_pages::text;
use warifu_protocol::audit_query::{AuditCall, AuditReply, Filter, Labels, Records, kind_of};
use warifu_protocol::credential_history::{DueQuery, DueRow, Duty, HISTORIES_MAX};
use warifu_protocol::renewal::NextKey;
use warifu_protocol::{AuditEvent, ClusterRecord, CredentialChange, OrderCommand, UnixMillis};
use warifu_report::facts::{Erasure, HandoverEvent, HandoverStep, Holder, OwedRevocation, Switch, WithdrawnMark};

use super::events::{RosterHistory, applied_once, from_orders};
use super::reader::{Reader, holder_of};
use super::scope::Members;
use super::state;
use crate::audit::entries::of_kinds;
use crate::audit::{AuditError, FoundEntry};

/// Returns the revocations of the desk's work list, which also has the earlier certificates of each key. Without that
/// list, the report has a gap.
pub(super) async fn owed_revocations(
    reader: &Reader<'_>,
    members: &Members<'_>,
    now: UnixMillis,
) -> Result<Option<Vec<OwedRevocation>>, AuditError> {
    let mut query = DueQuery { duty: Duty::Revocation, now, horizon: now, after: None, limit: HISTORIES_MAX };
    let mut owed = Vec::new();
    while let Ok(Some(AuditReply::Due(page))) = reader.auditor.agreed(&AuditCall::Due(query)).await {
        for DueRow { history, .. } in &page.rows {
            let hashes = Vec::from_iter(history.owed_revocations(now).map(|certificate| certificate.hash));
            for (hash, one) in hashes.into_iter().zip(OwedRevocation::all_of(history, now)) {
                if members.has_certificate(reader, history.keys.holder.credential, hash).await? {
                    owed.push(one);
                }
            }
        }
        if page.next.is_none() {
            return Ok(Some(owed));
        }
        query.after = page.next;
    }
    reader.note(
        None,
        text!(
            "失効が必要な証明書の一覧を読み取れなかった。",
            "the sites did not list the certificates to revoke; try again once they have built their indexes"
        ),
    );
    Ok(None)
}

pub(super) async fn handovers(reader: &Reader<'_>) -> Result<Vec<HandoverEvent>, AuditError> {
    let found = reader.in_period(&HandoverStep::ALL.map(HandoverStep::kind)).await?;
    let event = |found: &FoundEntry| {
        Some(HandoverEvent {
            at: found.entry.at,
            holder: holder_of(&found.labels),
            step: HandoverStep::ALL.into_iter().find(|step| step.kind() == kind_of(&found.entry.event))?,
            officers: found.labels.officers.clone(),
        })
    };
    Ok(applied_once(reader, &found).into_iter().filter_map(event).collect())
}

pub(super) async fn withdrawn_marks(
    reader: &Reader<'_>,
    members: &Members<'_>,
) -> Result<Vec<WithdrawnMark>, AuditError> {
    let found = reader.in_period(&["mark-withdrawn"]).await?;
    let applied = applied_once(reader, &found);
    let keys = from_orders(reader, &applied, |body| match body.command {
        OrderCommand::WithdrawMark { key, .. } => Some(key),
        _ => None,
    });
    let keys = keys.await?;
    let mark = |(found, key): (&FoundEntry, _)| {
        let Labels { credential, holder, officers, .. } = &found.labels;
        let is_own = credential.is_none_or(|credential| members.has_key(credential, key));
        is_own.then(|| WithdrawnMark { at: found.entry.at, holder: holder.clone(), officers: officers.clone() })
    };
    Ok(applied.into_iter().zip(keys).filter_map(mark).collect())
}

/// Returns those of the generated keys that were cancelled in the period, without receipts.
pub(super) async fn cancellations(reader: &Reader<'_>, cancelled: Vec<(Holder, NextKey)>) -> Vec<Switch> {
    let mut in_period = Vec::new();
    for (holder, next) in cancelled {
        let Some(credential) = holder.credential.filter(|_| next.since < reader.period.to) else { continue };
        let Some(history) = state::history(reader.auditor, credential).await else {
            reader.note(
                None,
                text!("取り消した鍵の履歴を読み取れなかった。", "the history of a cancelled key could not be read"),
            );
            continue;
        };
        // A long history may have dropped the end of the key. The time of its order then stands in.
        let end = history.iter().find(|event| event.change == CredentialChange::NextKeyEnded { key: next.handle });
        let at = end.map_or(next.since, |event| event.at);
        in_period.extend(Switch::of_cancelled(holder, &next, at).filter(|_| reader.period.contains(at)));
    }
    in_period
}

/// Sorts the switches, and adds the receipts for their former keys, also those from after the period.
pub(super) async fn attest(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    switches: &mut [Switch],
) -> Result<(), AuditError> {
    switches.sort_by_key(|switch| switch.at);
    let Some(first) = switches.first() else { return Ok(()) };
    let from = Some(first.at.minus(reader.auditor.revisions.largest_skew_millis()));
    let filter = Filter { from, ..of_kinds(&["key-destruction-receipt", "destruction-receipt"]) };
    let found = reader.look_up(&filter, Records::Omit, None).await?;
    add_erasures(switches, &found, |at| history.at(at));
    Ok(())
}

fn add_erasures<'c>(
    switches: &mut [Switch],
    found: &[FoundEntry],
    cluster_at: impl Fn(UnixMillis) -> &'c ClusterRecord,
) {
    let mut by_credential = BTreeMap::<_, Vec<_>>::new();
    for FoundEntry { log, position, entry, .. } in found {
        // The receipt for a credential covers all its keys.
        let (credential, only, at, proved) = match &entry.event {
            AuditEvent::KeyGoneGiven { gone } => (gone.credential, Some(gone.key), gone.at, gone.proves_destruction),
            AuditEvent::GoneGiven { gone } => (gone.credential, None, gone.at, gone.proves_destruction),
            _ => continue,
        };
        let erasure = Erasure { node: log.node, at, position: *position, proved };
        by_credential.entry(Some(credential)).or_default().push((only, erasure));
    }
    let present = cluster_at(UnixMillis(u64::MAX));
    for switch in switches {
        let then = cluster_at(switch.destroyed_at.unwrap_or(switch.at));
        switch.erasures_owed = then.node_ids().into_iter().filter(|node| present.node(*node).is_some()).collect();
        for (only, erasure) in by_credential.get(&switch.holder.credential).into_iter().flatten() {
            let is_first = switch.erasures.iter().all(|known| known.node != erasure.node);
            if is_first && only.is_none_or(|key| key == switch.handle) {
                switch.erasures.push(*erasure);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use warifu_protocol::{CredentialId, DestructionReceipt, KeyDestructionReceipt, StoreId};
    use warifu_report::facts::KeyOrigin;
    use warifu_testkit::{NOW, Officers};

    use super::*;
    use crate::audit::tests::logged;

    #[test]
    fn key_receipt_counts_only_for_its_key() {
        let cluster = ClusterRecord::founded(&Officers::default().found(|_| {}));
        let [credential, second] = [1, 2].map(|byte| CredentialId::new([byte; 16]));
        let mut switches = [credential, second].map(|handle| Switch {
            holder: Holder { credential: Some(credential), ..Holder::default() },
            at: NOW,
            handle,
            key: [0; 32].into(),
            suite: String::new(),
            origin: KeyOrigin::Generated,
            is_routine: true,
            destroyed_at: Some(NOW),
            erasures: Vec::new(),
            erasures_owed: BTreeSet::new(),
        });
        let store = StoreId::new([1; 16]);
        let whole = DestructionReceipt { credential, store, destroyed: vec![1], proves_destruction: true, at: NOW };
        let first = KeyDestructionReceipt {
            credential,
            key: credential,
            key_id: None,
            store,
            destroyed: vec![1],
            proves_destruction: true,
            at: NOW,
        };
        let mut found =
            Vec::from([1, 2, 3, 4, 4].map(|number| logged(number, AuditEvent::KeyGoneGiven { gone: first.clone() })));
        found.push(logged(5, AuditEvent::GoneGiven { gone: whole }));
        add_erasures(&mut switches, &found, |_| &cluster);
        assert_eq!(switches.map(|switch| (switch.erasures.len(), switch.is_attested())), [(5, true), (1, false)]);
    }
}
