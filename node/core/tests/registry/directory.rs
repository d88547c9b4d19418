//! Searches and lists, and the orders that record names, annotate batches and end facilities.

use warifu_core::directory::{HolderIndex, answer};
use warifu_core::registry::{Registry, encode, facility_name, holder_names, key, table};
use warifu_protocol::directory::{
    Annotation, DirectoryAnswer, DirectoryQuery, HolderPage, Lookup, Naming, ORDER_ENTRIES_MAX, Search,
};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{Blob, Command, CredentialChange, CredentialId, OrderCommand, Sha256, TerminalId};
use warifu_testkit::{Card, DAY, DESK, Holder, TestSigner, World, bytes16, japanese_name, name};

use crate::support::{Steps as _, rename};

pub(crate) fn index_of(world: &World) -> HolderIndex {
    let mut index = HolderIndex::default();
    while !index.is_complete() {
        index.build(&world.store).unwrap();
    }
    index
}

fn ask(world: &World, query: &DirectoryQuery) -> DirectoryAnswer {
    answer(&world.store, &index_of(world), query).unwrap().unwrap()
}

pub(crate) fn page(world: &World, index: &HolderIndex, search: Search, after: Option<Blob>, limit: u16) -> HolderPage {
    match answer(&world.store, index, &DirectoryQuery::Search { search, after, limit }).unwrap() {
        Some(DirectoryAnswer::Holders(page)) => page,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn text(text: &str) -> Search {
    Search { text: text.to_owned(), ..Search::default() }
}

pub(crate) fn record_names(world: &mut World, credential: CredentialId, kanji: Option<&str>, kana: Option<&str>) {
    let [kanji, kana] = [kanji, kana].map(|name| name.map(|text| text.parse().unwrap()));
    let names = vec![Naming::Holder { credential, kanji, kana }];
    world.must_order(OrderCommand::RecordNames { names, with_keys: false });
}

/// The physician has a card and kanji in her certificate. The pharmacist has only names that an officer recorded.
fn named() -> (World, [Holder; 2]) {
    let (mut world, [physician, pharmacist]) = World::generated();
    world.must_install(&physician, physician.serial, |params| {
        params.custom_extensions.push(japanese_name("髙橋　花子"))
    });
    world.must_bind(physician.credential, &physician.card, None);
    record_names(&mut world, pharmacist.credential, Some("渡邉 太郎"), None);
    record_names(&mut world, pharmacist.credential, None, Some("ワタナベ タロウ"));
    (world, [physician, pharmacist])
}

#[test]
fn holder_is_found_by_partial_name_or_filter() {
    let (mut world, holders) = named();
    let [her, him] = holders.each_ref().map(|holder| holder.credential);
    let mut index = index_of(&world);
    let found = |world: &World, index: &HolderIndex, search: Search| {
        let mut found = Vec::from_iter(page(world, index, search, None, 10).holders.iter().map(|row| row.credential));
        found.sort_unstable();
        found
    };
    let (any, end) = (Search::default, world.credential(her).certificate.unwrap().not_after);
    for (search, expected) in [
        (text(""), vec![her, him]),
        (text("高橋"), vec![her]),
        (text("橋花"), vec![her]),
        (text("花"), vec![her]),
        (text("Tarou Yakuzai"), vec![him]),
        (text("07:D1"), vec![her]),
        (text("7d"), vec![]),
        (text("ＩＲＹＯ, hanako"), vec![her]),
        (text("渡辺"), vec![him]),
        (text("なべ　ﾀﾛｳ"), vec![him]),
        (text("trial-0002"), vec![him]),
        (text(&him.to_string()), vec![him]),
        (text(world.credential(her).holder.as_str()), vec![her]),
        (text("高橋 太郎"), vec![]),
        (text("0001hanako"), vec![]),
        (Search { states: vec![CredentialState::Generated], ..any() }, vec![him]),
        (Search { suite: Some("ed25519".to_owned()), ..any() }, vec![]),
        (Search { suite: Some("rsa".to_owned()), ..any() }, vec![her, him]),
        (Search { without_card: true, ..any() }, vec![him]),
        (Search { ends_before: Some(end.plus(1)), ..any() }, vec![her]),
        (Search { ends_before: Some(end), ..any() }, vec![]),
    ] {
        assert_eq!(found(&world, &index, search.clone()), expected, "{search:?}");
    }
    let row = page(&world, &index, text("taro"), None, 1).holders.remove(0);
    assert_eq!((row.name(), row.kana.as_deref()), ("渡邉 太郎", Some("ワタナベ タロウ")));
    let ending = |index: &HolderIndex| {
        [end.minus(1), end, end.plus(DAY)].map(|at| index.certificates_ending(at.minus(5), at.plus(1)))
    };
    assert_eq!(ending(&index), [0, 1, 0]);

    world.must_order(OrderCommand::Revoke { credential: her });
    let names = vec![Naming::Holder { credential: him, kanji: Some("山田 太郎".parse().unwrap()), kana: None }];
    world.must_order(OrderCommand::RecordNames { names, with_keys: true });
    [her, him].into_iter().for_each(|credential| index.update(&world.store, credential).unwrap());
    for (search, expected) in [
        (text("高橋"), vec![her]),
        (Search { ends_before: Some(end.plus(1)), ..any() }, vec![]),
        (text("渡辺"), vec![him]),
        (text("山田"), vec![him]),
    ] {
        assert_eq!(found(&world, &index, search.clone()), expected, "{search:?}");
    }
    assert_eq!(ending(&index), [0, 0, 0]);
}

#[test]
fn pagination_is_stable_under_concurrent_changes() {
    let (mut world, [physician, _]) = World::generated();
    let mut record = world.credential(physician.credential);
    let id = |number: u64| CredentialId::new(bytes16(10_000 + number));
    let mut put = |world: &mut World, number: u64| {
        record.holder = name(&format!("x-{}", number % 300));
        world.store.0.insert(key(table::CREDENTIAL, &[id(number).as_ref()]), encode(&record));
    };
    (0..600).for_each(|number| put(&mut world, number));
    let mut index = HolderIndex::default();
    index.build(&world.store).unwrap();
    let query = DirectoryQuery::Search { search: text("x-"), after: None, limit: 1 };
    assert_eq!(answer(&world.store, &index, &query).unwrap(), Some(DirectoryAnswer::Indexing));
    world.store.0.remove(&key(table::CREDENTIAL, &[id(0).as_ref()]));
    put(&mut world, 601);
    [0, 601].into_iter().for_each(|number| index.update(&world.store, id(number)).unwrap());
    (0..2).for_each(|_| index.build(&world.store).unwrap());

    let (mut all, mut after) = (Vec::new(), None);
    for _ in 0..600_usize.div_ceil(75) {
        let page = page(&world, &index, text("x-"), after, 75);
        assert_eq!(page.total, 600);
        all.extend(page.holders.into_iter().map(|row| (row.holder, row.credential)));
        after = page.next;
    }
    assert!(after.is_none() && all.len() == 600 && all.is_sorted_by(|one, other| one < other));
    for (search, limit) in [(text(&"x".repeat(513)), 1), (text(""), 0), (text(""), 1_001)] {
        assert_eq!(answer(&world.store, &index, &DirectoryQuery::Search { search, after: None, limit }), Ok(None));
    }
}

#[test]
fn exact_lookup_includes_destroyed_credentials() {
    let (mut world, [physician, pharmacist]) = named();
    let [her, him] = [physician.credential, pharmacist.credential];
    world.must_order(OrderCommand::Destroy { credential: him });
    let number = |text: &str| Lookup::SerialNumber(text.to_owned());
    let (keys, expected): (Vec<_>, Vec<_>) = [
        (Lookup::Holder(world.credential(her).holder), vec![her]),
        (Lookup::Holder(world.credential(him).holder), vec![him]),
        (Lookup::Holder(name("taroyakuzai")), vec![]),
        (Lookup::Credential(her), vec![her]),
        (Lookup::Key(Sha256::new(world.group_key(her))), vec![her]),
        (number("TRIAL-0001"), vec![her]),
        (number("TRIAL-000"), vec![]),
        (number("TRIAL-0002"), vec![]),
    ]
    .into_iter()
    .unzip();
    let DirectoryAnswer::Found(found) = ask(&world, &DirectoryQuery::LookUp(keys)) else { panic!("no lookup") };
    assert_eq!(
        Vec::from_iter(found.iter().map(|rows| Vec::from_iter(rows.iter().map(|row| row.credential)))),
        expected
    );
}

#[test]
fn ended_facility_lists_no_sessions_until_enrolled_again() {
    let (mut world, [physician, _]) = named();
    let facility = name("clinic-1");
    let names = vec![
        Naming::Facility { facility: facility.clone(), name: "見本医院".parse().unwrap() },
        Naming::Terminal { terminal: DESK, name: "Room 1".parse().unwrap() },
    ];
    world.must_order(OrderCommand::RecordNames { names, with_keys: false });
    world.must_open(physician.credential, &physician.card);
    let sessions = |world: &World, facility: &str, later: u64| {
        let query = DirectoryQuery::Sessions { facility: Some(name(facility)), at: world.now.plus(later), after: None };
        let DirectoryAnswer::Sessions { rows, next: None } = ask(world, &query) else { panic!("no sessions") };
        Vec::from_iter(
            rows.into_iter().map(|row| [row.person.kanji, row.facility_name, row.terminal_name].map(Option::unwrap)),
        )
    };
    assert_eq!(sessions(&world, "clinic-1", 0), [["髙橋　花子", "見本医院", "Room 1"]]);
    assert!(sessions(&world, "pharmacy-1", 0).is_empty() && sessions(&world, "clinic-1", DAY).is_empty());

    world.must_bind_with_notice(physician.credential, &Card::p384(&world.card_ca, 1003, |_| {}));
    let pending = ask(&world, &DirectoryQuery::PendingBindings { after: None });
    assert!(matches!(pending, DirectoryAnswer::PendingBindings { rows, .. } if rows.len() == 1));

    let end = OrderCommand::EndFacility { facility: facility.clone() };
    let late = world.order(end.clone());
    world.must_order(end.clone());
    assert!(sessions(&world, "clinic-1", 0).is_empty());
    let DirectoryAnswer::Facilities { rows, .. } = ask(&world, &DirectoryQuery::Facilities { after: None }) else {
        panic!("no facilities")
    };
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.ended_at)), [Some(world.now), None]);
    let login = Command::SessionOpened(world.login(physician.credential, &physician.card));
    world.refuses("a login", "facility-unknown", login.clone());
    world.refuses_order("ending it again", "facility-unknown", end);
    let (terminal, key) = (TerminalId::new([9; 16]), TestSigner::ed25519(9).public());
    let order = OrderCommand::EnrolTerminal { terminal, facility: facility.clone(), key };
    world.refuses_order("a new terminal", "facility-unknown", order);

    world.must_order(OrderCommand::EnrolFacility { facility });
    world.must(login);
    world.refuses("the end of the earlier enrolment", "object-version-moved", Command::Order(late));
}

