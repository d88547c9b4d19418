//! Prometheus metrics. Labels are node ids, routes, statuses and fixed sets of values; none names a holder, session or
//! document.

use parking_lot::Mutex;
use prometheus::{
    Encoder, Gauge, GaugeVec, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGaugeVec, Opts, Registry,
    TextEncoder,
};
use warifu_coordinator_core::{NodeView, SignFailure, Signed};
use warifu_protocol::NodeId;
use warifu_protocol::wire::SignAnswer;

use crate::readiness::{Readiness, Report};

/// Upper bounds of latencies in seconds: fine where an idle cluster is, coarse up to the deadline.
const LATENCY_BUCKETS: &[f64] =
    &[0.001, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.015, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

pub(crate) struct Metrics {
    registry: Registry,
    requests: IntCounterVec,
    request_seconds: HistogramVec,
    signatures: IntCounterVec,
    sign_seconds: HistogramVec,
    answers: IntCounterVec,
    culprits: IntCounterVec,
    hedges: IntCounter,
    retries: IntCounter,
    pool: IntGaugeVec,
    node_up: IntGaugeVec,
    node_confirmed: IntGaugeVec,
    node_excluded: IntGaugeVec,
    node_latency: GaugeVec,
    signers_ready: Gauge,
    signing_possible: Gauge,
    logins_possible: Gauge,
    unproved: IntCounterVec,
    key_faults: IntCounter,
    node_clock_offset: GaugeVec,
    node_lag: GaugeVec,
    suite_possible: IntGaugeVec,
    suite_reserve: IntGaugeVec,
    suite_keys: IntGaugeVec,
    suite_keys_unable: IntGaugeVec,
    certificate_expiry: IntGaugeVec,
    /// Held while gauges are set anew and read, so that no scrape misses a series.
    exposing: Mutex<()>,
}

impl Metrics {
    /// A registry of its own, so that several coordinators can live in one process.
    ///
    /// # Panics
    /// Never: names are valid and differ.
    pub(crate) fn new() -> Self {
        let metrics = Self {
            registry: Registry::new(),
            requests: counters("requests_total", "HTTP requests by route and status.", &["route", "status"]),
            request_seconds: histograms(
                "request_seconds",
                "Time from receiving a request's headers to the response.",
                &["route"],
            ),
            signatures: counters("documents_total", "Documents by outcome.", &["outcome"]),
            sign_seconds: histograms("sign_seconds", "Time to produce one threshold signature.", &["outcome"]),
            answers: counters(
                "node_answers_total",
                "Responses of nodes to signing requests, by node and result.",
                &["node", "result"],
            ),
            culprits: counters("culprits_total", "Invalid signature shares or nonce commitments, by node.", &["node"]),
            hedges: IntCounter::new("warifu_coordinator_hedges_total", "Signer sets started because another was slow.")
                .expect(VALID),
            retries: IntCounter::new("warifu_coordinator_retries_total", "Signer sets started because another failed.")
                .expect(VALID),
            pool: gauges("node_commitments", "Unused nonce commitments, by node.", &["node"]),
            node_up: gauges("node_up", "1 if the node responds.", &["node"]),
            node_confirmed: gauges("node_confirmed", "1 if the node reports that it is confirmed.", &["node"]),
            node_excluded: gauges(
                "node_excluded",
                "1 if the node is excluded for an invalid signature share or a missing proof.",
                &["node"],
            ),
            node_latency: GaugeVec::new(opts("node_latency_seconds", "Smoothed latency, by node."), &["node"])
                .expect(VALID),
            signers_ready: Gauge::with_opts(opts("signers_ready", "Nodes that can be asked for a share now."))
                .expect(VALID),
            signing_possible: Gauge::with_opts(opts(
                "signing_possible",
                "1 if documents can be signed now. /readyz lists the reasons if not.",
            ))
            .expect(VALID),
            logins_possible: Gauge::with_opts(opts(
                "logins_possible",
                "1 if holders can log in now. /readyz lists the reasons if not.",
            ))
            .expect(VALID),
            unproved: counters(
                "proofs_missing_total",
                "RSA partial signatures for which a node returned no proof, by node.",
                &["node"],
            ),
            key_faults: IntCounter::with_opts(opts(
                "key_faults_total",
                "Documents whose proven partial signatures did not combine to a valid signature.",
            ))
            .expect(VALID),
            node_clock_offset: GaugeVec::new(
                opts(
                    "node_clock_offset_seconds",
                    "Offset of a node's clock from the coordinator's; positive if the node is ahead.",
                ),
                &["node"],
            )
            .expect(VALID),
            node_lag: GaugeVec::new(
                opts("node_lag_seconds", "Time for which a node has lacked a log entry that other nodes have applied."),
                &["node"],
            )
            .expect(VALID),
            suite_possible: gauges("suite_signing_possible", "1 if a key of the suite can sign now.", &["suite"]),
            suite_reserve: gauges(
                "suite_reserve_sites",
                "Further nodes that can fail while every key of the suite can still sign.",
                &["suite"],
            ),
            suite_keys: gauges("suite_keys", "Keys in use; absent while they are not counted.", &["suite"]),
            suite_keys_unable: gauges("suite_keys_unable", "Keys that cannot sign now.", &["suite"]),
            certificate_expiry: gauges(
                "certificate_expiry_timestamp_seconds",
                "Expiry time of the HTTPS certificate, its issuers and the pinned CAs.",
                &["kind", "subject"],
            ),
            exposing: Mutex::default(),
        };
        metrics.register();
        metrics
    }

    fn register(&self) {
        let collectors: [Box<dyn prometheus::core::Collector>; 26] = [
            Box::new(self.requests.clone()),
            Box::new(self.request_seconds.clone()),
            Box::new(self.signatures.clone()),
            Box::new(self.sign_seconds.clone()),
            Box::new(self.answers.clone()),
            Box::new(self.culprits.clone()),
            Box::new(self.hedges.clone()),
            Box::new(self.retries.clone()),
            Box::new(self.pool.clone()),
            Box::new(self.node_up.clone()),
            Box::new(self.node_confirmed.clone()),
            Box::new(self.node_excluded.clone()),
            Box::new(self.node_latency.clone()),
            Box::new(self.signers_ready.clone()),
            Box::new(self.signing_possible.clone()),
            Box::new(self.logins_possible.clone()),
            Box::new(self.unproved.clone()),
            Box::new(self.key_faults.clone()),
            Box::new(self.node_clock_offset.clone()),
            Box::new(self.node_lag.clone()),
            Box::new(self.suite_possible.clone()),
            Box::new(self.suite_reserve.clone()),
            Box::new(self.suite_keys.clone()),
            Box::new(self.suite_keys_unable.clone()),
            Box::new(self.certificate_expiry.clone()),
            Box::new(version()),
        ];
        for collector in collectors {
            self.registry.register(collector).expect("names differ");
        }
    }

    /// The text exposition format.
    pub(crate) fn expose(&self, readiness: &Readiness) -> String {
        let _exposing = self.exposing.lock();
        self.signers_ready.set(f64::from(u32::try_from(readiness.signers.len()).unwrap_or(u32::MAX)));
        self.signing_possible.set(f64::from(u8::from(readiness.no_signature.is_empty())));
        self.logins_possible.set(f64::from(u8::from(readiness.no_login.is_empty())));
        self.suite_keys.reset();
        for suite in &readiness.suites {
            let label = [&suite.suite];
            self.suite_possible.with_label_values(&label).set(i64::from(suite.reasons.is_empty()));
            self.suite_reserve.with_label_values(&label).set(whole(suite.reserve));
            self.suite_keys_unable.with_label_values(&label).set(whole(suite.keys_unable));
            if let Some(keys) = suite.keys {
                self.suite_keys.with_label_values(&label).set(whole(keys));
            }
        }
        self.certificate_expiry.reset();
        for ((kind, subject), end) in &readiness.expiries {
            self.certificate_expiry.with_label_values(&[*kind, subject]).set(whole(end.as_secs()));
        }
        let mut text = Vec::new();
        match TextEncoder::new().encode(&self.registry.gather(), &mut text) {
            Ok(()) => String::from_utf8_lossy(&text).into_owned(),
            Err(error) => format!("# {error}\n"),
        }
    }

    pub(crate) fn observe_request(&self, route: &str, status: u16, seconds: f64) {
        self.requests.with_label_values(&[route, &status.to_string()]).inc();
        self.request_seconds.with_label_values(&[route]).observe(seconds);
    }

    pub(crate) fn observe_signing(&self, outcome: Result<&Signed, &SignFailure>, seconds: f64) {
        let label = match outcome {
            Ok(signed) => {
                self.hedges.inc_by(u64::from(signed.hedges));
                self.retries.inc_by(u64::from(signed.attempts.saturating_sub(1 + signed.hedges)));
                "signed"
            }
            Err(SignFailure::Refused { .. }) => "refused",
            Err(SignFailure::ViewStale) => "stale",
            Err(SignFailure::Unavailable { .. }) => "unavailable",
        };
        self.signatures.with_label_values(&[label]).inc();
        self.sign_seconds.with_label_values(&[label]).observe(seconds);
    }

    pub(crate) fn count_answer(&self, node: NodeId, answer: &SignAnswer) {
        let result = match answer {
            SignAnswer::CommittedShare { .. } | SignAnswer::Share(_) | SignAnswer::Part(_) | SignAnswer::Proof(_) => {
                SHARE
            }
            SignAnswer::NotYet { .. } => NOT_YET,
            SignAnswer::Refused(_) => REFUSED,
        };
        self.answers.with_label_values(&[node.to_string().as_str(), result]).inc();
    }

    pub(crate) fn count_failure(&self, node: NodeId) {
        self.answers.with_label_values(&[node.to_string().as_str(), FAILED]).inc();
    }

    pub(crate) fn count_culprit(&self, node: NodeId) {
        self.culprits.with_label_values(&[node.to_string()]).inc();
    }

    pub(crate) fn count_unproved(&self, node: NodeId) {
        self.unproved.with_label_values(&[node.to_string()]).inc();
    }

    pub(crate) fn count_key_fault(&self) {
        self.key_faults.inc();
    }

    /// Drops what was measured of a node that has left, so that no alert on it stays.
    pub(crate) fn forget_node(&self, node: NodeId) {
        let node = node.to_string();
        // Each fails where nothing was measured.
        for gauge in [&self.pool, &self.node_up, &self.node_confirmed, &self.node_excluded] {
            let _ = gauge.remove_label_values(&[&node]);
        }
        for gauge in [&self.node_latency, &self.node_clock_offset, &self.node_lag] {
            let _ = gauge.remove_label_values(&[&node]);
        }
        let _ = self.unproved.remove_label_values(&[&node]);
        let _ = self.culprits.remove_label_values(&[&node]);
        for result in [SHARE, NOT_YET, REFUSED, FAILED] {
            let _ = self.answers.remove_label_values(&[node.as_str(), result]);
        }
    }

    /// Records a node's state. `report` is its latest health report, if it responded. The commitments of an
    /// unresponsive node count as zero.
    pub(crate) fn observe_node(&self, node: NodeId, view: &NodeView, report: Option<&Report>) {
        let (label, status) = ([node.to_string()], report.map(|report| &report.health.status));
        self.node_lag.with_label_values(&label).set(report.map_or(0.0, |report| report.lag_millis as f64 / 1000.0));
        match report {
            Some(report) => {
                self.node_clock_offset.with_label_values(&label).set(report.clock_offset_millis as f64 / 1000.0);
            }
            None => drop(self.node_clock_offset.remove_label_values(&label)),
        }
        let commitments = status.map_or(0, |_| view.commitments);
        self.pool.with_label_values(&label).set(i64::try_from(commitments).unwrap_or(i64::MAX));
        self.node_up.with_label_values(&label).set(i64::from(status.is_some()));
        self.node_confirmed.with_label_values(&label).set(i64::from(status.is_some_and(|status| status.confirmed)));
        self.node_excluded.with_label_values(&label).set(i64::from(view.excluded));
        if let Some(micros) = view.latency_micros {
            self.node_latency.with_label_values(&label).set(std::time::Duration::from_micros(micros).as_secs_f64());
        }
    }
}

/// Results of `node_answers_total`.
const SHARE: &str = "share";
const NOT_YET: &str = "not_yet";
const REFUSED: &str = "refused";
const FAILED: &str = "failed";

const VALID: &str = "metric names are valid";

fn whole(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

fn opts(name: &str, help: &str) -> Opts {
    Opts::new(format!("warifu_coordinator_{name}"), help)
}

fn counters(name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    IntCounterVec::new(opts(name, help), labels).expect(VALID)
}

fn gauges(name: &str, help: &str, labels: &[&str]) -> IntGaugeVec {
    IntGaugeVec::new(opts(name, help), labels).expect(VALID)
}

fn histograms(name: &str, help: &str, labels: &[&str]) -> HistogramVec {
    let opts = HistogramOpts::new(format!("warifu_coordinator_{name}"), help).buckets(LATENCY_BUCKETS.to_vec());
    HistogramVec::new(opts, labels).expect(VALID)
}

fn version() -> IntGaugeVec {
    let info = gauges("info", "Always 1. The label gives the coordinator's version.", &["version"]);
    info.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
    info
}
