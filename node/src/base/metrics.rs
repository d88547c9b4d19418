//! The node's metrics, on a registry of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use warifu_core::ceremony::RsaRefreshProgress;
use warifu_metrics::{
    Connections, GaugeVec, Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Links, Registry, whole,
};
use warifu_protocol::generation::GenerationStatus;
use warifu_protocol::health::{KeyAlgorithm, KeyGroup, RefreshProgress, StorageFault};

/// All metrics of a node.
#[derive(Clone)]
pub struct NodeMetrics {
    registry: Arc<Registry>,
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
    /// Seconds for which the disk has kept each writer waiting.
    pub write_wait: GaugeVec,
    /// 1 while the node doubts its clock.
    pub clock_doubted: IntGauge,
    /// Seconds by which the log's time is ahead of the clock.
    pub log_ahead: IntGauge,
    /// 1 while the node is drained.
    pub draining: IntGauge,
    /// The revision of the applied roster.
    pub roster_revision: IntGauge,
    /// The connections to the pages.
    pub connections: Connections,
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
    /// 1 while they wait for a daily point that is not late.
    pub kek_awaits_daily_point: IntGauge,
    /// Daily points after the last one that this site has written.
    pub daily_points_behind: IntGauge,
    /// 1 when there are shares and no backup under the current KEK generation.
    pub backup_missing: IntGauge,
    /// Age of the backup point from which the cluster could be recovered; -1 without one.
    pub recovery_point_age: IntGauge,
    /// 1 for the present answer to whether the cluster could be recovered.
    pub recoverable: IntGaugeVec,
    /// 1 when this site has the complete backup point, and counts for a recovery.
    pub recovery_point_stored: IntGauge,
    /// Age of this site's last successful recovery drill; -1 without one.
    pub recovery_drill_age: IntGauge,
    /// 1 while the journal cannot be written.
    pub journal_failing: IntGauge,
    /// 1 for each fault in the site's storage.
    storage_fault: IntGaugeVec,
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
    rsa_generation_queued: IntGauge,
    /// Ordered RSA keys that wait for a new approval.
    pub rsa_generation_unapproved: IntGauge,
    /// Queued RSA keys that wait until every node is upgraded.
    pub rsa_generation_awaiting_upgrade: IntGauge,
    rsa_generation_keys: IntGauge,
    rsa_generation_void_attempts: IntGauge,
    rsa_generation_key_failures: IntGauge,
    rsa_generation_abandoned: IntGauge,
    rsa_generation_waits_for: IntGaugeVec,
    /// The source of these six; `None` while this node is not confirmed.
    generation: Arc<Mutex<Option<GenerationStatus>>>,
    /// Batches of candidates for RSA keys that this node has searched.
    pub rsa_generation_batches: IntCounter,
    /// Bytes of its messages in the generation of RSA keys, with repetitions.
    pub rsa_generation_sent_bytes: IntCounter,
    /// Proofs of origin that the last check found neither here nor at another node.
    pub origin_proofs_missing: IntGauge,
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
    /// Nodes in the roster.
    pub cluster_nodes: IntGauge,
    /// Nodes needed for a signature.
    pub cluster_threshold: IntGauge,
    /// 1 once replacing a store needs the consent of t sites.
    pub replacements_need_consent: IntGauge,
    /// 1 if the applied state is a strict cluster's.
    pub strict: IntGauge,
    /// Appends to the Raft log.
    pub raft_writes: RaftWrites,
    /// Time of a proposal that succeeded.
    pub raft_proposal_seconds: Histogram,
    /// Round trip and loss, by peer.
    pub links: Links,
    /// 1 for each peer that responds.
    pub link_up: IntGaugeVec,
    /// Seconds for which a peer has lacked an entry.
    pub link_lag: GaugeVec,
    /// Seconds by which a peer's clock is ahead.
    pub link_clock_offset: GaugeVec,
    /// Seconds since the last backup. It has no labels, and no value before the first.
    pub backup_age: IntGaugeVec,
    /// Seconds since this node's audit log was cosigned.
    pub checkpoint_age: IntGauge,
    /// Free bytes, by directory.
    pub disk_available: IntGaugeVec,
    /// All bytes, by directory.
    pub disk_size: IntGaugeVec,
    /// Bytes of each store's file.
    pub store_bytes: IntGaugeVec,
    /// The use of each limit that grows with the service.
    pub limit_used: IntGaugeVec,
    /// 1 while destructions wait for the next day's KEK rotation.
    pub shredding_deferred: IntGauge,
}

