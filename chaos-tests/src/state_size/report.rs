//! The report of `state-size`.

use std::fmt;

use serde::{Deserialize, Serialize};
use warifu_measure::{LoadAverage, Memory, Spread, write_load_averages};
use warifu_protocol::Sha256;

use super::daemons::Daemons;
use crate::command::Outcome;

/// The bound: 512 MB of resident memory for the registry and the shares of one node, with any number of credentials.
pub const MEMORY_MAX_BYTES: u64 = 512_000_000;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HolderReport {
    /// Memory with empty stores.
    pub empty: Option<Memory>,
    /// Memory after loading, opening or installing.
    pub settled: Memory,
    /// Memory at the end, after reading and writing a snapshot.
    pub end: Memory,
    /// Time of loading, opening or installing.
    pub seconds: f64,
    /// The part of it in which the stores worked and did not wait for input.
    pub busy_seconds: f64,
    pub snapshot_seconds: Option<f64>,
    pub entries: u64,
    pub root: Sha256,
    /// Bytes of one certificate of the log.
    pub certificate_bytes: u64,
    pub reads: Option<Reads>,
    /// What a signature needs of the stores.
    pub service: Option<Service>,
    pub sizes: StoreSizes,
}

/// Latencies of reads by random ids, each from a view of its own.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Reads {
    /// A credential's record, decoded.
    pub credential: Spread,
    /// A share, unsealed and decoded.
    pub share: Spread,
}

