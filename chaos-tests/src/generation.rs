//! `generation`: the cost of RSA keys that the nodes generate together, alone, beside signing and over bad links.

use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use serde::Serialize;
use tokio::time::{Instant, sleep};
use warifu_core::origin::parameters;
use warifu_measure::{LoadAverage, Memory, load_average, processor_seconds, write_load_averages};
use warifu_protocol::ClusterRecord;
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_testkit::proxy::{Faults, Mesh, Party, SLOW_BITS_PER_SECOND};
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::LocalCluster;

use crate::command::{ClusterOptions, Outcome, Progress};
use crate::fixture::{Fixture, NODES, THRESHOLD};
use crate::key_queue::OrderedKeys;
use crate::open_loop::{Load, Phase};
use crate::scenario::NUMBERS_SPENT;
use crate::search_speed::SearchSpeed;
use crate::sign_latency::{Bound, Goal};
use crate::site::{node_page, value_of};
use crate::torment::lay;

const PROGRESS: Progress = Progress("generation");
const ROUND_TRIP: Duration = Duration::from_millis(40);
/// The first documents come while connections are made, and are not measured.
const WARM_UP: Duration = Duration::from_secs(2);
/// The load has sessions for so long.
const LOAD_SECONDS: u32 = 3_600;

/// Measure the generation of RSA keys by all nodes together: alone, beside signing, over links of 1 Mbit/s, and with
/// round trips of 40 ms.
///
/// The nodes and one coordinator are processes whose traffic passes through this program's proxies. The exit code is 1
/// if an attempt was void or a document was not signed.
#[derive(Debug, Clone, Parser)]
#[command(name = "generation", version)]
#[command(
    after_help = "Examples:\n  chaos generation --dir /var/tmp\n  chaos generation --nodes 3 --threshold 2 --keys 5 --loaded-keys 0 --link-keys 0 --json"
)]
pub struct Options {
    /// Number of nodes: at least twice the threshold, less one.
    #[arg(long, default_value_t = NODES, value_parser = clap::value_parser!(u8).range(3..=15))]
    pub nodes: u8,
    /// Number of nodes that sign together.
    #[arg(long, default_value_t = THRESHOLD, value_parser = clap::value_parser!(u8).range(2..=4))]
    pub threshold: u8,
    /// Length of the keys: 2048 or 3072.
    #[arg(long, default_value = "2048", value_parser = key_size)]
    pub bits: KeySize,
    /// Number of keys to generate while nothing is signed.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub keys: u32,
    /// Number of further keys to generate while documents are signed, or 0 to skip that.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=20))]
    pub loaded_keys: u32,
    /// Number of further keys to generate over each kind of link, or 0 to skip that.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(0..=20))]
    pub link_keys: u32,
    /// Documents per second, signed with an RSA key and sent on schedule without waiting for earlier ones.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub rate: u32,
    /// Seconds of signing without generation, as a baseline.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=600))]
    pub quiet: u64,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

fn key_size(bits: &str) -> Result<KeySize, &'static str> {
    match bits {
        "2048" => Ok(KeySize::Rsa2048),
        "3072" => Ok(KeySize::Rsa3072),
        _ => Err("the nodes generate keys of 2048 or 3072 bits"),
    }
}

#[derive(Debug, Serialize)]
pub struct Report {
    nodes: u8,
    threshold: u8,
    bits: u32,
    /// Load of the machine before and after.
    load_average: [Option<LoadAverage>; 2],
    search: SearchSpeed,
    /// The first is without signing and over clear links.
    series: Vec<Series>,
    /// The most that a node's peak memory after the first series exceeds its memory before.
    further_memory_mb: f64,
    signing: Option<Signing>,
    goals: Vec<Goal>,
}

/// Keys that were generated under the same conditions. The costs are the mean of the nodes.
#[derive(Debug, Serialize)]
struct Series {
    what: &'static str,
    keys: u32,
    void_attempts: u32,
    seconds_per_key: f64,
    batches_per_key: f64,
    /// Of a node's whole process, with whatever else it does.
    cpu_seconds_per_key: f64,
    /// The same time over the batches, so it includes set-up and verification.
    cpu_seconds_per_batch: f64,
    /// Of the protocol's messages, with repetitions and without QUIC's overhead.
    sent_mb_per_key: f64,
    /// Of QUIC to other nodes, for any purpose. The link metrics count no bytes.
    packets_per_key: f64,
}

