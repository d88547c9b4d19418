//! The plan of one run: cluster size, Byzantine nodes, faults and their frequency. All of it is derived from the seed.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use serde::Serialize;
use warifu_coordinator_core::limits::{EXCLUSION_MILLIS, SPARE_COMMITMENTS};
use warifu_protocol::genesis::FORMAT_STRICT;
use warifu_protocol::limits::DEALING_MILLIS_MAX;
use warifu_protocol::{GenesisBody, KeyRules, NodeId};
use warifu_testkit::{Dice, SeedTree, make_legacy};

use super::world::WARM_MILLIS_MAX;

/// Faults are on for this long by default, in virtual milliseconds.
pub const SAFETY_MILLIS: u64 = 60_000;
/// With faults off, everything must be well again within this time: a few retries of a repair, each of up to three
/// deadlines.
const LIVENESS_MILLIS_MAX: u64 = 240_000;

/// Longest that a message is on its way, and that a node hears of an entry later than others, when nothing is wrong.
pub(super) const DELAY_USUAL: u64 = 5;
pub(super) const LAG_USUAL: u64 = 30;

/// Runs with many holders, of a thousand: few, since the arithmetic of their keys takes as long as several others.
const MANY_HOLDERS: u32 = 50;
/// Runs whose coordinators keep as many commitments as real ones, of a thousand. Others find their pools empty more
/// often, and spend less arithmetic on commitments that nobody uses.
const USUAL_SPARE: u32 = 100;
/// Runs in which a second holder has an RSA key, of a thousand. A node takes several times as long with such a key as with
/// an Ed25519 key.
const SECOND_RSA: u32 = 150;
/// Runs that are about something, of a thousand.
const FOCUSED: u32 = 200;
/// Runs that begin with a stored cluster, of a thousand.
const STORED: u32 = 200;
/// The seeds below this found a cluster of today, because tests rely on their plans.
const FIRST_STORED_SEED: u64 = 10;
/// n and t in runs that generate RSA keys. A key costs seconds at each node, so most clusters are the smallest.
const GENERATING_CLUSTERS: [(u8, u8); 5] = [(3, 2), (3, 2), (3, 2), (4, 2), (5, 3)];
/// Random faults that end an attempt are so many times rarer in these runs, or none would reach its last steps.
const GENERATION_CALM: u64 = 8;
/// Time for a silent attempt to end, for the shortest pauses, and for refreshes to give way.
const GENERATION_MILLIS_MAX: u64 = 600_000;
/// n and t in runs that renew, and the chance in a thousand that such a run has a recovery.
const RENEWING_CLUSTERS: [(u8, u8); 2] = [(3, 2), (5, 3)];
const RENEWAL_RECOVERS: u32 = 400;
/// n and t in runs that recover.
const RECOVERING_CLUSTERS: [(u8, u8); 5] = [(3, 2), (4, 3), (5, 3), (5, 3), (5, 3)];

/// The cluster that a run begins with. The number is the version of its log before the upgrade.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub enum Origin {
    /// A strict cluster at the newest version, which is not upgraded.
    Current,
    /// Its nodes are upgraded one by one while there are faults.
    Strict5,
    /// The same, and it is then converted.
    Legacy5,
    /// All its nodes start with the present release. Its log jumps, and it is converted.
    Legacy1,
}

impl Origin {
    const STORED: [Self; 4] = [Self::Strict5, Self::Strict5, Self::Legacy5, Self::Legacy1];

    fn draw(seed: u64, dice: &mut Dice) -> Self {
        let is_stored = seed >= FIRST_STORED_SEED && dice.permille(STORED);
        dice.pick(&Self::STORED).copied().filter(|_| is_stored).unwrap_or(Self::Current)
    }

    /// Gives a genesis the format of such a cluster.
    pub(super) fn shape(self, body: &mut GenesisBody, rules: KeyRules) {
        match self {
            Self::Current => body.make_strict(rules),
            Self::Strict5 => {
                body.make_strict(rules);
                body.format = FORMAT_STRICT;
            }
            Self::Legacy5 | Self::Legacy1 => make_legacy(body),
        }
    }
}

