//! The node's metrics, on a registry of its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::{
    Encoder as _, Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
    TextEncoder,
};
use warifu_core::ceremony::RsaRefreshProgress;
use warifu_protocol::health::RefreshProgress;

/// All metrics of a node.
#[derive(Clone)]
pub struct NodeMetrics {
    registry: Registry,
    /// Signature shares given.
    pub shares_given: IntCounter,
    /// Items refused, by refusal code.
    pub items_refused: IntCounterVec,
    /// Items answered with *not yet*, by reason.
    pub items_not_yet: IntCounterVec,
    /// Log entries applied, by kind and outcome.
    pub entries_applied: IntCounterVec,
    /// Time from a batch's arrival to its reply.
    pub sign_seconds: Histogram,
    /// Time of the group commit that a batch waited for.
    pub audit_seconds: Histogram,
    /// Unused nonces.
    pub nonces_unused: IntGauge,
    /// Times that all nonces were dropped.
    pub nonces_dropped: IntCounter,
    /// Signs that this virtual machine is of another generation than before, by where they came from.
    pub vm_generations: IntCounterVec,
    /// Refusals beyond those that are recorded in one second.
    pub refusals_unrecorded: IntCounter,
    /// Snapshots that were sent to this node and refused, by reason.
    pub snapshots_refused: IntCounterVec,
    /// 1 when shares may leave.
    pub confirmed: IntGauge,
    /// Stores that take no more writes.
    pub stores_failed: IntGauge,
    /// 1 when an alarm was raised.
    pub alarm: IntGauge,
    /// 1 when this node leads and a majority answers it.
    pub raft_leader: IntGauge,
    /// 1 when this node leads so, or hears a leader that does.
    pub raft_leader_known: IntGauge,
    /// Raft term.
    pub raft_term: IntGauge,
    /// Last applied index.
    pub raft_applied: IntGauge,
    /// Entries in the audit log.
    pub audit_entries: IntGauge,
    /// 1 for each other node whose audit log does not continue, by node and fault.
    pub log_broken: IntGaugeVec,
    /// Seconds since this node cosigned each other node's audit log; -1 if it never has.
    pub log_witnessed_seconds: IntGaugeVec,
    /// Audit entries that are not in a segment yet.
    pub archive_waiting: IntGauge,
    /// Archived entries that no cosigned checkpoint in the archive covers.
    pub archive_uncosigned: IntGauge,
    /// Raft entries that a snapshot skipped and whose records are not fetched yet.
    pub archive_skipped: IntGauge,
    /// 1 when the archive cannot be written.
    pub archive_failing: IntGauge,
    /// Problems that the last check of the archive found.
    pub archive_problems: IntGauge,
    /// Sealed shares.
    pub shares_stored: IntGauge,
    /// Shares that do not open.
    pub shares_damaged: IntGauge,
    /// 1 when shares can be opened.
    pub kek_unlocked: IntGauge,
    /// 1 when KEK generations can be made and destroyed.
    pub kek_writable: IntGauge,
    /// The current KEK generation.
    pub kek_generation: IntGauge,
    /// Shares that a rotation has not sealed again yet.
    pub kek_records_left: IntGauge,
    /// KEK generations that are retired and not destroyed yet.
    pub kek_retired: IntGauge,
    /// 1 when there are shares and no backup under the current KEK generation.
    pub backup_missing: IntGauge,
    /// Stops that this node was sent and obeyed, by outcome.
    pub stops: IntCounterVec,
    /// Stops that this node obeys and the log does not have.
    pub holds_open: IntGauge,
    /// Times that this node had the leader replaced for not logging a stop.
    pub leaders_replaced: IntCounter,
    /// Shares that this node lacks.
    pub shares_missing: IntGauge,
    /// Holders' certificates that end soon, by period.
    pub holder_certificates_ending: IntGaugeVec,
    /// RSA keys in use, by the number of sites that have their shares.
    rsa_keys: IntGaugeVec,
    /// The same, as it was set.
    rsa_keys_set: Arc<Mutex<BTreeMap<u8, u64>>>,
    /// Shares that this node was given by repair.
    pub shares_repaired: IntCounter,
    /// Shares that this node said it had lost.
    pub shares_lost: IntCounter,
    /// Shares that a backup brought back to this node and that count again.
    pub shares_found: IntCounter,
    /// Keys that are due for a refresh without an order of their own.
    pub refreshes_due: IntGauge,
    /// The RSA keys among them.
    rsa_refreshes_due: IntGauge,
    /// Attempts in a row at a refresh of RSA keys that were void.
    rsa_refresh_failures: IntGauge,
    /// 1 for each site that holds the refresh of RSA keys up, by site and cause.
    rsa_refresh_waits_for: IntGaugeVec,
    /// These three, as they were set.
    rsa_refresh: Arc<Mutex<RsaRefreshProgress>>,
    /// 1 while consensus has another membership than the orders lead to, or a member does not vote.
    pub members_changing: IntGauge,
    /// Shares of ended epochs that were deleted.
    pub shares_superseded: IntCounter,
    /// Used request numbers that were forgotten, long after their sessions.
    pub requests_forgotten: IntCounter,
    /// Steps of background work that were put off because signing was slow.
    pub background_held: IntCounter,
    /// Part of the time that bulk work may take.
    pub background_percent: IntGauge,
    /// Seconds until a CA's active CRL goes stale under the policy, by issuer; negative when it has.
    pub crl_fresh_seconds: IntGaugeVec,
    /// Active CRLs, by issuer: one, or one for each distribution point.
    pub crls: IntGaugeVec,
    /// Those of them that are stale under the policy, by issuer.
    pub crls_stale: IntGaugeVec,
    /// 1 for each pinned CA of which there is no active CRL, by issuer.
    pub crl_missing: IntGaugeVec,
    /// Cards whose binding takes effect by itself unless somebody objects.
    pub bindings_pending: IntGauge,
    /// Revoked credentials that the policy destroys by itself.
    pub destructions_pending: IntGauge,
}

