//! Fills one node's log in each of two clusters, and measures the two nodes by turns.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::ops::Range;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_desk::Silent;
use warifu_desk::audit::{Auditor, Coverage, SearchResult};
use warifu_measure::{Memory, median};
use warifu_protocol::audit_query::{Filter, Gap, KIND_SIGNATURE, Records};
use warifu_protocol::{LogId, NodeId, OfficerRole, UnixMillis};
use warifu_testkit::{DAY, Wait};
use warifu_trial::cluster::LocalCluster;

use super::history::{ENTRIES_PER_HOLDER, HOLDERS_PER_FACILITY, History, SIGNATURES_PER_HOLDER};
use super::report::{DiskBytes, Measured, Report};
use crate::command::{ClusterOptions, Progress};
use crate::commands::Commands;
use crate::fixture::Fixture;
use crate::site;

const PROGRESS: Progress = Progress("audit-scale");
const NODE: NodeId = NodeId::new(1).expect("a node id");
/// Time for any one step. The longest is to index the large log.
const DEADLINE: Duration = Duration::from_secs(1_800);
const CALL_DEADLINE: Duration = Duration::from_secs(30);
const READY_POLL: Duration = Duration::from_millis(10);
const INDEX_POLL: Duration = Duration::from_millis(500);
/// More than any search here finds.
const ROWS_MAX: usize = 10_000;
/// Searches after each start.
const SEARCHES: u32 = 20;

/// Measure a node's start, its memory and a search for one holder's day, with a short audit log and with a long one.
///
/// At the end the node loses its disk, and its old archive is searched again. The exit code is 1 if a ratio misses its goal.
#[derive(Debug, Clone, Parser)]
#[command(name = "audit-scale", version)]
#[command(
    after_help = "Examples:\n  chaos audit-scale --dir /var/tmp\n  chaos audit-scale --holders 20 --small 4000 --large 12000"
)]
pub struct Options {
    /// Entries of the short log, rounded up to whole days.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub small: u64,
    /// Entries of the long log. Each takes about 700 bytes of disk.
    #[arg(long, default_value_t = 2_000_000)]
    pub large: u64,
    /// Holders, each with 100 entries a day.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(20..=10_000))]
    pub holders: u32,
    /// Starts of the node that are measured at each size.
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub starts: u32,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let days_of = |entries: u64| entries.div_ceil(u64::from(options.holders) * ENTRIES_PER_HOLDER);
    let (few, many) = (days_of(options.small), days_of(options.large));
    ensure!(few < many && many <= 3_000, "--large must be at least a day more than --small, and at most 3,000 days");
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    let program = options.cluster.program()?;
    let mut small = Trial::prepare(&directory.path().join("small"), &program, options.holders, few).await?;
    let mut large = Trial::prepare(&directory.path().join("large"), &program, options.holders, many).await?;

    // The sizes take turns, so that the machine's other load falls on both.
    PROGRESS.tell("starting the nodes and searching")?;
    for round in 0..options.starts {
        small.measure(round).await?;
        large.measure(round).await?;
    }
    PROGRESS.tell("exporting all signatures")?;
    Ok(Report {
        small: small.summarize().await?,
        large: large.summarize().await?,
        restored_seconds: large.lose_and_restore().await?,
    })
}

/// A cluster whose node has a log of one size, and the samples that were taken from it.
struct Trial {
    cluster: LocalCluster,
    commands: Commands,
    history: History,
    days: u64,
    entries: u64,
    indexed_per_second: f64,
    samples: Samples,
}

#[derive(Default)]
struct Samples {
    ready_seconds: Vec<f64>,
    peak_bytes: Vec<f64>,
    search_millis: Vec<f64>,
    copy_seconds: Vec<f64>,
}

impl Trial {
    /// Founds a cluster, writes the days into the node's log, and waits for their index.
    async fn prepare(directory: &Path, program: &Path, holders: u32, days: u64) -> anyhow::Result<Self> {
        let mut cluster = Fixture::found(directory, program, 1).await?;
        cluster.start()?;
        cluster.wait_ready(DEADLINE).await?;

        let entries = days * u64::from(holders) * ENTRIES_PER_HOLDER;
        PROGRESS.tell(&format!("writing a log of {entries} entries"))?;
        let history = History { cluster: cluster.genesis().cluster(), holders, start: now().minus((days + 1) * DAY) };
        block_in_place(|| cluster.stop_node(NODE));
        history.write(&cluster.node_directory(NODE).join("data"), NODE, days).await?;

        PROGRESS.tell("indexing it")?;
        let since = Instant::now();
        start(&mut cluster).await?;
        find_a_day(&cluster, &history, days - 1).await?;
        let indexed_per_second = entries as f64 / since.elapsed().as_secs_f64();

        let commands = Commands::of(&cluster, program);
        let trial = Self { cluster, commands, history, days, entries, indexed_per_second, samples: Samples::default() };
        // The first search builds the copy's index.
        trial.search_the_copy().await?;
        Ok(trial)
    }

