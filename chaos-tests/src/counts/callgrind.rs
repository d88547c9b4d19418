//! Callgrind's command line and its profiles.

use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

/// Callgrind counts `rep movsb` once for each byte, so the C library must copy and fill without it.
const TUNABLES: &str =
    "GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=1073741824:glibc.cpu.x86_rep_stosb_threshold=1073741824";

pub(super) fn check_installed() -> anyhow::Result<()> {
    Command::new("valgrind").arg("--version").output().map(drop).context("cannot run valgrind; install it")
}

/// The arguments of `env` that run a program under callgrind.
pub(super) fn arguments(profile: &Path) -> [String; 6] {
    let file = format!("--callgrind-out-file={}", profile.display());
    [TUNABLES, "valgrind", "--tool=callgrind", "--quiet", "--vgdb=no", &file].map(str::to_owned)
}

/// Returns the instructions in a profile, and keeps a copy under this name if there is a directory for that.
pub(super) fn read(profile: &Path, kept_in: Option<&Path>, name: &str) -> anyhow::Result<u64> {
    let text = std::fs::read_to_string(profile).with_context(|| format!("callgrind wrote no profile of {name}"))?;
    if let Some(directory) = kept_in {
        // Otherwise callgrind_annotate adds a call that began before the profile to the caller's own cost.
        std::fs::write(directory.join(name), text.replace("\ncalls=0 ", "\ncalls=1 "))
            .with_context(|| format!("cannot write to {}", directory.display()))?;
    }
    total(&text).with_context(|| format!("callgrind counted nothing in {name}"))
}

fn total(profile: &str) -> Option<u64> {
    profile.lines().rev().find_map(|line| line.strip_prefix("totals: "))?.parse().ok().filter(|total| *total > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_or_unfinished_profile_has_no_total() {
        assert_eq!(total("summary: 9\nfn=(1) main\n0 7\n\ntotals: 7\n"), Some(7));
        assert_eq!(total("summary: 9\nfn=(1) main\n0 7\n"), None);
        assert_eq!(total("summary: 0\n\ntotals: 0\n"), None);
    }
}
