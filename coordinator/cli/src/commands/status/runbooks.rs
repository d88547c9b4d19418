//! The runbook for a reason that a node or a coordinator gives. The API has reasons only as text.

/// The index of the runbooks, which begins with the triage.
pub(super) const TRIAGE: &str = "README";
pub(super) const CRL_STALE: &str = "crl-stale";

/// The first row whose words a reason has decides, so causes come before their consequences.
pub(super) const BY_WORDS: [(&str, &str); 26] = [
    ("is drained", TRIAGE),
    ("this coordinator ", "coordinator-down"),
    ("do not combine", "culprit-named"),
    ("invalid signature share", "culprit-named"),
    ("ALARM", "node-alarm"),
    ("HTTPS certificate", "certificate-expiry"),
    ("certificate of the pinned CA", "certificate-expiry"),
    ("CRL of", CRL_STALE),
    ("CRLs of", CRL_STALE),
    ("warifu crl list", CRL_STALE),
    ("has a clock", "clock-behind"),
    ("clock is", "clock-behind"),
    ("shares are locked", "kek"),
    ("key-encryption key", "kek"),
    ("has failed", "audit-unwritable"),
    ("the audit", "audit-unwritable"),
    ("holds no share", "keys-cannot-sign"),
    ("behind the log", "no-leader"),
    ("leader", "no-leader"),
    ("consensus has stopped", "no-leader"),
    ("not confirmed", "node-unconfirmed"),
    ("does not respond", "node-unconfirmed"),
    ("keys cannot sign", "keys-cannot-sign"),
    ("keys may fail", "keys-cannot-sign"),
    ("ready to sign", "node-unconfirmed"),
    ("shutting down", "node-unconfirmed"),
];

/// Returns the runbook that a reason names, or else the one for its words, or else the triage.
pub(super) fn for_reason(reason: &str) -> &str {
    let by_words = || BY_WORDS.iter().find(|(words, _)| reason.contains(words)).map(|(_, runbook)| *runbook);
    named_in(reason).or_else(by_words).unwrap_or(TRIAGE)
}

/// Returns the first runbook that a text names, as `runbooks/NAME.md` or as `the runbook NAME`.
pub(super) fn named_in(text: &str) -> Option<&str> {
    let (_, rest) = text.split_once("runbooks/").or_else(|| text.split_once("the runbook "))?;
    let name = rest.split(|letter: char| !letter.is_ascii_lowercase() && letter != '-').next()?;
    (!name.is_empty()).then_some(name)
}
