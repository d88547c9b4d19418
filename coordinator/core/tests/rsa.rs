//! RSA signing: nodes without commitments, and an invalid partial signature that only proofs can identify.

use std::assert_matches;
use std::sync::Arc;

use warifu_coordinator_core::limits::SHARED_SET_RSA_DOCUMENTS_MAX;
use warifu_coordinator_core::{GroupKey, NodeNote, SignFailure, Signing};
use warifu_protocol::wire::{NotYet, SignAnswer};
use warifu_protocol::{Blob, NodeId, Refusal, SubjectFields, Threshold};
use warifu_testkit::node;

use crate::driver::{Behaviour, CREDENTIAL, Driver, distinct};

/// Sites of which these answer so much sooner than the others that they are in every set.
fn with_fastest(fastest: &[u8]) -> Driver {
    let mut driver = Driver::rsa();
    for site in 1..=5 {
        driver.fleet.call_answered(node(site), 1, if fastest.contains(&site) { 100 } else { 200_000 }, driver.now);
    }
    driver
}

/// A site gives a false part, and behaves so when it is asked for a proof.
fn lie(driver: &mut Driver, site: u8, on_proof: Behaviour) {
    driver.behave(site, Behaviour::FalseShare);
    driver.on_proof.insert(site, on_proof);
}

fn note_unproved(driver: &mut Driver, sites: [u8; 2]) {
    sites.into_iter().for_each(|site| driver.fleet.note(node(site), driver.now, NodeNote::Unproved));
}

/// The sites that the fleet was told to exclude.
fn excluded(driver: &Driver) -> Vec<(NodeId, NodeNote)> {
    driver.notes.iter().copied().filter(|(_, note)| matches!(note, NodeNote::Culprit | NodeNote::Unproved)).collect()
}

#[test]
fn lying_fastest_site_stays_excluded_for_next_document() {
    let sends_proof = Behaviour::Answers(SignAnswer::Proof(Blob::default()));
    for (on_item, on_proof, note) in [
        // It proves the part that it should have given.
        (Behaviour::FalseShare, Behaviour::Honest, NodeNote::Culprit),
        (Behaviour::FalseShare, Behaviour::Refuses(Refusal::ShareDamaged), NodeNote::Unproved),
        (Behaviour::FalseShare, Behaviour::Refuses(Refusal::SessionClosed), NodeNote::Unproved),
        (Behaviour::FalseShare, Behaviour::NotYet(NotYet::Busy), NodeNote::Unproved),
        (Behaviour::FalseShare, Behaviour::Answers(SignAnswer::Part(Blob::default())), NodeNote::Unproved),
        (Behaviour::FalseShare, Behaviour::Silent, NodeNote::Unproved),
        (sends_proof.clone(), sends_proof, NodeNote::Culprit),
    ] {
        let (mut driver, case) = (with_fastest(&[5]), format!("{on_proof:?}"));
        driver.behave(5, on_item);
        driver.on_proof.insert(5, on_proof);
        assert_eq!(driver.must_sign().attempts, 2, "{case}");
        assert_eq!((excluded(&driver), driver.is_key_faulty), (vec![(node(5), note)], false), "{case}");
        assert_eq!(driver.must_sign().attempts, 1, "{case}");
    }
}

#[test]
fn liar_refusing_proof_cannot_hide_behind_wrong_proof() {
    let mut driver = with_fastest(&[4, 5]);
    lie(&mut driver, 4, Behaviour::Honest);
    lie(&mut driver, 5, Behaviour::Refuses(Refusal::ShareDamaged));
    assert_eq!(driver.must_sign().attempts, 2);
    assert_eq!(excluded(&driver), [(node(5), NodeNote::Unproved), (node(4), NodeNote::Culprit)]);
}

#[test]
fn late_proofs_of_honest_sites_cost_no_document() {
    let mut driver = with_fastest(&[5]);
    note_unproved(&mut driver, [1, 2]);
    lie(&mut driver, 5, Behaviour::Honest);
    // Site 3 is late as well, so only site 4 is above suspicion once the liar is named.
    driver.on_proof.insert(3, Behaviour::Silent);
    assert_eq!(driver.must_sign().signers, [1, 2, 4].map(node));
    assert_eq!(excluded(&driver), [(node(3), NodeNote::Unproved), (node(5), NodeNote::Culprit)]);
}

