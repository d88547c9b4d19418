//! Periods, and times and durations as the console, the commands and new findings show them.

use serde::{Deserialize, Serialize};
use warifu_pages::{Text, text};
use warifu_protocol::UnixMillis;
pub(crate) use warifu_protocol::limits::{DAY_MILLIS as DAY, HOUR_MILLIS as HOUR, MINUTE_MILLIS as MINUTE};

pub(crate) const SECOND: u64 = 1000;

/// The time that a report covers: from `from`, up to but not including `to`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Period {
    pub from: UnixMillis,
    pub to: UnixMillis,
}

/// A period does not end after it begins.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the period from {} to {} JST is empty: its end must be after its start", japan_time(*from), japan_time(*to))]
pub struct PeriodError {
    pub from: UnixMillis,
    pub to: UnixMillis,
}

impl warifu_pages::Explain for PeriodError {
    fn japanese(&self) -> String {
        "終了日は、開始日以降にしてください。".to_owned()
    }
}

impl Period {
    /// Checks that the period is not empty.
    pub fn new(from: UnixMillis, to: UnixMillis) -> Result<Self, PeriodError> {
        if from < to { Ok(Self { from, to }) } else { Err(PeriodError { from, to }) }
    }

    #[must_use]
    pub fn contains(self, at: UnixMillis) -> bool {
        (self.from..self.to).contains(&at)
    }
}

/// Formats a time in Japan Standard Time, as in `2027-04-01 09:30:05`.
#[must_use]
pub fn japan_time(at: UnixMillis) -> String {
    at.format_in_japan("%Y-%m-%d %H:%M:%S")
}

/// Formats a duration in its largest unit, with one decimal where that is not zero.
#[must_use]
pub fn duration(millis: u64) -> Text {
    let (unit, japanese, english) = match millis {
        0..SECOND => (1, "ミリ秒", "ms"),
        SECOND..MINUTE => (SECOND, "秒", "s"),
        MINUTE..HOUR => (MINUTE, "分", "min"),
        DAY => (DAY, "日", "day"),
        _ if millis < 4 * DAY && millis != 2 * DAY => (HOUR, "時間", "h"),
        _ => (DAY, "日", "days"),
    };
    let number = match (millis / unit, millis % unit * 10 / unit) {
        (whole, 0) => whole.to_string(),
        (whole, tenths) => format!("{whole}.{tenths}"),
    };
    text!("{number} {japanese}", "{number} {english}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_those_of_japan() {
        assert_eq!(japan_time(UnixMillis(15 * HOUR + 999)), "1970-01-02 00:00:00");
        assert_eq!(japan_time(UnixMillis(u64::MAX)), format!("{} ms", u64::MAX));
    }

    #[test]
    fn a_duration_has_its_largest_unit() {
        let written = [0, 1500, 90 * SECOND, DAY, 72 * HOUR, 30 * DAY].map(|millis| duration(millis).en);
        assert_eq!(written, ["0 ms", "1.5 s", "1.5 min", "1 day", "72 h", "30 days"]);
    }

    #[test]
    fn a_period_has_its_start_but_not_its_end() {
        let period = Period::new(UnixMillis(5), UnixMillis(7)).expect("not empty");
        assert_eq!([4, 5, 6, 7].map(|at| period.contains(UnixMillis(at))), [false, true, true, false]);
        assert!(Period::new(UnixMillis(7), UnixMillis(7)).is_err());
    }
}
