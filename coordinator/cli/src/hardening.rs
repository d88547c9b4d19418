//! The check before a command opens holders' whole keys, or a service takes PINs.

use std::sync::LazyLock;

use warifu_daemon::hardening::{self, Unprotected, WAIVER_VARIABLE};
use warifu_desk::orders::OrderError;

use crate::console::Console;
use crate::error::CommandError;

/// Hardens this process once, and returns the reason why it must hold no whole key, if there is one.
pub(crate) fn obstacle() -> Option<String> {
    static OBSTACLE: LazyLock<Option<String>> = LazyLock::new(|| {
        unless_waived(&hardening::harden_for_keys().err()?, hardening::is_waived(), Console::new(false))
    });
    OBSTACLE.clone()
}

/// Hardens this process, and fails if it must hold no whole key.
pub(crate) fn harden_for_keys() -> Result<(), OrderError> {
    obstacle().map_or(Ok(()), |reason| Err(OrderError::MemoryUnprotected { reason }))
}

/// Hardens an agent, a gateway or a registrar, and fails if a debugger or a core dump could read its secrets.
pub(crate) fn harden_service() -> Result<(), CommandError> {
    hardening::harden_service().map_err(CommandError::Unprotected)
}

fn unless_waived(fault: &Unprotected, is_waived: bool, console: Console) -> Option<String> {
    if is_waived {
        console.warn(format!("{WAIVER_VARIABLE} waives this, which is for trial keys only: {fault}"));
    }
    (!is_waived).then(|| format!("{fault}; for trial keys, {WAIVER_VARIABLE}=1 waives this"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swap_is_an_obstacle_unless_it_is_waived() {
        let [refused, waived] = [false, true].map(|is| unless_waived(&Unprotected::Swap, is, Console::new(false)));
        assert!(refused.is_some_and(|reason| reason.contains("turn swap off") && reason.contains(WAIVER_VARIABLE)));
        assert_eq!(waived, None);
    }
}
