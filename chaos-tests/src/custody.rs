//! `custody`: the cost of bulk key operations. Keys are generated, repaired and refreshed on a real cluster under
//! signing load, and signing during each step is compared with signing in the quiet periods.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Parser;
use tokio::time::Instant;
use warifu_protocol::NodeId;
use warifu_protocol::limits::CEREMONY_CREDENTIALS_MAX;

use crate::command::{ClusterOptions, Progress};
use crate::fixture::NODES;
use crate::rsa_refresh;
use crate::scenario::{Rates, Report, Scenario};
use crate::site::{self, FOLLOW_DEADLINE};

/// Measure bulk key operations while a cluster signs: enrolment, import, repair of a node that lost its disk, and
/// refresh.
///
/// The cluster has five nodes with threshold three and one coordinator, as processes on the loopback interface. The
/// exit code is 1 if a document was not signed.
#[derive(Debug, Clone, Parser)]
#[command(name = "custody", version)]
#[command(
    after_help = "Examples:\n  chaos custody --dir /var/tmp\n  chaos custody --enrol 256 --credentials 512 --rate 25 --json\n  chaos custody --dir /var/tmp --plot custody.html\n  chaos custody --refresh-rsa 100,1000 --rate 10"
)]
pub struct Options {
    /// Number of credentials to generate keys for while documents are signed.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(0..=100_000))]
    pub enrol: u32,
    /// Number of credentials to repair and refresh, or 0 to skip both. Keys beyond --enrol are generated beforehand,
    /// while nothing is signed.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(0..=100_000))]
    pub credentials: u32,
    /// Number of credentials in one key-generation ceremony. Larger ceremonies are slightly faster overall but delay
    /// signing for longer. Repair and refresh use the nodes' configured batch size.
    #[arg(long, default_value_t = 128, value_parser = clap::value_parser!(u32).range(1..=CEREMONY_CREDENTIALS_MAX as i64))]
    pub batch: u32,
    /// Number of existing RSA keys to import while documents are signed, with one command approved by two officers.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(0..=10_000))]
    pub rsa_keys: u32,
    /// Measure only the refresh of RSA keys, once for each of these key counts. Documents are then signed with an RSA
    /// key.
    #[arg(long, value_name = "COUNTS", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..=10_000))]
    #[arg(conflicts_with_all = ["enrol", "credentials", "batch", "rsa_keys"])]
    pub refresh_rsa: Vec<u32>,
    /// Documents per second, sent on schedule without waiting for earlier ones.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=500))]
    pub rate: u32,
    /// Seconds of signing without bulk work, before each operation and after the last.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=120))]
    pub quiet: u64,
    /// Write a plot of signing over time to this HTML file.
    #[arg(long)]
    pub plot: Option<std::path::PathBuf>,
    /// Program, directory and output.
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

const PROGRESS: Progress = Progress("custody");

/// Sets up a cluster, measures, and takes it down.
pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let quiet = Duration::from_secs(options.quiet);
    if !options.refresh_rsa.is_empty() {
        return refresh_rsa(options, quiet).await;
    }
    let rates = Rates { ed25519: options.rate, rsa: 0 };
    Scenario::run(PROGRESS, &options.cluster, rates, options.plot.as_deref(), async |scenario| {
        let site = NodeId::new(NODES).expect("a node id");
        let ahead = options.credentials.saturating_sub(options.enrol);
        enrol(scenario, options, 0, ahead).await?;
        scenario.quiet(quiet).await?;
        enrol(scenario, options, ahead, options.enrol).await?;
        scenario.import_rsa_keys(0, options.rsa_keys).await?;
        scenario.quiet(quiet).await?;
        if options.credentials == 0 {
            return Ok(());
        }
        let epochs = scenario.bulk(options.batch).epochs().await?;
        let replace = async |scenario: &mut Scenario| {
            site::lose_disk(&mut scenario.fixture.cluster, site)?;
            site::replace_store(&mut scenario.fixture.cluster, &scenario.commands, site).await?;
            scenario.fixture.cluster.wait_ready(FOLLOW_DEADLINE).await?;
            Ok("confirmed on an empty store".to_owned())
        };
        scenario.step(&format!("node {site} loses its disk and is replaced"), replace).await?;
        scenario.step("repair of one node", async |scenario: &mut Scenario| scenario.repaired(site).await).await?;
        // What the lost disk had is refreshed without an order, as soon as it is repaired.
        scenario
            .step("refresh", async |scenario: &mut Scenario| scenario.refreshed(&epochs, NODES.into()).await)
            .await?;
        scenario.quiet(quiet).await
    })
    .await
}

async fn refresh_rsa(options: &Options, quiet: Duration) -> anyhow::Result<Report> {
    let counts = Vec::from_iter(BTreeSet::from_iter(options.refresh_rsa.iter().copied()));
    let rates = Rates { ed25519: 0, rsa: options.rate };
    let measure = async |scenario: &mut Scenario| rsa_refresh::measure(scenario, &counts, quiet).await;
    let report = Scenario::run(PROGRESS, &options.cluster, rates, options.plot.as_deref(), measure).await?;
    Ok(Report { goals: rsa_refresh::goals(&report.steps, &counts), ..report })
}

async fn enrol(scenario: &mut Scenario, options: &Options, first: u32, count: u32) -> anyhow::Result<()> {
    let make = async |scenario: &mut Scenario| {
        let start = Instant::now();
        scenario.bulk(options.batch).enrol(first, count).await?;
        Ok(format!("{count} keys: {:.1} a second", f64::from(count) / start.elapsed().as_secs_f64()))
    };
    if count > 0 { scenario.step("key generation", make).await } else { Ok(()) }
}
