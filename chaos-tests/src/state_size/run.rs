//! The run: makes the log, feeds it to the measured process, and gathers the figures.

use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tokio::process::Command;
use tokio::task::block_in_place;
use warifu_measure::load_average;
use warifu_node::config::StoreSection;
use warifu_protocol::{Command as LogCommand, LogEntry, OrderCommand};
use warifu_testkit::{eventually, node};
use warifu_threshold::ed25519::identifier;

use super::dealt::DealtKeys;
use super::founding::Founding;
use super::generator::{CEREMONY, Feed, Generator, is_bound};
use super::options::{Options, Phase};
use super::report::{HolderReport, Report};
use super::{daemons, holder};
use crate::command::{CHAOS_COMMAND, Progress};
use crate::fixture::Fixture;

/// Frames made ahead of the holder, so that making and applying overlap; each has at most some megabytes.
const FRAMES_AHEAD: usize = 4;
pub(super) const PROGRESS: Progress = Progress("state-size");
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Does what a measured process does and prints its report as JSON.
pub fn run_phase(options: &Options, phase: &Phase) -> anyhow::Result<()> {
    let report = match phase {
        Phase::Load { directory } => load(options, directory)?,
        Phase::Reopen { directory } => holder::reopen(directory, options.credentials, options.reads)?,
        Phase::Install { directory } => holder::install(directory)?,
    };
    Ok(serde_json::to_writer(std::io::stdout().lock(), &report)?)
}

pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let compared = match options.compare_with.unwrap_or(options.credentials / 10) {
        0 => None,
        credentials => Some(Box::new(measure(&Options { credentials, ..options.clone() }).await?)),
    };
    Ok(Report { compared, ..measure(options).await? })
}

async fn measure(options: &Options) -> anyhow::Result<Report> {
    let before = load_average();
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    let mut fixture = Fixture::set(directory.path(), &options.cluster.program()?).await?;
    stop_in_step(&mut fixture).await?;
    if options.copied() > 0 {
        PROGRESS.tell(&format!("copying {} credentials into the stores", options.copied()))?;
        // The stores have a runtime of their own.
        block_in_place(|| fill(options, directory.path()))?;
    }
    let load = in_own_process(options, "load", directory.path()).await?;
    let reopen = in_own_process(options, "reopen", directory.path()).await?;
    let install = in_own_process(options, "install", directory.path()).await?;
    let daemons = daemons::measure(&mut fixture, options).await?;
    let caches = StoreSection::default();
    Ok(Report {
        credentials: options.credentials,
        applied: options.credentials - options.copied(),
        bound: (0..options.credentials).filter(|number| is_bound(*number, options.bound_every)).count() as u64,
        caches_bytes: [caches.state_cache_bytes as u64, caches.local_cache_bytes as u64],
        certificate_bytes: load.certificate_bytes,
        simplified: simplified(options, load.certificate_bytes),
        load,
        reopen,
        install,
        daemons,
        compared: None,
        load_average: [before, load_average()],
    })
}

/// Kills all sites once they have applied the same entries, after which the log that is made here goes on.
pub(crate) async fn stop_in_step(Fixture { cluster, .. }: &mut Fixture) -> anyhow::Result<()> {
    let in_step = async || {
        let all = futures::future::join_all(cluster.running().map(|site| cluster.node_status(site))).await;
        let stands = Vec::from_iter(all.into_iter().map(|status| status.and_then(|it| Some((it.leader?, it.applied)))));
        let agree = stands.iter().all(|stand| stand.is_some() && *stand == stands[0]);
        ensure!(agree, "the nodes do not converge on one leader and entry: {stands:?}");
        Ok(())
    };
    eventually(in_step).await?;
    cluster.kill_all_nodes();
    Ok(())
}

