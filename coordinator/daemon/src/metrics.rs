//! Prometheus metrics. Labels are node ids, routes, statuses and fixed sets of values; none names a holder, session or
//! document.
//!
//! Counters and histograms are fed as things happen. Gauges are set only during a scrape, so none is seen half set.

use std::time::{Duration, Instant};

use warifu_api::Problem;
use warifu_coordinator_core::{NodeView, SignFailure, Signed};
use warifu_daemon::connections::Port;
use warifu_metrics::{
    Connections, GaugeVec, Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Links, Registry,
    whole,
};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::transport::LinkStats;
use warifu_protocol::wire::{SignAnswer, SignWork};
use warifu_protocol::{NodeId, Threshold};

use crate::config::CONFIG_BYTES_MAX;
use crate::readiness::{Probe, Readiness};

/// Upper bounds of latencies in seconds: fine where an idle cluster is, coarse up to the deadline.
const LATENCY_BUCKETS: &[f64] =
    &[0.001, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.015, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Values of the labels `outcome` and `result`.
const SIGNED: &str = "signed";
const OPENED: &str = "opened";
const SHARE: &str = "share";
const NOT_YET: &str = "not_yet";
const REFUSED: &str = "refused";
const STALE: &str = "stale";
const UNAVAILABLE: &str = "unavailable";
const FAILED: &str = "failed";

pub(crate) struct Metrics {
    registry: Registry,
    requests: IntCounterVec,
    request_seconds: HistogramVec,
    platform_documents: IntCounterVec,
    platform_document_seconds: HistogramVec,
    logins: IntCounterVec,
    login_seconds: Histogram,
    ocsp_questions: IntCounterVec,
    ocsp_seconds: Histogram,
    ocsp_failing: IntGaugeVec,
    signatures: IntCounterVec,
    signatures_of_any_purpose: IntCounterVec,
    sign_seconds: HistogramVec,
    answers: IntCounterVec,
    culprits: IntCounterVec,
    unproved: IntCounterVec,
    key_faults: IntCounter,
    hedges: IntCounter,
    retries: IntCounter,
    links: Links,
    pool: IntGaugeVec,
    node_up: IntGaugeVec,
    node_confirmed: IntGaugeVec,
    node_excluded: IntGaugeVec,
    node_latency: GaugeVec,
    node_clock_offset: GaugeVec,
    node_lag: GaugeVec,
    cluster_nodes: IntGauge,
    cluster_threshold: IntGauge,
    signers_ready: IntGauge,
    signing_possible: IntGauge,
    logins_possible: IntGauge,
    login_reserve: IntGauge,
    suite_possible: IntGaugeVec,
    suite_reserve: IntGaugeVec,
    suite_keys: IntGaugeVec,
    suite_keys_unable: IntGaugeVec,
    certificate_expiry: IntGaugeVec,
    limit_used: IntGaugeVec,
    node_probe_failing: IntGaugeVec,
    nodes_reached: IntGauge,
    cut_off: IntGauge,
    draining: IntGauge,
    roster_revision: IntGauge,
    connections: Connections,
}

/// The state of the coordinator's HTTP side.
pub(crate) struct OwnState<'a> {
    pub(crate) is_drained: bool,
    pub(crate) ports: [(&'a str, &'a Port); 2],
    /// The use of each limit on work in hand, in percent.
    pub(crate) limits: [(&'a str, usize); 3],
}

/// The latest that is known of a node of the roster.
pub(crate) struct Member {
    pub(crate) node: NodeId,
    pub(crate) view: Option<NodeView>,
    pub(crate) probe: Option<Probe>,
    pub(crate) fails_probes: bool,
    pub(crate) link: LinkStats,
}

/// What a threshold signature is for.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    Document,
    CertificateRequest,
    KeyTest,
}

impl Purpose {
    pub(crate) fn of(work: &SignWork) -> Self {
        match work {
            SignWork::Document { .. } => Self::Document,
            SignWork::Csr { .. } | SignWork::CsrAt { .. } | SignWork::NextCsr { .. } => Self::CertificateRequest,
            SignWork::KeyTest { .. } => Self::KeyTest,
            SignWork::Proof(of) => Self::of(of),
        }
    }

    const fn label(self) -> &'static str {
        match self {
            Self::Document => "document",
            Self::CertificateRequest => "certificate-request",
            Self::KeyTest => "key-test",
        }
    }
}

