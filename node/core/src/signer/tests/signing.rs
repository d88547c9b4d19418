use ed25519_dalek::VerifyingKey;
use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use warifu_protocol::limits::{NONCE_LIFE_MILLIS, RSA_REQUEST_AGE_MILLIS_MAX};
use warifu_protocol::wire::{CredentialState, NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{AuditEvent, Blob, BootId, Epoch, NonceId, Refusal, RequestHash, StopObject};

use super::fixture::{CREDENTIAL, Fixture, MONOTONIC, NOW, certificate_hash, coordinator, node, stored};
use crate::map_items::InTurn;
use crate::registry::CredentialKey;
use crate::signer::{KeyShare, MonotonicMillis, SignError, UnusedNonces};
use crate::site::gate::{Confirmed, Gate};
use crate::site::holds::Holds;
use crate::site::{RateBound, ShareIssuer, SpendOutcome};
use warifu_threshold::ed25519::identifier;
use warifu_threshold::rsa::{Members, Shares, SiteSet};

fn must_share(answer: SignAnswer) -> [u8; 32] {
    let SignAnswer::CommittedShare { share, .. } = answer else { panic!("no share: {answer:?}") };
    share
}

fn must_sign(fixture: &mut Fixture, item: &SignItem) -> (Vec<u8>, [u8; 64]) {
    let message = fixture.check_at(1, NOW, item).unwrap().message().to_vec();
    let shares = [1, 3, 4].map(|number| (number, must_share(fixture.share(number, MONOTONIC, item))));
    let signature = fixture.aggregate(item, &message, &shares).unwrap();
    (message, signature.serialize().unwrap().try_into().unwrap())
}

fn take_pair(fixture: &mut Fixture, nonce: NonceId) -> UnusedNonces {
    fixture.pools.get_mut(&node(1)).unwrap().take(MONOTONIC, &coordinator(), nonce).unwrap()
}

fn group_key(fixture: &Fixture) -> VerifyingKey {
    VerifyingKey::from_bytes(&fixture.public.verifying_key().serialize().unwrap().try_into().unwrap()).unwrap()
}

#[test]
fn three_of_five_nodes_sign_a_prescription_that_verifies_strictly() {
    let mut fixture = Fixture::new();
    let item = fixture.good_item();
    let (message, signature) = must_sign(&mut fixture, &item);
    assert!(message.starts_with(b"<xs:SignedInfo "));
    group_key(&fixture).verify_strict(&message, &ed25519_dalek::Signature::from_bytes(&signature)).unwrap();
}

#[test]
fn the_first_signature_of_a_key_is_its_csr() {
    let (mut fixture, version) = (Fixture::new(), warifu_protocol::ObjectVersion(1));
    fixture.put_credential(|record| {
        record.state = CredentialState::Generated;
        (record.certificate, record.version) = (None, version);
    });
    let signers = fixture.signers(&[1, 3, 4]);
    let item = SignItem { work: SignWork::CsrAt { credential: CREDENTIAL, version }, epoch: Epoch(2), signers };
    let (message, signature) = must_sign(&mut fixture, &item);
    let csr = warifu_pki::assemble_csr(&message, &signature).unwrap();
    let (subject, key) = warifu_pki::verify_csr(&csr).unwrap();
    assert_eq!(subject.common_name(), "Taro Shinryo");
    assert_eq!(key, warifu_pki::CertificateKey::Ed25519(group_key(&fixture).to_bytes()));
    assert_eq!(fixture.check_at(1, NOW, &item).unwrap().spend_key(), None);
}

#[test]
fn a_nonce_makes_one_share() {
    let mut fixture = Fixture::new();
    let item = fixture.good_item();
    must_share(fixture.share(1, MONOTONIC, &item));
    let again = fixture.share(1, MONOTONIC, &item);
    assert!(matches!(again, SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. }), "{again:?}");
}

#[test]
fn an_expired_nonce_makes_no_share() {
    let mut fixture = Fixture::new();
    let item = fixture.good_item();
    let late = fixture.share(1, MonotonicMillis(MONOTONIC.0 + NONCE_LIFE_MILLIS + 1), &item);
    assert!(matches!(late, SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. }), "{late:?}");
}

