//! Applications' requests for a holder's next login on the PIN page.

use std::time::{Duration, Instant};

use warifu_pages::forms::FORM_LIFE;

/// The parameters that applications requested for the next login.
#[derive(Debug, Default)]
pub(crate) struct LoginRequests {
    /// The requested hours, and the time until which a client waits for the login.
    hours: Option<(u64, Instant)>,
    page_opened: Option<Instant>,
}

impl LoginRequests {
    /// Records a request. The latest one wins, but a client that is still waiting never gets a longer session than it
    /// asked for.
    pub(crate) fn add(&mut self, hours: u64, wait: Duration, now: Instant) {
        self.hours = Some(match self.hours {
            Some((earlier, until)) if now < until => (hours.min(earlier), until.max(now + wait)),
            _ => (hours, now + wait),
        });
    }

    /// A request lives as long as a form, because an application that does not wait sends its user to the PIN page.
    pub(crate) fn hours(&self, now: Instant) -> Option<u64> {
        self.hours.filter(|(_, until)| now < *until + FORM_LIFE).map(|(hours, _)| hours)
    }

    pub(crate) const fn clear_hours(&mut self) {
        self.hours = None;
    }

    /// Limits how often the PIN page opens, so that concurrent requests open only one.
    pub(crate) fn should_open_page(&mut self, now: Instant) -> bool {
        let is_due = self.page_opened.is_none_or(|opened| now >= opened + PAGE_PAUSE);
        self.page_opened = if is_due { Some(now) } else { self.page_opened };
        is_due
    }
}

/// Least time between two PIN pages of one holder that the agent opens.
const PAGE_PAUSE: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_who_waits_gets_more_hours_than_they_asked_for() {
        let (mut requests, start) = (LoginRequests::default(), Instant::now());
        let (at, minute) = (|seconds| start + Duration::from_secs(seconds), Duration::from_secs(60));
        requests.add(1, minute, at(0));
        requests.add(10, Duration::ZERO, at(59));
        assert_eq!(requests.hours(at(59)), Some(1));
        requests.add(8, Duration::ZERO, at(60));
        assert_eq!((requests.hours(at(120)), requests.hours(at(60) + FORM_LIFE)), (Some(8), None));
        assert_eq!([0, 1, 9, 10].map(|second| requests.should_open_page(at(second))), [true, false, false, true]);
    }
}