/// How a question to an OCSP responder ended.
#[derive(Clone, Copy)]
pub(crate) enum OcspOutcome {
    Good,
    Revoked,
    Unknown,
    Refused,
    Failed,
}

impl OcspOutcome {
    const ALL: [Self; 5] = [Self::Good, Self::Revoked, Self::Unknown, Self::Refused, Self::Failed];

    const fn label(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Revoked => "revoked",
            Self::Unknown => "unknown",
            Self::Refused => REFUSED,
            Self::Failed => FAILED,
        }
    }
}

/// A login in progress, which is counted when it is dropped. It has failed if its client stops waiting.
pub(crate) struct Login<'a> {
    metrics: &'a Metrics,
    started: Instant,
    outcome: &'static str,
}

impl Login<'_> {
    pub(crate) fn end(mut self, problem: Option<&Problem>) {
        self.outcome = problem.map_or(OPENED, outcome_of);
    }
}

impl Drop for Login<'_> {
    fn drop(&mut self) {
        self.metrics.logins.with_label_values(&[self.outcome]).inc();
        if self.outcome == OPENED {
            self.metrics.login_seconds.observe(self.started.elapsed().as_secs_f64());
        }
    }
}

/// Tells the service's faults, which count against its objectives, from those of its clients.
const fn outcome_of(problem: &Problem) -> &'static str {
    if problem.status >= 500 { FAILED } else { REFUSED }
}

