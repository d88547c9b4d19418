//! The permissions that a file with a secret may have.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;

/// The permitted modes, for error messages.
pub const MODES: &str = "mode 0600, or 0440 if root owns the file and its group is the service's";

const ROOT: u32 = 0;

/// Returns the file's mode if it lets other users at the secret.
///
/// Root may let one group read a file of its own. Kubernetes gives a Secret to a pod in that way, and the service
/// cannot change the mode.
#[must_use]
pub fn exposed_mode(metadata: &Metadata) -> Option<u32> {
    let mode = metadata.mode() & 0o7777;
    is_exposed(mode, metadata.uid(), metadata.gid()).then_some(mode)
}

const fn is_exposed(mode: u32, owner: u32, group: u32) -> bool {
    let forbidden = if owner == ROOT && group != ROOT { 0o037 } else { 0o077 };
    mode & forbidden != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_root_may_grant_group_read_access() {
        for (mode, owner, group) in [(0o600, 7, 7), (0o400, 0, 0), (0o440, 0, 7), (0o640, 0, 7)] {
            assert!(!is_exposed(mode, owner, group), "{mode:o} {owner}:{group}");
        }
        for (mode, owner, group) in [(0o440, 7, 7), (0o640, 0, 0), (0o660, 0, 7), (0o444, 0, 7), (0o602, 7, 7)] {
            assert!(is_exposed(mode, owner, group), "{mode:o} {owner}:{group}");
        }
    }
}