/// What a corrupt node does differently from an honest one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub enum Misbehaviour {
    FalseShares,
    /// It refuses whatever it is asked to sign.
    Refuses,
    FalseCommitments,
    /// It logs wrong round-1 packages, and wrong pieces of RSA keys.
    FalseRound1,
    /// It sends one recipient wrong round-2 packages or seeds.
    FalseRound2,
    /// It keeps round-2 packages, seeds and parts of repairs back.
    Withholds,
    AccusesFalsely,
    FalseConfirm,
    FalseRepair,
    /// It signs a state root that it does not have.
    FalseRoot,
    /// It gives receipts and goes on signing.
    FalseReceipts,
    /// It gives commitments, and mostly does not answer when it is asked for shares.
    FallsSilent,
}

impl Misbehaviour {
    const ALL: [Self; 12] = [
        Self::FalseShares,
        Self::Refuses,
        Self::FalseCommitments,
        Self::FalseRound1,
        Self::FalseRound2,
        Self::Withholds,
        Self::AccusesFalsely,
        Self::FalseConfirm,
        Self::FalseRepair,
        Self::FalseRoot,
        Self::FalseReceipts,
        Self::FallsSilent,
    ];
    /// Those that affect the generation of an RSA key.
    const IN_GENERATION: [Self; 6] = [
        Self::FalseRound1,
        Self::FalseRound2,
        Self::Withholds,
        Self::AccusesFalsely,
        Self::FalseConfirm,
        Self::FallsSilent,
    ];
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, ValueEnum)]
pub enum Focus {
    /// Lost shares, nodes that are replaced, added and removed, and key refreshes.
    Custody,
    /// Stops, and an adversary that tries to sign with what was stopped.
    Stops,
    /// An adversary that submits commands to the log, and a leader that forges them.
    Orders,
    /// Failing disks, old disk images, cloned nodes, and crashing processes.
    Disks,
    /// RSA keys that the nodes generate together. No seed chooses it, because a key takes as long as several runs.
    Generation,
    /// Recoveries from backups, and old machines that come back. No seed chooses it, because it runs several clusters.
    Recovery,
    /// Switches to next keys and handovers of cards, in some runs with backups and a recovery. No seed chooses it.
    Renewal,
    /// Disks that hang, links that work in one direction and clocks that jump by a year, one at a time and among honest
    /// nodes. The coordinators' lights must show each lasting failure. No seed chooses it.
    Outages,
    /// An agent that crashes at every step of a script of repeated calls, logins, lost messages and failing writes. One id
    /// must never get two different signatures. No seed chooses it.
    Agent,
}

impl Focus {
    const DRAWN: [Self; 4] = [Self::Custody, Self::Stops, Self::Orders, Self::Disks];

    /// Has more of it happen than chance would.
    fn sharpen(self, faults: &mut Faults, dice: &mut Dice) {
        match self {
            Self::Custody => {
                faults.replace_every = dice.between(8_000, 20_000);
                faults.rot_every = dice.between(3_000, 8_000);
                faults.roster_every = dice.between(8_000, 20_000);
            }
            Self::Stops => {
                faults.attack_every = dice.between(60, 150);
                faults.ambush = dice.between(400, 900) as u32;
                faults.leader_censors = true;
            }
            Self::Orders => {
                faults.attack_every = dice.between(60, 150);
                faults.leader_forges = dice.between(100, 300) as u32;
            }
            Self::Disks => {
                faults.crash_every = dice.between(3_000, 8_000);
                faults.restore_every = dice.between(8_000, 20_000);
                faults.clone_every = dice.between(8_000, 20_000);
                faults.write_fails = dice.between(1, 6) as u32;
                faults.attack_every = dice.between(60, 300);
            }
            Self::Generation => {
                let Faults { crash_every, full_every, restore_every, clone_every, replace_every, roster_every, .. } =
                    faults;
                for every in [crash_every, full_every, restore_every, clone_every, replace_every, roster_every] {
                    *every *= GENERATION_CALM;
                }
                if dice.below(GENERATION_CALM) > 0 {
                    (faults.crash_at_effect, faults.write_fails) = (0, 0);
                }
                faults.attack_every *= GENERATION_CALM;
                faults.leader_forges = faults.leader_forges.max(1);
                faults.generation_struck = dice.between(300, 800) as u32;
            }
            Self::Outages => *faults = Faults { duplicate: faults.duplicate, ..Faults::none() },
            Self::Agent => *faults = Faults::none(),
            Self::Renewal => {
                // A next key needs every node, and a change of nodes sends its order back for approval.
                faults.replace_every *= 2;
                faults.roster_every *= 2;
                faults.rot_every = dice.between(5_000, 15_000);
            }
            Self::Recovery => {
                // A disk that is set back or copied counts as one of the f liars, and the corrupt site is that one.
                (faults.restore_every, faults.clone_every) = (0, 0);
                faults.roster_every = 0;
                faults.leader_censors = true;
                faults.backup_missed = dice.between(0, 200) as u32;
            }
        }
    }
}

