//! One node with a short audit log and one with a long one, in two clusters that are measured by turns.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::ops::Range;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::task::block_in_place;
use tokio::time::Instant;
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_desk::Silent;
use warifu_desk::audit::{Auditor, Coverage, SearchResult};
use warifu_measure::Memory;
use warifu_protocol::audit_query::{Filter, Gap, KIND_SIGNATURE, Records};
use warifu_protocol::{LogId, NodeId, OfficerRole, UnixMillis};
use warifu_testkit::{DAY, Wait};
use warifu_trial::cluster::LocalCluster;

use super::audit_history::{ENTRIES_PER_HOLDER, HOLDERS_PER_FACILITY, History, SIGNATURES_PER_HOLDER};
use super::measuring::{disk_megabytes, medians};
use super::{Bench, PROGRESS};
use crate::commands::{Cost, at_desk, audit, watch};
use crate::fixture::Fixture;
use crate::nodes::{STEP_DEADLINE, start_stopped, until_confirmed};
use crate::report::Report;
use crate::site;

const NODE: NodeId = NodeId::new(1).expect("a node id");
const HOLDERS_MAX: u32 = 1_000;
const CALL_DEADLINE: Duration = Duration::from_secs(30);
const READY_POLL: Duration = Duration::from_millis(10);
const INDEX_POLL: Duration = Duration::from_millis(500);
/// More than any search here finds.
const ROWS_MAX: usize = 10_000;
/// Searches after each start.
const SEARCHES: u32 = 20;

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let entries = u64::from(bench.sizes.size);
    // A small run has fewer holders, so that its logs still differ by whole days.
    let holders = (bench.sizes.size / 1_000).clamp(HOLDERS_PER_FACILITY, HOLDERS_MAX);
    let [few, many] = [entries / 10, entries].map(|entries| entries.div_ceil(u64::from(holders) * ENTRIES_PER_HOLDER));
    ensure!(few < many, "--size must be at least 4,000");
    let (mut small, mut large) = (Log::write(bench, holders, few).await?, Log::write(bench, holders, many).await?);

    report.section(format!("{few} and {many} days of {holders} holders, with {ENTRIES_PER_HOLDER} entries each"));
    let round = async |number| {
        let both = [small.restart_and_search(number).await?, large.restart_and_search(number).await?];
        Ok(std::array::from_fn(|place| both[place % 2][place / 2]))
    };
    let figures: [f64; 8] = medians(0, bench.sizes.samples, round).await?;
    let [start, memory, search, in_copy] = std::array::from_fn(|place| [figures[2 * place], figures[2 * place + 1]]);
    report.require_growth("a start, until the node signs", start, "s", 1.3);
    report.require_growth("its peak memory", memory, "MB", 1.3);
    report.require_growth("a search for one holder's day", search, "ms", 2.0);
    report.require_growth("that search in a copy of the archive", in_copy, "s", 2.0);
    report.require_growth("memory of an export", [small.export_all().await?, large.export_all().await?], "MB", 1.3);

    let data = large.fixture.cluster.node_directory(NODE).join("data");
    let per_login =
        |folder, ending| anyhow::Ok(1e6 * disk_megabytes(&data.join(folder), ending)? / large.logins() as f64);
    let entries = per_login("archive", ".segment")? + per_login("index", ".sqlite")?;
    report.note("a signature in a signer's archive and index", entries / ENTRIES_PER_HOLDER as f64, "B");
    report.note("a login's record at every site, beside two such entries", per_login("archive", ".records")?, "B");
    report.note("after a lost disk, until the old archive is searched", large.lose_and_restore().await?, "s");
    Ok(())
}

/// A cluster whose first node has a log of so many days.
struct Log {
    fixture: Fixture,
    history: History,
    days: u64,
}

impl Log {
    /// Founds a cluster, writes the days into the node's log, and waits for their index.
    async fn write(bench: &Bench, holders: u32, days: u64) -> anyhow::Result<Self> {
        let mut fixture = bench.start(&days.to_string()).await?;
        let cluster = &mut fixture.cluster;
        PROGRESS.tell(&format!("writing and indexing {days} days"))?;
        let history = History { cluster: cluster.genesis().cluster(), holders, start: now().minus((days + 1) * DAY) };
        block_in_place(|| cluster.stop_node(NODE));
        history.write(&cluster.node_directory(NODE).join("data"), NODE, days).await?;
        start_stopped(cluster).await?;
        find_a_day(cluster, &history, days - 1).await?;
        let log = Self { fixture, history, days };
        // The first search builds the copy's index.
        log.search_the_copy().await?;
        Ok(log)
    }

    fn logins(&self) -> u64 {
        self.days * u64::from(self.history.holders)
    }

