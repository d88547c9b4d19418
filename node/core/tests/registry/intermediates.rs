//! CRLs, cards and certificates of CAs that are not pinned themselves.

use warifu_core::registry::{Registry, encode, intermediates_of, table};
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::Applied;
use warifu_protocol::{AnchorKind, Blob, Command, OrderCommand, Refusal, SessionOpening, Sha256};
use warifu_testkit::{Ca, Card, DAY, Holder, NOW, World, set_validity};

use crate::support::Steps as _;

/// Brings a list in with its CA's certificate and returns what came of it: the refusal of the announcement or of the
/// last piece.
fn load(world: &mut World, der: &[u8], number: u64, issuer: &Blob) -> Result<Applied, Refusal> {
    let commands = world.list_commands_of(der, number, Some(issuer.clone()));
    commands.into_iter().try_fold(Applied::Done, |_, command| world.apply(command).outcome)
}

/// As [`load`], with a list that the CA makes now.
fn load_fresh(world: &mut World, ca: &Ca, number: u64, revoked: &[u64]) -> Result<Applied, Refusal> {
    load(world, &ca.crl(number, world.now, revoked), number, &ca.der)
}

/// Loads CRLs as one piece of a set, in this order. Returns the refusals of single CRLs, or that of the order.
fn load_set(world: &mut World, crls: &[&[u8]], issuers: &[&Ca]) -> Result<Vec<Refusal>, Refusal> {
    let bytes = crls.concat();
    let announcement = world.order(OrderCommand::UpdateCrls {
        lists: u32::try_from(crls.len()).unwrap(),
        size: bytes.len() as u64,
        pieces: vec![Sha256::new(sha256(&bytes))],
        issuers: issuers.iter().map(|ca| ca.der.clone()).collect(),
    });
    let order = announcement.body.id;
    world.apply(Command::Order(announcement)).outcome?;
    let Applied::CrlsTaken(taken) = world.must(Command::CrlChunk { order, index: 0, bytes: Blob(bytes) }) else {
        panic!("the result of a piece")
    };
    assert_eq!(taken.active as usize + taken.refused.len(), crls.len());
    Ok(taken.refused.into_iter().map(|(_, refusal)| refusal).collect())
}

fn revoked_ca() -> Refusal {
    Refusal::CrlRefused { reason: "its CA's certificate is revoked".to_owned() }
}

/// Binds a card of this CA, to which the holder's first card agrees.
fn binding(world: &World, holder: &Holder, card: &Card, ca: &Ca) -> OrderCommand {
    let mut order = card.binding(world.cluster(), holder.credential, Some(&holder.card));
    let OrderCommand::BindAuthenticator { intermediates, .. } = &mut order else { panic!("a binding") };
    intermediates.push(ca.der.clone());
    order
}

fn opening(world: &mut World, holder: &Holder, card: &Card, ca: &Ca) -> Command {
    let opening = world.login(holder.credential, card);
    Command::SessionOpened(SessionOpening { intermediates: vec![ca.der.clone()], ..opening })
}

#[test]
fn intermediate_ca_crl_admits_its_cards() {
    let (mut world, [holder, _]) = World::ready();
    let ca = world.card_ca.under(501, "Trial JPKI Sub CA", |_| {});
    let card = Card::p384(&ca, 502, |_| {});
    let order = binding(&world, &holder, &card, &ca);
    world.refuses_order("without its CA's list", "crl-missing", order.clone());
    let list = ca.crl(1, world.now, &[]);
    assert_eq!(world.load_list(&list, 1).outcome.expect_err("without its CA's certificate").code(), "crl-refused");
    assert_eq!(load(&mut world, &list, 1, &ca.der), Ok(Applied::CrlActive));
    let vouched_by = |ca: &Ca| world.store.crls_of(ca.spki()).unwrap().pop().unwrap().1.vouched_by;
    assert_eq!((vouched_by(&ca), vouched_by(&world.card_ca)), (Some(world.card_ca.spki()), None));
    world.must_order(order);
    let command = opening(&mut world, &holder, &card, &ca);
    let Applied::SessionOpened(session) = world.must(command) else { panic!("a session") };

    // The CA revokes the card: its own list counts, and the card's session ends.
    assert_eq!(load_fresh(&mut world, &ca, 2, &[502]), Ok(Applied::CrlActive));
    assert!(world.session(session).closed);
}

