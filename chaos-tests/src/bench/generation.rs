//! The cost of RSA keys that the nodes generate together: alone, beside signing and over slow links.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::{Instant, sleep};
use warifu_testkit::proxy::{Party, SLOW_BITS_PER_SECOND};
use warifu_trial::cluster::LocalCluster;

use super::{Bench, add_round_trip};
use crate::key_queue::OrderedKeys;
use crate::load::NUMBERS_SPENT;
use crate::nodes::{memory, metric, processor_time};
use crate::report::Goal::AtMost;
use crate::report::Report;

/// The first documents come while connections are made, and are not measured.
const WARM_UP: Duration = Duration::from_secs(2);

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let mut fixture = bench.start("cluster").await?;
    let cluster = &mut fixture.cluster;
    let idle = memory(cluster)?;
    generate(bench, cluster, "while nothing is signed", report).await?;
    let grown = memory(cluster)?.into_iter().zip(idle).map(|(now, idle)| now.peak_bytes.saturating_sub(idle.rss_bytes));
    report.aim("further memory at a node", grown.max().unwrap_or_default() as f64 / 1e6, "MB", AtMost(100.0));
    Ok(())
}

pub(super) async fn under_load(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let mut fixture = bench.start("cluster").await?;
    fixture.take_rsa_doctor().await?;
    let (load, started) = (fixture.start_load(bench.sizes.rate).await?, Instant::now() + WARM_UP);
    sleep(WARM_UP + bench.period()).await;
    let ordered = Instant::now();
    generate(bench, &mut fixture.cluster, "beside signing with an RSA key", report).await?;
    ensure!(!load.is_spent(), NUMBERS_SPENT);
    let (ended, attempts) = (Instant::now(), load.stop().await?);
    let (before, meanwhile) = (attempts.between(started, ordered), attempts.between(ordered, ended));
    before.require_signed("signing before", report);
    meanwhile.require_signed("signing meanwhile", report);
    report.aim("p99 meanwhile, relative to before", meanwhile.call.p99_us / before.call.p99_us, "times", AtMost(3.0));
    Ok(())
}

pub(super) async fn on_slow_links(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let fixture = &mut bench.start("cluster").await?;
    let mesh = fixture.mesh.as_ref().context("the cluster has no proxies")?;
    add_round_trip(mesh, 40);
    generate(bench, &mut fixture.cluster, "with round trips of 40 ms", report).await?;
    mesh.link_faults().clear();
    fixture.cluster.running().for_each(|node| mesh.link_faults().throttle(Party::Node(node), SLOW_BITS_PER_SECOND));
    generate(bench, &mut fixture.cluster, "with every node at 1 Mbit/s", report).await
}

/// Orders keys in one list and waits for them. No attempt may be void.
async fn generate(bench: &Bench, cluster: &mut LocalCluster, how: &str, report: &mut Report) -> anyhow::Result<()> {
    let size = bench.sizes.key_size()?;
    report.section(format!("RSA-{} keys {how}", size.bits()));
    let Cost { seconds, processor_seconds, batches, sent_bytes, void_attempts } =
        Cost::of_a_key(bench, cluster, bench.sizes.keys).await?;
    report.require("void attempts", void_attempts.into(), "", AtMost(0.0));
    report.note("a key", seconds, "s");
    report.note("keys an hour", 3_600.0 / seconds, "");
    report.note("batches of candidates for a key", batches, "");
    report.note("a site's processor time for a key", processor_seconds, "s");
    report.note("a site's processor time for a batch", processor_seconds / batches, "s");
    report.aim("a site sends for a key", sent_bytes / 1e6, "MB", AtMost(8.0));
    Ok(cluster.check_processes()?)
}

/// What one key of an order cost one site on average.
pub(super) struct Cost {
    pub(super) seconds: f64,
    pub(super) processor_seconds: f64,
    pub(super) batches: f64,
    /// These include repetitions, but not QUIC's overhead.
    sent_bytes: f64,
    /// Those of the whole order.
    pub(super) void_attempts: u32,
}

impl Cost {
    pub(super) async fn of_a_key(bench: &Bench, cluster: &LocalCluster, keys: u32) -> anyhow::Result<Self> {
        let before = totals(cluster).await?;
        let (mut ordered, started) =
            (OrderedKeys::order(cluster, keys, bench.sizes.key_size()?).await?, Instant::now());
        ordered.until_generated().await?;
        let (seconds, after) = ((started.elapsed() / keys).as_secs_f64(), totals(cluster).await?);
        ordered.finish().await?;
        let [processor_seconds, batches, sent_bytes] =
            std::array::from_fn(|place| (after[place] - before[place]) / f64::from(keys * bench.sizes.nodes));
        Ok(Self { seconds, processor_seconds, batches, sent_bytes, void_attempts: ordered.void_attempts })
    }
}

/// The processor seconds, batches and sent bytes of all nodes together.
async fn totals(cluster: &LocalCluster) -> anyhow::Result<[f64; 3]> {
    let (mut batches, mut bytes) = (0.0, 0.0);
    for node in cluster.running() {
        let read = async |name| metric(cluster, node, name).await.with_context(|| format!("node {node} lacks {name}"));
        batches += read("warifu_node_rsa_generation_batches_total").await?;
        bytes += read("warifu_node_rsa_generation_sent_bytes_total").await?;
    }
    Ok([processor_time(cluster)?, batches, bytes])
}