    /// Kills and starts the node, then searches at the node and in a copy of its archive.
    async fn measure(&mut self, round: u32) -> anyhow::Result<()> {
        self.cluster.kill_node(NODE);
        self.samples.ready_seconds.push(start(&mut self.cluster).await?);
        let auditor = open_auditor(&self.cluster).await?;
        for number in round * SEARCHES..(round + 1) * SEARCHES {
            let holder = History::holder(number % self.history.holders);
            let day = self.history.day(u64::from(number) % self.days);
            let filter = Filter { holder: Some(holder), ..signatures_in(day) };
            let since = Instant::now();
            let found = auditor.entries(&filter, Records::Omit, ROWS_MAX, &Silent).await?;
            self.samples.search_millis.push(since.elapsed().as_secs_f64() * 1e3);
            let (count, warnings) = (found.entries.len(), found.coverage.warnings());
            ensure!(count == SIGNATURES_PER_HOLDER as usize, "{filter}: {count} entries; {warnings:?}");
        }
        let process = self.cluster.node_process(NODE).context("the node is not running")?;
        self.samples.peak_bytes.push(Memory::of(process)?.peak_bytes as f64);
        let seconds = self.search_the_copy().await?;
        self.samples.copy_seconds.push(seconds);
        Ok(())
    }

    /// Returns the seconds that the command takes to find one holder's day in the archive's files.
    async fn search_the_copy(&self) -> anyhow::Result<f64> {
        let Range { start, end } = self.history.day(0);
        let holder = History::holder(1);
        let day =
            format!("--archive node-{NODE}/data/archive --index index --holder {holder} --from {start} --to {end}");
        Ok(export(&self.cluster, &self.commands, &day, SIGNATURES_PER_HOLDER.into()).await?.0)
    }

    /// Returns the medians of the samples, the sizes of the files, and the memory of an export of all signatures.
    async fn summarize(&self) -> anyhow::Result<Measured> {
        let Self { cluster, commands, entries, samples, .. } = self;
        let data = cluster.node_directory(NODE).join("data");
        let bytes = DiskBytes {
            segments: bytes_in(&data.join("archive"), "segment")?,
            records: bytes_in(&data.join("archive"), "records")?,
            index: bytes_in(&data.join("index"), "sqlite")?,
            local_store: data.join("local.redb").metadata()?.len(),
        };
        let logins = entries / ENTRIES_PER_HOLDER;
        let signatures = logins * u64::from(SIGNATURES_PER_HOLDER);
        Ok(Measured {
            entries: *entries,
            copy_seconds: median(&samples.copy_seconds),
            export_bytes: export(cluster, commands, &format!("--limit {entries}"), signatures).await?.1,
            ready_seconds: median(&samples.ready_seconds),
            peak_bytes: median(&samples.peak_bytes),
            search_millis: median(&samples.search_millis),
            indexed_per_second: self.indexed_per_second,
            bytes,
            logins,
        })
    }

    /// Replaces the node's disk, and returns the seconds from the return of its old archive until a search is complete.
    async fn lose_and_restore(&mut self) -> anyhow::Result<f64> {
        let Self { cluster, commands, history, days, .. } = self;
        let day = *days - 1;
        PROGRESS.tell("replacing the node's disk")?;
        let lost = site::lose_disk(cluster, NODE)?;
        site::replace_store(cluster, commands, NODE).await?;
        cluster.wait_ready(DEADLINE).await?;
        let without = search_a_day(&open_auditor(cluster).await?, history, day).await?;
        let is_named = without.coverage.unheard.iter().any(|unheard| unheard.log == LogId { node: NODE, store: 0 });
        ensure!(without.rows.is_empty() && is_named, "the lost log is not named: {:?}", without.warnings());

        PROGRESS.tell("searching its old archive")?;
        let (archive, since) = (cluster.node_directory(NODE).join("data/archive"), Instant::now());
        std::fs::create_dir_all(&archive)?;
        for store in std::fs::read_dir(lost.join("archive"))? {
            let store = store?;
            std::fs::rename(store.path(), archive.join(store.file_name()))?;
        }
        find_a_day(cluster, history, day).await?;
        Ok(since.elapsed().as_secs_f64())
    }
}