#[test]
fn a_ca_that_no_pinned_ca_vouches_for_brings_no_list() {
    let (mut world, _) = World::ready();
    let stranger = Ca::new(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA");
    let below = world.card_ca.under(511, "Sub CA", |_| {});
    let expired = world.card_ca.under(514, "Sub CA", |params| set_validity(params, NOW.minus(9 * DAY), NOW.minus(DAY)));
    let cases = [
        ("of a CA of the same name", stranger.under(512, "Sub CA", |_| {})),
        ("of a CA below an intermediate one", below.under(513, "Sub Sub CA", |_| {})),
        ("of an expired CA", expired),
        ("of a CA of another policy", world.card_ca.under(515, "Sub CA", |params| params.custom_extensions.clear())),
        ("of something that is no CA", world.card_ca.under(517, "Sub CA", |params| params.is_ca = rcgen::IsCa::NoCa)),
    ];
    for (number, (case, ca)) in (1..).zip(cases) {
        let refusal = load_fresh(&mut world, &ca, number, &[]).unwrap_err();
        assert_eq!(refusal.code(), "crl-refused", "{case}: {refusal}");
        assert!(world.store.crls_of(ca.spki()).unwrap().is_empty(), "{case}");
    }
    let list = below.crl(1, world.now, &[]);
    let other = world.card_ca.under(518, "Other Sub CA", |_| {});
    for (case, issuer) in [("another CA's certificate", other.der), ("no certificate", Blob(vec![0x30, 0]))] {
        let refusal = load(&mut world, &list, 1, &issuer).unwrap_err();
        assert_eq!(refusal.code(), "crl-refused", "{case}: {refusal}");
    }
    world.now = world.now.plus(3 * DAY + 1);
    let refusal = load_fresh(&mut world, &below, 1, &[]).unwrap_err();
    assert_eq!(refusal.code(), "crl-stale", "whether it is revoked is not known: {refusal}");
}

#[test]
fn what_a_revoked_intermediate_ca_issued_ends_at_once() {
    let (mut world, [holder, _]) = World::ready();
    let ca = world.card_ca.under(521, "Trial JPKI Sub CA", |_| {});
    let card = Card::p384(&ca, 522, |_| {});
    assert_eq!(load_fresh(&mut world, &ca, 1, &[]), Ok(Applied::CrlActive));
    world.must_order(binding(&world, &holder, &card, &ca));
    let command = opening(&mut world, &holder, &card, &ca);
    world.must(command);
    assert!(!world.store.authority_revoked(ca.spki()).unwrap());

    world.must_load_card_list(2, &[521]);
    assert!(world.store.authority_revoked(ca.spki()).unwrap(), "nodes refuse its cards in open sessions");
    assert!(world.store.crls_of(ca.spki()).unwrap().is_empty());
    let command = opening(&mut world, &holder, &card, &ca);
    world.refuses("a login with its card", "card-refused", command);
    let list = ca.crl(2, world.now, &[]);
    let refusal = load(&mut world, &list, 2, &ca.der).unwrap_err();
    assert_eq!(refusal.code(), "crl-refused", "{refusal}");
    world.must_open(holder.credential, &holder.card);

    // The pinned CA takes it back: its lists count again once one is brought in.
    world.must_load_card_list(3, &[]);
    assert!(world.store.authority_revoked(ca.spki()).unwrap());
    assert_eq!(load(&mut world, &list, 2, &ca.der), Ok(Applied::CrlActive));
    assert!(!world.store.authority_revoked(ca.spki()).unwrap());
}

#[test]
fn an_older_crl_undoes_no_revocation_when_an_intermediate_ca_returns() {
    let (mut world, [holder, _]) = World::ready();
    let ca = world.card_ca.under(551, "Trial JPKI Sub CA", |_| {});
    let card = Card::rsa(&ca, 552, |_| {});
    let [older, same_number] = [5, 6].map(|number| ca.crl(number, world.now, &[]));
    let [last, next] = [6, 7].map(|number| ca.crl(number, world.now, &[552]));
    load(&mut world, &older, 5, &ca.der).unwrap();
    world.must_order(binding(&world, &holder, &card, &ca));
    load(&mut world, &last, 6, &ca.der).unwrap();

    // The second revocation finds no active CRL, and must keep the number from the first.
    for root_number in [2, 4] {
        world.must_load_card_list(root_number, &[551]);
        world.must_load_card_list(root_number + 1, &[]);
        assert_eq!(load(&mut world, &older, 5, &ca.der), Err(Refusal::CrlOlder));
        assert_eq!(load(&mut world, &same_number, 6, &ca.der), Err(Refusal::CrlOlder));
    }
    assert_eq!(load(&mut world, &last, 6, &ca.der), Ok(Applied::CrlActive));
    let login = opening(&mut world, &holder, &card, &ca);
    world.refuses("a login with the revoked card", "card-revoked", login);
    assert_eq!(load(&mut world, &next, 7, &ca.der), Ok(Applied::CrlActive));
}

#[test]
fn ca_held_after_recovery_returns_with_its_last_crl() {
    let (mut world, _) = World::ready();
    let ca = world.card_ca.under(571, "Trial JPKI Sub CA", |_| {});
    let [older, last] = [5, 6].map(|number| ca.crl(number, world.now, &[]));
    load(&mut world, &last, 6, &ca.der).unwrap();
    // A recovery clears the hash of each CRL.
    let (series, mut record) = world.store.crls_of(ca.spki()).unwrap().remove(0);
    record.hash = Sha256::new([0; 32]);
    world.put(table::CRL, &[ca.spki().as_ref(), series.as_ref()].concat(), encode(&record));

    world.must_load_card_list(2, &[571]);
    world.must_load_card_list(3, &[]);
    assert_eq!(load(&mut world, &older, 5, &ca.der), Err(Refusal::CrlOlder));
    assert_eq!(load(&mut world, &last, 6, &ca.der), Ok(Applied::CrlActive));
}

#[test]
fn revoked_intermediate_ca_stays_revoked_within_one_set() {
    for is_root_first in [true, false] {
        let (mut world, _) = World::ready();
        let ca = world.signing_ca.under(581, "Trial HPKI Sub CA", |_| {});
        let (first, second) = (ca.crl(1, world.now, &[]), ca.crl(2, world.now, &[]));
        load(&mut world, &first, 1, &ca.der).unwrap();
        let of_root = world.signing_ca.crl(2, world.now, &[581]);
        let crls: [&[u8]; 2] = if is_root_first { [&of_root, &second] } else { [&second, &of_root] };
        let refusals = load_set(&mut world, &crls, &[&ca]);
        assert!(world.store.authority_revoked(ca.spki()).unwrap());
        assert_eq!(refusals, Ok(vec![revoked_ca()]));
    }
}

#[test]
fn a_revoked_intermediate_ca_keeps_no_other_crl_of_a_set_out() {
    let (mut world, _) = World::ready();
    let cas = [591, 592].map(|serial| world.signing_ca.under(serial, &format!("CA {serial}"), |_| {}));
    let [of_held, of_good] = cas.each_ref().map(|ca| ca.crl(1, world.now, &[]));
    world.must_load_signing_list(2, &[591]);
    assert_eq!(load_set(&mut world, &[&of_held, &of_good], &cas.each_ref()), Ok(vec![revoked_ca()]));

    let release = world.signing_ca.crl(3, world.now, &[]);
    assert_eq!(load_set(&mut world, &[&of_held, &release], &cas.each_ref()), Ok(vec![]));
}

#[test]
fn one_set_renews_stale_crls_of_whole_chain() {
    let (mut world, _) = World::ready();
    let ca = world.signing_ca.under(601, "Trial HPKI Sub CA", |_| {});
    world.now = world.now.plus(4 * DAY);
    let (of_root, of_ca) = (world.signing_ca.crl(2, world.now, &[]), ca.crl(1, world.now, &[]));
    assert_eq!(load_set(&mut world, &[&of_ca], &[&ca]).unwrap()[0].code(), "crl-stale");
    assert_eq!(load_set(&mut world, &[&of_ca, &of_root], &[&ca]), Ok(vec![]));
}

#[test]
fn version_4_checks_intermediate_cas_with_the_order() {
    let (mut world, _) = World::ready_from(World::generated_in(World::legacy_at(4)));
    let ca = world.signing_ca.under(611, "Trial HPKI Sub CA", |_| {});
    let (of_root, of_ca) = (world.signing_ca.crl(2, world.now, &[611]), ca.crl(1, world.now, &[]));
    assert_eq!(load_set(&mut world, &[&of_root, &of_ca], &[&ca]), Ok(vec![]));
    assert!(!world.store.authority_revoked(ca.spki()).unwrap());
    assert_eq!(load_set(&mut world, &[&of_ca], &[&ca]), Err(revoked_ca()));
}

#[test]
fn certificate_installs_only_while_intermediate_ca_is_valid() {
    let (mut world, [holder, _]) = World::generated();
    let ca = world.signing_ca.under(531, "Trial HPKI Sub CA", |_| {});
    let certificate =
        ca.certify(holder.serial, &world.public_key(holder.credential), &holder.subject, holder.role, |_| {});
    let order = OrderCommand::InstallCertificate {
        credential: holder.credential,
        certificate,
        intermediates: vec![ca.der.clone()],
    };
    world.refuses_order("without its CA's list", "crl-missing", order.clone());
    let list = ca.crl(1, world.now, &[]);
    assert_eq!(load(&mut world, &list, 1, &ca.der), Ok(Applied::CrlActive));
    world.must_load_signing_list(2, &[531]);
    world.refuses_order("with its CA revoked", "certificate-refused", order.clone());
    world.must_load_signing_list(3, &[]);
    assert_eq!(load(&mut world, &list, 1, &ca.der), Ok(Applied::CrlActive));
    world.must_order(order);
}

#[test]
fn version_5_keeps_certificates_of_intermediate_cas() {
    let (mut world, [holder, _]) = World::generated_in(World::legacy_at(4));
    let [first, second] = [541, 542].map(|serial| world.signing_ca.under(serial, &format!("CA {serial}"), |_| {}));
    let [certificate, of_second] = [&first, &second].map(|ca| {
        ca.certify(holder.serial, &world.public_key(holder.credential), &holder.subject, holder.role, |_| {})
    });
    let found =
        |world: &World| [&certificate, &of_second].map(|der| intermediates_of(&world.store, der).unwrap().unwrap());
    let [list, second_list] = [&first, &second].map(|ca| ca.crl(1, world.now, &[]));
    load(&mut world, &list, 1, &first.der).unwrap();
    assert_eq!(found(&world), [vec![], vec![]], "a log of version 4 keeps none");

    world.upgrade();
    world.must_order(OrderCommand::InstallCertificate {
        credential: holder.credential,
        certificate: certificate.clone(),
        intermediates: vec![second.der.clone(), first.der.clone()],
    });
    assert_eq!(found(&world), [vec![first.der.clone()], vec![]]);
    load(&mut world, &second_list, 1, &second.der).unwrap();
    assert_eq!(found(&world), [vec![first.der], vec![second.der]]);
}