#[test]
fn a_name_is_dropped_if_its_object_does_not_appear_in_time() {
    let (mut world, [_, pharmacist]) = named();
    let (stranger, note) = (CredentialId::new([9; 16]), || "見本".parse().unwrap());
    let facility = |id: &str| Naming::Facility { facility: name(id), name: note() };
    let mut names = Vec::from(["late", "never", "again"].map(facility));
    names.push(Naming::Holder { credential: stranger, kanji: Some(note()), kana: None });
    names.push(Naming::Terminal { terminal: TerminalId::new([9; 16]), name: note() });
    world.must_order(OrderCommand::RecordNames { names, with_keys: false });
    let mut after_days = |days: u64, command: OrderCommand| {
        world.now = world.now.plus(days * DAY);
        world.must_order(command);
        [table::HOLDER_NAMES, table::FACILITY_NAME, table::TERMINAL_NAME, table::NAME_WAITING, table::NAME_EXPIRY]
            .map(|table| world.records_in(table))
    };
    let enrol = |id: &str| OrderCommand::EnrolFacility { facility: name(id) };
    assert_eq!(after_days(13, enrol("late")), [2, 3, 1, 5, 5]);
    let again = OrderCommand::RecordNames { names: vec![facility("again")], with_keys: false };
    assert_eq!(after_days(0, again), [2, 3, 1, 5, 5]);
    assert_eq!(after_days(2, enrol("other")), [1, 2, 0, 1, 1]);
    assert_eq!(after_days(13, enrol("another")), [1, 1, 0, 0, 0]);
    assert!(facility_name(&world.store, &name("late")).unwrap().is_some());
    assert!(holder_names(&world.store, pharmacist.credential).unwrap().kanji.is_some());
}