fn simplified(options: &Options, certificate_bytes: u64) -> Vec<String> {
    let bound = match options.bound_every {
        0 => "no credential has a card".to_owned(),
        1 => "all cards have one RSA-2048 key, with certificates of their own".to_owned(),
        every => format!(
            "one in {every} credentials has a card; all cards have one RSA-2048 key, with certificates of their own"
        ),
    };
    vec![
        format!("shares and group keys are dealer-made: {CEREMONY} keys, the same in every ceremony"),
        "round-1 packages are real but of other keys, round-2 hashes and transcripts are made up: the registry does not read them"
            .to_owned(),
        format!(
            "certificates of {certificate_bytes} bytes are issued by a trial HPKI CA (RSA-2048), without the Japanese alternative name of real ones"
        ),
        bound,
        format!("{} credentials are copies of one ceremony's, with their records' values unchanged", options.copied()),
        "the load is handed to one node's own apply, without raft and network; its holders have no sessions"
            .to_owned(),
    ]
}

fn fill(options: &Options, directory: &Path) -> anyhow::Result<()> {
    let (founding, keys) = (Founding::read(directory)?, DealtKeys::deal(identifier(node(1)))?);
    let ceremony = Generator::new(&founding, &keys, options.bound_every)?.ceremony(0, CEREMONY)?;
    holder::fill(directory, ceremony, options.copied())
}

/// Makes the log of a cluster, and applies it meanwhile.
fn load(options: &Options, directory: &Path) -> anyhow::Result<HolderReport> {
    let founding = Founding::read(directory)?;
    let (frames, waiting) = sync_channel::<Feed>(FRAMES_AHEAD);
    std::thread::scope(|scope| {
        let making = scope.spawn(|| make(options, &founding, frames));
        let loaded = holder::load(directory, options.credentials, options.reads, waiting);
        let certificate_bytes = making.join().ok().context("the log generator panicked")?;
        // Whoever failed first says why.
        loaded.and_then(|report| Ok(HolderReport { certificate_bytes: certificate_bytes?, ..report }))
    })
}

/// Makes all frames. Returns the size of a certificate.
fn make(options: &Options, founding: &Founding, frames: SyncSender<Feed>) -> anyhow::Result<u64> {
    let keys = DealtKeys::deal(identifier(node(1)))?;
    let mut generator = Generator::new(founding, &keys, options.bound_every)?;
    let send = |frame| frames.send(frame).ok().context("the holder is gone");
    let (start, mut told, mut certificate_bytes) = (Instant::now(), Instant::now(), 0);
    let mut number = options.copied();
    while number < options.credentials {
        let end = options.credentials.min(number + CEREMONY);
        for frame in generator.ceremony(number, end)? {
            certificate_bytes = certificate_size(&frame).unwrap_or(certificate_bytes);
            send(frame)?;
        }
        number = end;
        if told.elapsed() >= PROGRESS_INTERVAL || number == options.credentials {
            told = Instant::now();
            let rate = (number - options.copied()) as f64 / start.elapsed().as_secs_f64();
            PROGRESS.tell(&format!("{number} of {} credentials, {rate:.0}/s", options.credentials))?;
        }
    }
    Ok(certificate_bytes)
}

fn certificate_size(frame: &Feed) -> Option<u64> {
    let Feed::Entries(entries) = frame else { return None };
    match LogEntry::decode(entries.first()?.as_slice()).ok()?.command {
        LogCommand::Order(order) => match order.body.command {
            OrderCommand::InstallCertificate { certificate, .. } => Some(certificate.as_slice().len() as u64),
            _ => None,
        },
        _ => None,
    }
}

async fn in_own_process(options: &Options, phase: &str, directory: &Path) -> anyhow::Result<HolderReport> {
    let child = Command::new(std::env::current_exe()?)
        .args([CHAOS_COMMAND, "state-size"])
        .args(["--credentials", &options.credentials.to_string(), "--reads", &options.reads.to_string()])
        .args(["--applied", &options.applied.to_string()])
        .args(["--bound-every", &options.bound_every.to_string(), &format!("__{phase}")])
        .arg(directory)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn();
    let output = child.context("cannot start the measured process")?.wait_with_output().await?;
    ensure!(output.status.success(), "the measured process failed ({})", output.status);
    let report: HolderReport =
        serde_json::from_slice(&output.stdout).context("the measured process printed no report")?;
    PROGRESS.tell(&format!("{phase}: {:.1} s, at most {} MB", report.seconds, report.end.peak_bytes / 1_000_000))?;
    Ok(report)
}
