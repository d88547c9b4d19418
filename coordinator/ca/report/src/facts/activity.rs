//! Signatures, logins, refusals and refreshes over time, from the counts of each log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warifu_protocol::{Threshold, UnixMillis};

use crate::plot::{Buckets, total};

/// The number of entries of one kind and outcome in one bucket of one log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EventCount {
    pub at: UnixMillis,
    pub kind: String,
    /// The code of the refusal.
    pub refusal: Option<String>,
    pub count: u64,
}

/// The counts of a period. Each series has one value for each bucket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Activity {
    pub buckets: Buckets,
    /// Partial signatures of all logs, divided by t. Retries raise it, and logs that were not heard lower it.
    pub signatures: Vec<u64>,
    /// Refusals of a partial signature. Each node that refuses a document counts.
    pub signatures_refused: Vec<u64>,
    pub logins: Vec<u64>,
    /// The refusals by reason, the most frequent first.
    pub refusals: Vec<RefusalCount>,
    pub refreshes: Refreshes,
    /// Starts of all nodes.
    pub starts: u64,
}

/// The refreshes and repairs of a period.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Refreshes {
    /// Orders for a refresh.
    pub ordered: u64,
    /// Rounds that the nodes started, for each bucket. A round refreshes a batch of keys.
    pub rounds: Vec<u64>,
    /// Reports that an attempt at an RSA refresh failed.
    pub failures: u64,
    /// Repairs of lost Ed25519 shares, and reports that lost shares were restored.
    pub repairs: u64,
    /// Rotations of key-encryption keys, of all nodes.
    pub kek_rotations: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RefusalCount {
    pub of: RefusalOf,
    pub code: String,
    pub count: u64,
}

/// The thing that was refused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RefusalOf {
    Signature,
    /// A login, an order or another command.
    Command,
    /// Any other request to a node.
    Call,
}

impl Activity {
    /// Combines the counts of the logs. Every log has the replicated commands, so those are taken from the log that
    /// has most of them; all other events are summed. A recovery begins a new era, whose logs have none of the earlier commands.
    #[must_use]
    pub fn of(buckets: Buckets, threshold: Threshold, eras: &[Vec<Vec<EventCount>>]) -> Self {
        let series = |log: &[EventCount], kinds: &[&str], is_refused: bool| {
            let mut values = vec![0_u64; buckets.count];
            let wanted = |count: &&EventCount| kinds.contains(&&*count.kind) && count.refusal.is_some() == is_refused;
            for count in log.iter().filter(wanted) {
                if let Some(index) = buckets.index_of(count.at) {
                    values[index] = values[index].saturating_add(count.count);
                }
            }
            values
        };
        let all = eras.concat().concat();
        let replicated = |kinds: &[&str]| {
            let fullest = eras
                .iter()
                .filter_map(|logs| logs.iter().map(|log| series(log, kinds, false)).max_by_key(|values| total(values)));
            fullest.fold(vec![0; buckets.count], |sums, values| {
                sums.iter().zip(&values).map(|(sum, value)| total([sum, value])).collect()
            })
        };
        let shares = series(&all, &["signature"], false);
        Self {
            buckets,
            signatures: shares.into_iter().map(|shares| shares.div_ceil(threshold.0.max(1).into())).collect(),
            signatures_refused: series(&all, &["signature-refused"], true),
            logins: replicated(&["session-opened"]),
            refusals: refusals(eras),
            refreshes: Refreshes {
                ordered: total(&replicated(&["refresh-ordered", "refresh-of-all-ordered"])),
                rounds: replicated(&["refresh-started", "rsa-refresh-started"]),
                failures: total(&replicated(&[
                    "rsa-refresh-aborted",
                    "rsa-refresh-overdue",
                    "rsa-refresh-foreign-key",
                ])),
                repairs: total(&replicated(&["repair-confirmed", "shares-found"])),
                kek_rotations: total(&series(&all, &["kek-destroyed"], false)),
            },
            starts: total(&series(&all, &["started"], false)),
        }
    }

    /// Returns the number of refusals whose code begins with any of these.
    pub(crate) fn refused(&self, codes: &[&str]) -> u64 {
        total(
            self.refusals
                .iter()
                .filter(|refusal| codes.iter().any(|code| refusal.code.starts_with(code)))
                .map(|refusal| &refusal.count),
        )
    }
}

fn refusals(eras: &[Vec<Vec<EventCount>>]) -> Vec<RefusalCount> {
    let (mut summed, mut replicated) = (BTreeMap::<_, u64>::new(), BTreeMap::<_, u64>::new());
    for (era, log) in eras.iter().enumerate().flat_map(|(era, logs)| logs.iter().map(move |log| (era, log))) {
        let mut applied = BTreeMap::<_, u64>::new();
        for count in log {
            let Some(code) = count.refusal.as_deref() else { continue };
            let sum = match count.kind.as_str() {
                "signature-refused" => summed.entry((RefusalOf::Signature, code)),
                "command-refused" => summed.entry((RefusalOf::Command, code)),
                "call-refused" => summed.entry((RefusalOf::Call, code)),
                _ => applied.entry((RefusalOf::Command, code)),
            };
            let sum = sum.or_default();
            *sum = sum.saturating_add(count.count);
        }
        for (reason, count) in applied {
            let most = replicated.entry((era, reason)).or_default();
            *most = count.max(*most);
        }
    }
    for ((_, reason), count) in replicated {
        let sum = summed.entry(reason).or_default();
        *sum = sum.saturating_add(count);
    }
    let mut refusals: Vec<_> =
        summed.into_iter().map(|((of, code), count)| RefusalCount { of, code: code.to_owned(), count }).collect();
    refusals.sort_by_key(|refusal| std::cmp::Reverse(refusal.count));
    refusals
}