#[test]
fn a_site_that_was_late_for_this_document_is_asked_again_if_needed() {
    let mut driver = with_fastest(&[2, 5]);
    driver.fleet.note(node(1), driver.now, NodeNote::Unready { millis: 60_000 });
    lie(&mut driver, 5, Behaviour::Honest);
    driver.on_proof.insert(2, Behaviour::Silent);
    assert_eq!(driver.must_sign().signers, [2, 3, 4].map(node));
    assert_eq!(excluded(&driver).len(), 2);
}

#[test]
fn a_hedge_takes_no_site_that_missed_a_proof() {
    let mut driver = with_fastest(&[5]);
    note_unproved(&mut driver, [1, 2]);
    driver.behave(3, Behaviour::Silent);
    assert_matches!(driver.sign(), Err(SignFailure::Unavailable { attempts: 1, .. }));
}

#[test]
fn a_session_that_ends_before_the_proofs_gets_no_site_excluded() {
    let mut driver = with_fastest(&[5]);
    driver.on_proof.extend((1..=4).map(|site| (site, Behaviour::Refuses(Refusal::SessionClosed))));
    lie(&mut driver, 5, Behaviour::Refuses(Refusal::ShareDamaged));
    assert_matches!(driver.sign(), Err(SignFailure::Refused { refusal: Refusal::SessionClosed, .. }));
    assert_eq!(excluded(&driver), []);
}

#[test]
fn inconsistent_shares_raise_alarm_without_exclusion() {
    let mut driver = with_fastest(&[5]);
    let key = driver.sites.world.credential(CREDENTIAL).key.unwrap().rsa().unwrap();
    // The public part of the exponent ends where the marks begin.
    let mut state = key.encode();
    let marks = state.len() - 32 * key.members().share_sets().len();
    state[marks - 1] ^= 2;
    driver.key = Arc::new(GroupKey::parse(&state, Threshold(3)).unwrap());
    // The parts and proofs of two sets are enough to see, and proofs are slow.
    driver.items_max = 12;
    let said = driver.sign().unwrap_err().to_string();
    assert!(said.contains("the shares of this key do not combine to a valid signature"), "{said}");
    assert_eq!((driver.is_key_faulty, excluded(&driver)), (true, Vec::new()));
    assert!(distinct(&driver.sent).len() > 3, "no other set was tried");
}

#[test]
fn announced_documents_share_their_signers_group_by_group() {
    let mut driver = Driver::rsa();
    driver.fleet.announce_without_nonces(2 * SHARED_SET_RSA_DOCUMENTS_MAX, driver.now);
    let [first, second] = [(); 2].map(|()| distinct(&driver.must_launch(SHARED_SET_RSA_DOCUMENTS_MAX)));
    assert_eq!((first.len(), second.len()), (3, 3));
    assert_ne!(first, second);
}

#[test]
fn working_ahead_together_changes_no_signature() {
    let mut drivers = [Driver::rsa(), Driver::new(5, 3, 1, 1), Driver::rsa(), Driver::rsa()];
    // Another name makes another message.
    drivers[2].sites.world.edit_credential(CREDENTIAL, |record| {
        record.subject = SubjectFields::new("JP", None, "Hanako Shinryo", "HPKI-2").unwrap();
    });
    let mut signings = drivers.each_mut().map(Driver::start);
    // This one needs nothing more, like the one with an Ed25519 key.
    Signing::work_ahead(&mut signings[..1]);
    assert_eq!(signings.each_ref().map(Signing::can_work_ahead), [false, false, true, true]);
    Signing::work_ahead(&mut signings);
    assert!(!signings.iter().any(Signing::can_work_ahead));
    for (driver, signing) in drivers.iter_mut().zip(signings) {
        assert_eq!(driver.finish(signing).unwrap().attempts, 1);
    }
}
