//! Credential histories and the lists of duties, from an index that follows the log as a running node's does.

use std::cell::Cell;

use rcgen::RevocationReason;
use warifu_core::directory::{HolderIndex, answer_all, changed_credentials};
use warifu_core::registry::{
    Changes, CredentialRecord, MemoryStore, Pairs, StateStore, StateStoreError, encode, key, table,
};
use warifu_protocol::credential_history::Duty::{
    Binding, CardEnd, CardUnknown, CertificateEnd, Destruction, FirstCertificate, NextKey, NoCard, Rename, Revocation,
    Suspension,
};
use warifu_protocol::credential_history::{
    CredentialHistory, CrlListing, DUE_TOTAL_MAX, DuePage, DuePlace, DueQuery, Duty, HISTORIES_MAX,
};
use warifu_protocol::directory::Search;
use warifu_protocol::facts::{Answer, FactQuery, Question};
use warifu_protocol::{Challenge, CredentialId, OrderCommand, UnixMillis};
use warifu_testkit::{Card, NOW, World, bytes16, japanese_name, name};

use crate::directory::{self, index_of, record_names};
use crate::next_keys::{NEXT, switch};
use crate::recovery::Disaster;
use crate::recovery_orders::{renew, with_rsa_key};
use crate::support::{Steps as _, enrolment, fact_of, rename};

const DUTIES: [Duty; 11] = [
    FirstCertificate,
    CertificateEnd,
    NextKey,
    Revocation,
    Destruction,
    NoCard,
    CardEnd,
    CardUnknown,
    Binding,
    Suspension,
    Rename,
];

/// A node's index, and the state that it has seen.
struct Watch {
    seen: MemoryStore,
    index: HolderIndex,
    credential: CredentialId,
}

impl Watch {
    fn of(world: &World, credential: CredentialId) -> Self {
        Self { seen: world.store.clone(), index: index_of(world), credential }
    }

    fn follow(&mut self, world: &World) {
        for id in changed_credentials(&self.seen, &changes(&self.seen, &world.store)).unwrap() {
            self.index.update(&world.store, id).unwrap();
        }
        self.index.build(&world.store).unwrap();
        self.seen = world.store.clone();
    }

    fn owed(&mut self, world: &World) -> Vec<Duty> {
        self.owed_at(world, world.now, world.now)
    }

    fn owed_at(&mut self, world: &World, now: UnixMillis, horizon: UnixMillis) -> Vec<Duty> {
        self.follow(world);
        let restarted = index_of(world);
        let is_owed = |duty: &Duty| {
            let asked = DueQuery { now, horizon, ..query(*duty, 9) };
            let found = page(&world.store, &self.index, asked);
            assert_eq!(found, page(&world.store, &restarted, asked), "a restarted node disagrees on {duty:?}");
            found.rows.iter().any(|row| row.history.keys.holder.credential == self.credential)
        };
        DUTIES.into_iter().filter(is_owed).collect()
    }

    fn finds(&mut self, world: &World, search: Search) -> bool {
        self.follow(world);
        directory::page(world, &self.index, search, None, 9).holders.iter().any(|row| row.credential == self.credential)
    }
}

fn changes(MemoryStore(old): &MemoryStore, MemoryStore(new): &MemoryStore) -> Changes {
    let differing = old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key));
    Changes::from_iter(differing.map(|key| (key.clone(), new.get(key).cloned())))
}

fn query(duty: Duty, limit: u16) -> DueQuery {
    DueQuery { duty, now: NOW, horizon: NOW, after: None, limit }
}

fn ask(state: &impl StateStore, index: &HolderIndex, question: Question) -> Answer {
    answer_all(state, index, &[question]).unwrap().unwrap().remove(0)
}

fn page(state: &impl StateStore, index: &HolderIndex, query: DueQuery) -> DuePage {
    let Answer::Due(page) = ask(state, index, Question::Due(query)) else { panic!("no page") };
    page
}

fn history(world: &World, id: CredentialId) -> CredentialHistory {
    let Answer::CredentialHistory(history) = fact_of(world, Question::CredentialHistory(id)) else { panic!() };
    *history.unwrap()
}

fn owed_serials(world: &World, id: CredentialId) -> Vec<String> {
    history(world, id).owed_revocations(world.now).map(|one| one.serial.clone()).collect()
}

fn bind(world: &mut World, id: CredentialId) -> Card {
    let card = Card::p384(&world.card_ca, 1001, |_| {});
    world.must_bind(id, &card, None);
    card
}