/// The metrics of appends to the Raft log.
#[derive(Clone, Debug)]
pub struct RaftWrites {
    seconds: Histogram,
    entries: IntCounter,
    bytes: IntCounter,
}

impl RaftWrites {
    /// Counts an append that has reached the disk.
    pub fn observe(&self, entries: usize, bytes: usize, took: Duration) {
        self.entries.inc_by(entries as u64);
        self.bytes.inc_by(bytes as u64);
        self.seconds.observe(took.as_secs_f64());
    }
}

/// Latency buckets in seconds, from a local write to the request deadline.
const BUCKETS: [f64; 13] = [0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0];

impl NodeMetrics {
    /// Takes how many RSA keys rest on how many sites.
    pub fn set_rsa_keys(&self, groups: &[KeyGroup]) {
        let mut keys = BTreeMap::new();
        for group in groups.iter().filter(|group| group.algorithm == KeyAlgorithm::Rsa) {
            *keys.entry(u8::try_from(group.holders.len()).unwrap_or(u8::MAX)).or_default() += group.keys;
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
        *self.rsa_refresh.lock() = progress;
    }

    /// Sets the status of the generation of RSA keys.
    pub fn set_generation(&self, status: Option<GenerationStatus>) {
        *self.generation.lock() = status;
    }

    /// Returns that status.
    #[must_use]
    pub fn generation(&self) -> Option<GenerationStatus> {
        self.generation.lock().clone()
    }

    /// Returns the progress of refreshes, for the node's health.
    #[must_use]
    pub fn refresh_progress(&self) -> RefreshProgress {
        let rsa = self.rsa_refresh.lock();
        let waits_for = rsa.waits_for.iter().map(|(site, _)| *site).collect();
        RefreshProgress { due: u64::try_from(self.refreshes_due.get()).unwrap_or(0), rsa_due: rsa.due, waits_for }
    }

    pub(crate) fn set_storage_faults(&self, faults: &BTreeSet<StorageFault>) {
        for (fault, label) in StorageFault::LABELS {
            self.storage_fault.with_label_values(&[label]).set(faults.contains(&fault).into());
        }
    }

    /// Returns the faults that the node last found in its site's storage.
    pub(crate) fn storage_faults(&self) -> BTreeSet<StorageFault> {
        let is_set = |label| self.storage_fault.with_label_values(&[label]).get() == 1;
        StorageFault::LABELS.into_iter().filter(|(_, label)| is_set(*label)).map(|(fault, _)| fault).collect()
    }

    /// Registers all metrics.
    #[must_use]
    pub fn register() -> Self {
        let registry = Arc::new(Registry::new("warifu_node"));
        let counter = |name, help| registry.counter(name, help);
        let counters = |name, help, labels: &[&str]| registry.counters(name, help, labels);
        let gauge = |name, help| registry.gauge(name, help);
        let gauges = |name, help, labels: &[&str]| registry.gauges(name, help, labels);
        let histogram = |name, help| registry.histogram(name, help, &BUCKETS);
        Self {
            shares_given: counter("signature_shares_total", "Signature shares issued"),
            items_refused: counters("items_refused_total", "Items refused, by refusal code", &["code"]),
            items_not_yet: counters(
                "items_not_yet_total",
                "Items answered with not-yet (retry later), by reason",
                &["reason"],
            ),
            entries_applied: counters("entries_applied_total", "Log entries applied", &["kind", "outcome"]),
            sign_seconds: histogram("sign_batch_seconds", "Time from the arrival of a batch to its response"),
            audit_seconds: histogram("audit_commit_seconds", "Time that a batch waited for its group commit"),
            nonces_unused: gauge("nonces_unused", "Unused nonces in memory"),
            vm_generations: counters(
                "vm_generations_total",
                "Detected VM generation changes (clone or snapshot restore), by source: uevent, uevents-lost or file",
                &["sign"],
            ),
            nonces_dropped: counter(
                "nonces_dropped_total",
                "Times that all nonces were dropped because clocks disagreed, the node was confirmed again, or the administrator requested it",
            ),
            refusals_unrecorded: counter(
                "refusals_unrecorded_total",
                "Refused commands and requests that were omitted from the audit log because they exceeded the per-second limit",
            ),
            snapshots_refused: counters(
                "snapshots_refused_total",
                "Snapshots from other nodes that were refused",
                &["reason"],
            ),
            confirmed: gauge("confirmed", "1 when the node may issue signature shares"),
            stores_failed: gauge(
                "stores_failed",
                "Stores that reject writes until the node restarts, because the disk was full or failed",
            ),
            write_wait: registry.float_gauges(
                "write_wait_seconds",
                "Time for which a durable write has waited, with the slow writes just before it; 0 if none waits",
                &["disk"],
            ),
            clock_doubted: gauge("clock_doubted", "1 while the node doubts its clock after a jump"),
            log_ahead: gauge("log_ahead_seconds", "Time by which the log is ahead of the node's clock; 0 if it is not"),
            draining: gauge("draining", "1 while the node is drained"),
            roster_revision: gauge("roster_revision", "Revision of the roster that the node has applied"),
            connections: Connections::new(&registry),
            alarm: gauge("alarm", "1 when the node has detected a possible safety violation and has stopped signing"),
            raft_leader: gauge("raft_leader", "1 when this node is the leader and a majority responds to it"),
            raft_leader_known: gauge(
                "raft_leader_known",
                "1 when this node is, or hears from, a leader that a majority responds to",
            ),
            raft_term: gauge("raft_term", "Raft term"),
            raft_applied: gauge("raft_applied_index", "Last applied log index"),
            audit_entries: gauge("audit_entries", "Entries in the audit log"),
            log_broken: gauges(
                "audit_log_broken",
                "1 for each other node whose audit log was cut or rewritten after this node cosigned it",
                &["peer", "fault"],
            ),
            log_witnessed_seconds: gauges(
                "audit_log_witnessed_seconds",
                "Seconds since this node last cosigned another node's audit log; -1 if it never has",
                &["peer"],
            ),
            archive_waiting: gauge("archive_waiting_entries", "Audit entries that are not in a segment yet"),
            archive_uncosigned: gauge(
                "archive_uncosigned_entries",
                "Archived entries that no cosigned checkpoint in the archive covers",
            ),
            archive_skipped: gauge(
                "archive_skipped_entries",
                "Raft entries that a snapshot skipped and whose records are not fetched yet",
            ),
            archive_failing: gauge(
                "archive_failing",
                "1 when the last attempt to write or erase in the audit archive failed",
            ),
            archive_problems: gauge(
                "archive_problems",
                "Damaged or missing files that the last check of the audit archive found",
            ),
            shares_stored: gauge("shares_stored", "Sealed key shares"),
            shares_damaged: gauge("shares_damaged", "Sealed key shares that cannot be decrypted"),
            kek_unlocked: gauge(
                "kek_unlocked",
                "1 when the key-encryption key has been reached and shares can be decrypted",
            ),
            kek_writable: gauge(
                "kek_writable",
                "1 when generations of the key-encryption key can be created and destroyed",
            ),
            kek_generation: gauge("kek_generation", "Current generation of the key-encryption key"),
            kek_records_left: gauge("kek_records_left", "Shares that a KEK rotation has not resealed yet"),
            kek_retired: gauge("kek_retired_generations", "KEK generations that are retired and not destroyed yet"),
            kek_awaits_daily_point: gauge(
                "kek_awaits_daily_point",
                "1 while the retired KEK generations wait for a daily point that is not late",
            ),
            daily_points_behind: gauge(
                "daily_points_behind",
                "Daily points after the last one that this site has written",
            ),
            recovery_point_age: gauge(
                "recovery_point_age_seconds",
                "Age of the backup point from which the cluster could be recovered; -1 without one",
            ),
            recoverable: gauges(
                "recoverable",
                "1 for the present answer to whether the cluster could be recovered",
                &["state"],
            ),
            recovery_point_stored: gauge(
                "recovery_point_stored",
                "1 when this site has the complete backup point, and counts for a recovery",
            ),
            recovery_drill_age: gauge(
                "recovery_drill_age_seconds",
                "Age of this site's last successful recovery drill; -1 without one",
            ),
            storage_fault: gauges(
                "storage_fault",
                "1 while the site has no journal, or has its KEK or backups on the wrong device",
                &["fault"],
            ),
            journal_failing: gauge("journal_failing", "1 while the journal cannot be written"),
            backup_missing: gauge(
                "backup_missing",
                "1 when this node has shares but no backup under the current key-encryption key",
            ),
            stops: counters("stops_total", "Stops enforced directly, by whether a receipt was issued", &["outcome"]),
            holds_open: gauge("holds_open", "Stops that this node enforces and that are not in the log yet"),
            leaders_replaced: counter(
                "leaders_replaced_total",
                "Times that the leader was replaced for not logging a stop",
            ),
            shares_missing: gauge("shares_missing", "Shares that this node lacks and will receive by repair"),
            holder_certificates_ending: gauges(
                "holder_certificates_ending",
                "Certificates of holders that are still valid, and that end within the period or whose CA does",
                &["within"],
            ),
            rsa_keys: gauges("rsa_keys", "RSA keys in use, by the number of nodes that hold their shares", &["sites"]),
            rsa_keys_set: Arc::default(),
            shares_repaired: counter("shares_repaired_total", "Shares that this node received by repair"),
            shares_lost: counter(
                "shares_lost_total",
                "Shares of this node that were found damaged or missing and reported as lost",
            ),
            shares_found: counter(
                "shares_found_total",
                "Shares that were restored to this node from a backup and are valid again",
            ),
            refreshes_due: gauge("refreshes_due", "Keys that are due for a refresh in the background"),
            rsa_refreshes_due: gauge("rsa_refreshes_due", "RSA keys that are due for a refresh"),
            rsa_refresh_failures: gauge("rsa_refresh_failures", "Consecutive failed attempts to refresh RSA keys"),
            rsa_refresh_waits_for: gauges(
                "rsa_refresh_waits_for",
                "1 for each node that blocks the refresh of RSA keys, by cause",
                &["peer", "cause"],
            ),
            rsa_refresh: Arc::default(),
            rsa_generation_queued: gauge("rsa_generation_queued", "RSA keys that the nodes still have to generate"),
            rsa_generation_unapproved: gauge(
                "rsa_generation_unapproved",
                "Ordered RSA keys that wait for a new approval after a change of the nodes",
            ),
            rsa_generation_awaiting_upgrade: gauge(
                "rsa_generation_awaiting_upgrade",
                "Queued RSA keys that wait until every node is upgraded",
            ),
            rsa_generation_keys: gauge(
                "rsa_generation_keys",
                "RSA keys that the nodes have generated in the cluster's life",
            ),
            rsa_generation_void_attempts: gauge(
                "rsa_generation_void_attempts",
                "Void attempts since the last RSA key was generated",
            ),
            rsa_generation_key_failures: gauge(
                "rsa_generation_key_failures",
                "The most void attempts that count against one queued key, which is abandoned after 8",
            ),
            rsa_generation_abandoned: gauge(
                "rsa_generation_abandoned",
                "Ordered RSA keys that were abandoned; 0 after a day without any",
            ),
            rsa_generation_waits_for: gauges(
                "rsa_generation_waits_for",
                "1 for each node that queued keys wait for, or that the last void attempt names, by cause",
                &["peer", "cause"],
            ),
            generation: Arc::default(),
            rsa_generation_batches: counter(
                "rsa_generation_batches_total",
                "Batches of candidates for RSA keys searched",
            ),
            rsa_generation_sent_bytes: counter(
                "rsa_generation_sent_bytes_total",
                "Bytes of messages sent to generate RSA keys",
            ),
            origin_proofs_missing: gauge(
                "origin_proofs_missing",
                "Proofs of origin that the archive lacks and could not get from other nodes",
            ),
            members_changing: gauge(
                "members_changing",
                "1 while the membership is changing or a member is not a voter yet",
            ),
            shares_superseded: counter("shares_superseded_total", "Shares of retired epochs that were deleted"),
            requests_forgotten: counter(
                "requests_forgotten_total",
                "Used request numbers that were deleted because their session expired over a day ago",
            ),
            background_percent: gauge(
                "background_percent",
                "Percentage of time that ceremonies and repairs may use while the node is signing",
            ),
            background_held: counter(
                "background_held_total",
                "Steps in which a ceremony or repair was deferred to leave time for signing",
            ),
            crl_fresh_seconds: gauges("crl_fresh_seconds", "Seconds until a CA's active CRL goes stale", &["issuer"]),
            crls: gauges("crls", "Active CRLs of a CA", &["issuer"]),
            crls_stale: gauges("crls_stale", "Active CRLs of a CA that are stale", &["issuer"]),
            crl_missing: gauges("crl_missing", "1 for each pinned CA that has no CRL", &["issuer"]),
            bindings_pending: gauge(
                "bindings_pending",
                "Pending card bindings, which take effect automatically unless an operator cancels them",
            ),
            destructions_pending: gauge(
                "destructions_pending",
                "Revoked credentials that will be destroyed automatically after the policy's delay",
            ),
            shredding_deferred: gauge(
                "shredding_deferred",
                "1 while the deleted shares of destroyed keys wait for the next day's KEK rotation",
            ),
            cluster_nodes: gauge("cluster_nodes", "Nodes in the roster (n)"),
            cluster_threshold: gauge("cluster_threshold", "Nodes needed for a signature (t)"),
            replacements_need_consent: gauge(
                "replacements_need_consent",
                "1 once replacing a store needs the consent of t sites",
            ),
            strict: gauge("strict", "1 in a strict cluster, 0 in a legacy cluster"),
            raft_writes: RaftWrites {
                seconds: histogram("raft_write_seconds", "Time from an append to the Raft log until it is on disk"),
                entries: counter("raft_written_entries_total", "Entries written to the Raft log"),
                bytes: counter("raft_written_bytes_total", "Bytes of the entries written to the Raft log"),
            },
            raft_proposal_seconds: histogram(
                "raft_proposal_seconds",
                "Time from a successful proposal at this node until the leader has applied it",
            ),
            links: Links::new(&registry, "peer"),
            link_up: gauges("link_up", "1 when another node responded to the last status request", &["peer"]),
            link_lag: registry.float_gauges(
                "link_lag_seconds",
                "Time for which a responding node has lacked a log entry that this node has applied",
                &["peer"],
            ),
            link_clock_offset: registry.float_gauges(
                "link_clock_offset_seconds",
                "Offset of a responding node's clock from this node's; positive if the other is ahead",
                &["peer"],
            ),
            backup_age: gauges("backup_age_seconds", "Age of the last backup of shares; absent before the first", &[]),
            checkpoint_age: gauge(
                "checkpoint_age_seconds",
                "Time since this node's audit log was last cosigned, or since the node started",
            ),
            disk_available: gauges(
                "disk_available_bytes",
                "Space left for the node on the file system of a directory",
                &["directory"],
            ),
            disk_size: gauges("disk_size_bytes", "Size of the file system of a directory", &["directory"]),
            store_bytes: gauges("store_bytes", "Size of a store's file", &["store"]),
            limit_used: gauges("limit_used_percent", "Use of a size limit: `snapshot`, `inbox` or `crls`", &["limit"]),
            registry,
        }
    }

    /// Calls `update`, which may reset gauges and set them again, and returns the exposition text.
    pub fn render(&self, update: impl FnOnce()) -> String {
        self.registry.render(|| {
            update();
            self.update_rsa_gauges();
            self.update_generation_gauges();
        })
    }

    fn update_rsa_gauges(&self) {
        self.rsa_keys.reset();
        for (sites, keys) in self.rsa_keys_by_sites() {
            self.rsa_keys.with_label_values(&[sites.to_string()]).set(whole(keys));
        }
        let progress = self.rsa_refresh.lock();
        self.rsa_refreshes_due.set(whole(progress.due));
        self.rsa_refresh_failures.set(progress.failures.into());
        self.rsa_refresh_waits_for.reset();
        for (site, cause) in &progress.waits_for {
            self.rsa_refresh_waits_for.with_label_values(&[site.to_string().as_str(), cause]).set(1);
        }
    }

    fn update_generation_gauges(&self) {
        // Alerts take the highest value of all nodes, so a node that does not follow the queue reports an empty one.
        let generated = self.rsa_generation_keys.get().unsigned_abs();
        let status = self.generation().unwrap_or_else(|| GenerationStatus { generated, ..Default::default() });
        self.rsa_generation_queued.set(status.queued.into());
        self.rsa_generation_keys.set(whole(status.generated));
        self.rsa_generation_void_attempts.set(status.void.as_ref().map_or(0, |void| void.count.into()));
        self.rsa_generation_key_failures.set(status.failed_attempts.into());
        self.rsa_generation_abandoned.set(status.abandoned.map_or(0, |keys| keys.count.into()));
        self.rsa_generation_waits_for.reset();
        let suspects = status.void.iter().flat_map(|void| void.suspects.iter().map(|node| (node, void.cause.as_str())));
        for (node, cause) in status.away.iter().map(|node| (node, "away")).chain(suspects).filter(|_| status.queued > 0)
        {
            self.rsa_generation_waits_for.with_label_values(&[node.to_string().as_str(), cause]).set(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_stops_following_the_queue_keeps_only_its_count_of_keys() {
        let metrics = NodeMetrics::register();
        for (status, queued) in
            [(Some(GenerationStatus { queued: 2, generated: 5, ..Default::default() }), 2), (None, 0)]
        {
            metrics.set_generation(status);
            metrics.update_generation_gauges();
            assert_eq!((metrics.rsa_generation_queued.get(), metrics.rsa_generation_keys.get()), (queued, 5));
        }
    }

    #[test]
    fn the_guide_has_every_metric() {
        warifu_testkit::must_list_metrics("warifu_node_", &NodeMetrics::register().registry.table_rows());
    }
}
