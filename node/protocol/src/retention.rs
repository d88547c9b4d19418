//! Retention of the audit log and of the records that are kept beside it. Nothing is erased without an order, and an
//! order may erase only what the rule no longer requires.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::description::OrderKind;
use crate::{Blob, CommandClass, Login, Refusal, UnixMillis};

/// The longest retention that a rule may ask for.
pub const RETENTION_YEARS_MAX: u8 = 100;

/// A calendar month in UTC, written as `2026-12`. It is the unit of erasure, and each has its own archive key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Period {
    year: u16,
    month: u8,
}

/// A text that is not a [`Period`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a period must be a year and a month, such as 2026-12")]
pub struct ParsePeriodError;

impl Period {
    /// Returns the month of an instant. Instants after the year 9999 fall into its last month.
    #[must_use]
    pub fn of(at: UnixMillis) -> Self {
        let instant = i64::try_from(at.0).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
        let date = jiff::tz::Offset::UTC.to_datetime(instant.unwrap_or(jiff::Timestamp::MAX));
        Self { year: date.year().unsigned_abs(), month: date.month().unsigned_abs() }
    }

    /// Returns the latest period that ended at least `years` before `now`.
    #[must_use]
    pub fn older_than(years: u8, now: UnixMillis) -> Self {
        let Self { year, month } = Self::of(now);
        let year = year - u16::from(years);
        if month == 1 { Self { year: year - 1, month: 12 } } else { Self { year, month: month - 1 } }
    }
}

impl FromStr for Period {
    type Err = ParsePeriodError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (year, month) = text.split_once('-').ok_or(ParsePeriodError)?;
        let (Ok(year), Ok(month)) = (year.parse(), month.parse()) else { return Err(ParsePeriodError) };
        let period = Self { year, month };
        let is_valid = year <= 9999 && (1..=12).contains(&month) && period.to_string() == text;
        is_valid.then_some(period).ok_or(ParsePeriodError)
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.year, self.month)
    }
}

impl TryFrom<String> for Period {
    type Error = ParsePeriodError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Period> for String {
    fn from(period: Period) -> Self {
        period.to_string()
    }
}

/// The minimum times for which the nodes keep their records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct RetentionRule {
    /// Years for which the audit log is kept, 1 to 100.
    pub log_years: u8,
    /// Years for which records that contain a card's certificate are kept, at most `log_years`. With 0, the nodes do
    /// not keep such records.
    pub card_years: u8,
}

/// The rule of a cluster that was founded before log version 6, until an order changes it.
impl Default for RetentionRule {
    fn default() -> Self {
        Self { log_years: 10, card_years: 10 }
    }
}

impl RetentionRule {
    /// The rule with which a new cluster begins: a certificate of five years, and seven years after its end.
    pub const AT_FOUNDING: Self = Self { log_years: 12, card_years: 12 };

    /// Checks the ranges.
    ///
    /// # Errors
    /// [`Refusal::PolicyRefused`].
    pub fn check(self) -> Result<(), Refusal> {
        if !(1..=RETENTION_YEARS_MAX).contains(&self.log_years) {
            return Err(refused(format!("the audit log must be kept for 1 to {RETENTION_YEARS_MAX} years")));
        }
        if self.card_years > self.log_years {
            return Err(refused("cards' certificates cannot be kept longer than the audit log".to_owned()));
        }
        Ok(())
    }

    /// Whether the nodes keep records that contain a card's certificate.
    #[must_use]
    pub const fn keeps_cards(self) -> bool {
        self.card_years > 0
    }
}

/// An order about retention.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RetentionOrder {
    /// Replaces the rule. It erases nothing by itself.
    Set { rule: RetentionRule },
    /// Destroys the archive keys of all periods up to and including this one.
    EraseCards { through: Period },
    /// Deletes the oldest segments, as long as they hold nothing of a later period.
    EraseLog { through: Period },
}

impl RetentionOrder {
    pub(crate) const fn kind(self) -> OrderKind {
        match self {
            Self::Set { .. } => OrderKind::RetentionSet,
            Self::EraseCards { .. } => OrderKind::CardsErased,
            Self::EraseLog { .. } => OrderKind::LogErased,
        }
    }

    /// The rule needs the sites' consent, so that officers alone cannot shorten it and then erase their own traces.
    pub(crate) const fn class(self) -> CommandClass {
        match self {
            Self::Set { .. } => CommandClass::Policy,
            Self::EraseCards { .. } | Self::EraseLog { .. } => CommandClass::Destroy,
        }
    }
}

/// An applied order to erase cards' certificates.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Erasure {
    /// The last period that it erases.
    pub through: Period,
    /// The order's index in the Raft log. It does not erase later entries, whatever their period.
    pub index: u64,
}