#[test]
fn retirement_is_owed_until_all_certificates_are_revoked() {
    let (mut world, credential) = with_rsa_key();
    let mut watch = Watch::of(&world, credential);
    renew(&mut world, credential, 0x47);
    world.must_order(OrderCommand::Suspend { credential });
    assert_eq!(watch.owed(&world), [NoCard, Suspension]);
    world.must_order(OrderCommand::Revoke { credential });
    assert_eq!(watch.owed(&world), [Revocation, Destruction]);
    world.must_order(OrderCommand::Destroy { credential });
    assert_eq!(owed_serials(&world, credential), ["46", "47"]);
    let end = history(&world, credential).certificates[1].not_after;
    assert_eq!([end, end.plus(1)].map(|now| watch.owed_at(&world, now, now).len()), [1, 0]);

    world.must_load_signing_reasons(
        2,
        &[(0x46, RevocationReason::CertificateHold), (0x47, RevocationReason::KeyCompromise)],
    );
    assert_eq!(history(&world, credential).certificates[0].listing, CrlListing::Held);
    assert_eq!((watch.owed(&world), owed_serials(&world, credential)), (vec![Revocation], vec!["46".to_owned()]));
    world.must_load_list(&world.signing_ca.crl(3, world.now, &[0x46, 0x47]), 3);
    assert!(watch.owed(&world).is_empty());
    // This list has more blocks, and has lost one of her serials.
    world.must_load_list(&world.signing_ca.crl(4, world.now, &Vec::from_iter(0x47..700)), 4);
    assert_eq!(watch.owed(&world), [Revocation]);
}

#[test]
fn only_a_routine_switch_lets_a_certificate_expire() {
    let (mut world, credential) = with_rsa_key();
    let mut watch = Watch::of(&world, credential);
    let [second, third] = [0x4b, 0x4c].map(|byte| CredentialId::new([byte; 16]));
    world.switch_as_if(credential, second, 1);
    world.next_key_as_if(credential, third, 2);
    assert_eq!(watch.owed(&world), [NextKey, NoCard]);
    world.must_order(OrderCommand::Suspend { credential });
    switch(&mut world, credential);
    assert_eq!(watch.owed(&world), [Revocation, NoCard, Suspension]);
    let certificates = history(&world, credential).certificates;
    let owed = Vec::from_iter(certificates.iter().map(|one| (one.key, one.is_revocation_owed(world.now))));
    assert_eq!(owed, [(credential, false), (second, true), (third, false)]);
}

#[test]
fn revocations_are_sorted_by_the_oldest_that_is_still_owed() {
    let (mut world, credential) = with_rsa_key();
    let first_ends = world.now.plus(9_000);
    world.edit_credential(credential, |record| record.certificate.as_mut().unwrap().not_after = first_ends);
    world.next_key_as_if(credential, NEXT, 1);
    world.must_order(OrderCommand::Suspend { credential });
    switch(&mut world, credential);
    world.now = world.now.plus(1_000);
    world.must_order(OrderCommand::Destroy { credential });
    let certificates = history(&world, credential).certificates;
    let ended = [0, 1].map(|place| vec![certificates[place].revocation_due_since.unwrap()]);
    assert!(ended[0] < ended[1]);
    let times = |now| {
        let found = page(&world.store, &index_of(&world), DueQuery { now, ..query(Revocation, 9) });
        Vec::from_iter(found.rows.iter().map(|row| row.at))
    };
    assert_eq!([first_ends, first_ends.plus(1)].map(times), ended);
}

#[test]
fn a_revoked_or_expired_card_is_no_card() {
    let (mut world, credential) = with_rsa_key();
    let mut watch = Watch::of(&world, credential);
    let without_card = || Search { without_card: true, ..Search::default() };
    bind(&mut world, credential);
    assert!(watch.owed(&world).is_empty() && !watch.finds(&world, without_card()));
    let after = history(&world, credential).cards[0].ends.unwrap().plus(1);
    assert_eq!(watch.owed_at(&world, world.now, after), [CertificateEnd, CardEnd]);
    assert_eq!(watch.owed_at(&world, after, after), [CertificateEnd, NoCard]);
    world.must_load_card_list(2, &[1001]);
    assert!(watch.finds(&world, without_card()));
    world.must_bind_with_notice(credential, &Card::p384(&world.card_ca, 1002, |_| {}));
    assert_eq!(watch.owed(&world), [NoCard, Binding]);
}

