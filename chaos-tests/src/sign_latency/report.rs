//! The report of `sign-latency`.

use std::fmt;

use serde::Serialize;
use warifu_measure::{LoadAverage, Memory, Spread, write_load_averages};

use super::agent::ByAgent;
use super::bare::Bare;
use super::end_to_end::{Sequential, Throughput};
use super::goals::Goal;
use super::logins::Logins;
use super::nodes_down::NodesDown;
use super::round_trip::RoundTrip;
use super::rsa::Rsa;
use super::steady::Steady;
use crate::command::Outcome;

/// The result of either kind of run.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub enum Measured {
    Loopback(Report),
    RoundTrip(RoundTrip),
}

impl Outcome for Measured {
    fn passes(&self) -> bool {
        match self {
            Self::Loopback(report) => report.passes(),
            Self::RoundTrip(report) => report.passes(),
        }
    }
}

impl fmt::Display for Measured {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Loopback(report) => report.fmt(f),
            Self::RoundTrip(report) => report.fmt(f),
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub struct Report {
    pub nodes: u8,
    pub threshold: u8,
    pub processors: usize,
    /// Load of the machine before and after.
    pub load_average: [Option<LoadAverage>; 2],
    pub bare: Bare,
    /// One durable write to the disk of the cluster: each of the t sites waits for at least one before its share leaves
    /// it.
    pub durable_write: Spread,
    pub single: Sequential,
    /// The same through the agent of a clinic's machine.
    pub by_agent: ByAgent,
    /// Whole path over arithmetic, at the median.
    pub ratio_p50: f64,
    /// The same at the 99th of 100.
    pub ratio_p99: f64,
    /// Whole path over arithmetic and one durable write, at the median, measured in turn.
    pub idle_ratio: f64,
    /// Callers that do not wait for each other.
    pub throughput: Vec<Throughput>,
    /// Signatures a second that the arithmetic would allow on all processors, with nothing else to do.
    pub floor: f64,
    /// The best throughput over that, measured in turn.
    pub of_floor: f64,
    /// Documents that come at their own pace.
    pub steady: Steady,
    /// The same in calls of 32.
    pub steady_batches: Steady,
    pub logins: Logins,
    /// As many sites gone as may be.
    pub away: NodesDown,
    /// With RSA-2048 keys.
    pub rsa: Rsa,
    pub rsa_3072: Rsa,
    /// Memory of the cluster's processes at the end.
    pub daemons: Daemons,
    pub goals: Vec<Goal>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub struct Daemons {
    /// One for each process, the largest first.
    pub memory: Vec<Memory>,
}

impl Outcome for Report {
    /// A document that is not signed ends the run with an error.
    fn passes(&self) -> bool {
        self.by_agent.is_quick()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bare, single, .. } = self;
        writeln!(
            f,
            "sign-latency: {} of {} nodes and a coordinator, one machine with {} processors",
            self.threshold, self.nodes, self.processors
        )?;
        write_load_averages(f, &self.load_average)?;
        writeln!(f, "  bare arithmetic, {} bytes signed, one core", bare.message_bytes)?;
        line(f, "one signer's share", bare.share)?;
        line(f, "aggregation", bare.aggregate)?;
        line(f, "strict verification", bare.verify)?;
        line(f, &format!("{} shares and both", bare.signers), bare.total)?;
        writeln!(f, "  the disk")?;
        line(f, "one durable write", self.durable_write)?;
        writeln!(
            f,
            "  end to end, HTTPS request to signed XML, sequential single documents of {} bytes",
            single.document_bytes[0]
        )?;
        line(f, "call", single.call)?;
        line(f, "terminal's own work", single.terminal)?;
        writeln!(f, "    {} of {} needed a second signer set", single.retried, single.call.count)?;
        writeln!(f, "  ratio, end to end to arithmetic: p50 {:.1}, p99 {:.1}", self.ratio_p50, self.ratio_p99)?;
        write!(f, "{}", self.by_agent)?;
        writeln!(f, "  throughput, each client sending its next request after the previous response")?;
        for one in &self.throughput {
            writeln!(f, "    {one}")?;
            line(f, "call", one.call)?;
            writeln!(f, "    {} needed a second signer set", one.retried)?;
            writeln!(f, "    {}", one.cost)?;
        }
        writeln!(
            f,
            "    the arithmetic allows {:.0} a second; measured in alternation with it, the best of these reach {:.0} %",
            self.floor,
            100.0 * self.of_floor
        )?;
        writeln!(f, "  documents on a schedule, at 80 % of the throughput for that request size")?;
        writeln!(f, "    {}", self.steady)?;
        writeln!(f, "    {}", self.steady_batches)?;
        writeln!(f, "  logins")?;
        writeln!(f, "    {}", self.logins)?;
        writeln!(f, "  two nodes killed")?;
        writeln!(f, "    {}", self.away)?;
        write!(f, "{}{}", self.rsa, self.rsa_3072)?;
        let megabytes: Vec<String> =
            self.daemons.memory.iter().map(|memory| format!("{:.0}", memory.rss_bytes as f64 / 1e6)).collect();
        write!(f, "  memory of the {} daemons at the end, MB: {}", megabytes.len(), megabytes.join(" "))?;
        write!(f, "\n  goals, for Ed25519 unless stated")?;
        self.goals.iter().try_for_each(|goal| write!(f, "\n    {goal}"))
    }
}

pub(super) fn line(f: &mut fmt::Formatter<'_>, what: &str, spread: Spread) -> fmt::Result {
    writeln!(f, "    {what:<22} {spread}  ({})", spread.count)
}