/// The cluster's record of retention.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Retention {
    pub rule: RetentionRule,
    /// When an order set the rule; `None` for the default.
    pub set_at: Option<UnixMillis>,
    /// Erasures by ascending index, without those that a later one includes.
    pub cards_erased: Vec<Erasure>,
    /// The last period whose segments are ordered to be deleted.
    pub log_erased_through: Option<Period>,
}

impl Retention {
    /// Applies the order that stands at `index` in the Raft log.
    ///
    /// # Errors
    /// [`Refusal::PolicyRefused`] for a rule that is out of range, and for an erasure that the rule does not allow yet.
    pub fn apply(&mut self, order: RetentionOrder, index: u64, now: UnixMillis) -> Result<(), Refusal> {
        let check_due = |what: &str, years: u8, through: Period| {
            let due = Period::older_than(years, now);
            if years == 0 || through <= due {
                return Ok(());
            }
            Err(refused(format!(
                "the retention rule keeps {what} for {years} year(s), so the last period that may be erased is {due}"
            )))
        };
        match order {
            RetentionOrder::Set { rule } => {
                rule.check()?;
                (self.rule, self.set_at) = (rule, Some(now));
            }
            RetentionOrder::EraseCards { through } => {
                check_due("cards' certificates", self.rule.card_years, through)?;
                self.cards_erased.retain(|earlier| earlier.through > through);
                self.cards_erased.push(Erasure { through, index });
            }
            RetentionOrder::EraseLog { through } => {
                check_due("the audit log", self.rule.log_years, through)?;
                self.log_erased_through = self.log_erased_through.max(Some(through));
            }
        }
        Ok(())
    }

    /// Whether an order has erased what was sealed for this period at this Raft index.
    #[must_use]
    pub fn is_erased(&self, period: Period, index: u64) -> bool {
        self.cards_erased.iter().any(|erasure| period <= erasure.through && index < erasure.index)
    }
}

const fn refused(reason: String) -> Refusal {
    Refusal::PolicyRefused { reason }
}

/// The condition of a store's archive.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveStatus {
    pub retention: Retention,
    /// The position of the first entry that no order has erased.
    pub first: u64,
    /// The time of the oldest entry in a segment.
    pub first_at: Option<UnixMillis>,
    /// The size of the log.
    pub entries: u64,
    /// The size of the log up to the end of the last segment.
    pub archived: u64,
    /// The size of the latest cosigned checkpoint in the archive.
    pub cosigned: u64,
    /// The number of segments.
    pub segments: u64,
    /// The size of all files.
    pub bytes: u64,
    /// The position from which records are kept. An earlier release wrote the entries before it. `None` for a copy.
    pub records_since: Option<u64>,
    /// Raft entries that a snapshot skipped and whose records the node has not fetched yet.
    pub skipped: u64,
    /// Why the node's last attempt to write the archive failed, if it did.
    pub failure: Option<String>,
    /// The start of the background check's last complete round; `None` before the first.
    pub checked_at: Option<UnixMillis>,
    /// What that check found.
    pub damage: Vec<String>,
}

/// A kept record, as one node gives it to another whose snapshot skipped it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SharedRecord {
    /// Its index in the Raft log.
    pub index: u64,
    /// The encoded [`crate::LogEntry`].
    pub bytes: Blob,
    /// For an opening: what the node logged about it.
    pub login: Option<Login>,
}

/// The records that a node has of a range of Raft indexes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RecordPage {
    /// The records, by ascending index.
    pub records: Vec<SharedRecord>,
    /// The last index that the page covers.
    pub through: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-01T00:00:00Z.
    const NEW_YEAR: UnixMillis = UnixMillis(1_767_225_600_000);

    #[test]
    fn a_period_is_a_month_in_utc_with_one_spelling() {
        assert_eq!(Ok(Period::of(NEW_YEAR)), "2026-01".parse());
        assert_eq!(Ok(Period::of(NEW_YEAR.minus(1))), "2025-12".parse());
        assert_eq!(Ok(Period::of(UnixMillis(u64::MAX))), "9999-12".parse());
        assert_eq!(Ok(Period::older_than(10, NEW_YEAR)), "2015-12".parse());
        assert_eq!(Ok(Period::older_than(10, NEW_YEAR.minus(1))), "2015-11".parse());
        for text in ["", "2026", "2026-1", "2026-00", "2026-13", "26-01", "+026-01", "2026-01-01", "10000-01"] {
            assert_eq!(text.parse::<Period>(), Err(ParsePeriodError), "{text}");
        }
    }
}
