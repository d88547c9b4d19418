//! A node's doubt of its wall clock, after that has jumped against the boot clock.
//!
//! A majority with one bad time source would otherwise give the log a time that it can never take back.

use warifu_protocol::UnixMillis;
use warifu_protocol::health::SteadyClock;

use crate::signer::MonotonicMillis;

/// Both clocks at one instant.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    pub wall: UnixMillis,
    pub boot: MonotonicMillis,
}

impl Reading {
    /// It wraps, because a wall clock may be set to before the boot.
    const fn offset(self) -> u64 {
        self.wall.0.wrapping_sub(self.boot.0)
    }
}

/// A jump that nobody has confirmed. The node stores it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Doubt {
    /// The earlier wall clock, less the boot clock.
    pub offset: u64,
    /// The time of the jump by the earlier clock.
    pub before: UnixMillis,
    /// The time of the jump by the new clock.
    pub after: UnixMillis,
}

impl Doubt {
    /// Returns the time by the earlier clock. A reboot resets the boot clock, and leaves only the time of the jump.
    fn earlier_clock(self, boot: MonotonicMillis) -> UnixMillis {
        UnixMillis(self.offset.wrapping_add(boot.0)).max(self.before)
    }

    /// Returns the time of the jump by a clock that reads `now`, which may be the earlier one or the new one.
    fn time_by(self, now: UnixMillis) -> Option<UnixMillis> {
        [self.before, self.after].into_iter().filter(|time| *time <= now).max()
    }
}

/// Notices jumps, and says which time to go by.
#[derive(Debug)]
pub struct JumpWatch {
    /// A larger step is a jump.
    pub skew_millis: u64,
    /// The last reading that was trusted.
    trusted: Reading,
    steady_since: MonotonicMillis,
    doubt: Option<Doubt>,
}

impl JumpWatch {
    /// Starts to watch, with the doubt that the last process left.
    #[must_use]
    pub const fn new(now: Reading, skew_millis: u64, doubt: Option<Doubt>) -> Self {
        Self { skew_millis, trusted: now, steady_since: now.boot, doubt }
    }

    /// Takes a reading, and returns the time to go by: that of the earlier clock while there is a doubt.
    pub fn look(&mut self, now: Reading) -> UnixMillis {
        let offset = self.trusted.offset();
        let before = UnixMillis(offset.wrapping_add(now.boot.0));
        let doubt = self.doubt.unwrap_or(Doubt { offset, before, after: now.wall });
        let expected = doubt.earlier_clock(now.boot);
        if expected.distance(now.wall) > self.skew_millis {
            self.doubt = Some(doubt);
            return expected;
        }
        self.trust(now);
        now.wall
    }

    /// The doubt at the last reading.
    #[must_use]
    pub const fn doubt(&self) -> Option<Doubt> {
        self.doubt
    }

    /// Takes the wall clock to be right, and ends any doubt.
    pub fn trust(&mut self, now: Reading) {
        if self.doubt.take().is_some() {
            self.steady_since = now.boot;
        }
        self.trusted = now;
    }

    /// Returns what a doubting peer may rely on.
    pub fn steady(&mut self, now: Reading) -> Option<SteadyClock> {
        self.look(now);
        let since = now.wall.minus(now.boot.0.saturating_sub(self.steady_since.0));
        self.doubt.is_none().then_some(SteadyClock { now: now.wall, since })
    }

    /// Ends the doubt if more peers than may lie have this time, and have run without a jump since before it.
    pub fn hear(&mut self, now: Reading, peers: &[SteadyClock], liars: u8) {
        let Some(jump) = self.doubt.and_then(|doubt| doubt.time_by(now.wall)) else { return };
        // A peer that started or jumped later may have the same bad time source, and could not have noticed.
        let agrees = |peer: &&SteadyClock| peer.now.distance(now.wall) <= self.skew_millis && peer.since <= jump;
        if peers.iter().filter(agrees).count() > liars.into() {
            self.trust(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_800_000_000_000;
    const UPTIME: u64 = 9_000_000;
    const SKEW: u64 = 60_000;
    const YEAR: i64 = 365 * 86_400_000;

    /// The clocks at some time after the start, with the wall clock off by `error`.
    const fn at(millis: u64, error: i64) -> Reading {
        Reading {
            wall: UnixMillis((START + millis).saturating_add_signed(error)),
            boot: MonotonicMillis(UPTIME + millis),
        }
    }

    fn after_a_jump(error: i64) -> JumpWatch {
        let mut watch = JumpWatch::new(at(0, 0), SKEW, None);
        watch.look(at(1_000, error));
        watch
    }

    #[test]
    fn a_node_goes_by_its_earlier_clock_until_the_clock_returns() {
        for error in [YEAR, -YEAR, SKEW as i64 + 1, -(START as i64)] {
            let mut watch = after_a_jump(error);
            assert_eq!(watch.look(at(30_000, error)), at(30_000, 0).wall);
            assert_eq!(watch.steady(at(30_000, error)), None);
            assert_eq!(watch.look(at(31_000, 5)), at(31_000, 5).wall);
            assert_eq!(watch.steady(at(40_000, 5)).map(|clock| clock.since), Some(at(31_000, 5).wall));
        }
    }

    #[test]
    fn a_step_within_the_limit_is_followed() {
        let mut watch = after_a_jump(SKEW as i64);
        assert_eq!(watch.look(at(2_000, 2 * SKEW as i64)), at(2_000, 2 * SKEW as i64).wall);
        assert_eq!(watch.doubt(), None);
    }

    #[test]
    fn clock_doubt_survives_restart_or_reboot() {
        let doubt = after_a_jump(YEAR).doubt();
        let mut restarted = JumpWatch::new(at(5_000, YEAR), SKEW, doubt);
        assert_eq!(restarted.look(at(6_000, YEAR)), at(6_000, 0).wall);
        restarted.look(at(7_000, 0));
        assert_eq!(restarted.doubt(), None);

        let booted = Reading { boot: MonotonicMillis(20_000), ..at(600_000, YEAR) };
        let mut rebooted = JumpWatch::new(booted, SKEW, doubt);
        assert_eq!(rebooted.look(booted), at(1_000, 0).wall);
        assert_eq!(rebooted.doubt(), doubt);
    }

    #[test]
    fn only_enough_peers_that_ran_since_before_the_jump_confirm_it() {
        for error in [YEAR, -YEAR] {
            let now = at(9_000, error);
            let peer = |started| SteadyClock { now: now.wall, since: at(started, error).wall };
            let other_time = SteadyClock { now: at(9_000, 0).wall, since: UnixMillis(0) };
            let table = [([peer(0), peer(500)], true), ([peer(0), peer(2_000)], false), ([peer(0), other_time], false)];
            for (peers, is_confirmed) in table {
                let mut watch = after_a_jump(error);
                watch.hear(now, &peers, 1);
                assert_eq!(watch.look(now) == now.wall, is_confirmed, "{peers:?}");
            }
        }
    }

    #[test]
    fn peers_confirm_a_clock_that_was_corrected_during_a_reboot() {
        let booted = Reading { boot: MonotonicMillis(20_000), ..at(600_000, 0) };
        let mut watch = JumpWatch::new(booted, SKEW, after_a_jump(YEAR).doubt());
        watch.hear(booted, &[SteadyClock { now: booted.wall, since: at(2_000, 0).wall }], 0);
        assert!(watch.doubt().is_some());
        watch.hear(booted, &[SteadyClock { now: booted.wall, since: at(0, 0).wall }], 0);
        assert_eq!(watch.doubt(), None);
    }
}
