use std::assert_matches;
use std::collections::BTreeSet;

use warifu_core::ceremony::{CeremonyEffect, REPAIR_GRACE_MILLIS};
use warifu_core::registry::{CeremonyStep, CredentialRecord, Registry as _, RepairRecord, table};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{REPAIR_ATTEMPTS_MAX, REPAIRS_OPEN_MAX};
use warifu_protocol::wire::{CeremonyReply, CeremonySecret, CredentialState, RepairScalars};
use warifu_protocol::{
    BootId, CeremonyId, Command, CredentialId, Epoch, Refusal, RepairAccusation, RepairConfirm, RepairPart,
    RepairPartKind, RepairStart, Sha256,
};
use warifu_testkit::sites::Sites;
use warifu_testkit::{NOW, node};

use super::mischief::{run_roughly, withheld_by};
use super::steps::{
    CREDENTIALS, accused_helpers, ask_for_repair, assert_signs, generated, generating, has_shares, logged, open_repair,
    records_in, repairing, run_to, run_until_committed, share_nodes, signed, verdict,
};
use crate::support::replace_store;

/// The first deltas that helper 1 has for helper 3, which is ready for them, and their terms. Nothing is delivered.
fn deltas_of_node_1(all: &mut Sites) -> (RepairScalars, Sha256) {
    run_until_committed(all);
    all.effects(3);
    let CeremonyEffect::SendRepair { message, terms, .. } = all.effects(1).remove(0) else { panic!("no scalars") };
    (message, terms)
}

fn resigned(all: &Sites, number: u8, message: &RepairScalars, change: impl FnOnce(&mut RepairPart)) -> RepairScalars {
    let mut body = message.part.body.clone();
    change(&mut body);
    RepairScalars { part: signed(all, number, body), scalars: message.scalars.clone() }
}

fn start(all: &Sites, number: u8, credentials: &[CredentialId]) -> Command {
    let body = RepairStart { boot: BootId::new([1; 16]), credentials: credentials.to_vec() };
    Command::RepairStarted(signed(all, number, body))
}

#[track_caller]
fn run_until_repaired(all: &mut Sites, number: u8) {
    all.run_until(|all| has_shares(all, number));
    assert_eq!(
        [table::REPAIR, table::REPAIR_MESSAGE, table::CREDENTIAL_CEREMONY].map(|of| records_in(all, of)),
        [0; 3]
    );
}

/// Node 3 is expelled, and the other nodes repair node 2.
#[track_caller]
fn must_finish_without_node_3(all: &mut Sites) {
    all.run_until(|all| {
        let (_, record) = open_repair(all);
        record.candidates.iter().zip(record.demerits).any(|found| found == (&node(3), RepairRecord::EXPELLED))
    });
    assert_eq!(open_repair(all).1.helpers, [1, 4, 5].map(node));
    run_until_repaired(all, 2);
    assert_signs(all, [2, 4, 5]);
}

#[test]
fn a_node_that_was_away_in_the_key_generation_is_completed() {
    let mut all = generating();
    all.site(4).is_up = false;
    run_to(&mut all, 2, CeremonyStep::Done);
    all.site(4).is_up = true;
    assert!(!has_shares(&all, 4));
    ask_for_repair(&mut all, 4, &CREDENTIALS);
    run_until_repaired(&mut all, 4);
    assert_signs(&all, [1, 4, 5]);
    assert_signs(&all, [2, 3, 4]);
}

#[test]
fn a_node_on_a_new_store_gets_the_very_share_that_it_lost() {
    let mut all = generated();
    let before = all.site(2).disk.clone();
    replace_store(&mut all, 2);
    assert_eq!(share_nodes(&all, CREDENTIALS[0]), [1, 3, 4, 5].map(node));
    let version = all.world.credential(CREDENTIALS[0]).version;
    ask_for_repair(&mut all, 2, &CREDENTIALS);
    run_until_repaired(&mut all, 2);
    assert_eq!(all.site(2).disk.0, before.0);
    // Nothing that an officer's order could have been written about has changed.
    assert_eq!(all.world.credential(CREDENTIALS[0]).version, version);
    assert_signs(&all, [2, 3, 5]);
}

