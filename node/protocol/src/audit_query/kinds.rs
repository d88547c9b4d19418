//! The names of the kinds of audit events.

use crate::description::OrderKind;
use crate::{AuditEvent, CallRefusal, Refusal, StopKind};

/// The kind of a node's partial signature of a document.
pub const KIND_SIGNATURE: &str = "signature";
/// The kind of the row that a search adds when a CRL has listed a holder's certificate. No log has it.
pub const KIND_CERTIFICATE_LISTED: &str = "certificate-listed";

/// Returns the kind by which an event is searched and counted. An applied log entry has the kind of its command.
#[must_use]
pub fn kind_of(event: &AuditEvent) -> &str {
    match event {
        AuditEvent::EntryApplied { kind, .. } | AuditEvent::RecordRecovered { kind, .. } => kind,
        AuditEvent::DocumentShare { .. } => KIND_SIGNATURE,
        AuditEvent::ShareRefused { .. } => "signature-refused",
        AuditEvent::ShareNotYet { .. } => "signature-deferred",
        AuditEvent::CsrShare { .. } => "csr",
        AuditEvent::KeyTestShare { .. } => "key-test",
        AuditEvent::ReceiptGiven { receipt } if receipt.kind == StopKind::CloseSession => "session-receipt",
        AuditEvent::ReceiptGiven { .. } => "receipt",
        AuditEvent::GoneGiven { .. } => "destruction-receipt",
        AuditEvent::KeySharesDeleted { .. } => "key-shares-deleted",
        AuditEvent::KeyGoneGiven { .. } => "key-destruction-receipt",
        AuditEvent::Started { .. } => "started",
        AuditEvent::Confirmed { .. } => "confirmed",
        AuditEvent::Alarm { .. } => "alarm",
        AuditEvent::Stopped => "stopped",
        AuditEvent::KekRotating { .. } => "kek-rotating",
        AuditEvent::KekDestroyed { .. } => "kek-destroyed",
        AuditEvent::ShareDamaged { .. } => "share-damaged",
        AuditEvent::Consented { .. } => "consented",
        AuditEvent::StopHeld { .. } => "stop-held",
        AuditEvent::HoldEnded { .. } => "hold-ended",
        AuditEvent::SharesDeleted { .. } => "shares-deleted",
        AuditEvent::SnapshotForged { .. } => "snapshot-forged",
        AuditEvent::SnapshotAccepted { .. } => "snapshot-accepted",
        AuditEvent::BackedUp { .. } => "backed-up",
        AuditEvent::Restored { .. } => "restored",
        AuditEvent::CommandRefused { .. } => "command-refused",
        AuditEvent::CallRefused { .. } => "call-refused",
        AuditEvent::Login(_) => "login",
        AuditEvent::ArchiveKeysDestroyed { .. } => "archive-keys-destroyed",
        AuditEvent::SegmentsRemoved { .. } => "segments-removed",
        AuditEvent::LogBroken { .. } => "log-broken",
        AuditEvent::Queried { .. } => "queried",
    }
}

/// Returns the refusal that an event records.
#[must_use]
pub const fn refusal_of(event: &AuditEvent) -> Option<&Refusal> {
    match event {
        AuditEvent::ShareRefused { refusal, .. }
        | AuditEvent::CommandRefused { refusal, .. }
        | AuditEvent::CallRefused { refusal: CallRefusal::Refused(refusal), .. }
        | AuditEvent::EntryApplied { refusal: Some(refusal), .. } => Some(refusal),
        _ => None,
    }
}

/// Returns true if an event of this version can have this kind.
#[must_use]
pub fn is_kind(name: &str) -> bool {
    KINDS.split(' ').any(|kind| kind == name) || OrderKind::ALL.iter().any(|kind| kind.name() == name)
}

/// The kinds that are not those of orders.
const KINDS: &str = "\
    alarm archive-keys-destroyed backed-up backup-checked \
    backup-lost backup-point backup-stored call-refused ceremony-abort \
    ceremony-accused ceremony-confirm ceremony-overdue ceremony-round1 ceremony-round2-hash certificate-listed \
    checkpoint-witnessed cluster-recovered command-refused confirmed consent-demanded consented crl-chunk csr \
    dealing-overdue destruction-receipt epoch-received epoch-retired hold-ended import-aborted import-confirmed \
    inbox-declined inbox-endorsed inbox-objected inbox-posted kek-destroyed kek-rotating key-dealt \
    handover-ended handover-made waiting-card-cancelled key-destruction-receipt key-shares-deleted key-test \
    key-tested keys-ready log-broken login malformed node-started one-time-key queried receipt recovery-drilled \
    refresh-started repair-aborted repair-accused repair-committed repair-confirmed repair-started \
    replacement-consented restored rsa-generation-aborted rsa-generation-confirmed rsa-generation-joined \
    rsa-generation-overdue rsa-generation-started rsa-refresh-aborted rsa-refresh-confirmed rsa-refresh-foreign-key \
    rsa-refresh-keys rsa-refresh-overdue rsa-refresh-pieces rsa-refresh-receipt rsa-refresh-started segments-removed \
    session-closed session-closed-by-card session-opened session-receipt share-damaged shares-deleted shares-found \
    shares-lost signature signature-deferred signature-refused snapshot-accepted snapshot-forged started stop-held \
    stopped";