#[test]
fn index_tracks_first_login_then_ca_revocation() {
    let (mut world, [her, _]) = World::ready_ed25519(World::legacy());
    world.upgrade();
    let mut watch = Watch::of(&world, her.credential);
    assert_eq!(watch.owed(&world), [CardUnknown]);
    world.must_open(her.credential, &her.card);
    assert!(watch.owed(&world).is_empty());
    for authority in [world.card_ca.spki(), world.signing_ca.spki()] {
        world.put(table::AUTHORITY_REVOKED, authority.as_ref(), Vec::new());
    }
    assert_eq!(watch.owed(&world), [CertificateEnd, NoCard]);
}

#[test]
fn a_person_is_found_by_all_that_she_has_had() {
    let (mut world, credential) = with_rsa_key();
    let mut watch = Watch::of(&world, credential);
    let card = bind(&mut world, credential).hash();
    world.must_order(rename(credential, "Hanako Yamada", "300101"));
    assert_eq!(watch.owed(&world), [Rename]);
    renew(&mut world, credential, 0x5a_bcde);
    assert!(watch.owed(&world).is_empty());
    record_names(&mut world, credential, Some("山田 花子"), Some("やまだ はなこ"));
    for (kanji, kana) in [("山田花子", Some("やまだ はなこ")), ("鈴木 花子", None)] {
        record_names(&mut world, credential, Some(kanji), None);
        assert_eq!(history(&world, credential).keys.holder.kana.as_deref(), kana);
    }
    world.must_order(rename(credential, "Hanako Suzuki", "300102"));
    renew(&mut world, credential, 0x48);
    world.must_order(OrderCommand::Destroy { credential });
    let again = enrolment(1, "dentist");
    world.generate_as_if(again.clone(), 1);
    let all = ask(&world.store, &index_of(&world), Question::CredentialsOf(again.holder));
    assert_eq!(all, Answer::CredentialsOf(vec![credential, again.credential]));
    assert_eq!(Watch::of(&world, again.credential).owed(&world), [FirstCertificate]);

    // Refreshes crowd events out of a history.
    world.put(table::HISTORY, credential.as_ref(), encode(&Vec::<u8>::new()));
    let (ended, hash) = (history(&world, credential), card.to_string());
    assert_eq!(
        (ended.ended_cards[0].card, ended.certificates.len(), ended.unrecorded_certificates.len()),
        (card, 3, 0)
    );
    let mut finds = |text: &str| watch.finds(&world, directory::text(text));
    for text in ["山田", "ヤマダ", "yamada", "300101", "鈴木", "5A:BC:DE", &hash[..], &hash[..12]] {
        assert!(finds(text), "{text}");
    }
    assert!(!finds("佐藤") && !finds("0123456789ab"));
}

#[test]
fn recovery_preserves_credential_history() {
    let (mut world, credential) = with_rsa_key();
    let card = bind(&mut world, credential).hash();
    for (kanji, latin, serial) in [("山田 花子", "Hanako Yamada", 0x5a_bcde), ("鈴木 花子", "Hanako Suzuki", 0x6a_bcde)]
    {
        record_names(&mut world, credential, Some(kanji), None);
        world.must_order(rename(credential, latin, "300101"));
        renew(&mut world, credential, serial);
    }
    world.next_key_as_if(credential, NEXT, 1);
    let mut disaster = Disaster::after(world);
    disaster.order(OrderCommand::UnbindAuthenticator { credential, card });
    disaster.switch(credential);
    let before = history(&disaster.world, credential);
    let world = disaster.recover();

    let after = history(&world, credential);
    assert_eq!((after.former_names, after.certificates), (before.former_names, before.certificates));
    assert_eq!(after.ended_cards[0].card, card);
    let mut watch = Watch::of(&world, credential);
    for text in ["山田", "yamada", "5A:BC:DE", "6A:BC:DE", &card.to_string()] {
        assert!(watch.finds(&world, directory::text(text)), "{text}");
    }
}

#[test]
fn kanji_surname_change_needs_certificate_unless_glyph_variant() {
    let (mut world, [mut her, _]) = World::generated();
    let mut watch = Watch::of(&world, her.credential);
    for (certified, recorded, is_owed) in
        [("伊藤 花子", "伊東 花子", true), ("伊東 花子", "伊東 花子", false), ("髙橋 花子", "高橋 花子", false)]
    {
        her.serial += 10;
        world.must_order(world.installation(&her, |params| params.custom_extensions.push(japanese_name(certified))));
        assert!(!watch.owed(&world).contains(&Rename), "{certified}");
        record_names(&mut world, her.credential, Some(recorded), None);
        assert_eq!(watch.owed(&world).contains(&Rename), is_owed, "{certified}");
    }
}

