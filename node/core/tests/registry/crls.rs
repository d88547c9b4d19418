//! Upload of CRLs into the log, and their effects.

use der::asn1::ObjectIdentifier;
use rcgen::RevocationReason;
use warifu_core::registry::{Registry, revocation_views, signer_revocations, table};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::{
    CRL_BYTES_MAX, CRL_CHUNK_BYTES, CRL_UPLOAD_IDLE_MILLIS, CRL_UPLOAD_MILLIS_MAX, CRL_UPLOADS_MAX,
    REVOCATION_QUERIES_MAX,
};
use warifu_protocol::wire::{Applied, CredentialState, RevocationQuery, SignerRevocation};
use warifu_protocol::{AnchorKind, Blob, Command, OrderCommand, OrderId, Refusal, Sha256};
use warifu_testkit::{Ca, Card, DAY, World};

use crate::crl_sets::{card_of, list};
use crate::support::Steps as _;

/// A list with so many entries that it comes in several pieces.
pub(crate) fn large(ca: &Ca, world: &World, number: u64) -> Vec<u8> {
    let serials: Vec<u64> = (1_000_000..1_020_000).collect();
    let der = ca.crl(number, world.now, &serials);
    assert!(der.len() > 2 * CRL_CHUNK_BYTES, "{} bytes", der.len());
    der
}

#[test]
fn crl_activates_only_after_all_pieces_in_order() {
    let mut world = World::equipped();
    let der = large(&world.card_ca, &world, 2);
    let commands = world.list_commands(&der, 2);
    let piece = |index: usize| commands[index + 1].clone();
    let edited = |place: usize, edit: &dyn Fn(&mut u32, &mut Vec<u8>)| {
        let Command::CrlChunk { order, mut index, bytes: Blob(mut bytes) } = piece(place) else { panic!("a piece") };
        edit(&mut index, &mut bytes);
        Command::CrlChunk { order, index, bytes: Blob(bytes) }
    };
    let unexpected = "crl-chunk-unexpected";
    world.refuses("before the order", unexpected, piece(0));
    world.must(commands[0].clone());
    world.refuses("the second first", unexpected, piece(1));
    world.refuses("a short piece", unexpected, edited(0, &|_, bytes| bytes.truncate(CRL_CHUNK_BYTES - 1)));
    world.refuses("a long piece", unexpected, edited(0, &|_, bytes| bytes.push(0)));
    world.refuses("another piece of that length", "crl-refused", edited(0, &|_, bytes| bytes[7] ^= 1));
    world.refuses("an empty piece", unexpected, edited(0, &|_, bytes| bytes.clear()));
    world.refuses("a piece beyond the end", unexpected, edited(0, &|index, _| *index = u32::MAX));
    world.must(piece(0));
    let again = world.apply(piece(0)).outcome;
    assert_eq!(
        again,
        Err(Refusal::CrlChunkUnexpected { index: 0, next: Some(1) }),
        "the first again: it is told where to go on"
    );
    let last = commands.len() - 2;
    for index in 1..last {
        world.must(piece(index));
    }
    let before = world.store.crls_of(world.card_ca.spki()).unwrap();
    world.refuses("a last piece that is changed", "crl-refused", edited(last, &|_, bytes| bytes[0] ^= 1));
    assert_eq!(world.store.crls_of(world.card_ca.spki()).unwrap(), before);
    assert_eq!(world.must(piece(last)), Applied::CrlActive);
    world.refuses("the last again", unexpected, piece(last));
    let active = world.store.crls_of(world.card_ca.spki()).unwrap();
    assert_eq!((active.len(), active[0].1.number, active[0].1.revoked), (1, 2, 20_000));
    assert_eq!(world.records_in(table::CRL_CHUNK), 0, "pieces are not kept");
}