#[test]
fn no_delta_is_used_for_two_recipients_credentials_or_helpers() {
    let mut all = repairing();
    run_until_repaired(&mut all, 2);
    let said = logged(&all, |command| if let Command::RepairCommitted(said) = command { Some(said) } else { None });
    let points: Vec<[u8; 32]> = said.into_iter().flat_map(|said| said.body.commitments).flatten().collect();
    let different: BTreeSet<_> = points.iter().collect();
    assert!(points.len() >= 9 && different.len() == points.len(), "{} of {} points", different.len(), points.len());
}

#[test]
fn unreliable_message_delivery_is_harmless() {
    for seed in 20..26 {
        let mut all = repairing();
        run_roughly(&mut all, seed, |all| has_shares(all, 2));
        assert_eq!(accused_helpers(&all), [], "seed {seed}");
        assert_signs(&all, [2, 3, 5]);
    }
}

#[test]
fn a_crash_between_any_two_steps_leaves_the_old_state_or_the_new() {
    for (number, effects_max) in [(2, 4), (1, 8), (3, 8), (4, 8), (5, 8)] {
        for done in 0..effects_max {
            let (mut all, mut left) = (repairing(), Some(done));
            for other in (1..=5).cycle() {
                all.world.now = all.world.now.plus(200);
                let mut effects = all.effects(other);
                let crashes = other == number && left.is_some_and(|left| effects.len() > left);
                if let Some(before) = left.filter(|_| other == number) {
                    left = usize::checked_sub(before, effects.len());
                    effects.truncate(before);
                }
                all.carry_out(other, effects);
                if crashes {
                    all.restart(number);
                }
                for credential in CREDENTIALS {
                    // Whoever counts as a share node has its share on its disk.
                    for share_node in share_nodes(&all, credential) {
                        let has_it = all.site(share_node.get()).disk.0.contains_key(&(credential, Epoch(1)));
                        assert!(has_it, "node {number} crashed after {done}");
                    }
                }
                assert!(all.world.now < NOW.plus(600_000), "node {number} crashed after {done}");
                if has_shares(&all, 2) {
                    break;
                }
            }
            assert_signs(&all, [2, 3, 5]);
        }
    }
}

#[test]
fn a_helper_whose_commitments_do_not_fit_its_share_is_expelled() {
    let mut all = repairing();
    let [CeremonyEffect::Propose(Command::RepairCommitted(said))] = &mut all.effects(3)[..] else {
        panic!("no helper")
    };
    said.body.commitments[1][1] = said.body.commitments[1][0];
    all.world.must(Command::RepairCommitted(signed(&all, 3, said.body.clone())));
    must_finish_without_node_3(&mut all);
}

#[test]
fn lying_helper_is_expelled() {
    for kind in [RepairPartKind::Delta, RepairPartKind::Sigma] {
        let mut all = repairing();
        // Node 3 sends other scalars of this kind than it committed to, and signs them.
        all.mischief = Box::new(move |who, mut effect| {
            if let CeremonyEffect::SendRepair { message, .. } = &mut effect
                && (who.node(), message.part.body.kind) == (node(3), kind)
            {
                message.scalars[1][0] ^= 1;
                message.part.body.hashes[1] = Sha256::new(sha256(&message.scalars[1]));
                message.part = who.sign(message.part.body.clone());
            }
            Some(effect)
        });
        must_finish_without_node_3(&mut all);
        assert_eq!(BTreeSet::from_iter(accused_helpers(&all)), [node(3)].into());
    }
}

