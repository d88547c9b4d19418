use std::assert_matches;

use frost_ed25519::SigningPackage;
use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use frost_ed25519::round1::SigningCommitments;
use frost_ed25519::round2::SignatureShare;
use parking_lot::Mutex;
use warifu_core::ceremony::OpenShare as _;
use warifu_core::map_items::{InTurn, MapItems};
use warifu_core::registry::CredentialKey;
use warifu_core::signer::{KeyShare, MonotonicMillis, Prepared, ShareRecord, SignError, UnusedNonces, finish_all};
use warifu_core::site::{RateBound, ShareIssuer, SpendOutcome};
use warifu_pki::CertificateKey;
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{NONCE_LIFE_MILLIS, RSA_REQUEST_AGE_MILLIS_MAX};
use warifu_protocol::wire::{CredentialState, NotYet, SignAnswer, SignItem, SignWork, SignerCommitments};
use warifu_protocol::{AuditEvent, Blob, CredentialId, Epoch, NonceId, Refusal, StopObject};
use warifu_testkit::sites::{Site, Sites};
use warifu_testkit::{NOW, name, node};
use warifu_threshold::ed25519::{Commitments, identifier};
use warifu_threshold::rsa::{KeySize, Members, Shares, SiteSet};

use super::steps::{CREDENTIAL, MONOTONIC, check_at, item, ready, request, session, share, signers};
use crate::support::combine;

fn must_share(answer: SignAnswer) -> [u8; 32] {
    let SignAnswer::CommittedShare { share, .. } = answer else { panic!("no share: {answer:?}") };
    share
}

/// Combines the shares of the item's signers, and returns the message with its strictly verified signature.
fn signature(all: &Sites, item: &SignItem, shares: [[u8; 32]; 3]) -> Option<(Vec<u8>, [u8; 64])> {
    let message = check_at(all, 1, item).unwrap().message().to_vec();
    let ids = || item.signers.iter().map(|signer| identifier(signer.node));
    let points = |signer: &SignerCommitments| {
        SigningCommitments::deserialize(Commitments::without_witnesses(signer.commitments.as_slice())).unwrap()
    };
    let package = SigningPackage::new(ids().zip(item.signers.iter().map(points)).collect(), &message);
    let shares = ids().zip(shares.map(|share| SignatureShare::deserialize(&share).unwrap())).collect();
    Some((message, combine(all, CREDENTIAL, &package, &shares)?.to_bytes()))
}

fn must_sign(all: &Sites, item: &SignItem) -> (Vec<u8>, [u8; 64]) {
    signature(all, item, [1, 3, 4].map(|number| must_share(share(all, number, item)))).unwrap()
}

fn take_pair(all: &Sites, coordinator: &str, nonce: NonceId) -> Option<UnusedNonces> {
    all.sites[&1].pools.lock().take(MONOTONIC, &name(coordinator), nonce)
}

/// Node 1's work on an item, bound to its nonces.
fn prepared(all: &Sites, item: &SignItem) -> Prepared {
    let work = check_at(all, 1, item).unwrap();
    let pair = take_pair(all, "coordinator-1", work.own_nonce().unwrap()).unwrap();
    work.take(pair).unwrap()
}

fn sign(prepared: Prepared, now: MonotonicMillis, share: &KeyShare) -> Result<SignAnswer, SignError> {
    Ok(finish_all(vec![prepared.start(now, share, [0; 32])?]).remove(0))
}

/// Gives the credential an RSA key, and returns node 1's share.
fn deal_rsa(all: &mut Sites) -> ShareRecord {
    let members = Members::new(3, SiteSet::new(&[1, 2, 3, 4, 5]).unwrap()).unwrap();
    let dealt = warifu_testkit::trial_key(0).deal(members, &mut all.rng);
    let state = dealt.order.check(1).unwrap();
    let key = CredentialKey { group_key: state.key().id().0, public_key_package: Blob(state.encode()) };
    all.world.edit_credential(CREDENTIAL, |record| record.key = Some(key));
    ShareRecord::of_rsa(CREDENTIAL, &Shares::from_packet(&state, 1, &dealt.packets[&1]).unwrap())
}

