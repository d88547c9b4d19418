//! The adversary. It has a Byzantine coordinator, the keys of stolen terminals and their sessions, stolen or lost
//! cards, all network traffic, and temporary control of the network between nodes.

mod commands;
mod shares;
mod stops;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::{FreshCommitments, SignCall};
use warifu_protocol::{Command, CredentialId, DocumentKind, NodeId, SessionId, Sha256};
use warifu_testkit::{Dice, SeedTree};

use super::coordinator::Coordinator;
use super::world::World;

/// Of one node: nonces that it still knows are worth more than many.
const HOARD_MAX: usize = 24;
/// With fewer good ones, more are asked for.
const HOARD_LEAST: usize = 4;
/// Commitments that are asked for at once.
const GATHERED: u16 = 6;
/// Hoarded commitments are used for so long, mostly; afterwards the node should know nothing of them.
const FRESH_MILLIS: u64 = 25_000;
/// Answers to other coordinators, of a thousand, of which the lying one gets to know a commitment.
const OVERHEARD: u32 = 10;
/// Sessions that the adversary remembers the keys of.
const STOLEN_MAX: usize = 60;

pub(super) struct Adversary {
    pub(super) dice: Dice,
    /// Sessions whose keys it has, oldest first.
    stolen: VecDeque<Stolen>,
    /// Commands that nobody who may say them has said, by digest.
    forged: BTreeSet<[u8; 32]>,
    ambush: Option<stops::Ambush>,
    /// What the state is to be taken for at positions of forged snapshots.
    forged_marks: BTreeMap<u64, Sha256>,
    /// Numbers of sessions that were used up for stolen requests.
    numbers: u32,
}

#[derive(Clone, Debug)]
pub(super) struct Stolen {
    pub(super) session: SessionId,
    pub(super) credential: CredentialId,
    /// Number of its key.
    pub(super) key: u64,
    /// What its holder may sign.
    pub(super) kind: DocumentKind,
}

/// Commitments that a lying coordinator keeps for itself, and since when.
pub(super) type Hoard = VecDeque<(u64, FreshCommitments)>;

impl Adversary {
    pub(super) fn new(tree: &SeedTree) -> Self {
        Self {
            dice: tree.rng("adversary", 0),
            stolen: VecDeque::new(),
            forged: BTreeSet::new(),
            ambush: None,
            forged_marks: BTreeMap::new(),
            numbers: 0,
        }
    }

    /// Keeps what it has stolen and forged before a recovery.
    pub(super) fn continue_from(&mut self, before: &Self) {
        self.stolen.clone_from(&before.stolen);
        self.forged.clone_from(&before.forged);
    }

    /// A session's key gets into its hands.
    pub(super) fn steal(&mut self, stolen: Stolen) {
        if self.stolen.len() == STOLEN_MAX {
            self.stolen.pop_front();
        }
        self.stolen.push_back(stolen);
    }

    /// Remembers that nobody who may say this command has said it.
    pub(super) fn note_forged(&mut self, command: &Command) {
        self.forged.insert(digest(command));
    }

    /// Has corrupt nodes sign that the state at a position was this one.
    pub(super) fn note_forged_mark(&mut self, index: u64, mark: Sha256) {
        self.forged_marks.insert(index, mark);
    }

    /// What corrupt nodes say of a position.
    pub(super) fn forged_mark(&self, index: u64) -> Option<Sha256> {
        self.forged_marks.get(&index).copied()
    }

    pub(super) fn has_forged(&self, command: &Command) -> bool {
        self.forged.contains(&digest(command))
    }
}

/// Keeps commitments back, the newest of them.
pub(super) fn hoard(hoard: &mut Hoard, now: u64, fresh: impl IntoIterator<Item = FreshCommitments>) {
    hoard.extend(fresh.into_iter().map(|one| (now, one)));
    while hoard.len() > HOARD_MAX {
        hoard.pop_front();
    }
}

pub(super) fn digest(command: &Command) -> [u8; 32] {
    sha256(&postcard::to_vec(command).expect("commands serialize"))
}

impl Coordinator {
    /// Whether it has few commitments of a node that are still good.
    fn is_short_of(&self, site: NodeId, now: u64) -> bool {
        self.hoard
            .get(&site)
            .is_none_or(|kept| kept.iter().filter(|(at, _)| now < at + FRESH_MILLIS).count() < HOARD_LEAST)
    }
}

impl World {
    /// The coordinator that lies, if it runs.
    fn liar(&self) -> Option<usize> {
        self.coordinators.iter().position(|one| one.lies && one.is_up)
    }

    pub(super) fn attack(&mut self) {
        let Some(liar) = self.liar() else { return };
        self.gather_commitments(liar);
        match self.adversary.dice.below(100) {
            0..25 => self.attack_log(liar),
            25..60 => self.attack_what_is_stopped(liar),
            _ => self.attack_site(liar),
        }
    }

    /// Keeps what a node has offered to another coordinator, to use it as if it had been offered to the lying one.
    pub(super) fn overhear(&mut self, asked: usize, site: NodeId, commitments: &[FreshCommitments]) {
        let Some(liar) = self.liar().filter(|liar| *liar != asked) else { return };
        if let Some(one) = commitments.first()
            && self.adversary.dice.permille(OVERHEARD)
        {
            hoard(self.coordinators[liar].hoard.entry(site).or_default(), self.now, [one.clone()]);
            self.counters.injected("commitment of another coordinator taken", 1);
        }
    }

    /// Asks for commitments beside those that signatures take.
    fn gather_commitments(&mut self, liar: usize) {
        // Nodes that were removed run on for a while, and know nonces.
        let sites: Vec<NodeId> = self.reached.keys().chain(&self.gone).copied().collect();
        let Some(site) = self.adversary.dice.pick(&sites).copied() else { return };
        if self.coordinators[liar].is_short_of(site, self.now) {
            self.ask_and_hoard(liar, site, SignCall::Commitments { count: GATHERED });
        }
    }
}
