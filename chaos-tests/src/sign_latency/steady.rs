//! Latency under an open-loop load just below saturation, as from many independent clinics.
//!
//! A shared machine changes its speed by half within seconds, and 80 % of what it did a moment ago may be more than it
//! can do now. So saturation and open loop take short turns, each at 80 % of the median of the last three saturations.
//! The machine may slow down within a turn all the same; the [gauge](super::gauge) says what load that made of it.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep};
use warifu_measure::plot::Plot;
use warifu_measure::{Spread, median};

use super::end_to_end::{SESSIONS, saturate, sign};
use super::gauge::gauged;
use crate::fixture::Fixture;
use crate::numbers::Numbers;
use crate::open_loop::{Attempts, Load, NotSigned, Phase};

/// The part of the throughput at which they come.
const PART: f64 = 0.8;
/// Up to this load the machine has kept its speed: it is a tenth slower at most.
const KEPT_SPEED_LOAD_MAX: f64 = 1.1 * PART;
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
    pub turns: Vec<Turn>,
    /// The calls of the turns in which the machine kept its speed, if that is most of them.
    pub at_kept_speed: Option<Spread>,
    #[serde(skip)]
    plot: String,
}

#[derive(Debug, Clone, Serialize)]
pub struct Turn {
    /// Its documents as a part of saturation at the speed that the machine had meanwhile.
    pub load: f64,
    pub call: Spread,
}

/// Documents a second as a part of saturation at this speed. `by_speed` are saturations, each for one unit of speed.
fn load_at(rate: f64, speed: f64, by_speed: &[f64]) -> f64 {
    rate / (speed * median(by_speed))
}

fn has_kept_speed(load: f64) -> bool {
    load <= KEPT_SPEED_LOAD_MAX
}

fn have_most_kept_speed(loads: impl ExactSizeIterator<Item = f64>) -> bool {
    loads.len() < 2 * loads.filter(|load| has_kept_speed(*load)).count()
}

/// Has documents come at 80 % of what these callers reach just before, in calls of the same size, each at its own
/// instant. Ends before `count` turns when the sessions' numbers run out.
pub(super) async fn steady(
    fixture: &mut Fixture,
    message: &[u8],
    callers: (u32, u32),
    count: u64,
) -> anyhow::Result<Steady> {
    let (numbers, batch) = (Numbers::of(fixture.log_in_often(2 * SESSIONS).await?)?, callers.1);
    // Documents a second, and the same for each unit of the machine's speed.
    let saturation = async || {
        let (reached, speed) = gauged(message, saturate(fixture, &numbers, callers, (WARM_UP_TIME, TURN_TIME))).await?;
        reached.map(|reached| (reached.documents_per_second, reached.documents_per_second / speed))
    };
    // The first fills the pools of commitments.
    saturation().await?;
    let mut saturations = vec![saturation().await?, saturation().await?];
    let (mut all, mut slices, mut rates, start) = (Attempts::default(), Vec::new(), Vec::new(), Instant::now());
    let (mut turns, mut at_kept_speed) = (Vec::new(), Attempts::default());
    while (rates.len() as u64) < count && rates.last().is_none_or(|rate| numbers.left() as f64 > 6.0 * rate) {
        saturations.push(saturation().await?);
        let (reached, by_speed): (Vec<f64>, Vec<f64>) = saturations[rates.len()..].iter().copied().unzip();
        let rate = (PART * median(&reached)).max(1.0);
        // Clinics check what they get on machines of their own, as in the other measurements.
        let load = Load::start_with(numbers.clone(), (rate as u32, batch), move |session, seq| async move {
            sign(&session, seq, batch).await.map(|called| called.sets).map_err(|error| NotSigned::from(&error))
        });
        let from = Instant::now() + WARM_UP_TIME;
        let ((), speed) = gauged(message, sleep(WARM_UP_TIME + TURN_TIME)).await?;
        let calls = load.stop().await?.since(from);
        let turn = Turn { load: load_at(rate, speed, &by_speed), call: calls.between(from, Instant::now()).call };
        if has_kept_speed(turn.load) {
            at_kept_speed = at_kept_speed.and(calls.clone());
        }
        slices.extend(calls.over_time(from, SLICE).into_iter().take(TURN_TIME.div_duration_f64(SLICE) as usize));
        all = all.and(calls);
        turns.push(turn);
        rates.push(rate);
    }
    slices.iter_mut().for_each(|slice| slice.count *= u64::from(batch));
    let plot = Plot { slice: SLICE, slices: &slices, marks: &[], failures: &[] };
    let (rate, phase) = (median(&rates) as u32, all.between(start, Instant::now()));
    let saturations = saturations.into_iter().map(|(reached, _)| reached as u32).collect();
    let is_most = have_most_kept_speed(turns.iter().map(|turn| turn.load));
    let at_kept_speed = is_most.then(|| at_kept_speed.between(start, Instant::now()).call);
    Ok(Steady { rate, batch, phase, saturations, turns, at_kept_speed, plot: plot.svg() + &plot.legend() })
}

impl Steady {
    pub(super) fn plot(&self) -> &str {
        &self.plot
    }
}

impl fmt::Display for Steady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rate, batch, saturations, phase, turns, .. } = self;
        writeln!(f, "{rate} a second, {batch} a request; saturation between the rounds: {saturations:?}")?;
        let told = |turn: &Turn| format!("{:.0} % {:.0} ms", 100.0 * turn.load, turn.call.max_us / 1e3);
        let turns: Vec<String> = turns.iter().map(told).collect();
        writeln!(
            f,
            "      load relative to the machine's current speed, and the slowest request: {}",
            turns.join(", ")
        )?;
        write!(f, "      {}", phase.to_string().replacen("documents", "calls", 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_is_left_out_only_when_the_machine_was_more_than_a_tenth_slower() {
        // Saturation was 1,000 documents a second at a speed of 500.
        let load = |speed| load_at(800.0, speed, &[1.5, 2.0, 9.0]);
        assert_eq!([1_000.0, 500.0, 400.0].map(|speed| (100.0 * load(speed)).round() as u32), [40, 80, 100]);
        assert_eq!([1_000.0, 500.0, 460.0, 450.0].map(|speed| has_kept_speed(load(speed))), [true, true, true, false]);
    }

    #[test]
    fn a_figure_for_kept_speed_needs_more_than_half_of_the_turns() {
        let loads: [&[f64]; 3] = [&[0.8, 0.8, 1.0], &[0.8, 1.0], &[]];
        assert_eq!(loads.map(|loads| have_most_kept_speed(loads.iter().copied())), [true, false, false]);
    }
}