fn key_package(all: &Sites, number: u8) -> KeyPackage {
    all.sites[&number].disk.open_share(CREDENTIAL, Epoch(1)).unwrap()
}

/// A share as a site opens it.
fn stored(share: &KeyPackage) -> KeyShare {
    ShareRecord::new(CREDENTIAL, Epoch(1), share).open().unwrap()
}

#[track_caller]
fn assert_nonce_gone(answer: &SignAnswer) {
    assert_matches!(answer, SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. });
}

#[test]
fn three_of_five_nodes_sign_a_prescription_that_verifies_strictly() {
    let (all, item) = ready();
    let (message, _) = must_sign(&all, &item);
    assert!(message.starts_with(b"<xs:SignedInfo "));
}

#[test]
fn the_first_signature_of_a_key_is_its_csr() {
    let (mut all, mut item) = ready();
    all.world.edit_credential(CREDENTIAL, |record| {
        (record.state, record.certificate) = (CredentialState::Generated, None);
        item.work = SignWork::CsrAt { credential: CREDENTIAL, version: record.version };
    });
    let (message, signature) = must_sign(&all, &item);
    let csr = warifu_pki::assemble_csr(&message, &signature).unwrap();
    let (subject, key) = warifu_pki::verify_csr(&csr).unwrap();
    assert_eq!(subject.common_name(), "Taro Shinryo");
    assert_eq!(key, CertificateKey::Ed25519(all.world.group_key(CREDENTIAL)));
    assert_eq!(check_at(&all, 1, &item).unwrap().spend_key(), None);
}

#[test]
fn a_nonce_makes_one_share() {
    let (all, item) = ready();
    must_share(share(&all, 1, &item));
    assert_nonce_gone(&share(&all, 1, &item));
}

#[test]
fn an_expired_nonce_makes_no_share() {
    let (all, item) = ready();
    assert_nonce_gone(&all.sign(1, vec![item], NOW, MONOTONIC.plus(NONCE_LIFE_MILLIS + 1))[0]);
}

#[test]
fn another_coordinators_nonce_makes_no_share() {
    let (all, item) = ready();
    let nonce = check_at(&all, 1, &item).unwrap().own_nonce().unwrap();
    assert!(take_pair(&all, "coordinator-2", nonce).is_none());
}

#[test]
fn altered_commitments_are_refused_consuming_nonce() {
    let (all, good) = ready();
    let mut changed = good.clone();
    changed.signers[0].commitments = signers(&all, &[1]).remove(0).commitments;
    assert_eq!(share(&all, 1, &changed), SignAnswer::Refused(Refusal::CommitmentsChanged));
    assert_nonce_gone(&share(&all, 1, &good));
}

#[test]
fn a_pair_of_another_name_is_refused() {
    let (all, item) = ready();
    let other = take_pair(&all, "coordinator-1", signers(&all, &[1])[0].nonce).unwrap();
    assert_eq!(check_at(&all, 1, &item).unwrap().take(other).err(), Some(Refusal::CommitmentsChanged));
}

#[test]
fn invented_commitments_give_a_useless_share() {
    let (all, honest) = ready();
    let mut lied = honest.clone();
    // The coordinator knows the nonces behind these, as if it were nodes 3 and 4.
    for (place, fake) in [1, 2].into_iter().zip(signers(&all, &[3, 4])) {
        lied.signers[place].commitments = fake.commitments;
    }
    let shares = [share(&all, 1, &lied), share(&all, 3, &honest), share(&all, 4, &honest)].map(must_share);
    assert_eq!(signature(&all, &honest, shares), None);
    assert_eq!(signature(&all, &lied, shares), None);
    assert_nonce_gone(&share(&all, 1, &honest));
}

#[test]
fn a_share_of_another_key_or_node_or_threshold_is_not_used() {
    let (mut all, _) = ready();
    let (secrets, _) = generate_with_dealer(5, 3, IdentifierList::Default, &mut all.rng).unwrap();
    let foreign = KeyPackage::try_from(secrets[&identifier(node(1))].clone()).unwrap();
    let own = key_package(&all, 1);
    let lower =
        KeyPackage::new(*own.identifier(), *own.signing_share(), *own.verifying_share(), *own.verifying_key(), 2);
    for wrong in [foreign, key_package(&all, 3), lower] {
        let work = prepared(&all, &item(&all, request(|_| {})));
        assert_eq!(sign(work, MONOTONIC, &stored(&wrong)), Err(SignError::WrongShare));
    }
}

