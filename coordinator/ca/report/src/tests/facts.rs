//! The facts that are computed from credentials and log entries.

use warifu_core::registry::StoreNumbers;
use warifu_pki::Certificate;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AuditEntry, AuditEvent, BootId, CredentialId, DestructionReceipt, DocumentDigest, DocumentKind, Name, Note,
    Receipt, Request, SessionOpening, Sha256, SignedRequest, StopId, StopKind, StopObject, StoreId, Threshold,
    UnixMillis,
};
use warifu_testkit::{NOW, TestSigner, World, name, node, node_entry, session_key};

use super::fixture::{PERIOD, count, facts, history, unsigned};
use crate::Period;
use crate::facts::{
    Activity, Binding, DefectKind, Ending, EndingKind, Holder, KeyCensus, RefusalOf, Sample, SampledSignature,
    cluster_changes,
};
use crate::plot::Buckets;
use crate::time::{DAY, HOUR};

#[test]
fn census_finds_duplicate_or_undestroyed_keys() {
    let (world, holders) = World::ready();
    let stores = StoreNumbers::of(&history().0);
    let [first, second] = holders.map(|holder| world.credential(holder.credential).view(holder.credential, &stores));
    let census = |views: &[&_], now| {
        let mut census = KeyCensus::default();
        views.iter().for_each(|view| census.add(view, certificate_of(view).as_ref(), now));
        census.finish()
    };
    let keys = census(&[&first, &second], NOW);
    assert_eq!((keys.groups.len(), keys.live(), keys.cards, keys.repeated_holders, keys.expired), (1, 2, 2, 0, 0));
    assert_eq!(keys.groups[0].suite.as_deref(), Some("rsa-2048"));
    assert!(keys.longest_certificate_millis > DAY);
    assert_eq!(census(&[&first], NOW.plus(36_500 * DAY)).expired, 1);

    let mut queued = first.clone();
    (queued.state, queued.public_key_package) = (CredentialState::Generating, None);
    assert_eq!(census(&[&queued], NOW).live(), 0);

    let mut twin = first.clone();
    let keys = census(&[&first, &twin], NOW);
    assert_eq!((keys.repeated_holders, keys.repeated_keys), (1, 1));
    twin.holder = second.holder;
    assert_eq!(census(&[&first, &twin], NOW).repeated_holders, 1, "one licence has two holder ids");
    let mut of_one_ca = KeyCensus::default();
    of_one_ca.add_other(&twin, certificate_of(&twin).as_ref());
    of_one_ca.add(&first, certificate_of(&first).as_ref(), NOW);
    let keys = of_one_ca.finish();
    assert_eq!((keys.live(), keys.repeated_holders), (1, 1), "another CA has a key for her licence too");
    twin.state = CredentialState::Destroyed;
    assert_eq!(census(&[&first, &twin], NOW).repeated_holders, 0);
    twin.state = CredentialState::Revoked;
    for (destroy_at, expected) in [(None, (0, 1)), (Some(NOW.plus(1)), (1, 0)), (Some(NOW.minus(1)), (0, 1))] {
        twin.destroy_at = destroy_at;
        let keys = census(&[&twin], NOW);
        assert_eq!((keys.destruction_scheduled, keys.destruction_unscheduled), expected);
    }
}

