//! The Prometheus registry of a Warifu daemon, with the metrics that all daemons have.
//!
//! `deploy/observability/metrics.md` lists every metric. Each daemon's tests compare it with [`Registry::table_rows`].

mod connections;
mod links;
mod process;
mod registry;

pub use connections::Connections;
pub use links::Links;
pub use prometheus::{GaugeVec, Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};
pub use registry::{Registry, whole};