/// How often what goes wrong. Chances are in a thousand; 0 is never. Times are in virtual milliseconds.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Faults {
    /// A message is lost.
    pub loss: u32,
    /// A message arrives twice.
    pub duplicate: u32,
    /// Longest time on the way.
    pub delay_max: u64,
    /// A one-way cut between two parties, about this often.
    pub cut_every: u64,
    /// A process is killed, about this often.
    pub crash_every: u64,
    /// A process dies just before or after an effect.
    pub crash_at_effect: u32,
    /// A write fails, whether or not it got to the disk.
    pub write_fails: u32,
    /// A write takes up to five seconds.
    pub write_slow: u32,
    /// A disk is full for a while, about this often.
    pub full_every: u64,
    /// An old image of a disk is put back, about this often.
    pub restore_every: u64,
    /// A copy of a node is started from its disk, about this often.
    pub clone_every: u64,
    /// Furthest that clocks are off.
    pub skew_max: u64,
    /// A clock jumps, about this often.
    pub jump_every: u64,
    /// A coordinator is killed, about this often.
    pub coordinator_crash_every: u64,
    /// A leader changes, about this often.
    pub election_every: u64,
    /// A leader changes commands that it is given, or brings in its own. Such a leader also forks the log, and stamps
    /// entries with old versions.
    pub leader_forges: u32,
    /// A leader keeps stopping orders back.
    pub leader_censors: bool,
    /// A node hears of entries so much later.
    pub log_lag_max: u64,
    /// Entries that leaders keep; a node that lacks older ones gets a snapshot. 0 keeps all.
    pub log_kept: u64,
    /// The adversary, with a coordinator of its own, asks for something it should not get, about this often.
    pub attack_every: u64,
    /// A stop meets an ambush: those who would stop are cut off from nodes that the adversary still reaches.
    pub ambush: u32,
    /// A node is replaced by order on a new store, about this often.
    pub replace_every: u64,
    /// A share is gone from a disk, about this often.
    pub rot_every: u64,
    /// A node comes or goes for good, about this often.
    pub roster_every: u64,
    /// A fault is aimed at one step of an attempt to generate an RSA key.
    pub generation_struck: u32,
    /// A site does not store a backup point.
    pub backup_missed: u32,
}

#[derive(Clone, Debug, Serialize)]
pub struct FaultPlan {
    pub seed: u64,
    pub nodes: u8,
    pub threshold: u8,
    pub liars: u8,
    /// Whether t may be less than a majority of the nodes, so that more can come.
    pub minority: bool,
    /// Every kind of key is allowed, in a legacy cluster after its conversion.
    pub origin: Origin,
    /// Coordinators; the last one lies if [`Faults::attack_every`] is set, and then there are two at least.
    pub coordinators: u8,
    /// Commitments that coordinators keep of each node without any demand.
    pub spare: u8,
    pub holders: u8,
    /// The first so many of these get RSA keys while there are faults; the others have Ed25519 keys.
    pub rsa_holders: u8,
    /// What it is mostly about; nothing, mostly.
    pub focus: Option<Focus>,
    /// Whether every holder has logged in before faults begin; otherwise keys are made, certified and bound while they
    /// are on.
    pub warms_up: bool,
    /// How long faults are on.
    pub safety_millis: u64,
    /// How often the cluster is lost and recovered before that, each time after up to half as long.
    pub recoveries: u8,
    /// Corrupt nodes, at most t−1.
    pub corrupt: BTreeMap<NodeId, Misbehaviour>,
    pub faults: Faults,
}

