//! The nemeses: the kinds of fault that are injected into the cluster.

mod clock_skew;
mod clocks_jump;
mod coordinator_cut_off;
mod coordinator_killed;
mod disk;
mod disk_stalls;
mod disk_wiped;
mod network;
mod old_disk;
mod power_cut;
mod processes;
mod revoked;
mod second;

use std::time::Duration;

use clap::ValueEnum;
use serde::Serialize;
use tokio::time::Instant;
use warifu_coordinator_core::limits::BACKOFF_MILLIS_MAX;
use warifu_protocol::NodeId;

use super::checker::Culprit;
use super::cluster::Cluster;
use super::plan::Planned;
use crate::half_faults::{Part, Stall};
use second::Second;
use warifu_testkit::proxy::Faults;

/// How a note ends that says why nothing was done.
pub(super) const NOT_DONE: &str = "not done";
/// How a note begins that is about the second fault of a round.
pub(super) const MEANWHILE: &str = "meanwhile ";
/// What is said where there is no C compiler.
const NO_SHIM: &str = "the disk shim is not available: not done";
/// The shortest fault that a light must show: the 10 s that the lights may take, and some readings after them.
const LASTING_MIN: Duration = Duration::from_secs(16);
/// Each coordinator pauses on its own before it calls a lost node again, so the last may use it this long after the first.
const COORDINATORS_APART: Duration = Duration::from_millis(BACKOFF_MILLIS_MAX);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Nemesis {
    /// Kill one to n - t nodes with SIGKILL, and restart them.
    Killed,
    /// Pause one to n - t nodes with SIGSTOP.
    Paused,
    /// Kill the leader with SIGKILL, repeatedly.
    LeaderKilled,
    /// Take n - t nodes down at once, including the leader.
    SiteLoss,
    /// Take n - t + 1 nodes down. Nothing may be signed then.
    TooManyLost,
    /// Kill every node at the same instant.
    EverythingKilled,
    /// Kill every node at the same instant, and lose all or part of the data that was not fsynced.
    PowerCut,
    /// Cut the leader off from all other nodes, but not from the coordinators.
    LeaderIsolated,
    /// Let the leader reach only one node, which alone reaches two others.
    LeaderNearlyAlone,
    /// Partition the nodes in two, with n - t in the smaller part.
    Split,
    /// Let one node send but not receive.
    Deaf,
    /// Let one node receive but not send.
    Mute,
    /// Make the links of one node flap.
    Flapping,
    /// Add 150 ms of round-trip time and 5 % loss to all links of n - t nodes.
    SlowSites,
    /// Add 150 ms of round-trip time and 5 % loss to every link.
    WideArea,
    /// Limit one node, often the leader, to 1 Mbit/s while a large CRL is uploaded.
    SlowLink,
    /// Lose, duplicate and reorder datagrams on every link.
    Untidy,
    /// Give each direction of each link its own faults, and cut some.
    Storm,
    /// Drop all traffic from other nodes to the leader, or from the leader to them.
    OneWay,
    /// Kill one coordinator and then the other with SIGKILL, under load.
    CoordinatorKilled,
    /// Cut a coordinator off from the nodes, in one direction or both, while it still serves HTTPS.
    CoordinatorWithoutNodes,
    /// Cut a coordinator off from its clients, while it still reaches the nodes.
    CoordinatorWithoutClients,
    /// Restart the nodes gracefully, one after the other.
    RollingRestart,
    /// Upgrade the nodes to the next version, one after the other. Available only in test builds.
    RollingUpgrade,
    /// Wipe a node's disk, and replace the node by order.
    DiskWiped,
    /// Replace a node's disk with an older copy.
    OldDisk,
    /// Fill a node's disk.
    DiskFull,
    /// Fail or tear one write or fsync of a node, or cut its power during one.
    DiskFails,
    /// Make every fsync of a node take five seconds.
    DiskSlow,
    /// Let the state store, the Raft log, the audit log and the journal hang in turn, at the leader or a follower.
    DiskHangs,
    /// Make every fsync take three seconds, for the same stores in turn.
    DiskCrawls,
    /// Take n - t nodes down, and let the audit log of another one hang. Nothing may be signed then.
    LastSignerHangs,
    /// Let the wall clocks of a majority jump a year ahead and return, and then a year behind.
    ClocksJump,
    /// Skew a node's wall clock.
    ClockSkew,
    /// Revoke a physician's key while links lose, duplicate and reorder datagrams.
    Revoked,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Away {
    /// At most n - t: every document must be signed.
    Spare,
    /// More: nothing may be signed meanwhile, and everything afterwards.
    TooMany,
}

#[derive(Debug, Default)]
pub(super) struct Injection {
    pub(super) times: u32,
    /// How often the second was done, if there is one.
    pub(super) second_times: Option<u32>,
    /// How long each node took to sign again after its start. Of those that started together, the fastest is first.
    pub(super) recoveries: Vec<Duration>,
    /// The longest time from its end until whoever it had hit served again, where that took no start of a node on its
    /// own disk.
    pub(super) healed: Option<Duration>,
    /// How long one entry occupies the leader's link, if that was slowed down; or how long the leader may stall.
    pub(super) write_allowance: Duration,
    /// When fewer than t nodes were there.
    pub(super) dark: Vec<(Instant, Instant)>,
    /// When documents may fail.
    pub(super) excused: Vec<(Instant, Instant)>,
    /// When the nodes return from the dark. A coordinator may fail then, until it has signed again.
    pub(super) returning: Option<(Instant, Instant)>,
    /// What the lights must name if requests fail for long.
    pub(super) culprits: Vec<Culprit>,
    pub(super) notes: Vec<String>,
}

impl Injection {
    fn of(times: u32, note: impl Into<String>) -> Self {
        Self { times, notes: vec![note.into()], ..Self::default() }
    }

    /// It was dark from `down` until these nodes were `started`. A signature needs `missing` of them.
    fn darkened(mut self, nodes: &[NodeId], down: Instant, started: Instant, missing: usize) -> Self {
        self.dark.push((down, started));
        self.culprits.extend(nodes.iter().map(|node| Culprit { part: Part::Node(*node), from: down, until: started }));
        let until_enough = self.recoveries.iter().take(missing).max().copied().unwrap_or_default();
        self.excused.push((down, started));
        self.returning = Some((started, started + until_enough + COORDINATORS_APART));
        self
    }

    fn recovered(mut self, recoveries: Vec<Duration>) -> Self {
        self.recoveries.extend(recoveries);
        self
    }

    fn healed_after(mut self, time: Duration) -> Self {
        self.healed = self.healed.max(Some(time));
        self
    }
}

impl Nemesis {
    pub const fn away(self) -> Away {
        match self {
            Self::TooManyLost | Self::EverythingKilled | Self::PowerCut | Self::LastSignerHangs | Self::ClocksJump => {
                Away::TooMany
            }
            _ => Away::Spare,
        }
    }

    /// Whether untidy lines may come on top.
    pub const fn bears_link_faults(self) -> bool {
        matches!(
            self,
            Self::Killed
                | Self::Paused
                | Self::LeaderKilled
                | Self::SiteLoss
                | Self::CoordinatorKilled
                | Self::RollingRestart
                | Self::RollingUpgrade
        )
    }

    /// Whether it may be at one node while something else is done to others.
    pub const fn may_be_second(self) -> bool {
        matches!(self, Self::Killed | Self::Paused | Self::DiskFull | Self::DiskFails | Self::DiskSlow)
    }

    /// Whether it needs disks that forget and fail.
    pub const fn needs_disks(self) -> bool {
        matches!(self, Self::PowerCut | Self::DiskFull | Self::DiskFails | Self::DiskSlow)
    }

    /// Whether it needs disks that stall, or clocks that can be set.
    const fn needs_machines(self) -> bool {
        matches!(self, Self::DiskHangs | Self::DiskCrawls | Self::LastSignerHangs | Self::ClocksJump | Self::ClockSkew)
    }

    /// Whether it needs such machines, or links to clients that can be cut.
    pub const fn is_half_fault(self) -> bool {
        self.needs_machines() || matches!(self, Self::CoordinatorWithoutClients)
    }

    /// Whether the library that it needs could not be compiled.
    fn lacks_shim(self, cluster: &Cluster) -> bool {
        (self.needs_disks() && cluster.disks.is_empty()) || (self.needs_machines() && cluster.machines.is_empty())
    }

    /// Does it, and takes it back.
    async fn strike(self, cluster: &mut Cluster) -> anyhow::Result<Injection> {
        match self {
            _ if self.lacks_shim(cluster) => Ok(Injection::of(0, NO_SHIM)),
            Self::Killed => processes::killed(cluster).await,
            Self::Paused => processes::paused(cluster).await,
            Self::LeaderKilled => processes::leader_killed(cluster).await,
            Self::SiteLoss => processes::site_loss(cluster).await,
            Self::TooManyLost => processes::too_many_lost(cluster).await,
            Self::EverythingKilled => processes::everything_killed(cluster).await,
            Self::PowerCut => power_cut::strike(cluster).await,
            Self::LeaderIsolated => network::leader_isolated(cluster).await,
            Self::LeaderNearlyAlone => network::leader_nearly_alone(cluster).await,
            Self::Split => network::split(cluster).await,
            Self::Deaf => network::deaf(cluster).await,
            Self::Mute => network::mute(cluster).await,
            Self::Flapping => network::flapping(cluster).await,
            Self::SlowSites => network::slow_sites(cluster).await,
            Self::SlowLink => network::slow_link(cluster).await,
            Self::WideArea => network::everywhere(cluster, Faults::WIDE_AREA).await,
            Self::Untidy => network::everywhere(cluster, Faults::UNTIDY).await,
            Self::Storm => network::storm(cluster).await,
            Self::OneWay => network::one_way(cluster).await,
            Self::CoordinatorKilled => coordinator_killed::strike(cluster).await,
            Self::CoordinatorWithoutNodes => coordinator_cut_off::from_nodes(cluster).await,
            Self::CoordinatorWithoutClients => coordinator_cut_off::from_clients(cluster).await,
            Self::RollingRestart => processes::rolling_restart(cluster).await,
            Self::RollingUpgrade => processes::rolling_upgrade(cluster).await,
            Self::DiskWiped => disk_wiped::strike(cluster).await,
            Self::OldDisk => old_disk::strike(cluster).await,
            Self::DiskFull => disk::strike(cluster, disk::Kind::Full).await,
            Self::DiskFails => disk::strike(cluster, disk::Kind::Fails).await,
            Self::DiskSlow => disk::strike(cluster, disk::Kind::Slow).await,
            Self::DiskHangs => disk_stalls::each_store(cluster, Stall::Hang).await,
            Self::DiskCrawls => disk_stalls::each_store(cluster, disk_stalls::CRAWL).await,
            Self::LastSignerHangs => disk_stalls::last_signer(cluster).await,
            Self::ClocksJump => clocks_jump::strike(cluster).await,
            Self::ClockSkew => clock_skew::strike(cluster).await,
            Self::Revoked => revoked::strike(cluster).await,
        }
    }
}

impl Planned {
    /// Does what is planned, and takes it back.
    pub(super) async fn strike(self, cluster: &mut Cluster) -> anyhow::Result<Injection> {
        let Some(kind) = self.second else { return self.nemesis.strike(cluster).await };
        let second = if kind.lacks_shim(cluster) { None } else { Some(Second::begin(cluster, kind).await?) };
        let mut injection = self.nemesis.strike(cluster).await?;
        let Injection { times, recoveries, healed, notes, .. } = match second {
            Some(second) => second.end(cluster).await?,
            None => Injection::of(0, NO_SHIM),
        };
        injection.second_times = Some(times);
        injection.recoveries.extend(recoveries);
        injection.healed = injection.healed.max(healed);
        injection.notes.extend(notes.into_iter().map(|note| format!("{MEANWHILE}{note}")));
        Ok(injection)
    }
}

/// Starts these nodes, without which fewer than t were there since `down`, and waits until they serve.
async fn end_darkness(
    cluster: &mut Cluster,
    nodes: &[NodeId],
    down: Instant,
    note: impl Into<String>,
) -> anyhow::Result<Injection> {
    let left = cluster.taken.free().len() - nodes.len();
    let (missing, started) = (cluster.taken.threshold.saturating_sub(left), Instant::now());
    let recoveries = cluster.bring_back(nodes).await?;
    Ok(Injection::of(nodes.len() as u32, note).recovered(recoveries).darkened(nodes, down, started, missing))
}

/// How long a fault is held that a light must show.
fn lasting(cluster: &Cluster) -> Duration {
    (cluster.hold * 2).max(LASTING_MIN)
}

fn named(nodes: &[NodeId]) -> String {
    let ids: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    format!("{} {}", if ids.len() == 1 { "node" } else { "nodes" }, ids.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_excused_only_below_threshold() {
        let down = Instant::now();
        let started = down + Duration::from_secs(1);
        for (missing, seconds) in [(1, 2), (2, 5), (3, 7)] {
            let recoveries = [2, 5, 7, 9].map(Duration::from_secs).to_vec();
            let injection = Injection::of(1, "dark").recovered(recoveries).darkened(&[], down, started, missing);
            let latest = started + Duration::from_secs(seconds) + COORDINATORS_APART;
            assert_eq!([injection.dark, injection.excused], [[(down, started)]; 2]);
            assert_eq!(injection.returning, Some((started, latest)));
        }
    }
}
