//! Documents that come at their own pace, as from clinics all over the country: not as fast as they can be signed, but
//! near it.
//!
//! A shared machine changes its speed by half within seconds, and 80 % of what it did a moment ago may be more than it
//! can do now. So saturation and open loop take short turns. A turn was at 80 % only if the saturation after it is that
//! before it; latencies are given of those turns, and of all.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::whole::{SESSIONS, saturate, sign};
use crate::numbers::Numbers;
use crate::open_loop::{Attempts, Load, NotSigned, Phase};
use crate::plot::Plot;
use crate::scene::Scene;

/// The part of the throughput at which they come.
const PART: f64 = 0.8;
/// How far the saturations on both sides of a turn may differ.
const DRIFT_MAX: f64 = 0.1;
/// Of each side of a turn: what is not measured, and what is.
const WARM_UP_TIME: Duration = Duration::from_millis(250);
const TURN_TIME: Duration = Duration::from_secs(1);
/// Time that one point of the plot stands for.
const SLICE: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Serialize)]
pub struct Steady {
    /// Documents a second, over all turns.
    pub rate: u32,
    /// Documents in a call.
    pub batch: u32,
    /// The calls of all turns.
    pub phase: Phase,
    /// Those of the turns in which the machine kept its speed.
    pub at_same_speed: Phase,
    /// Documents a second at saturation, before the first turn and after each.
    pub saturations: Vec<u32>,
    #[serde(skip)]
    plot: String,
}

/// Has documents come at 80 % of what these callers reach just before, in calls of the same size, each at its own
/// instant. Ends before `turns` when the sessions' numbers run out.
pub(super) async fn steady(scene: &mut Scene, callers: (u32, u32), turns: u64) -> anyhow::Result<Steady> {
    let (numbers, batch) = (Numbers::of(scene.log_in_often(2 * SESSIONS).await?)?, callers.1);
    let saturation =
        async || anyhow::Ok(saturate(scene, &numbers, callers, (WARM_UP_TIME, TURN_TIME)).await?.documents_per_second);
    // The first fills the pools of commitments.
    saturation().await?;
    let (mut before, start) = (saturation().await?, Instant::now());
    let (mut all, mut kept, mut saturations) = (Attempts::default(), Attempts::default(), vec![before as u32]);
    while saturations.len() as u64 <= turns && numbers.left() as f64 > 5.0 * before {
        let rate = ((before * PART) as u32).max(1);
        // Clinics check what they get on machines of their own, as in the other measurements.
        let load = Load::start_with(numbers.clone(), (rate, batch), move |session, seq| async move {
            sign(&session, seq, batch).await.map(|called| called.sets).map_err(|error| NotSigned::from(&error))
        });
        let from = Instant::now() + WARM_UP_TIME;
        sleep(WARM_UP_TIME + TURN_TIME).await;
        let (turn, after) = (load.stop().await?, saturation().await?);
        all = all.and(turn.since(from));
        if (after / before - 1.0).abs() <= DRIFT_MAX {
            kept = kept.and(turn.since(from));
        }
        saturations.push(after as u32);
        before = after;
    }
    let mut slices = all.over_time(start, SLICE);
    slices.iter_mut().for_each(|slice| slice.count *= u64::from(batch));
    let plot = Plot { slice: SLICE, slices: &slices, marks: &[], failures: &[] };
    let [phase, at_same_speed] = [all, kept].map(|attempts| attempts.between(start, Instant::now()));
    let rate = (PART * f64::from(saturations.iter().sum::<u32>()) / saturations.len() as f64) as u32;
    Ok(Steady { rate, batch, phase, at_same_speed, saturations, plot: plot.svg() + &plot.legend() })
}

impl Steady {
    pub(super) fn plot(&self) -> &str {
        &self.plot
    }

    /// In milliseconds, at 80 %; no number if the machine kept its speed in no turn.
    pub(super) fn p99(&self) -> f64 {
        if self.at_same_speed.call.count == 0 { f64::NAN } else { self.at_same_speed.call.p99_us / 1e3 }
    }
}

impl fmt::Display for Steady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rate, batch, saturations, .. } = self;
        let calls = |phase: &Phase| phase.to_string().replacen("documents", "calls", 1);
        writeln!(f, "{rate} a second, {batch} a call; saturation between the turns: {saturations:?}")?;
        writeln!(f, "      machine kept its speed {}", calls(&self.at_same_speed))?;
        write!(f, "      all turns              {}", calls(&self.phase))
    }
}