impl FaultPlan {
    /// Longest until everything is well again once faults are off. Coordinators leave out who gave them what is false,
    /// repaired or not: where that can be so many that too few are left, nothing is signed before they are asked again.
    /// A dealing that a fault has ended is given up when its time is over.
    pub(super) fn liveness_millis_max(&self) -> u64 {
        let named =
            |mischief: &Misbehaviour| matches!(mischief, Misbehaviour::FalseShares | Misbehaviour::FalseCommitments);
        let left_out = self.corrupt.values().filter(|mischief| named(mischief)).count();
        let too_few_are_left = usize::from(self.nodes) < left_out + usize::from(self.threshold);
        let exclusion = if too_few_are_left { EXCLUSION_MILLIS } else { 0 };
        let dealing = if self.rsa_holders > 0 { DEALING_MILLIS_MAX } else { 0 };
        // The pause after a void attempt is about as long as all those before it.
        let generation = if self.generates() { GENERATION_MILLIS_MAX + 2 * self.safety_millis } else { 0 };
        LIVENESS_MILLIS_MAX + exclusion + dealing + generation
    }

    /// Returns the longest time for which the first cluster is set up without faults.
    pub(super) fn calm_millis(&self) -> u64 {
        // The jump is over within a second, so only faults from the very start can meet it.
        if self.origin == Origin::Legacy1 && !self.warms_up { 0 } else { WARM_MILLIS_MAX }
    }

    /// Returns the nodes that begin with the release before the present one.
    pub(super) fn outdated(&self) -> BTreeSet<NodeId> {
        let is_outdated = matches!(self.origin, Origin::Strict5 | Origin::Legacy5);
        (1..=self.nodes).filter(|_| is_outdated).filter_map(NodeId::new).collect()
    }

    /// Whether the nodes generate RSA keys.
    pub(super) fn generates(&self) -> bool {
        self.focus == Some(Focus::Generation)
    }

    /// Makes it a small cluster that can generate keys, mostly with t − 1 nodes that disturb this.
    fn for_generation(self, dice: &mut Dice) -> Self {
        let (nodes, threshold) = *dice.pick(&GENERATING_CLUSTERS).expect("the list is not empty");
        let count = if dice.permille(700) { threshold - 1 } else { 0 };
        let liar =
            |_| NodeId::new(dice.between(1, nodes.into()) as u8).zip(dice.pick(&Misbehaviour::IN_GENERATION).copied());
        let (corrupt, liars) = ((0..count).filter_map(liar).collect(), u8::from(nodes >= 5));
        Self { nodes, threshold, liars, corrupt, minority: true, holders: 2, rsa_holders: 1, warms_up: false, ..self }
    }

    /// Makes it a small cluster with RSA keys in its first point, mostly with f liars.
    fn for_recovery(self, dice: &mut Dice) -> Self {
        let (nodes, threshold) = *dice.pick(&RECOVERING_CLUSTERS).expect("the list is not empty");
        let plan = self.with_liars(nodes, threshold, dice);
        Self { recoveries: dice.between(1, 2) as u8, rsa_holders: 2, ..plan }
    }

    /// Gives it this size, mostly f liars, and three holders who have logged in before the faults.
    fn with_liars(self, nodes: u8, threshold: u8, dice: &mut Dice) -> Self {
        let liars = u8::from(nodes >= 5);
        let liar = NodeId::new(dice.between(1, nodes.into()) as u8).zip(dice.pick(&Misbehaviour::ALL).copied());
        let corrupt = liar.into_iter().filter(|_| liars > 0 && dice.permille(700)).collect();
        Self { nodes, threshold, liars, corrupt, holders: 3, warms_up: true, ..self }
    }

