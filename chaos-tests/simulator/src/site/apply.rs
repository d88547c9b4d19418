//! Applying what the log has, in the daemon's order: registry and position in one write, then the audit log, then the
//! end of holds.

use warifu_core::registry::{EntryOutcome, Overlay};
use warifu_core::site::{AuditWrite, HoldEnd, Watcher, applied_event};
use warifu_protocol::{AuditEntry, LogEntry, StopId};

use super::process::Process;
use crate::disk::{LocalWrite, StateWrite};
use crate::event::Place;
use crate::fact::Fact;
use crate::log::{Payload, apply_payload};
use crate::world::World;

/// Entries in one transaction.
const ENTRIES_MAX: u64 = 32;

pub(super) struct AppliedBatch {
    through: u64,
    commands: Vec<(Vec<u8>, EntryOutcome)>,
}

impl World {
    /// The log has come so far at this node.
    pub(crate) fn hear_of_log(&mut self, place: Place, last: u64) {
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut() else { return };
        if last > process.known {
            process.known = last;
            site.disk.log_through = last;
            self.apply_next(place);
        }
    }

    /// Begins the next transaction, if there is anything to apply.
    pub(super) fn apply_next(&mut self, place: Place) {
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(process) = site.process.as_mut() else { return };
        let from = site.disk.state.applied + 1;
        if process.is_applying || process.state_failed || process.is_admitting() || from > process.known {
            return;
        }
        process.is_applying = true;
        let through = process.known.min(from + ENTRIES_MAX - 1);
        // A point is the state right after its entry.
        let through = self.known.points.range(from..=through).next().copied().unwrap_or(through);
        let mut overlay = Overlay::new(&site.disk.state.registry);
        let (mut commands, mut roots) = (Vec::new(), Vec::new());
        for index in from..=through {
            let Some(payload) = self.log.payload(index) else { continue };
            self.log.count_signatures(index);
            let (outcome, root) = apply_payload(&mut overlay, index, payload).expect("a map in memory does not fail");
            roots.push((index, root));
            if let (Some(outcome), Payload::Command(bytes)) = (outcome, payload) {
                commands.push((bytes.to_vec(), outcome));
            }
        }
        let write = StateWrite { changes: overlay.into_changes(), applied: through, roots };
        self.write_state(place, write, AppliedBatch { through, commands });
    }

    /// The registry has the entries.
    pub(super) fn state_written(&mut self, place: Place, batch: AppliedBatch) {
        let (now, boot_now) = (self.clock_of(place), self.boot_clock());
        let Some(site) = self.sites.get_mut(&place) else { return };
        let Some(Process { gate, holds, own_start, .. }) = site.process.as_mut() else { return };
        let starts = &site.disk.local.starts;
        let watcher = Watcher { node: place.node, store: starts.store, boots: Some(&starts.boots), gate, holds };
        let was_alarmed = gate.alarm().is_some();
        let (mut ended, mut closed_by) = (Vec::new(), None);
        for (bytes, outcome) in &batch.commands {
            let was_open = gate.is_open();
            ended.extend(watcher.notice(own_start, bytes, outcome, boot_now));
            if was_open && !gate.is_open() {
                closed_by = LogEntry::decode(bytes).ok().map(|entry| entry.command.kind());
            }
        }
        if let (false, Some(text)) = (was_alarmed, gate.alarm()) {
            let boot = gate.boot();
            self.tell(Fact::Alarmed { site: place.node, boot, text });
        }
        if let Some(kind) = closed_by {
            self.tell(Fact::GateClosed { site: place.node, kind });
        }
        self.judge_self(place);
        if self.known.points.contains(&batch.through) {
            self.store_point(place);
        }
        let event = |(bytes, outcome): &(Vec<u8>, EntryOutcome)| applied_event(outcome.verdict.index, bytes, outcome);
        let writes =
            batch.commands.iter().map(|command| AuditWrite::plain(AuditEntry::new(now, event(command)))).collect();
        self.write_local_then(place, LocalWrite::Audit(writes), move |world, outcome| {
            world.applied_recorded(place, batch.through, ended, outcome.is_some());
        });
    }

    /// The audit log has them too. If it cannot be written, consensus stops at this node until it is started again.
    fn applied_recorded(&mut self, place: Place, through: u64, ended: Vec<(StopId, HoldEnd)>, is_recorded: bool) {
        let (now, boot_now) = (self.clock_of(place), self.boot_clock());
        let Some(process) = self.process_mut(place) else { return };
        if !is_recorded {
            process.state_failed = true;
            return;
        }
        if !ended.is_empty() {
            process.holds.end(ended.iter().map(|(stop, _)| *stop), boot_now);
            self.write_local(place, LocalWrite::EndHolds(ended, now));
        }
        let Some(process) = self.process_mut(place) else { return };
        process.is_applying = false;
        debug_assert!(through <= process.known);
        self.apply_next(place);
        self.ceremony_step(place);
        self.generation_step(place);
        self.confirm_step(place);
    }
}
