//! The counters of a run.

use std::collections::BTreeMap;

use serde::Serialize;

/// Sums over one run, or over many.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Counters {
    pub events: u64,
    /// Facts times invariants.
    pub checks: u64,
    pub messages: u64,
    pub entries: u64,
    /// Documents and CSRs that were asked for.
    pub requests: u64,
    /// Of these, signed.
    pub signed: u64,
    /// Of those that were signed, with an RSA key.
    pub signed_with_rsa: u64,
    /// Of all, refused or given up with an answer.
    pub failed: u64,
    /// Of all, without an answer: the coordinator died.
    pub unknown: u64,
    pub shares: u64,
    /// Orders and sessions that were told to be in the log.
    pub acknowledged: u64,
    /// Of orders and sessions, without an answer.
    pub orders_unknown: u64,
    /// Stops that were told to be obeyed.
    pub stops: u64,
    /// Key generations, refreshes, repairs, imports and dealt keys that ended well.
    pub ceremonies: u64,
    /// Attempts at these that ended badly.
    pub attempts_failed: u64,
    /// Attempts at a refresh of RSA keys.
    pub rsa_refreshes: u64,
    /// Of these, those that came to their switch.
    pub rsa_switches: u64,
    /// RSA keys that the nodes generated.
    pub rsa_generated: u64,
    /// Void attempts at these, by cause.
    pub rsa_generations_void: BTreeMap<&'static str, u64>,
    /// Applied changes of keys and cards by kind, and the documents that were signed after a switch.
    pub renewals: BTreeMap<&'static str, u64>,
    pub faults: BTreeMap<&'static str, u64>,
    /// Longest time without a signature while faults were on, in virtual milliseconds: from their beginning where
    /// holders could sign by then, otherwise from the first signature or, when there was none, all of it; to their end.
    pub longest_gap_millis: u64,
    /// From the end of faults until all was well.
    pub healed_after_millis: u64,
    pub virtual_millis: u64,
}

impl Counters {
    pub fn injected(&mut self, fault: &'static str, times: u64) {
        if times > 0 {
            *self.faults.entry(fault).or_default() += times;
        }
    }

    pub fn add(&mut self, other: &Self) {
        self.events += other.events;
        self.checks += other.checks;
        self.messages += other.messages;
        self.entries += other.entries;
        self.requests += other.requests;
        self.signed += other.signed;
        self.signed_with_rsa += other.signed_with_rsa;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.shares += other.shares;
        self.acknowledged += other.acknowledged;
        self.orders_unknown += other.orders_unknown;
        self.stops += other.stops;
        self.ceremonies += other.ceremonies;
        self.attempts_failed += other.attempts_failed;
        self.rsa_refreshes += other.rsa_refreshes;
        self.rsa_switches += other.rsa_switches;
        self.rsa_generated += other.rsa_generated;
        for (cause, times) in &other.rsa_generations_void {
            *self.rsa_generations_void.entry(cause).or_default() += times;
        }
        for (kind, times) in &other.renewals {
            *self.renewals.entry(kind).or_default() += times;
        }
        for (fault, times) in &other.faults {
            *self.faults.entry(fault).or_default() += times;
        }
        self.longest_gap_millis = self.longest_gap_millis.max(other.longest_gap_millis);
        self.healed_after_millis = self.healed_after_millis.max(other.healed_after_millis);
        self.virtual_millis += other.virtual_millis;
    }
}
