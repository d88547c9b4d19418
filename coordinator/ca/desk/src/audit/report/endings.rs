//! The revocations and destructions of a period.

use std::collections::BTreeMap;

use warifu_pages::text;
use warifu_protocol::audit_query::{AuditCall, AuditReply, CREDENTIALS_ASKED_MAX, Filter, KIND_SIGNATURE, Records};
use warifu_protocol::limits::ORDER_MILLIS_MAX;
use warifu_protocol::{AuditEvent, CredentialId, StopObject, UnixMillis};
use warifu_report::facts::{Ending, EndingKind, Holder, OwedRevocation, REVOCATION_MILLIS_MAX};

use super::events::RosterHistory;
use super::reader::{Reader, holder_of};
use crate::audit::entries::of_kinds;
use crate::audit::{AuditError, FoundEntry};
use crate::progress::Activity;

const KINDS: [&str; 5] = [
    EndingKind::Revocation.order_kind(),
    EndingKind::Destruction.order_kind(),
    "receipt",
    "shares-deleted",
    "destruction-receipt",
];

pub(super) async fn read(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    step: &Activity<'_>,
) -> Result<Vec<Ending>, AuditError> {
    step.update(&text!("受領証を読み込んでいます", "reading receipts"));
    let mut endings = since(reader, history, Some(reader.period.from.minus(ORDER_MILLIS_MAX))).await?;
    // A node that was away, or has a new store, acts late on an ending of an earlier period. Only then is the whole log searched.
    if endings.iter().any(|ending| ending.took_millis().is_none()) {
        endings = since(reader, history, None).await?;
    }
    endings.sort_by_key(|ending| ending.at);
    let first = endings.iter().rev().filter_map(|ending| Some((ending.holder.credential?, ending.at))).collect();
    let mut later = signatures_since(reader, &first).await?;
    for ending in &mut endings {
        let later = ending.holder.credential.and_then(|credential| later.remove(&credential)).unwrap_or_default();
        ending.late_signatures =
            later.iter().filter(|found| ending.is_late(found.log.node, found.position, found.entry.at)).count() as u64;
    }
    Ok(endings)
}

/// Returns each credential's partial signatures from its time on. It searches only for those that may have any.
pub(super) async fn signatures_since(
    reader: &Reader<'_>,
    times: &BTreeMap<CredentialId, UnixMillis>,
) -> Result<BTreeMap<CredentialId, Vec<FoundEntry>>, AuditError> {
    let mut all = BTreeMap::new();
    for part in Vec::from_iter(times.keys().copied()).chunks(CREDENTIALS_ASKED_MAX) {
        let answers = reader.auditor.call(&AuditCall::LastSignatures(part.to_vec()), &[]).await.ok();
        // A site that was not heard may have signatures that only a search finds.
        let answers = answers.filter(|answers| answers.unheard.iter().all(|(node, _)| reader.has_gap(*node)));
        for (place, credential) in part.iter().enumerate() {
            let from = Some(times[credential]);
            let has_none = |(_, reply): &(_, AuditReply)| matches!(reply, AuditReply::LastSignatures(last) if last.get(place).is_some_and(|last| *last < from));
            if !answers.as_ref().is_some_and(|answers| answers.heard.iter().all(has_none)) {
                let filter = Filter { credential: Some(*credential), from, ..of_kinds(&[KIND_SIGNATURE]) };
                all.insert(*credential, reader.look_up(&filter, Records::Omit, None).await?);
            }
        }
    }
    Ok(all)
}

/// Sets the deadlines for the credentials that have ended, in any period, and puts the most urgent first.
pub(super) async fn set_deadlines(reader: &Reader<'_>, owed: &mut [OwedRevocation]) -> Result<(), AuditError> {
    let mut ends = BTreeMap::new();
    if owed.iter().any(|one| one.due.is_none()) {
        let stops = of_kinds(&[EndingKind::Revocation.order_kind(), EndingKind::Destruction.order_kind(), "receipt"]);
        for found in reader.look_up(&stops, Records::Omit, None).await? {
            let Some(credential) = ended_credential(&found) else { continue };
            let first = ends.entry(credential).or_insert(found.entry.at);
            *first = found.entry.at.min(*first);
        }
    }
    for one in owed.iter_mut().filter(|one| one.due.is_none()) {
        let ended_at = one.holder.credential.and_then(|credential| ends.get(&credential));
        one.due = ended_at.map(|at| at.plus(REVOCATION_MILLIS_MAX));
    }
    owed.sort_by_key(|one| one.due);
    Ok(())
}

fn ended_credential(found: &FoundEntry) -> Option<CredentialId> {
    match &found.entry.event {
        AuditEvent::ReceiptGiven { receipt } => match receipt.object {
            StopObject::Credential(credential) if receipt.kind.may_destroy() => Some(credential),
            _ => None,
        },
        AuditEvent::GoneGiven { gone } => Some(gone.credential),
        AuditEvent::SharesDeleted { credential } => Some(*credential),
        AuditEvent::EntryApplied { refusal: None, .. } => found.labels.credential,
        _ => None,
    }
}

/// Assembles the endings that begin in the period, also from entries after it.
async fn since(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    from: Option<UnixMillis>,
) -> Result<Vec<Ending>, AuditError> {
    let (mut by_credential, mut endings) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
    for found in reader.look_up(&Filter { from, ..of_kinds(&KINDS) }, Records::Omit, None).await? {
        if let Some(credential) = ended_credential(&found) {
            by_credential.entry(credential).or_default().push(found);
        }
    }
    for (credential, found) in by_credential {
        let named = found.iter().find(|found| found.labels.holder.is_some()).map(|found| holder_of(&found.labels));
        let holder = Holder { credential: Some(credential), ..named.unwrap_or_default() };
        for kind in [EndingKind::Revocation, EndingKind::Destruction] {
            let entries =
                found.iter().map(|found| (found.log.node, found.position, &found.entry, &found.labels.officers[..]));
            endings.extend(
                Ending::assemble(kind, holder.clone(), entries, |at| history.at(at))
                    .filter(|ending| reader.period.contains(ending.at)),
            );
        }
    }
    Ok(endings)
}
