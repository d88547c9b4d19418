//! The order of coordinators, and the failure that tells the truth about several attempts. The API's client follows the
//! same rules for all other calls.

/// A list of coordinators, which are known by their indexes.
#[derive(Clone, Copy, Debug)]
pub struct Coordinators {
    /// The one that is asked first.
    pub first: usize,
    pub count: usize,
}

impl Coordinators {
    pub fn in_order(self) -> impl Iterator<Item = usize> {
        (self.first..self.count).chain(0..self.first)
    }

    /// Returns the one to ask first after a response: the responder, unless it has failed in a part of the work.
    #[must_use]
    pub const fn first_after(self, responder: usize, has_failed: bool) -> usize {
        (responder + has_failed as usize) % self.count
    }
}

/// What a failed attempt shows of its request, from the least to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Severity {
    NeverSent,
    /// The refusal of a replay ranks below every attempt that was sent, because that attempt may have executed the request.
    Replayed,
    /// The coordinator could not take the request now.
    Unavailable,
    /// The request may have been executed.
    Unknown,
    Refused,
}

/// Chooses between the failures of two attempts at one request.
pub fn decisive<T>(earlier: T, later: T, severity: impl Fn(&T) -> Severity) -> T {
    if severity(&later) > severity(&earlier) { later } else { earlier }
}
