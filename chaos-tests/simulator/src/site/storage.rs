//! Pending disk writes, and the steps that follow their completion.

use warifu_core::signer::{KeyShare, ShareRecord};
use warifu_core::site::DurableFile;
use warifu_protocol::{AuditEvent, CredentialId, Epoch, NonceId, Sha256};

use super::apply::AppliedBatch;
use crate::disk::{LocalOutcome, LocalWrite, StateWrite};
use crate::event::Place;
use crate::fact::{Fact, SignatureOf, Unshown};
use crate::invariants::rsa_shares_in;
use crate::world::World;

/// Usual time of a durable write.
const WRITE_MILLIS: u64 = 4;
/// Longest time of a slow one.
const SLOW_MILLIS: u64 = 5_000;
/// What audit entries have in the place of a nonce where the suite takes none.
const NO_NONCE: NonceId = NonceId::new([0; NonceId::LEN]);

/// A write in its store's queue.
pub(super) struct Queued<W, T> {
    pub(super) write: W,
    wait: T,
    fate: Fate,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Done,
    FailsAndIsLost,
    FailsAndHappens,
}

impl<W, T> Queued<W, T> {
    pub(super) fn is_sound(&self) -> bool {
        self.fate == Fate::Done
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Store {
    Local,
    State,
}

impl World {
    pub(super) fn write_local(&mut self, place: Place, write: LocalWrite) {
        self.write_local_then(place, write, |_, _| {});
    }

    /// `then` hears what came of the write, or that it failed, unless the process dies first.
    pub(super) fn write_local_then(
        &mut self,
        place: Place,
        write: LocalWrite,
        then: impl FnOnce(&mut Self, Option<LocalOutcome>) + 'static,
    ) {
        if let LocalWrite::Shares(shares) = &write {
            self.note_secrets(shares);
        }
        let Some(fate) = self.begin_write(place, Store::Local) else { return };
        if let Some(process) = self.process_mut(place) {
            process.local.push_back(Queued { write, wait: Box::new(then), fate });
        }
    }

    pub(super) fn write_state(&mut self, place: Place, write: StateWrite, wait: AppliedBatch) {
        let Some(fate) = self.begin_write(place, Store::State) else { return };
        if let Some(process) = self.process_mut(place) {
            process.state.push_back(Queued { write, wait, fate });
        }
    }

    /// Draws what becomes of a write, and when; it ends after those before it. Nothing if the node does not run.
    fn begin_write(&mut self, place: Place, store: Store) -> Option<Fate> {
        let (now, fails, slow) = (self.now, self.faults.write_fails, self.faults.write_slow);
        let site = self.sites.get_mut(&place)?;
        let generation = site.generation;
        let is_full = now < site.full_until;
        let (fate, millis) = draw(&mut site.dice, is_full, fails, slow);
        let file = if store == Store::Local { DurableFile::AuditLog } else { DurableFile::State };
        let millis = millis + site.stall_of(file).map_or(0, |stall| stall.write(now));
        let process = site.process.as_mut()?;
        let (has_failed, done_at) = match store {
            Store::Local => (process.local_failed, &mut process.local_done_at),
            Store::State => (process.state_failed, &mut process.state_done_at),
        };
        let fate = if has_failed { Fate::FailsAndIsLost } else { fate };
        *done_at = (*done_at).max(now + millis);
        let after = *done_at - now;
        // What failed once goes on failing: that is no other fault.
        if !has_failed {
            self.count_write(fate, millis);
        }
        self.after(after, move |world| world.written(place, generation, store));
        Some(fate)
    }

    fn count_write(&mut self, fate: Fate, millis: u64) {
        match fate {
            Fate::Done if millis > WRITE_MILLIS => self.counters.injected("slow write", 1),
            Fate::Done => {}
            Fate::FailsAndIsLost => self.counters.injected("write failed and lost", 1),
            Fate::FailsAndHappens => self.counters.injected("write failed but happened", 1),
        }
    }

    /// The first write in the queue has ended.
    fn written(&mut self, place: Place, generation: u64, store: Store) {
        let Some(site) = self.sites.get_mut(&place).filter(|site| site.generation == generation) else { return };
        let Some(process) = site.process.as_mut() else { return };
        match store {
            Store::Local => {
                let Some(Queued { write, wait, fate }) = process.local.pop_front() else { return };
                // What failed once fails until the next start.
                let fate = if process.local_failed { Fate::FailsAndIsLost } else { fate };
                process.local_failed |= fate != Fate::Done;
                let outcome = match fate {
                    Fate::Done => {
                        let (store, deleted) = (site.disk.local.starts.store, deleted_by(&write));
                        let outcome = site.disk.local.write(write);
                        self.tell_stored(place, &outcome);
                        for (credential, epoch) in deleted {
                            self.tell(Fact::SharesDeleted { site: place.node, store, credential, epoch });
                        }
                        Some(outcome)
                    }
                    Fate::FailsAndHappens => {
                        site.disk.left_local.push(write);
                        None
                    }
                    Fate::FailsAndIsLost => None,
                };
                if !self.violations.is_empty() || self.dies_here(place) {
                    return;
                }
                wait(self, outcome);
            }
            Store::State => {
                let Some(Queued { write, wait, fate }) = process.state.pop_front() else { return };
                let fate = if process.state_failed { Fate::FailsAndIsLost } else { fate };
                process.state_failed |= fate != Fate::Done;
                match fate {
                    Fate::Done => {
                        site.disk.state.write(&write);
                        for (index, root) in write.roots {
                            self.tell(Fact::Applied { site: place.node, index, root });
                        }
                        if !self.violations.is_empty() || self.dies_here(place) {
                            return;
                        }
                        self.state_written(place, wait);
                    }
                    // Consensus stops at this node until it is started again.
                    Fate::FailsAndHappens => site.disk.left_state.push(write),
                    Fate::FailsAndIsLost => {}
                }
            }
        }
    }

    /// Tells what is on the disk now that matters to anybody else.
    pub(crate) fn tell_stored(&mut self, place: Place, outcome: &LocalOutcome) {
        let Some(site) = self.sites.get(&place) else { return };
        let store = site.disk.local.starts.store;
        let appended = site.disk.local.audit.get(outcome.appended.clone()).unwrap_or_default();
        let durable: Vec<_> = appended.iter().filter_map(|entry| recorded(&entry.event)).collect();
        let stored = || outcome.stored.iter().filter_map(|key| site.disk.local.shares.get(key));
        let scalars = stored().filter_map(scalar).collect();
        let rsa: Vec<_> =
            stored().filter_map(|share| Some((share.credential, share.epoch, rsa_record(share)?))).collect();
        for (nonce, of, rendered) in durable {
            self.tell(Fact::AuditDurable { site: place.node, nonce, of, rendered });
        }
        if !outcome.stored.is_empty() {
            let shares = outcome.stored.clone();
            self.tell(Fact::SharesStored { site: place.node, store, shares, scalars: Unshown(scalars) });
        }
        for (credential, epoch, record) in rsa {
            self.tell(Fact::RsaSharesStored { site: place.node, credential, epoch, record: Unshown(record) });
        }
    }

    fn note_secrets(&mut self, shares: &[ShareRecord]) {
        self.secrets.extend(shares.iter().filter_map(scalar));
        // The end of a share tells it from anything else.
        let rsa = shares.iter().filter_map(rsa_record).flat_map(|record| rsa_shares_in(&record));
        self.secrets.extend(rsa.filter_map(|share| share.last_chunk().copied()));
    }
}

/// What an audit entry says of a share that may leave: its nonce, what it is of, and the digest of what was rendered.
fn recorded(event: &AuditEvent) -> Option<(Option<NonceId>, SignatureOf, Sha256)> {
    let (nonce, of, rendered) = match event {
        AuditEvent::DocumentShare { request, nonce, rendered, .. } => {
            (nonce, SignatureOf::Request(request.request.hash()), rendered)
        }
        AuditEvent::CsrShare { credential, nonce, rendered, .. } => {
            (nonce, SignatureOf::Credential(*credential), rendered)
        }
        AuditEvent::KeyTestShare { credential, rendered, .. } => {
            return Some((None, SignatureOf::Credential(*credential), *rendered));
        }
        _ => return None,
    };
    Some(((*nonce != NO_NONCE).then_some(*nonce), of, *rendered))
}

/// The shares of an RSA key as they are stored.
fn rsa_record(share: &ShareRecord) -> Option<Vec<u8>> {
    match share.open().ok()? {
        KeyShare::Rsa(shares) => Some(shares.encode().to_vec()),
        KeyShare::Ed25519(_) => None,
    }
}

fn scalar(share: &ShareRecord) -> Option<[u8; 32]> {
    share.key_package().ok()?.signing_share().serialize().try_into().ok()
}

fn deleted_by(write: &LocalWrite) -> Vec<(CredentialId, Option<Epoch>)> {
    match write {
        LocalWrite::Destroy(credentials, ..) => credentials.iter().map(|credential| (*credential, None)).collect(),
        LocalWrite::Drop(over) => over.iter().map(|(credential, epoch)| (*credential, Some(*epoch))).collect(),
        _ => Vec::new(),
    }
}

fn draw(dice: &mut warifu_testkit::Dice, is_full: bool, fails: u32, slow: u32) -> (Fate, u64) {
    let fate = if is_full {
        Fate::FailsAndIsLost
    } else if dice.permille(fails) {
        if dice.permille(500) { Fate::FailsAndHappens } else { Fate::FailsAndIsLost }
    } else {
        Fate::Done
    };
    let millis =
        if dice.permille(slow) { dice.between(WRITE_MILLIS + 1, SLOW_MILLIS) } else { dice.between(1, WRITE_MILLIS) };
    (fate, millis)
}