#[test]
fn work_that_waited_until_its_nonces_died_gives_no_share() {
    for (waited, gives_share) in [(NONCE_LIFE_MILLIS, true), (NONCE_LIFE_MILLIS + 1, false)] {
        let (all, item) = ready();
        let outcome = sign(prepared(&all, &item), MONOTONIC.plus(waited), &stored(&key_package(&all, 1)));
        assert_eq!(outcome.is_ok(), gives_share, "{outcome:?}");
    }
}

#[test]
fn rsa_work_that_waited_until_its_date_would_be_refused_gives_no_part() {
    let (mut all, _) = ready();
    let share = deal_rsa(&mut all).open().unwrap();
    let [old, ahead] =
        [NOW.minus(15_000), NOW.plus(5_000)].map(|date| item(&all, request(|request| request.signing_time = date)));
    let proof = SignItem { work: SignWork::Proof(Box::new(old.work.clone())), ..old.clone() };
    let version = all.world.credential(CREDENTIAL).version;
    let csr = SignItem { work: SignWork::CsrAt { credential: CREDENTIAL, version }, ..old.clone() };
    for (item, life) in [
        (old, RSA_REQUEST_AGE_MILLIS_MAX - 15_000),
        (proof, RSA_REQUEST_AGE_MILLIS_MAX - 15_000),
        (ahead, RSA_REQUEST_AGE_MILLIS_MAX + 5_000),
        (csr, NONCE_LIFE_MILLIS),
    ] {
        let after = |waited| {
            let prepared = check_at(&all, 1, &item).unwrap().without_nonces(MONOTONIC).unwrap();
            sign(prepared, MONOTONIC.plus(waited), &share)
        };
        assert!(matches!(after(life), Ok(SignAnswer::Part(_) | SignAnswer::Proof(_))), "{item:?}");
        assert_eq!(after(life + 1), Err(SignError::Overdue), "{item:?}");
    }
}

#[test]
fn the_audit_event_names_what_will_be_signed() {
    let (all, item) = ready();
    let (prepared, coordinator) = (prepared(&all, &item), name("coordinator-1"));
    let SignWork::Document { request, certificate } = item.work else { panic!("a document") };
    assert_eq!(prepared.spend_key(), Some((session(), 1, request.request.hash())));
    assert_eq!(
        prepared.audit_event(&coordinator),
        AuditEvent::DocumentShare {
            request,
            credential: CREDENTIAL,
            epoch: Epoch(1),
            certificate,
            rendered: sha256(prepared.work().message()).into(),
            nonce: item.signers[0].nonce,
            signers: vec![node(1), node(3), node(4)],
            coordinator,
        }
    );
    assert!(format!("{prepared:?}").contains("<redacted>"));
}

#[test]
fn stop_withholds_share_in_progress() {
    let beside_stop_of = |object| {
        let (all, item) = ready();
        let Site { gate, holds, pools, .. } = &all.sites[&1];
        let issuer = ShareIssuer { node: node(1), gate, holds, pools, refusals: &RateBound::new(1), mapper: InTurn };
        let (batch, _) = issuer.prepare(|| Ok(&all.world.store), &name("coordinator-1"), vec![item], NOW, MONOTONIC);
        let unseal = |_, _| {
            holds.note(object, MONOTONIC);
            Ok(stored(&key_package(&all, 1)))
        };
        issuer.answer(batch, Some(vec![SpendOutcome::Recorded]), || MONOTONIC, || [0; 32], unseal).remove(0)
    };
    must_share(beside_stop_of(StopObject::Credential(CredentialId::new([9; 16]))));
    let object = StopObject::Credential(CREDENTIAL);
    assert_eq!(beside_stop_of(object), SignAnswer::Refused(Refusal::Stopped { object }));
}

