//! Logins and signatures of random holders.

use std::convert::Infallible;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rand::Rng as _;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep_until};
use warifu_api::{ApiClient, SignBody, SignDocument, SignResult};
use warifu_client::clock::now;
use warifu_document::{canonical_digest, sample};
use warifu_measure::{Memory, median, processors};
use warifu_protocol::{DocumentKind, Request, SessionId, SignedRequest, UnixMillis};
use warifu_testkit::TestSigner;
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::LocalCluster;

use super::population::Population;
use super::report::{Aim, Figures};
use super::sites;
use crate::fixture::{Fixture, document_id};
use crate::sign_latency::{RsaTrial, floor};

/// The nation's logins in a second of its morning.
pub(super) const LOGIN_RATE: u32 = 110;
/// The sides of each ratio take turns this often, because a shared machine's speed varies.
const ROUNDS: usize = 5;
/// Documents in one turn.
const DOCUMENTS: usize = 512;
/// Concurrent requests of single documents or logins.
const CALLERS: usize = 48;
/// Concurrent requests of batches, and their documents.
const BATCHES: (usize, usize) = (4, 32);
/// Documents that are signed one after the other, for their latency.
const SEQUENTIAL: usize = 100;

struct Session {
    id: SessionId,
    key: TestSigner,
    used: AtomicU32,
}

pub(super) fn client(cluster: &LocalCluster) -> anyhow::Result<ApiClient> {
    Ok(cluster.client(LocalCluster::CLIENT_CLINIC, Duration::from_secs(15))?)
}

async fn log_in(client: &ApiClient, population: &Population, holder: u32) -> anyhow::Result<Session> {
    let (opening, key) = population.opening(holder);
    client.open_session(&opening).await.context("a login failed")?;
    Ok(Session { id: opening.statement.session(), key, used: AtomicU32::new(0) })
}

/// Logs random holders in at the nation's rate, and counts them. It ends only when a login fails.
pub(super) async fn morning(client: &ApiClient, population: &Population, count: &AtomicU32) -> anyhow::Result<()> {
    let begun = Instant::now();
    let login = |number: u32| async move {
        sleep_until(begun + Duration::from_secs(number.into()) / LOGIN_RATE).await;
        let holder = rand::thread_rng().gen_range(0..population.holders);
        log_in(client, population, holder).await?;
        count.fetch_add(1, Ordering::Relaxed);
        Ok(())
    };
    stream::iter(0..).map(Ok).try_for_each_concurrent(CALLERS, login).await
}

