//! Opening and closing of sessions.

use std::collections::BTreeSet;

use warifu_core::registry::{Overlay, Registry, StoreNumbers, VerifiedLogin, apply_verified, table};
use warifu_pki::{CertificateKey, SignatureAlgorithm, enquiry};
use warifu_protocol::limits::{SESSION_MILLIS_MAX, SESSIONS_OPEN_MAX, STATEMENT_AGE_MILLIS_MAX, WORKPLACE_MILLIS};
use warifu_protocol::wire::{Applied, CredentialSelector};
use warifu_protocol::{
    Blob, CardClosing, Challenge, ClusterId, Command, CredentialId, LogEntry, OrderCommand, Refusal, SessionClosing,
    SessionEnquiry, SessionId, SessionOpening, SignedEnquiry, Statement, TerminalId, card_closing_message,
    closing_message,
};
use warifu_testkit::{COUNTER, Card, DAY, DESK, HOUR, Holder, RETIRED, TestSigner, World, bytes16, name, session_key};

use crate::support::{Steps as _, card_closing, closing};

/// What policy grants by default; `Policy::default` says the same.
const SIGNATURES_MAX: u32 = 2_000;
const SKEW: u64 = 30_000;

/// A further terminal at the clinic, with the key of its desk.
fn enrol_terminal(world: &mut World, terminal: TerminalId) {
    let key = TestSigner::ed25519(0xd1).public();
    world.must_order(OrderCommand::EnrolTerminal { terminal, facility: name("clinic-1"), key });
}

fn login_at(world: &mut World, terminal: TerminalId, holder: &Holder) -> SessionOpening {
    let statement = Statement { terminal, ..world.statement(holder.credential) };
    world.opening(statement, &holder.card)
}

/// Opens a session, and returns it with those that it has ended.
#[track_caller]
fn open_at(world: &mut World, terminal: TerminalId, holder: &Holder) -> (SessionId, Vec<SessionId>) {
    let opening = login_at(world, terminal, holder);
    let session = opening.statement.session();
    let outcome = world.apply_bytes(world.entry(Command::SessionOpened(opening)));
    assert_eq!(outcome.verdict.outcome, Ok(Applied::SessionOpened(session)));
    (session, outcome.replaced)
}

#[test]
fn the_statement_must_hold_in_every_field() {
    let (mut world, [physician, _]) = World::ready();
    let now = world.now;
    let mut refuses = |case: &str, code: &str, edit: &dyn Fn(&mut Statement)| {
        let mut statement = world.statement(physician.credential);
        edit(&mut statement);
        let opening = world.opening(statement, &physician.card);
        world.refuses(case, code, Command::SessionOpened(opening));
    };
    let times: [(&str, u64, u64); 6] = [
        ("longer than 18 hours", now.0, now.0 + SESSION_MILLIS_MAX + 1),
        ("ends before it begins", now.0 + 1000, now.0 + 999),
        ("ends as it begins", now.0, now.0),
        ("begins in the future", now.0 + SKEW + 1, now.0 + HOUR),
        ("is old", now.0 - STATEMENT_AGE_MILLIS_MAX - 1, now.0 + HOUR),
        ("has ended", now.0 - 60_000, now.0),
    ];
    for (case, from, to) in times {
        refuses(case, "statement-times", &|statement| (statement.not_before.0, statement.not_after.0) = (from, to));
    }
    refuses("another cluster's", "wrong-cluster", &|statement| statement.cluster = ClusterId::new([9; 32]));
    refuses("no signatures", "session-signatures", &|statement| statement.max_signatures = 0);
    refuses("too many signatures", "session-signatures", &|statement| statement.max_signatures = SIGNATURES_MAX + 1);
    refuses("an unknown credential", "credential-unknown", &|statement| {
        statement.credential = CredentialId::new([9; 16])
    });
    refuses("an unknown facility", "facility-unknown", &|statement| statement.facility = name("clinic-9"));
    refuses("another facility's terminal", "terminal-unknown", &|statement| statement.terminal = COUNTER);
    refuses("the terminal's other facility", "terminal-unknown", &|statement| statement.facility = name("pharmacy-1"));
    refuses("a retired terminal", "terminal-unknown", &|statement| statement.terminal = RETIRED);
    refuses("an unknown terminal", "terminal-unknown", &|statement| statement.terminal = TerminalId::new([9; 16]));
    refuses("a P-384 session key", "key-algorithm", &|statement| statement.session_key = TestSigner::p384().public());
}

