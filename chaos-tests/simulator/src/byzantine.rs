//! The behaviour of Byzantine nodes. Each runs the honest cores and alters their output. Only actual alterations are
//! counted.

use warifu_core::ceremony::CeremonyEffect;
use warifu_core::identity::NodeIdentity;
use warifu_core::registry::{MemoryStore, Registry as _};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::{CeremonyReply, FreshCommitments, SignAnswer};
use warifu_protocol::{
    Blob, CeremonyAccusation, CeremonyId, Command, ImportAbort, ImportFailure, KeysReady, NodeSigned, NodeStatement,
    OrderId, Refusal, Sha256,
};
use warifu_testkit::Dice;

use super::counters::Counters;
use super::plan::Misbehaviour;

/// Changes the answers of a batch.
pub(super) fn answers(
    mischief: Option<Misbehaviour>,
    answers: &mut [SignAnswer],
    dice: &mut Dice,
    counters: &mut Counters,
) {
    for answer in answers {
        match mischief {
            Some(Misbehaviour::FalseShares) => {
                if let SignAnswer::CommittedShare { share, commitment } = answer {
                    if dice.permille(500) {
                        *share = dice.bytes();
                        share[31] &= 0x0f;
                        counters.injected("false share", 1);
                    } else {
                        *commitment = dice.bytes();
                        counters.injected("false word of the group's commitment", 1);
                    }
                }
                // It proves the part that it should have given.
                if let SignAnswer::Part(part) = answer
                    && let Some(last) = part.0.last_mut()
                {
                    *last ^= 1;
                    counters.injected("false part", 1);
                }
            }
            Some(Misbehaviour::Refuses) => {
                counters.injected("share refused by a liar", u64::from(gives(answer)));
                *answer = SignAnswer::Refused(Refusal::SessionClosed);
            }
            Some(_) | None => {}
        }
    }
}

const fn gives(answer: &SignAnswer) -> bool {
    matches!(answer, SignAnswer::CommittedShare { .. } | SignAnswer::Part(_) | SignAnswer::Proof(_))
}

/// Answers, of a thousand, that a node which falls silent keeps back.
const KEPT_BACK: u32 = 700;

/// Whether it keeps its answer to a batch back, although its coordinator waits for shares with the commitments that it
/// gave.
pub(super) fn falls_silent(
    mischief: Option<Misbehaviour>,
    answers: &[SignAnswer],
    dice: &mut Dice,
    counters: &mut Counters,
) -> bool {
    let shares = answers.iter().filter(|answer| gives(answer)).count() as u64;
    let is_silent = mischief == Some(Misbehaviour::FallsSilent) && shares > 0 && dice.permille(KEPT_BACK);
    counters.injected("signature share withheld", if is_silent { shares } else { 0 });
    is_silent
}

/// Changes fresh commitments.
pub(super) fn commitments(
    mischief: Option<Misbehaviour>,
    fresh: &mut [FreshCommitments],
    dice: &mut Dice,
    counters: &mut Counters,
) {
    if mischief == Some(Misbehaviour::FalseCommitments) && fresh.len() > 1 {
        let place = dice.below(fresh.len() as u64 - 1) as usize;
        let mut other = fresh[place].commitments.clone();
        if dice.permille(500)
            && let Some(last) = other.0.last_mut()
        {
            // Of a point that is none, which whoever signs with it finds.
            *last ^= 1;
        }
        fresh[place + 1].commitments = other;
        counters.injected("false commitments", 1);
    }
}

/// Changes a state root.
pub(super) fn root(mischief: Option<Misbehaviour>, root: Sha256, counters: &mut Counters) -> Sha256 {
    if mischief != Some(Misbehaviour::FalseRoot) {
        return root;
    }
    counters.injected("false root", 1);
    Sha256::new([0xad; 32])
}

/// Changes the shares of RSA keys that another node lacks and asks for, or gives none.
pub(super) fn lost_shares(mischief: Option<Misbehaviour>, reply: &mut CeremonyReply, counters: &mut Counters) {
    let CeremonyReply::Shares(shares) = reply else { return };
    match mischief {
        Some(Misbehaviour::FalseRepair) => {
            let sealed = shares.iter_mut().flatten().filter_map(|sealed| sealed.0.first_mut());
            let changed = sealed.map(|byte| *byte ^= 1).count();
            counters.injected("false share for a site that lost it", changed as u64);
        }
        Some(Misbehaviour::Withholds) => {
            counters.injected("secret withheld in a ceremony", 1);
            *reply = CeremonyReply::NotYet;
        }
        Some(_) | None => {}
    }
}

