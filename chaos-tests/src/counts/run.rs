//! The operations, and their counting.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use warifu_protocol::NodeId;
use warifu_testkit::proxy::{Faults, Mesh, Party};
use warifu_trial::cluster::{LocalCluster, OpenSession};

use super::figures::{self, Figures, Report, Roles};
use super::options::{Operation, Options};
use super::probe::{self, Command};
use super::stepped::{COORDINATOR, PATIENCE, Stepped};
use super::{callgrind, candidates};
use crate::command::Progress;
use crate::fixture::{Fixture, NODES, THRESHOLD};
use crate::load::request::sign;
use crate::physician::Physician;
use crate::torment::lay;

const PROGRESS: Progress = Progress("counts");
/// Time for an election, and for the work that follows a start.
const START_UP: Duration = Duration::from_secs(15);
/// Time for the coordinator to give up the nodes that it cannot reach.
const GIVING_UP: Duration = Duration::from_secs(4);

/// Requests at a fixed rate. The counted ones take whole seconds, the period of most background work.
#[derive(Clone, Copy)]
struct Series {
    operation: Operation,
    /// Requests that fill connections, caches and pools first.
    warm_up: u32,
    counted: u32,
    /// Operations in a request.
    each: u32,
    every_millis: u64,
}

/// In the first minute, the nodes still index and checkpoint the audit entries of the set-up.
const IDLE: Series = Series { operation: Operation::Idle, warm_up: 1, counted: 1, each: 1, every_millis: 60_000 };
const LOGINS: Series = Series { operation: Operation::Login, warm_up: 8, counted: 40, each: 1, every_millis: 25 };
const DOCUMENTS: [Series; 3] = [
    Series { operation: Operation::Ed25519, warm_up: 60, counted: 120, each: 1, every_millis: 25 },
    Series { operation: Operation::Ed25519Batch, warm_up: 6, counted: 8, each: 32, every_millis: 250 },
    Series { operation: Operation::Rsa, warm_up: 6, counted: 40, each: 1, every_millis: 25 },
];

pub(crate) async fn run(options: &Options) -> anyhow::Result<Report> {
    ensure!(
        options.cluster.program.is_none() || !options.wants(Operation::Candidates),
        "`candidates` counts this program's own code; leave it or --program out"
    );
    let mut stored = figures::load(&options.figures, options.update)?;
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    // LD_PRELOAD splits at the first two, and valgrind expands the third.
    ensure!(
        !directory.path().to_string_lossy().contains([' ', ':', '%']),
        "the path {} has a space, colon or percent sign; pass another --dir",
        directory.path().display()
    );
    callgrind::check_installed()?;
    if let Some(profiles) = &options.profiles {
        std::fs::create_dir_all(profiles).with_context(|| format!("cannot create {}", profiles.display()))?;
    }
    let mut measured = if options.wants_daemons() {
        Box::pin(count_daemons(options, directory.path())).await?
    } else {
        Figures::new()
    };
    if options.wants(Operation::Candidates) {
        PROGRESS.tell("candidates")?;
        let counts = candidates::count(directory.path(), options.profiles.as_deref()).await?;
        measured.insert(Operation::Candidates.to_string(), Roles::from([("node".to_owned(), counts)]));
    }
    let mut report = Report::new(stored.clone(), &measured, options.left_out());
    if options.update {
        stored.extend(measured);
        figures::store(&options.figures, &stored)?;
        report.updated = true;
    }
    Ok(report)
}