#[test]
fn the_bounds_of_a_statement_are_inclusive() {
    let (mut world, [physician, _]) = World::ready();
    let now = world.now.0;
    for (from, to, signatures) in [
        (now, now + SESSION_MILLIS_MAX, SIGNATURES_MAX),
        (now + SKEW, now + HOUR, 1),
        (now - STATEMENT_AGE_MILLIS_MAX, now + 1, 1),
    ] {
        let mut statement = world.statement(physician.credential);
        (statement.not_before.0, statement.not_after.0, statement.max_signatures) = (from, to, signatures);
        let session = statement.session();
        let opening = world.opening(statement, &physician.card);
        assert_eq!(world.must(Command::SessionOpened(opening)), Applied::SessionOpened(session));
    }
}

#[test]
fn login_needs_all_three_signatures_on_statement() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let stranger = TestSigner::ed25519(0x99);
    let unbound = Card::p384(&world.card_ca, 91, |_| {});
    let mut refuses = |case: &str, code: &str, edit: &dyn Fn(&mut SessionOpening)| {
        let mut opening = world.login(physician.credential, &physician.card);
        edit(&mut opening);
        world.refuses(case, code, Command::SessionOpened(opening))
    };
    let card = &physician.card;
    refuses("the terminal's signature is another's", "signature-invalid", &|opening| {
        opening.terminal_signature = stranger.sign(&opening.statement.terminal_message());
    });
    refuses("the terminal signed the card's text", "signature-invalid", &|opening| {
        opening.terminal_signature = TestSigner::ed25519(0xd1).sign(&opening.statement.message());
    });
    refuses("the session key is not possessed", "signature-invalid", &|opening| {
        opening.possession = stranger.sign(&opening.statement.possession_message());
    });
    refuses("the session key signed the terminal's text", "signature-invalid", &|opening| {
        opening.possession = session_key().sign(&opening.statement.terminal_message());
    });
    refuses("no card signature", "card-signature-invalid", &|opening| opening.card_signature = Blob::default());
    refuses("a card signature too long", "too-large", &|opening| opening.card_signature = Blob(vec![0; 513]));
    refuses("a changed card signature", "card-signature-invalid", &|opening| opening.card_signature.0[99] ^= 1);
    refuses("a SHA-1 signature", "card-signature-invalid", &|opening| {
        opening.card_signature = card.sign_sha1(&opening.statement.message());
    });
    refuses("an RSA signature with SHA-384", "card-signature-invalid", &|opening| {
        opening.card_signature = card.sign_sha384(&opening.statement.message());
    });
    refuses("the card signed another statement", "card-signature-invalid", &|opening| {
        let other = Statement { nonce: Challenge::new([0xee; 32]), ..opening.statement.clone() };
        opening.card_signature = card.sign(&other.message());
    });
    for (case, other) in [("a card that is not bound", &unbound), ("another holder's card", &pharmacist.card)] {
        refuses(case, "card-unbound", &|opening| {
            opening.card_certificate = other.der.clone();
            opening.card_signature = other.sign(&opening.statement.message());
        });
    }
    refuses("a stapled OCSP response", "ocsp-unsupported", &|opening| opening.ocsp = Some(Blob(vec![1])));
    refuses("too many intermediates", "too-large", &|opening| opening.intermediates = vec![card.der.clone(); 3]);
    refuses("a broken intermediate", "card-refused", &|opening| opening.intermediates = vec![Blob(vec![0x30])]);
}

#[test]
fn the_sha1_signature_that_is_refused_is_a_valid_one() {
    let world = World::founded();
    let card = Card::rsa(&world.card_ca, 1, |_| {});
    let key = aws_lc_rs::signature::UnparsedPublicKey::new(
        &aws_lc_rs::signature::RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY,
        card.rsa_public(),
    );
    key.verify(b"statement", card.sign_sha1(b"statement").as_slice()).unwrap();
    let key = CertificateKey::Rsa { pkcs1: card.rsa_public(), bits: 2048 };
    assert!(key.verify(SignatureAlgorithm::RsaPkcs1Sha256, b"statement", card.sign(b"statement").as_slice()).is_ok());
}

