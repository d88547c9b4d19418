//! Holders who change their keys and their cards while they sign.

mod handovers;
mod next_keys;

use std::collections::BTreeMap;

use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::{Blob, Command};

use self::handovers::Code;
use super::world::World;

/// The kinds of entries that a run counts.
const COUNTED: [&str; 6] = [
    "next-keys-ordered",
    "next-key-cancelled",
    "key-switched",
    "handover-made",
    "handover-ended",
    "authenticator-handed-over",
];

/// What the desk and the holders keep between two steps.
#[derive(Clone, Default)]
pub(super) struct Renewing {
    certificates: BTreeMap<KeyHandle, Blob>,
    /// Each holder's last printed code. She keeps it even when it is used or void.
    codes: BTreeMap<usize, Code>,
}

impl World {
    /// Counts a command that has taken effect.
    pub(super) fn count_renewal(&mut self, command: &Command) {
        if COUNTED.contains(&command.kind()) {
            *self.counters.renewals.entry(command.kind()).or_default() += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::{FaultPlan, Focus};
    use crate::scenarios::{faultless, wait_for};
    use crate::world::World;

    #[test]
    fn holders_use_next_keys_with_renewed_cards() {
        let focus = Some(Focus::Renewal);
        let plan = FaultPlan { focus, holders: 2, rsa_holders: 0, coordinators: 1, ..faultless(3, 2, 0) };
        let mut world = World::found(plan, false).expect("a world");
        world.start();
        world.is_warming = false;
        for kind in ["key-switched", "signed-after-switch", "authenticator-handed-over"] {
            wait_for(&mut world, kind, 300_000, |world| world.counters.renewals.contains_key(kind));
        }
    }
}
