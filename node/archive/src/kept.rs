//! Kept records: the Raft entries that evidence needs, and the period to which each belongs.

use serde::{Deserialize, Serialize};
use warifu_pki::Certificate;
use warifu_protocol::handover::HandoverAction;
use warifu_protocol::{Blob, Command, LogEntry, OrderCertificates, Period, RetentionRule};

use crate::difference::Difference;
use crate::keys::KeyName;

/// The longest life of a renewed My Number Card's certificate, which ends on the holder's fifth or sixth birthday.
const RENEWED_CARD_MILLIS_MAX: u64 = 6 * 366 * 24 * 60 * 60 * 1000;

/// The result of looking for a record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Kept {
    /// The encoded [`LogEntry`]. It has the hash that its audit entry names.
    Record(Vec<u8>),
    /// The store never had it: its kind is not kept, the retention rule forbade it, or an earlier release applied it.
    Absent,
    /// Officers ordered its key to be destroyed.
    Erased { period: Period },
    /// It is sealed, and its key is not in the key directory.
    KeyMissing { period: Period },
}

/// Whether a node keeps the entry that applied this command.
#[must_use]
pub fn is_to_be_kept(command: &Command, rule: RetentionRule) -> bool {
    command.is_kept() && (rule.keeps_cards() || !has_card(command))
}

/// A record as a records file has it.
#[derive(Serialize, Deserialize)]
pub(crate) enum StoredRecord {
    Plain(Blob),
    Sealed {
        key: KeyName,
        sealed: Blob,
    },
    /// It was erased before it reached the archive.
    Erased(Period),
    /// A piece of CRLs, since log version 6.
    Difference(Difference),
}

/// Whether the command contains a card's certificate or serial number, which is restricted data.
pub(crate) fn has_card(command: &Command) -> bool {
    match command {
        Command::Order(order) => matches!(order.body.command.spec().certificates, OrderCertificates::Card { .. }),
        other => matches!(
            other,
            Command::SessionOpened(_) | Command::SessionClosedByCard(_) | Command::Handover(_) | Command::CardStatus(_)
        ),
    }
}

/// Returns the period from which an entry's retention counts. A binding or a holder's certificate supports signatures
/// until its certificate expires, so it belongs to that month. A handover supports those of the card that it may bind.
pub(crate) fn period_of(entry: &LogEntry) -> Period {
    if let Command::Handover(signed) = &entry.command
        && let HandoverAction::Make { not_after, .. } = signed.statement.action
    {
        return Period::of(not_after.plus(RENEWED_CARD_MILLIS_MAX));
    }
    let Command::Order(order) = &entry.command else { return Period::of(entry.at) };
    let expiry = match order.body.command.spec().certificates {
        OrderCertificates::Card { certificate, .. } | OrderCertificates::Holder { certificate, .. } => {
            Certificate::parse(certificate.as_slice()).ok().map(|certificate| certificate.not_after())
        }
        OrderCertificates::None => None,
    };
    Period::of(entry.at.max(expiry.unwrap_or_default()))
}
