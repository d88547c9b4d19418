//! Documents that come at their own pace, as from clinics all over the country: not as fast as they can be signed, but
//! near it.
//!
//! A shared machine changes its speed by half within seconds, and 80 % of what it did a moment ago may be more than it
//! can do now. So saturation and open loop take short turns, each at 80 % of the median of the last three saturations.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::whole::{SESSIONS, saturate, sign};
use crate::measure::median;
use crate::numbers::Numbers;
use crate::open_loop::{Attempts, Load, NotSigned, Phase};
use crate::plot::Plot;
use crate::scene::Scene;

/// The part of the throughput at which they come.
const PART: f64 = 0.8;
/// Of each side of a turn: what is not measured, and what is.
const WARM_UP_TIME: Duration = Duration::from_millis(250);
const TURN_TIME: Duration = Duration::from_secs(1);
/// Time that one point of the plot stands for.
const SLICE: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Serialize)]
pub struct Steady {
    /// Documents a second, in the median turn.
    pub rate: u32,
    /// Documents in a call.
    pub batch: u32,
    /// The calls of all turns.
    pub phase: Phase,
    /// Documents a second at saturation: two to begin with, and one before each turn.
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
    let mut saturations = vec![saturation().await?, saturation().await?];
    let (mut all, mut slices, mut rates, start) = (Attempts::default(), Vec::new(), Vec::new(), Instant::now());
    while (rates.len() as u64) < turns && rates.last().is_none_or(|rate| numbers.left() as f64 > 6.0 * rate) {
        saturations.push(saturation().await?);
        let rate = (PART * median(&saturations[rates.len()..])).max(1.0);
        // Clinics check what they get on machines of their own, as in the other measurements.
        let load = Load::start_with(numbers.clone(), (rate as u32, batch), move |session, seq| async move {
            sign(&session, seq, batch).await.map(|called| called.sets).map_err(|error| NotSigned::from(&error))
        });
        let from = Instant::now() + WARM_UP_TIME;
        sleep(WARM_UP_TIME + TURN_TIME).await;
        let turn = load.stop().await?.since(from);
        slices.extend(turn.over_time(from, SLICE).into_iter().take(TURN_TIME.div_duration_f64(SLICE) as usize));
        all = all.and(turn);
        rates.push(rate);
    }
    slices.iter_mut().for_each(|slice| slice.count *= u64::from(batch));
    let plot = Plot { slice: SLICE, slices: &slices, marks: &[], failures: &[] };
    let (rate, phase) = (median(&rates) as u32, all.between(start, Instant::now()));
    let saturations = saturations.into_iter().map(|saturation| saturation as u32).collect();
    Ok(Steady { rate, batch, phase, saturations, plot: plot.svg() + &plot.legend() })
}

impl Steady {
    pub(super) fn plot(&self) -> &str {
        &self.plot
    }
}

impl fmt::Display for Steady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rate, batch, saturations, phase, .. } = self;
        writeln!(f, "{rate} a second, {batch} a call; saturation between the turns: {saturations:?}")?;
        write!(f, "      {}", phase.to_string().replacen("documents", "calls", 1))
    }
}
