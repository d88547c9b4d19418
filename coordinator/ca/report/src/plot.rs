//! Counts over time as an inline SVG bar chart. It uses no CSS and no script, so it works under any content security
//! policy. The report's page has a frozen chart of its own, so this one may change.

use maud::{Markup, Render, html};
use serde::{Deserialize, Serialize};
use warifu_pages::{Text, grouped};
use warifu_protocol::UnixMillis;

use crate::time::{DAY, HOUR, MINUTE, duration};

/// Bars in a plot; more would be too thin to print.
const BUCKETS_MAX: u64 = 100;
/// The widths of a bucket. Longer periods take a multiple of the last.
const STEPS: [u64; 9] = [MINUTE, 5 * MINUTE, 15 * MINUTE, HOUR, 3 * HOUR, 6 * HOUR, DAY, 7 * DAY, 28 * DAY];
/// Labels on the time axis.
const LABELS_MAX: usize = 7;

const WIDTH: f64 = 720.0;
const LEFT: f64 = 72.0;
const RIGHT: f64 = 690.0;
const TOP: f64 = 30.0;
const BOTTOM: f64 = 150.0;
const HEIGHT: f64 = 174.0;

/// Consecutive intervals of equal length. The fields are part of a report's format.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Buckets {
    pub start: UnixMillis,
    pub step_millis: u64,
    pub count: usize,
}

impl Buckets {
    /// Returns at most 100 buckets that cover the time from `from` until `to`, and begin at round times in Japan.
    #[must_use]
    pub fn covering(from: UnixMillis, to: UnixMillis) -> Self {
        // Rounding the start down can add one bucket.
        let least = to.0.saturating_sub(from.0).div_ceil(BUCKETS_MAX - 1);
        let longest = STEPS[STEPS.len() - 1];
        let step_millis =
            STEPS.into_iter().find(|step| *step >= least).unwrap_or_else(|| least.next_multiple_of(longest));
        let start = from.minus(from.plus(UnixMillis::JAPAN_MILLIS).0 % step_millis.min(DAY));
        Self { start, step_millis, count: to.0.saturating_sub(start.0).div_ceil(step_millis).max(1) as usize }
    }

    /// Returns the bucket that contains a time.
    #[must_use]
    pub fn index_of(self, at: UnixMillis) -> Option<usize> {
        let index = at.0.checked_sub(self.start.0)?.checked_div(self.step_millis)?;
        usize::try_from(index).ok().filter(|index| *index < self.count)
    }

    #[must_use]
    pub const fn start_of(self, index: usize) -> UnixMillis {
        self.start.plus(self.step_millis.saturating_mul(index as u64))
    }

    #[must_use]
    pub const fn end(self) -> UnixMillis {
        self.start_of(self.count)
    }

    /// Returns the length of a bucket in words.
    #[must_use]
    pub fn step_text(self) -> Text {
        duration(self.step_millis)
    }
}

/// The meaning of a series, which chooses its colour. The colours also differ in greyscale.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tone {
    Good,
    Bad,
    Neutral,
}

impl Tone {
    const fn colour(self) -> &'static str {
        match self {
            Self::Good => "#1f5f99",
            Self::Bad => "#e8833a",
            Self::Neutral => "#b4bcc4",
        }
    }
}

/// One quantity over time.
#[derive(Clone, Copy, Debug)]
pub struct Series<'a> {
    pub label: &'a str,
    pub tone: Tone,
    /// One value for each bucket; missing values count as zero.
    pub values: &'a [u64],
}

/// A chart of stacked bars, with axes, a legend with totals, and a tooltip on each bar. It fills its container's width.
#[derive(Clone, Copy, Debug)]
pub struct TimePlot<'a> {
    /// The chart's name for screen readers.
    pub title: &'a str,
    pub buckets: Buckets,
    pub series: &'a [Series<'a>],
}

