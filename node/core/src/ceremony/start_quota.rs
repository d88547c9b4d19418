//! The quota of ceremonies that a node may start, so that bulk work leaves room for signing.

use warifu_protocol::UnixMillis;

/// The number of ceremonies that may start in one step. It does not delay running ceremonies, since other nodes wait
/// for them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct StartQuota {
    left: usize,
    waiting: bool,
}

impl StartQuota {
    /// An unlimited quota.
    pub(super) const fn free() -> Self {
        Self { left: usize::MAX, waiting: false }
    }

    /// Sets the quota for this step.
    pub(super) const fn allow(&mut self, count: usize) {
        *self = Self { left: count, waiting: false };
    }

    /// Returns true if a start was deferred since [`Self::allow`].
    pub(super) const fn waiting(self) -> bool {
        self.waiting
    }

    /// Returns true if a ceremony may start now. A ceremony that has used half of its time may always start, because a
    /// node that joins too late is excluded from it.
    pub(super) const fn take(&mut self, now: UnixMillis, deadline: UnixMillis, ceremony_millis_max: u64) -> bool {
        if self.left == 0 && now.0.saturating_add(ceremony_millis_max / 2) < deadline.0 {
            self.waiting = true;
            return false;
        }
        self.left = self.left.saturating_sub(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UnixMillis = UnixMillis(1_000_000);

    #[test]
    fn starts_over_quota_wait_half_timeout() {
        let mut quota = StartQuota::free();
        quota.allow(1);
        let deadline = NOW.plus(20_000);
        assert!(quota.take(NOW, deadline, 20_000) && !quota.waiting());
        assert!(!quota.take(NOW.plus(9_999), deadline, 20_000) && quota.waiting());
        assert!(quota.take(NOW.plus(10_000), deadline, 20_000));
        quota.allow(0);
        assert!(!quota.waiting());
        assert!(!quota.take(NOW, deadline, 20_000));
        quota = StartQuota::free();
        assert!((0..1_000).all(|_| quota.take(NOW, deadline, 20_000)));
    }
}
