//! CPU, network and disk usage over an interval.

use std::fmt;
use std::os::linux::fs::MetadataExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};

/// Ticks a second in what the kernel tells programs, whatever it counts in itself.
const USER_HZ: f64 = 100.0;

/// Counters that only grow, read at one instant.
#[derive(Debug, Clone, Copy, Default)]
pub struct Spent {
    nodes: f64,
    coordinators: f64,
    load: f64,
    bytes: u64,
    flushes: u64,
}

/// What each of many documents took, by who took it.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct PerDocument {
    /// Processor time of all sites together, in milliseconds.
    pub nodes_ms: f64,
    pub coordinators_ms: f64,
    /// Of whoever hands the documents in, in this process.
    pub load_ms: f64,
    /// Bytes over the machine's own network, both ways.
    pub bytes: f64,
    /// Flushes of the disk: what a durable write waits for.
    pub flushes: f64,
}

impl Spent {
    /// Reads the counters; `directory` is on the disk that is meant. What the system does not tell stays zero.
    pub fn read(nodes: &[u32], coordinators: &[u32], directory: &Path) -> Self {
        let all = |processes: &[u32]| processes.iter().filter_map(|process| processor_seconds(*process)).sum();
        Self {
            nodes: all(nodes),
            coordinators: all(coordinators),
            load: processor_seconds(std::process::id()).unwrap_or_default(),
            bytes: loopback_bytes().unwrap_or_default(),
            flushes: flushes(directory).unwrap_or_default(),
        }
    }

    /// What was spent since, for each of so many documents.
    pub fn since(self, before: Self, documents: u64) -> PerDocument {
        let each = |now: f64, then: f64| (now - then).max(0.0) / documents.max(1) as f64;
        PerDocument {
            nodes_ms: 1e3 * each(self.nodes, before.nodes),
            coordinators_ms: 1e3 * each(self.coordinators, before.coordinators),
            load_ms: 1e3 * each(self.load, before.load),
            bytes: each(self.bytes as f64, before.bytes as f64),
            flushes: each(self.flushes as f64, before.flushes as f64),
        }
    }
}

impl fmt::Display for PerDocument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { nodes_ms, coordinators_ms, load_ms, bytes, flushes } = self;
        write!(
            f,
            "per document: {nodes_ms:.2} ms node CPU, {coordinators_ms:.2} ms coordinator CPU, {load_ms:.2} ms load \
             generator CPU, {:.0} kB, {flushes:.2} flushes",
            bytes / 1e3
        )
    }
}

/// Processor time of a process and of its threads that have ended.
pub fn processor_seconds(process: u32) -> Option<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    Some(ticks(&stat)? as f64 / USER_HZ)
}

/// `utime` and `stime` of proc_pid_stat(5). The name before them may have spaces and brackets in it.
fn ticks(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    Some(fields.next()?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?)
}

fn loopback_bytes() -> Option<u64> {
    std::fs::read_to_string("/sys/class/net/lo/statistics/tx_bytes").ok()?.trim().parse().ok()
}

/// Flush requests that the disk of a directory has completed.
fn flushes(directory: &Path) -> Option<u64> {
    let device = std::fs::metadata(directory).ok()?.st_dev();
    let (major, minor) = (rustix::fs::major(device), rustix::fs::minor(device));
    let stat = std::fs::read_to_string(format!("/sys/dev/block/{major}:{minor}/stat")).ok()?;
    // Documentation/block/stat.rst of Linux.
    stat.split_whitespace().nth(15)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_is_read_behind_a_name_with_brackets() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 1 0 0 0 250 50 9 9 20 0 1 0 100 0 0";
        assert_eq!(ticks(stat), Some(300));
        assert_eq!(ticks("7 (a"), None);
    }

    #[test]
    fn own_cpu_time_is_divided_per_document() {
        let before = Spent::read(&[], &[], Path::new("/"));
        let mut sum = 0_u64;
        while processor_seconds(std::process::id()).expect("a Linux machine") < before.load + 0.05 {
            sum = (0..100_000_u64).fold(sum, |sum, number| sum.wrapping_mul(31) ^ number);
        }
        let each = Spent::read(&[], &[], Path::new("/")).since(before, 10);
        assert!(each.load_ms >= 5.0, "{each:?} {sum}");
        assert!(each.nodes_ms.abs() < f64::EPSILON);
    }
}