/// Latencies of what a signature needs of a site's stores: a record, a share, and an audit entry on the disk.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Service {
    /// While nothing else is done.
    pub alone: Spread,
    pub beside_snapshot: Spread,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct StoreSizes {
    /// Registry.
    pub state_bytes: u64,
    /// Shares and audit log.
    pub local_bytes: u64,
    pub snapshot_bytes: u64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Report {
    pub credentials: u64,
    /// The last ones, whose log was applied.
    pub applied: u64,
    /// Those with a card.
    pub bound: u64,
    /// Configured caches in bytes: registry, and shares with audit log.
    pub caches_bytes: [u64; 2],
    /// Bytes of one certificate of the load.
    pub certificate_bytes: u64,
    pub load: HolderReport,
    pub reopen: HolderReport,
    pub install: HolderReport,
    pub daemons: Daemons,
    /// Load of the machine before and after.
    pub load_average: [Option<LoadAverage>; 2],
    /// What was not made as a cluster makes it.
    pub simplified: Vec<String>,
    /// The same with another number of credentials.
    pub compared: Option<Box<Self>>,
}

impl Report {
    /// What may grow with the credentials.
    fn costs(&self) -> [(&'static str, f64); 14] {
        let Self { load, daemons, .. } = self;
        let p99 = |of: fn(Service) -> Spread| load.service.map_or(f64::NAN, |service| of(service).p99_us / 1e3);
        [
            ("credentials", self.credentials as f64),
            ("applying one more, ms", 1e3 * load.busy_seconds / self.applied as f64),
            ("checking and opening the stores, s", self.reopen.seconds),
            ("peak memory, MB", self.peak_bytes() as f64 / 1e6),
            ("snapshot, MB", load.sizes.snapshot_bytes as f64 / 1e6),
            ("writing it, s", load.snapshot_seconds.unwrap_or(f64::NAN)),
            ("installing it, s", self.install.seconds),
            ("reads for a signature, p99 in ms", p99(|service| service.alone)),
            ("the same during a snapshot", p99(|service| service.beside_snapshot)),
            ("a daemon, start to ready, s", daemons.ready_seconds),
            ("the same by a snapshot, s", daemons.catching_up_seconds),
            ("its peak memory, MB", daemons.peak_bytes as f64 / 1e6),
            ("a document, p99 in ms", daemons.alone.call.p99_us / 1e3),
            ("the same during three snapshots", daemons.beside_snapshot.call.p99_us / 1e3),
        ]
    }

    /// The most that any of the processes ever had resident.
    pub fn peak_bytes(&self) -> u64 {
        [&self.load, &self.reopen, &self.install].iter().map(|holder| holder.end.peak_bytes).max().unwrap_or_default()
    }
}

impl Outcome for Report {
    /// Memory stayed within the bound, all three processes had the same registry, and every document was signed.
    fn passes(&self) -> bool {
        self.peak_bytes() <= MEMORY_MAX_BYTES
            && self.load.root == self.reopen.root
            && self.load.root == self.install.root
            && self.daemons.alone.failed + self.daemons.beside_snapshot.failed == 0
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let load = &self.load;
        writeln!(
            f,
            "state-size: registry and shares of one node, {} credentials, {} with a card",
            self.credentials, self.bound
        )?;
        write_load_averages(f, &self.load_average)?;
        writeln!(
            f,
            "  caches configured    registry {}, shares and audit log {}",
            mb(self.caches_bytes[0]),
            mb(self.caches_bytes[1])
        )?;
        writeln!(
            f,
            "  files                registry {}, shares and audit log {}, snapshot {}",
            mb(load.sizes.state_bytes),
            mb(load.sizes.local_bytes),
            mb(load.sizes.snapshot_bytes)
        )?;
        writeln!(
            f,
            "  load                 {} entries in {:.1} s: {:.0} credentials/s ({:.0}/s of the stores' own time)",
            load.entries,
            load.seconds,
            self.applied as f64 / load.seconds,
            self.applied as f64 / load.busy_seconds
        )?;
        if let Some(seconds) = load.snapshot_seconds {
            writeln!(
                f,
                "  snapshot             written in {seconds:.1} s, installed in {:.1} s",
                self.install.seconds
            )?;
        }
        for (what, holder) in [("after loading", load), ("after a restart", &self.reopen)] {
            if let Some(reads) = &holder.reads {
                let Reads { credential, share } = reads;
                writeln!(
                    f,
                    "  reads {what:<15} credential p50 {:.1} us, p99 {:.1} us; share p50 {:.1} us, p99 {:.1} us ({} each)",
                    credential.p50_us, credential.p99_us, share.p50_us, share.p99_us, credential.count
                )?;
            }
        }
        if let Some(Service { alone, beside_snapshot }) = &load.service {
            writeln!(
                f,
                "  reads for signing     p50 {:.0} us, p99 {:.0} us; while a snapshot is written p50 {:.0} us, p99 {:.0} us",
                alone.p50_us, alone.p99_us, beside_snapshot.p50_us, beside_snapshot.p99_us
            )?;
        }
        if let Some(empty) = load.empty {
            writeln!(f, "  memory, empty        {}", mb(empty.rss_bytes))?;
        }
        for (what, holder) in [("load", load), ("restart", &self.reopen), ("install", &self.install)] {
            let Memory { rss_bytes, peak_bytes } = holder.end;
            writeln!(
                f,
                "  memory, {what:<12} resident {} then {} at the end, peak {}",
                mb(holder.settled.rss_bytes),
                mb(rss_bytes),
                mb(peak_bytes)
            )?;
        }
        writeln!(f, "{}", self.daemons)?;
        for ((what, other), (_, own)) in self.compared.iter().flat_map(|other| other.costs()).zip(self.costs()) {
            writeln!(f, "  growth: {what:<36}{other:>10.1}{own:>10.1}{:>7.1} times", own / other)?;
        }
        for line in &self.simplified {
            writeln!(f, "  unlike a real cluster: {line}")?;
        }
        if self.load.root != self.reopen.root || self.load.root != self.install.root {
            writeln!(f, "  the state roots differ")?;
        }
        let verdict = if self.passes() { "PASS" } else { "FAIL" };
        write!(f, "{verdict}: peak {} of {}", mb(self.peak_bytes()), mb(MEMORY_MAX_BYTES))
    }
}

fn mb(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}