#[test]
fn the_sample_finds_each_kind_of_defect() {
    let (mut world, [physician, other]) = World::ready();
    let statement = world.statement(physician.credential);
    let opening = world.opening(statement.clone(), &physician.card);
    let der = world.credential(physician.credential).certificate.expect("certified").der;
    let certificate = Certificate::parse(der.as_slice()).expect("a certificate");
    let request = Request {
        session: statement.session(),
        seq: 1,
        kind: DocumentKind::Prescription,
        document_id: "rx-1".parse().expect("an id"),
        digest: DocumentDigest::new([1; 32]),
        signing_time: statement.not_before,
    };
    let by = |key: &TestSigner, request: Request| SignedRequest { signature: key.sign(&request.message()), request };
    let signed = |request| by(&session_key(), request);
    let mut cluster = history().0;
    cluster.cluster = world.cluster();
    let check = |cluster: &_, opening: &SessionOpening, at, credential, second: SignedRequest| {
        let requests = [signed(request.clone()), second];
        let signatures = requests.each_ref().map(|request| SampledSignature {
            request,
            credential,
            certificate: Some(&certificate),
        });
        let mut sample = Sample::default();
        sample.check(cluster, (opening, at), &signatures);
        (sample.documents, sample.defects.iter().map(|defect| defect.kind).collect::<Vec<_>>())
    };
    let with = |second| check(&cluster, &opening, world.now, physician.credential, second);
    let (same, next) = (|| signed(request.clone()), Request { seq: 2, ..request.clone() });
    assert_eq!(with(same()), (1, vec![]), "each signer logs the same request");
    assert_eq!(with(signed(next.clone())), (2, vec![]));
    for (second, expected) in [
        (by(&TestSigner::ed25519(99), next.clone()), DefectKind::Consent),
        (signed(Request { signing_time: statement.not_after.plus(HOUR), ..next.clone() }), DefectKind::Consent),
        (signed(Request { digest: DocumentDigest::new([2; 32]), ..request.clone() }), DefectKind::Replay),
        (signed(Request { seq: statement.max_signatures + 1, ..request.clone() }), DefectKind::Replay),
        (signed(Request { kind: DocumentKind::Dispensing, ..next }), DefectKind::Role),
    ] {
        assert_eq!(with(second).1, [expected]);
    }
    assert_eq!(check(&cluster, &opening, world.now, other.credential, same()).1, [DefectKind::Consent]);
    assert_eq!(check(&cluster, &opening, NOW.plus(36_500 * DAY), physician.credential, same()).1, [DefectKind::Card]);
    let forged = SessionOpening { card_signature: physician.card.sign(b"another text"), ..opening.clone() };
    assert_eq!(check(&cluster, &forged, world.now, physician.credential, same()).1, [DefectKind::Card]);
    cluster.officers[0].key = statement.session_key;
    assert_eq!(check(&cluster, &opening, world.now, physician.credential, same()).1, [DefectKind::OfficerKey]);
}

#[test]
fn stop_durations_end_at_quorum_or_last_site() {
    let (credential, store) = (CredentialId::new([1; 16]), StoreId::new([1; 16]));
    let receipt = |number: u8, millis, kind| {
        let (object, held_since, boot) = (StopObject::Credential(credential), NOW.plus(millis), BootId::new([1; 16]));
        let receipt = Receipt { stop: StopId::new([1; 32]), object, kind, held_since, store, boot };
        (number, AuditEntry::new(held_since, AuditEvent::ReceiptGiven { receipt }))
    };
    let gone = |number: u8| {
        let at = NOW.plus(DAY + 1000 * u64::from(number));
        let gone = DestructionReceipt { credential, store, destroyed: vec![1], proves_destruction: false, at };
        (number, AuditEntry::new(at, AuditEvent::GoneGiven { gone }))
    };
    let mut entries = vec![receipt(5, 0, StopKind::Suspend), receipt(1, 15, StopKind::Revoke)];
    entries.extend((1..=3).map(|number| receipt(number, 10 * u64::from(number), StopKind::Revoke)));
    let cluster = history().0;
    let assemble = |kind, entries: &[(u8, AuditEntry)]| {
        let entries = entries.iter().map(|(number, entry)| (node(*number), 7, entry, &[] as &[Name]));
        Ending::assemble(kind, Holder::default(), entries, |_| &cluster)
    };
    let took = |kind, entries: &[_]| assemble(kind, entries).expect("an ending").took_millis();
    assert_eq!(assemble(EndingKind::Destruction, &entries), None);
    assert_eq!(took(EndingKind::Revocation, &entries), None, "a node counts once, and a suspension not at all");
    entries.extend([receipt(4, 250, StopKind::Revoke), receipt(5, HOUR, StopKind::Revoke)]);
    assert_eq!(took(EndingKind::Revocation, &entries), Some(240));
    let revocation = assemble(EndingKind::Revocation, &entries).expect("an ending");
    assert_eq!([4, 5].map(|number| revocation.is_late(node(number), 8, NOW.plus(1000))), [true, false]);

    entries.push((1, AuditEntry::new(NOW.plus(DAY), AuditEvent::SharesDeleted { credential })));
    entries.extend((1..=4).map(gone));
    assert_eq!(took(EndingKind::Destruction, &entries), None);
    entries.push(gone(5));
    assert_eq!(took(EndingKind::Destruction, &entries), Some(5000));
}

