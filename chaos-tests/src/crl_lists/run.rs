//! The steps of `crl-lists`.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use warifu_client::card::CardAlgorithm;
use warifu_client::clock::now;
use warifu_document::sample;
use warifu_measure::{Latencies, Memory, Spread, load_average};
use warifu_node::disk::config::StoreSection;
use warifu_pki::CertificateSerial;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{CrlSet, DocumentKind, NodeId};
use warifu_trial::card::new_trial_card_at;
use warifu_trial::cluster::{Holder, LocalCluster, OpenSession};
use warifu_trial::pki::TrialJpki;

use super::options::Options;
use super::report::{Day, Logins, Report};
use crate::command::Progress;
use crate::fixture::{Fixture, NODES, document_id, opening};
use crate::sign_latency::throughput;

const PROGRESS: Progress = Progress("crl-lists");
/// Logins before those that are timed: connections are open.
const WARM_UP: u32 = 20;
/// The municipality of the doctor whose logins are timed.
const OF_DOCTOR: u32 = 0;
/// Pause between two documents while lists come in: a busy clinic's.
const DOCUMENT_PAUSE: Duration = Duration::from_millis(200);
/// Sessions with which each cluster signs a busy day's documents, so that its sites' caches are as full as they stay.
const SESSIONS: usize = 8;
/// Callers at once, and documents in a call.
const CALLERS: (u32, u32) = (4, 32);
/// Time for them; it ends when the sessions' numbers are spent.
const DAY: Duration = Duration::from_secs(60);
/// The size of each page cache. The CRLs would fill caches of the default size and the other cluster's work would not,
/// so the ratio would measure a setting.
const CACHE_BYTES: usize = 1 << 20;

/// Sets up two clusters, measures, and takes them down.
pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let before = load_average();
    let program = options.cluster.program()?;
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    PROGRESS.tell("founding two clusters")?;
    let mut few = start_cluster(&directory.path().join("few"), &program).await?;
    let mut many = start_cluster(&directory.path().join("many"), &program).await?;
    let doctors = [doctor_of_a_municipality(&few).await?, doctor_of_a_municipality(&many).await?];
    let mut session = many.log_in().await?;
    let mut days = Vec::new();
    for day in 1..=2 {
        PROGRESS.tell(&format!("generating {} CRLs for day {day}", options.lists))?;
        let lists = make_lists(&many.cluster.jpki, options, day)?;
        PROGRESS.tell("uploading them in one order")?;
        days.push(bring(&many.cluster, &mut session, &lists).await?);
    }
    for fixture in [&mut few, &mut many] {
        PROGRESS.tell("a day's documents")?;
        let sessions = fixture.log_in_often(SESSIONS).await?;
        throughput(fixture, sessions, CALLERS, DAY).await?;
    }
    PROGRESS.tell(&format!("{} logins at each cluster", options.logins))?;
    let clusters = [few.cluster, many.cluster];
    let [of_few, of_many] = log_in_by_turns([&clusters[0], &clusters[1]], &doctors, options.logins).await?;
    let (few, many) = (look(&clusters[0], of_few).await?, look(&clusters[1], of_many).await?);
    let after = load_average();
    for mut cluster in clusters {
        cluster.check_processes()?;
        tokio::task::spawn_blocking(move || cluster.stop()).await?;
    }
    let days = <[Day; 2]>::try_from(days).ok().context("two days")?;
    Ok(Report { load_average: [before, after], few, days, many })
}

async fn start_cluster(directory: &Path, program: &Path) -> anyhow::Result<Fixture> {
    let cluster = Fixture::found(directory, program, 1).await?;
    for node in (1..=NODES).filter_map(NodeId::new) {
        let store = StoreSection {
            state_cache_bytes: CACHE_BYTES,
            log_cache_bytes: CACHE_BYTES,
            local_cache_bytes: CACHE_BYTES,
        };
        cluster.configure_node(node, |config| config.store = store)?;
    }
    let mut fixture = Fixture::open(cluster).await?;
    fixture.take_rsa_doctor().await?;
    Ok(fixture)
}

fn point(municipality: u32) -> String {
    format!("http://crl.trial.invalid/{municipality:05}.crl")
}

/// A physician whose card names a distribution point.
async fn doctor_of_a_municipality(fixture: &Fixture) -> anyhow::Result<Holder> {
    fixture
        .physician_with("municipal", |cluster: &LocalCluster, holder: &Holder| {
            replace_card(cluster, &holder.card_file, holder)
        })
        .await
}

