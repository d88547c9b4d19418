//! The growth of a site's disk with the nation's CRLs, and the memory of a site that has missed some days of them.
//!
//! A day is an upload of all lists, the logins, and the close of the archive's segment. The archive keeps every list, so
//! it does not matter in which municipalities the holders live.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use warifu_client::clock::now;
use warifu_pki::CertificateSerial;
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{CrlSet, NodeId, UnixMillis};
use warifu_testkit::node;
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::Revoked;

use super::Bench;
use super::crls::point;
use super::measuring::disk_megabytes;
use crate::nodes::{memory, until_confirmed, until_level, until_metric};
use crate::physician::Physician;
use crate::report::Goal::AtMost;
use crate::report::Report;

const MUNICIPALITIES: u32 = 1_740;
/// The days in which the stores reach their lasting size, and those after them, for which one site is away.
const DAYS: (u32, u32) = (3, 5);
/// Each day, one of this many entries of a list is new, and as many are gone.
const ENTRIES_PER_CHANGE: u32 = 200;
const MEGABYTES_PER_DAY_MAX: f64 = 23.0;
const MEMORY_GROWTH_MAX: f64 = 1.5;
const PHYSICIANS: u32 = 8;
const POLL: Duration = Duration::from_millis(200);

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let mut fixture = bench.start_with("days", |config| config.archive.segment_age = Duration::from_secs(5)).await?;
    let cluster = &mut fixture.cluster;
    let physicians = Physician::enrol(cluster, PHYSICIANS, Some(&point(0))).await?;
    let (watched, away, began) = (node(1), node(5), now());
    let mut sizes = Vec::new();
    for day in 1..=DAYS.0 + DAYS.1 {
        if day == DAYS.0 + 1 {
            cluster.stop_node(away);
        }
        let crls = make_crls(cluster, bench.sizes.size, day, began)?;
        let set = CrlSet::pack(crls.iter().map(Vec::as_slice));
        cluster.order(set.announce(Vec::new()), Some(&crls.concat())).await?;
        log_in(cluster, &physicians, bench.sizes.samples).await?;
        until_metric(cluster, watched, "warifu_node_archive_waiting_entries", |waiting| waiting < 10.0).await?;
        sizes.push(disk_megabytes(&cluster.node_directory(watched), "")?);
        report.section(format!("day {day}"));
        report.note("its CRLs", crls.iter().map(Vec::len).sum::<usize>() as f64 / 1e6, "MB");
        report.note("a site's disk", sizes[sizes.len() - 1], "MB");
        report.note(
            "of which the archive's records",
            disk_megabytes(&cluster.node_directory(watched), ".records")?,
            "MB",
        );
    }
    report.section(format!("the last {} days", DAYS.1));
    let growth = (sizes[sizes.len() - 1] - sizes[DAYS.0 as usize - 1]) / f64::from(DAYS.1);
    report.require("a site's growth in a day", growth, "MB", AtMost(MEGABYTES_PER_DAY_MAX));
    catch_up(cluster, away).await?;
    let peaks = Vec::from_iter(memory(cluster)?.iter().map(|memory| memory.peak_bytes as f64 / 1e6));
    let (returned, others) = peaks.split_last().ok_or_else(|| anyhow::anyhow!("no node runs"))?;
    let others = others.iter().copied().fold(0.0, f64::max);
    report.require_growth(
        "peak memory of the others, and of the site that returns",
        [others, *returned],
        "MB",
        MEMORY_GROWTH_MAX,
    );
    Ok(())
}

/// Starts a node, and waits until it has the state and the records that it has missed.
async fn catch_up(cluster: &mut LocalCluster, away: NodeId) -> anyhow::Result<()> {
    cluster.start_node(away)?;
    until_confirmed(cluster, away, POLL).await?;
    until_level(cluster, Duration::from_secs(300)).await?;
    until_metric(cluster, away, "warifu_node_archive_skipped_entries", |skipped| skipped == 0.0).await?;
    until_metric(cluster, away, "warifu_node_archive_waiting_entries", |waiting| waiting < 10.0).await.map(drop)
}

async fn log_in(cluster: &LocalCluster, physicians: &[Physician], logins: u32) -> anyhow::Result<()> {
    let client = cluster.client(LocalCluster::CLIENT_CLINIC, Duration::from_secs(30))?;
    let turns = physicians.iter().cycle().take(logins as usize);
    let opened =
        stream::iter(turns).map(async |physician| client.open_session(&physician.opening(cluster)).await.map(drop));
    Ok(opened.buffered(physicians.len()).try_collect().await?)
}

/// A day's lists. Their sizes fall with their rank as populations do: the largest has 3.7 % of all entries.
fn make_crls(cluster: &LocalCluster, entries: u32, day: u32, began: UnixMillis) -> anyhow::Result<Vec<Vec<u8>>> {
    let weight = |municipality: u32| f64::from(municipality + 1).powf(-0.7);
    let total: f64 = (0..MUNICIPALITIES).map(weight).sum();
    let times = (now().minus(60_000), now().plus(4 * DAY_MILLIS));
    let crl = |municipality: u32| {
        let count = (f64::from(entries) * weight(municipality) / total).ceil() as u32;
        let first = day * count.div_ceil(ENTRIES_PER_CHANGE);
        let mut revoked = Vec::new();
        for card in first..first + count {
            // Cards are revoked in no order of their serials. These have five octets, so that none is a trial card's.
            let [a, b, c, d, age, ..] = sha256(&[municipality, card].map(u32::to_be_bytes).concat());
            revoked.push((CertificateSerial::new(&[1, a, b, c, d])?, began.minus((1 + u64::from(age)) * DAY_MILLIS)));
        }
        revoked.sort_unstable();
        let revoked = Vec::from_iter(revoked.into_iter().map(|(serial, since)| Revoked::ceased(serial, since)));
        anyhow::Ok(cluster.jpki.crl_of_entries(&point(municipality), day.into(), &revoked, times)?)
    };
    (0..MUNICIPALITIES).map(crl).collect()
}
