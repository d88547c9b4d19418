//! A backup and a recovery with a tenth of the keys, and with all. The keys are copies of one real RSA key.

use anyhow::{Context as _, ensure};
use tokio::time::Instant;
use warifu_core::registry::{Registry as _, encode, key, table};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{CredentialId, Epoch};

use super::Bench;
use super::copies::{add_pairs, open_local};
use crate::backups::{back_up, give_journal, recover};
use crate::commands::{Cost, warifu};
use crate::fixture::Fixture;
use crate::nodes::{founders, start_stopped};
use crate::report::Report;

/// Ten times the keys, and a third more for the noise of a shared machine.
const GROWTH_MAX: f64 = 13.0;

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let keys = bench.sizes.size;
    ensure!(keys >= 10, "--size must be at least 10");
    let (few, many) = (measure(bench, keys / 10, report).await?, measure(bench, keys, report).await?);
    report.section(format!("at one site, with {} and {keys} keys", keys / 10));
    for ((step, few), many) in ["backup", "recover offer", "recover apply"].into_iter().zip(few).zip(many) {
        report.require_growth(&format!("time of `{step}`"), [few.seconds, many.seconds], "s", GROWTH_MAX);
        report.require_growth(
            &format!("memory of `{step}`"),
            [few.peak_megabytes, many.peak_megabytes],
            "MB",
            GROWTH_MAX,
        );
    }
    Ok(())
}

async fn measure(bench: &Bench, keys: u32, report: &mut Report) -> anyhow::Result<[Cost; 3]> {
    report.section(format!("{keys} keys"));
    let mut fixture = bench.start(&keys.to_string()).await?;
    fill(&mut fixture, keys).await?;

    let (load, began) = (fixture.start_load(bench.sizes.rate).await?, Instant::now());
    let backup = back_up(&fixture.cluster, bench.nodes()).await?;
    load.stop().await?.between(began, Instant::now()).require_signed("signing during the backup", report);

    let [offer, apply] = recover(&mut fixture.cluster, bench.threshold()).await?;
    // The command verifies the signature of the request.
    warifu(&fixture.cluster, &format!("credential csr {}", copy_id(keys - 1))).await?;
    Ok([backup, offer, apply])
}

fn copy_id(number: u32) -> CredentialId {
    CredentialId::new(*sha256(&number.to_be_bytes()).first_chunk().expect("a hash is longer"))
}

/// Gives every node the keys and a journal.
async fn fill(fixture: &mut Fixture, keys: u32) -> anyhow::Result<()> {
    fixture.take_rsa_doctor().await?;
    let (original, mut epoch) = (fixture.doctor.credential, Epoch(0));
    add_pairs(fixture, |state| {
        let (mut record, mut pairs) =
            (state.credential(original)?.context("the physician is not enrolled")?, Vec::new());
        epoch = record.epoch;
        for number in 0..keys {
            record.holder = format!("dr-{number}").parse()?;
            pairs.push((key(table::CREDENTIAL, &[copy_id(number).as_ref()]), encode(&record)));
            pairs.push((key(table::HOLDER, &[record.holder.as_str().as_bytes()]), encode(&copy_id(number))));
        }
        Ok(pairs)
    })
    .await?;
    for site in founders(&fixture.cluster) {
        let local = tokio::task::block_in_place(|| open_local(&fixture.cluster, site))?;
        let share = local.share_record(original, epoch)?.context("the node has no share")?;
        let mut shares = vec![share; keys as usize];
        shares.iter_mut().zip(0..).for_each(|(share, number)| share.credential = copy_id(number));
        shares.sort_by_key(|share| share.credential);
        local.store_shares(&shares).await?;
        give_journal(&fixture.cluster, site)?;
    }
    start_stopped(&mut fixture.cluster).await
}