fn replace_card(cluster: &LocalCluster, path: &Path, holder: &Holder) -> anyhow::Result<()> {
    std::fs::remove_file(path)?;
    new_trial_card_at(path, CardAlgorithm::RsaSha256, &cluster.jpki, &holder.pin()?, Some(&point(OF_DOCTOR)))?;
    Ok(())
}

/// A day's lists, one for each municipality; each day has one card more on each.
fn make_lists(ca: &TrialJpki, options: &Options, day: u32) -> anyhow::Result<Vec<Vec<u8>>> {
    let of_each = options.revoked / options.lists + day;
    let (from, until) = (now().minus(60_000), now().plus(4 * DAY_MILLIS));
    let list = |municipality: u32| {
        // Serials of five octets, so that none is a trial card's.
        let serial = |card: u32| {
            CertificateSerial::new(
                &(0x01_0000_0000_u64 + u64::from(municipality) * 0x1_0000 + u64::from(card)).to_be_bytes()[3..],
            )
        };
        let revoked = (0..of_each).map(serial).collect::<Result<Vec<_>, _>>()?;
        anyhow::Ok(ca.crl_at(Some(&point(municipality)), day.into(), &revoked, from, until)?)
    };
    (0..options.lists).map(list).collect()
}

/// One after the other, by turns at each cluster, so that whatever else the machine does falls on both. Each login takes
/// the place of the one before at its terminal.
async fn log_in_by_turns(
    clusters: [&LocalCluster; 2],
    doctors: &[Holder; 2],
    count: u32,
) -> anyhow::Result<[Spread; 2]> {
    let mut desks = Vec::new();
    for (cluster, doctor) in clusters.into_iter().zip(doctors) {
        let client = cluster.client(doctor.client, Duration::from_secs(15))?;
        desks.push((cluster, doctor, client, doctor.card()?, doctor.pin()?));
    }
    let mut times = [Latencies::default(), Latencies::default()];
    for round in 0..WARM_UP + count {
        for ((cluster, doctor, client, card, pin), times) in desks.iter_mut().zip(&mut times) {
            let opening = opening(cluster, doctor, card, pin)?;
            let start = Instant::now();
            client.open_session(&opening).await?;
            if round >= WARM_UP {
                times.record(start.elapsed());
            }
        }
    }
    Ok(times.map(|times| times.spread()))
}

/// Counts the lists, and reads the memory of the sites.
async fn look(cluster: &LocalCluster, login: Spread) -> anyhow::Result<Logins> {
    let lists = cluster.client(LocalCluster::CLIENT_CA, Duration::from_secs(15))?.crls().await?.crls.len();
    let sites = (1..=u8::MAX).filter_map(NodeId::new).filter_map(|id| cluster.node_process(id));
    let memory = sites.map(Memory::of).collect::<Result<Vec<_>, _>>()?;
    let memory_bytes = memory.iter().map(|memory| memory.rss_bytes).max().context("a site")?;
    Ok(Logins { lists, login, memory_bytes })
}

/// Brings lists in, while one document after the other is signed.
async fn bring(cluster: &LocalCluster, session: &mut OpenSession, lists: &[Vec<u8>]) -> anyhow::Result<Day> {
    let bytes = lists.concat();
    let order = CrlSet::pack(lists.iter().map(Vec::as_slice)).announce(Vec::new());
    let is_over = Arc::new(AtomicBool::new(false));
    let until = Arc::clone(&is_over);
    let signing = async {
        let mut times = Latencies::default();
        while !until.load(Ordering::Relaxed) {
            let start = Instant::now();
            session.sign(sample::prescription(&document_id()), DocumentKind::Prescription).await?;
            times.record(start.elapsed());
            tokio::time::sleep(DOCUMENT_PAUSE).await;
        }
        anyhow::Ok(times.spread())
    };
    let start = Instant::now();
    let ordering = async {
        let outcome = cluster.order(order, Some(&bytes)).await;
        is_over.store(true, Ordering::Relaxed);
        outcome?;
        anyhow::Ok(start.elapsed().as_secs_f64())
    };
    let (seconds, documents) = tokio::join!(ordering, signing);
    Ok(Day { seconds: seconds?, bytes: bytes.len(), documents: documents? })
}