#[test]
fn the_credential_must_be_active() {
    let (mut world, [physician, pharmacist]) = World::certified();
    world.must_bind(pharmacist.credential, &pharmacist.card, None);
    world.refuses_login("certified", "credential-state", physician.credential, &physician.card);
    world.must_order(OrderCommand::Suspend { credential: pharmacist.credential });
    world.refuses_login("suspended", "credential-state", pharmacist.credential, &pharmacist.card);
    world.must_order(OrderCommand::Revoke { credential: pharmacist.credential });
    world.refuses_login("revoked", "credential-state", pharmacist.credential, &pharmacist.card);
}

#[test]
fn a_revoked_card_or_a_stale_list_opens_nothing() {
    let (mut world, [physician, pharmacist]) = World::ready();
    world.must_load_card_list(2, &[physician.card.serial]);
    world.refuses_login("revoked", "card-revoked", physician.credential, &physician.card);
    world.must_open(pharmacist.credential, &pharmacist.card);

    world.now = world.now.plus(3 * DAY);
    world.must_open(pharmacist.credential, &pharmacist.card);
    world.now = world.now.plus(1);
    let opening = world.login(pharmacist.credential, &pharmacist.card);
    world.refuses("older than policy allows", "crl-stale", Command::SessionOpened(opening.clone()));
    world.clear_tables(&[table::CRL]);
    world.refuses("no list at all", "crl-missing", Command::SessionOpened(opening));
}

#[test]
fn statement_opens_one_session_even_after_its_end() {
    let (mut world, [physician, _]) = World::ready();
    let statement = Statement { not_after: world.now.plus(60_000), ..world.statement(physician.credential) };
    let session = statement.session();
    let opening = world.opening(statement, &physician.card);
    world.must(Command::SessionOpened(opening.clone()));
    world.refuses("open", "statement-used", Command::SessionOpened(opening.clone()));
    world.must_order(OrderCommand::CloseSession { session });
    world.refuses("closed", "statement-used", Command::SessionOpened(opening.clone()));
    let mut resigned = opening.clone();
    resigned.card_signature = physician.card.sign(&resigned.statement.message());
    resigned.terminal_signature = TestSigner::ed25519(0xd1).sign(&resigned.statement.terminal_message());
    world.refuses("signed anew", "statement-used", Command::SessionOpened(resigned));
    world.now = world.now.plus(60_001 + STATEMENT_AGE_MILLIS_MAX);
    world.must_open(physician.credential, &physician.card);
    assert!(world.store.session(session).unwrap().is_none(), "an ended session is cleared away");
    world.refuses("cleared away", "statement-times", Command::SessionOpened(opening));
}

#[test]
fn a_credential_has_a_bounded_number_of_sessions_that_have_not_ended() {
    let (mut world, [physician, pharmacist]) = World::ready();
    // Each login is at a terminal of its own, because it would end the earlier one at the same.
    let open_all = |world: &mut World| {
        Vec::from_iter((0..SESSIONS_OPEN_MAX).map(|_| {
            let terminal = TerminalId::new(bytes16(world.fresh()));
            enrol_terminal(world, terminal);
            open_at(world, terminal, &physician).0
        }))
    };
    let sessions = open_all(&mut world);
    let opening = world.login(physician.credential, &physician.card);
    world.refuses("one more", "sessions-too-many", Command::SessionOpened(opening.clone()));
    world.must_open(pharmacist.credential, &pharmacist.card);
    world.must_order(OrderCommand::CloseSession { session: sessions[3] });
    world.must(Command::SessionOpened(opening));

    // Sessions that have run out make room before they are cleared away.
    world.now = world.now.plus(8 * HOUR);
    let later = open_all(&mut world);
    world.must_order(OrderCommand::Suspend { credential: physician.credential });
    assert!(later.iter().all(|session| world.session(*session).closed));
}