    /// Whether holders change their keys and cards.
    pub(super) fn renews(&self) -> bool {
        self.focus == Some(Focus::Renewal)
    }

    /// Makes it a small cluster that can generate keys, with one RSA key and two Ed25519 keys to change.
    fn for_renewal(mut self, dice: &mut Dice) -> Self {
        let (nodes, threshold) = *dice.pick(&RENEWING_CLUSTERS).expect("the list is not empty");
        let recovers = dice.permille(RENEWAL_RECOVERS);
        if recovers {
            Focus::Recovery.sharpen(&mut self.faults, dice);
        }
        Self { recoveries: recovers.into(), rsa_holders: 1, ..self.with_liars(nodes, threshold, dice) }
    }

    pub(super) fn has_outages(&self) -> bool {
        self.focus == Some(Focus::Outages)
    }

    /// Makes it an honest cluster at work, so that every failure has one known cause.
    fn for_outages(self, dice: &mut Dice) -> Self {
        let (nodes, threshold) = *dice.pick(&RECOVERING_CLUSTERS).expect("the list is not empty");
        let plan = self.with_liars(nodes, threshold, dice);
        Self { corrupt: BTreeMap::new(), origin: Origin::Current, coordinators: 2, holders: 4, ..plan }
    }

    pub(super) fn has_agent(&self) -> bool {
        self.focus == Some(Focus::Agent)
    }

    /// Makes it the smallest honest cluster, whose one holder has an RSA key, because its script is played many times.
    fn for_agent(self, dice: &mut Dice) -> Self {
        Self { origin: Origin::Current, coordinators: 2, holders: 1, rsa_holders: 1, ..self.with_liars(3, 2, dice) }
    }

    /// Draws a run: about `focus`, or about what is drawn too.
    pub fn draw(seed: u64, safety_millis: u64, focus: Option<Focus>) -> Self {
        let tree = SeedTree::new(seed);
        let mut dice = tree.rng("plan", 0);
        let nodes = *dice.pick(&[3, 4, 5, 5, 5, 5, 6, 7, 9]).unwrap_or(&5);
        let majority = nodes / 2 + 1;
        let threshold = dice.between(u64::from(majority), u64::from((nodes - 1).min(majority + 1))) as u8;
        // A genesis takes every f below t.
        let liars = match nodes {
            0..5 => 0,
            5..7 => 1,
            _ => dice.between(1, u64::from(threshold - 1)) as u8,
        };
        let mut faults = Faults::draw(&mut tree.rng("faults", 0));
        let mut lens = tree.rng("focus", 0);
        let drawn = lens.permille(FOCUSED).then(|| lens.pick(&Focus::DRAWN).copied()).flatten();
        let focus = focus.or(drawn);
        if let Some(focus) = focus {
            focus.sharpen(&mut faults, &mut lens);
        }
        let least = if faults.attack_every > 0 { 2 } else { 1 };
        let mut plan = Self {
            seed,
            nodes,
            threshold,
            liars,
            minority: dice.permille(300),
            origin: Origin::draw(seed, &mut tree.rng("origin", 0)),
            coordinators: dice.between(least, 3) as u8,
            spare: if dice.permille(USUAL_SPARE) { SPARE_COMMITMENTS as u8 } else { dice.between(1, 4) as u8 },
            rsa_holders: 1 + u8::from(tree.rng("rsa", 0).permille(SECOND_RSA)),
            holders: if dice.permille(MANY_HOLDERS) { dice.between(5, 8) } else { dice.between(2, 4) } as u8,
            focus,
            warms_up: dice.permille(650),
            safety_millis,
            recoveries: 0,
            corrupt: BTreeMap::new(),
            faults,
        };
        if dice.permille(500) {
            // As often at most f, for which stops promise more, as up to t-1.
            let most = if dice.permille(500) { liars } else { threshold - 1 };
            for _ in 0..dice.between(0, u64::from(most)) {
                let site = NodeId::new(dice.between(1, u64::from(nodes)) as u8);
                if let (Some(site), Some(mischief)) = (site, dice.pick(&Misbehaviour::ALL)) {
                    plan.corrupt.insert(site, *mischief);
                }
            }
        }
        match focus {
            Some(Focus::Generation) => plan.for_generation(&mut lens),
            Some(Focus::Recovery) => plan.for_recovery(&mut lens),
            Some(Focus::Renewal) => plan.for_renewal(&mut lens),
            Some(Focus::Outages) => plan.for_outages(&mut lens),
            Some(Focus::Agent) => plan.for_agent(&mut lens),
            _ => plan,
        }
    }

