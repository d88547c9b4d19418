//! The steps of `torment`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::ValueEnum as _;
use tokio::time::{Instant, sleep};
use warifu_client::keys::KeyKind;
use warifu_measure::{Spread, load_average};
use warifu_pki::Certificate;
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_protocol::{Epoch, NodeId};
use warifu_testkit::disk::{Disk, Shim};
use warifu_testkit::proxy::{Faults, Injected};
use warifu_testkit::{SeedTree, Wait};
use warifu_trial::cluster::{Holder, LocalCluster, OpenSession};

use super::checker::{Checked, Culprit, Evidence, Outage, Requests, check_all, lasting_failures_are_shown};
use super::cluster::{COORDINATORS, Cluster, hardware_environment};
use super::faulted_sites::FaultedSites;
use super::links::lay;
use super::namespaces::Namespaces;
use super::nemesis::{Injection, Nemesis};
use super::options::Options;
use super::oracle::Oracle;
use super::plan::{Planned, plan};
use super::platform::Platform;
use super::renewals::Renewals;
use super::report::{Failure, Report, Round, SLICE};
use super::sessions::{Sessions, Written};
use super::writers::Writers;
use crate::command::{Again, ClusterOptions, Progress};
use crate::fixture::{Fixture, NODES, THRESHOLD};
use crate::half_faults::{ClientLink, Lights, Machine, Reading};
use crate::load::{Attempts, Load, NUMBERS_SPENT, Numbers};
use crate::nodes::{founders, until_level};
use crate::renewal::Cardholder;

/// Between rounds, and after the last: what was on its way is over.
const SETTLE: Duration = Duration::from_secs(2);
/// Time for all nodes to come to one entry once nothing happens any more.
const LEVEL_DEADLINE: Duration = Duration::from_secs(60);
/// Time for the last refresh: an attempt that a fault has stopped, the pause after failed ones, and its own.
const REFRESH_DEADLINE: Duration = Duration::from_secs(180);
const CLIENTS: u8 = 2;
/// Documents a second that a physician with an RSA key signs, beside the others: enough for one in every fault, at a
/// hundredth of a core each.
const RSA_RATE: u32 = 2;
/// Numbers of the session that is revoked.
const CONDEMNED_SIGNATURES: u32 = 20;
/// Longest that rounds take beyond the time in which they are begun: those of every kind, once.
const OVERTIME: Duration = Duration::from_secs(1_500);
/// What a round usually takes beside its fault.
const ROUND_RECOVERY: Duration = Duration::from_secs(12);
/// What a generated key adds to a round: a silent attempt, the pause after it, and a search behind signing.
const GENERATION_TIME: Duration = Duration::from_secs(400);

/// One round as it went, before anything is known of its documents.
struct Struck {
    planned: Planned,
    injection: Injection,
    from: Instant,
    until: Instant,
    datagrams: Injected,
}

/// What a run is, whichever program asks for it.
#[derive(Default)]
pub(crate) struct Course {
    pub(crate) progress: Progress,
    pub(crate) cluster: ClusterOptions,
    pub(crate) seed: u64,
    /// n and t.
    pub(crate) sites: [u8; 2],
    /// Whether any round needs disks that forget and fail.
    pub(crate) needs_disks: bool,
    /// Whether any of them is half present. The nodes then keep journals, and clients go through a relay.
    pub(crate) has_half_faults: bool,
    /// How long all of it takes at most, so that there are numbers for as many documents.
    pub(crate) length: Duration,
    /// Documents a second.
    pub(crate) rate: u32,
    pub(crate) clients: u8,
    pub(crate) write_pause: Duration,
    /// Time without faults, at the beginning.
    pub(crate) quiet: Duration,
    /// How long one fault is held.
    pub(crate) hold: Duration,
    /// Time for all nodes to come to one entry, and all clients to know what became of their writes, once nothing
    /// happens any more.
    pub(crate) heal: Duration,
    /// Whether the next fault comes before the last one on the lines has healed: then nobody promises that documents
    /// are signed meanwhile.
    pub(crate) is_restless: bool,
    /// Whether times have goals; if not, a run must have met a fault.
    pub(crate) has_goals: bool,
    /// Whether each fault meets the generation of an RSA key.
    pub(crate) generates: bool,
    /// Whether each fault meets a switch and a handover.
    pub(crate) renews: bool,
    pub(crate) netns: bool,
    pub(crate) keep: bool,
    pub(crate) html: Option<PathBuf>,
}