#[test]
fn unannounced_or_invalid_crl_is_refused() {
    let mut world = World::equipped();
    let now = world.now;
    let stranger = Ca::new(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA");
    let nobody = Ca::new(AnchorKind::JpkiUserAuthentication, "Another CA");
    let ca = &world.card_ca;
    let good = ca.crl(9, now, &[5]);
    let mut bent = good.clone();
    *bent.last_mut().unwrap() ^= 1;
    let sha1 = warifu_testkit::resign_crl(&good, &ca.key, |list| {
        let oid = ObjectIdentifier::new("1.2.840.10045.4.1").unwrap();
        list.tbs_cert_list.signature.oid = oid;
        list.signature_algorithm.oid = oid;
    });
    let cases = [
        ("another number", "crl-refused", good.clone(), 8),
        ("a broken signature", "crl-refused", bent, 9),
        ("a SHA-1 signature", "crl-refused", sha1, 9),
        ("of a CA of the same name", "crl-refused", stranger.crl(9, now, &[]), 9),
        ("of a CA that is not pinned", "crl-refused", nobody.crl(9, now, &[]), 9),
        ("no list", "crl-refused", vec![0x30, 0], 9),
        ("from the future", "crl-refused", ca.crl(9, now.plus(2 * DAY), &[]), 9),
        ("stale", "crl-refused", ca.crl(9, now.minus(4 * DAY), &[]), 9),
        ("of the same number", "crl-older", ca.crl(1, now, &[5]), 1),
        ("of a lower number", "crl-older", ca.crl(0, now, &[5]), 0),
    ];
    for (case, code, der, number) in cases {
        let [announcement, last] = world.list_commands(&der, number).try_into().expect("a list of one piece");
        world.must(announcement);
        assert_eq!(world.apply(last).outcome.expect_err(case).code(), code, "{case}");
        world.now = world.now.plus(CRL_UPLOAD_MILLIS_MAX + 1);
    }
    let mut announced = OrderCommand::update_crl(&good, 9, None);
    let OrderCommand::UpdateCrl { hash, .. } = &mut announced else { panic!("an announcement") };
    *hash = Sha256::new(sha256(b"another list"));
    let order = world.approved(announced, &["op-1"]);
    let piece = Command::CrlChunk { order: order.body.id, index: 0, bytes: Blob(good.clone()) };
    world.must(Command::Order(order));
    assert_eq!(world.apply(piece).outcome.expect_err("another hash").code(), "crl-refused");
    world.must_load_list(&good, 9);
}

#[test]
fn lists_that_are_refused_keep_no_place_from_others() {
    let mut world = World::equipped();
    world.must_load_card_list(9, &[]);
    let old = world.card_ca.crl(3, world.now, &[]);
    for _ in 0..=CRL_UPLOADS_MAX {
        let [announcement, last] = world.list_commands(&old, 3).try_into().expect("a list of one piece");
        world.must(announcement);
        let entry = world.entry(last);
        let outcome = world.apply_bytes(entry);
        assert!(outcome.ends_something && outcome.verdict.outcome == Err(Refusal::CrlOlder), "{outcome:?}");
    }
    world.must_load_card_list(10, &[]);
}

#[test]
fn announcements_are_bounded() {
    let mut world = World::equipped();
    let update = |size: u64| {
        let pieces = vec![Sha256::new([1; 32]); usize::try_from(size).unwrap().div_ceil(CRL_CHUNK_BYTES)];
        OrderCommand::UpdateCrl { hash: Sha256::new([1; 32]), number: 2, size, pieces, issuer: None }
    };
    for wrong in [0, 1, 3] {
        let mut order = update(CRL_CHUNK_BYTES as u64 + 1);
        let OrderCommand::UpdateCrl { pieces, .. } = &mut order else { panic!("an announcement") };
        pieces.resize(wrong, Sha256::new([1; 32]));
        world.refuses_order(&format!("{wrong} pieces"), "crl-refused", order);
    }
    world.refuses_order("nothing", "too-large", update(0));
    world.refuses_order("too much", "too-large", update(CRL_BYTES_MAX + 1));
    let der = world.card_ca.crl(2, world.now, &[]);
    let waiting = world.list_commands(&der, 2);
    world.must(waiting[0].clone());
    for _ in 1..CRL_UPLOADS_MAX {
        world.must_order(update(CRL_BYTES_MAX));
    }
    world.refuses_order("one more", "too-large", update(9));
    world.now = world.now.plus(CRL_UPLOAD_MILLIS_MAX);
    assert_eq!(world.must(waiting[1].clone()), Applied::CrlActive, "until its time is over");
    let waiting = world.list_commands(&world.card_ca.crl(3, world.now, &[]), 3);
    world.must(waiting[0].clone());
    world.now = world.now.plus(CRL_UPLOAD_MILLIS_MAX + 1);
    world.refuses("after its time", "crl-chunk-unexpected", waiting[1].clone());
    world.must_order(update(9));
    assert_eq!(world.records_in(table::CRL_UPLOAD), 1, "those that ran out are forgotten");
    let unknown = Command::CrlChunk { order: OrderId::new([9; 16]), index: 0, bytes: Blob(vec![1]) };
    world.refuses("of an unknown order", "crl-chunk-unexpected", unknown);
}

#[test]
fn revoked_certificate_suspends_until_replaced() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let credential = physician.credential;
    let session = world.must_open(credential, &physician.card);
    let other = world.must_open(pharmacist.credential, &pharmacist.card);
    world.must_load_signing_list(2, &[physician.serial]);
    assert_eq!(world.credential(credential).state, CredentialState::Suspended);
    assert!(world.session(session).closed);
    assert!(!world.session(other).closed);
    assert_eq!(world.credential(pharmacist.credential).state, CredentialState::Active);
    world.refuses_order("resume", "certificate-revoked", OrderCommand::Resume { credential });

    // Not even a list without it brings a revoked certificate back.
    world.must_load_signing_list(3, &[]);
    world.refuses_order("resume", "certificate-revoked", OrderCommand::Resume { credential });
    world.must_install(&physician, 2009, |_| {});
    assert_eq!(world.credential(credential).state, CredentialState::Active);
}