impl Render for TimePlot<'_> {
    fn render(&self) -> Markup {
        // The buckets may come from a file, so the work is bounded by the values that are really there.
        let filled = self.series.iter().map(|series| series.values.len()).max().unwrap_or(0).min(self.buckets.count);
        let highest = (0..filled).map(|index| self.stacked(index, self.series.len())).max().unwrap_or(0);
        let (tick, ticks) = value_axis(highest);
        let y = |value: u64| BOTTOM - (BOTTOM - TOP) * value as f64 / (tick as f64 * ticks as f64);
        let slot = (RIGHT - LEFT) / self.buckets.count.max(1) as f64;
        let x = |index: usize| LEFT + slot * index as f64;
        let bar = (slot * 0.8).min(48.0);
        let format = if self.buckets.step_millis < DAY { "%m-%d %H:%M" } else { "%Y-%m-%d" };
        let time = |index| self.buckets.start_of(index).format_in_japan(format);
        html! {
            svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } width="100%" role="img" aria-label=(self.title)
                font-size="11" fill="currentColor" {
                (self.legend())
                @for value in (0..=ticks).map(|number| tick.saturating_mul(number)) {
                    line x1=(LEFT) x2=(RIGHT) y1=(round(y(value))) y2=(round(y(value))) stroke="currentColor"
                        stroke-opacity=(if value == 0 { "0.7" } else { "0.15" }) {}
                    text x=(LEFT - 6.0) y=(round(y(value) + 4.0)) text-anchor="end" { (grouped(value)) }
                }
                @for index in (0..self.buckets.count).step_by(self.buckets.count.div_ceil(LABELS_MAX).max(1)) {
                    @let middle = round(x(index) + slot / 2.0);
                    line x1=(middle) x2=(middle) y1=(BOTTOM) y2=(BOTTOM + 4.0) stroke="currentColor" {}
                    text x=(middle) y=(BOTTOM + 17.0) text-anchor="middle" { (time(index)) }
                }
                @for (place, series) in self.series.iter().enumerate() {
                    @for (index, value) in series.values.iter().take(filled).enumerate().filter(|(_, value)| **value > 0) {
                        @let base = y(self.stacked(index, place));
                        // A single event stays visible beside millions.
                        @let height = (BOTTOM - y(*value)).max(1.0);
                        rect x=(round(x(index) + (slot - bar) / 2.0)) y=(round(base - height)) width=(round(bar))
                            height=(round(height)) fill=(series.tone.colour()) {
                            title { (time(index)) " " (series.label) ": " (grouped(*value)) }
                        }
                    }
                }
            }
        }
    }
}

impl TimePlot<'_> {
    /// Returns the sum of the first `series` series in a bucket.
    fn stacked(&self, index: usize, series: usize) -> u64 {
        total(self.series.iter().take(series).filter_map(|series| series.values.get(index)))
    }

    fn legend(&self) -> Markup {
        let width = (RIGHT - LEFT) / self.series.len().max(1) as f64;
        html! {
            @for (place, series) in self.series.iter().enumerate() {
                @let left = round(LEFT + width * place as f64);
                rect x=(left) y="5" width="10" height="10" fill=(series.tone.colour()) {}
                text x=(left + 15.0) y="14" { (series.label) ": " (grouped(total(series.values))) }
            }
        }
    }
}

pub(crate) fn total<'a>(values: impl IntoIterator<Item = &'a u64>) -> u64 {
    values.into_iter().fold(0, |sum, value| sum.saturating_add(*value))
}

/// Returns the distance between grid lines, which is 1, 2 or 5 times a power of ten, and their number above zero.
fn value_axis(highest: u64) -> (u64, u64) {
    let least = highest.div_ceil(4).max(1);
    let power = 10_u64.pow(least.ilog10());
    let tick = [1, 2, 5, 10].into_iter().map(|factor| power.saturating_mul(factor)).find(|tick| *tick >= least);
    let tick = tick.unwrap_or(least);
    (tick, highest.div_ceil(tick).max(1))
}

fn round(coordinate: f64) -> f64 {
    (coordinate * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::japan_time;

    #[test]
    fn buckets_start_at_round_japan_times() {
        let from = UnixMillis(1_800_000_123_456);
        for length in [0, 1, 99 * MINUTE, 100 * MINUTE, DAY, 31 * DAY, 366 * DAY, 4000 * DAY, u64::MAX] {
            let buckets = Buckets::covering(from, from.plus(length));
            assert!(buckets.count <= 100 && buckets.end() >= from.plus(length), "{length}: {buckets:?}");
            assert_eq!(buckets.index_of(from), Some(0));
        }
        let month = Buckets::covering(from, from.plus(31 * DAY));
        assert_eq!((japan_time(month.start).as_str(), month.step_millis), ("2027-01-15 00:00:00", DAY));
        assert_eq!(month.index_of(month.end()), None);
    }

    #[test]
    fn value_axis_reaches_highest_bar_in_round_steps() {
        assert_eq!([0, 3, 9, 41, 3_000_000].map(value_axis), [(1, 1), (1, 3), (5, 2), (20, 3), (1_000_000, 3)]);
    }

    #[test]
    fn plot_draws_each_value_with_escaped_label() {
        let series = [
            Series { label: "<b>signed</b>", tone: Tone::Good, values: &[3, 0, u64::MAX] },
            Series { label: "refused", tone: Tone::Bad, values: &[1] },
        ];
        let buckets = Buckets { start: UnixMillis(0), step_millis: HOUR, count: 3 };
        let svg = TimePlot { title: "\"", buckets, series: &series }.render().into_string();
        assert_eq!(svg.matches("<title>").count(), 3);
        assert!(svg.contains("01-01 09:00 &lt;b&gt;signed&lt;/b&gt;: 3") && !svg.contains("<b>"), "{svg}");
        assert!(!svg.contains("style") && !svg.contains("NaN"), "{svg}");
    }
}