/// Torments a cluster as the options say.
pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let seed = options.seed.unwrap_or_else(rand::random);
    let kinds = if options.only.is_empty() { Nemesis::value_variants().to_vec() } else { options.only.clone() };
    let length = Duration::from_secs(options.length());
    let for_keys = GENERATION_TIME * kinds.len() as u32 * (u32::from(options.generate) + u32::from(options.renew));
    let course = Course {
        progress: Progress("torment"),
        cluster: options.cluster.clone(),
        seed,
        sites: [NODES, THRESHOLD],
        needs_disks: kinds.iter().any(|kind| kind.needs_disks()),
        has_half_faults: kinds.iter().any(|kind| kind.is_half_fault()),
        length: Duration::from_secs(options.quiet) + length + OVERTIME + for_keys,
        rate: options.rate,
        clients: CLIENTS,
        write_pause: Duration::from_millis(options.write_pause),
        quiet: Duration::from_secs(options.quiet),
        hold: Duration::from_secs(options.hold),
        heal: LEVEL_DEADLINE,
        is_restless: false,
        has_goals: true,
        generates: options.generate,
        renews: options.renew,
        netns: options.netns,
        keep: options.keep,
        html: options.html.clone(),
    };
    course.progress.tell(&format!(
        "this run will outlast {} s: each of {} kinds of faults runs at least once, most for about {} s, and all disks are \
         checked afterwards; --only selects fewer kinds",
        length.as_secs(),
        kinds.len(),
        (course.hold * 2 + ROUND_RECOVERY + for_keys / kinds.len() as u32).as_secs(),
    ))?;
    course.run(plan(kinds.clone(), seed, length, kinds.len() as u64)).await
}

