//! The cost of OCSP: a login and a signature in a cluster whose cards go by OCSP, against one whose cards go by CRLs.

use std::time::Duration;

use anyhow::Context as _;
use warifu_trial::cluster::{LocalCluster, LocalClusterOptions, OcspCa};

use super::measuring::{medians, millis};
use super::signing::WARM_UP;
use super::{Bench, PROGRESS, open};
use crate::fixture::Fixture;
use crate::load::request;
use crate::physician::Physician;
use crate::report::Goal::AtMost;
use crate::report::Report;

const LOGIN_RATIO_MAX: f64 = 1.2;
/// A signature must take no longer. The margin is for the difference between two equal clusters.
const SIGNATURE_RATIO_MAX: f64 = 1.05;
const LOGIN_DEADLINE: Duration = Duration::from_secs(15);
/// The places of the two clusters.
const BY_CRL: usize = 0;
const BY_OCSP: usize = 1;

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let mut sides = [start(bench, "by-crl", &[]).await?, start(bench, "by-ocsp", &[OcspCa::Cards]).await?];
    let samples = bench.sizes.samples;

    report.section("a login");
    let mut clients = Vec::new();
    for (fixture, _) in &sides {
        clients.push(fixture.cluster.client(LocalCluster::CLIENT_CLINIC, LOGIN_DEADLINE)?);
    }
    let work = || sides[BY_OCSP].0.cluster.responder_work(OcspCa::Cards).context("the responder is not running");
    let at_first = work()?;
    // Each login takes the place of the one before at its terminal.
    let round = async |number| {
        let (mut times, mut answering) = ([0.0; 2], 0.0);
        for side in turns(number) {
            let (fixture, physician) = &sides[side];
            let (opening, before) = (physician.opening(&fixture.cluster), work()?.time);
            times[side] = millis(clients[side].open_session(&opening)).await?;
            if side == BY_OCSP {
                answering = 1e3 * work()?.time.saturating_sub(before).as_secs_f64();
            }
        }
        Ok([times[BY_CRL], times[BY_OCSP] - answering, answering])
    };
    let [by_crl, by_ocsp, answering] = medians(WARM_UP, samples, round).await?;
    report.note("by CRL, median", by_crl, "ms");
    report.note("by OCSP without the responder's own time, median", by_ocsp, "ms");
    report.note("the responder's own time, median", answering, "ms");
    let requests = f64::from(work()?.requests - at_first.requests);
    report.note("requests to the responder for each login", requests / f64::from(WARM_UP + samples), "");
    report.require("by OCSP, relative to CRL", by_ocsp / by_crl, "times", AtMost(LOGIN_RATIO_MAX));

    report.section("one RSA-2048 signature");
    let mut sessions = [sides[BY_CRL].0.log_in().await?, sides[BY_OCSP].0.log_in().await?];
    let round = async |number| {
        let mut times = [0.0; 2];
        for side in turns(number) {
            times[side] = request::time_one(&mut sessions[side]).await?;
        }
        Ok(times)
    };
    let [by_crl, by_ocsp] = medians(WARM_UP, samples, round).await?;
    report.note("by CRL, median", by_crl, "ms");
    report.note("by OCSP, median", by_ocsp, "ms");
    report.aim("by OCSP, relative to CRL", by_ocsp / by_crl, "times", AtMost(SIGNATURE_RATIO_MAX));
    sides.iter_mut().try_for_each(|(fixture, _)| Ok(fixture.cluster.check_processes()?))
}

/// The second call of a round shares the processors with the first one's slower nodes, so the sides take turns at it.
const fn turns(round: u32) -> [usize; 2] {
    if round.is_multiple_of(2) { [BY_CRL, BY_OCSP] } else { [BY_OCSP, BY_CRL] }
}

async fn start(bench: &Bench, name: &str, by_ocsp: &'static [OcspCa]) -> anyhow::Result<(Fixture, Physician)> {
    PROGRESS.tell("founding a cluster")?;
    let options =
        Fixture::options(&bench.directory.path().join(name), &bench.program, bench.nodes(), bench.threshold());
    let cluster = Fixture::found_with(LocalClusterOptions { pins_root: false, by_ocsp, ..options }, 1).await?;
    let mut fixture = open(cluster, bench.round_trip).await?;
    fixture.take_rsa_doctor().await?;
    let physician = Physician::enrol(&fixture.cluster, 1, None).await?.remove(0);
    Ok((fixture, physician))
}