#[test]
fn another_coordinators_nonce_makes_no_share() {
    let mut fixture = Fixture::new();
    let item = fixture.good_item();
    let work = fixture.check_at(1, NOW, &item).unwrap();
    let other = "coordinator-2".parse().unwrap();
    assert!(fixture.pools.get_mut(&node(1)).unwrap().take(MONOTONIC, &other, work.own_nonce().unwrap()).is_none());
}

#[test]
fn altered_commitments_are_refused_consuming_nonce() {
    let mut fixture = Fixture::new();
    let good = fixture.good_item();
    let mut changed = good.clone();
    changed.signers[0].commitments = fixture.signers(&[1]).remove(0).commitments;
    assert_eq!(fixture.share(1, MONOTONIC, &changed), SignAnswer::Refused(Refusal::CommitmentsChanged));
    let after = fixture.share(1, MONOTONIC, &good);
    assert!(matches!(after, SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. }), "{after:?}");
}

#[test]
fn a_pair_of_another_name_is_refused() {
    let mut fixture = Fixture::new();
    let item = fixture.good_item();
    let work = fixture.check_at(1, NOW, &item).unwrap();
    let other = fixture.signers(&[1]).remove(0).nonce;
    let pair = take_pair(&mut fixture, other);
    assert_eq!(work.take(pair).err(), Some(Refusal::CommitmentsChanged));
}

#[test]
fn invented_commitments_give_a_useless_share() {
    let mut fixture = Fixture::new();
    let honest = fixture.good_item();
    let mut lied = honest.clone();
    // The coordinator knows the nonces behind these, as if it were nodes 3 and 4.
    for (place, fake) in [1, 2].into_iter().zip(fixture.signers(&[3, 4])) {
        lied.signers[place].commitments = fake.commitments;
    }
    let stolen = must_share(fixture.share(1, MONOTONIC, &lied));
    let message = fixture.check_at(3, NOW, &honest).unwrap().message().to_vec();
    let shares = [
        (1, stolen),
        (3, must_share(fixture.share(3, MONOTONIC, &honest))),
        (4, must_share(fixture.share(4, MONOTONIC, &honest))),
    ];
    assert!(fixture.aggregate(&honest, &message, &shares).is_err());
    assert!(fixture.aggregate(&lied, &message, &shares).is_err());
    let again = fixture.share(1, MONOTONIC, &honest);
    assert!(matches!(again, SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. }), "{again:?}");
}

#[test]
fn a_share_of_another_key_or_node_or_threshold_is_not_used() {
    let mut fixture = Fixture::new();
    let (secrets, _) = generate_with_dealer(5, 3, IdentifierList::Default, &mut fixture.rng).unwrap();
    let foreign = KeyPackage::try_from(secrets[&identifier(node(1))].clone()).unwrap();
    let own = fixture.shares[&node(1)].clone();
    let lower =
        KeyPackage::new(*own.identifier(), *own.signing_share(), *own.verifying_share(), *own.verifying_key(), 2);
    for wrong in [foreign, fixture.shares[&node(3)].clone(), lower] {
        let item = fixture.good_item();
        let work = fixture.check_at(1, NOW, &item).unwrap();
        let pair = take_pair(&mut fixture, work.own_nonce().unwrap());
        assert_eq!(work.take(pair).unwrap().sign(MONOTONIC, &stored(&wrong), [0; 32]), Err(SignError::WrongShare));
    }
}

#[test]
fn work_that_waited_until_its_nonces_died_gives_no_share() {
    let mut fixture = Fixture::new();
    for (waited, share) in [(NONCE_LIFE_MILLIS, true), (NONCE_LIFE_MILLIS + 1, false)] {
        let item = fixture.good_item();
        let work = fixture.check_at(1, NOW, &item).unwrap();
        let pair = take_pair(&mut fixture, work.own_nonce().unwrap());
        let later = MonotonicMillis(MONOTONIC.0 + waited);
        let outcome = work.take(pair).unwrap().sign(later, &stored(&fixture.shares[&node(1)]), [0; 32]);
        assert_eq!(outcome.is_ok(), share, "{outcome:?}");
    }
}

