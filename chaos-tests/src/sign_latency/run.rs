//! The steps of `sign-latency`.

use std::time::Duration;

use anyhow::Context as _;
use tokio::task::block_in_place;
use warifu_measure::plot::{escaped, page};
use warifu_measure::{Memory, Spread, durable_writes, load_average, processors};
use warifu_threshold::rsa::KeySize;

use super::agent::by_agent;
use super::bare::bare;
use super::end_to_end::{SESSIONS, Throughput, sequential, signed_bytes, throughput};
use super::floor::Trial;
use super::goals::{Goal, bars};
use super::idle::idle_ratio;
use super::logins::logins;
use super::nodes_down::away;
use super::options::Options;
use super::report::{Daemons, Measured, Report};
use super::round_trip;
use super::rsa::{self, Rsa};
use super::saturated::saturated;
use super::steady::steady;
use crate::command::Progress;
use crate::fixture::{Fixture, NODES, THRESHOLD};

pub(super) const PROGRESS: Progress = Progress("sign-latency");
/// Callers and documents in a call, for throughput: 16 workplaces, one nightly job, several of these, and the same with
/// the largest calls.
pub(super) const THROUGHPUT: [(u32, u32); 4] = [(16, 1), (1, 32), (4, 32), (4, 128)];

/// How much rarer the bare arithmetic of RSA is measured than that of Ed25519.
const RSA_COSTS: u32 = 10;

/// How long the cluster signs between two measurements of the arithmetic alone.
const TURN_TIME: Duration = Duration::from_secs(2);

/// Durable writes that are timed: under a second on most disks.
const DURABLE_WRITES: u32 = 200;

/// Sets up a cluster, measures, and takes it down.
pub async fn run(options: &Options) -> anyhow::Result<Measured> {
    Ok(match options.round_trip {
        Some(millis) => Measured::RoundTrip(round_trip::run(options, millis).await?),
        None => Measured::Loopback(on_loopback(options).await?),
    })
}

