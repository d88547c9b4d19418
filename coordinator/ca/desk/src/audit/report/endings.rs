//! The revocations and destructions of a period.

use std::collections::BTreeSet;

use warifu_protocol::audit_query::{Filter, KIND_SIGNATURE, Records};
use warifu_protocol::limits::ORDER_MILLIS_MAX;
use warifu_protocol::{AuditEvent, CredentialId, StopObject, UnixMillis};
use warifu_report::facts::{Ending, EndingKind, Holder};

use super::events::RosterHistory;
use super::reader::{Reader, holder_of, of_kinds};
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
    let credentials: BTreeSet<_> = reader.in_period(&KINDS).await?.iter().filter_map(ended_credential).collect();
    let mut endings = Vec::new();
    for (place, credential) in credentials.iter().enumerate() {
        step.update(&format!("reading receipts: key {} of {}", place + 1, credentials.len()));
        endings.extend(of_credential(reader, history, *credential).await?);
    }
    endings.sort_by_key(|ending| ending.at);
    Ok(endings)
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

async fn of_credential(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    credential: CredentialId,
) -> Result<Vec<Ending>, AuditError> {
    let mut endings = since(reader, history, credential, Some(reader.period.from.minus(ORDER_MILLIS_MAX))).await?;
    // A node that was away, or has a new store, acts late on an ending of an earlier period. Only then is the whole log
    // searched, which is slow.
    if endings.iter().any(|ending| ending.took_millis().is_none()) {
        endings = since(reader, history, credential, None).await?;
    }
    if let Some(first) = endings.iter_mut().min_by_key(|ending| ending.at) {
        let later = Filter { credential: Some(credential), from: Some(first.at), ..of_kinds(&[KIND_SIGNATURE]) };
        let later = reader.look_up(&later, Records::Omit, None).await?;
        let late = later.iter().filter(|found| first.is_late(found.log.node, found.position, found.entry.at));
        first.late_signatures = late.count() as u64;
    }
    Ok(endings)
}

/// Assembles the endings that begin in the period from a credential's entries, including those after the period.
async fn since(
    reader: &Reader<'_>,
    history: &RosterHistory<'_>,
    credential: CredentialId,
    from: Option<UnixMillis>,
) -> Result<Vec<Ending>, AuditError> {
    let filter = Filter { credential: Some(credential), from, ..of_kinds(&KINDS) };
    let found = reader.look_up(&filter, Records::Omit, None).await?;
    let named = found.iter().find(|found| found.labels.holder.is_some()).map(|found| holder_of(&found.labels));
    let holder = Holder { credential: Some(credential), ..named.unwrap_or_default() };
    let endings = [EndingKind::Revocation, EndingKind::Destruction].into_iter().filter_map(|kind| {
        let entries =
            found.iter().map(|found| (found.log.node, found.position, &found.entry, &found.labels.officers[..]));
        Ending::assemble(kind, holder.clone(), entries, |at| history.at(at))
    });
    Ok(endings.filter(|ending| reader.period.contains(ending.at)).collect())
}