impl Metrics {
    pub(crate) fn new() -> Self {
        let registry = Registry::new("warifu_coordinator");
        let counters = |name, help, labels: &[&str]| registry.counters(name, help, labels);
        let gauges = |name, help, label| registry.gauges(name, help, &[label]);
        let seconds_by_node = |name, help| registry.float_gauges(name, help, &["node"]);
        let histograms = |name, help, label| registry.histograms(name, help, &[label], LATENCY_BUCKETS);
        gauges("info", "Always 1; `warifu_coordinator_build_info` also has the commit", "version")
            .with_label_values(&[env!("CARGO_PKG_VERSION")])
            .set(1);
        let metrics = Self {
            requests: counters("requests_total", "HTTP requests", &["route", "status"]),
            request_seconds: histograms("request_seconds", "Time from a request's headers to the response", "route"),
            platform_documents: counters(
                "platform_documents_total",
                "Documents of platforms: signed, refused (status 4xx) or failed (status 5xx)",
                &["outcome"],
            ),
            platform_document_seconds: histograms(
                "platform_document_seconds",
                "Time to check and sign a platform's document, including its wait for a turn",
                "suite",
            ),
            logins: counters(
                "logins_total",
                "Logins: opened, refused (status 4xx) or failed (status 5xx, or the client stopped waiting)",
                &["outcome"],
            ),
            login_seconds: registry.histogram("login_seconds", "Time to open a session", LATENCY_BUCKETS),
            ocsp_questions: counters(
                "ocsp_questions_total",
                "Questions to OCSP responders: good, revoked (or on hold), unknown, refused (a bad answer) or failed (no answer)",
                &["outcome"],
            ),
            ocsp_seconds: registry.histogram(
                "ocsp_seconds",
                "Time of a question to an OCSP responder",
                LATENCY_BUCKETS,
            ),
            ocsp_failing: gauges(
                "ocsp_failing",
                "1 when the last question about a card of the CA failed, or its OCSP responder has no address",
                "issuer",
            ),
            signatures: counters(
                "signatures_total",
                "Threshold signatures: signed, refused, stale (the credential changed meanwhile) or unavailable",
                &["purpose", "suite", "outcome"],
            ),
            signatures_of_any_purpose: counters(
                "documents_total",
                "`warifu_coordinator_signatures_total`, summed over all purposes and suites",
                &["outcome"],
            ),
            sign_seconds: histograms("sign_seconds", "Time for a threshold signature of any purpose", "outcome"),
            answers: counters(
                "node_answers_total",
                "Responses of nodes to signing requests: share, not_yet, refused or failed",
                &["node", "result"],
            ),
            culprits: counters("culprits_total", "Invalid signature shares or nonce commitments", &["node"]),
            unproved: counters(
                "proofs_missing_total",
                "RSA partial signatures for which a node returned no proof",
                &["node"],
            ),
            key_faults: registry.counter(
                "key_faults_total",
                "Documents whose proven partial signatures did not combine to a valid signature",
            ),
            hedges: registry.counter("hedges_total", "Signer sets started because another was slow"),
            retries: registry.counter("retries_total", "Signer sets started because another failed"),
            links: Links::new(&registry, "node"),
            pool: gauges("node_commitments", "Unused nonce commitments; 0 while the node does not respond", "node"),
            node_up: gauges("node_up", "1 when the node responds", "node"),
            node_confirmed: gauges("node_confirmed", "1 when the node reports that it is confirmed", "node"),
            node_excluded: gauges(
                "node_excluded",
                "1 when the node is excluded for an invalid signature share or a missing proof",
                "node",
            ),
            node_latency: seconds_by_node("node_latency_seconds", "Smoothed time of a request to the node"),
            node_clock_offset: seconds_by_node(
                "node_clock_offset_seconds",
                "Offset of a responding node's clock from the coordinator's; positive if the node is ahead",
            ),
            node_lag: seconds_by_node(
                "node_lag_seconds",
                "Time for which a node has lacked a log entry that other nodes have applied",
            ),
            cluster_nodes: registry.gauge("cluster_nodes", "Nodes in the roster (n)"),
            cluster_threshold: registry.gauge("cluster_threshold", "Nodes needed for a signature (t)"),
            limit_used: gauges(
                "limit_used_percent",
                "Use of a limit: `configuration`, `bodies`, `documents` or `logins`",
                "limit",
            ),
            node_probe_failing: gauges(
                "node_probe_failing",
                "1 when the node fails the probes along the path of a signature",
                "node",
            ),
            nodes_reached: registry.gauge("nodes_reached", "Nodes that have responded in the last seconds"),
            cut_off: registry
                .gauge("cut_off", "1 when fewer than t nodes are reached, so that documents and logins are refused"),
            draining: registry.gauge("draining", "1 while the coordinator is drained"),
            roster_revision: registry.gauge("roster_revision", "Revision of the roster that the coordinator knows"),
            connections: Connections::new(&registry),
            signers_ready: registry.gauge("signers_ready", "Nodes that can be asked for a share now"),
            signing_possible: registry
                .gauge("signing_possible", "1 when documents can be signed; `/readyz` lists the reasons if not"),
            logins_possible: registry
                .gauge("logins_possible", "1 when holders can log in; `/readyz` lists the reasons if not"),
            login_reserve: registry
                .gauge("login_reserve_sites", "Further nodes that can fail while holders can still log in"),
            suite_possible: gauges("suite_signing_possible", "1 when a key of the suite can sign", "suite"),
            suite_reserve: gauges(
                "suite_reserve_sites",
                "Further nodes that can fail while every key of the suite can still sign",
                "suite",
            ),
            suite_keys: gauges("suite_keys", "Keys in use; absent while they are not counted", "suite"),
            suite_keys_unable: gauges("suite_keys_unable", "Keys that cannot sign now", "suite"),
            certificate_expiry: registry.gauges(
                "certificate_expiry_timestamp_seconds",
                "Unix time at which the HTTPS certificate or an issuer of it (https), or a pinned CA (pinned-ca) ends",
                &["kind", "subject"],
            ),
            registry,
        };
        metrics.begin_at_zero();
        metrics
    }

