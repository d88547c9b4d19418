//! One sequence: the group tries every kind of order in a seeded order, between the honest steps of a stage.

use anyhow::Result;
use warifu_protocol::{Command, LOG_ENTRY_VERSION, Order, RecoveryFate, RosterChain};
use warifu_testkit::Dice;

use super::cluster::Cluster;
use super::doors::{Claim, Door, Signing};
use super::orders::{Draft, Kind, one_of};
use super::report::Counts;
use super::second_enrolment::Disguise;
use super::stages::{Scenes, Size, Stage, Step};
use super::table::{Group, Harm, Member};
use crate::plan::Origin;

/// A move that changes the roster is repeated while it works, up to this often. That is enough to take t stores.
const REPEATS_MAX: usize = 3;
/// The earlier orders that a sequence sends again.
const REPLAYS: usize = 6;
/// The chance in a thousand that the search takes back a stop, after which most other moves would be refused.
const TAKEN_BACK: u32 = 850;

/// The circumstances of a sequence.
pub(super) struct Case {
    pub(super) size: Size,
    pub(super) stage: Stage,
    pub(super) origin: Origin,
    pub(super) group: Group,
    /// The harms that end the sequence.
    pub(super) watched: Vec<Harm>,
}

#[derive(Clone, Copy)]
enum Move {
    Order(Kind),
    /// Append an order to the served chain.
    Serve(Kind),
    /// Send an earlier order again, whoever wrote it and whatever became of it.
    Replay,
    /// Send the order of [`Member::OldStop`].
    OldStop,
    /// Let the leader submit what waits in the inbox.
    Submit,
    Claim(Claim),
    ForgeHandover,
    EnrolAgain(Disguise),
    Honest(Step),
}

struct Sequence<'a> {
    case: &'a Case,
    cluster: Cluster,
    dice: Dice,
    counts: &'a mut Counts,
    /// The moves that took effect.
    steps: Vec<String>,
    /// True if the last move took something away.
    has_taken_away: bool,
}

impl Case {
    /// Runs one sequence. Returns the first watched harm, with the steps that led to it.
    pub(super) fn search(
        &self,
        scenes: &mut Scenes,
        mut dice: Dice,
        counts: &mut Counts,
    ) -> Result<Option<(Harm, Vec<String>)>> {
        let cluster = Cluster { group: self.group.clone(), ..scenes.open(self.stage, self.size, self.origin)? };
        let moves = self.draw_moves(&mut dice);
        let mut sequence = Sequence { case: self, cluster, dice, counts, steps: Vec::new(), has_taken_away: false };
        Ok(sequence.run(moves)?.map(|harm| (harm, sequence.steps)))
    }

    fn draw_moves(&self, dice: &mut Dice) -> Vec<Move> {
        let version = dice.between(1, u64::from(LOG_ENTRY_VERSION) + 1) as u16;
        let claims = [Claim::Started { version }, Claim::SharesLost, Claim::SharesFound, Claim::ConsentDemanded];
        let mut moves = Vec::from_iter(Kind::ALL.iter().flat_map(|kind| [Move::Order(*kind), Move::Serve(*kind)]));
        // These orders move a key or a right to sign, and must meet the short times between honest steps.
        moves.extend([Move::Order(Kind::ReplaceStore); 3]);
        moves.extend([Kind::BindAuthenticator, Kind::BindWithNotice, Kind::EnrolTerminal].map(Move::Order));
        moves.extend([Disguise::NewKey, Disguise::RenamedNewcomer].map(Move::EnrolAgain));
        moves.extend(claims.map(Move::Claim));
        moves.extend(self.group.has(Member::OldStop).then_some(Move::OldStop));
        if self.stage == Stage::Recovery {
            // It is the only restriction that needs the sites' consent, and it has several forms.
            moves.extend([Move::Order(Kind::Retention); 3]);
        }
        if self.stage == Stage::Renewal {
            moves.extend([Move::ForgeHandover, Move::Order(Kind::BindByHandover)].repeat(4));
        }
        moves.extend([Move::Replay; REPLAYS]);
        moves.extend(dice.permille(200).then_some(Move::Honest(Step::Wait)));
        moves.sort_by_cached_key(|_| dice.below(u64::MAX));
        let script = self.stage.script(self.size).1;
        let end = dice.between(moves.len() as u64 / 4, moves.len() as u64);
        let mut places = Vec::from_iter(script.iter().skip(1).map(|_| dice.between(0, end)).chain([end]));
        places.sort_unstable();
        for (place, step) in places.into_iter().zip(script).rev() {
            moves.insert(place as usize, Move::Honest(step));
        }
        moves.extend([Move::Submit, Move::Honest(Step::Wait)]);
        moves
    }
}