/// Compares holders whom the coordinator has never seen with one whom it knows, and that one with the arithmetic.
pub(super) async fn sign(fixture: &mut Fixture, population: &Population, figures: &mut Figures) -> anyhow::Result<()> {
    let holders = population.holders as usize;
    let documents = DOCUMENTS.min((holders - SEQUENTIAL - 1) / ROUNDS);
    let chosen = rand::seq::index::sample(&mut rand::thread_rng(), holders, ROUNDS * documents + SEQUENTIAL + 1);
    let (clinic, begun, before) = (client(&fixture.cluster)?, Instant::now(), fixture.spent());
    let logins = stream::iter(chosen).map(|holder| log_in(&clinic, population, holder as u32));
    let mut cold: Vec<Session> = logins.buffer_unordered(CALLERS).try_collect().await?;
    figures.note("logins/s", cold.len() as f64 / begun.elapsed().as_secs_f64())?;
    let cost = fixture.spent().since(before, cold.len() as u64);
    figures.note("a login: processor of all nodes, ms", cost.nodes_ms)?;
    figures.note("a login: traffic on all links, kB", cost.bytes / 1e3)?;

    // A coordinator remembers the sessions that it has opened.
    fixture.cluster.kill_coordinator(0);
    fixture.cluster.start_coordinator(0)?;
    fixture.cluster.wait_ready(sites::DEADLINE).await?;
    let (clinic, warm) = (client(&fixture.cluster)?, cold.pop().context("a session")?);
    rate(&clinic, vec![&warm; 2 * CALLERS], (CALLERS, 1)).await?;
    let sequential = cold.split_off(cold.len() - SEQUENTIAL);
    figures.note("one document of a warm holder, ms", 1e3 / rate(&clinic, vec![&warm; SEQUENTIAL], (1, 1)).await?)?;
    figures.note("one document of a random holder, ms", 1e3 / rate(&clinic, &sequential, (1, 1)).await?)?;

    let genesis = fixture.cluster.genesis().body();
    let trial = RsaTrial::new(KeySize::Rsa2048, genesis.nodes.len() as u8, genesis.threshold.0)?;
    let mut rounds = Vec::new();
    for sessions in cold.chunks(documents) {
        let before = fixture.spent();
        let random = rate(&clinic, sessions, (CALLERS, 1)).await?;
        let cost = fixture.spent().since(before, documents as u64);
        let single = rate(&clinic, vec![&warm; documents], (CALLERS, 1)).await?;
        let batched = rate(&clinic, vec![&warm; documents / BATCHES.1], BATCHES).await?;
        let bound =
            block_in_place(|| floor(&|| trial.sign(b"SignedInfo").map(drop), processors(), Duration::from_secs(1)))?;
        rounds.push([
            ("documents/s: random holders", random, Aim::None),
            ("documents/s: one warm holder", single, Aim::None),
            ("documents/s: one warm holder, batches of 32", batched, Aim::None),
            ("documents/s: the arithmetic bound", bound, Aim::None),
            ("random holders, % of one warm holder", 100.0 * random / single, Aim::AtLeast(80.0)),
            ("batches, % of the arithmetic bound", 100.0 * batched / bound, Aim::AtLeast(85.0)),
            ("a random holder's document: processor of all nodes, ms", cost.nodes_ms, Aim::None),
            ("a random holder's document: coordinator's processor, ms", cost.coordinators_ms, Aim::None),
            ("a random holder's document: traffic on all links, kB", cost.bytes / 1e3, Aim::None),
        ]);
    }
    for (place, (what, _, aim)) in rounds[0].into_iter().enumerate() {
        figures.judge(what, median(&Vec::from_iter(rounds.iter().map(|round| round[place].1))), aim)?;
    }
    let coordinator = Memory::of(fixture.cluster.coordinator_process(0).context("a coordinator")?)?;
    figures.note("peak memory of the coordinator, MB", coordinator.peak_bytes as f64 / 1e6)
}

/// Sends one request for each session, and returns the documents per second. The terminals' work comes before the timing,
/// since they have machines of their own.
async fn rate(
    client: &ApiClient,
    sessions: impl IntoIterator<Item = &Session>,
    (callers, batch): (usize, usize),
) -> anyhow::Result<f64> {
    let bodies = sessions.into_iter().map(|session| session.body(batch)).collect::<anyhow::Result<Vec<_>>>()?;
    let (documents, begun) = (bodies.len() * batch, Instant::now());
    let call = |body: SignBody| async move {
        let results = client.sign(&body).await?.results;
        ensure!(results.len() == batch, "{} results for {batch} documents", results.len());
        for result in results {
            if let SignResult::Failed { problem, .. } = result {
                bail!("a document was not signed: {problem:?}");
            }
        }
        Ok(())
    };
    stream::iter(bodies).map(Ok).try_for_each_concurrent(callers, call).await?;
    Ok(documents as f64 / begun.elapsed().as_secs_f64())
}

impl Session {
    fn body(&self, documents: usize) -> anyhow::Result<SignBody> {
        let (kind, signing_time) = (DocumentKind::Prescription, UnixMillis(now().as_secs() * 1000));
        let (mut texts, mut requests) = (Vec::new(), Vec::new());
        for _ in 0..documents {
            let (reference, seq) = (document_id(), 1 + self.used.fetch_add(1, Ordering::Relaxed));
            let xml = sample::prescription(&reference);
            let digest = canonical_digest(xml.as_bytes(), kind)?;
            requests.push(Request {
                session: self.id,
                seq,
                kind,
                document_id: reference.parse()?,
                digest,
                signing_time,
            });
            texts.push(xml);
        }
        let signed = SignedRequest::sign_all(requests, |message| Ok::<_, Infallible>(self.key.sign(message)))?;
        Ok(SignBody {
            documents: texts.into_iter().zip(signed).map(|(xml, request)| SignDocument { xml, request }).collect(),
        })
    }
}
