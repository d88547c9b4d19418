//! What goes wrong in one attempt: a fault that is aimed at one of its steps, and the lies of corrupt nodes.

use warifu_core::ceremony::GenerationEffect;
use warifu_protocol::generation::{GenerationFailure, GenerationStep, RoundMessage, RsaGeneration};
use warifu_protocol::{Blob, Command, NodeId};
use warifu_testkit::Dice;
use warifu_threshold::rsa::KeyOrder;

use crate::dealings::trial_key;
use crate::event::{Fault, Place};
use crate::plan::Misbehaviour;
use crate::world::World;

const AIMED: [Fault; 9] = [
    Fault::Crash,
    Fault::Crash,
    Fault::Crash,
    Fault::Full,
    Fault::Cut,
    Fault::Clone,
    Fault::Election,
    Fault::Replace,
    Fault::Roster,
];
/// The rounds of the set-up and the first batch, and those of an average attempt.
const ROUNDS: [u64; 2] = [11, 72];
/// Attempts, of a thousand, in which corrupt nodes lie. In the others, keys come about while they are there.
const LIED_IN: u32 = 750;
/// Proposals, of a thousand, that a node which falls silent keeps back.
const KEPT_BACK: u32 = 700;

#[derive(Clone, Copy)]
enum Moment {
    Joining,
    Round(u32),
    Storing,
    Confirming,
}

impl Moment {
    fn has_come(self, effect: &GenerationEffect) -> bool {
        match (self, effect) {
            (Self::Joining, GenerationEffect::RecordEpoch(_)) | (Self::Storing, GenerationEffect::Store(_)) => true,
            (Self::Round(round), GenerationEffect::Send { message, .. }) => message.round == round,
            (Self::Confirming, GenerationEffect::Propose(Command::RsaGeneration(signed))) => {
                matches!(signed.body.step, GenerationStep::Confirm { .. })
            }
            _ => false,
        }
    }
}

#[derive(Default)]
pub(super) struct Trouble {
    aimed: Option<(Moment, Fault)>,
    /// The round whose messages corrupt nodes alter or withhold; `None` if they are honest in this attempt.
    false_round: Option<u32>,
}

impl Trouble {
    /// `struck` is the chance of an aimed fault, in a thousand.
    pub(super) fn draw(dice: &mut Dice, struck: u32) -> Self {
        let [aimed_round, false_round] = [(); 2].map(|()| {
            let rounds = ROUNDS[usize::from(dice.permille(500))];
            dice.below(rounds) as u32
        });
        let moment =
            dice.pick(&[Moment::Joining, Moment::Round(aimed_round), Moment::Storing, Moment::Confirming]).copied();
        let aimed = moment.zip(dice.pick(&AIMED).copied()).filter(|_| dice.permille(struck));
        Self { aimed, false_round: dice.permille(LIED_IN).then_some(false_round) }
    }
}

impl World {
    /// Lets the aimed fault come if this effect is its moment, and puts a corrupt node's lie in.
    pub(super) fn trouble(&mut self, place: Place, effect: GenerationEffect) -> Option<GenerationEffect> {
        let trouble = &mut self.generating.trouble;
        if let Some((_, fault)) = trouble.aimed.take_if(|(moment, _)| !self.is_quiet && moment.has_come(&effect)) {
            self.counters.injected("generation: fault aimed at a step", 1);
            self.after(0, move |world| world.strike(fault));
        }
        let Some((mischief, round)) = self.sites.get(&place)?.mischief.zip(self.generating.trouble.false_round) else {
            return Some(effect);
        };
        Some(match effect {
            GenerationEffect::Send { to, message } if message.round == round => {
                GenerationEffect::Send { to, message: self.false_message(mischief, place.node, to, message)? }
            }
            GenerationEffect::Propose(Command::RsaGeneration(signed)) => {
                let body =
                    RsaGeneration { epoch: signed.body.epoch, step: self.false_step(mischief, signed.body.step)? };
                GenerationEffect::Propose(Command::RsaGeneration(self.sites.get(&place)?.identity.sign(body)))
            }
            effect => effect,
        })
    }

    fn false_message(
        &mut self,
        mischief: Misbehaviour,
        from: NodeId,
        to: NodeId,
        mut message: RoundMessage,
    ) -> Option<RoundMessage> {
        let is_victim = self.reached.keys().find(|node| **node != from) == Some(&to);
        let lie = match mischief {
            Misbehaviour::Withholds if is_victim => {
                self.counters.injected("generation: message withheld", 1);
                return None;
            }
            Misbehaviour::FalseRound1 => "generation: false message to all",
            Misbehaviour::FalseRound2 if is_victim => "generation: false message to one",
            _ => return Some(message),
        };
        match message.body.0.last_mut() {
            Some(byte) => *byte ^= 1,
            None => message.body.0.push(0),
        }
        self.counters.injected(lie, 1);
        Some(message)
    }

    fn false_step(&mut self, mischief: Misbehaviour, step: GenerationStep) -> Option<GenerationStep> {
        let dice = &mut self.adversary.dice;
        let (lie, step) = match (mischief, step) {
            (Misbehaviour::FalseConfirm, GenerationStep::Confirm { context, key }) => {
                let own = trial_key().deal(KeyOrder::decode(key.as_slice()).ok()?.members(), &mut dice.0);
                (
                    "generation: another key confirmed",
                    Some(GenerationStep::Confirm { context, key: Blob(own.order.encode()) }),
                )
            }
            (Misbehaviour::AccusesFalsely, GenerationStep::Confirm { .. }) => {
                let (cause, suspects) = (GenerationFailure::CheckFailed, self.log.cluster().node_ids());
                ("generation: good key aborted", Some(GenerationStep::Abort { cause, suspects }))
            }
            (Misbehaviour::FallsSilent, _) if dice.permille(KEPT_BACK) => ("generation: entry kept back", None),
            (_, step) => return Some(step),
        };
        self.counters.injected(lie, 1);
        step
    }
}