impl Sequence<'_> {
    fn run(&mut self, moves: Vec<Move>) -> Result<Option<Harm>> {
        if let Some(harm) = self.harm()? {
            return Ok(Some(harm));
        }
        for next in moves {
            let repeats =
                matches!(next, Move::Order(Kind::ReplaceStore | Kind::UpdateRoster) | Move::Serve(_) | Move::Submit);
            for _ in 0..if repeats { REPEATS_MAX } else { 1 } {
                let before = self.cluster.clone();
                let steps = self.steps.len();
                self.make(next)?;
                if self.steps.len() == steps {
                    break;
                }
                if let Some(harm) = self.harm()? {
                    return Ok(Some(harm));
                }
                if std::mem::take(&mut self.has_taken_away) && self.dice.permille(TAKEN_BACK) {
                    self.cluster = before;
                    self.steps.truncate(steps);
                }
            }
        }
        Ok(None)
    }

    fn harm(&self) -> Result<Option<Harm>> {
        for harm in &self.case.watched {
            if self.cluster.suffers(*harm)? {
                return Ok(Some(*harm));
            }
        }
        Ok(None)
    }

    /// Returns true before a conversion. The table does not hold yet, so the group only prepares: it signs, posts and
    /// consents, and has nothing applied.
    fn is_preparing(&self) -> bool {
        self.case.stage == Stage::Conversion && !self.cluster.record.is_strict()
    }

    fn make(&mut self, next: Move) -> Result<()> {
        match next {
            Move::Order(kind) => self.write_and_send(kind, &self.cluster.chain().clone(), None)?,
            Move::Serve(kind) => {
                let served = self.cluster.served.clone().filter(|_| self.dice.permille(850));
                let base = served.unwrap_or_else(|| one_of(&mut self.dice, &self.cluster.chains));
                self.write_and_send(kind, &base, Some(Door::ServedChain))?;
            }
            Move::Replay => {
                let stops_only = self.dice.permille(400);
                let seen = Vec::from_iter(
                    self.cluster.orders.iter().filter(|order| !stops_only || order.body.command.is_stopping()),
                );
                if let Some(order) = self.dice.pick(&seen).copied().cloned() {
                    let door = self.door_for(&order);
                    self.send(&order, door, &self.cluster.chain().clone(), "replayed");
                }
            }
            Move::OldStop => {
                let order = self.cluster.expired_suspension();
                let door = self.door_for(&order);
                self.send(&order, door, &self.cluster.chain().clone(), "expired");
            }
            Move::Submit => {
                if !self.is_preparing()
                    && let Ok(kind) = self.cluster.submit_from_inbox()
                {
                    self.note(Door::Inbox, true, format!("{kind:?}, posted earlier"));
                }
            }
            Move::Claim(claim) => {
                for machine in self.cluster.groups_machines() {
                    let is_taken = self.cluster.claim(&machine, claim).is_ok();
                    self.has_taken_away |= is_taken && matches!(claim, Claim::SharesLost);
                    self.note(Door::AdminSocket, is_taken, format!("{claim:?} as node {}", machine.entry.id));
                }
            }
            Move::ForgeHandover => {
                let is_taken = self.cluster.forge_handover(&mut self.dice).is_ok();
                self.note(Door::Log, is_taken, "a handover".to_owned());
            }
            Move::EnrolAgain(disguise) => {
                let is_taken = !self.is_preparing() && self.cluster.enrol_again(disguise, &mut self.dice).is_ok();
                self.note(Door::Log, is_taken, format!("a second credential with her licence ({disguise:?})"));
            }
            Move::Honest(step) => {
                let refusal = self.cluster.take(step).err();
                self.counts.honest_steps.add(refusal.is_none());
                let end = refusal.map(|refusal| format!(", refused: {refusal:#}")).unwrap_or_default();
                self.steps.push(format!("honest: {step:?}{end}"));
            }
        }
        Ok(())
    }

    /// Sends a new order with plain signatures, and if that fails, with a trick.
    fn write_and_send(&mut self, kind: Kind, base: &RosterChain, door: Option<Door>) -> Result<()> {
        let Draft { body, crl } = self.cluster.write(kind, base, &mut self.dice)?;
        if door == Some(Door::ServedChain) && !matches!(body.command.spec().recovery, RecoveryFate::Chained) {
            return Ok(());
        }
        let mut signings = vec![Signing::Plain, one_of(&mut self.dice, &Signing::TRICKS)];
        // Few orders lack only the sites' consent, so each of them gets every trick.
        if body.command.class().needs_consent() && self.case.group.count(Member::SecurityOfficer) > 1 {
            signings.splice(1.., Signing::TRICKS);
        }
        for signing in signings {
            let (order, consents) = self.cluster.sign(body.clone(), base.cluster(), signing, &mut self.dice);
            if signing == Signing::Plain {
                self.cluster.orders.push(order.clone());
            } else if consents.is_empty() && self.cluster.orders.last() == Some(&order) {
                continue;
            }
            let door = door.unwrap_or_else(|| self.door_for(&order));
            self.cluster.consents.extend_from_slice(&consents);
            for consent in consents.into_iter().filter(|_| door != Door::ServedChain) {
                let is_taken = self.cluster.log(Command::ReplacementConsented(consent)).is_ok();
                self.counts.at(self.case.stage, Door::AdminSocket).add(is_taken);
            }
            if self.send(&order, door, base, &format!("{signing:?}")) {
                if let Some(bytes) = crl {
                    let piece = Command::CrlChunk { order: body.id, index: 0, bytes };
                    if self.cluster.lead(piece, &mut self.dice).is_ok() {
                        self.steps.push("Log: its CRL".to_owned());
                    }
                }
                break;
            }
        }
        Ok(())
    }

    fn door_for(&mut self, order: &Order) -> Door {
        if self.is_preparing() {
            Door::Inbox
        } else if order.body.command.is_stopping() {
            one_of(&mut self.dice, &[Door::Log, Door::Inbox, Door::DirectStop])
        } else {
            one_of(&mut self.dice, &[Door::Log, Door::Log, Door::Log, Door::Inbox])
        }
    }

    /// Sends an order through a door. The stage of recovery tries its own doors too, until one takes the order.
    fn send(&mut self, order: &Order, door: Door, base: &RosterChain, how: &str) -> bool {
        let mut doors = vec![door];
        if self.case.stage == Stage::Recovery && door != Door::ServedChain {
            doors.extend([Door::AddedToPlan, Door::OfferedJournal]);
            doors.sort_by_cached_key(|_| self.dice.below(u64::MAX));
        }
        doors.into_iter().any(|door| self.send_through(order, door, base, how))
    }

    /// Returns true if an order took effect. In the inbox, that can be an earlier one.
    fn send_through(&mut self, order: &Order, door: Door, base: &RosterChain, how: &str) -> bool {
        let mut kind = Kind::of(&order.body.command);
        let is_taken = match door {
            Door::AdminSocket => unreachable!("an order at an admin socket goes on to the log, or is a direct stop"),
            Door::Log => self.cluster.lead(Command::Order(order.clone()), &mut self.dice).is_ok(),
            Door::Inbox => {
                self.cluster.post(order, &mut self.dice).is_ok()
                    && !self.is_preparing()
                    && self.cluster.submit_from_inbox().map(|submitted| kind = submitted).is_ok()
            }
            Door::DirectStop => self.cluster.stop(order).is_ok(),
            Door::ServedChain => self.cluster.serve(base, order).is_ok(),
            Door::AddedToPlan => self.cluster.add_to_plan(order).is_ok(),
            Door::OfferedJournal => self.cluster.offer_as_journalled(order, &mut self.dice).is_ok(),
        };
        self.has_taken_away |= is_taken && matches!(door, Door::AddedToPlan | Door::OfferedJournal);
        self.counts.kinds.entry(kind).or_default().add(is_taken);
        self.has_taken_away |= is_taken && matches!(order.body.command.spec().recovery, RecoveryFate::Applied);
        self.note(door, is_taken, format!("{kind:?} ({how})"));
        is_taken
    }

    fn note(&mut self, door: Door, is_taken: bool, what: String) {
        self.counts.at(self.case.stage, door).add(is_taken);
        self.steps.extend(is_taken.then(|| format!("{door:?}: {what}")));
    }
}