    /// Whether no more nodes lie than stops are promised against.
    pub fn within_liars(&self) -> bool {
        self.corrupt.len() <= usize::from(self.liars)
    }
}

impl Faults {
    /// Each is on in about every other run, with its own intensity. Drawn in the order of these lines.
    fn draw(dice: &mut Dice) -> Self {
        let sometimes = |dice: &mut Dice, least, most| if dice.permille(450) { dice.between(least, most) } else { 0 };
        Self {
            loss: sometimes(dice, 1, 150) as u32,
            duplicate: sometimes(dice, 1, 150) as u32,
            crash_at_effect: sometimes(dice, 1, 8) as u32,
            write_fails: sometimes(dice, 1, 4) as u32,
            write_slow: sometimes(dice, 1, 40) as u32,
            leader_forges: sometimes(dice, 1, 200) as u32,
            cut_every: sometimes(dice, 1_500, 15_000),
            crash_every: sometimes(dice, 4_000, 20_000),
            full_every: sometimes(dice, 15_000, 40_000),
            restore_every: sometimes(dice, 15_000, 60_000),
            clone_every: sometimes(dice, 15_000, 60_000),
            jump_every: sometimes(dice, 8_000, 40_000),
            coordinator_crash_every: sometimes(dice, 8_000, 30_000),
            election_every: sometimes(dice, 4_000, 20_000),
            replace_every: sometimes(dice, 20_000, 50_000),
            rot_every: sometimes(dice, 8_000, 30_000),
            roster_every: sometimes(dice, 10_000, 40_000),
            delay_max: if dice.permille(700) { dice.between(DELAY_USUAL, 400) } else { DELAY_USUAL },
            skew_max: if dice.permille(400) { dice.between(10, 12_000) } else { 0 },
            leader_censors: dice.permille(250),
            log_lag_max: if dice.permille(500) { dice.between(50, 6_000) } else { LAG_USUAL },
            log_kept: if dice.permille(500) { dice.between(4, 60) } else { 0 },
            // What an adversary asks for costs little, and finds more than anything else does.
            attack_every: if dice.permille(750) { dice.between(60, 500) } else { 0 },
            ambush: if dice.permille(500) { dice.between(100, 700) as u32 } else { 0 },
            generation_struck: 0,
            backup_missed: 0,
        }
    }

    /// No faults, as in the liveness phase.
    pub fn none() -> Self {
        Self { delay_max: DELAY_USUAL, log_lag_max: LAG_USUAL, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_plans_valid_survivable_cluster() {
        let (mut corrupt, mut many, mut stored) = (0, 0, 0);
        for seed in 0..500 {
            let plan = FaultPlan::draw(seed, SAFETY_MILLIS, None);
            assert!(plan.threshold >= 2 && plan.threshold < plan.nodes && plan.threshold * 2 > plan.nodes, "{plan:?}");
            assert!(plan.corrupt.len() < usize::from(plan.threshold), "{plan:?}");
            assert!(plan.liars < plan.threshold && (1..=plan.holders).contains(&plan.rsa_holders), "{plan:?}");
            stored += usize::from(plan.origin != Origin::Current);
            corrupt += usize::from(!plan.corrupt.is_empty());
            many += usize::from(plan.liars >= 2 && plan.corrupt.len() >= 2);
        }
        assert!(corrupt > 100, "{corrupt} of 500 plans have corrupt sites");
        assert!((70..130).contains(&stored), "{stored} of 500 plans begin with a stored cluster");
        assert!(many > 10, "{many} of 500 plans are for two liars and have two");
    }
}
