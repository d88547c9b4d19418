//! The times of a signature, and what they prove about a certificate that has ended.

use warifu_document::Prescriber;
use warifu_protocol::UnixMillis;

use super::checks::{Check, Concern};

/// The clock of a CA, a timestamp authority or a signer may be this far off.
pub(super) const SKEW_MILLIS: u64 = 5 * 60 * 1000;

/// Returns true if a prescription whose day of issue starts at `day` may well be signed at `at`.
pub(super) fn fits_day_of_issue(at: UnixMillis, day: UnixMillis) -> bool {
    (day.minus(SKEW_MILLIS)..day.plus(Prescriber::USUAL_PERIOD_MILLIS)).contains(&at)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Times {
    pub(super) now: UnixMillis,
    /// The time that the user gave in place of `now`.
    pub(super) given: Option<UnixMillis>,
    /// The time of the latest verified signature timestamp.
    pub(super) stamped: Option<UnixMillis>,
    /// SigningTime, which the signer chooses.
    pub(super) claimed: Option<UnixMillis>,
    /// The start of the prescription's day of issue.
    pub(super) issued: Option<UnixMillis>,
    /// True if the prescription has a day of issue that cannot be read, and so may lie after any timestamp.
    pub(super) has_unreadable_day: bool,
}

impl Times {
    pub(super) const fn new(now: UnixMillis, given: Option<UnixMillis>) -> Self {
        Self { now, given, stamped: None, claimed: None, issued: None, has_unreadable_day: false }
    }

    /// Returns the time at which CRLs must be fresh.
    pub(super) fn present(self) -> UnixMillis {
        self.given.unwrap_or(self.now)
    }

    pub(super) fn of_judgement(self) -> UnixMillis {
        self.stamped.unwrap_or_else(|| self.present())
    }

    pub(super) fn has_reached(self, end: UnixMillis) -> bool {
        end <= self.present().max(self.of_judgement())
    }

    /// Checks that the signature was made before a certificate's end. A claim can refute that, but cannot prove it.
    pub(super) fn precede(self, end: UnixMillis) -> Check {
        let is_proved = self.stamped.is_some() && self.stamped >= self.issued && !self.has_unreadable_day;
        if self.stamped.max(self.claimed).max(self.issued) >= Some(end) {
            Check::Failed
        } else if is_proved || self.given.is_some_and(|at| at < end) {
            Check::Passed
        } else if self.claimed.is_none() {
            Check::Failed
        } else {
            Check::NotChecked
        }
    }

    /// Returns the doubts about SigningTime.
    pub(super) fn concerns(self) -> impl Iterator<Item = Concern> {
        let fits = |(claimed, day)| fits_day_of_issue(claimed, day);
        let differs = self.has_unreadable_day || !self.claimed.zip(self.issued).is_none_or(fits);
        let is_ahead = self.claimed > Some(self.of_judgement().plus(SKEW_MILLIS));
        [differs.then_some(Concern::IssueDateDiffers), is_ahead.then_some(Concern::SigningTimeAhead)]
            .into_iter()
            .flatten()
    }
}
