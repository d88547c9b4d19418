//! The gateway's metrics.

use std::sync::Arc;
use std::time::Duration;

use warifu_daemon::connections::Port;
use warifu_daemon::health;
use warifu_https::Validity;
use warifu_metrics::{Connections, HistogramVec, IntCounterVec, IntGauge, IntGaugeVec, Registry, whole};
use warifu_protocol::Name;

use crate::shared::roster::Roster;
use crate::shared::sessions::Agent;

/// The metrics of one gateway. No label names a holder.
pub(super) struct Metrics {
    registry: Registry,
    documents: IntCounterVec,
    logins: IntCounterVec,
    refused_requests: IntCounterVec,
    sign_seconds: HistogramVec,
    ready: IntGauge,
    facility_ready: IntGaugeVec,
    crl_problems: IntGauge,
    roster_problems: IntGauge,
    reload_failed: IntGauge,
    requests: IntCounterVec,
    sessions: IntGaugeVec,
    unconfirmed_logouts: IntGaugeVec,
    certificate_expiry: IntGaugeVec,
    roster_revision: IntGauge,
    connections: Connections,
    pub(super) ports: Ports,
}

/// The gateway's ports, whose connections the metrics count.
pub(super) struct Ports {
    pub(super) https: Arc<Port>,
    pub(super) mutual: Arc<Port>,
    pub(super) metrics: Arc<Port>,
}

impl Metrics {
    pub(super) fn new() -> Self {
        let registry = Registry::new("warifu_gateway");
        let by_outcome = |name, help| registry.counters(name, help, &["facility", "outcome"]);
        let of_facility = |name, help| registry.gauges(name, help, &["facility"]);
        Self {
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
            facility_ready: of_facility(
                "facility_ready",
                "1 if a coordinator has confirmed that the facility's terminal can log holders in",
            ),
            crl_problems: registry
                .gauge("crl_problems", "Failing CRL sources in `[trust]`, and CAs that no fresh CRL covers"),
            roster_problems: registry.gauge("roster_problems", "Reasons why the roster may be outdated"),
            reload_failed: registry.gauge("reload_failed", "1 if the last reload failed"),
            requests: registry.counters(
                "requests_total",
                "Requests, by the line of the token in its file, or 0 for a client certificate",
                &["application", "token"],
            ),
            sessions: of_facility("sessions", "Holders who are logged in"),
            unconfirmed_logouts: of_facility("unconfirmed_logouts", "Logouts that the cluster has not confirmed"),
            certificate_expiry: registry.gauges(
                "https_certificate_expiry_timestamp_seconds",
                "Earliest expiry in the chain of the HTTPS certificate",
                &[],
            ),
            roster_revision: registry.gauge("roster_revision", "Revision of the roster that the gateway knows"),
            connections: Connections::new(&registry),
            ports: Ports {
                https: Port::new(CONNECTIONS_MAX),
                mutual: Port::new(CONNECTIONS_MAX),
                metrics: Port::new(health::CONNECTIONS_MAX),
            },
            registry,
        }
    }

    /// A series that begins at 0 shows its first increase.
    pub(super) fn add_facilities<'a>(&self, facilities: impl Iterator<Item = &'a Name>) {
        for facility in facilities.map(Name::as_str) {
            for outcome in ["signed", "outcome-unknown", "cluster-unreachable", "busy"] {
                self.documents.with_label_values(&[facility, outcome]);
            }
            self.logins.with_label_values(&[facility, "opened"]);
            self.sign_seconds.with_label_values(&[facility]);
        }
    }

    pub(super) fn count_request(&self, application: &Name, line: usize) {
        self.requests.with_label_values(&[application.as_str(), &line.to_string()]).inc();
    }

    pub(super) fn set_roster(&self, roster: &Roster) {
        self.roster_problems.set(whole(roster.problems().len()));
        self.roster_revision.set(whole(roster.chain().cluster().revision()));
    }

    pub(super) fn set_reload_failed(&self, has_failed: bool) {
        self.reload_failed.set(has_failed.into());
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

    pub(super) fn render<'a>(
        &self,
        is_ready: bool,
        crl_problems: usize,
        facilities: impl Iterator<Item = (&'a Agent, bool)>,
    ) -> String {
        self.registry.render(|| {
            self.ready.set(i64::from(is_ready));
            let Ports { https, mutual, metrics } = &self.ports;
            self.connections.set([("https", &**https), ("mutual", mutual), ("metrics", metrics)]);
            self.crl_problems.set(whole(crl_problems));
            // A facility that has left must not keep an alert firing.
            for gauges in [&self.facility_ready, &self.sessions, &self.unconfirmed_logouts] {
                gauges.reset();
            }
            for (agent, is_ready) in facilities {
                let label = [agent.config.facility.as_str()];
                let sessions = agent.holders().filter(|state| state.has_session()).count();
                self.facility_ready.with_label_values(&label).set(is_ready.into());
                self.sessions.with_label_values(&label).set(whole(sessions));
                self.unconfirmed_logouts.with_label_values(&label).set(whole(agent.stores.closings.count()));
            }
        })
    }
}

/// Connections of one listener: many times what one application may use for a facility. Further ones are closed.
const CONNECTIONS_MAX: u32 = 16 * 1024;
/// From an Ed25519 signature on one network to the end of the retries.
const SIGN_BUCKETS: [f64; 12] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_every_metric() {
        warifu_testkit::must_list_metrics("warifu_gateway_", &Metrics::new().registry.table_rows());
    }
}
