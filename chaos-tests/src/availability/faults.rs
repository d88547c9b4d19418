//! Does a row's fault to its cluster, and takes it back.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::{Instant, sleep, sleep_until};
use warifu_measure::processors;
use warifu_protocol::NodeId;
use warifu_testkit::proxy::{Faults, Party};

use super::backups::{back_up_all, point_files};
use super::options::Options;
use super::restarts::restart_all;
use super::rows::Fault;
use super::stage::Stage;
use crate::half_faults::{Part, Stall, Store, YEAR_MILLIS};
use crate::nodes::leader_first;
use crate::site::bring_large_crl;

/// The load goes on for so long after a fault, since its end can cost requests too.
const AFTERMATH: Duration = Duration::from_secs(10);
/// The same after the clocks have returned: three times the goal.
const AFTERMATH_OF_CLOCKS: Duration = Duration::from_secs(30);
/// Between the backups of sites whose clocks have jumped.
const BACKUP_PAUSE: Duration = Duration::from_secs(3);

/// What was done.
#[derive(Debug)]
pub(super) struct Struck {
    /// When the fault was taken back.
    pub(super) until: Instant,
    /// What the lights should name meanwhile.
    pub(super) parts: Vec<Part>,
    /// The files of backup points that the fault has deleted.
    pub(super) lost_backups: usize,
    pub(super) notes: Vec<String>,
}

impl Struck {
    fn ended_now(parts: Vec<Part>) -> Self {
        Self { until: Instant::now(), parts, lost_backups: 0, notes: Vec::new() }
    }
}

/// Returns once the aftermath is over too.
pub(super) async fn strike(stage: &mut Stage, fault: Fault, options: &Options) -> anyhow::Result<Struck> {
    let length = Duration::from_secs(options.seconds);
    let stall = options.slow.map_or(Stall::Hang, |millis| Stall::Slow(Duration::from_millis(millis)));
    let nodes = leader_first(&mut stage.fixture.cluster).await?;
    let struck = match fault {
        Fault::LeaderDisk(store) => stall_disk(stage, nodes[0], store, stall, length).await?,
        Fault::FollowerDisk(store) => stall_disk(stage, nodes[1], store, stall, length).await?,
        Fault::CoordinatorWithoutNodes => {
            let links = stage.mesh.as_ref().context("this row has no proxies")?.link_faults();
            nodes.iter().for_each(|node| links.set_both(Party::Coordinator(0), Party::Node(*node), Faults::CUT));
            sleep(length).await;
            links.clear();
            Struck::ended_now(vec![Part::LinksOfCoordinator(0)])
        }
        Fault::CoordinatorWithoutClients => {
            let link = stage.client_link.as_ref().context("this row has no relay")?;
            link.cut();
            sleep(length).await;
            link.mend();
            Struck::ended_now(Vec::new())
        }
        Fault::Restarts => {
            let notes = restart_all(stage).await?;
            Struck { notes, ..Struck::ended_now(Vec::new()) }
        }
        Fault::Clocks => return jump_clocks(stage, &nodes[..=nodes.len() / 2], length).await,
        Fault::BusyMachine => {
            let _spinners = spin(processors() * usize::from(options.spinners));
            sleep(Duration::from_secs(60 * options.busy_minutes.unwrap_or_default())).await;
            Struck::ended_now(Vec::new())
        }
    };
    sleep(AFTERMATH).await;
    Ok(struck)
}

async fn stall_disk(
    stage: &Stage,
    node: NodeId,
    store: Store,
    stall: Stall,
    length: Duration,
) -> anyhow::Result<Struck> {
    let (machine, part, end) = (stage.machine(node)?, Part::Disk(node, store), Instant::now() + length);
    machine.stall(store, stall)?;
    // Neither documents nor logins are journalled, but the number of a new CRL is.
    if store == Store::Journal {
        bring_large_crl(stage.cluster(), 0).await.with_context(|| format!("a CRL, while {part} stalls"))?;
    }
    sleep_until(end).await;
    ensure!(machine.end_stall()? > 0, "nothing was written to {part}, so the fault had no effect");
    Ok(Struck::ended_now(vec![part]))
}

async fn jump_clocks(stage: &Stage, nodes: &[NodeId], length: Duration) -> anyhow::Result<Struck> {
    let set_clocks = |offset| nodes.iter().try_for_each(|node| stage.machine(*node)?.set_clock(offset));
    let before = point_files(stage)?;
    set_clocks(YEAR_MILLIS)?;
    let end = Instant::now() + length;
    let jump = async {
        sleep_until(end).await;
        set_clocks(0).map(|()| Instant::now())
    };
    // A site's timer would find a backup overdue.
    let back_up = async {
        let mut first_refusal = None;
        while Instant::now() < end {
            first_refusal = first_refusal.or(back_up_all(stage).await?.into_iter().next());
            sleep(BACKUP_PAUSE).await;
        }
        anyhow::Ok(first_refusal)
    };
    let (until, first_refusal) = tokio::try_join!(jump, back_up)?;
    sleep_until(until + AFTERMATH_OF_CLOCKS).await;

    // A backup at the true time may replace a point, but no daily one of the same day.
    let after_jump = point_files(stage)?;
    let mut notes = Vec::from_iter(first_refusal.map(|refusal| format!("during the jump, {refusal}")));
    notes.extend(back_up_all(stage).await?.first().map(|refusal| format!("afterwards, {refusal}")));
    let at_last = point_files(stage)?;
    let lost = before.iter().filter(|file| !after_jump.contains(file) || (file.is_daily() && !at_last.contains(file)));
    Ok(Struck { until, parts: nodes.iter().copied().map(Part::Clock).collect(), lost_backups: lost.count(), notes })
}

/// Starts threads that compete for the cores until the result is dropped.
fn spin(count: usize) -> Arc<()> {
    let running = Arc::new(());
    for running in std::iter::repeat_n(Arc::downgrade(&running), count) {
        std::thread::spawn(move || {
            while running.strong_count() > 0 {
                std::hint::spin_loop();
            }
        });
    }
    running
}
