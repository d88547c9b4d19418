//! `custody --refresh-rsa`: the effect of RSA key refresh on signing, and the growth of its duration with the number of
//! keys.

use std::time::Duration;

use warifu_protocol::OfficerRole;

use crate::fixture::NODES;
use crate::scenario::{Scenario, Step};
use crate::sign_latency::{Bound, Goal};

/// For each count, ascending: imports keys until there are so many, signs alone for `quiet`, and refreshes all keys.
pub(crate) async fn measure(scenario: &mut Scenario, counts: &[u32], quiet: Duration) -> anyhow::Result<()> {
    let mut imported = 0;
    for &count in counts {
        scenario.import_rsa_keys(imported, count - imported).await?;
        imported = count;
        scenario.quiet(quiet).await?;
        let epochs = scenario.bulk(1).epochs().await?;
        // A step of its own: the time to unlock the officers' keys would flatter the larger count.
        let order = async |scenario: &mut Scenario| {
            scenario.commands.approved(OfficerRole::SecurityOfficer, &["credential", "refresh-all"]).await?;
            Ok("the order is in the log".to_owned())
        };
        scenario.step("officers order a refresh of all keys", order).await?;
        let refresh = async |scenario: &mut Scenario| scenario.refreshed(&epochs, NODES.into()).await;
        scenario.step(&step_name(count), refresh).await?;
    }
    Ok(())
}

fn step_name(count: u32) -> String {
    format!("refresh of {count} RSA keys")
}

/// The goals for the largest count. There are none if its refresh did not run.
pub(crate) fn goals(steps: &[Step], counts: &[u32]) -> Vec<Goal> {
    // Each refresh follows its quiet step and its order.
    let measured = |count: Option<&u32>| {
        let count = *count?;
        let [quiet, _, refresh] =
            steps.array_windows().find(|[_, _, step]| step.holds && step.step == step_name(count))?;
        let slowdown = refresh.signing.as_ref()?.call.p99_us / quiet.signing.as_ref()?.call.p99_us;
        Some((slowdown, refresh.seconds / f64::from(count)))
    };
    let (Some((_, fewest)), Some((slowdown, most))) = (measured(counts.first()), measured(counts.last())) else {
        return Vec::new();
    };
    let mut goals = vec![Goal::new("p99 during the refresh / p99 without it", slowdown, Bound::AtMost(3.0))];
    if counts.len() > 1 {
        goals.push(Goal::new("time per key, at the most keys / at the fewest", most / fewest, Bound::AtMost(1.5)));
    }
    goals
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::open_loop::Phase;
    use warifu_measure::{Latencies, Spread};

    #[test]
    fn goals_compare_last_refresh_with_baselines() {
        let step = |step: String, seconds, p99_us| {
            let call = Spread { p99_us, ..Latencies::default().spread() };
            let signing = Some(Phase { attempted: 1, failed: 0, retried: 0, call, first_failure: None });
            Step { step, seconds, result: String::new(), holds: true, signing }
        };
        let quiet = |p99_us| step("quiet".to_owned(), 20.0, p99_us);
        let refresh = |count, seconds, p99_us| step(step_name(count), seconds, p99_us);
        let order = || step("order".to_owned(), 2.0, 99.0);
        let steps = [quiet(5.0), order(), refresh(100, 10.0, 50.0), quiet(8.0), order(), refresh(1_000, 200.0, 16.0)];
        let judged = |counts| Vec::from_iter(goals(&steps, counts).iter().map(|goal| (goal.measured, goal.met)));
        assert_eq!(judged(&[100, 1_000]), [(2.0, true), (2.0, false)]);
        assert_eq!(judged(&[100]), [(10.0, false)]);
        assert_eq!(judged(&[100, 2_000]), []);
    }
}