    /// Kills and starts the node, and searches. Returns the seconds of the start, the node's peak megabytes, the
    /// milliseconds of a search with all proofs verified, and the seconds of one in a copy of its archive.
    async fn restart_and_search(&mut self, round: u32) -> anyhow::Result<[f64; 4]> {
        let cluster = &mut self.fixture.cluster;
        cluster.kill_node(NODE);
        let since = Instant::now();
        cluster.start_node(NODE)?;
        until_confirmed(cluster, NODE, READY_POLL).await?;
        let start = since.elapsed().as_secs_f64();
        cluster.wait_ready(STEP_DEADLINE).await?;
        let auditor = open_auditor(cluster).await?;
        let search = async |number| {
            let number = round * SEARCHES + number;
            let holder = History::holder(number % self.history.holders);
            let filter =
                Filter { holder: Some(holder), ..signatures_in(self.history.day(u64::from(number) % self.days)) };
            let since = Instant::now();
            let found = auditor.entries(&filter, Records::Omit, ROWS_MAX, &Silent).await?;
            let (took, count) = (since.elapsed(), found.entries.len());
            ensure!(
                count == SIGNATURES_PER_HOLDER as usize,
                "{filter}: {count} entries; {:?}",
                found.coverage.warnings()
            );
            Ok([1e3 * took.as_secs_f64()])
        };
        let [search] = medians(0, SEARCHES, search).await?;
        let memory = Memory::of(cluster.node_process(NODE).context("the node is not running")?)?;
        Ok([start, memory.peak_bytes as f64 / 1e6, search, self.search_the_copy().await?])
    }

    /// Returns the seconds that the command takes to find one holder's day in the archive's files.
    async fn search_the_copy(&self) -> anyhow::Result<f64> {
        let (Range { start, end }, holder) = (self.history.day(0), History::holder(1));
        // Opening an officer's key would take more time than this search.
        let line = format!(
            "audit search --kind signature --csv --archive node-{NODE}/data/archive --index index --holder {holder} \
             --from {start} --to {end} --waive coverage"
        );
        Ok(self.export(at_desk(&self.fixture.cluster, &line), 1).await?.seconds)
    }

    /// Returns the peak megabytes of the command that exports all signatures.
    async fn export_all(&self) -> anyhow::Result<f64> {
        let line = format!("search --kind signature --csv --limit {}", self.logins() * ENTRIES_PER_HOLDER);
        Ok(self.export(audit(&self.fixture.cluster, &line), self.logins()).await?.peak_megabytes)
    }

    /// Runs a search, which must print the signatures of so many logins.
    async fn export(&self, mut command: tokio::process::Command, logins: u64) -> anyhow::Result<Cost> {
        let file = self.fixture.cluster.directory().join("export.csv");
        let (_, cost) = watch(command.stdout(File::create(&file)?).stderr(Stdio::null()), None).await?;
        let (lines, rows) =
            (BufReader::new(File::open(file)?).lines().count() as u64, logins * u64::from(SIGNATURES_PER_HOLDER));
        ensure!(lines == rows + 1, "a search wrote {lines} lines for {rows} signatures");
        Ok(cost)
    }

    /// Replaces the node's disk, and returns the seconds from the return of its old archive until a search is complete.
    async fn lose_and_restore(&mut self) -> anyhow::Result<f64> {
        let Self { fixture: Fixture { cluster, .. }, history, days } = self;
        let day = *days - 1;
        let lost = site::lose_disk(cluster, NODE)?;
        site::replace_store(cluster, NODE).await?;
        cluster.wait_ready(STEP_DEADLINE).await?;
        let without = search_a_day(&open_auditor(cluster).await?, history, day).await?;
        let is_named = without.coverage.unheard.iter().any(|unheard| unheard.log == LogId { node: NODE, store: 0 });
        ensure!(without.rows.is_empty() && is_named, "the lost log is not named: {:?}", without.warnings());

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

/// Searches for a facility's day, which takes several pages, until no log reports a gap.
async fn find_a_day(cluster: &LocalCluster, history: &History, day: u64) -> anyhow::Result<()> {
    let auditor = open_auditor(cluster).await?;
    let wait = Wait::at_most(STEP_DEADLINE).every(INDEX_POLL);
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

async fn open_auditor(cluster: &LocalCluster) -> anyhow::Result<Auditor> {
    let (genesis, client) = (cluster.genesis(), cluster.client(LocalCluster::CLIENT_OPERATIONS, CALL_DEADLINE)?);
    let officer = cluster.officers.of_role(OfficerRole::SecurityOfficer, 1).next().context("no security officer")?;
    Ok(Auditor::of_officer(&Trust::founded(genesis.clone()), client, officer).await?)
}
