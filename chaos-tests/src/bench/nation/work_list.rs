//! The console's work list in two clusters that run side by side, so that a busy machine slows both alike.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use warifu_client::clock::now;
use warifu_core::registry::CredentialRecord;
use warifu_protocol::credential_history::Duty;
use warifu_protocol::wire::CredentialState;
use warifu_testkit::{DAY, Wait};

use super::desk::Console;
use super::population::Population;
use super::sites;
use crate::bench::Bench;
use crate::bench::measuring::medians;
use crate::fixture::Fixture;
use crate::nodes::STEP_DEADLINE;
use crate::report::Goal::AtMost;
use crate::report::Report;

/// One of this many holders has no card, one is suspended, and one is revoked. That fills the page at both sizes.
/// All others have a certificate to renew, as when they were imported together.
const OWED_ONE_IN: u32 = 100;
const SETTLING: Duration = Duration::from_secs(600);
/// The first holder of each of these kinds. The page has them only if the sites have answered.
const ROWS: [&str; 3] = ["dr-000000", "dr-000001", "dr-000002"];

pub(in crate::bench) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let holders = bench.sizes.size;
    ensure!(holders >= 30, "--size must be at least 30");
    let ((few, _few), (many, _many)) = (open_console(bench, holders / 10).await?, open_console(bench, holders).await?);
    report.section("the work list's first page");
    let round = async |_| Ok([few.time("/", &ROWS)?, many.time("/", &ROWS)?]);
    let [few, many] = medians(0, bench.sizes.samples, round).await?;
    report.note(&format!("with {} holders", holders / 10), few, "ms");
    report.note(&format!("with {holders} holders"), many, "ms");
    report.aim("growth", many / few, "times", AtMost(1.5));
    Ok(())
}

async fn open_console(bench: &Bench, holders: u32) -> anyhow::Result<(Console, Fixture)> {
    let (mut fixture, _) = Population::found(bench, holders, owe).await?;
    sites::start_all(&mut fixture.cluster).await?;
    // After a start the nodes make a snapshot and check all shares, and may answer too late.
    let wait = Wait::at_most(SETTLING).every(Duration::from_secs(5));
    while let Err(error) = check_whole_list(&fixture, holders).await {
        wait.pause().await.with_context(|| format!("{error:#}"))?;
    }
    Ok((Console::start(&fixture.cluster).await?, fixture))
}

fn owe(holder: u32, record: &mut CredentialRecord) {
    match holder % OWED_ONE_IN {
        0 => record.authenticators.clear(),
        1 => record.suspended_by_order = true,
        2 => record.state = CredentialState::Revoked,
        _ => record.certificate.iter_mut().for_each(|certificate| certificate.not_after = now().plus(60 * DAY)),
    }
    record.settle();
}

async fn check_whole_list(fixture: &Fixture, holders: u32) -> anyhow::Result<()> {
    let (desk, expected) = (fixture.cluster.desk(STEP_DEADLINE), holders.div_ceil(OWED_ONE_IN) as usize);
    let listed = desk.sites()?.all_due(Duty::NoCard, now(), now()).await?.len();
    ensure!(listed == expected, "{listed} holders are listed without a card, instead of {expected}");
    Ok(())
}
