//! The simulator's own model of commands and cards, independent of the registry.

use std::collections::{BTreeMap, BTreeSet};

use warifu_core::registry::{MemoryStore, Registry as _};
use warifu_protocol::backup::BackupStep;
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    CertificateHash, Command, CredentialId, Order, OrderCommand, OrderId, SessionId, StopId, StopKind, StopObject,
    TerminalId, UnixMillis,
};

use super::attack::digest;
use super::fact::CardLife;
use super::world::World;

#[derive(Default)]
pub(super) struct Knowledge {
    /// Every card that was ever made.
    pub(super) cards: BTreeMap<CertificateHash, CardLife>,
    /// Serials of cards on each list that was made, by the list's hash.
    pub(super) lists: BTreeMap<[u8; 32], Vec<u64>>,
    /// Orders that took effect.
    pub(super) orders: BTreeSet<OrderId>,
    /// The same orders by index, for the journals.
    pub(super) applied_orders: BTreeMap<u64, Order>,
    /// The entries that opened a backup point.
    pub(super) points: BTreeSet<u64>,
    /// Logins that took effect.
    pub(super) sessions: BTreeSet<SessionId>,
    /// What nodes said of their shares and took effect, by digest.
    share_report_seqs: BTreeSet<[u8; 32]>,
    /// Stops that took effect, or were refused for the sake of what they stop.
    pub(super) settled: BTreeSet<StopId>,
    /// For each object that an order let sign again, the stops that were settled before.
    pub(super) lifted: BTreeSet<(StopObject, StopId)>,
}

impl Knowledge {
    /// Returns what still holds after a recovery from this point.
    pub(super) fn after_recovery(&self, point: u64) -> Self {
        let mut cards = self.cards.clone();
        for life in cards.values_mut() {
            life.listed_at = life.listed_at.filter(|index| *index <= point);
        }
        Self { cards, lists: self.lists.clone(), sessions: self.sessions.clone(), ..Self::default() }
    }
}

/// Returns the object whose earlier stops an order lifts.
pub(super) const fn lifted_by(command: &OrderCommand) -> Option<StopObject> {
    Some(match command {
        OrderCommand::Resume { credential } => StopObject::Credential(*credential),
        OrderCommand::ResumeBinding { credential, card } => StopObject::Card { credential: *credential, card: *card },
        // A binding that was announced and stopped is over; another of the same card has the word of its officers.
        OrderCommand::BindAuthenticator { binding, .. }
        | OrderCommand::BindWithNotice { binding, .. }
        | OrderCommand::BindByHandover { binding, .. } => {
            StopObject::Card { credential: binding.credential, card: binding.card }
        }
        _ => return None,
    })
}

pub(super) fn state_of(registry: &MemoryStore, credential: CredentialId) -> Option<CredentialState> {
    registry.credential(credential).ok().flatten().map(|record| record.state)
}

/// Whether a terminal was given up, or never enrolled.
pub(super) fn is_retired(registry: &MemoryStore, terminal: TerminalId) -> bool {
    registry.terminal(terminal).ok().flatten().is_none_or(|terminal| terminal.retired)
}

/// Whether the log says of what is stopped that it never signs again: then a stop of it has nothing left to do.
pub(super) fn is_over_for_good(truth: &MemoryStore, object: StopObject, kind: StopKind) -> bool {
    match object {
        StopObject::Session(session) => truth.session(session).ok().flatten().is_some_and(|session| session.closed),
        StopObject::Credential(credential) | StopObject::Card { credential, .. } => {
            let state = state_of(truth, credential);
            state == Some(CredentialState::Destroyed)
                || (state == Some(CredentialState::Revoked) && kind != StopKind::Destroy)
        }
    }
}

impl World {
    /// Why a command that comes into the log now must not take effect; `None` when it may.
    pub(super) fn why_void(&self, command: &Command, at: UnixMillis) -> Option<&'static str> {
        if self.adversary.has_forged(command) {
            return Some("it is not signed by anybody who is authorized");
        }
        let truth = self.truth();
        let now = at.max(truth.time().unwrap_or_default());
        match command {
            Command::Order(order) => {
                let body = &order.body;
                if self.known.orders.contains(&body.id) {
                    return Some("it took effect before");
                }
                if body.not_after < now {
                    return Some("it has expired");
                }
                let is_outdated = !body.command.is_stopping()
                    && truth.version_for(&body.command).is_ok_and(|now| now != body.object_version);
                is_outdated.then_some("its object has changed since it was written")
            }
            Command::SessionOpened(opening) => {
                if self.known.sessions.contains(&opening.statement.session()) {
                    return Some("it took effect before");
                }
                let card = CertificateHash::new(sha256(opening.card_certificate.as_slice()));
                match self.known.cards.get(&card) {
                    None => Some("its card was never made"),
                    // A certificate's last second is whole.
                    Some(life) if life.ends.as_secs() < now.as_secs() => Some("its card has expired"),
                    Some(life) if life.listed_at.is_some() => Some("its card is revoked"),
                    Some(_) => is_retired(truth, opening.statement.terminal).then_some("its terminal is not enrolled"),
                }
            }
            Command::NodeStarted(signed) => {
                let record = truth.node(signed.node).ok().flatten().filter(|record| record.has_started())?;
                if record.store != signed.body.store {
                    return Some("it is of another store");
                }
                let is_old =
                    signed.body.incarnation <= record.incarnation || !signed.body.earlier.contains(&record.boot);
                is_old.then_some("its store does not know of the last start")
            }
            Command::SharesLost(_) | Command::SharesFound(_) => {
                self.known.share_report_seqs.contains(&digest(command)).then_some("it took effect before")
            }
            _ => None,
        }
    }

    /// An entry took effect at an index.
    pub(super) fn learn(&mut self, command: &Command, index: u64) {
        self.count_renewal(command);
        match command {
            Command::Order(order) => {
                self.known.orders.insert(order.body.id);
                self.known.applied_orders.insert(index, order.clone());
                if let Some(object) = lifted_by(&order.body.command) {
                    self.known.lifted.extend(self.known.settled.iter().map(|stop| (object, *stop)));
                }
            }
            Command::Backup(signed) if matches!(signed.body, BackupStep::Open { .. }) => {
                self.known.points.insert(index);
            }
            Command::SessionOpened(opening) => {
                self.known.sessions.insert(opening.statement.session());
            }
            Command::SharesLost(_) | Command::SharesFound(_) => {
                self.known.share_report_seqs.insert(digest(command));
            }
            Command::CrlChunk { .. } => {
                let active: Vec<[u8; 32]> = self.active_lists().collect();
                let listed: BTreeSet<u64> =
                    active.iter().filter_map(|hash| self.known.lists.get(hash)).flatten().copied().collect();
                for life in self.known.cards.values_mut().filter(|life| listed.contains(&life.serial)) {
                    life.listed_at.get_or_insert(index);
                }
            }
            _ => {}
        }
    }
}
