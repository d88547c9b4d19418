//! `sign-latency --round-trip`: latency and throughput when the daemons are far apart.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use serde::Serialize;
use warifu_measure::{LoadAverage, load_average, processors, write_load_averages};
use warifu_protocol::NodeId;
use warifu_testkit::proxy::Faults;

use super::end_to_end::{SESSIONS, Sequential, Throughput, sequential, throughput};
use super::options::Options;
use super::report::line;
use super::run::{PROGRESS, THROUGHPUT};
use crate::command::Outcome;
use crate::fixture::{Fixture, NODES, THRESHOLD};
use crate::site::metric;
use crate::torment::lay;

/// The figures of a run with delayed links.
#[derive(Debug, Clone, Serialize)]
pub struct RoundTrip {
    /// The delay that was added between any two daemons, there and back.
    pub round_trip_ms: u32,
    /// The round trip from node 1 to node 2 at the end, by node 1's metrics.
    pub reported_ms: Option<f64>,
    pub processors: usize,
    /// Load of the machine before and after.
    pub load_average: [Option<LoadAverage>; 2],
    pub rsa: Suite,
    pub ed25519: Suite,
}

/// The figures of one suite.
#[derive(Debug, Clone, Serialize)]
pub struct Suite {
    pub single: Sequential,
    pub throughput: Vec<Throughput>,
}

pub(super) async fn run(options: &Options, round_trip_ms: u32) -> anyhow::Result<RoundTrip> {
    let (before, program) = (load_average(), options.cluster.program()?);
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    PROGRESS.tell(&format!("founding a cluster with round trips of {round_trip_ms} ms"))?;
    let mut cluster = Fixture::found(&directory.path().join("cluster"), &program, 1).await?;
    // A constant delay draws no random numbers, so any seed will do.
    let mesh = lay(&mut cluster, 1, None, 0).await?;
    let delayed = Faults { delay: Duration::from_millis(round_trip_ms.into()) / 2, ..Faults::CLEAR };
    for from in mesh.parties() {
        mesh.parties().into_iter().for_each(|to| mesh.link_faults().set(from, to, delayed));
    }
    let mut fixture = Fixture::open(cluster).await?;
    let ed25519 = measure(&mut fixture, "Ed25519", options).await?;
    fixture.take_rsa_doctor().await?;
    let rsa = measure(&mut fixture, "RSA", options).await?;
    let first = NodeId::new(1).context("a node id")?;
    let reported = metric(&fixture.cluster, first, "warifu_node_link_round_trip_seconds{peer=\"2\"}").await;
    fixture.cluster.check_processes()?;
    let load_average = [before, load_average()];
    tokio::task::spawn_blocking(move || fixture.cluster.stop()).await?;
    let reported_ms = reported.map(|seconds| 1e3 * seconds);
    Ok(RoundTrip { round_trip_ms, reported_ms, processors: processors(), load_average, rsa, ed25519 })
}

async fn measure(fixture: &mut Fixture, name: &str, options: &Options) -> anyhow::Result<Suite> {
    PROGRESS.tell(&format!("{name}: {} documents, one after the other", options.documents))?;
    let single = sequential(&mut fixture.log_in().await?, options.documents).await?;
    let mut measured = Vec::new();
    for (clients, batch) in [THROUGHPUT[0], THROUGHPUT[2]] {
        PROGRESS.tell(&format!("{name}: {clients} clients with {batch} documents a request"))?;
        let sessions = fixture.log_in_often(SESSIONS).await?;
        measured.push(throughput(fixture, sessions, (clients, batch), Duration::from_secs(options.seconds)).await?);
    }
    Ok(Suite { single, throughput: measured })
}

impl RoundTrip {
    fn suites(&self) -> impl Iterator<Item = (&str, &Suite)> {
        [("RSA-2048", &self.rsa), ("Ed25519", &self.ed25519)].into_iter()
    }
}

impl Outcome for RoundTrip {
    /// A document that takes less than the round trip has gone past the proxies.
    fn passes(&self) -> bool {
        self.suites().all(|(_, suite)| suite.single.call.p50_us >= 1e3 * f64::from(self.round_trip_ms))
    }
}

impl fmt::Display for RoundTrip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "sign-latency: {THRESHOLD} of {NODES} nodes and a coordinator, one machine with {} processors",
            self.processors
        )?;
        write_load_averages(f, &self.load_average)?;
        for (name, Suite { single, throughput }) in self.suites() {
            writeln!(f, "  {name}, end to end")?;
            line(f, "one document", single.call)?;
            writeln!(f, "    {} of {} needed a second signer set", single.retried, single.call.count)?;
            throughput.iter().try_for_each(|one| writeln!(f, "    {one}"))?;
        }
        write!(f, "  round trip between the daemons: {} ms added", self.round_trip_ms)?;
        self.reported_ms.iter().try_for_each(|millis| write!(f, "; node 1 reports {millis:.1} ms"))?;
        if !self.passes() {
            write!(f, "\nFAILED: documents were signed in less than the round trip")?;
        }
        Ok(())
    }
}