impl Course {
    /// Runs these rounds. Each draws its victims by its number.
    pub(crate) async fn run(self, plan: impl Iterator<Item = (u64, Planned)>) -> anyhow::Result<Report> {
        let Self { progress, seed, sites: [nodes, threshold], rate, has_goals, .. } = self;
        let (before, start) = (load_average(), Instant::now());
        let program = self.cluster.program()?;
        let mut directory = self.cluster.common.working_directory(progress)?;
        directory.disable_cleanup(self.keep);
        let sites: Vec<NodeId> = (1..=nodes).filter_map(NodeId::new).collect();
        // Before everything that is in them, so that it is taken down after it.
        let namespaces = self.netns.then(|| Namespaces::make(&sites)).transpose()?;
        progress.tell(&format!("seed {seed}: founding a cluster"))?;
        let founding = Fixture::options(&directory.path().join("cluster"), &program, nodes, threshold);
        let mut cluster = Fixture::found_with(founding, COORDINATORS).await?;
        let mesh = lay(&mut cluster, COORDINATORS, namespaces.as_ref(), seed).await?;
        let disks =
            if self.needs_disks { watched_disks(&cluster, directory.path(), progress)? } else { BTreeMap::new() };
        let (mut machines, mut client_links) = (BTreeMap::new(), Vec::new());
        if self.has_half_faults {
            machines = machines_of(&cluster, directory.path(), progress)?;
            for place in 0..COORDINATORS.into() {
                client_links.push(ClientLink::lay(&cluster, place).await?);
            }
        }
        for node in &sites {
            cluster.set_node_environment(*node, hardware_environment(disks.get(node), machines.get(node)));
        }
        let lights = Lights::of(&cluster)?;
        let mut fixture = Fixture::open(cluster).await?;
        let oracle = Oracle::default();
        let platform = Platform::new(&fixture.cluster, COORDINATORS, oracle.clone())?;
        let churner = fixture.physician("churner").await?;
        let cardholder = if self.renews { Some(Cardholder::enrol(&fixture).await?) } else { None };
        let condemned = with_session(&fixture, "condemned", CONDEMNED_SIGNATURES).await?;
        let (_, batches) = with_session(&fixture, "batches", SESSION_SIGNATURES_MAX).await?;
        oracle.lock().opened.push(batches.session());
        let numbers = u64::from(rate) * self.length.as_secs();
        let sessions = fixture.log_in_often(usize::try_from(numbers.div_ceil(SESSION_SIGNATURES_MAX.into()))?).await?;
        fixture.take_rsa_doctor().await?;
        let with_rsa = vec![fixture.log_in().await?];
        sessions.iter().chain(&with_rsa).for_each(|session| oracle.lock().opened.push(session.session()));
        let sign = |numbers, rate| {
            let platform = platform.clone();
            Load::start_with(numbers, rate, move |session, seq| {
                let platform = platform.clone();
                async move { platform.sign(&session, seq).await }
            })
        };
        let (signing, signing_rsa) = (sign(Numbers::of(sessions)?, rate), sign(Numbers::of(with_rsa)?, RSA_RATE));
        let writing = Sessions::start(&fixture.cluster, churner, platform.clone(), oracle.clone())?;
        let mut cluster = Cluster {
            fixture,
            mesh,
            dice: SeedTree::new(seed).rng("victims", 0),
            platform,
            oracle,
            condemned: Some(condemned),
            batches,
            lost: Vec::new(),
            tried: Vec::new(),
            replaced: BTreeSet::new(),
            upgraded: BTreeSet::new(),
            taken: FaultedSites { all: sites, threshold: threshold.into(), second: None },
            disks,
            machines,
            client_links,
            lights,
            told: Checked::new("disk_fault_is_told"),
            hold: self.hold,
            is_restless: self.is_restless,
            generates: self.generates,
            cardholder,
        };
        let writers = Writers::start(&cluster, self.clients, self.write_pause, SeedTree::new(seed))?;
        progress.tell(&format!("{rate} documents a second without faults, for {} s", self.quiet.as_secs()))?;
        // The first documents come while connections are made.
        sleep(SETTLE).await;
        let (started, watch) = (Instant::now(), cluster.lights.watch());
        sleep(self.quiet).await;
        let quiet = Instant::now();
        let (struck, mut stuck) = torment(&mut cluster, plan, seed, self.hold, progress).await;
        if let Some(error) = &stuck {
            progress.tell(&format!("STUCK: {error}"))?;
        }
        cluster.mesh.link_faults().clear();
        if stuck.is_none() && !self.is_restless {
            stuck = until_refreshed(&cluster, progress).await.err().map(|error| format!("{error:#}"));
        }
        sleep(SETTLE).await;
        let ended = Instant::now();
        let readings = watch.finish().await?;
        progress.tell("stopping the load")?;
        if signing.is_spent() {
            stuck.get_or_insert_with(|| NUMBERS_SPENT.to_owned());
        }
        let attempts = signing.stop().await?.and(signing_rsa.stop().await?);
        let writes = writing.stop().await.unwrap_or_else(|error| {
            stuck.get_or_insert_with(|| format!("{error:#}"));
            Vec::new()
        });
        let all_know = writers.finish(self.heal).await?;
        if !all_know {
            stuck.get_or_insert_with(|| {
                format!("a client did not learn the result of its write within {:?} without faults", self.heal)
            });
        }
        let mut level = None;
        if stuck.is_none() {
            match until_level(&cluster.fixture.cluster, self.heal).await {
                Ok(index) => level = Some(index),
                Err(error) => stuck = Some(format!("{error:#}")),
            }
        }
        progress.tell("reading every disk")?;
        let over_time = attempts.over_time(started, SLICE);
        let excused: Vec<(Instant, Instant)> =
            struck.iter().flat_map(|one| one.injection.excused.iter().copied()).collect();
        let returning = Vec::from_iter(struck.iter().filter_map(|one| one.injection.returning));
        let failures = attempts.unexcused(&excused, &returning).filter(|_| !self.is_restless);
        let failures =
            failures.map(|(at, reason)| Failure { at: seconds(at, started), reason: reason.to_owned() }).collect();
        let rounds = struck.iter().map(|one| one.round(&attempts, &writes, started)).collect();
        let shown = check_lights(&cluster.platform, &attempts, &writes, &struck, &readings, started);
        let mut checked = check(cluster, level).await?;
        // In a restless run, the faults change faster than any light could follow.
        checked.extend((shown.looked_at > 0 && !self.is_restless).then_some(shown));
        let kept = self.keep.then(|| directory.path().display().to_string());
        let report = Report {
            program: progress.0,
            has_goals,
            seed,
            again: Again::new(progress.0, seed),
            nodes,
            threshold,
            rate,
            load_average: [before, load_average()],
            quiet: attempts.between(started, quiet),
            quiet_gap: attempts.longest_gap(started, quiet).as_secs_f64(),
            quiet_writes: spread(&writes, started, quiet),
            rounds,
            signing: attempts.between(started, ended),
            writes: spread(&writes, started, ended),
            failures,
            stuck,
            checked,
            seconds: start.elapsed().as_secs_f64(),
            kept,
            over_time,
            namespaces: namespaces.map(|namespaces| namespaces.names()).unwrap_or_default(),
            ..Report::default()
        }
        .judged();
        if let Some(path) = &self.html {
            std::fs::write(path, report.html()).with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(report)
    }
}

/// Makes a disk under the shim for every node; none without a C compiler.
fn watched_disks(
    cluster: &LocalCluster,
    directory: &Path,
    progress: Progress,
) -> anyhow::Result<BTreeMap<NodeId, Disk>> {
    let shim = match Shim::build(directory) {
        Ok(shim) => shim,
        Err(error) => {
            progress.tell(&format!("disk faults are disabled: {error:#}"))?;
            return Ok(BTreeMap::new());
        }
    };
    let mut disks = BTreeMap::new();
    for node in founders(cluster) {
        let disk = Disk::new(&shim, &cluster.node_directory(node), "log", &directory.join(format!("journal-{node}")))?;
        disks.insert(node, disk);
    }
    Ok(disks)
}

/// Makes a machine for every node; none without a C compiler.
fn machines_of(
    cluster: &LocalCluster,
    directory: &Path,
    progress: Progress,
) -> anyhow::Result<BTreeMap<NodeId, Machine>> {
    match Machine::build_library(directory) {
        Ok(library) => Machine::for_each_node(cluster, &library),
        Err(error) => {
            progress.tell(&format!("stalled disks and jumping clocks are disabled: {error:#}"))?;
            Ok(BTreeMap::new())
        }
    }
}

/// All rounds; and what ended them early.
async fn torment(
    cluster: &mut Cluster,
    plan: impl Iterator<Item = (u64, Planned)>,
    seed: u64,
    hold: Duration,
    progress: Progress,
) -> (Vec<Struck>, Option<String>) {
    let mut struck = Vec::new();
    for (number, planned) in plan {
        cluster.dice = SeedTree::new(seed).rng("victims", number);
        if cluster.is_restless {
            cluster.hold = hold * cluster.dice.between(1, 4) as u32 / 4;
        }
        match round(cluster, number, planned, progress).await {
            Ok(one) => struck.push(one),
            Err(error) => return (struck, Some(format!("{}: {error:#}", planned.title()))),
        }
        if !cluster.is_restless {
            sleep(SETTLE).await;
        }
    }
    (struck, None)
}

async fn round(cluster: &mut Cluster, number: u64, planned: Planned, progress: Progress) -> anyhow::Result<Struck> {
    if planned.nemesis.needs_disks() {
        cluster.make_key(number).await?;
    }
    let renewals = Box::pin(Renewals::prepare(cluster)).await?;
    // Before the refresh, which would go first.
    let key = if cluster.generates { Some(cluster.begin_generation().await?) } else { None };
    let replaced = cluster.replaced.len();
    // The fault then meets a refresh. A restless run must not wait for the log here, and the log may still be
    // recovering from the round before.
    if !cluster.is_restless
        && let Err(error) = cluster.refresh_rsa_key().await
    {
        progress.tell(&format!("this round may not overlap a refresh: {error:#}"))?;
    }
    let (from, before) = (Instant::now(), cluster.mesh.link_faults().injected());
    if planned.untidy {
        cluster.everywhere(Faults::UNTIDY);
    }
    // Some faults block their task for a while.
    let renewing = renewals.map(|renewals| tokio::spawn(async move { renewals.submit().await }));
    let mut injection = planned.strike(cluster).await?;
    cluster.mesh.link_faults().clear();
    cluster.check_processes()?;
    let (until, datagrams) = (Instant::now(), cluster.mesh.link_faults().injected().since(&before));
    if let Some((renewing, cardholder)) = renewing.zip(cluster.cardholder.as_ref()) {
        injection.notes.push(renewing.await??);
        cardholder.try_cards(&cluster.fixture.cluster).await?;
    }
    // The pause doubles with each void attempt, so without this wait few faults would meet one.
    if let Some(key) = key {
        injection.notes.push(cluster.finish_generation(key, cluster.replaced.len() > replaced).await?);
    }
    let took = (until - from).as_secs_f64();
    progress.tell(&format!("{}: {} ({took:.1} s)", planned.title(), injection.notes.join("; ")))?;
    Ok(Struck { planned, injection, from, until, datagrams })
}

/// A physician of their own with a session.
async fn with_session(fixture: &Fixture, name: &str, signatures: u32) -> anyhow::Result<(Holder, OpenSession)> {
    let holder = fixture.physician(name).await?;
    let file = fixture.cluster.directory().join(format!("{name}-session.json"));
    let session = holder.log_in(&fixture.cluster, &file, KeyKind::Ed25519, signatures).await?;
    Ok((holder, session))
}

/// Has the RSA key refreshed once more. That needs right shares at t nodes and every node's confirmation, so it shows
/// that the refreshes which faults have met left the key whole.
async fn until_refreshed(cluster: &Cluster, progress: Progress) -> anyhow::Result<()> {
    let bulk = cluster.fixture.bulk(progress, REFRESH_DEADLINE);
    let mut epochs = bulk.epochs().await?;
    epochs.retain(|credential, _| *credential == cluster.fixture.doctor.credential);
    let wait = Wait::at_most(REFRESH_DEADLINE).every(SETTLE);
    while let Err(error) = cluster.refresh_rsa_key().await {
        wait.pause().await.with_context(|| format!("the refresh of the RSA key cannot be ordered: {error:#}"))?;
    }
    bulk.until_refreshed(&epochs, cluster.taken.all.len()).await?;
    let Epoch(epoch) =
        bulk.epochs().await?.remove(&cluster.fixture.doctor.credential).context("the RSA key is gone")?;
    progress.tell(&format!("the RSA key has new shares at all nodes, of epoch {epoch}"))
}

/// Compares the times in which documents or logins failed with the lights, and with the faults that were in force.
fn check_lights(
    platform: &Platform,
    attempts: &Attempts,
    writes: &[Written],
    struck: &[Struck],
    readings: &[Reading],
    started: Instant,
) -> Checked {
    let failed = attempts.unexcused(&[], &[]).map(|(sent, _)| sent);
    let mut outages = Outage::of_documents(failed.chain(platform.refusals_passed_over()).collect());
    let of_login = |one: &Written| Some(Outage { of: Requests::Logins, from: one.began, until: one.last_failure? });
    outages.extend(writes.iter().filter_map(of_login));
    let culprits: Vec<Culprit> = struck.iter().flat_map(|one| one.injection.culprits.iter().copied()).collect();
    lasting_failures_are_shown::check(&outages, &culprits, readings, started)
}

/// Kills everything, so that the disks are as a power cut leaves them, and reads them.
async fn check(cluster: Cluster, level: Option<u64>) -> anyhow::Result<Vec<Checked>> {
    let Cluster { fixture, mesh, oracle, lost, tried, told, taken, .. } = cluster;
    let mut cluster = fixture.cluster;
    let nodes: Vec<NodeId> = cluster.running().collect();
    nodes.into_iter().for_each(|node| cluster.kill_node(node));
    drop(mesh);
    let (genesis, said) = (cluster.genesis().clone(), oracle.lock().clone());
    let configs: Vec<PathBuf> =
        taken.all.iter().map(|node| cluster.node_directory(*node).join("config.toml")).collect();
    let anchors = vec![Certificate::parse(cluster.hpki.certificate_der())?];
    tokio::task::spawn_blocking(move || {
        let evidence = Evidence::read(&genesis, &configs, &lost, &tried, said, anchors, level)?;
        drop(cluster);
        Ok(check_all(&evidence).into_iter().chain((told.looked_at > 0).then_some(told)).collect())
    })
    .await?
}

impl Struck {
    fn round(&self, attempts: &Attempts, writes: &[Written], started: Instant) -> Round {
        let Self { planned, injection, from, until, datagrams } = self;
        let meanwhile = writes.iter().filter(|one| one.began < *until && one.ended > *from);
        Round {
            nemesis: planned.nemesis,
            second: planned.second,
            untidy: planned.untidy,
            title: planned.title(),
            away: planned.nemesis.away(),
            times: injection.times,
            second_times: injection.second_times,
            from: seconds(*from, started),
            until: seconds(*until, started),
            signing: attempts.between(*from, *until),
            unknown: attempts.unanswered(*from, *until),
            longest_gap: attempts.longest_gap(*from, *until).as_secs_f64(),
            longest_write: meanwhile.map(|one| one.ended - one.began).max().map(|time| time.as_secs_f64()),
            write_allowance: injection.write_allowance.as_secs_f64(),
            recovery: injection.recoveries.iter().max().map(Duration::as_secs_f64),
            healed: injection.healed.map(|time| time.as_secs_f64()),
            signed_in_the_dark: attempts.signed_within(&injection.dark),
            datagrams: *datagrams,
            notes: injection.notes.clone(),
        }
    }
}

fn seconds(at: Instant, started: Instant) -> f64 {
    at.saturating_duration_since(started).as_secs_f64()
}

fn spread(writes: &[Written], from: Instant, until: Instant) -> Spread {
    writes.iter().filter(|one| (from..until).contains(&one.began)).map(|one| one.ended - one.began).collect()
}