#[test]
fn a_session_is_closed_by_its_own_key_once_or_twice() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let session = world.must_open(physician.credential, &physician.card);
    let other = world.must_open(pharmacist.credential, &pharmacist.card);
    for (case, code, wrong) in [
        ("another key", "signature-invalid", closing(session, &TestSigner::ed25519(0x99))),
        ("of another session", "signature-invalid", SessionClosing { session, ..closing(other, &session_key()) }),
        ("an unknown session", "session-unknown", closing(SessionId::new([9; 32]), &session_key())),
    ] {
        world.refuses(case, code, Command::SessionClosed(wrong));
    }
    assert!(!world.session(session).closed);
    world.must(Command::SessionClosed(closing(session, &session_key())));
    let closed = world.store.clone();
    world.must(Command::SessionClosed(closing(session, &session_key())));
    assert_eq!(world.store, closed, "closing again changes nothing");
    assert!(!world.session(other).closed);
}

#[test]
fn login_ends_only_holders_session_at_same_terminal() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let ward = TerminalId::new([0xda; 16]);
    enrol_terminal(&mut world, ward);
    let crashed = world.must_open(physician.credential, &physician.card);
    let (elsewhere, _) = open_at(&mut world, ward, &physician);
    let colleague = world.must_open(pharmacist.credential, &pharmacist.card);
    let (again, replaced) = open_at(&mut world, DESK, &physician);
    assert_eq!(replaced, [crashed], "nodes are told whose checked work is void");
    let closed = [crashed, elsewhere, colleague, again].map(|session| world.session(session).closed);
    assert_eq!(closed, [true, false, false, false]);
    let open = |world: &World, credential| {
        world.store.open_sessions(credential).unwrap().iter().map(|open| open.session).collect::<BTreeSet<_>>()
    };
    assert_eq!(open(&world, physician.credential), BTreeSet::from([elsewhere, again]));
    assert_eq!(open(&world, pharmacist.credential), BTreeSet::from([colleague]));

    // A terminal that crashes all day long.
    for _ in 0..2 * SESSIONS_OPEN_MAX {
        world.must_open(physician.credential, &physician.card);
    }
    assert_eq!(open(&world, physician.credential).len(), 2);
}

#[test]
fn the_bound_on_open_sessions_is_one_of_terminals() {
    let (mut world, [physician, _]) = World::ready();
    let terminals: Vec<_> = (0..=SESSIONS_OPEN_MAX).map(|number| TerminalId::new([number as u8; 16])).collect();
    for terminal in &terminals {
        enrol_terminal(&mut world, *terminal);
    }
    let (last, others) = terminals.split_last().unwrap();
    for terminal in others {
        open_at(&mut world, *terminal, &physician);
    }
    let one_more = Command::SessionOpened(login_at(&mut world, *last, &physician));
    let refusal = world.refuses("at one terminal more", "sessions-too-many", one_more).to_string();
    assert!(refusal.contains("log out") && refusal.contains("warifu terminal sessions"), "{refusal}");
    open_at(&mut world, others[0], &physician);
    // Those that have run out do not count.
    world.now = world.now.plus(8 * HOUR + 1);
    open_at(&mut world, *last, &physician);
    assert_eq!(world.store.open_sessions(physician.credential).unwrap().len(), 1);
}

#[test]
fn only_opening_card_can_close_session() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let session = world.must_open(physician.credential, &physician.card);
    let other = world.must_open(pharmacist.credential, &pharmacist.card);
    let right = card_closing(session, &physician.card);
    let signed = |card_signature| CardClosing { card_signature, ..right.clone() };
    for (case, code, wrong) in [
        ("another holder's card", "card-refused", card_closing(session, &pharmacist.card)),
        ("of another session", "card-signature-invalid", signed(physician.card.sign(&card_closing_message(other)))),
        ("what a session key signs", "card-signature-invalid", signed(physician.card.sign(&closing_message(session)))),
        ("a signature too long", "too-large", signed(Blob(vec![0; 513]))),
        ("an unknown session", "session-unknown", card_closing(SessionId::new([9; 32]), &physician.card)),
    ] {
        world.refuses(case, code, Command::SessionClosedByCard(wrong));
    }
    // Whatever became of the card, its holder ends what it opened: also when its CA has no fresh list any more.
    world.now = world.now.plus(5 * HOUR);
    world.clear_tables(&[table::CRL]);
    world.must(Command::SessionClosedByCard(right.clone()));
    assert!(world.session(session).closed && !world.session(other).closed);
    let closed = world.store.clone();
    world.must(Command::SessionClosedByCard(right));
    assert_eq!(world.store, closed, "closing again changes nothing");
}