#[test]
fn an_accusation_counts_only_with_the_accuseds_own_wrong_scalar() {
    let mut all = repairing();
    let (good, _) = deltas_of_node_1(&mut all);
    let (sent, accused) = (good.scalars[0], node(1));
    let says = |number: u8, part: &RepairScalars, place: u32, scalar: [u8; 32]| {
        let body = RepairAccusation { part: part.part.clone(), place, scalar };
        verdict(&all, Command::RepairAccused(signed(&all, number, body)))
    };
    assert_eq!(says(3, &good, 0, sent), Err(Refusal::AccusationUnfounded { node: accused }));
    // A scalar that the accused did not send, or at a place that there is not.
    assert_eq!(says(3, &good, 0, [1; 32]), Err(Refusal::CeremonyStep));
    assert_eq!(says(3, &good, 2, sent), Err(Refusal::CeremonyStep));
    // Nobody but the one whom it was sent to, and nobody under another name.
    assert_eq!(says(2, &good, 0, sent), Err(Refusal::CeremonyParticipant { node: accused }));
    let mut forged = good.clone();
    forged.part.body.hashes[0] = Sha256::new(sha256(&[1; 32]));
    assert_eq!(says(3, &forged, 0, [1; 32]), Err(Refusal::SignatureInvalid { signer: "node 1".to_owned() }));
    let late = resigned(&all, 1, &good, |body| body.attempt += 1);
    assert_eq!(says(3, &late, 0, sent), Err(Refusal::CeremonyUnknown { ceremony: good.part.body.ceremony }));
    // A wrong scalar, and bytes that are none.
    for wrong in [[1; 32], [0xff; 32]] {
        let lie = resigned(&all, 1, &good, |body| body.hashes[0] = Sha256::new(sha256(&wrong)));
        assert_eq!(says(3, &lie, 0, wrong), Ok(()));
    }
}

#[test]
fn a_helper_that_is_away_or_silent_is_left_out_after_the_deadline() {
    for is_up in [false, true] {
        let mut all = repairing();
        all.site(1).is_up = is_up;
        all.mischief = withheld_by(&[1], |effect| matches!(effect, CeremonyEffect::SendRepair { .. }));
        let deadline = open_repair(&all).1.deadline;
        run_until_repaired(&mut all, 2);
        assert!(all.world.now >= deadline.plus(REPAIR_GRACE_MILLIS));
        assert_eq!(accused_helpers(&all), []);
        assert_signs(&all, [2, 3, 4]);
    }
}

#[test]
fn repair_without_receiver_frees_its_credentials() {
    let mut all = repairing();
    all.site(2).is_up = false;
    all.run_until(|all| records_in(all, table::REPAIR) == 0);
    assert_eq!(records_in(&all, table::CREDENTIAL_CEREMONY), 0);
    let aborts = logged(&all, |command| matches!(command, Command::RepairAborted(_)).then_some(command));
    assert!(aborts.len() >= REPAIR_ATTEMPTS_MAX as usize);
    all.site(2).is_up = true;
    ask_for_repair(&mut all, 2, &CREDENTIALS);
    run_until_repaired(&mut all, 2);
}

#[test]
fn only_missing_shares_are_repaired() {
    let mut all = generated();
    replace_store(&mut all, 2);
    let [first, second] = CREDENTIALS;
    let Command::RepairStarted(mut forged) = start(&all, 2, &CREDENTIALS) else { panic!("no start") };
    forged.body.credentials.pop();
    for (what, command, code) in [
        ("an outsider", start(&all, 9, &CREDENTIALS), "node-unknown"),
        ("nothing is missing", start(&all, 3, &CREDENTIALS), "share-not-missing"),
        ("none", start(&all, 2, &[]), "too-large"),
        ("descending", start(&all, 2, &[second, first]), "too-large"),
        ("twice", start(&all, 2, &[first, first]), "too-large"),
        ("unknown", start(&all, 2, &[first, CredentialId::new([9; 16])]), "credential-unknown"),
        ("forged", Command::RepairStarted(forged), "signature-invalid"),
    ] {
        all.world.refuses(what, code, command);
    }
    ask_for_repair(&mut all, 2, &[first]);
    assert_eq!(verdict(&all, start(&all, 2, &CREDENTIALS)), Err(Refusal::CredentialInCeremony { credential: first }));
    ask_for_repair(&mut all, 2, &[second]);
    assert_eq!(REPAIRS_OPEN_MAX, 2);
    all.world.refuses("too many at once", "too-large", start(&all, 2, &CREDENTIALS));
}

