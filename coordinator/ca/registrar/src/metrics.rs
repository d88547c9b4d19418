//! The registrar's metrics. No label names an applicant.

use warifu_metrics::{Connections, IntCounterVec, IntGauge, IntGaugeVec, Registry};

use crate::error::Failure;

pub(crate) struct Metrics {
    pub(crate) registry: Registry,
    pub(crate) ready: IntGauge,
    pub(crate) stalled: IntGauge,
    pub(crate) backup_age: IntGauge,
    pub(crate) undelivered_notices: IntGauge,
    pub(crate) open_applications: IntGaugeVec,
    pub(crate) certificate_expiry: IntGaugeVec,
    pub(crate) connections: Connections,
    submissions: IntCounterVec,
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let registry = Registry::new("warifu_registrar");
        Self {
            ready: registry.gauge("ready", "1 if /readyz reports ready"),
            stalled: registry.gauge("stalled", "1 if no accepted application can advance"),
            backup_age: registry.gauge("backup_age_seconds", "Age of the last daily backup; -1 without one"),
            undelivered_notices: registry.gauge("undelivered_notices", "Notices that the command has not taken yet"),
            open_applications: registry.gauges(
                "open_applications",
                "Applications that are neither done nor refused",
                &["stage"],
            ),
            certificate_expiry: registry.gauges(
                "https_certificate_expiry_timestamp_seconds",
                "Earliest expiry in the chain of the HTTPS certificate",
                &[],
            ),
            submissions: registry.counters(
                "submissions_total",
                "Submissions, as `received` or by error code",
                &["outcome"],
            ),
            connections: Connections::new(&registry),
            registry,
        }
    }

    pub(crate) fn count_submission(&self, failure: Option<&Failure>) {
        let outcome = match failure {
            None => "received",
            Some(Failure::Refused(refusal)) => refusal.reason.code(),
            Some(Failure::Unavailable(_) | Failure::Cluster(_) | Failure::Unconverted(_)) => "unavailable",
            Some(Failure::Request { code, .. }) => code.as_str(),
        };
        self.submissions.with_label_values(&[outcome]).inc();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_every_metric() {
        warifu_testkit::must_list_metrics("warifu_registrar_", &Metrics::new().registry.table_rows());
    }
}