/// Exports signatures with the command, and returns its seconds and its peak memory.
async fn export(cluster: &LocalCluster, commands: &Commands, options: &str, rows: u64) -> anyhow::Result<(f64, f64)> {
    let (line, file) = (format!("search --kind signature --csv {options}"), cluster.directory().join("export.csv"));
    // Opening an officer's key would take more time than a search in a copy.
    let mut command = if options.contains("--archive") {
        commands.in_directory(cluster, &format!("audit {line} --waive coverage"))
    } else {
        commands.audit(cluster, &line)
    };
    let (since, mut peak) = (Instant::now(), 0);
    let mut child = command.stdout(File::create(&file)?).stderr(Stdio::null()).spawn()?;
    while child.try_wait()?.is_none() {
        peak = child.id().into_iter().flat_map(Memory::of).fold(peak, |peak, memory| memory.peak_bytes.max(peak));
        sleep(READY_POLL).await;
    }
    let (seconds, lines) = (since.elapsed().as_secs_f64(), BufReader::new(File::open(file)?).lines().count() as u64);
    ensure!(lines == rows + 1, "`{line}` wrote {lines} lines for {rows} signatures");
    Ok((seconds, peak as f64))
}

/// Searches for a facility's day, which takes several pages, until no log reports a gap.
async fn find_a_day(cluster: &LocalCluster, history: &History, day: u64) -> anyhow::Result<()> {
    let auditor = open_auditor(cluster).await?;
    let wait = Wait::at_most(DEADLINE).every(INDEX_POLL);
    loop {
        let found = search_a_day(&auditor, history, day).await?;
        let Coverage { heard, unheard, .. } = &found.coverage;
        if unheard.is_empty() && !heard.iter().flat_map(|log| &log.gaps).any(Gap::hides_signatures) {
            let (rows, expected) = (found.rows.len(), (HOLDERS_PER_FACILITY * SIGNATURES_PER_HOLDER) as usize);
            ensure!(rows == expected, "a facility's day has {rows} signatures, not {expected}");
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("the search stays incomplete: {:?}", found.warnings()))?;
    }
}

async fn search_a_day(auditor: &Auditor, history: &History, day: u64) -> anyhow::Result<SearchResult> {
    let filter = Filter { facility: Some(History::facility(0)), ..signatures_in(history.day(day)) };
    Ok(auditor.search(&filter, ROWS_MAX, &Silent).await?)
}

fn signatures_in(times: Range<UnixMillis>) -> Filter {
    Filter { from: Some(times.start), to: Some(times.end), kinds: vec![KIND_SIGNATURE.to_owned()], ..Filter::default() }
}

/// Starts the node, and returns the seconds until it may sign.
async fn start(cluster: &mut LocalCluster) -> anyhow::Result<f64> {
    let wait = Wait::at_most(DEADLINE).every(READY_POLL);
    cluster.start_node(NODE)?;
    while !cluster.node_status(NODE).await.is_some_and(|status| status.confirmed) {
        cluster.check_processes()?;
        wait.pause().await.context("the node is not confirmed")?;
    }
    let seconds = wait.elapsed().as_secs_f64();
    cluster.wait_ready(DEADLINE).await?;
    Ok(seconds)
}

async fn open_auditor(cluster: &LocalCluster) -> anyhow::Result<Auditor> {
    let (genesis, client) = (cluster.genesis(), cluster.client(LocalCluster::CLIENT_OPERATIONS, CALL_DEADLINE)?);
    let officer = cluster.officers.of_role(OfficerRole::SecurityOfficer, 1).next().context("no security officer")?;
    Ok(Auditor::of_officer(&Trust::founded(genesis.clone()), client, officer).await?)
}

/// Adds up the files with this extension in a directory and below it.
fn bytes_in(directory: &Path, extension: &str) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            bytes += bytes_in(&path, extension)?;
        } else if path.extension().is_some_and(|found| found == extension) {
            bytes += path.metadata()?.len();
        }
    }
    Ok(bytes)
}