#[test]
fn only_replicated_events_are_deduplicated() {
    let log = |logins| {
        vec![
            count(NOW, "signature", None, 4),
            count(NOW, "signature-refused", Some("seq-used"), 1),
            count(NOW, "session-opened", None, logins),
            count(NOW, "session-opened", Some("card-revoked"), 2),
        ]
    };
    let activity = Activity::of(Buckets::covering(NOW, NOW.plus(1)), Threshold(3), &[vec![log(7), log(9), log(9)]]);
    assert_eq!([activity.signatures, activity.signatures_refused, activity.logins], [[4], [3], [9]]);
    let refusals: Vec<_> =
        activity.refusals.iter().map(|refusal| (refusal.of, &*refusal.code, refusal.count)).collect();
    assert_eq!(refusals, [(RefusalOf::Signature, "seq-used", 3), (RefusalOf::Command, "card-revoked", 2)]);
}

#[test]
fn a_change_is_told_as_its_differences_in_the_period_of_its_order() {
    let (old, order, mut new) = history();
    new.nodes[4] = node_entry(6);
    new.officers.retain(|officer| ![name("operator-1"), name("auditor-2")].contains(&officer.id));
    new.policy.refresh_after_millis = 1000;
    let chain = super::fixture::chain_of(order);
    let changes = |at, period| cluster_changes(&[old.clone(), new.clone()], &chain, &[at], period);
    let told: Vec<_> = changes(Some(NOW), PERIOD).remove(0).differences.into_iter().map(|text| text.en).collect();
    let expected = [
        "Site 5 removed",
        &format!("Site 6 ({}) added", node_entry(6).address),
        "Officer operator-1 (operator) removed",
        "Officer auditor-1 (auditor) added",
        "Refresh by age: the default → 1 s",
    ];
    assert_eq!(told, expected);
    let later = Period { from: PERIOD.to, to: UnixMillis(u64::MAX) };
    assert_eq!(
        [changes(Some(NOW), later), changes(None, later), changes(None, PERIOD)].map(|all| all.len()),
        [0, 0, 1]
    );
}

#[test]
fn a_note_names_an_application_by_its_hash() {
    let hash = Sha256::new([0xab; 32]);
    let named = |text: String| Binding::application_in(&Note::try_from(text).expect("a note"));
    assert_eq!(named(format!("application {hash} (jpki signature; licence: register)")), Some(hash));
    assert_eq!(named("application pending".to_owned()), None);
}

#[test]
fn a_rule_without_cards_counts_although_it_was_lifted_in_the_period() {
    let (period, mut rule) = (PERIOD, warifu_protocol::Retention::default().rule);
    let mut set = |at, card_years| {
        rule.card_years = card_years;
        let order = warifu_protocol::RetentionOrder::Set { rule };
        crate::facts::RetentionChange { at, id: [1; 16].into(), officers: Vec::new(), consents: Vec::new(), order }
    };
    for (lifted, expected) in [(period.from.minus(1), false), (period.from.plus(1), true)] {
        let orders = [set(period.from.minus(DAY), 0), set(lifted, 12)];
        assert_eq!(crate::facts::Retained::of(&[], &orders, period).has_dropped_cards, expected);
    }
}

#[test]
fn a_file_has_room_for_a_year_of_twice_the_nation() {
    let size = |bindings, ended_keys| {
        let mut facts = facts();
        facts.bindings = vec![facts.bindings; bindings].concat();
        facts.endings = vec![facts.endings; ended_keys].concat();
        let signed = unsigned(facts);
        [signed.to_json().len(), signed.to_html().len()]
    };
    // The difference is 10 bindings and one ended key, beyond the rows that a page shows.
    for (smaller, larger) in size(500, 10).into_iter().zip(size(510, 11)) {
        assert!(smaller + (larger - smaller) * 160_000 < crate::REPORT_BYTES_MAX, "{smaller}, {larger}");
    }
}

pub(super) fn certificate_of(view: &warifu_protocol::wire::CredentialView) -> Option<Certificate> {
    Certificate::parse(view.certificate.as_ref()?.as_slice()).ok()
}