#[test]
fn ended_or_below_threshold_credential_cannot_be_repaired() {
    let mut all = generated();
    replace_store(&mut all, 2);
    let mut after = |change: fn(&mut CredentialRecord)| {
        all.world.edit_credential(CREDENTIALS[0], change);
        verdict(&all, start(&all, 2, &CREDENTIALS[..1])).map_err(|refusal| refusal.code())
    };
    assert_eq!(after(|_| {}), Ok(()));
    assert_eq!(after(|record| record.state = CredentialState::Revoked), Err("share-not-missing".to_owned()));
    assert_eq!(after(|record| record.state = CredentialState::Suspended), Ok(()));
    assert_eq!(after(|record| record.share_nodes.truncate(3)), Err("holders-too-few".to_owned()));
}

#[test]
fn messages_that_are_wrong_are_refused_by_name() {
    let mut all = repairing();
    let (good, terms) = deltas_of_node_1(&mut all);
    let reply = |from, message| all.send(from, 3, CeremonySecret::Repair(message), terms);
    let sign = |change: fn(&mut RepairPart)| resigned(&all, 1, &good, change);
    let [mut changed, mut short, mut unsigned] = [good.clone(), good.clone(), good.clone()];
    changed.scalars[0][0] ^= 1;
    short.scalars.pop();
    unsigned.part.signature.0[0] ^= 1;
    for (what, from, message, code) in [
        ("sent by another peer", 2, good.clone(), "malformed"),
        ("for another node", 1, sign(|body| body.to = node(2)), "malformed"),
        ("of no helper", 2, resigned(&all, 2, &good, |_| {}), "ceremony-participant"),
        ("a sigma for a helper", 1, sign(|body| body.kind = RepairPartKind::Sigma), "ceremony-participant"),
        ("of an earlier attempt", 1, sign(|body| body.attempt = 0), "ceremony-unknown"),
        ("too few hashes", 1, sign(|body| body.hashes.truncate(1)), "ceremony-packages"),
        ("too few scalars", 1, short, "ceremony-packages"),
        ("not signed", 1, unsigned, "signature-invalid"),
        ("another scalar than was signed", 1, changed, "malformed"),
    ] {
        assert_matches!(reply(from, message), CeremonyReply::Refused(refusal) if refusal.code() == code, "{what}");
    }
    for ahead in [sign(|body| body.attempt += 1), sign(|body| body.ceremony = CeremonyId::new([7; 16]))] {
        assert_eq!(reply(1, ahead), CeremonyReply::NotYet);
    }
    assert_eq!(reply(1, good.clone()), CeremonyReply::Taken);
    assert_eq!(reply(1, good), CeremonyReply::Taken);
    all.step(3);
    assert_eq!(accused_helpers(&all), []);
}

#[test]
fn what_is_under_way_does_not_print_its_secrets() {
    let mut all = repairing();
    run_until_committed(&mut all);
    assert!(format!("{:?}", all.effects(1)).contains("<redacted>"));
    assert!(format!("{:?}", all.site(1).ceremonies).contains("helping in 1, receiving in 0, <redacted>)"));
}

#[test]
fn only_receiver_confirms_after_all_commitments() {
    let mut all = repairing();
    let (ceremony, _) = open_repair(&all);
    let confirm = |all: &Sites, number, attempt| {
        Command::RepairConfirmed(signed(all, number, RepairConfirm { ceremony, attempt }))
    };
    assert_eq!(verdict(&all, confirm(&all, 2, 1)), Err(Refusal::CeremonyStep));
    run_until_committed(&mut all);
    assert_eq!(verdict(&all, confirm(&all, 1, 1)), Err(Refusal::CeremonyParticipant { node: node(1) }));
    assert_eq!(verdict(&all, confirm(&all, 2, 9)), Err(Refusal::CeremonyUnknown { ceremony }));
    assert_eq!(verdict(&all, confirm(&all, 2, 1)), Ok(()));
    // The store was lost again in the meantime.
    replace_store(&mut all, 2);
    all.world.must(confirm(&all, 2, 1));
    assert!(!has_shares(&all, 2) && records_in(&all, table::REPAIR) == 0);
}

#[test]
fn helpers_have_their_whole_time_to_send_after_the_last_commitments() {
    let mut all = repairing();
    all.world.now = open_repair(&all).1.deadline.minus(2_000);
    run_until_committed(&mut all);
    assert_eq!(open_repair(&all).1.deadline, all.world.store.time().unwrap().plus(20_000));
}
