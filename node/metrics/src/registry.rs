//! Creates, describes and renders a daemon's metrics.

use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::{
    GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    TextEncoder,
};

use crate::process::Process;

/// The metrics of one daemon. Several registries can live in one process.
///
/// The methods that create a metric put the daemon's prefix before its name. They panic if the name is invalid or taken.
pub struct Registry {
    prefix: &'static str,
    metrics: Described,
    /// Locked for a whole scrape, so that no scrape sees what another has only half set.
    process: Mutex<Process>,
}

/// Metrics, each with its row of the manual's table.
#[derive(Default)]
pub(crate) struct Described {
    registry: prometheus::Registry,
    rows: Mutex<Vec<String>>,
}

impl Described {
    pub(crate) fn add<M: Collector + Clone + 'static>(&self, kind: &str, metric: prometheus::Result<M>) -> M {
        let metric = metric.expect("the names of a metric and of its labels are valid");
        self.registry.register(Box::new(metric.clone())).expect("no two metrics have one name");
        for described in metric.desc() {
            let labels: Vec<String> = described.variable_labels.iter().map(|label| format!("`{label}`")).collect();
            let row = format!("| `{}` | {kind} | {} | {} |", described.fq_name, labels.join(", "), described.help);
            self.rows.lock().push(row);
        }
        metric
    }
}

impl Registry {
    /// Creates a registry with `build_info` and the metrics of the process. `prefix` is like `warifu_node`.
    #[must_use]
    pub fn new(prefix: &'static str) -> Self {
        let metrics = Described::default();
        let registry = Self { prefix, process: Mutex::new(Process::new(&metrics)), metrics };
        registry
            .gauges("build_info", "Always 1; the labels identify the running program", &["version", "commit"])
            .with_label_values(&[env!("CARGO_PKG_VERSION"), env!("WARIFU_BUILD_COMMIT")])
            .set(1);
        registry
    }

    /// Creates a counter.
    pub fn counter(&self, name: &str, help: &str) -> IntCounter {
        self.metrics.add("counter", IntCounter::with_opts(self.options(name, help)))
    }

    /// Creates a counter with labels.
    pub fn counters(&self, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
        self.metrics.add("counter", IntCounterVec::new(self.options(name, help), labels))
    }

    /// Creates a gauge.
    pub fn gauge(&self, name: &str, help: &str) -> IntGauge {
        self.metrics.add("gauge", IntGauge::with_opts(self.options(name, help)))
    }

    /// Creates a gauge with labels. Without any, it is a gauge that is absent until it is set.
    pub fn gauges(&self, name: &str, help: &str, labels: &[&str]) -> IntGaugeVec {
        self.metrics.add("gauge", IntGaugeVec::new(self.options(name, help), labels))
    }

    /// Creates a gauge with labels whose values have fractions.
    pub fn float_gauges(&self, name: &str, help: &str, labels: &[&str]) -> GaugeVec {
        self.metrics.add("gauge", GaugeVec::new(self.options(name, help), labels))
    }

    /// Creates a histogram. `buckets` are ascending upper bounds.
    pub fn histogram(&self, name: &str, help: &str, buckets: &[f64]) -> Histogram {
        let options = HistogramOpts::from(self.options(name, help)).buckets(buckets.to_vec());
        self.metrics.add("histogram", Histogram::with_opts(options))
    }

    /// Creates a histogram with labels.
    pub fn histograms(&self, name: &str, help: &str, labels: &[&str], buckets: &[f64]) -> HistogramVec {
        let options = HistogramOpts::from(self.options(name, help)).buckets(buckets.to_vec());
        self.metrics.add("histogram", HistogramVec::new(options, labels))
    }

    /// Calls `update`, and returns all metrics in the text exposition format. Scrapes take turns, so `update` may reset
    /// a metric and set it again.
    pub fn render(&self, update: impl FnOnce()) -> String {
        let process = self.process.lock();
        process.update();
        update();
        TextEncoder::new().encode_to_string(&self.metrics.registry.gather()).expect("gathered metrics have values")
    }

    /// Returns a Markdown row for each metric: its name, type, labels and meaning.
    #[must_use]
    pub fn table_rows(&self) -> Vec<String> {
        self.metrics.rows.lock().clone()
    }

    fn options(&self, name: &str, help: &str) -> Opts {
        Opts::new(name, help).namespace(self.prefix)
    }
}

/// Converts a count to a gauge's value, saturating.
pub fn whole(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_scrape_sees_a_gauge_that_another_has_reset() {
        let registry = Registry::new("test");
        let up = registry.gauges("up", "1 if it is up", &["node"]);
        let update = || {
            up.reset();
            std::thread::yield_now();
            up.with_label_values(&["1"]).add(1);
        };
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..50).for_each(|_| assert!(registry.render(update).contains("up{node=\"1\"} 1\n"))));
            }
        });
    }

    #[test]
    fn every_daemon_reports_build_with_process_metrics() {
        let page = Registry::new("test").render(|| {});
        let value = |start: &str| page.lines().find(|line| line.starts_with(start))?.rsplit(' ').next()?.parse().ok();
        assert!(page.contains(concat!("version=\"", env!("CARGO_PKG_VERSION"), "\"} 1\n")), "{page}");
        for (name, range) in [
            ("process_resident_memory_bytes", 1e5..1e9),
            ("process_start_time_seconds", 1e9..1e10),
            ("process_cpu_seconds_total", 1e-6..100.0),
        ] {
            assert!(value(name).is_some_and(|value: f64| range.contains(&value)), "{name}: {page}");
        }
    }
}
