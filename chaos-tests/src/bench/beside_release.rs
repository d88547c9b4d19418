//! This build beside release 0.5.0. Their clusters take turns, so that a busy machine slows both alike.

use std::path::Path;

use anyhow::ensure;
use warifu_measure::processors;
use warifu_protocol::genesis::FORMAT_STRICT;
use warifu_threshold::rsa::KeySize;

use super::generation::Cost;
use super::measuring::{fitted_at, medians};
use super::signing::{WARM_UP, saturate};
use super::{Bench, PROGRESS, open};
use crate::fixture::Fixture;
use crate::load::{Callers, request};
use crate::report::Goal::{AtLeast, AtMost};
use crate::report::Report;

const THROUGHPUT_ROUNDS: u32 = 7;
/// The round trips between the sites, in milliseconds. With longer ones than the second, the nodes take their links
/// for slow.
const NEAR: u32 = 20;
const FAR: u32 = 120;

async fn start_release(bench: &Bench, program: &Path, round_trip: Option<u32>) -> anyhow::Result<Fixture> {
    let mut cluster = bench.found("release", program).await?;
    cluster.amend_genesis(|genesis| genesis.format = FORMAT_STRICT)?;
    cluster.configure_nodes(|config| config.node.allow_unprotected_memory = false)?;
    open(cluster, round_trip).await
}

pub(super) async fn signing(bench: &Bench, program: &Path, report: &mut Report) -> anyhow::Result<()> {
    let size = bench.sizes.key_size()?;
    let (mut release, mut build) =
        (start_release(bench, program, bench.round_trip).await?, bench.start("build").await?);
    release.take_rsa_doctor_of(size).await?;
    build.take_rsa_doctor_of(size).await?;
    report.section(format!("RSA-{}", size.bits()));

    let (mut at_release, mut at_build) = (release.log_in().await?, build.log_in().await?);
    let round = async |_| {
        let (then, now) = (request::time_one(&mut at_release).await?, request::time_one(&mut at_build).await?);
        Ok([then, now / then])
    };
    let [then, ratio] = medians(WARM_UP, bench.sizes.samples, round).await?;
    report.note("one document at the release", then, "ms");
    report.aim("one document, relative to that", ratio, "times", AtMost(1.03));

    let round = async |_| {
        let then = saturate(&mut release, Callers::BATCHES, bench.period()).await?;
        Ok([then, saturate(&mut build, Callers::BATCHES, bench.period()).await? / then])
    };
    let [then, ratio] = medians(0, THROUGHPUT_ROUNDS, round).await?;
    report.note("documents in batches of 32 at the release", then, "/s");
    report.aim("those, relative to that", ratio, "times", AtLeast(if size == KeySize::Rsa2048 { 1.5 } else { 1.6 }));
    Ok(())
}

/// The work for a key is random. So each cost is fitted to the batches of its samples, and read at those of a mean key.
pub(super) async fn generation(bench: &Bench, program: &Path, report: &mut Report) -> anyhow::Result<()> {
    ensure!(bench.round_trip.is_none(), "this scenario has round trips of its own, so it does not use --round-trip");
    ensure!(bench.sizes.samples >= 3, "--samples must be at least 3, because a line is fitted to them");
    let size = bench.sizes.key_size()?;
    let release = start_release(bench, program, Some(NEAR)).await?;
    let near = open(bench.found("near", &bench.program).await?, Some(NEAR)).await?;
    let far = open(bench.found("far", &bench.program).await?, Some(FAR)).await?;
    // The release generates one key at a time. Its key takes about as long as the list, so the wait for the start of an
    // order weighs alike on both.
    let turns = [(&release, 1), (&near, bench.sizes.keys), (&near, 1), (&far, 1)];
    // On a new cluster, long messages take turns until the links have proved fast.
    for fixture in [&near, &far] {
        Cost::of_a_key(bench, &fixture.cluster, 1).await?;
    }
    let mut samples = turns.map(|_| Vec::new());
    for round in 1..=bench.sizes.samples {
        PROGRESS.tell(&format!("round {round} of {}", bench.sizes.samples))?;
        for ((fixture, keys), samples) in turns.iter().zip(&mut samples) {
            let cost = Cost::of_a_key(bench, &fixture.cluster, *keys).await?;
            ensure!(cost.void_attempts == 0, "an attempt was void");
            samples.push(cost);
        }
    }

    let batches = mean_batches(size, bench.nodes());
    let fitted = |samples: &[Cost], figure: &dyn Fn(&Cost) -> f64| {
        fitted_at(batches, &Vec::from_iter(samples.iter().map(|cost| (cost.batches, figure(cost)))))
    };
    let [then, listed, single, single_far] = &samples;
    report.section(format!("an RSA-{} key of {batches:.1} batches", size.bits()));
    let (time_max, trips_max) = if size == KeySize::Rsa2048 { (0.27, 45.0) } else { (0.24, 75.0) };
    let [time_then, time_now] = [then, listed].map(|samples| fitted(samples, &|cost| cost.processor_seconds));
    report.note("a site's processor time at the release", time_then, "s");
    report.aim("a site's processor time, relative to that", time_now / time_then, "times", AtMost(time_max));
    let [seconds_then, seconds_now] = [then, listed].map(|samples| fitted(samples, &|cost| cost.seconds));
    report.note("keys an hour at the release", 3_600.0 / seconds_then, "");
    report.aim("keys an hour from a list, relative to that", seconds_then / seconds_now, "times", AtLeast(4.0));
    // Unlike the whole time, the idle time hardly depends on the machine's present speed. It misses a wait during which
    // other sites keep the processors busy.
    let idle_seconds =
        |cost: &Cost| cost.seconds - cost.processor_seconds * f64::from(bench.nodes()) / processors() as f64;
    let waited = fitted(single_far, &idle_seconds) - fitted(single, &idle_seconds);
    report.aim("round trips that one key waits for", 1e3 * waited / f64::from(FAR - NEAR), "", AtMost(trips_max));

    report.section("the samples: batches, seconds and a site's processor seconds for a key");
    for (name, samples) in ["the release", "a list", "one key", "one key, far"].iter().zip(&samples) {
        let text = |cost: &Cost| format!("{:.1} {:.1} {:.2}", cost.batches, cost.seconds, cost.processor_seconds);
        report.remark(format!("{name}: {}", Vec::from_iter(samples.iter().map(text)).join("; ")));
    }
    Ok(())
}

/// Returns the batches that a key needs on average, by the prime number theorem.
fn mean_batches(size: KeySize, nodes: u8) -> f64 {
    // No candidate has one of these factors, and each node collects 512 candidates in a batch.
    let gain: f64 = [2.0, 3.0, 5.0, 7.0, 11.0, 13.0].iter().map(|prime| prime / (prime - 1.0)).product();
    let is_prime = gain / (f64::from(size.bits() / 2) * std::f64::consts::LN_2);
    1.0 / (1.0 - (1.0 - is_prime.powi(2)).powi(512 * i32::from(nodes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_nodes_need_8_batches_for_2048_bits_and_17_for_3072() {
        assert_eq!([KeySize::Rsa2048, KeySize::Rsa3072].map(|size| mean_batches(size, 5).round()), [8.0, 17.0]);
    }
}