#[test]
fn notes_of_a_batch_are_recorded_all_or_not_at_all() {
    let (mut world, holders) = named();
    let note = |credential| Annotation { credential, note: "retired".parse().unwrap() };
    let notes = Vec::from_iter(holders.iter().map(|holder| note(holder.credential)));
    let unknown = [notes.clone(), vec![note(CredentialId::new([9; 16]))]].concat();
    world.refuses_order("a stranger", "credential-unknown", OrderCommand::AnnotateAll { notes: unknown });
    let many = vec![notes[0].clone(); ORDER_ENTRIES_MAX + 1];
    world.refuses_order("too many", "too-large", OrderCommand::AnnotateAll { notes: many });
    world.refuses_order("none", "too-large", OrderCommand::RecordNames { names: Vec::new(), with_keys: false });
    world.must_order(OrderCommand::AnnotateAll { notes });
    for holder in holders {
        let last = world.store.history(holder.credential).unwrap().pop().unwrap();
        assert!(matches!(last.change, CredentialChange::Annotated { .. }));
    }
}

#[test]
fn number_is_found_as_a_licence_prints_it() {
    let (mut world, [her, _]) = named();
    world.must_order(rename(her.credential, "Yuko Ohno", "300101"));
    let total = |words| page(&world, &index_of(&world), text(words), None, 10).total;
    assert_eq!(["第３００１０１号", "0300101", "Ono Yuuko", "第30010号"].map(total), [1, 1, 1, 0]);
}

