//! The logins that this node has tried before it proposed them, so that it does not verify their signatures twice.

use std::collections::VecDeque;

use parking_lot::Mutex;
use warifu_core::registry::VerifiedLogin;
use warifu_protocol::{Command, LogEntry};

/// Logins are tried only while no entry waits to be applied, so few are between the two steps.
const TRIED_MAX: usize = 32;

#[derive(Default)]
pub(crate) struct TriedLogins(Mutex<VecDeque<VerifiedLogin>>);

impl TriedLogins {
    pub(crate) fn keep(&self, login: VerifiedLogin) {
        let mut tried = self.0.lock();
        tried.push_front(login);
        tried.truncate(TRIED_MAX);
    }

    /// As [`VerifiedLogin::of`].
    pub(super) fn verify(&self, entry: &[u8]) -> Option<VerifiedLogin> {
        self.take(entry).or_else(|| VerifiedLogin::of(entry))
    }

    fn take(&self, entry: &[u8]) -> Option<VerifiedLogin> {
        let Command::SessionOpened(opening) = LogEntry::decode(entry).ok()?.command else { return None };
        let mut tried = self.0.lock();
        let place = tried.iter().position(|login| login.is_of(&opening))?;
        tried.remove(place)
    }
}
