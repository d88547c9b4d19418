//! Memory of a process as Linux accounts for it.

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Memory {
    /// `VmRSS`: resident now, in bytes.
    pub rss_bytes: u64,
    /// `VmHWM`: the most that was ever resident, in bytes.
    pub peak_bytes: u64,
}

impl Memory {
    /// Fails if the process is gone, or if this is not Linux.
    pub fn of(process: u32) -> anyhow::Result<Self> {
        let path = format!("/proc/{process}/status");
        let status = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
        let bytes = |field| field_bytes(&status, field).with_context(|| format!("{path} has no line `{field}`"));
        Ok(Self { rss_bytes: bytes("VmRSS")?, peak_bytes: bytes("VmHWM")? })
    }
}

/// The value of a line such as `VmRSS: 1234 kB`, in bytes.
fn field_bytes(status: &str, field: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_read_by_their_whole_name() {
        let status = "VmPeak:\t  99 kB\nVmRSSx:\t 5 kB\nVmHWM:\t    2048 kB\nVmRSS:\t 1024 kB\n";
        assert_eq!(field_bytes(status, "VmRSS"), Some(1 << 20));
        assert_eq!(field_bytes(status, "VmHWM"), Some(2 << 20));
        assert_eq!(field_bytes(status, "VmSwap"), None);
    }

    #[test]
    fn memory_that_is_touched_is_seen() {
        let before = Memory::of(std::process::id()).expect("a Linux machine");
        let block = vec![1u8; 64 << 20];
        let after = Memory::of(std::process::id()).expect("a Linux machine");
        assert!(after.rss_bytes >= before.rss_bytes + (60 << 20), "{before:?} {after:?} {}", block.len());
        assert!(after.peak_bytes >= after.rss_bytes);
    }
}
