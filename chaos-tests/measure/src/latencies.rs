//! Latencies and their quantiles.

use std::fmt;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// Longest time that is told apart from longer ones: above every deadline of a request.
const TIME_MAX: Duration = Duration::from_secs(120);
/// Decimal digits that are kept of a time.
const DIGITS: u8 = 3;

/// A collection of times, each to three digits.
#[derive(Debug, Clone)]
pub struct Latencies(Histogram<u64>);

/// Quantiles of a collection, in microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Spread {
    pub count: u64,
    pub p50_us: f64,
    /// 99 of 100 were at most this.
    pub p99_us: f64,
    pub max_us: f64,
}

/// A time for a table, if there is one.
pub fn optional_seconds(seconds: Option<f64>) -> String {
    seconds.map_or_else(|| "-".to_owned(), |seconds| format!("{seconds:.2}"))
}

impl Default for Latencies {
    fn default() -> Self {
        Self(
            Histogram::new_with_bounds(1, nanos(TIME_MAX), DIGITS)
                .expect("the bounds and digits are within the histogram's"),
        )
    }
}

impl Latencies {
    /// Adds a time; one above two minutes counts as two minutes.
    pub fn record(&mut self, time: Duration) {
        self.0.saturating_record(nanos(time).max(1));
    }

    /// The quantiles; all zero when nothing was collected.
    pub fn spread(&self) -> Spread {
        let micros = |nanos: u64| nanos as f64 / 1e3;
        Spread {
            count: self.0.len(),
            p50_us: micros(self.0.value_at_quantile(0.5)),
            p99_us: micros(self.0.value_at_quantile(0.99)),
            max_us: micros(self.0.max()),
        }
    }
}

impl FromIterator<Duration> for Spread {
    fn from_iter<I: IntoIterator<Item = Duration>>(times: I) -> Self {
        let mut latencies = Latencies::default();
        times.into_iter().for_each(|time| latencies.record(time));
        latencies.spread()
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = |micros: f64| micros / 1e3;
        write!(
            f,
            "p50 {:>9.3} ms  p99 {:>9.3} ms  max {:>9.3} ms",
            millis(self.p50_us),
            millis(self.p99_us),
            millis(self.max_us)
        )
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// The middle one, or the mean of the two in the middle; no number of none.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    sorted.get(middle).map_or(f64::NAN, |upper| upper.midpoint(sorted[sorted.len() - 1 - middle]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_median_is_not_moved_by_one_turn_that_went_wrong() {
        assert_eq!([median(&[900.0, 1.0, 2.0]), median(&[4.0, 1.0, 900.0, 2.0])], [2.0, 3.0]);
        assert!(median(&[]).is_nan());
    }

    #[test]
    fn quantiles_are_those_of_the_times_recorded() {
        let spread: Spread = (1..=99).chain([1_000]).map(Duration::from_millis).collect();
        let near = |value: f64, wanted: f64| (value - wanted).abs() <= wanted / 500.0;
        assert_eq!(spread.count, 100);
        assert!(near(spread.p50_us, 50_000.0), "{spread:?}");
        assert!(near(spread.p99_us, 99_000.0), "{spread:?}");
        assert!(near(spread.max_us, 1_000_000.0), "{spread:?}");
    }
}