async fn count_daemons(options: &Options, directory: &Path) -> anyhow::Result<Figures> {
    let library = probe::compile(directory)?;
    PROGRESS.tell("founding a cluster")?;
    let mut cluster = Fixture::found(&directory.join("cluster"), &options.cluster.program()?, NODES).await?;
    // Valgrind runs one thread at a time, so a starved one stops its daemon.
    cluster.share_the_machine()?;
    // Clear links draw no random numbers, so any seed will do.
    let mesh = lay(&mut cluster, 1, None, 0).await?;
    let mut fixture = Fixture::open(cluster).await?;
    let physicians = Physician::enrol(&fixture.cluster, LOGINS.warm_up + LOGINS.counted, None).await?;
    let mut documents = Vec::new();
    for series in DOCUMENTS {
        if series.operation == Operation::Rsa {
            fixture.take_rsa_doctor().await?;
        }
        documents.push((series, fixture.log_in().await?));
    }
    documents.retain(|(series, _)| options.wants(series.operation));
    let client = fixture.cluster.client(LocalCluster::CLIENT_CLINIC, PATIENCE)?;

    PROGRESS.tell("starting it again under callgrind")?;
    let mut stepped = Stepped::restart(fixture.cluster, &library).await?;
    stepped.run_until(stepped.now() + START_UP).await?;
    let leader = find_leader(&mut stepped).await?;
    stepped.tell(Command::Instrument).await?;
    let followers = Vec::from_iter(stepped.cluster.running().filter(|node| *node != leader).map(Party::Node));
    let mut counter = Counter { stepped, mesh, profiles: options.profiles.as_deref(), figures: Figures::new() };

    let roles: [Role<'_>; 3] =
        [("coordinator", &[COORDINATOR]), ("leader", &[Party::Node(leader)]), ("follower", &followers)];
    if options.wants(Operation::Idle) {
        counter.count(IDLE, &roles, async |_| Ok(())).await?;
    }
    if options.wants(Operation::Login) {
        let openings = Vec::from_iter(physicians.iter().map(|physician| physician.opening(&counter.stepped.cluster)));
        let log_in = async |number: u32| {
            client.open_session(&openings[number as usize]).await?;
            anyhow::Ok(())
        };
        counter.count(LOGINS, &roles, log_in).await?;
    }
    ensure!(find_leader(&mut counter.stepped).await? == leader, "the leader has changed: the machine is too busy");

    // A coordinator that has a choice draws its signers, and with them the sizes of frames and pools.
    let (signers, others) = followers.split_at(THRESHOLD.into());
    for node in others.iter().chain(&[Party::Node(leader)]) {
        counter.mesh.link_faults().set_both(COORDINATOR, *node, Faults::CUT);
    }
    counter.stepped.run_until(counter.stepped.now() + GIVING_UP).await?;
    for (series, mut session) in documents {
        session.client = client.clone();
        counter.count_documents(series, signers, session).await?;
    }
    Ok(counter.figures)
}

/// Returns the leader, if every node is confirmed and follows it.
async fn find_leader(stepped: &mut Stepped) -> anyhow::Result<NodeId> {
    let client = stepped.cluster.client(LocalCluster::CLIENT_OPERATIONS, PATIENCE)?;
    let status = stepped.complete(client.status()).await??;
    let mut leaders =
        Vec::from_iter(status.nodes.iter().map(|report| report.status.as_ref().filter(|node| node.confirmed)?.leader));
    leaders.dedup();
    let [Some(leader)] = leaders[..] else { anyhow::bail!("the cluster is not ready under callgrind: {status:?}") };
    Ok(leader)
}

/// A name for the mean of some daemons.
type Role<'a> = (&'a str, &'a [Party]);

struct Counter<'a> {
    stepped: Stepped,
    mesh: Mesh,
    profiles: Option<&'a Path>,
    figures: Figures,
}

impl Counter<'_> {
    async fn count_documents(
        &mut self,
        series: Series,
        signers: &[Party],
        mut session: OpenSession,
    ) -> anyhow::Result<()> {
        let first =
            session.file.take_seqs((series.warm_up + series.counted) * series.each, warifu_client::clock::now())?;
        let request = async |number: u32| {
            let sets = sign(&session, first + number * series.each, series.each).await;
            // Nonces age in real time, so the first requests may meet expired ones.
            ensure!(number < series.warm_up || sets? == 1, "a document was tried twice: the machine is too busy");
            anyhow::Ok(())
        };
        self.count(series, &[("coordinator", &[COORDINATOR]), ("signer", signers)], request).await
    }

    async fn count(
        &mut self,
        series: Series,
        roles: &[Role<'_>],
        request: impl AsyncFn(u32) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let Series { operation, warm_up, counted, each, every_millis } = series;
        PROGRESS.tell(&operation.to_string())?;
        let mut before = BTreeMap::new();
        for number in 0..warm_up + counted {
            if number == warm_up {
                self.stepped.tell(Command::Dump).await?;
                before = self.flushes_and_bytes()?;
            }
            let next = self.stepped.now() + Duration::from_millis(every_millis);
            self.stepped.complete(request(number)).await??;
            self.stepped.run_until(next).await?;
        }
        self.stepped.tell(Command::Dump).await?;
        let after = self.flushes_and_bytes()?;
        let dump = 2 * (self.figures.len() as u32 + 1);
        let operations = counted * each;
        let mut measured = Roles::new();
        for &(role, parties) in roles {
            let mut instructions = 0;
            for (party, number) in parties.iter().zip(1_u8..) {
                let profile = self.stepped.probes[party].profile(dump);
                instructions +=
                    callgrind::read(&profile, self.profiles, &format!("{operation}.{role}-{number}.x{operations}"))?;
            }
            let [flushes, bytes] = [0_usize, 1]
                .map(|unit| parties.iter().map(|party| after[party][unit] - before[party][unit]).sum::<u64>());
            ensure!(bytes > 0, "the traffic of the {role} went past the proxies");
            let mean = |total: u64| (total as f64 / f64::from(operations) / parties.len() as f64).round();
            let counts = [
                ("instructions", mean(instructions)),
                ("flushes", mean(10_000 * flushes) / 1e4),
                ("bytes", mean(bytes)),
            ];
            PROGRESS.tell(&format!("  {role}: {counts:?}"))?;
            measured.insert(role.to_owned(), counts.map(|(unit, count)| (unit.to_owned(), count)).into());
        }
        self.figures.insert(operation.to_string(), measured);
        Ok(())
    }

    fn flushes_and_bytes(&self) -> anyhow::Result<BTreeMap<Party, [u64; 2]>> {
        let links = self.mesh.link_faults();
        self.stepped
            .probes
            .iter()
            .map(|(party, probe)| Ok((*party, [probe.flushes()?, links.bytes_from(*party)])))
            .collect()
    }
}
