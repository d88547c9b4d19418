//! The numbers of rows, including those that were not read.

use warifu_pages::{Text, text};
use warifu_protocol::Name;
use warifu_protocol::credential_history::DUE_TOTAL_MAX;

use super::list::WorkList;
use super::row::Party;
use super::topic::{Gap, Topic};

/// Rows that a source has counted, and not sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unread {
    pub topic: Topic,
    pub count: u64,
    pub by: Party,
}

/// A number of rows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Count {
    Exactly(u64),
    /// Holders or orders were counted but not read, and the row of an application or an order may stand for some of them.
    AtMost(u64),
    /// A source has failed, or has not counted all its rows.
    AtLeast(u64),
}

impl Count {
    #[must_use]
    pub const fn number(self) -> u64 {
        let (Self::Exactly(number) | Self::AtMost(number) | Self::AtLeast(number)) = self;
        number
    }

    #[must_use]
    pub fn text(self) -> Text {
        match self {
            Self::Exactly(number) => Text::alike(number.to_string()),
            Self::AtMost(number) => text!("最大 {number}", "up to {number}"),
            Self::AtLeast(number) => Text::alike(format!("{number}+")),
        }
    }

    const fn of(number: u64, may_be_more: bool) -> Self {
        if may_be_more { Self::AtLeast(number) } else { Self::Exactly(number) }
    }
}

impl WorkList {
    /// Counts all rows.
    #[must_use]
    pub fn total(&self) -> Count {
        let uncertain = self.count_unread(|one| self.may_count_twice(one.topic));
        let certain = self.count_unread(|one| !self.may_count_twice(one.topic)).saturating_add(self.rows.len() as u64);
        match (self.gaps.iter().any(is_uncounted), uncertain) {
            (false, 1..) => Count::AtMost(certain.saturating_add(uncertain)),
            (may_be_more, _) => Count::of(certain, may_be_more),
        }
    }

    /// Returns true if other rows may stand for some unread ones of this topic.
    fn may_count_twice(&self, topic: Topic) -> bool {
        let is_decided = |one: &Unread| one.topic == Topic::Applications && one.by == Party::Unknown;
        matches!(topic, Topic::Holders(_)) || (topic == Topic::Approvals && self.unread.iter().any(is_decided))
    }

    /// Counts the rows of a topic. If the sites have sent only some, it counts the holders who have that duty.
    #[must_use]
    pub fn count_of(&self, wanted: Topic) -> Count {
        let is_own = |gap: &&Gap| matches!(gap, Gap::More { topic, .. } if *topic == wanted);
        let may_be_more = self.gaps.iter().any(Gap::is_failure) || self.gaps.iter().filter(is_own).any(is_uncounted);
        let number = match (wanted, self.gaps.iter().find(is_own)) {
            (Topic::Holders(_), Some(Gap::More { total: Some(total), .. })) => *total,
            _ => {
                let read = self.rows.iter().filter(|row| row.topic == wanted).count();
                self.count_unread(|one| one.topic == wanted).saturating_add(read as u64)
            }
        };
        let has_unread = self.unread.iter().any(|one| one.topic == wanted);
        if wanted == Topic::Approvals && has_unread && self.may_count_twice(wanted) && !may_be_more {
            return Count::AtMost(number);
        }
        Count::of(number, may_be_more)
    }

    /// Counts the rows on which this officer can act.
    #[must_use]
    pub fn count_for(&self, officer: &Name) -> Count {
        let read = self.rows.iter().filter(|row| row.is_for(officer)).count();
        let unread = self.count_unread(|one| one.by.officers().iter().any(|entry| entry.id == *officer));
        let may_be_more = self.gaps.iter().any(is_uncounted) || self.count_unread(|one| one.by == Party::Unknown) > 0;
        Count::of(unread.saturating_add(read as u64), may_be_more)
    }

    fn count_unread(&self, fits: impl Fn(&Unread) -> bool) -> u64 {
        self.unread.iter().filter(|one| fits(one)).fold(0, |sum, one| sum.saturating_add(one.count))
    }
}

const fn is_uncounted(gap: &Gap) -> bool {
    match gap {
        Gap::More { topic: Topic::Holders(_), total: Some(total), .. } => *total >= DUE_TOTAL_MAX,
        Gap::More { total, .. } => total.is_none(),
        _ => true,
    }
}