#[test]
fn version_4_log_falls_back_to_event_history() {
    let (mut world, [mut her, _]) = World::ready_from(World::generated_in(World::legacy_at(4)));
    let (credential, first) = (her.credential, world.credential(her.credential).certificate.unwrap().hash);
    her.serial += 10;
    world.must_order(world.installation(&her, |_| {}));
    world.must_order(rename(credential, "Hanako Suzuki", her.subject.serial_number()));
    record_names(&mut world, credential, Some("山田 花子"), Some("やまだ はなこ"));
    record_names(&mut world, credential, Some("鈴木 花子"), None);
    assert!(world.store.0.keys().all(|key| key[0] != table::PAST));
    assert!(history(&world, credential).keys.holder.kana.is_some());
    world.upgrade();
    world.must_order(OrderCommand::Destroy { credential });
    let history = history(&world, credential);
    assert_eq!((history.unrecorded_certificates, history.ended_cards.len()), (vec![first], 1));
    assert_eq!(history.former_names[0].name, her.subject.common_name());
}

/// Counts the records that are read.
struct Counting<'a>(&'a MemoryStore, Cell<usize>);

impl StateStore for Counting<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StateStoreError> {
        self.1.set(self.1.get() + 1);
        self.0.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Pairs, StateStoreError> {
        self.0.scan(from, to, limit).inspect(|pairs| self.1.set(self.1.get() + pairs.len().max(1)))
    }
}

#[test]
fn pages_list_each_row_once_for_one_holder() {
    let (mut world, credential) = with_rsa_key();
    let (record, id) = (world.credential(credential), |number: u64| CredentialId::new(bytes16(10_000 + number)));
    for number in 0..4 {
        world.put_credential(id(number), &CredentialRecord { certificate: None, ..record.clone() });
    }
    let reads = |world: &World| {
        let (state, index) = (Counting(&world.store, Cell::new(0)), index_of(world));
        let first = page(&state, &index, query(FirstCertificate, 2));
        let second = page(&state, &index, DueQuery { after: first.next, ..query(FirstCertificate, 2) });
        let listed = first.rows.iter().chain(&second.rows).map(|row| row.history.keys.holder.credential);
        assert_eq!((Vec::from_iter(listed), second.total, second.next), (Vec::from_iter((0..4).map(id)), 4, None));
        state.1.get()
    };
    let among_few = reads(&world);
    (4..300).for_each(|number| world.put_credential(id(number), &record));
    assert_eq!(reads(&world), among_few);
}

#[test]
fn long_list_pages_fully_despite_capped_count() {
    let (mut world, credential) = with_rsa_key();
    let record = CredentialRecord { certificate: None, key: None, ..world.credential(credential) };
    let id = |number: u64| CredentialId::new(bytes16(10_000 + number));
    let pair = |number| (key(table::CREDENTIAL, &[id(number).as_ref()]), encode(&record));
    world.store.0.extend((0..DUE_TOTAL_MAX + 2).map(pair));
    let index = index_of(&world);
    for (at, rows) in [(0, 1), (u64::MAX, 0)] {
        let after = Some(DuePlace { at: UnixMillis(at), credential: id(DUE_TOTAL_MAX) });
        let last = page(&world.store, &index, DueQuery { after, ..query(FirstCertificate, 2) });
        assert_eq!((last.rows.len(), last.total, last.next), (rows, DUE_TOTAL_MAX, None));
    }
}

#[test]
fn the_index_follows_a_long_crl_by_its_changes_alone() {
    let (mut world, credential) = with_rsa_key();
    world.must_order(OrderCommand::Destroy { credential });
    world.must_load_list(&world.signing_ca.crl(2, world.now, &Vec::from_iter(0x47..700)), 2);
    let before = world.store.clone();
    world.must_load_list(&world.signing_ca.crl(3, world.now, &Vec::from_iter(0x46..700)), 3);
    let state = Counting(&before, Cell::new(0));
    assert_eq!(changed_credentials(&state, &changes(&before, &world.store)).unwrap(), [credential]);
    assert_eq!(state.1.get(), 2, "one block, and the owner of one serial");
}

#[test]
fn bounded_lists_wait_for_index() {
    for question in [Question::Due(query(Revocation, 1)), Question::CredentialsOf(name("dentist"))] {
        assert_eq!(answer_all(&World::founded().store, &HolderIndex::default(), &[question]).unwrap(), None);
    }
    let is_answered = |limits: [u16; 2]| {
        let questions = limits.map(|limit| Question::Due(query(Revocation, limit))).to_vec();
        FactQuery { nonce: Challenge::new([0; 32]), questions }.is_within_limits()
    };
    assert_eq!([[1, HISTORIES_MAX - 1], [1, HISTORIES_MAX], [1, 0]].map(is_answered), [true, false, false]);
}