    /// Creates the series that objectives rest on, because `rate()` misses the event with which a series appears.
    fn begin_at_zero(&self) {
        for outcome in [SIGNED, REFUSED, FAILED] {
            self.platform_documents.with_label_values(&[outcome]);
        }
        for outcome in [OPENED, REFUSED, FAILED] {
            self.logins.with_label_values(&[outcome]);
        }
        for outcome in OcspOutcome::ALL {
            self.ocsp_questions.with_label_values(&[outcome.label()]);
        }
        for suite in [KeyAlgorithm::Rsa, KeyAlgorithm::Ed25519].map(KeyAlgorithm::label) {
            self.platform_document_seconds.with_label_values(&[suite]);
            for purpose in [Purpose::Document, Purpose::CertificateRequest, Purpose::KeyTest] {
                for outcome in [SIGNED, REFUSED, STALE, UNAVAILABLE] {
                    self.signatures.with_label_values(&[purpose.label(), suite, outcome]);
                }
            }
        }
    }

    /// Returns the text exposition format. `members` is called in this scrape's turn, so that no count seems to fall.
    pub(crate) fn expose(
        &self,
        readiness: &Readiness,
        threshold: Threshold,
        members: impl FnOnce() -> Vec<Member>,
    ) -> String {
        self.registry.render(|| {
            self.cluster_threshold.set(threshold.0.into());
            self.set_readiness(readiness);
            let members = members();
            self.set_members(&members);
            self.forget_all_but(&members);
        })
    }

    pub(crate) fn set_config_bytes(&self, bytes: u64) {
        self.limit_used.with_label_values(&["configuration"]).set(whole(100 * bytes / CONFIG_BYTES_MAX));
    }

    pub(crate) fn set_own(&self, own: &OwnState<'_>, reached: usize, is_cut_off: bool, revision: u64) {
        self.nodes_reached.set(whole(reached));
        self.cut_off.set(is_cut_off.into());
        self.roster_revision.set(whole(revision));
        self.draining.set(own.is_drained.into());
        self.connections.set(own.ports);
        for (limit, percent) in own.limits {
            self.limit_used.with_label_values(&[limit]).set(whole(percent));
        }
    }

    fn set_readiness(&self, readiness: &Readiness) {
        self.signers_ready.set(whole(readiness.signers.len()));
        self.signing_possible.set(readiness.no_signature.is_empty().into());
        self.logins_possible.set(readiness.no_login.is_empty().into());
        self.login_reserve.set(if readiness.no_login.is_empty() { whole(readiness.log_reserve) } else { 0 });
        self.suite_keys.reset();
        for suite in &readiness.suites {
            let label = [&suite.suite];
            self.suite_possible.with_label_values(&label).set(suite.reasons.is_empty().into());
            self.suite_reserve.with_label_values(&label).set(whole(suite.reserve));
            self.suite_keys_unable.with_label_values(&label).set(whole(suite.keys_unable));
            if let Some(keys) = suite.keys {
                self.suite_keys.with_label_values(&label).set(whole(keys));
            }
        }
        self.ocsp_failing.reset();
        for (issuer, is_failing) in &readiness.responders_failing {
            self.ocsp_failing.with_label_values(&[issuer]).set((*is_failing).into());
        }
        self.certificate_expiry.reset();
        for ((kind, subject), end) in &readiness.expiries {
            self.certificate_expiry.with_label_values(&[*kind, subject]).set(whole(end.as_secs()));
        }
    }

