//! The terminals that ask to be enrolled.
//!
//! A request authorizes nothing, and a terminal can repeat it. So it stays out of the log, which a platform could
//! otherwise fill.

use std::collections::VecDeque;

use warifu_protocol::Name;
use warifu_protocol::clients::{TERMINAL_REQUESTS_MAX, TerminalShown};

/// Requests of all platforms. A further one replaces the oldest.
const ALL_REQUESTS_MAX: usize = 16 * TERMINAL_REQUESTS_MAX;

/// The latest requests, each with the platform that has relayed it.
#[derive(Default)]
pub struct TerminalRequests(VecDeque<(Name, TerminalShown)>);

impl TerminalRequests {
    /// Keeps a request. One platform cannot displace the requests of the others.
    pub fn keep(&mut self, platform: Name, terminal: TerminalShown) {
        self.0.retain(|(by, kept)| (by, kept) != (&platform, &terminal));
        let surplus = self.0.iter().enumerate().filter(|(_, (by, _))| *by == platform).nth(TERMINAL_REQUESTS_MAX - 1);
        if let Some((place, _)) = surplus {
            self.0.remove(place);
        }
        self.0.push_front((platform, terminal));
        self.0.truncate(ALL_REQUESTS_MAX);
    }

    /// Returns a facility's requests, the latest first.
    #[must_use]
    pub fn of(&self, facility: &Name) -> Vec<TerminalShown> {
        let all = self.0.iter().map(|(_, terminal)| terminal);
        all.filter(|terminal| terminal.facility == *facility).take(TERMINAL_REQUESTS_MAX).cloned().collect()
    }
}
