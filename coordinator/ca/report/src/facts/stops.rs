//! The officers' stops by reason, and the keys that have leaked.

use serde::{Deserialize, Serialize};
use warifu_protocol::stop_reason::{CredentialStop, KeyMark, MarkSource, StopReason, StopRecord};
use warifu_protocol::{Name, Sha256, UnixMillis};

use super::whole::Holder;
use crate::time::Period;

/// The stops and leaks of a period.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Stops {
    /// The orders by reason, without the reasons that none gave.
    pub counts: Vec<StopCount>,
    pub orders: Vec<StopOrder>,
    /// `None` if the marks of leaked keys could not be read.
    pub leaks: Option<Vec<Leak>>,
}

/// The numbers of orders with one reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StopCount {
    /// `None` for orders that no site has kept.
    pub reason: Option<StopReason>,
    pub suspensions: u64,
    pub revocations: u64,
    pub destructions: u64,
}

/// An applied order that stops a whole credential.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StopOrder {
    pub at: UnixMillis,
    pub holder: Holder,
    pub stop: CredentialStop,
    /// `None` if no site has kept the order.
    pub reason: Option<StopReason>,
    pub officers: Vec<Name>,
}

/// A key that was marked as leaked.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Leak {
    /// The time of its first mark. It is `None` if a CRL reports a leak, and officers have still to find out the key.
    pub at: Option<UnixMillis>,
    pub holder: Holder,
    /// The identifier of the public key.
    pub key: Option<Sha256>,
    pub source: LeakSource,
    /// True if security officers have since called the mark mistaken.
    pub is_withdrawn: bool,
}

/// Who first said that a key has leaked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeakSource {
    Order,
    Crl,
}

impl Stops {
    /// Counts the orders.
    #[must_use]
    pub fn new(orders: Vec<StopOrder>, leaks: Option<Vec<Leak>>) -> Self {
        let reasons = StopReason::ALL.into_iter().map(Some).chain([None]);
        let counts = reasons.filter(|reason| orders.iter().any(|one| one.reason == *reason)).map(|reason| {
            let count = |stop| orders.iter().filter(|one| one.reason == reason && one.stop == stop).count() as u64;
            StopCount {
                reason,
                suspensions: count(CredentialStop::Suspend),
                revocations: count(CredentialStop::Revoke),
                destructions: count(CredentialStop::Destroy),
            }
        });
        Self { counts: counts.collect(), orders, leaks }
    }
}

impl Leak {
    /// Lists one credential's leaks of a period. A mark of a key that was marked already is no further leak: the CA's CRL
    /// usually follows the officers' order.
    #[must_use]
    pub fn all_of(holder: &Holder, record: &StopRecord, period: Period) -> Vec<Self> {
        let is_first = |place: usize, mark: &KeyMark| {
            let has_ended = |earlier: &KeyMark| earlier.withdrawal.as_ref().is_some_and(|ended| ended.at <= mark.at);
            record.marks[..place].iter().all(|earlier| earlier.key != mark.key || has_ended(earlier))
        };
        let marks = record.marks.iter().enumerate();
        let marked =
            marks.filter(|(place, mark)| period.contains(mark.at) && is_first(*place, mark)).map(|(_, mark)| Self {
                at: Some(mark.at),
                holder: holder.clone(),
                key: Some(mark.key),
                source: match mark.source {
                    MarkSource::Order(_) => LeakSource::Order,
                    MarkSource::Crl(_) => LeakSource::Crl,
                },
                is_withdrawn: mark.withdrawal.is_some(),
            });
        let undated =
            Self { at: None, holder: holder.clone(), key: None, source: LeakSource::Crl, is_withdrawn: false };
        marked.chain(record.open_entries().map(|_| undated.clone())).collect()
    }
}
