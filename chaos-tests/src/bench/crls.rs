//! The cost of thousands of CRLs: a login's time, a site's memory and disk, and the upload of a day's CRLs.
//!
//! Two clusters have the same day, one with the two CRLs that a small CA has, the other with one for each municipality.

use std::cell::Cell;
use std::time::Duration;

use warifu_client::clock::now;
use warifu_node::disk::config::StoreSection;
use warifu_pki::CertificateSerial;
use warifu_protocol::CrlSet;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_testkit::node;
use warifu_trial::cluster::{LocalCluster, OpenSession};

use super::Bench;
use super::measuring::{disk_megabytes, medians, millis};
use super::signing::saturate;
use crate::fixture::Fixture;
use crate::load::{Callers, request};
use crate::nodes::memory;
use crate::physician::Physician;
use crate::report::Goal::AtMost;
use crate::report::Report;

const LOGIN_GROWTH_MAX: f64 = 1.2;
const MEMORY_GROWTH_MAX: f64 = 1.5;
const UPLOAD_SECONDS_MAX: f64 = 300.0;
const ENTRIES_PER_CRL: u32 = 500;
/// Logins before those that are timed: connections are open.
const WARM_UP: u32 = 20;
/// Pause between two documents while CRLs come in: a busy clinic's.
const DOCUMENT_PAUSE: Duration = Duration::from_millis(200);
/// The size of each page cache. The CRLs would fill caches of the default size and the other cluster's work would not,
/// so the ratio would measure a setting.
const CACHE_BYTES: usize = 1 << 20;

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let ((mut few, of_few), (mut many, of_many)) = (start(bench, "few").await?, start(bench, "many").await?);
    let mut session = many.log_in().await?;
    for day in 1..=2 {
        report.section(format!("the CRLs of day {day}, in one order"));
        upload(&many.cluster, &mut session, &make_crls(&many.cluster, bench.sizes.size, day)?, report).await?;
    }

    report.section(format!("two CRLs, and {} more", bench.sizes.size));
    // A busy day's documents make the sites' caches as full as they stay.
    for fixture in [&mut few, &mut many] {
        saturate(fixture, Callers::BATCHES, bench.period()).await?;
    }
    let (clinic, deadline) = (LocalCluster::CLIENT_CLINIC, Duration::from_secs(15));
    let clients = [few.cluster.client(clinic, deadline)?, many.cluster.client(clinic, deadline)?];
    // Each login takes the place of the one before at its terminal.
    let round = async |_| {
        let openings = [of_few.opening(&few.cluster), of_many.opening(&many.cluster)];
        Ok([millis(clients[0].open_session(&openings[0])).await?, millis(clients[1].open_session(&openings[1])).await?])
    };
    report.require_growth("a login", medians(WARM_UP, bench.sizes.samples, round).await?, "ms", LOGIN_GROWTH_MAX);
    let resident = |fixture: &mut Fixture| {
        fixture.cluster.check_processes()?;
        anyhow::Ok(memory(&fixture.cluster)?.iter().map(|it| it.rss_bytes).max().unwrap_or_default() as f64 / 1e6)
    };
    report.require_growth("a site's memory", [resident(&mut few)?, resident(&mut many)?], "MB", MEMORY_GROWTH_MAX);
    Ok(())
}

/// Starts a cluster with small caches, and enrols a physician of the first municipality.
async fn start(bench: &Bench, name: &str) -> anyhow::Result<(Fixture, Physician)> {
    let store =
        StoreSection { state_cache_bytes: CACHE_BYTES, log_cache_bytes: CACHE_BYTES, local_cache_bytes: CACHE_BYTES };
    let mut fixture = bench.start_with(name, |config| config.store = store.clone()).await?;
    fixture.take_rsa_doctor().await?;
    let physician = Physician::enrol(&fixture.cluster, 1, Some(&point(0))).await?.remove(0);
    Ok((fixture, physician))
}

pub(super) fn point(municipality: u32) -> String {
    format!("http://crl.trial.invalid/{municipality:05}.crl")
}

/// A day's CRLs, one for each municipality. Each day has one card more on each.
fn make_crls(cluster: &LocalCluster, count: u32, day: u32) -> anyhow::Result<Vec<Vec<u8>>> {
    let (from, until) = (now().minus(60_000), now().plus(4 * DAY_MILLIS));
    let crl = |municipality: u32| {
        // Serials of five octets, so that none is a trial card's.
        let serial =
            |card: u32| CertificateSerial::new(&(1 << 32 | u64::from(municipality << 16 | card)).to_be_bytes()[3..]);
        let revoked = (0..ENTRIES_PER_CRL + day).map(serial).collect::<Result<Vec<_>, _>>()?;
        anyhow::Ok(cluster.jpki.crl_at(Some(&point(municipality)), day.into(), &revoked, from, until)?)
    };
    (0..count).map(crl).collect()
}

/// Uploads CRLs, while one document after the other must be signed.
async fn upload(
    cluster: &LocalCluster,
    session: &mut OpenSession,
    crls: &[Vec<u8>],
    report: &mut Report,
) -> anyhow::Result<()> {
    let (bytes, order) = (crls.concat(), CrlSet::pack(crls.iter().map(Vec::as_slice)).announce(Vec::new()));
    let disk = || disk_megabytes(&cluster.node_directory(node(1)).join("data"), "");
    let (before, is_over) = (disk()?, Cell::new(false));
    let signing = async {
        let mut slowest = 0.0_f64;
        while !is_over.get() {
            slowest = slowest.max(request::time_one(session).await?);
            tokio::time::sleep(DOCUMENT_PAUSE).await;
        }
        anyhow::Ok(slowest)
    };
    let ordering = async { millis(cluster.order(order, Some(&bytes))).await.inspect(|_| is_over.set(true)) };
    let (slowest, took) = tokio::try_join!(signing, ordering)?;
    report.note("their size", bytes.len() as f64 / 1e6, "MB");
    report.require("until the last is active", took / 1e3, "s", AtMost(UPLOAD_SECONDS_MAX));
    report.note("the slowest document meanwhile", slowest, "ms");
    report.note("growth of a site's disk", disk()? - before, "MB");
    Ok(())
}
