//! What an application, a holder and bad luck do to an agent.

use warifu_testkit::Dice;

#[derive(Debug)]
pub(super) struct Script {
    pub(super) acts: Vec<Act>,
    /// The time from a crash to the next start.
    pub(super) down_millis: u64,
}

/// The acts follow each other at once, so calls and logins overlap.
#[derive(Clone, Copy, Debug)]
pub(super) enum Act {
    /// One call with these ids and contents, each 0 or 1.
    Sign(&'static [(u8, u8)]),
    /// A login for so many milliseconds.
    LogIn(u64),
    LogOut,
    /// The next calls to coordinators end so.
    Calls(&'static [Fate]),
    /// A write fails after so many others. It may be on disk all the same.
    FailWrite {
        after: u64,
        lands: bool,
    },
    Wait(u64),
    /// Wait until all calls and logins have ended.
    Settle,
}

/// What happens to a call to a coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    NoConnection,
    RequestLost,
    /// The coordinator refuses the whole call.
    TurnedAway,
    /// The coordinator's process dies once it has asked the nodes.
    CoordinatorKilled,
    /// The connection breaks when the documents are signed.
    ResponseLost,
    /// The documents are signed, and the connection stays silent.
    Silence,
}

impl Script {
    pub(super) fn draw(dice: &mut Dice) -> Self {
        use Fate::*;
        const CALLS: [&[(u8, u8)]; 5] = [&[(0, 0)], &[(0, 0)], &[(0, 1)], &[(0, 0), (1, 0)], &[(1, 1), (0, 0), (0, 1)]];
        const FATES: [&[Fate]; 7] = [
            &[NoConnection, NoConnection, RequestLost],
            &[NoConnection, TurnedAway],
            &[ResponseLost, TurnedAway],
            &[ResponseLost, ResponseLost, ResponseLost],
            &[Silence, TurnedAway],
            &[Silence, RequestLost, Silence],
            &[CoordinatorKilled],
        ];
        // The longer ones outlast a request for an RSA key, and one that the policy would accept.
        const PAUSES: [u64; 5] = [1_000, 1_000, 4_000, 19_000, 31_000];
        fn one_of<T: Copy>(dice: &mut Dice, all: &[T]) -> T {
            *dice.pick(all).expect("the list is not empty")
        }
        let mut acts = Vec::new();
        for _ in 0..dice.between(3, 4) {
            acts.push(match dice.below(10) {
                0..5 => Act::Calls(one_of(dice, &FATES)),
                5..8 => Act::FailWrite { after: dice.below(3), lands: dice.permille(500) },
                _ => Act::LogIn(one_of(dice, &[4_000, 60_000])),
            });
            acts.push(Act::Sign(one_of(dice, &CALLS)));
            acts.push(match dice.below(10) {
                0..4 => Act::Settle,
                4..6 => Act::Wait(one_of(dice, &PAUSES)),
                6..8 => Act::LogIn(60_000),
                8 => Act::LogOut,
                _ => Act::Wait(0),
            });
        }
        Self { acts, down_millis: one_of(dice, &PAUSES) }
    }
}
