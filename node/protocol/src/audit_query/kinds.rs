//! The names of the kinds of audit events.

use crate::{AuditEvent, CallRefusal, Refusal, StopKind};

/// The kind of a node's partial signature of a document.
pub const KIND_SIGNATURE: &str = "signature";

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
