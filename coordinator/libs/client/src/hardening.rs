//! Keeps the secrets in this process's memory out of core dumps, debuggers and swap.

/// Hardens a command before it reads or generates a holder's private key, and warns of what it cannot prevent.
pub fn harden_for_keys(warn: impl Fn(&str)) {
    if let Err(reason) = forbid_inspection() {
        warn(&format!("a core dump or a debugger could read the keys: {reason}"));
    }
    if !lock_memory() && may_swap(std::fs::read_to_string("/proc/swaps").ok().as_deref()) {
        warn("keys could be written to swap: turn swap off, or run `ulimit -l unlimited` first");
    }
}

/// Hardens the agent, which holds PINs and session keys. Clinics' machines have swap, so it does not warn of that.
pub fn harden_agent() {
    if cfg!(unix)
        && let Err(reason) = forbid_inspection()
    {
        tracing::warn!(reason, "the process could not be hardened: a core dump could contain a PIN");
    }
    lock_memory();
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

/// `swaps` is Linux's table of swap areas, with its header. A system without it is assumed to swap.
fn may_swap(swaps: Option<&str>) -> bool {
    swaps.is_none_or(|table| table.lines().count() > 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_table_of_swap_areas_rules_swap_out() {
        let header = "Filename\tType\tSize\tUsed\tPriority\n";
        assert!(!may_swap(Some(header)));
        assert!(may_swap(Some(&format!("{header}/swap.img\tfile\t4194300\t0\t-2\n"))) && may_swap(None));
    }
}
