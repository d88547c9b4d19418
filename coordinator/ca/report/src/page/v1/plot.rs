//! One series of counts over time, as an inline SVG bar chart with a caption.

use maud::{Markup, html};
use warifu_protocol::UnixMillis;

use super::bits::both;
use super::formats::{DAY, duration, format_in_japan, grouped, total};
use crate::facts::Activity;

pub(in crate::page) const BLUE: &str = "#1f5f99";
pub(in crate::page) const ORANGE: &str = "#e8833a";
pub(in crate::page) const GREY: &str = "#b4bcc4";

/// Labels on the time axis.
const LABELS_MAX: usize = 7;

const LEFT: f64 = 72.0;
const RIGHT: f64 = 690.0;
const TOP: f64 = 30.0;
const BOTTOM: f64 = 150.0;

/// Plots one value for each of the activity's buckets.
pub(in crate::page) fn plot(
    [japanese, english]: [&str; 2],
    colour: &str,
    activity: &Activity,
    values: &[u64],
) -> Markup {
    let (label, buckets) = (format!("{japanese} / {english}"), activity.buckets);
    // The buckets come from a file, so the work is bounded by the values that are really there.
    let bars = values.iter().copied().take(buckets.count);
    let (tick, ticks) = value_axis(bars.clone().max().unwrap_or(0));
    let y = |value: u64| BOTTOM - (BOTTOM - TOP) * value as f64 / (tick as f64 * ticks as f64);
    let slot = (RIGHT - LEFT) / buckets.count.max(1) as f64;
    let x = |index: usize| LEFT + slot * index as f64;
    let bar = (slot * 0.8).min(48.0);
    let format = if buckets.step_millis < DAY { "%m-%d %H:%M" } else { "%Y-%m-%d" };
    let start = |index: usize| buckets.start.0.saturating_add(buckets.step_millis.saturating_mul(index as u64));
    let time = |index| format_in_japan(UnixMillis(start(index)), format);
    let [step_ja, step_en] = duration(buckets.step_millis);
    html! {
        "\n"
        figure {
            svg viewBox="0 0 720 174" width="100%" role="img" aria-label=(label) font-size="11" fill="currentColor" {
                rect x=(LEFT) y="5" width="10" height="10" fill=(colour) {}
                text x=(LEFT + 15.0) y="14" { (label) ": " (grouped(total(values.iter().copied()))) }
                @for value in (0..=ticks).map(|number| tick.saturating_mul(number)) {
                    line x1=(LEFT) x2=(RIGHT) y1=(round(y(value))) y2=(round(y(value))) stroke="currentColor"
                        stroke-opacity=(if value == 0 { "0.7" } else { "0.15" }) {}
                    text x=(LEFT - 6.0) y=(round(y(value) + 4.0)) text-anchor="end" { (grouped(value)) }
                }
                @for index in (0..buckets.count).step_by(buckets.count.div_ceil(LABELS_MAX).max(1)) {
                    @let middle = round(x(index) + slot / 2.0);
                    line x1=(middle) x2=(middle) y1=(BOTTOM) y2=(BOTTOM + 4.0) stroke="currentColor" {}
                    text x=(middle) y=(BOTTOM + 17.0) text-anchor="middle" { (time(index)) }
                }
                @for (index, value) in bars.enumerate().filter(|(_, value)| *value > 0) {
                    // A single event stays visible beside millions.
                    @let height = (BOTTOM - y(value)).max(1.0);
                    rect x=(round(x(index) + (slot - bar) / 2.0)) y=(round(BOTTOM - height)) width=(round(bar))
                        height=(round(height)) fill=(colour) {
                        title { (time(index)) " " (label) ": " (grouped(value)) }
                    }
                }
            }
            figcaption.inline { (both(&format!("棒 1 本は {step_ja}、日本時間"), &format!("One bar is {step_en}; JST"))) }
        }
    }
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