#[test]
fn rsa_work_that_waited_until_its_date_would_be_refused_gives_no_part() {
    let mut fixture = Fixture::new();
    let members = Members::new(3, SiteSet::new(&[1, 2, 3, 4, 5]).unwrap()).unwrap();
    let dealt = warifu_testkit::trial_key(0).deal(members, &mut fixture.rng);
    let state = dealt.order.check(2).unwrap();
    let share = KeyShare::Rsa(Shares::from_packet(&state, 1, &dealt.packets[&1]).unwrap());
    let key = CredentialKey { group_key: state.key().id().0, public_key_package: Blob(state.encode()) };
    fixture.put_credential(|record| record.key = Some(key));
    let [old, ahead] = [NOW.minus(15_000), NOW.plus(5_000)].map(|date| {
        let request = fixture.request(|request| request.signing_time = date);
        fixture.item(request)
    });
    let proof = SignItem { work: SignWork::Proof(Box::new(old.work.clone())), ..old.clone() };
    let version = warifu_protocol::ObjectVersion(4);
    let csr = SignItem { work: SignWork::CsrAt { credential: CREDENTIAL, version }, ..old.clone() };
    for (item, life) in [
        (old, RSA_REQUEST_AGE_MILLIS_MAX - 15_000),
        (proof, RSA_REQUEST_AGE_MILLIS_MAX - 15_000),
        (ahead, RSA_REQUEST_AGE_MILLIS_MAX + 5_000),
        (csr, NONCE_LIFE_MILLIS),
    ] {
        let after = |waited| {
            let prepared = fixture.check_at(1, NOW, &item).unwrap().without_nonces(MONOTONIC).unwrap();
            prepared.sign(MonotonicMillis(MONOTONIC.0 + waited), &share, [0; 32])
        };
        assert!(matches!(after(life), Ok(SignAnswer::Part(_) | SignAnswer::Proof(_))), "{item:?}");
        assert_eq!(after(life + 1), Err(SignError::Overdue), "{item:?}");
    }
}

#[test]
fn the_audit_event_names_what_will_be_signed() {
    let mut fixture = Fixture::new();
    let item = fixture.good_item();
    let work = fixture.check_at(1, NOW, &item).unwrap();
    let rendered = warifu_protocol::canonical::sha256(work.message()).into();
    let pair = take_pair(&mut fixture, work.own_nonce().unwrap());
    let prepared = work.take(pair).unwrap();
    let SignWork::Document { request, .. } = &item.work else { panic!("a document") };
    let hash: RequestHash = request.request.hash();
    assert_eq!(prepared.spend_key(), Some((fixture.session, 1, hash)));
    let nonce: NonceId = item.signers[0].nonce;
    assert_eq!(
        prepared.audit_event(&coordinator()),
        AuditEvent::DocumentShare {
            request: request.clone(),
            credential: CREDENTIAL,
            epoch: Epoch(2),
            certificate: certificate_hash(),
            rendered,
            nonce,
            signers: vec![node(1), node(3), node(4)],
            coordinator: coordinator(),
        }
    );
    assert!(format!("{prepared:?}").contains("<redacted>"));
}

#[test]
fn stop_withholds_share_in_progress() {
    let mut fixture = Fixture::new();
    let [first, second] = [fixture.good_item(), fixture.good_item()];
    let (gate, holds) = (&Gate::new(BootId::new([1; BootId::LEN])), &Holds::new(Vec::new(), 0, MONOTONIC));
    gate.confirm(gate.boot(), Confirmed { index: 1, by: Vec::new() });
    let pools = &fixture.pools.remove(&node(1)).unwrap().into();
    let giver = ShareIssuer { node: node(1), gate, holds, pools, refusals: &RateBound::new(1), mapper: InTurn };
    let beside_stop_of = |object, item| {
        let (batch, _) = giver.prepare(|| Ok(fixture.store.clone()), &coordinator(), vec![item], NOW, MONOTONIC);
        let unseal = |_, _| {
            holds.note(object, MONOTONIC);
            Ok(stored(&fixture.shares[&node(1)]))
        };
        giver.answer(batch, Some(vec![SpendOutcome::Recorded]), || MONOTONIC, || [0; 32], unseal).remove(0)
    };
    must_share(beside_stop_of(StopObject::Credential(warifu_protocol::CredentialId::new([9; 16])), first));
    let object = StopObject::Credential(CREDENTIAL);
    assert_eq!(beside_stop_of(object, second), SignAnswer::Refused(Refusal::Stopped { object }));
}