#[test]
fn a_card_that_opens_sessions_may_ask_for_them_for_a_while() {
    let (world, [physician, pharmacist]) = World::ready();
    let (cluster, now) = (world.store.cluster().unwrap(), world.now);
    let view =
        |holder: &Holder| world.credential(holder.credential).view(holder.credential, &StoreNumbers::of(&cluster));
    let sign = |shown: &Card, signing: &Card, edit: &dyn Fn(&mut SessionEnquiry)| {
        let mut enquiry = SessionEnquiry { cluster: cluster.cluster, credential: physician.credential, at: now };
        edit(&mut enquiry);
        SignedEnquiry { card_certificate: shown.der.clone(), card_signature: signing.sign(&enquiry.message()), enquiry }
    };
    let ask = |card: &Card, edit: &dyn Fn(&mut SessionEnquiry)| {
        enquiry::check(&sign(card, card, edit), &cluster, &view(&physician), now).map_err(|refusal| refusal.code())
    };
    let refused = |code: &str| Err(code.to_owned());
    let card = &physician.card;
    assert_eq!(ask(card, &|_| {}), Ok(()));
    assert_eq!(ask(card, &|enquiry| enquiry.at = now.minus(STATEMENT_AGE_MILLIS_MAX)), Ok(()));
    assert_eq!(ask(card, &|enquiry| enquiry.at = now.minus(STATEMENT_AGE_MILLIS_MAX + 1)), refused("statement-times"));
    assert_eq!(ask(card, &|enquiry| enquiry.at = now.plus(SKEW + 1)), refused("statement-times"));
    assert_eq!(ask(card, &|enquiry| enquiry.cluster = ClusterId::new([9; 32])), refused("wrong-cluster"));
    assert_eq!(ask(&pharmacist.card, &|_| {}), refused("card-unbound"));
    let forged = sign(card, &pharmacist.card, &|_| {});
    assert_eq!(enquiry::check(&forged, &cluster, &view(&physician), now), Err(Refusal::CardSignatureInvalid));
    let mut lost = view(&physician);
    lost.authenticators[0].suspended = true;
    let signed = sign(card, card, &|_| {});
    assert_eq!(enquiry::check(&signed, &cluster, &lost, now), Err(Refusal::CardSuspended));
}

#[test]
fn p256_keys_are_accepted_for_login() {
    let (mut world, [physician, _]) = World::ready();
    let (terminal, key) = (TestSigner::p256(), TestSigner::p256());
    let id = TerminalId::new([0xda; 16]);
    world.must_order(OrderCommand::EnrolTerminal { terminal: id, facility: name("clinic-1"), key: terminal.public() });
    let statement = Statement { terminal: id, session_key: key.public(), ..world.statement(physician.credential) };
    world.must(Command::SessionOpened(physician.card.opening(statement, &terminal, &key)));
}

#[test]
fn holder_lookup_lists_facilities_of_last_year() {
    let (mut world, [physician, pharmacist]) = World::ready_ed25519(World::legacy());
    let record = world.credential(physician.credential);
    let (by_name, by_card) =
        (CredentialSelector::Holder(record.holder), CredentialSelector::Card(record.authenticators[0].serial_digest));
    let workplaces = |world: &World| {
        let [named, shown] = [&by_name, &by_card].map(|whose| world.store.holder_view(whose).unwrap().unwrap());
        assert_eq!((named.credential.credential, &named), (physician.credential, &shown));
        named.workplaces.into_iter().map(|place| (place.facility.to_string(), place.last_login)).collect::<Vec<_>>()
    };
    world.must_open(physician.credential, &physician.card);
    assert_eq!(workplaces(&world), [], "a log of version 1 remembers no login");
    world.upgrade();
    let first = world.now;
    world.must_open(physician.credential, &physician.card);
    assert_eq!(workplaces(&world), [("clinic-1".to_owned(), first)]);

    world.now = first.plus(HOUR);
    world.must_open_at_counter(physician.credential, &physician.card);
    world.must_open(pharmacist.credential, &pharmacist.card);
    let both = [("pharmacy-1".to_owned(), first.plus(HOUR)), ("clinic-1".to_owned(), first)];
    assert_eq!(workplaces(&world), both, "the latest first");

    let clinic = &world.store.workplaces(physician.credential).unwrap()[1];
    assert!(clinic.counts_at(first.plus(WORKPLACE_MILLIS - 1)) && !clinic.counts_at(first.plus(WORKPLACE_MILLIS)));
    world.must_order(OrderCommand::Destroy { credential: physician.credential });
    assert_eq!([by_name, by_card].map(|whose| world.store.holder_view(&whose).unwrap()), [None, None]);
    assert_eq!(world.store.workplaces(physician.credential).unwrap(), []);
}

