//! An agent: the production core, driven as the agent's shell drives it.
//!
//! A script of calls, logins and faults is played again and again. The agent crashes before its first step the first time,
//! before its second step the next time, and so on, until the script ends without a crash.

mod judge;
mod machine;
mod script;

use warifu_protocol::Refusal;

pub(crate) use self::judge::{DOCUMENTS_GET_SIGNED, ONE_SIGNATURE_PER_ID};
use self::machine::Machine;
use self::script::Script;
use crate::workload::Acknowledged;
use crate::world::World;

/// A coordinator's signature, or the nodes' refusal if that is why there is none.
pub(crate) type Response = Result<Vec<u8>, Option<Refusal>>;

impl World {
    pub(crate) fn try_agent(&mut self) {
        if self.plan.has_agent() {
            self.crash_at_every_step(&Script::draw(&mut self.tree.rng("agent", 0)));
        }
    }

    /// Returns the number of crashes.
    fn crash_at_every_step(&mut self, script: &Script) -> u64 {
        // The holder and the officers keep still, so that the script takes the same steps each time.
        (self.is_warming, self.workload.holders[0].busy_until) = (true, u64::MAX);
        let mut crashes = 0;
        while self.violations.is_empty() && Machine::play(self, script, crashes) {
            crashes += 1;
        }
        (self.is_warming, self.workload.holders[0].busy_until) = (false, self.now);
        // This takes so long that the registry drops expired sessions, which the end of the run would look for.
        self.workload.acknowledged.retain(|what| !matches!(what, Acknowledged::Session(_)));
        self.counters.injected("agent killed", crashes);
        crashes
    }
}

#[cfg(test)]
mod tests {
    use super::script::Act::{self, *};
    use super::script::Fate::*;
    use super::*;
    use crate::plan::{FaultPlan, Focus};

    fn must_hold(down_millis: u64, acts: &[Act]) {
        let mut world = World::found(FaultPlan::draw(1, 0, Some(Focus::Agent)), false).expect("a world");
        world.begin(world.plan.calm_millis());
        let crashes = world.crash_at_every_step(&Script { acts: acts.to_vec(), down_millis });
        assert!(world.violations.is_empty(), "{:#?}", world.violations);
        assert!(crashes > acts.len() as u64 && world.counters.signed_with_rsa > crashes, "{crashes} crashes");
    }

    #[test]
    fn concurrent_calls_get_one_signature() {
        must_hold(1_000, &[Sign(&[(0, 0), (0, 0), (0, 1)]), Sign(&[(0, 1)]), Sign(&[(1, 0), (0, 0)])]);
    }

    #[test]
    fn unwritten_document_is_withheld() {
        must_hold(19_000, &[FailWrite { after: 1, lands: false }, Sign(&[(0, 0)]), Settle]);
    }

    #[test]
    fn lost_response_outlasts_a_refusal() {
        let lose = Calls(&[ResponseLost, TurnedAway]);
        must_hold(1_000, &[lose, Sign(&[(0, 0)]), Settle, Wait(1_000), Sign(&[(0, 1)]), Settle]);
    }

    #[test]
    fn login_completes_earlier_requests() {
        let lose = Calls(&[ResponseLost, TurnedAway]);
        must_hold(1_000, &[lose, Sign(&[(0, 0)]), LogIn(60_000), Sign(&[(0, 0)])]);
    }

    #[test]
    fn document_waits_for_a_running_login() {
        must_hold(1_000, &[Calls(&[Silence]), LogIn(60_000), Sign(&[(0, 0)])]);
    }

    #[test]
    fn old_request_is_replaced_once() {
        let (lose, sign) = (Calls(&[ResponseLost, TurnedAway, RequestLost]), Sign(&[(0, 0)]));
        must_hold(1_000, &[lose, sign, Wait(20_000), sign, sign]);
    }

    #[test]
    fn drawn_script_holds() {
        let outcome = crate::run::run_with(2, 1_000, Some(Focus::Agent), None, World::run).expect("a run");
        assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
        assert!(outcome.counters.faults["agent killed"] > 10);
    }
}
