//! Erasure of destroyed keys. Unlike the daemon, it attests each under its handle.

use warifu_core::registry::{KeyReads as _, Registry as _};
use warifu_protocol::DestructionReceipt;

use crate::disk::LocalWrite;
use crate::event::Place;
use crate::world::World;

/// From the first deletion to the shredding.
const SHRED_AFTER: u64 = 5_000;

impl World {
    pub(super) fn destroy_tick(&mut self, place: Place) {
        let (now, clock) = (self.now, self.clock_of(place));
        let Some(site) = self.sites.get_mut(&place) else { return };
        let (local, state) = (&site.disk.local, &site.disk.state.registry);
        let Some(process) = site.process.as_mut() else { return };
        if !process.gate.is_open() || process.is_destroying {
            return;
        }
        let mut destroyed = state.ended_keys(local.destroyed_through, usize::MAX).unwrap_or_default();
        for (index, credential) in state.destroyed_after(local.destroyed_through, usize::MAX).unwrap_or_default() {
            destroyed.extend(state.key_in_use(credential).ok().map(|key| (index, key)));
        }
        destroyed.sort_unstable();
        let write = if let Some((through, _)) = destroyed.last() {
            LocalWrite::Destroy(destroyed.iter().map(|(_, credential)| *credential).collect(), *through, clock)
        } else if local.unshredded.is_empty() {
            process.shred_at = None;
            return;
        } else if now < *process.shred_at.get_or_insert(now + SHRED_AFTER) {
            return;
        } else {
            process.shred_at = None;
            let store = local.starts.store;
            let say = |credential: &warifu_protocol::CredentialId| {
                site.identity.sign(DestructionReceipt {
                    credential: *credential,
                    store,
                    destroyed: vec![1],
                    proves_destruction: false,
                    at: clock,
                })
            };
            LocalWrite::Shredded(local.unshredded.iter().map(say).collect())
        };
        process.is_destroying = true;
        self.write_local_then(place, write, move |world, _| {
            if let Some(process) = world.process_mut(place) {
                process.is_destroying = false;
            }
        });
    }
}
