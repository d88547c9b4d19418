//! Authorization of audit queries by a single node.

use warifu_core::directory::{keys_of_credentials, known_key};
use warifu_core::registry::KeyReads as _;
use warifu_core::site::QueryGuard;
use warifu_protocol::audit_query::{
    Asker, AuditCall, AuditRefusal, CALL_BYTES_MAX, CallBody, Filter, Grant, Records, SignedCall, SignedGrant,
};
use warifu_protocol::limits::MINUTE_MILLIS;
use warifu_protocol::{Blob, Challenge, ClusterId, OfficerRole, OrderCommand, Origin, UnixMillis};
use warifu_testkit::{Card, HOUR, Holder, TestSigner, World, make_legacy, name, node};

use crate::next_keys::switch;
use crate::support::Steps as _;

const CHALLENGE: Challenge = Challenge::new([7; 32]);

fn guard() -> QueryGuard {
    QueryGuard::new(node(1), CHALLENGE)
}

fn key() -> TestSigner {
    TestSigner::ed25519(0x55)
}

fn search(holder: Option<&str>, records: Records) -> AuditCall {
    let filter = Filter { holder: holder.map(name), ..Filter::default() };
    AuditCall::Search { filter, records, limit: 10, after: Vec::new() }
}

fn grant(world: &World, asker: Asker) -> Grant {
    let not_after = world.now.plus(24 * HOUR);
    Grant { cluster: world.cluster(), asker, key: key().public(), not_before: world.now, not_after }
}

fn by_officer(grant: Grant, seed: u8) -> SignedGrant {
    SignedGrant { signature: TestSigner::ed25519(seed).sign(&grant.message()), grant, certificates: Vec::new() }
}

fn security_officer(world: &World) -> SignedGrant {
    by_officer(grant(world, Asker::Officer(name("so-1"))), 0x04)
}

fn by_card(world: &World, holder: &Holder, card: &Card) -> SignedGrant {
    let grant = grant(world, Asker::Holder(holder.credential));
    SignedGrant { signature: card.sign(&grant.message()), grant, certificates: vec![card.der.clone()] }
}

fn with_body(grant: &SignedGrant, body: Blob) -> SignedCall {
    SignedCall { signature: key().sign(&SignedCall::message(&grant.grant, &body)), grant: grant.clone(), body }
}

fn signed(grant: &SignedGrant, at: UnixMillis, call: AuditCall) -> SignedCall {
    let challenges = [(node(1), CHALLENGE)].into();
    with_body(grant, CallBody { at, nonce: Challenge::new([1; 32]), challenges, call }.encode())
}

/// Names the verdict in one word.
fn word(result: Result<AuditCall, AuditRefusal>) -> String {
    match result {
        Ok(_) => "admitted".to_owned(),
        Err(AuditRefusal::Refused(refusal)) => refusal.code(),
        Err(AuditRefusal::Expired { what, .. }) => format!("{what}-expired"),
        Err(other) => format!("{other:?}").split(' ').next().unwrap().to_lowercase(),
    }
}

#[test]
fn query_needs_auditor_signature_with_grant_key() {
    let world = World::founded();
    let (right, now) = (security_officer(&world), world.now);
    let facts = |grant: &SignedGrant| signed(grant, now, AuditCall::Facts);
    let edited = |edit: fn(&mut Grant)| {
        let mut grant = right.grant.clone();
        edit(&mut grant);
        by_officer(grant, 0x04)
    };
    let operator = by_officer(grant(&world, Asker::Officer(name("op-1"))), 0x01);
    let count = AuditCall::Count { from: now, to: now, bucket_millis: MINUTE_MILLIS };
    let many = Filter { kinds: vec!["a".to_owned(); 65], ..Filter::default() };
    let many = AuditCall::Search { filter: many, records: Records::Omit, limit: 1, after: Vec::new() };
    let longer = Grant { not_after: right.grant.not_after.plus(1), ..right.grant.clone() };
    let cases = [
        ("admitted", facts(&right)),
        ("signature-invalid", facts(&SignedGrant { signature: Blob::default(), ..right.clone() })),
        ("signature-invalid", facts(&by_officer(right.grant.clone(), 0x05))),
        ("signature-invalid", facts(&SignedGrant { grant: longer, ..right.clone() })),
        ("signature-invalid", facts(&edited(|grant| grant.key = TestSigner::ed25519(0x56).public()))),
        ("signature-invalid", SignedCall { body: signed(&right, now, count.clone()).body, ..facts(&right) }),
        ("officer-unknown", facts(&edited(|grant| grant.asker = Asker::Officer(name("nobody"))))),
        ("wrong-cluster", facts(&edited(|grant| grant.cluster = ClusterId::new([9; 32])))),
        ("grant-expired", facts(&edited(|grant| grant.not_after = grant.not_before))),
        ("grant-expired", facts(&edited(|grant| grant.not_before = grant.not_before.plus(HOUR)))),
        ("grant-expired", facts(&edited(|grant| grant.not_before = grant.not_before.minus(HOUR)))),
        ("call-expired", signed(&right, now.minus(10 * MINUTE_MILLIS), AuditCall::Facts)),
        ("call-expired", signed(&right, now.plus(10 * MINUTE_MILLIS), AuditCall::Facts)),
        ("malformed", with_body(&right, Blob(vec![0xff; 9]))),
        ("too-large", with_body(&right, Blob(vec![0; CALL_BYTES_MAX + 1]))),
        ("too-large", signed(&right, now, many)),
        ("forbidden", signed(&operator, now, search(None, Records::Omit))),
        ("admitted", signed(&operator, now, count)),
    ];
    for (case, (expected, call)) in cases.iter().enumerate() {
        assert_eq!(word(guard().admit(&world.store, now, call)), *expected, "case {case}");
    }
}