#[test]
fn credential_resumes_only_after_hold_is_released() {
    for is_revoked in [false, true] {
        let (mut world, [physician, _]) = World::ready();
        let resume = OrderCommand::Resume { credential: physician.credential };
        world.must_load_signing_reasons(2, &[(physician.serial, RevocationReason::CertificateHold)]);
        world.refuses_order("still on hold", "certificate-revoked", resume.clone());
        if is_revoked {
            world.must_load_signing_list(3, &[physician.serial]);
        }
        world.must_load_signing_list(4, &[]);
        assert_eq!(world.credential(physician.credential).state, CredentialState::Suspended, "a CRL resumes nothing");
        if is_revoked {
            world.refuses_order("revoked", "certificate-revoked", resume);
        } else {
            world.must_order(resume);
            world.must_open(physician.credential, &physician.card);
        }
    }
}

#[test]
fn neither_officers_nor_a_new_certificate_end_the_others_suspension() {
    for officers_first in [true, false] {
        let (mut world, [physician, _]) = World::ready();
        let credential = physician.credential;
        if officers_first {
            world.must_order(OrderCommand::Suspend { credential });
        }
        world.must_load_signing_list(2, &[physician.serial]);
        if !officers_first {
            world.must_order(OrderCommand::Suspend { credential });
        }
        world.must_install(&physician, 2009, |_| {});
        assert_eq!(
            world.credential(credential).state,
            CredentialState::Suspended,
            "a new certificate is no resumption"
        );
        world.must_order(OrderCommand::Resume { credential });
        assert_eq!(world.credential(credential).state, CredentialState::Active);

        world.must_order(OrderCommand::Suspend { credential });
        world.must_load_signing_list(3, &[2009]);
        world.must_order(OrderCommand::Resume { credential });
        assert_eq!(
            world.credential(credential).state,
            CredentialState::Suspended,
            "a resumption is no new certificate"
        );
        world.refuses_order("resume", "certificate-revoked", OrderCommand::Resume { credential });
    }
}

#[test]
fn revoked_card_ends_only_its_sessions() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let second = Card::p384(&world.card_ca, 95, |_| {});
    world.must_bind(physician.credential, &second, Some(&physician.card));
    let lost = world.must_open(physician.credential, &physician.card);
    let kept = [
        world.must_open_at_counter(physician.credential, &second),
        world.must_open(pharmacist.credential, &pharmacist.card),
    ];
    world.must_load_card_list(2, &[physician.card.serial]);
    assert!(world.session(lost).closed);
    assert!(kept.iter().all(|session| !world.session(*session).closed));
    assert_eq!(world.credential(physician.credential).state, CredentialState::Active);
}