#[derive(Debug, Serialize)]
struct Signing {
    rate: u32,
    alone: Phase,
    beside_generation: Phase,
}

/// Sets up a cluster, measures, and takes it down.
pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let &Options { nodes, threshold, bits, .. } = options;
    let (before, program) = (load_average(), options.cluster.program()?);
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    PROGRESS.tell("founding a cluster")?;
    let mut cluster = Fixture::found_of(&directory.path().join("cluster"), &program, 1, nodes, threshold).await?;
    let members = parameters(&ClusterRecord::founded(cluster.genesis()), bits.bits() as u16)?;
    let search = tokio::task::spawn_blocking(move || SearchSpeed::measure(members)).await??;
    PROGRESS.tell(&search.to_string())?;
    // These links draw no random numbers, so any seed will do.
    let mesh = lay(&mut cluster, 1, None, 0).await?;
    let mut fixture = Fixture::open(cluster).await?;
    let idle = memory(&fixture.cluster)?;
    let mut series = vec![generate(&fixture.cluster, "alone", options.keys, bits).await?];
    let grown = memory(&fixture.cluster)?
        .into_iter()
        .zip(idle)
        .map(|(now, idle)| now.peak_bytes.saturating_sub(idle.rss_bytes));
    let further_memory_mb = grown.max().unwrap_or_default() as f64 / 1e6;
    let mut goals = vec![
        Goal::new("MB that a node sends for a key", series[0].sent_mb_per_key, Bound::AtMost(8.0)),
        Goal::new("MB of further memory at a node", further_memory_mb, Bound::AtMost(100.0)),
    ];
    let mut signing = None;
    if options.loaded_keys > 0 {
        let (keys, signed) = beside_signing(&mut fixture, options).await?;
        let slowdown = signed.beside_generation.call.p99_us / signed.alone.call.p99_us;
        goals.push(Goal::new("p99 during generation / p99 without it", slowdown, Bound::AtMost(3.0)));
        series.push(keys);
        signing = Some(signed);
    }
    if options.link_keys > 0 {
        series.extend(over_links(&fixture.cluster, &mesh, options).await?);
    }
    fixture.cluster.check_processes()?;
    let load_average = [before, load_average()];
    tokio::task::spawn_blocking(move || fixture.cluster.stop()).await?;
    Ok(Report { nodes, threshold, bits: bits.bits(), load_average, search, series, further_memory_mb, signing, goals })
}

async fn beside_signing(fixture: &mut Fixture, options: &Options) -> anyhow::Result<(Series, Signing)> {
    let rate = options.rate;
    fixture.take_rsa_doctor().await?;
    let sessions = fixture.log_in_often((rate * LOAD_SECONDS).div_ceil(SESSION_SIGNATURES_MAX) as usize).await?;
    PROGRESS.tell(&format!("{rate} documents a second without generation, for {} s", options.quiet))?;
    let (load, started) = (Load::start(sessions, rate)?, Instant::now() + WARM_UP);
    sleep(WARM_UP + Duration::from_secs(options.quiet)).await;
    let ordered = Instant::now();
    let series = generate(&fixture.cluster, "beside signing", options.loaded_keys, options.bits).await?;
    ensure!(!load.is_spent(), NUMBERS_SPENT);
    let (ended, attempts) = (Instant::now(), load.stop().await?);
    Ok((
        series,
        Signing {
            rate,
            alone: attempts.between(started, ordered),
            beside_generation: attempts.between(ordered, ended),
        },
    ))
}

async fn over_links(cluster: &LocalCluster, mesh: &Mesh, options: &Options) -> anyhow::Result<[Series; 2]> {
    let (links, delayed) = (mesh.link_faults(), Faults { delay: ROUND_TRIP / 2, ..Faults::CLEAR });
    for from in mesh.parties() {
        mesh.parties().into_iter().for_each(|to| links.set(from, to, delayed));
    }
    let far = generate(cluster, "round trips of 40 ms", options.link_keys, options.bits).await?;
    links.clear();
    cluster.running().for_each(|node| links.throttle(Party::Node(node), SLOW_BITS_PER_SECOND));
    Ok([far, generate(cluster, "every node at 1 Mbit/s", options.link_keys, options.bits).await?])
}

