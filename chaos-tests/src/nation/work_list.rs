//! The console's work list in two clusters that run side by side, so that a busy machine slows both alike.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use warifu_client::clock::now;
use warifu_core::registry::CredentialRecord;
use warifu_measure::median;
use warifu_protocol::credential_history::Duty;
use warifu_protocol::wire::CredentialState;
use warifu_testkit::{DAY, Wait};

use super::desk::{self, Console};
use super::population::{self, Population};
use super::report::{Aim, Figures, Report};
use super::{PROGRESS, sites};
use crate::command::ClusterOptions;
use crate::commands::Commands;
use crate::fixture::Fixture;
use crate::site::peak_bytes_of;

const NODES: u8 = 3;
const ORIGINALS: u32 = 2;
/// One of this many holders has no card, one is suspended, and one is revoked. That fills the page at both sizes.
/// All others have a certificate to renew, as when they were imported together.
const OWED_ONE_IN: u32 = 100;
const VIEWS: u32 = 101;
const SETTLING: Duration = Duration::from_secs(600);
/// The first holder of each of these kinds. The page has them only if the sites have answered.
const ROWS: [&str; 3] = ["dr-000000", "dr-000001", "dr-000002"];

pub(super) async fn run(options: &ClusterOptions, holders: u32) -> anyhow::Result<Report> {
    let (program, sizes) = (options.program()?, [holders / 10, holders]);
    let directories = [options.common.working_directory(PROGRESS)?, options.common.working_directory(PROGRESS)?];
    let mut desks = Vec::new();
    for (holders, directory) in sizes.into_iter().zip(&directories) {
        PROGRESS.tell(&format!("{holders} holders on {NODES} nodes"))?;
        let mut fixture = population::found(directory.path(), &program, NODES).await?;
        let commands = Commands::of(&fixture.cluster, &program);
        desk::import(&fixture.cluster, &commands, "original", ORIGINALS).await?;
        Population::copy(&mut fixture, holders, owe).await?;
        PROGRESS.tell("starting the nodes")?;
        sites::start_all(&mut fixture.cluster).await?;
        // After a start the nodes make a snapshot and check all shares, and may answer too late.
        let wait = Wait::at_most(SETTLING).every(Duration::from_secs(5));
        while let Err(error) = check_whole_list(&fixture, holders).await {
            wait.pause().await.with_context(|| format!("{error:#}"))?;
        }
        desks.push((Console::start(&fixture.cluster, &commands).await?, fixture));
    }
    let mut millis = [Vec::new(), Vec::new()];
    for _ in 0..VIEWS {
        for ((console, _), millis) in desks.iter().zip(&mut millis) {
            millis.push(console.time("/", &ROWS)?);
        }
    }
    let figures = |place: usize| {
        let mut figures = Figures::new(sizes[place], NODES);
        figures.judge("console: work list, ms", median(&millis[place]), Aim::Flat("growth of the work list"))?;
        figures.note("peak memory of a node, MB", peak_bytes_of(&desks[place].1.cluster)? as f64 / 1e6)?;
        anyhow::Ok(figures)
    };
    Ok(Report::new(Some(figures(0)?), figures(1)?))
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
    let (desk, expected) = (fixture.cluster.desk(sites::DEADLINE), holders.div_ceil(OWED_ONE_IN) as usize);
    let listed = desk.sites()?.all_due(Duty::NoCard, now(), now()).await?.len();
    ensure!(listed == expected, "{listed} holders are listed without a card, instead of {expected}");
    Ok(())
}
