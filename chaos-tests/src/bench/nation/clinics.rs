//! Logins and signatures of random holders.

use std::cell::Cell;
use std::fs;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rand::Rng as _;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep_until};
use warifu_api::ApiClient;
use warifu_measure::{Memory, processor_seconds};
use warifu_protocol::SessionId;
use warifu_testkit::TestSigner;
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::LocalCluster;

use super::population::Population;
use crate::bench::measuring::medians;
use crate::bench::{Bench, arithmetic};
use crate::load::{Callers, request};
use crate::nodes::{STEP_DEADLINE, processor_time};
use crate::report::Goal::AtLeast;
use crate::report::Report;

const ROUNDS: usize = 5;
/// Documents of each kind in one round.
const DOCUMENTS: usize = 512;
/// Concurrent requests of single documents or logins.
const CLINICS: Callers = Callers { count: 48, batch: 1 };
/// Documents that are signed one after the other, for their latency.
const SEQUENTIAL: usize = 100;

struct Session {
    id: SessionId,
    key: TestSigner,
    used: Cell<u32>,
}

pub(super) fn client(cluster: &LocalCluster) -> anyhow::Result<ApiClient> {
    Ok(cluster.client(LocalCluster::CLIENT_CLINIC, Duration::from_secs(15))?)
}

async fn log_in(client: &ApiClient, population: &Population, holder: u32) -> anyhow::Result<Session> {
    let (opening, key) = population.opening(holder);
    client.open_session(&opening).await.context("a login failed")?;
    Ok(Session { id: opening.statement.session(), key, used: Cell::new(0) })
}

/// Logs so many random holders in each second, and counts them. It ends only when a login fails.
pub(super) async fn morning(
    client: &ApiClient,
    population: &Population,
    rate: u32,
    count: &Cell<u32>,
) -> anyhow::Result<()> {
    let begun = Instant::now();
    let login = |number: u32| async move {
        sleep_until(begun + Duration::from_secs(number.into()) / rate).await;
        log_in(client, population, rand::thread_rng().gen_range(0..population.holders)).await?;
        count.update(|count| count + 1);
        Ok(())
    };
    stream::iter(0..).map(Ok).try_for_each_concurrent(CLINICS.count, login).await
}

/// Measures holders whom the coordinator has never seen, and compares the batches of one holder with the arithmetic.
pub(super) async fn measure(
    bench: &Bench,
    cluster: &mut LocalCluster,
    population: &Population,
    report: &mut Report,
) -> anyhow::Result<()> {
    report.section("the clinics");
    let (holders, batch) = (population.holders as usize, Callers::BATCHES.batch as usize);
    let documents = DOCUMENTS.min(holders.saturating_sub(SEQUENTIAL + 1) / ROUNDS);
    ensure!(documents >= batch, "--size must be at least {}", ROUNDS * batch + SEQUENTIAL + 1);
    let chosen = rand::seq::index::sample(&mut rand::thread_rng(), holders, ROUNDS * documents + SEQUENTIAL + 1);
    let (clinic, begun, before) = (client(cluster)?, Instant::now(), spent(cluster)?);
    let logins = stream::iter(chosen).map(|holder| log_in(&clinic, population, holder as u32));
    let mut cold: Vec<Session> = logins.buffer_unordered(CLINICS.count).try_collect().await?;
    report.note("logins", cold.len() as f64 / begun.elapsed().as_secs_f64(), "/s");
    let [nodes, _, traffic] = spent_on_each(cluster, before, cold.len())?;
    report.note("a login's processor time at all nodes", nodes, "ms");
    report.note("a login's traffic", traffic, "kB");

    // A coordinator remembers the sessions that it has opened.
    cluster.kill_coordinator(0);
    cluster.start_coordinator(0)?;
    cluster.wait_ready(STEP_DEADLINE).await?;
    let (clinic, warm) = (client(cluster)?, cold.pop().context("a session")?);
    rate(&clinic, vec![&warm; 2 * CLINICS.count], CLINICS).await?;
    let sequential = rate(&clinic, &cold.split_off(cold.len() - SEQUENTIAL), Callers { count: 1, batch: 1 }).await?;
    report.note("one document of a random holder", 1e3 / sequential, "ms");

    let (arithmetic, mut sessions) = (arithmetic::of_rsa(bench, KeySize::Rsa2048)?, cold.chunks(documents));
    let round = async |_| {
        let before = spent(cluster)?;
        let random = rate(&clinic, sessions.next().context("a round's sessions")?, CLINICS).await?;
        let [nodes, coordinator, traffic] = spent_on_each(cluster, before, documents)?;
        let batched = rate(&clinic, vec![&warm; documents / batch], Callers::BATCHES).await?;
        let bound = block_in_place(|| arithmetic::bound(&arithmetic, Duration::from_secs(1)))?;
        Ok([random, nodes, coordinator, traffic, 100.0 * batched / bound])
    };
    let [random, nodes, coordinator, traffic, percent] = medians(0, ROUNDS as u32, round).await?;
    report.note("documents of random holders", random, "/s");
    report.note("a document's processor time at all nodes", nodes, "ms");
    report.note("a document's processor time at the coordinator", coordinator, "ms");
    report.note("a document's traffic", traffic, "kB");
    report.aim("batches of 32, relative to the arithmetic bound", percent, "%", AtLeast(85.0));
    let memory = Memory::of(cluster.coordinator_process(0).context("a coordinator")?)?;
    report.note("peak memory of the coordinator", memory.peak_bytes as f64 / 1e6, "MB");
    Ok(())
}

/// Sends one request for each session, and returns the documents per second. The terminals' work comes before the
/// timing, since they have machines of their own.
async fn rate(
    client: &ApiClient,
    sessions: impl IntoIterator<Item = &Session>,
    callers: Callers,
) -> anyhow::Result<f64> {
    let prepare = |session: &Session| {
        let first = 1 + session.used.replace(session.used.get() + callers.batch);
        request::prepare(session.id, first..first + callers.batch, |message| Ok(session.key.sign(message)))
    };
    let bodies = sessions.into_iter().map(prepare).collect::<anyhow::Result<Vec<_>>>()?;
    let begun = Instant::now();
    let send = |body| async move { request::send(client, body).await.map(drop) };
    stream::iter(&bodies).map(Ok).try_for_each_concurrent(callers.count, send).await?;
    Ok(bodies.len() as f64 * f64::from(callers.batch) / begun.elapsed().as_secs_f64())
}

/// The processor milliseconds of all nodes and of the coordinator so far, and the kilobytes on the machine's own network.
fn spent(cluster: &LocalCluster) -> anyhow::Result<[f64; 3]> {
    let coordinator =
        cluster.coordinator_process(0).and_then(processor_seconds).context("the coordinator has ended")?;
    // Not every system tells this.
    let bytes =
        fs::read_to_string("/sys/class/net/lo/statistics/tx_bytes").ok().and_then(|text| text.trim().parse().ok());
    Ok([1e3 * processor_time(cluster)?, 1e3 * coordinator, bytes.unwrap_or(f64::NAN) / 1e3])
}

fn spent_on_each(cluster: &LocalCluster, before: [f64; 3], count: usize) -> anyhow::Result<[f64; 3]> {
    let after = spent(cluster)?;
    Ok(std::array::from_fn(|place| (after[place] - before[place]) / count as f64))
}
