//! The journal and the backup points of a running node, in runs that recover.

use warifu_core::registry::{CredentialRecord, KeyReads as _, MemoryStore, Registry as _, backups, site_checks};
use warifu_core::signer::KeyShare;
use warifu_core::site::DurableFile;
use warifu_protocol::backup::{BackupStep, Placement, SiteCheck};
use warifu_protocol::{Command, CredentialId, NodeId};

use crate::disk::Disk;
use crate::event::Place;
use crate::world::World;

/// The time between two points. A second recovery often comes before the next.
const POINT_MILLIS: (u64, u64) = (2_000, 25_000);
/// The chance in a thousand that a tick reports a stored point, which spaces the retries.
const REPORTS: u32 = 300;

impl World {
    pub(super) fn backup_tick(&mut self, place: Place) {
        self.sync_journal(place);
        let Some(site) = self.sites.get_mut(&place) else { return };
        let (Some(volume), Some(process)) = (&site.volume, &site.process) else { return };
        if !process.gate.is_open() {
            return;
        }
        let record = backups(&site.disk.state.registry).expect("a map in memory does not fail");
        let latest = record.latest().cloned().unwrap_or_default();
        let is_unreported = volume.points.contains_key(&latest.index) && !latest.stored.contains(&place.node);
        let step = if self.recovering.point_at.is_some_and(|due| due <= self.now) {
            self.recovering.point_at = None;
            BackupStep::Open { after: latest.index }
        } else if owes_check(&site.disk.state.registry, place.node) && site.dice.permille(REPORTS) {
            BackupStep::Checked { after: 0, check: SiteCheck { placement: Placement::Apart, ..SiteCheck::default() } }
        } else if is_unreported && site.dice.permille(REPORTS) {
            BackupStep::Stored { point: latest.index }
        } else {
            if self.recovering.point_at.is_none() && !self.is_warming && !self.is_quiet {
                self.recovering.point_at = Some(self.now + site.dice.within(POINT_MILLIS));
            }
            return;
        };
        let command = Command::Backup(site.identity.sign(step));
        self.propose(place, command);
    }

    /// Writes what the disk has and the journal lacks. Only a receipt and a point wait for this.
    pub(super) fn sync_journal(&mut self, place: Place) {
        if self.is_journal_stalled(place) {
            return;
        }
        let now = self.clock_of(place);
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(volume) = &mut site.volume else { return };
        let Disk { state, local, .. } = &site.disk;
        let written = volume
            .follow(&state.registry, state.applied, &self.known.applied_orders, now)
            .and_then(|()| volume.follow_holds(&state.registry, &local.holds, now));
        written.expect("a map in memory does not fail");
    }

    fn is_journal_stalled(&mut self, place: Place) -> bool {
        let stall = self.sites.get_mut(&place).and_then(|site| site.stall_of(DurableFile::Journal));
        stall.is_some_and(|stall| !stall.poll(self.now))
    }

    /// Stores the point that the node has just applied, if it has its shares of every key in use.
    pub(super) fn store_point(&mut self, place: Place) {
        if self.is_journal_stalled(place) {
            return;
        }
        self.sync_journal(place);
        let now = self.clock_of(place);
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(volume) = &mut site.volume else { return };
        if site.dice.permille(self.faults.backup_missed) {
            self.counters.injected("backup missed", 1);
        } else if has_all_shares(&site.disk, place.node) {
            let shares = site.disk.local.shares.values().cloned().collect();
            volume.store_point(&site.disk.state.registry, shares, now).expect("the state is at a point");
        }
    }
}

/// A strict cluster counts only checked backups. Of all that is simulated, only a change of key waits for those.
fn owes_check(registry: &MemoryStore, node: NodeId) -> bool {
    registry.renewed_credentials(None, 1).is_ok_and(|renewed| !renewed.is_empty())
        && site_checks(registry).is_ok_and(|checks| !checks.contains_key(&node))
        && registry.cluster().is_ok_and(|cluster| cluster.is_strict())
}

fn has_all_shares(disk: &Disk, node: NodeId) -> bool {
    let has_share = |id: CredentialId, record: &CredentialRecord| {
        match disk.local.shares.get(&(id, record.epoch)).and_then(|share| share.open().ok()) {
            // A failed attempt can leave an Ed25519 share of the same epoch.
            Some(KeyShare::Ed25519(own)) => record.is_share_of(node, Some(own.verifying_share())),
            other => other.is_some(),
        }
    };
    let credentials = disk.state.registry.key_records(None, usize::MAX).unwrap_or_default();
    credentials.iter().all(|(id, record)| !record.needs_shares() || has_share(*id, record))
}