/// Whether it gives a receipt for a stop that it does not hold: every liar does so now and then.
pub(super) fn pretends_to_obey(mischief: Option<Misbehaviour>, dice: &mut Dice) -> bool {
    mischief == Some(Misbehaviour::FalseReceipts) || (mischief.is_some() && dice.permille(500))
}

/// Changes what the ceremonies ask for.
pub(super) fn distort(
    mischief: Misbehaviour,
    identity: &NodeIdentity,
    state: &MemoryStore,
    effects: Vec<CeremonyEffect>,
    dice: &mut Dice,
    counters: &mut Counters,
) -> Vec<CeremonyEffect> {
    let mut distorted = Vec::with_capacity(effects.len());
    let mut count = |what, is_changed| counters.injected(what, u64::from(is_changed));
    for effect in effects {
        match (mischief, effect) {
            (Misbehaviour::Withholds, CeremonyEffect::SendRound2 { .. } | CeremonyEffect::SendRepair { .. })
                if dice.permille(700) =>
            {
                count("secret withheld in a ceremony", true);
            }
            (Misbehaviour::FalseRound1, CeremonyEffect::Propose(Command::CeremonyRound1(signed))) => {
                let packages =
                    |body: &mut warifu_protocol::Round1| count("false round-1 package", flip_first(&mut body.packages));
                distorted.push(CeremonyEffect::Propose(Command::CeremonyRound1(changed(identity, signed, packages))));
            }
            (Misbehaviour::FalseConfirm, CeremonyEffect::Propose(Command::CeremonyConfirm(signed))) => {
                let body = |body: &mut warifu_protocol::CeremonyConfirm| body.transcript = Sha256::new(dice.bytes());
                count("false confirmation", true);
                distorted.push(CeremonyEffect::Propose(Command::CeremonyConfirm(changed(identity, signed, body))));
            }
            (Misbehaviour::FalseConfirm, CeremonyEffect::Propose(Command::ImportConfirmed(signed)))
                if dice.permille(500) =>
            {
                let body = |body: &mut warifu_protocol::ImportConfirm| body.transcript = Sha256::new(dice.bytes());
                count("false confirmation", true);
                distorted.push(CeremonyEffect::Propose(Command::ImportConfirmed(changed(identity, signed, body))));
            }
            // It says that it has its shares of a dealt key, and stores none.
            (Misbehaviour::FalseConfirm, CeremonyEffect::StorePending { ceremony, shares, .. })
                if is_dealt(state, ceremony) =>
            {
                let credentials = shares.iter().map(|share| share.credential).collect();
                count("false confirmation", true);
                let ready = KeysReady { order: OrderId::new(*ceremony.as_bytes()), credentials };
                distorted.push(CeremonyEffect::Propose(Command::KeysReady(identity.sign(ready))));
            }
            // The key was fine; nobody gets it now.
            (Misbehaviour::AccusesFalsely, CeremonyEffect::Propose(Command::ImportConfirmed(signed)))
                if dice.permille(500) =>
            {
                let abort = ImportAbort { ceremony: signed.body.ceremony, cause: ImportFailure::PacketUnusable };
                count("import given up falsely", true);
                distorted.push(CeremonyEffect::Propose(Command::ImportAborted(identity.sign(abort))));
            }
            (Misbehaviour::FalseRound2, CeremonyEffect::SendRound2 { to, message, terms }) if dice.permille(400) => {
                let message =
                    changed(identity, message, |body| count("false round-2 package", flip_first(&mut body.packages)));
                distorted.push(CeremonyEffect::SendRound2 { to, message, terms });
            }
            (Misbehaviour::FalseRepair, CeremonyEffect::SendRepair { to, mut message, terms })
                if dice.permille(400) =>
            {
                let mut body = message.part.body.clone();
                if let (Some(scalar), Some(hash)) = (message.scalars.first_mut(), body.hashes.first_mut()) {
                    scalar[0] ^= 1;
                    *hash = Sha256::new(sha256(scalar.as_slice()));
                    count("false part of a repair", true);
                }
                message.part = identity.sign(body);
                distorted.push(CeremonyEffect::SendRepair { to, message, terms });
            }
            (_, effect) => distorted.push(effect),
        }
    }
    if mischief == Misbehaviour::AccusesFalsely && dice.permille(100) {
        let accusation = false_accusation(identity, state);
        count("false accusation", accusation.is_some());
        distorted.extend(accusation);
    }
    distorted
}

fn is_dealt(state: &MemoryStore, ceremony: CeremonyId) -> bool {
    state.dealing(OrderId::new(*ceremony.as_bytes())).is_ok_and(|dealing| dealing.is_some())
}