#[test]
fn query_is_not_replayed_after_restart_or_clock_reset() {
    let world = World::founded();
    let (grant, now, mut guard) = (security_officer(&world), world.now, guard());
    let call = signed(&grant, now, AuditCall::Facts);
    assert_eq!(word(guard.admit(&world.store, now, &call)), "admitted");
    assert_eq!(word(guard.admit(&world.store, now, &call)), "replayed");

    let later = now.plus(10 * MINUTE_MILLIS);
    assert_eq!(word(guard.admit(&world.store, later, &signed(&grant, later, AuditCall::Facts))), "admitted");
    assert_eq!(word(guard.admit(&world.store, later, &call)), "call-expired");
    assert_eq!(word(guard.admit(&world.store, now, &call)), "replayed", "the call was forgotten, but not its time");

    let challenge = Challenge::new([8; 32]);
    let restarted = QueryGuard::new(node(1), challenge).admit(&world.store, now, &call);
    assert_eq!(restarted, Err(AuditRefusal::ChallengeNeeded { challenge }));
}

#[test]
fn valid_card_sees_only_its_holders_entries() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let holder = world.credential(physician.credential).holder;
    let (own, now) = (by_card(&world, &physician, &physician.card), world.now);
    let admit = |world: &World, grant: &SignedGrant, call| guard().admit(&world.store, now, &signed(grant, now, call));
    let everything = || search(None, Records::Omit);
    assert_eq!(admit(&world, &own, everything()), Ok(search(Some(holder.as_str()), Records::Omit)));
    for call in [search(Some("another"), Records::Omit), search(None, Records::Include), AuditCall::Facts] {
        assert_eq!(word(admit(&world, &own, call)), "forbidden");
    }
    assert_eq!(word(admit(&world, &by_card(&world, &physician, &pharmacist.card), everything())), "card-unbound");
    let unsigned = SignedGrant { signature: Blob(vec![1; 96]), ..own.clone() };
    assert_eq!(word(admit(&world, &unsigned, everything())), "card-signature-invalid");
    let late = now.plus(11 * MINUTE_MILLIS);
    assert_eq!(word(guard().admit(&world.store, late, &signed(&own, late, everything()))), "grant-expired");

    world.must_order(OrderCommand::Suspend { credential: physician.credential });
    assert_eq!(word(admit(&world, &own, everything())), "admitted", "a suspended holder needs to look most");
    world.must_load_card_list(9, &[physician.card.serial]);
    assert!(word(admit(&world, &own, everything())).starts_with("card-"));
}

#[test]
fn a_holder_cannot_crowd_out_an_auditor() {
    let (world, [physician, _]) = World::ready();
    let (card, now, mut guard) = (by_card(&world, &physician, &physician.card), world.now, guard());
    let mut ask = |grant, at| word(guard.admit(&world.store, now, &signed(grant, at, search(None, Records::Omit))));
    assert!((0..300).any(|millis| ask(&card, now.plus(millis)) == "busy"));
    let officer = security_officer(&world);
    assert_eq!(ask(&officer, now), "admitted");
}

#[test]
fn an_assessor_reads_no_log() {
    let world = World::founded_with(|body| body.officers[0].role = OfficerRole::Assessor);
    let assessor = by_officer(grant(&world, Asker::Officer(name("op-1"))), 0x01);
    let call =
        signed(&assessor, world.now, AuditCall::Count { from: world.now, to: world.now, bucket_millis: MINUTE_MILLIS });
    assert_eq!(word(guard().admit(&world.store, world.now, &call)), "forbidden");
}

#[test]
fn a_strict_clusters_administrator_counts_nothing() {
    let mut world = World::founded_with(|body| {
        make_legacy(body);
        body.officers[0].role = OfficerRole::Administrator;
    });
    let administrator = by_officer(grant(&world, Asker::Officer(name("op-1"))), 0x01);
    let count = AuditCall::Count { from: world.now, to: world.now, bucket_millis: MINUTE_MILLIS };
    let call = signed(&administrator, world.now, count);
    assert_eq!(word(guard().admit(&world.store, world.now, &call)), "admitted");
    world.convert();
    assert_eq!(word(guard().admit(&world.store, world.now, &call)), "forbidden");
}

#[test]
fn every_credential_key_keeps_its_origin_record() {
    let (mut world, [holder, _]) = World::ready();
    let credential = holder.credential;
    let imported = Origin::Imported { order: [1; 16].into(), officers: vec![name("so-1"), name("so-2")] };
    world.edit_credential(credential, |record| record.origin = imported.clone());
    let mut expected = vec![(world.group_key(credential).into(), imported, world.now)];
    for number in 1..=3_u8 {
        world.now = world.now.plus(MINUTE_MILLIS);
        world.next_key_as_if(credential, [0xa0 + number; 16].into(), number.into());
        let next = world.store.credential_keys(credential).unwrap().next.unwrap();
        expected.push((next.generated.unwrap().key, Origin::Generated, world.now));
        if number < 3 {
            switch(&mut world, credential);
        }
    }
    let check = |world: &World| {
        for (key, origin, since) in &expected {
            let known = known_key(&world.store, *key).unwrap().unwrap();
            assert_eq!((known.credential, &known.origin, known.since), (credential, origin, Some(*since)));
        }
        let page = keys_of_credentials(&world.store, None).unwrap();
        assert_eq!(page.iter().map(|(_, keys)| keys.handles().count()).sum::<usize>(), 5);
    };
    check(&world);
    world.must_order(OrderCommand::Destroy { credential });
    check(&world);
}