async fn generate(cluster: &LocalCluster, what: &'static str, keys: u32, size: KeySize) -> anyhow::Result<Series> {
    PROGRESS.tell(&format!("generating {keys} key(s): {what}"))?;
    let (before, started) = (Totals::read(cluster).await?, Instant::now());
    let mut ordered = OrderedKeys::begin(cluster, keys, size).await?;
    ordered.finish().await?;
    let (took, after) = (started.elapsed(), Totals::read(cluster).await?);
    let each = |total: fn(&Totals) -> f64| {
        (total(&after) - total(&before)) / f64::from(keys) / cluster.running().count() as f64
    };
    let (cpu_seconds_per_key, batches_per_key) = (each(|totals| totals.cpu_seconds), each(|totals| totals.batches));
    let series = Series {
        what,
        keys,
        void_attempts: ordered.void_attempts,
        seconds_per_key: (took / keys).as_secs_f64(),
        batches_per_key,
        cpu_seconds_per_key,
        cpu_seconds_per_batch: cpu_seconds_per_key / batches_per_key,
        sent_mb_per_key: each(|totals| totals.bytes) / 1e6,
        packets_per_key: each(|totals| totals.packets),
    };
    PROGRESS.tell(&series.to_string())?;
    Ok(series)
}

/// The counters of all nodes together.
#[derive(Default)]
struct Totals {
    cpu_seconds: f64,
    batches: f64,
    bytes: f64,
    packets: f64,
}

impl Totals {
    async fn read(cluster: &LocalCluster) -> anyhow::Result<Self> {
        let mut totals = Self::default();
        for node in cluster.running() {
            let page =
                node_page(cluster, node, "/metrics").await.with_context(|| format!("node {node} does not respond"))?;
            let value = |name: &str| value_of(&page, name).with_context(|| format!("node {node} has no metric {name}"));
            totals.cpu_seconds += cluster.node_process(node).and_then(processor_seconds).context("a node has ended")?;
            totals.batches += value("warifu_node_rsa_generation_batches_total")?;
            totals.bytes += value("warifu_node_rsa_generation_sent_bytes_total")?;
            let packets = |peer| value_of(&page, &format!("warifu_node_link_packets_sent_total{{peer=\"{peer}\"}}"));
            totals.packets += cluster.running().filter_map(packets).sum::<f64>();
        }
        Ok(totals)
    }
}

fn memory(cluster: &LocalCluster) -> anyhow::Result<Vec<Memory>> {
    cluster.running().map(|node| Ok(Memory::of(cluster.node_process(node).context("a node has ended")?)?)).collect()
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        let is_signed = |phase: &Phase| phase.attempted > 0 && phase.failed == 0;
        self.series.iter().all(|series| series.void_attempts == 0)
            && self.signing.iter().all(|signing| is_signed(&signing.alone) && is_signed(&signing.beside_generation))
    }
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}: {} key(s), {} void attempts", self.what, self.keys, self.void_attempts)?;
        writeln!(f, "    a key: {:.1} s, {:.1} batches", self.seconds_per_key, self.batches_per_key)?;
        writeln!(
            f,
            "    a node's CPU: {:.2} s a key, {:.3} s a batch",
            self.cpu_seconds_per_key, self.cpu_seconds_per_batch
        )?;
        write!(f, "    a node sends for a key: {:.2} MB, {:.0} packets", self.sent_mb_per_key, self.packets_per_key)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes, threshold, bits, .. } = self;
        writeln!(f, "generation: RSA-{bits}, {threshold} of {nodes} nodes and a coordinator on one machine")?;
        write_load_averages(f, &self.load_average)?;
        writeln!(f, "  {}", self.search)?;
        self.series.iter().try_for_each(|series| writeln!(f, "  {series}"))?;
        if let Some(Signing { rate, alone, beside_generation }) = &self.signing {
            writeln!(f, "  {rate} documents/s alone:             {alone}")?;
            writeln!(f, "  {rate} documents/s beside generation: {beside_generation}")?;
        }
        self.goals.iter().try_for_each(|goal| writeln!(f, "  {goal}"))?;
        write!(
            f,
            "  {}",
            if self.passes() { "PASS: no attempt was void, and every document was signed" } else { "FAIL" }
        )
    }
}
