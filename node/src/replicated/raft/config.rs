//! Raft configuration and limits.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use warifu_protocol::NodeId;
use warifu_protocol::transport::Role;

use super::types::RosterNode;
use crate::base::metrics::RaftWrites;

/// Largest command in bytes. A chunk of a CRL or the round-1 packages of a batch of credentials fit; larger things are
/// cut.
pub const ENTRY_BYTES_MAX: usize = 1024 * 1024;

/// Entries in one append request.
pub(super) const ENTRIES_PER_APPEND_MAX: usize = 256;

/// Bytes of entries in one append request; at least one entry goes however large it is. A link of 1 Mbit/s carries it in
/// two seconds, so a broken connection costs little.
pub(super) const APPEND_BYTES_MAX: usize = 256 * 1024;

const _: () = assert!(APPEND_BYTES_MAX + 2 * ENTRY_BYTES_MAX < Role::Raft.frame_max());

/// Time for a follower to answer a heartbeat, or a batch of entries once it has arrived. Longer than the pause between
/// heartbeats, because neither a slow fsync nor a full queue on the link is a lost peer.
pub(super) const APPEND_DEADLINE: Duration = Duration::from_secs(2);

/// Time for a follower to check and install a snapshot once it has arrived, for each started GiB.
pub(super) const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(600);

/// The default of [`RaftConfig::snapshot_bytes_max`]: five times what 800,000 RSA keys need, because ended keys keep
/// their records.
pub const SNAPSHOT_BYTES_MAX: u64 = 16 * 1024 * 1024 * 1024;

/// The maximum lead over its own term that a node accepts in a request or response. Elections raise terms one by one,
/// about once a second at worst, so honest nodes are never this far apart; without the limit a Byzantine node could
/// exhaust the terms at once.
pub(super) const TERM_LEAD_MAX: u64 = 1 << 20;
/// Committed entries that wait to be applied before a follower gathers further ones into one transaction.
pub(super) const UNAPPLIED_MAX: u64 = 8;

/// Settings of a node's raft.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// This node.
    pub node: NodeId,
    /// Directory of `raft.redb` and of the snapshots; made if missing.
    pub directory: PathBuf,
    /// Memory for cached pages of the log store, in bytes.
    pub cache_bytes: usize,
    /// Shortest time without a leader after which an election starts.
    pub election_min: Duration,
    /// Longest such time; each node draws between the two.
    pub election_max: Duration,
    /// Pause between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The least number of entries after which a snapshot is made and the log before it may be purged.
    pub snapshot_every: u64,
    /// Entries that are kept although a snapshot has them, so that a node that was away shortly needs none.
    pub entries_kept: u64,
    /// Largest snapshot that is accepted, in bytes. It is also what one lying member can make a node store.
    pub snapshot_bytes_max: u64,
    /// First members, when the cluster is new. All nodes give the same. A node that joins later, or on a new store,
    /// gives none: it waits to be added.
    pub bootstrap: Option<BTreeMap<NodeId, RosterNode>>,
    /// Where appends to the log are counted.
    pub writes: Option<RaftWrites>,
}

impl RaftConfig {
    /// The usual settings for a node: election after 600 to 1200 ms, heartbeat each 150 ms, snapshot each 20,000
    /// entries of which 5,000 are kept.
    #[must_use]
    pub fn new(node: NodeId, directory: PathBuf) -> Self {
        Self {
            node,
            directory,
            cache_bytes: 32 * 1024 * 1024,
            election_min: Duration::from_millis(600),
            election_max: Duration::from_millis(1200),
            heartbeat: Duration::from_millis(150),
            snapshot_every: 20_000,
            entries_kept: 5_000,
            snapshot_bytes_max: SNAPSHOT_BYTES_MAX,
            bootstrap: None,
            writes: None,
        }
    }

    /// Returns the length of the alternating silent and active periods of a leader that has lost its majority.
    /// Followers that still hear it stand for election and vote only while it is silent. On busy machines, votes may
    /// split more than once in that time. A former leader abstains for as long.
    pub(super) const fn probe(&self) -> Duration {
        self.election_max.saturating_mul(4)
    }

    /// Silence after which there is no leader any more: that of the first elections. A majority that said nothing for
    /// so long is lost to its leader.
    pub(super) const fn silence_max(&self) -> Duration {
        self.election_max.saturating_mul(2)
    }

    /// Returns the time for which a follower that has answered needs no heartbeat. It skips every second one, if the
    /// shortest election timeout still spans two.
    fn answered_rest(&self) -> Duration {
        if self.election_min >= 4 * self.heartbeat { self.heartbeat * 3 / 2 } else { Duration::ZERO }
    }

    pub(super) fn openraft(&self) -> Result<openraft::Config, openraft::ConfigError> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        openraft::Config {
            cluster_name: "warifu".to_owned(),
            election_timeout_min: millis(self.election_min),
            election_timeout_max: millis(self.election_max),
            heartbeat_interval: millis(self.heartbeat),
            heartbeat_min_interval: Some(millis(self.answered_rest())),
            install_snapshot_timeout: millis(SNAPSHOT_DEADLINE),
            max_payload_entries: ENTRIES_PER_APPEND_MAX as u64,
            // The module `compaction` decides both.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            replication_lag_threshold: self.snapshot_every.saturating_add(self.entries_kept),
            enable_pre_vote: Some(true),
            quorum_loss_probe_interval: Some(millis(self.probe())),
            // What a leader had sent and not yet written is gone after a power cut, but stands in logs of followers. If
            // it led on in the same term it would give other entries the same places in the same term, and no follower
            // would know them apart.
            enable_leader_restore: Some(false),
            // Whether a follower that lost what it had acknowledged may vote is decided when it starts. The leader's
            // part is to send it everything again: it would otherwise offer such a follower the same entry for ever,
            // and a debug build would stop.
            allow_log_reversion: Some(true),
            ..openraft::Config::default()
        }
        .validate()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeat_skipping_depends_on_election_timeout() {
        for (election_millis, skipped) in [(300, 0), (599, 0), (600, 1), (1_100, 1)] {
            let mut config = RaftConfig::new(NodeId::new(1).expect("a node id"), PathBuf::new());
            config.election_min = Duration::from_millis(election_millis);
            let raft = config.openraft().expect("valid settings");
            let rest = raft.heartbeat_min_interval.expect("a rest");
            assert_eq!(rest / raft.heartbeat_interval, skipped, "{election_millis} ms");
        }
    }
}
