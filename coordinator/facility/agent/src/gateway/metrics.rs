//! The gateway's metrics.

use std::time::Duration;

use warifu_https::Validity;
use warifu_metrics::{HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, Registry, whole};
use warifu_protocol::Name;

use crate::shared::sessions::Agent;

/// The metrics of one gateway. No label names a holder.
pub(super) struct Metrics {
    registry: Registry,
    documents: IntCounterVec,
    logins: IntCounterVec,
    refused_requests: IntCounterVec,
    sign_seconds: HistogramVec,
    ready: IntGauge,
    sessions: IntGaugeVec,
    unconfirmed_logouts: IntGaugeVec,
    certificate_expiry: IntGaugeVec,
}

impl Metrics {
    pub(super) fn new<'a>(facilities: impl Iterator<Item = &'a Name>) -> Self {
        let registry = Registry::new("warifu_gateway");
        let by_outcome = |name, help| registry.counters(name, help, &["facility", "outcome"]);
        let of_facility = |name, help| registry.gauges(name, help, &["facility"]);
        let metrics = Self {
            documents: by_outcome("documents_total", "Documents, as `signed` or by error code"),
            logins: by_outcome("logins_total", "Logins, as `opened` or by error code"),
            refused_requests: registry.counters(
                "refused_requests_total",
                "Requests that were refused for their token or facility, and refused steps of logins",
                &["code"],
            ),
            sign_seconds: registry.histograms(
                "sign_seconds",
                "Time of a signing request that got status 200",
                &["facility"],
                &SIGN_BUCKETS,
            ),
            ready: registry.gauge("ready", "1 if /readyz reports ready"),
            sessions: of_facility("sessions", "Holders who are logged in"),
            unconfirmed_logouts: of_facility("unconfirmed_logouts", "Logouts that the cluster has not confirmed"),
            certificate_expiry: registry.gauges(
                "https_certificate_expiry_timestamp_seconds",
                "Earliest expiry in the chain of the HTTPS certificate",
                &[],
            ),
            registry,
        };
        // A series that begins at 0 shows its first increase.
        for facility in facilities.map(Name::as_str) {
            for outcome in ["signed", "outcome-unknown", "cluster-unreachable", "busy"] {
                metrics.documents.with_label_values(&[facility, outcome]);
            }
            metrics.logins.with_label_values(&[facility, "opened"]);
            metrics.sign_seconds.with_label_values(&[facility]);
        }
        metrics
    }

    pub(super) fn count_document(&self, facility: &Name, outcome: &str) {
        self.documents.with_label_values(&[facility.as_str(), outcome]).inc();
    }

    pub(super) fn count_login(&self, facility: &Name, outcome: &str) {
        self.logins.with_label_values(&[facility.as_str(), outcome]).inc();
    }

    pub(super) fn count_refusal(&self, code: &str) {
        self.refused_requests.with_label_values(&[code]).inc();
    }

    pub(super) fn time_signing(&self, facility: &Name, time: Duration) {
        self.sign_seconds.with_label_values(&[facility.as_str()]).observe(time.as_secs_f64());
    }

    pub(super) fn set_chain(&self, chain: &[Validity]) {
        match chain.iter().map(|validity| validity.not_after).min() {
            Some(expiry) => self.certificate_expiry.with_label_values::<&str>(&[]).set(whole(expiry.0 / 1000)),
            None => self.certificate_expiry.reset(),
        }
    }

    pub(super) fn render<'a>(&self, is_ready: bool, facilities: impl Iterator<Item = &'a Agent>) -> String {
        self.registry.render(|| {
            self.ready.set(i64::from(is_ready));
            for agent in facilities {
                let label = [agent.config.facility.as_str()];
                let sessions = agent.holders().filter(|state| state.session().is_some()).count();
                self.sessions.with_label_values(&label).set(whole(sessions));
                self.unconfirmed_logouts.with_label_values(&label).set(whole(agent.closings.count()));
            }
        })
    }
}

/// From an Ed25519 signature on one network to the end of the retries.
const SIGN_BUCKETS: [f64; 12] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_every_metric() {
        warifu_testkit::must_list_metrics("warifu_gateway_", &Metrics::new(std::iter::empty()).registry.table_rows());
    }
}
