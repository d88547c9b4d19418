//! The way back from a log whose time is in the future.

use anyhow::ensure;
use warifu_client::clock::now;
use warifu_protocol::{OrderCommand, UnixMillis};
use warifu_testkit::ensure_eq;

use super::DOCTOR;
use super::clock::Clock;
use super::sites::with_journals;
use crate::cluster::{READY, Running};

const ALL: &[u8] = &[1, 2, 3];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime and a release run"]
async fn recovery_returns_future_cluster_to_true_time() -> anyhow::Result<()> {
    let Some(clock) = Clock::take_over()? else { return Ok(()) };
    let mut run = with_journals(3, 2).await?;
    let doctor = run.holder("doctor", DOCTOR).await?;
    let before = run.certified("before", DOCTOR).await?;
    let during = run.certified("during", DOCTOR).await?;
    run.cluster.order(OrderCommand::Revoke { credential: before }, None).await?;

    // The only points are made in the future, so the plan must set one back.
    run.stop_and_set(&clock, 20, 1)?;
    run.cluster.revive(READY).await?;
    run.complete_point(ALL).await?;
    run.cluster.order(OrderCommand::Suspend { credential: during }, None).await?;
    run.journalled(ALL, "credential-suspended").await?;

    run.stop_and_set(&clock, 0, 2)?;
    let offers = run.collect(ALL, "offer", "offer")?;
    run.ends(1, &format!("recover plan {offers} --out refused"))?.says("--accept-future-time 1 2 3")?;
    let plan = run.approved_plan("plan", &format!("{offers} --accept-future-time 1 2 3"))?;
    let point_time: UnixMillis = serde_json::from_value(plan["point"]["at"].clone())?;
    ensure!(point_time > now() && !plan["future_time"].is_null(), "{plan}");
    run.finish(ALL, "plan")?;
    run.come_back(ALL).await?;

    for (holder, state) in [("before", "revoked"), ("during", "suspended")] {
        ensure_eq!(run.shown(holder)?["state"], state);
    }
    run.complete_point(ALL).await?;
    let offers = run.collect(ALL, "drill", "offer --drill")?;
    let drill = run.json(&format!("recover plan --drill {offers} --accept-future-time 1 2 3 --out drill"))?;
    let point_time: UnixMillis = serde_json::from_value(drill["point"]["at"].clone())?;
    ensure!(point_time <= now(), "the new cluster's point is not offered: {drill}");
    run.sign_as(&doctor, "after").await?;
    run.proves("after").await
}

impl Running {
    /// A running node would doubt a clock that jumps, so everything is stopped first.
    fn stop_and_set(&mut self, clock: &Clock, day: u64, hour: u64) -> anyhow::Result<()> {
        self.cluster.kill_coordinator(0);
        self.cluster.kill_all_nodes();
        clock.set(day, hour)
    }
}