/// Latency buckets in seconds, from a local write to the request deadline.
const BUCKETS: [f64; 13] = [0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0];

impl NodeMetrics {
    /// Takes how many RSA keys rest on how many sites.
    pub fn set_rsa_keys(&self, keys: BTreeMap<u8, u64>) {
        self.rsa_keys.reset();
        for (sites, keys) in &keys {
            self.rsa_keys.with_label_values(&[&sites.to_string()]).set(i64::try_from(*keys).unwrap_or(i64::MAX));
        }
        *self.rsa_keys_set.lock() = keys;
    }

    /// RSA keys in use, by the number of sites that have their shares.
    #[must_use]
    pub fn rsa_keys_by_sites(&self) -> BTreeMap<u8, u64> {
        self.rsa_keys_set.lock().clone()
    }

    /// Takes where the refresh of RSA keys stands.
    pub fn set_rsa_refresh(&self, progress: RsaRefreshProgress) {
        let mut last = self.rsa_refresh.lock();
        self.rsa_refreshes_due.set(i64::try_from(progress.due).unwrap_or(i64::MAX));
        self.rsa_refresh_failures.set(progress.failures.into());
        // A scrape must not fall between a reset and the same values again.
        if last.waits_for != progress.waits_for {
            self.rsa_refresh_waits_for.reset();
            for (site, cause) in &progress.waits_for {
                self.rsa_refresh_waits_for.with_label_values(&[site.to_string().as_str(), cause]).set(1);
            }
        }
        *last = progress;
    }

    /// Returns the progress of refreshes, for the node's health.
    #[must_use]
    pub fn refresh_progress(&self) -> RefreshProgress {
        let rsa = self.rsa_refresh.lock();
        let waits_for = rsa.waits_for.iter().map(|(site, _)| *site).collect();
        RefreshProgress { due: u64::try_from(self.refreshes_due.get()).unwrap_or(0), rsa_due: rsa.due, waits_for }
    }