async fn on_loopback(options: &Options) -> anyhow::Result<Report> {
    let before = load_average();
    let program = options.cluster.program()?;
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    PROGRESS.tell("founding a cluster")?;
    let mut fixture = Fixture::set(&directory.path().join("cluster"), &program).await?;
    let mut session = fixture.log_in().await?;
    let message = signed_bytes(&mut session).await?;
    PROGRESS.tell(&format!("bare arithmetic, {} times", options.bare))?;
    let count = options.bare;
    let floor_message = message.clone();
    let bare = tokio::task::spawn_blocking(move || bare(&message, NODES, THRESHOLD, count)).await??;
    let place = directory.path().to_owned();
    let durable_write = tokio::task::spawn_blocking(move || durable_writes(&place, DURABLE_WRITES)).await??;
    PROGRESS.tell(&format!("{} documents, one after the other", options.documents))?;
    let single = sequential(&mut session, options.documents).await?;
    let idle_ratio = idle_ratio(&mut fixture.log_in().await?, &floor_message, directory.path()).await?;
    PROGRESS.tell(&format!("  {}; {idle_ratio:.1} times arithmetic and a write", single.call))?;
    PROGRESS.tell("the same through a clinic's agent")?;
    let by_agent = by_agent(&mut fixture, &directory.path().join("agent"), options.documents).await?;
    PROGRESS.tell(&format!("  {:.2} times a direct request to the coordinator and a write", by_agent.ratio))?;
    let time = Duration::from_secs(options.seconds);
    let mut measured = Vec::new();
    for (clients, batch) in THROUGHPUT {
        PROGRESS.tell(&format!("{clients} clients with {batch} documents a request"))?;
        let sessions = fixture.log_in_often(SESSIONS).await?;
        let reached = throughput(&fixture, sessions, (clients, batch), time).await?;
        PROGRESS.tell(&format!("  {:.0} a second", reached.documents_per_second))?;
        measured.push(reached);
    }
    PROGRESS.tell("the best of these, alternating with the arithmetic alone")?;
    let best = best_callers(&measured)?;
    let trial = Trial::new(&floor_message, NODES, THRESHOLD)?;
    let (floor, of_floor) = saturated(&mut fixture, &|| trial.sign(&floor_message), best, TURN_TIME).await?;
    PROGRESS.tell(&format!("  {:.0} % of {floor:.0} a second", 100.0 * of_floor))?;
    PROGRESS.tell("documents on a schedule")?;
    let steady_batches = steady(&mut fixture, &floor_message, THROUGHPUT[2], options.turns).await?;
    PROGRESS.tell(&format!("  {steady_batches}"))?;
    let steady = steady(&mut fixture, &floor_message, THROUGHPUT[0], options.turns).await?;
    PROGRESS.tell(&format!("  {steady}"))?;
    PROGRESS.tell("logins")?;
    let logins = logins(&mut fixture, options.logins).await?;
    PROGRESS.tell(&format!("  {:.0} a second", logins.per_second))?;
    PROGRESS.tell("two nodes are killed")?;
    let away = away(&mut fixture, THROUGHPUT[2], time / 2).await?;
    PROGRESS.tell(&format!("  {:.0} % of the healthy figure", 100.0 * away.ratio))?;
    let rsa = with_rsa(&mut fixture, KeySize::Rsa2048, options, &floor_message, durable_write).await?;
    let rsa_3072 = with_rsa(&mut fixture, KeySize::Rsa3072, options, &floor_message, durable_write).await?;
    fixture.cluster.check_processes()?;
    let mut memory: Vec<Memory> = children()?.into_iter().filter_map(|child| Memory::of(child).ok()).collect();
    memory.sort_unstable_by_key(|memory| std::cmp::Reverse(memory.rss_bytes));
    let after = load_average();
    tokio::task::spawn_blocking(move || fixture.cluster.stop()).await?;
    let mut report = Report {
        nodes: NODES,
        threshold: THRESHOLD,
        processors: processors(),
        load_average: [before, after],
        ratio_p50: single.call.p50_us / bare.total.p50_us,
        ratio_p99: single.call.p99_us / bare.total.p99_us,
        idle_ratio,
        bare,
        durable_write,
        single,
        by_agent,
        floor,
        of_floor,
        throughput: measured,
        steady,
        steady_batches,
        logins,
        away,
        rsa,
        rsa_3072,
        daemons: Daemons { memory },
        goals: Vec::new(),
    };
    report.goals = Goal::all(&report);
    if let Some(path) = &options.html {
        let text = |text: String| format!("<pre>{}</pre>", escaped(&text));
        let sections = [
            ("Goals", text(Vec::from_iter(report.goals.iter().map(Goal::to_string)).join("\n"))),
            ("Throughput, by number of clients and request size", bars(&report)),
            ("Single documents at 80 % load", report.steady.plot().to_owned()),
            ("Batches of 32 at 80 % load", report.steady_batches.plot().to_owned()),
            ("All figures", text(report.to_string())),
        ];
        let body = sections.map(|(title, content)| format!("<h2>{title}</h2>{content}")).concat();
        std::fs::write(path, page("sign-latency", &body))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(report)
}

/// Measures the arithmetic, the latency and the throughput with RSA keys of one size.
async fn with_rsa(
    fixture: &mut Fixture,
    size: KeySize,
    options: &Options,
    message: &[u8],
    durable_write: Spread,
) -> anyhow::Result<Rsa> {
    let bits = size.bits();
    PROGRESS.tell(&format!("the same with an RSA-{bits} key"))?;
    let trial = block_in_place(|| rsa::Trial::new(size, NODES, THRESHOLD))?;
    let bare = block_in_place(|| rsa::bare(&trial, message, (options.bare / RSA_COSTS).max(1)))?;
    fixture.take_rsa_doctor_of(size).await?;
    let single = sequential(&mut fixture.log_in().await?, options.documents).await?;
    let idle_ratio = single.call.p50_us / (bare.total.p50_us / processors() as f64 + durable_write.p50_us);

    // A measurement must span several calls, whose time grows with the cube of the key's size.
    let stretched = |time: Duration| time.mul_f64((f64::from(bits) / 2048.0).powi(3));
    let mut measured = Vec::new();
    for callers in [THROUGHPUT[0], THROUGHPUT[2]] {
        let sessions = fixture.log_in_often(1).await?;
        measured.push(throughput(fixture, sessions, callers, stretched(Duration::from_secs(options.seconds))).await?);
    }
    let sign = || trial.sign(message).map(drop);
    let (ceiling, of_ceiling) = saturated(fixture, &sign, best_callers(&measured)?, stretched(TURN_TIME)).await?;
    Ok(Rsa { bits, bare, single, throughput: measured, ceiling, of_ceiling, idle_ratio })
}

/// The callers and size of calls that reached most.
fn best_callers(measured: &[Throughput]) -> anyhow::Result<(u32, u32)> {
    let best = measured.iter().max_by(|one, other| one.documents_per_second.total_cmp(&other.documents_per_second));
    best.map(|best| (best.clients, best.batch)).context("nothing was measured")
}

fn children() -> anyhow::Result<Vec<u32>> {
    let mut children = Vec::new();
    for thread in std::fs::read_dir("/proc/self/task")? {
        let listed = std::fs::read_to_string(thread?.path().join("children")).unwrap_or_default();
        children.extend(listed.split_whitespace().filter_map(|id| id.parse::<u32>().ok()));
    }
    Ok(children)
}