#[test]
fn expiring_cards_without_successor_are_listed() {
    let (mut world, [her, him]) = World::ready_ed25519(World::legacy());
    world.must_order(OrderCommand::Revoke { credential: him.credential });
    world.upgrade();
    let listed = |world: &World, before| match ask(world, &DirectoryQuery::EndingCards { before, after: None }) {
        DirectoryAnswer::EndingCards { rows, .. } => {
            Vec::from_iter(rows.iter().map(|row| (row.status.ends, row.status.is_revoked)))
        }
        other => panic!("{other:?}"),
    };
    let (now, end) = (world.now, warifu_pki::Certificate::parse(her.card.der.as_slice()).unwrap().not_after());
    assert_eq!(listed(&world, now), [(None, false)], "an earlier release kept no end");
    world.must_open(her.credential, &her.card);
    assert_eq!([listed(&world, end), listed(&world, end.plus(1))], [vec![], vec![(Some(end), false)]]);
    let next = Card::p384(&world.card_ca, 1003, |_| {});
    world.must_bind(her.credential, &next, Some(&her.card));
    world.must_load_card_list(2, &[1001]);
    assert_eq!(listed(&world, now), []);
    world.must_order(OrderCommand::UnbindAuthenticator { credential: her.credential, card: next.hash() });
    assert_eq!(listed(&world, now), [(Some(end), true)]);
    world.must_order(OrderCommand::Destroy { credential: her.credential });
    assert!(world.store.0.keys().all(|key| key[0] != table::CARD_VALIDITY));
}
