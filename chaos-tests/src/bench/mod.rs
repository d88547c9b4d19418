//! `bench`: the benchmarks. Each is a scenario, which starts its clusters with [`Bench`] and adds rows to a [`Report`].

mod agent;
mod arithmetic;
mod audit;
mod audit_history;
mod beside_release;
mod copies;
mod crl_days;
mod crls;
mod custody;
mod gateway;
mod generation;
mod measuring;
mod nation;
mod ocsp;
mod options;
mod recovery;
mod signing;

use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;
use warifu_node::disk::config::NodeConfig;
use warifu_testkit::proxy::{Faults, Mesh};
use warifu_trial::cluster::LocalCluster;

pub(crate) use options::Options;
use options::{Scenario, Sizes};

use crate::command::Progress;
use crate::fixture::Fixture;
use crate::report::Report;
use crate::torment::{lay, set_faults};

const PROGRESS: Progress = Progress("bench");

pub(crate) async fn run(options: &Options) -> anyhow::Result<Report> {
    use Scenario::{Generation, GenerationBesideRelease, GenerationOnSlowLinks, GenerationUnderLoad};
    let (sizes, command) = options.sizes()?;
    // The recorded figures of generation are from behind proxies, which its slow links need too.
    let generates = matches!(options.scenario, Generation | GenerationUnderLoad | GenerationOnSlowLinks);
    let bench = &Bench {
        sizes,
        round_trip: options.round_trip.or_else(|| generates.then_some(0)),
        program: options.cluster.program()?,
        directory: options.cluster.common.working_directory(PROGRESS)?,
    };
    let work = async |report: &mut Report| {
        report.section("the run");
        report.remark(command);
        report.note("processors", warifu_measure::processors() as f64, "");
        match options.scenario {
            Scenario::Arithmetic => arithmetic::run(bench, report).await,
            Scenario::Signing => signing::run(bench, report).await,
            Scenario::FullLoad => signing::full_load(bench, report).await,
            Scenario::Agent => agent::run(bench, report).await,
            Scenario::Gateway => gateway::run(bench, report).await,
            Scenario::Nation => nation::run(bench, report).await,
            Scenario::Capacity => nation::capacity(bench, report).await,
            Scenario::Outage => nation::outage(bench, report).await,
            Scenario::WorkList => nation::work_list::run(bench, report).await,
            Scenario::Commands => nation::commands::run(bench, report).await,
            Scenario::Custody => custody::run(bench, report).await,
            Generation => generation::run(bench, report).await,
            GenerationUnderLoad => generation::under_load(bench, report).await,
            GenerationOnSlowLinks => generation::on_slow_links(bench, report).await,
            Scenario::SigningBesideRelease => beside_release::signing(bench, options.release()?, report).await,
            GenerationBesideRelease => beside_release::generation(bench, options.release()?, report).await,
            Scenario::Crls => crls::run(bench, report).await,
            Scenario::CrlDays => crl_days::run(bench, report).await,
            Scenario::Ocsp => ocsp::run(bench, report).await,
            Scenario::Recovery => recovery::run(bench, report).await,
            Scenario::Audit => audit::run(bench, report).await,
        }
    };
    Ok(Report::of(PROGRESS, work).await)
}

/// What every scenario starts from.
struct Bench {
    sizes: Sizes,
    /// The milliseconds that proxies add between the daemons. Without them there are no proxies.
    round_trip: Option<u32>,
    program: PathBuf,
    directory: TempDir,
}

impl Bench {
    const fn nodes(&self) -> u8 {
        self.sizes.nodes as u8
    }

    const fn threshold(&self) -> u8 {
        self.nodes() / 2 + 1
    }

    fn period(&self) -> Duration {
        Duration::from_secs(self.sizes.seconds.into())
    }

    /// Starts a cluster in a directory of this name.
    async fn start(&self, name: &str) -> anyhow::Result<Fixture> {
        self.start_with(name, |_| ()).await
    }

    /// As [`Self::start`], with a change to the nodes' configurations first.
    async fn start_with(&self, name: &str, configure: impl Fn(&mut NodeConfig)) -> anyhow::Result<Fixture> {
        let cluster = self.found(name, &self.program).await?;
        cluster.configure_nodes(configure)?;
        open(cluster, self.round_trip).await
    }

    async fn found(&self, name: &str, program: &Path) -> anyhow::Result<LocalCluster> {
        PROGRESS.tell("founding a cluster")?;
        Fixture::found(&self.directory.path().join(name), program, self.nodes()).await
    }
}

/// Starts a founded cluster, behind proxies if they are to add a round trip.
async fn open(mut cluster: LocalCluster, round_trip: Option<u32>) -> anyhow::Result<Fixture> {
    let mut mesh = None;
    if let Some(millis) = round_trip {
        // A constant delay draws no random numbers, so any seed will do.
        add_round_trip(mesh.insert(lay(&mut cluster, 1, None, 0).await?), millis);
    }
    let mut fixture = Fixture::open(cluster).await?;
    fixture.mesh = mesh;
    Ok(fixture)
}

fn add_round_trip(mesh: &Mesh, millis: u32) {
    let delayed = Faults { delay: Duration::from_millis(millis.into()) / 2, ..Faults::CLEAR };
    set_faults(mesh, &mesh.parties(), &mesh.parties(), delayed);
}
