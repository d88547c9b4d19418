//! The invariants, checked across all disks and all responses to clients. Each has its own file.

mod acknowledged_is_there;
mod applied_once;
mod applied_states_agree;
mod audit_on_t_sites_for_each_signature;
mod checkpoints_are_of_the_audit_logs;
mod client_was_never_misled;
mod evidence;
mod generation_leaves_a_key_or_nothing;
pub(super) mod lasting_failures_are_shown;
mod logs_agree;
mod nonce_used_at_most_once;
mod old_disk_gave_no_share;
mod one_document_per_session_seq;
mod one_leader_in_a_term;
mod receipts_are_on_disk;
mod released_signature_verifies;
mod renewals_hold;
mod signature_was_begun_before_the_stop;
mod signers_recorded_what_was_released;
mod stores_are_whole;
#[cfg(test)]
mod testing;
mod unconfirmed_node_never_signs;

use std::fmt;

use serde::Serialize;

pub(super) use evidence::{Evidence, TriedDisk, audit_size};
pub(super) use lasting_failures_are_shown::{Culprit, Outage, Requests};

#[derive(Debug, Clone, Serialize)]
pub struct Checked {
    pub invariant: &'static str,
    /// How many things were looked at; a check that looked at nothing proves nothing.
    pub looked_at: u64,
    pub violations: Vec<String>,
}

/// Violations of one promise that are shown.
const VIOLATIONS_SHOWN: usize = 10;

impl Checked {
    /// Nothing is looked at yet.
    pub(super) const fn new(invariant: &'static str) -> Self {
        Self { invariant, looked_at: 0, violations: Vec::new() }
    }

    pub(super) fn look(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        self.looked_at += 1;
        if !holds {
            self.violations.push(violation());
        }
    }
}

impl fmt::Display for Checked {
    /// Whole lines, for a report.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match (self.violations.is_empty(), self.looked_at) {
            (false, _) => "BROKEN",
            (true, 0) => "NOTHING CHECKED",
            (true, _) => "holds",
        };
        writeln!(f, "  {:<40} {:>7} checked  {verdict}", self.invariant, self.looked_at)?;
        self.violations.iter().take(VIOLATIONS_SHOWN).try_for_each(|violation| writeln!(f, "    {violation}"))
    }
}

/// Makes all checks; those of old disks, generated keys and renewals where there are any.
pub(super) fn check_all(evidence: &Evidence) -> Vec<Checked> {
    let mut checks: Vec<(&'static str, Check)> = vec![
        ("released_signature_verifies", released_signature_verifies::check),
        ("audit_on_t_sites_for_each_signature", audit_on_t_sites_for_each_signature::check),
        ("signers_recorded_what_was_released", signers_recorded_what_was_released::check),
        ("checkpoints_are_of_the_audit_logs", checkpoints_are_of_the_audit_logs::check),
        ("nonce_used_at_most_once", nonce_used_at_most_once::check),
        ("one_document_per_session_seq", one_document_per_session_seq::check),
        ("signature_was_begun_before_the_stop", signature_was_begun_before_the_stop::check),
        ("receipts_are_on_disk", receipts_are_on_disk::check),
        ("unconfirmed_node_never_signs", unconfirmed_node_never_signs::check),
        ("logs_agree", logs_agree::check),
        ("one_leader_in_a_term", one_leader_in_a_term::check),
        ("applied_states_agree", applied_states_agree::check),
        ("applied_once", applied_once::check),
        ("acknowledged_is_there", acknowledged_is_there::check),
        ("stores_are_whole", stores_are_whole::check),
        ("client_was_never_misled", client_was_never_misled::check),
    ];
    if !evidence.tried.is_empty() {
        checks.push(("old_disk_gave_no_share", old_disk_gave_no_share::check));
    }
    if !evidence.said.ordered.is_empty() {
        checks.push(("generation_leaves_a_key_or_nothing", generation_leaves_a_key_or_nothing::check));
    }
    if !evidence.said.renewed.is_empty() {
        checks.push(("renewals_hold", renewals_hold::check));
    }
    checks.into_iter().map(|(invariant, check)| make(invariant, check, evidence)).collect()
}

/// Looks at everything that one promise is about.
type Check = fn(&Evidence, &mut Checked);

fn make(invariant: &'static str, check: Check, evidence: &Evidence) -> Checked {
    let mut checked = Checked::new(invariant);
    check(evidence, &mut checked);
    checked
}
