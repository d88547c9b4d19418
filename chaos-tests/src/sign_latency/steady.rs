//! Documents that come at their own pace, as from clinics all over the country: not as fast as they can be signed, but
//! near it.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::whole::{SESSIONS, sign, throughput};
use crate::open_loop::{Load, NotSigned, Phase};
use crate::plot::Plot;
use crate::scene::Scene;

/// The part of the throughput at which they come.
const PART: f64 = 0.8;
/// Documents that came before this are not measured.
const WARM_UP_TIME: Duration = Duration::from_secs(1);
/// Time that one point of the plot stands for.
const SLICE: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Serialize)]
pub struct Steady {
    /// Documents a second.
    pub rate: u32,
    /// Documents in a call.
    pub batch: u32,
    /// Counts calls.
    pub phase: Phase,
    #[serde(skip)]
    plot: String,
}

/// Has documents come at 80 % of what these callers reach just before, in calls of the same size, each at its own
/// instant.
pub(super) async fn steady(scene: &mut Scene, callers: (u32, u32), time: Duration) -> anyhow::Result<Steady> {
    let sessions = scene.log_in_often(SESSIONS).await?;
    let most = throughput(scene, sessions, callers, time).await?;
    let (rate, batch) = (((most.documents_per_second * PART) as u32).max(1), most.batch);
    // Clinics check what they get on machines of their own, as in the other measurements.
    let load = Load::start_with(scene.log_in_often(SESSIONS).await?, (rate, batch), move |session, seq| async move {
        sign(&session, seq, batch).await.map(|called| called.sets).map_err(|error| NotSigned::from(&error))
    });
    sleep(WARM_UP_TIME).await;
    let from = Instant::now();
    sleep(time).await;
    let until = Instant::now();
    let attempts = load.stop().await?;
    let mut slices = attempts.over_time(from, SLICE);
    slices.iter_mut().for_each(|slice| slice.count *= u64::from(batch));
    let plot = Plot { slice: SLICE, slices: &slices, marks: &[], failures: &[] };
    Ok(Steady { rate, batch, phase: attempts.between(from, until), plot: plot.svg() + &plot.legend() })
}

impl Steady {
    pub(super) fn plot(&self) -> &str {
        &self.plot
    }
}

impl fmt::Display for Steady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} a second, {} a call: {}",
            self.rate,
            self.batch,
            self.phase.to_string().replacen("documents", "calls", 1)
        )
    }
}