#[test]
fn a_purpose_that_is_not_known_cannot_even_be_read() {
    let (mut world, [physician, _]) = World::ready();
    let opening = world.login(physician.credential, &physician.card);
    let json = serde_json::to_string(&opening).unwrap();
    assert_eq!(serde_json::from_str::<SessionOpening>(&json).unwrap(), opening);
    for wrong in [json.replace("e-prescription", "anything"), json.replace("\"purpose\":\"e-prescription\",", "")] {
        assert_ne!(wrong, json);
        assert!(serde_json::from_str::<SessionOpening>(&wrong).is_err(), "{wrong}");
    }
    // In the log the purpose is the byte behind the terminal's id.
    let mut bytes = LogEntry::new(world.now, Command::SessionOpened(opening)).encode().unwrap();
    let terminal = bytes.windows(16).position(|window| window == [0xd1; 16]).unwrap();
    assert_eq!(bytes[terminal + 16], 0);
    bytes[terminal + 16] = 1;
    world.refuses_bytes("purpose 1", "malformed", bytes, false);
}

#[test]
fn a_tried_login_vouches_only_for_the_signatures_that_passed() {
    let (mut world, [physician, _]) = World::ready();
    let good = world.login(physician.credential, &physician.card);
    let (mut terminal, mut possession) = (good.clone(), good.clone());
    terminal.terminal_signature.0[0] ^= 1;
    possession.possession.0[0] ^= 1;
    let entries = [good, terminal, possession].map(|opening| world.entry(Command::SessionOpened(opening)));
    for tried in &entries {
        let login = VerifiedLogin::of(tried).unwrap();
        for entry in entries.iter().chain(&entries) {
            let outcome = apply_verified(&mut Overlay::new(&world.store), 99, entry, Some(&login)).unwrap();
            assert_eq!(outcome.verdict.outcome.is_ok(), *entry == entries[0]);
        }
    }
}

#[test]
fn what_was_verified_of_one_login_vouches_for_no_other() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let [first, second] = [(); 2].map(|()| world.statement(physician.credential));
    let entry = |statement: &Statement, card: &Card, signature| {
        let mut opening = world.opening(statement.clone(), card);
        opening.card_signature = signature;
        world.entry(Command::SessionOpened(opening))
    };
    let verdict = |entry: &[u8], verified: &[u8]| {
        let verified = VerifiedLogin::of(verified).unwrap();
        let outcome = apply_verified(&mut Overlay::new(&world.store), 99, entry, Some(&verified)).unwrap();
        outcome.verdict.outcome.map(drop).map_err(|refusal| refusal.code())
    };
    let [own, others] = [&physician, &pharmacist].map(|holder| holder.card.sign(&first.message()));
    let good = entry(&first, &physician.card, own.clone());
    assert_eq!(verdict(&good, &good), Ok(()));
    let (forged, invalid) = (entry(&first, &physician.card, others.clone()), Err("card-signature-invalid".to_owned()));
    assert_eq!(verdict(&entry(&second, &physician.card, own), &good), invalid, "another statement");
    assert_eq!(verdict(&forged, &good), invalid, "another signature");
    assert_eq!(verdict(&forged, &entry(&first, &pharmacist.card, others)), invalid, "another card");
    assert!(VerifiedLogin::of(&forged).is_none());
}