    /// Registers all metrics.
    ///
    /// # Errors
    /// When two metrics have one name: a mistake in this file.
    pub fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::new();
        let counter = |name: &str, help: &str| -> Result<IntCounter, prometheus::Error> {
            let metric = IntCounter::new(name, help)?;
            registry.register(Box::new(metric.clone()))?;
            Ok(metric)
        };
        let counters = |name: &str, help: &str, labels: &[&str]| -> Result<IntCounterVec, prometheus::Error> {
            let metric = IntCounterVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(metric.clone()))?;
            Ok(metric)
        };
        let gauge = |name: &str, help: &str| -> Result<IntGauge, prometheus::Error> {
            let metric = IntGauge::new(name, help)?;
            registry.register(Box::new(metric.clone()))?;
            Ok(metric)
        };
        let gauges = |name: &str, help: &str, labels: &[&str]| -> Result<IntGaugeVec, prometheus::Error> {
            let metric = IntGaugeVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(metric.clone()))?;
            Ok(metric)
        };
        let histogram = |name: &str, help: &str| -> Result<Histogram, prometheus::Error> {
            let metric = Histogram::with_opts(HistogramOpts::new(name, help).buckets(BUCKETS.to_vec()))?;
            registry.register(Box::new(metric.clone()))?;
            Ok(metric)
        };
        Ok(Self {
            shares_given: counter("warifu_node_signature_shares_total", "Signature shares issued")?,
            items_refused: counters("warifu_node_items_refused_total", "Items refused, by refusal code", &["code"])?,
            items_not_yet: counters(
                "warifu_node_items_not_yet_total",
                "Items answered with not-yet (retry later), by reason",
                &["reason"],
            )?,
            entries_applied: counters(
                "warifu_node_entries_applied_total",
                "Log entries applied",
                &["kind", "outcome"],
            )?,
            sign_seconds: histogram(
                "warifu_node_sign_batch_seconds",
                "Time from the arrival of a batch to its response",
            )?,
            audit_seconds: histogram(
                "warifu_node_audit_commit_seconds",
                "Time that a batch waited for its group commit",
            )?,
            nonces_unused: gauge("warifu_node_nonces_unused", "Unused nonces in memory")?,
            vm_generations: counters(
                "warifu_node_vm_generations_total",
                "Detected VM generation changes (clone or snapshot restore), by source: uevent, uevents-lost or file",
                &["sign"],
            )?,
            nonces_dropped: counter(
                "warifu_node_nonces_dropped_total",
                "Times that all nonces were dropped because clocks disagreed, the node was confirmed again, or the administrator requested it",
            )?,
            refusals_unrecorded: counter(
                "warifu_node_refusals_unrecorded_total",
                "Refused commands and requests that were omitted from the audit log because they exceeded the per-second limit",
            )?,
            snapshots_refused: counters(
                "warifu_node_snapshots_refused_total",
                "Snapshots from other nodes that were refused",
                &["reason"],
            )?,
            confirmed: gauge("warifu_node_confirmed", "1 when the node may issue signature shares")?,
            stores_failed: gauge(
                "warifu_node_stores_failed",
                "Stores that reject writes until the node restarts, because the disk was full or failed",
            )?,
            alarm: gauge(
                "warifu_node_alarm",
                "1 when the node has detected a possible safety violation and has stopped signing",
            )?,
            raft_leader: gauge(
                "warifu_node_raft_leader",
                "1 when this node is the leader and a majority responds to it",
            )?,
            raft_leader_known: gauge(
                "warifu_node_raft_leader_known",
                "1 when this node is, or hears from, a leader that a majority responds to",
            )?,
            raft_term: gauge("warifu_node_raft_term", "Raft term")?,
            raft_applied: gauge("warifu_node_raft_applied_index", "Last applied log index")?,
            audit_entries: gauge("warifu_node_audit_entries", "Entries in the audit log")?,
            log_broken: gauges(
                "warifu_node_audit_log_broken",
                "1 for each other node whose audit log was cut or rewritten after this node cosigned it",
                &["peer", "fault"],
            )?,
            log_witnessed_seconds: gauges(
                "warifu_node_audit_log_witnessed_seconds",
                "Seconds since this node last cosigned another node's audit log; -1 if it never has",
                &["peer"],
            )?,
            archive_waiting: gauge(
                "warifu_node_archive_waiting_entries",
                "Audit entries that are not in a segment yet",
            )?,
            archive_uncosigned: gauge(
                "warifu_node_archive_uncosigned_entries",
                "Archived entries that no cosigned checkpoint in the archive covers",
            )?,
            archive_skipped: gauge(
                "warifu_node_archive_skipped_entries",
                "Raft entries that a snapshot skipped and whose records are not fetched yet",
            )?,
            archive_failing: gauge(
                "warifu_node_archive_failing",
                "1 when the last attempt to write or erase in the audit archive failed",
            )?,
            archive_problems: gauge(
                "warifu_node_archive_problems",
                "Damaged or missing files that the last check of the audit archive found",
            )?,
            shares_stored: gauge("warifu_node_shares_stored", "Sealed key shares")?,
            shares_damaged: gauge("warifu_node_shares_damaged", "Sealed key shares that cannot be decrypted")?,
            kek_unlocked: gauge(
                "warifu_node_kek_unlocked",
                "1 when the key-encryption key has been reached and shares can be decrypted",
            )?,
            kek_writable: gauge(
                "warifu_node_kek_writable",
                "1 when generations of the key-encryption key can be created and destroyed",
            )?,
            kek_generation: gauge("warifu_node_kek_generation", "Current generation of the key-encryption key")?,
            kek_records_left: gauge("warifu_node_kek_records_left", "Shares that a KEK rotation has not resealed yet")?,
            kek_retired: gauge(
                "warifu_node_kek_retired_generations",
                "KEK generations that are retired and not destroyed yet",
            )?,
            backup_missing: gauge(
                "warifu_node_backup_missing",
                "1 when this node has shares but no backup under the current key-encryption key",
            )?,
            stops: counters(
                "warifu_node_stops_total",
                "Stops enforced directly, by whether a receipt was issued",
                &["outcome"],
            )?,
            holds_open: gauge(
                "warifu_node_holds_open",
                "Stops that this node enforces and that are not in the log yet",
            )?,
            leaders_replaced: counter(
                "warifu_node_leaders_replaced_total",
                "Times that the leader was replaced for not logging a stop",
            )?,
            shares_missing: gauge(
                "warifu_node_shares_missing",
                "Shares that this node lacks and will receive by repair",
            )?,
            holder_certificates_ending: gauges(
                "warifu_node_holder_certificates_ending",
                "Certificates of holders that are still valid and end within the period",
                &["within"],
            )?,
            rsa_keys: gauges(
                "warifu_node_rsa_keys",
                "RSA keys in use, by the number of nodes that hold their shares",
                &["sites"],
            )?,
            rsa_keys_set: Arc::default(),
            shares_repaired: counter("warifu_node_shares_repaired_total", "Shares that this node received by repair")?,
            shares_lost: counter(
                "warifu_node_shares_lost_total",
                "Shares of this node that were found damaged or missing and reported as lost",
            )?,
            shares_found: counter(
                "warifu_node_shares_found_total",
                "Shares that were restored to this node from a backup and are valid again",
            )?,
            refreshes_due: gauge("warifu_node_refreshes_due", "Keys that are due for a refresh in the background")?,
            rsa_refreshes_due: gauge("warifu_node_rsa_refreshes_due", "RSA keys that are due for a refresh")?,
            rsa_refresh_failures: gauge(
                "warifu_node_rsa_refresh_failures",
                "Consecutive failed attempts to refresh RSA keys",
            )?,
            rsa_refresh_waits_for: gauges(
                "warifu_node_rsa_refresh_waits_for",
                "1 for each node that blocks the refresh of RSA keys, by cause",
                &["peer", "cause"],
            )?,
            rsa_refresh: Arc::default(),
            members_changing: gauge(
                "warifu_node_members_changing",
                "1 while the membership is changing or a member is not a voter yet",
            )?,
            shares_superseded: counter(
                "warifu_node_shares_superseded_total",
                "Shares of retired epochs that were deleted",
            )?,
            requests_forgotten: counter(
                "warifu_node_requests_forgotten_total",
                "Used request numbers that were deleted because their session expired over a day ago",
            )?,
            background_percent: gauge(
                "warifu_node_background_percent",
                "Percentage of time that ceremonies and repairs may use while the node is signing",
            )?,
            background_held: counter(
                "warifu_node_background_held_total",
                "Steps in which a ceremony or repair was deferred to leave time for signing",
            )?,
            crl_fresh_seconds: gauges(
                "warifu_node_crl_fresh_seconds",
                "Seconds until a CA's active CRL goes stale",
                &["issuer"],
            )?,
            crls: gauges("warifu_node_crls", "Active CRLs of a CA", &["issuer"])?,
            crls_stale: gauges("warifu_node_crls_stale", "Active CRLs of a CA that are stale", &["issuer"])?,
            crl_missing: gauges("warifu_node_crl_missing", "1 for each pinned CA that has no CRL", &["issuer"])?,
            bindings_pending: gauge(
                "warifu_node_bindings_pending",
                "Pending card bindings, which take effect automatically unless an operator cancels them",
            )?,
            destructions_pending: gauge(
                "warifu_node_destructions_pending",
                "Revoked credentials that will be destroyed automatically after the policy's delay",
            )?,
            registry,
        })
    }

    /// The exposition text.
    ///
    /// # Errors
    /// When a metric cannot be encoded.
    pub fn render(&self) -> Result<String, prometheus::Error> {
        let mut text = Vec::new();
        TextEncoder::new().encode(&self.registry.gather(), &mut text)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }
}