#[test]
fn every_list_that_covers_a_certificate_is_asked() {
    const POINT: u64 = 1;
    // A CA that goes over to a list of its own for each distribution point keeps the whole list for a while: either may
    // know more.
    for (whole, of_point) in [(vec![], vec![96]), (vec![96], vec![])] {
        let (mut world, [physician, _]) = World::ready();
        let card = card_of(&world, 96, POINT);
        world.must_bind(physician.credential, &card, Some(&physician.card));
        let session = world.must_open(physician.credential, &card);
        world.must_load_card_list(2, &whole);
        world.must_load_list(&list(&world.card_ca, &world, POINT, 2, &of_point), 2);
        assert_eq!(world.store.crls_of(world.card_ca.spki()).unwrap().len(), 2);
        assert!(world.session(session).closed);
        world.refuses_login("on one of two lists", "card-revoked", physician.credential, &card);
        // The whole list grows old and is not renewed; what it says still counts.
        world.now = world.now.plus(2 * DAY);
        world.must_load_list(&list(&world.card_ca, &world, POINT, 3, &of_point), 3);
        world.now = world.now.plus(2 * DAY);
        world.refuses_login("on a list that is stale", "card-revoked", physician.credential, &card);
    }
}

#[test]
fn only_stalled_upload_yields_to_another() {
    let mut world = World::equipped();
    let der = large(&world.card_ca, &world, 2);
    // In this order: one of which pieces keep coming, then those that their senders leave.
    let moving = world.list_commands(&der, 2);
    world.must(moving[0].clone());
    let left: Vec<Vec<Command>> = (1..CRL_UPLOADS_MAX).map(|_| world.list_commands(&der, 2)).collect();
    for commands in &left {
        world.now = world.now.plus(1);
        world.must(commands[0].clone());
        world.must(commands[1].clone());
    }
    let urgent = world.signing_ca.crl(2, world.now, &[]);
    world.must(moving[1].clone());
    world.now = world.now.plus(CRL_UPLOAD_IDLE_MILLIS - 2);
    world.must(moving[2].clone());
    let refused = world.list_commands(&urgent, 2);
    world.refuses("while all are on their way", "too-large", refused[0].clone());
    world.now = world.now.plus(1);
    world.must_load_list(&urgent, 2);
    world.refuses("of the one that was left first", "crl-chunk-unexpected", left[0][2].clone());
    for command in moving[3..].iter().chain(&left[1][2..=2]) {
        world.must(command.clone());
    }
    assert!(left[0].len() > 3 && moving.len() > 3, "several pieces");
}

#[test]
fn platform_learns_date_of_routine_revocations_only() {
    use RevocationReason::{KeyCompromise, Superseded};

    let (mut world, [physician, _]) = World::ready_from(World::generated_in(World::legacy_at(5)));
    let ask = |world: &World, ca: &Ca, certificate| {
        signer_revocations(&world.store, &[RevocationQuery { certificate, issuer: ca.spki() }]).unwrap().unwrap()[0]
    };
    assert_eq!(ask(&world, &world.card_ca, physician.card.der), SignerRevocation::default());
    let certificate = Card::rsa(&world.signing_ca, 77, |_| {}).der;
    let (now, twice) = (Some(world.now), [Superseded, KeyCompromise]);
    for (is_upgraded, reasons, since) in
        [(false, [Superseded; 2], now), (false, [KeyCompromise; 2], None), (false, twice, now), (true, twice, None)]
    {
        if is_upgraded {
            world.upgrade();
        }
        let number = world.fresh();
        world.must_load_signing_reasons(number, &reasons.map(|reason| (77, reason)));
        let found = ask(&world, &world.signing_ca, certificate.clone());
        assert_eq!((found.listed, found.routine_since), (true, since));
    }
}

#[test]
fn a_node_looks_up_a_bounded_number_of_certificates() {
    let (world, [physician, _]) = World::ready();
    let query = RevocationQuery { certificate: physician.card.der, issuer: world.card_ca.spki() };
    for (count, answers) in [(REVOCATION_QUERIES_MAX, Some(REVOCATION_QUERIES_MAX)), (REVOCATION_QUERIES_MAX + 1, None)]
    {
        let queries = vec![query.clone(); count];
        assert_eq!(revocation_views(&world.store, &queries).unwrap().map(|views| views.len()), answers);
        assert_eq!(signer_revocations(&world.store, &queries).unwrap().map(|views| views.len()), answers);
    }
}
