//! Latency and throughput of one physician's documents, from the HTTPS request to the signed XML.

use std::time::Duration;

use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use warifu_measure::median;
use warifu_threshold::rsa::KeySize;

use super::Bench;
use super::arithmetic::{self, Arithmetic};
use super::measuring::medians;
use crate::fixture::Fixture;
use crate::load::{Attempts, Callers, Load, NotSigned, request, throughput};
use crate::nodes::{founders, start_stopped};
use crate::report::Goal::{AtLeast, AtMost};
use crate::report::Report;

/// Documents before those that are timed: connections are open, and the coordinator has commitments of every node.
pub(super) const WARM_UP: u32 = 40;
const WARM_UP_TIME: Duration = Duration::from_secs(1);
/// Rounds in which the cluster and its arithmetic alone take turns, and those with and without the spare nodes.
const BOUND_ROUNDS: u32 = 7;
const OUTAGE_ROUNDS: u32 = 3;
/// The part of the throughput at which documents come on schedule.
const LOAD: f64 = 0.8;
/// Of each side of such a round: what is not measured, and what is.
const ROUND_WARM_UP: Duration = Duration::from_millis(250);
const ROUND_TIME: Duration = Duration::from_secs(1);

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let fixture = &mut bench.start("cluster").await?;
    report.section("Ed25519");
    let callers = [Callers::SINGLES, Callers::BATCHES, Callers { count: 4, batch: 128 }];
    measure(bench, fixture, &callers, bench.period(), &arithmetic::of_ed25519(bench)?, report).await?;
    for size in [KeySize::Rsa2048, KeySize::Rsa3072] {
        report.section(format!("RSA-{}", size.bits()));
        fixture.take_rsa_doctor_of(size).await?;
        // A period must span several calls, whose time grows with the cube of the key's size.
        let period = bench.period().mul_f64((f64::from(size.bits()) / 2048.0).powi(3));
        measure(bench, fixture, &callers[..2], period, &arithmetic::of_rsa(bench, size)?, report).await?;
    }
    Ok(fixture.cluster.check_processes()?)
}

/// Measures the key of the present physician.
async fn measure(
    bench: &Bench,
    fixture: &mut Fixture,
    all_callers: &[Callers],
    period: Duration,
    arithmetic: &Arithmetic,
    report: &mut Report,
) -> anyhow::Result<()> {
    let (mut session, samples) = (fixture.log_in().await?, bench.sizes.samples);
    let [millis] = medians(WARM_UP, samples, async |_| Ok([request::time_one(&mut session).await?])).await?;
    // A document that takes less than the round trip has gone past the proxies.
    report.require("one document, median", millis, "ms", bench.round_trip.map(|added| AtLeast(added.into())));

    let mut best = (0.0, all_callers[0]);
    for &callers in all_callers {
        let rate = saturate(fixture, callers, period).await?;
        report.note(&format!("documents of {} clients, {} in a request", callers.count, callers.batch), rate, "/s");
        if rate > best.0 {
            best = (rate, callers);
        }
    }
    if bench.round_trip.is_none() {
        let bound = || block_in_place(|| arithmetic::bound(arithmetic, bench.period() / 6));
        let mut after = bound()?;
        let round = async |_| {
            let (before, reached) = (after, saturate(fixture, best.1, period / 3).await?);
            after = bound()?;
            Ok([after, 100.0 * reached / before.midpoint(after)])
        };
        let [bound, percent] = medians(0, BOUND_ROUNDS.min(samples), round).await?;
        report.note("the arithmetic bound", bound, "/s");
        report.aim("the best throughput, relative to that", percent, "%", AtLeast(75.0));
    }
    Ok(())
}

/// Returns the documents a second that these callers reach with new sessions.
pub(super) async fn saturate(fixture: &mut Fixture, callers: Callers, period: Duration) -> anyhow::Result<f64> {
    // A measurement ends early when their numbers are spent.
    let sessions = (2 * period.as_secs() as usize / 3).clamp(2, 8);
    throughput(&fixture.numbers(sessions).await?, callers, WARM_UP_TIME, period).await
}

pub(super) async fn full_load(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let fixture = &mut bench.start("cluster").await?;
    report.section("Ed25519");
    on_schedule(fixture, bench.sizes.samples, report).await?;

    let spare = founders(&fixture.cluster).split_off(bench.threshold().into());
    let round = async |_| {
        let before = saturate(fixture, Callers::BATCHES, bench.period() / 2).await?;
        let numbers = fixture.numbers(2).await?;
        spare.iter().for_each(|node| fixture.cluster.kill_node(*node));
        let without = throughput(&numbers, Callers::BATCHES, WARM_UP_TIME, bench.period()).await?;
        start_stopped(&mut fixture.cluster).await?;
        let after = saturate(fixture, Callers::BATCHES, bench.period() / 2).await?;
        Ok([100.0 * without / before.midpoint(after)])
    };
    let [percent] = medians(0, OUTAGE_ROUNDS.min(bench.sizes.samples), round).await?;
    report.aim(&format!("throughput with {} nodes down, relative to all up", spare.len()), percent, "%", AtLeast(90.0));
    Ok(fixture.cluster.check_processes()?)
}

/// Times single documents that come on schedule, as from many independent clinics.
///
/// On a shared machine, 80 % of what it did a moment ago may be more than it can do now. So saturation and schedule
/// take short turns, each at 80 % of the median of the last three saturations.
async fn on_schedule(fixture: &mut Fixture, rounds: u32, report: &mut Report) -> anyhow::Result<()> {
    let numbers = fixture.numbers(8).await?;
    let saturation = async || throughput(&numbers, Callers::SINGLES, ROUND_WARM_UP, ROUND_TIME).await;
    // The first fills the pools of commitments.
    saturation().await?;
    let mut reached = vec![saturation().await?, saturation().await?];
    let (mut attempts, start) = (Attempts::default(), Instant::now());
    for round in 0..rounds as usize {
        reached.push(saturation().await?);
        let rate = (LOAD * median(&reached[round..])).max(1.0);
        // Clinics check what they get on machines of their own.
        let load = Load::start_with(numbers.clone(), rate as u32, |session, seq| async move {
            request::sign(&session, seq, 1).await.map_err(NotSigned::of)
        });
        let from = Instant::now() + ROUND_WARM_UP;
        sleep(ROUND_WARM_UP + ROUND_TIME).await;
        attempts = attempts.and(load.stop().await?.since(from));
        // Too few numbers are left for another round.
        if numbers.left() as f64 <= 6.0 * rate {
            break;
        }
    }
    let phase = attempts.between(start, Instant::now());
    report.aim("p99 of single documents at 80 % load", phase.call.p99_us / 1e3, "ms", AtMost(100.0));
    report.aim("documents that were not signed", phase.failed as f64, "", AtMost(0.0));
    Ok(())
}
