//! The power of every node goes in one instant: every node is killed, and each disk loses what was not fsynced, or
//! pieces of it.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use warifu_testkit::disk::{Fault, Loss, Lost, Occasion};

use super::{Injection, end_darkness};
use crate::torment::cluster::Cluster;

/// Of a thousand disks, so many lose everything that was not fsynced; the others lose pieces of it.
const ALL_PERMILLE: u32 = 333;
/// The power goes at most so many fsyncs of one node later.
const SYNCS_MAX: u64 = 40;
/// How often it is looked whether that node is dead.
const POLL: Duration = Duration::from_millis(2);

pub(super) async fn strike(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let nodes = cluster.taken.free();
    // At an fsync, before or after it: between two there is rarely anything to lose.
    let nth = cluster.dice.between(1, SYNCS_MAX);
    let first = cluster.draw_one()?;
    let disk = &cluster.disks[&first];
    let before = disk.counts()?.fired;
    let fault = if cluster.dice.permille(500) { Fault::CutBeforeSync } else { Fault::CutAfterSync };
    disk.arm(fault, &Occasion { nth, file: None, lasting: false })?;
    let end = Instant::now() + cluster.hold * 2;
    while disk.counts()?.fired == before && Instant::now() < end {
        sleep(POLL).await;
    }
    cluster.local().kill_all_nodes();
    let (down, mut lost) = (Instant::now(), Lost::default());
    for disk in cluster.disks.values() {
        let loss =
            if cluster.dice.permille(ALL_PERMILLE) { Loss::All } else { Loss::Pieces(cluster.dice.below(u64::MAX)) };
        disk.disarm()?;
        lost = lost.and(disk.cut_power(loss)?);
    }
    sleep(cluster.hold / 2).await;
    let Lost { lost, changes, names, .. } = lost;
    let note = format!("all nodes; {lost} of {changes} changes that were not durable lost, and {names} names");
    end_darkness(cluster, &nodes, down, note).await
}