    fn set_members(&self, members: &[Member]) {
        self.cluster_nodes.set(whole(members.len()));
        self.links.set(members.iter().map(|member| (member.node, member.link)));
        [&self.pool, &self.node_up, &self.node_confirmed, &self.node_excluded].iter().for_each(|gauge| gauge.reset());
        [&self.node_latency, &self.node_clock_offset, &self.node_lag].iter().for_each(|gauge| gauge.reset());
        self.node_probe_failing.reset();
        for member in members {
            // A node that has not been asked yet is neither up nor down.
            let (Some(view), Some(probe)) = (&member.view, &member.probe) else { continue };
            let (label, report) = ([member.node.to_string()], probe.report());
            self.node_up.with_label_values(&label).set(report.is_some().into());
            let is_confirmed = probe.status().is_some_and(|status| status.confirmed);
            self.node_confirmed.with_label_values(&label).set(is_confirmed.into());
            // A node that is down has an alert of its own.
            self.node_probe_failing.with_label_values(&label).set((is_confirmed && member.fails_probes).into());
            self.node_excluded.with_label_values(&label).set(view.excluded.into());
            self.pool.with_label_values(&label).set(report.map_or(0, |_| whole(view.commitments)));
            self.node_lag.with_label_values(&label).set(report.map_or(0.0, |report| report.lag_millis as f64 / 1000.0));
            if let Some(report) = report {
                self.node_clock_offset.with_label_values(&label).set(report.clock_offset_millis as f64 / 1000.0);
            }
            if let Some(micros) = view.latency_micros {
                self.node_latency.with_label_values(&label).set(Duration::from_micros(micros).as_secs_f64());
            }
        }
    }

    /// Drops the counts of nodes that have left, so that no alert on them stays.
    fn forget_all_but(&self, members: &[Member]) {
        let has_left = |number: &u8| members.iter().all(|member| member.node.get() != *number);
        for node in (1..=NodeId::MAX).filter(has_left).map(|number| number.to_string()) {
            // Each fails where nothing was counted.
            let _ = self.unproved.remove_label_values(&[&node]);
            let _ = self.culprits.remove_label_values(&[&node]);
            for result in [SHARE, NOT_YET, REFUSED, FAILED] {
                let _ = self.answers.remove_label_values(&[node.as_str(), result]);
            }
        }
    }

    pub(crate) fn observe_request(&self, route: &str, status: u16, seconds: f64) {
        self.requests.with_label_values(&[route, &status.to_string()]).inc();
        self.request_seconds.with_label_values(&[route]).observe(seconds);
    }

    pub(crate) fn begin_login(&self) -> Login<'_> {
        Login { metrics: self, started: Instant::now(), outcome: FAILED }
    }

    pub(crate) fn observe_ocsp(&self, outcome: OcspOutcome, took: Duration) {
        self.ocsp_questions.with_label_values(&[outcome.label()]).inc();
        self.ocsp_seconds.observe(took.as_secs_f64());
    }

    pub(crate) fn observe_signed_document(&self, algorithm: KeyAlgorithm, took: Duration) {
        self.platform_documents.with_label_values(&[SIGNED]).inc();
        self.platform_document_seconds.with_label_values(&[algorithm.label()]).observe(took.as_secs_f64());
    }

    pub(crate) fn count_unsigned_documents(&self, problem: &Problem, count: usize) {
        self.platform_documents.with_label_values(&[outcome_of(problem)]).inc_by(count as u64);
    }

    pub(crate) fn observe_signing(
        &self,
        purpose: Purpose,
        algorithm: KeyAlgorithm,
        outcome: Result<&Signed, &SignFailure>,
        took: Duration,
    ) {
        let outcome = match outcome {
            Ok(signed) => {
                self.hedges.inc_by(u64::from(signed.hedges));
                self.retries.inc_by(u64::from(signed.attempts.saturating_sub(1 + signed.hedges)));
                SIGNED
            }
            Err(SignFailure::Refused { .. }) => REFUSED,
            Err(SignFailure::ViewStale) => STALE,
            Err(SignFailure::Unavailable { .. }) => UNAVAILABLE,
        };
        self.signatures.with_label_values(&[purpose.label(), algorithm.label(), outcome]).inc();
        self.signatures_of_any_purpose.with_label_values(&[outcome]).inc();
        self.sign_seconds.with_label_values(&[outcome]).observe(took.as_secs_f64());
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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_every_metric() {
        warifu_testkit::must_list_metrics("warifu_coordinator_", &Metrics::new().registry.table_rows());
    }

    #[test]
    fn a_login_whose_client_stops_waiting_has_failed() {
        let metrics = Metrics::new();
        drop(metrics.begin_login());
        assert_eq!(
            (metrics.logins.with_label_values(&[FAILED]).get(), metrics.login_seconds.get_sample_count()),
            (1, 0)
        );
    }
}