/// Accuses the first other participant of an open ceremony of a wrong round-1 package.
fn false_accusation(identity: &NodeIdentity, state: &MemoryStore) -> Option<CeremonyEffect> {
    let open = state.open_ceremonies(1).ok()?;
    let (ceremony, record) = open.first()?;
    let culprit = record.participants.iter().copied().find(|node| *node != identity.node())?;
    let credential = record.credentials.first().copied()?;
    let accusation =
        CeremonyAccusation { ceremony: *ceremony, attempt: record.attempt, culprit, credential, round2: None };
    Some(CeremonyEffect::Propose(Command::CeremonyAccused(identity.sign(accusation))))
}

fn changed<T: NodeStatement>(
    identity: &NodeIdentity,
    signed: NodeSigned<T>,
    change: impl FnOnce(&mut T),
) -> NodeSigned<T> {
    let NodeSigned { mut body, .. } = signed;
    change(&mut body);
    identity.sign(body)
}

/// Says whether there was anything to change.
fn flip_first(packages: &mut [Blob]) -> bool {
    let byte = packages.first_mut().and_then(|package| package.0.last_mut());
    byte.map(|byte| *byte ^= 1).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use warifu_protocol::NonceId;
    use warifu_testkit::SeedTree;

    #[test]
    fn only_what_a_corrupt_site_really_changed_is_counted() {
        let counted = |change: &dyn Fn(&mut Dice, &mut Counters)| {
            let mut counters = Counters::default();
            change(&mut SeedTree::new(1).rng("mischief", 0), &mut counters);
            counters.faults.into_iter().collect::<Vec<_>>()
        };
        let share = |byte| SignAnswer::CommittedShare { share: [byte; 32], commitment: [byte; 32] };
        let honest = [share(1), SignAnswer::Refused(Refusal::ShareMissing), share(2)];
        let batch = |mischief| counted(&|dice, counters| answers(mischief, &mut honest.clone(), dice, counters));
        let false_shares = batch(Some(Misbehaviour::FalseShares));
        assert_eq!(false_shares.iter().map(|(_, times)| times).sum::<u64>(), 2, "{false_shares:?}");
        let refused = batch(Some(Misbehaviour::Refuses));
        assert_eq!(refused, [("share refused by a liar", 2)], "what was refused anyway is not its doing");
        assert_eq!(batch(Some(Misbehaviour::FalseRoot)), []);
        assert_eq!(batch(None), []);
        let kept_back = |mischief| {
            counted(&|dice, counters| {
                while !falls_silent(Some(mischief), &honest, dice, counters) && mischief == Misbehaviour::FallsSilent {}
                assert!(!falls_silent(Some(mischief), &honest[1..2], dice, counters), "there is nothing to keep back");
            })
        };
        assert_eq!(kept_back(Misbehaviour::FallsSilent), [("signature share withheld", 2)]);
        assert_eq!(kept_back(Misbehaviour::Withholds), []);
        let part = |mischief| {
            counted(&|dice, counters| {
                let mut batch = [SignAnswer::Part(Blob(vec![1, 2]))];
                answers(Some(mischief), &mut batch, dice, counters);
                assert_eq!(batch[0] == SignAnswer::Part(Blob(vec![1, 2])), mischief != Misbehaviour::FalseShares);
            })
        };
        assert_eq!(
            (part(Misbehaviour::FalseShares), part(Misbehaviour::FalseRoot)),
            (vec![("false part", 1)], Vec::new())
        );
        let lost = |mischief| {
            counted(&|_, counters| {
                let mut reply = CeremonyReply::Shares(vec![vec![Blob(vec![1, 2])], Vec::new()]);
                lost_shares(Some(mischief), &mut reply, counters);
            })
        };
        assert_eq!(lost(Misbehaviour::FalseRepair), [("false share for a site that lost it", 1)]);
        assert_eq!(lost(Misbehaviour::FalseShares), []);
        let offered = |number: u8| {
            counted(&|dice, counters| {
                let one = |pair| FreshCommitments { nonce: NonceId::new([pair; 16]), commitments: Blob(vec![pair]) };
                let mut fresh: Vec<_> = (0..number).map(one).collect();
                commitments(Some(Misbehaviour::FalseCommitments), &mut fresh, dice, counters);
            })
        };
        assert_eq!(offered(1), [], "there is no other to mix it up with");
        assert_eq!(offered(3), [("false commitments", 1)]);
        assert!(!flip_first(&mut []) && !flip_first(&mut [Blob(Vec::new())]) && flip_first(&mut [Blob(vec![1])]));
    }
}
