//! Keeps the secrets in this process's memory out of core dumps, debuggers and swap.

use std::path::Path;

/// For trials: with the value 1, shares and whole keys are opened although the memory is unprotected.
pub const WAIVER_VARIABLE: &str = "WARIFU_ALLOW_UNPROTECTED_MEMORY";

/// The way in which a secret could leave this process's memory.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unprotected {
    #[error(
        "the process could not be hardened, so a core dump or a debugger could read keys ({0}): detach any debugger or tracer"
    )]
    Inspectable(String),
    #[error(
        "keys could be written to swap: the machine's administrator must turn swap off, or let this process lock its \
         memory (`ulimit -l unlimited`, or `LimitMEMLOCK=infinity` in its unit)"
    )]
    Swap,
}

/// Hardens a process before it opens shares or whole keys.
///
/// # Errors
/// If it must not open them, unless that [is waived](is_waived).
pub fn harden_for_keys() -> Result<(), Unprotected> {
    let inspection = forbid_inspection().map_err(Unprotected::Inspectable);
    if !lock_memory() && may_swap(Path::new("/")) { Err(Unprotected::Swap) } else { inspection }
}

/// Returns true if [`WAIVER_VARIABLE`] is set.
#[must_use]
pub fn is_waived() -> bool {
    std::env::var_os(WAIVER_VARIABLE).is_some_and(|value| value == "1")
}

/// Hardens a service that holds PINs or session keys. Clinics' machines have swap, so it runs there too.
///
/// # Errors
/// If the system can forbid core dumps and debuggers but has not, unless that [is waived](is_waived).
pub fn harden_service() -> Result<(), Unprotected> {
    lock_memory();
    if cfg!(unix) { unless_waived(forbid_inspection(), is_waived()) } else { Ok(()) }
}

fn unless_waived(inspection: Result<(), String>, is_waived: bool) -> Result<(), Unprotected> {
    match inspection.map_err(Unprotected::Inspectable) {
        Err(fault) if is_waived => {
            tracing::warn!("{WAIVER_VARIABLE} waives this: {fault}");
            Ok(())
        }
        hardened => hardened,
    }
}

fn forbid_inspection() -> Result<(), String> {
    #[cfg(unix)]
    {
        secmem_proc::harden_process().map_err(|error| error.to_string())
    }
    #[cfg(not(unix))]
    {
        Err("Warifu cannot prevent that on this operating system".to_owned())
    }
}

/// Returns whether all memory is locked.
fn lock_memory() -> bool {
    #[cfg(target_os = "linux")]
    {
        use rustix::mm::{MlockAllFlags, mlockall};
        use rustix::process::{Resource, getrlimit};

        // With a limit, locking what comes later would make allocations fail.
        getrlimit(Resource::Memlock).current.is_none()
            && mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT).is_ok()
    }
    #[cfg(not(target_os = "linux"))]
    {
        false
    }
}

/// Returns false only if Linux's files below `root` show that the machine has no swap area, or that a control group
/// of this process may use none. systemd's `MemorySwapMax=0` and Kubernetes set such a limit.
fn may_swap(root: &Path) -> bool {
    let read = |path: &Path| std::fs::read_to_string(root.join(path)).unwrap_or_default();
    let has_only_header = read(Path::new("proc/swaps")).lines().count() == 1;
    let groups = read(Path::new("proc/self/cgroup"));
    // A group outside the process's namespace begins with `..`, and the visible limits are not its own.
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/")).filter(|own| !own.starts_with(".."));
    let is_limited = |group: &Path| read(&Path::new("sys/fs/cgroup").join(group).join("memory.swap.max")).trim() == "0";
    !has_only_header && !own.is_some_and(|own| Path::new(own).ancestors().any(is_limited))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_service_that_can_be_inspected_starts_only_with_the_waiver() {
        let starts = [false, true].map(|is_waived| unless_waived(Err("traced".to_owned()), is_waived).is_ok());
        assert_eq!(starts, [false, true]);
    }

    #[test]
    fn swap_is_ruled_out_only_by_no_areas_or_zero_limit() -> std::io::Result<()> {
        const HEADER: &str = "Filename\tType\tSize\tUsed\tPriority\n";
        let root = tempfile::tempdir()?;
        let swaps_after = |file: &str, text: &str| {
            let path = root.path().join(file);
            fs::create_dir_all(path.with_file_name(""))?;
            fs::write(path, text).map(|()| may_swap(root.path()))
        };
        assert!(may_swap(root.path()), "nothing is known");
        assert!(!swaps_after("proc/swaps", HEADER)?);
        assert!(swaps_after("proc/swaps", &format!("{HEADER}/swap.img\tfile\t4194300\t0\t-2\n"))?);
        assert!(swaps_after("proc/self/cgroup", "1:cpu:/\n0::/system.slice/node.service\n")?);
        assert!(swaps_after("sys/fs/cgroup/system.slice/other.service/memory.swap.max", "0\n")?);
        for group in ["system.slice/node.service/", "system.slice/", ""] {
            let limit = format!("sys/fs/cgroup/{group}memory.swap.max");
            assert!(!swaps_after(&limit, "0\n")?, "{group}");
            assert!(swaps_after(&limit, "max\n")?, "{group}");
        }
        assert!(!swaps_after("sys/fs/cgroup/memory.swap.max", "0\n")?);
        assert!(swaps_after("proc/self/cgroup", "0::/../outside\n")?);
        Ok(())
    }
}