/// Works in turn, and records the size of each group.
struct CountingGroups<'a>(&'a Mutex<Vec<usize>>);

impl MapItems for CountingGroups<'_> {
    fn map_items<T: Send, U: Send>(&self, items: Vec<T>, map: impl Fn(T) -> U + Sync) -> Vec<U> {
        InTurn.map_items(items, map)
    }

    fn map_groups<T: Send, U: Send>(&self, _: KeySize, items: Vec<T>, map: impl Fn(Vec<T>) -> Vec<U> + Sync) -> Vec<U> {
        self.0.lock().push(items.len());
        map(items)
    }
}

#[test]
fn rsa_parts_of_a_batch_form_one_group_that_no_bad_item_spoils() {
    let (mut all, _) = ready();
    let record = deal_rsa(&mut all);
    let mut items = Vec::from_iter((1..=9).map(|seq| item(&all, request(|request| request.seq = seq))));
    let (proof, used_number, wrong_share, wrong_epoch) = (1, 3, 4, 8);
    items[proof].work = SignWork::Proof(Box::new(items[proof].work.clone()));
    items[wrong_epoch].epoch = Epoch(2);
    let mut expected = Vec::from_iter(items.iter().map(|item| match check_at(&all, 1, item) {
        Ok(work) => sign(work.without_nonces(MONOTONIC).unwrap(), MONOTONIC, &record.open().unwrap()).unwrap(),
        Err(error) => error.into(),
    }));
    assert_eq!(expected.iter().filter(|answer| matches!(answer, SignAnswer::Part(_))).count(), 7);
    expected[used_number] = SignAnswer::Refused(Refusal::SeqUsed);
    expected[wrong_share] = SignError::WrongShare.into();

    let (Site { gate, holds, pools, .. }, groups) = (&all.sites[&1], Mutex::default());
    let (refusals, mapper) = (&RateBound::new(1), CountingGroups(&groups));
    let issuer = ShareIssuer { node: node(1), gate, holds, pools, refusals, mapper };
    let (batch, writes) = issuer.prepare(|| Ok(&all.world.store), &name("coordinator-1"), items, NOW, MONOTONIC);
    let mut outcomes = vec![SpendOutcome::Recorded; writes.len()];
    outcomes[used_number] = SpendOutcome::UsedForAnother;
    // Shares are opened for the proof first, and then for the parts that may be signed, in order.
    let order = Mutex::new([proof, 0, 2, wrong_share, 5, 6, 7].into_iter());
    let unseal = |_, _| {
        let is_wrong = order.lock().next().unwrap() == wrong_share;
        Ok(if is_wrong { stored(&key_package(&all, 1)) } else { record.open().unwrap() })
    };
    assert_eq!(issuer.answer(batch, Some(outcomes), || MONOTONIC, || [0; 32], unseal), expected);
    assert_eq!(*groups.lock(), [6]);
}

#[test]
fn stop_withholds_parts_that_wait_for_the_rest_of_their_group() {
    let (mut all, _) = ready();
    let record = deal_rsa(&mut all);
    let items = Vec::from_iter((1..=3).map(|seq| item(&all, request(|request| request.seq = seq))));
    let Site { gate, holds, pools, .. } = &all.sites[&1];
    let issuer = ShareIssuer { node: node(1), gate, holds, pools, refusals: &RateBound::new(1), mapper: InTurn };
    let (batch, _) = issuer.prepare(|| Ok(&all.world.store), &name("coordinator-1"), items, NOW, MONOTONIC);
    let (object, opened) = (StopObject::Credential(CREDENTIAL), Mutex::new(0));
    let unseal = |_, _| {
        let mut opened = opened.lock();
        *opened += 1;
        if *opened == 2 {
            holds.note(object, MONOTONIC);
        }
        Ok(record.open().unwrap())
    };
    let answers = issuer.answer(batch, Some(vec![SpendOutcome::Recorded; 3]), || MONOTONIC, || [0; 32], unseal);
    assert_eq!(answers, vec![SignAnswer::Refused(Refusal::Stopped { object }); 3]);
    assert_eq!(*opened.lock(), 2, "no share is opened after the stop");
}
