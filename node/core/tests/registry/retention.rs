//! Retention orders, and the facts about a login that the audit log keeps.

use warifu_core::registry::{login, retention};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Command, LogEntry, OrderCommand, Period, RetentionOrder, RetentionRule, Sha256};
use warifu_testkit::{DAY, DESK, World, name};

const fn set(log_years: u8, card_years: u8) -> OrderCommand {
    OrderCommand::Retention(RetentionOrder::Set { rule: RetentionRule { log_years, card_years } })
}

const fn erase_cards(through: Period) -> OrderCommand {
    OrderCommand::Retention(RetentionOrder::EraseCards { through })
}

const fn erase_log(through: Period) -> OrderCommand {
    OrderCommand::Retention(RetentionOrder::EraseLog { through })
}

#[test]
fn default_is_12_years_or_10_for_stored_cluster() {
    for (mut world, years) in [(World::founded(), 12), (World::strict_at_5(), 10)] {
        assert_eq!(retention(&world.store).unwrap().rule, RetentionRule { log_years: years, card_years: years });
        let now = world.now;
        world.refuses_order("a year early", "policy-refused", erase_log(Period::older_than(years - 1, now)));
        world.must_order(erase_log(Period::older_than(years, now)));
    }
}

#[test]
fn rule_needs_site_consent_with_valid_range() {
    let mut world = World::founded();
    for (log_years, card_years) in [(0, 0), (101, 10), (5, 6)] {
        world.refuses_order("out of range", "policy-refused", set(log_years, card_years));
    }
    let mut order = world.order(set(7, 5));
    order.consents.clear();
    world.refuses("officers alone", "consents-missing", Command::Order(order));
    world.must_order(set(7, 5));
    let record = retention(&world.store).unwrap();
    assert_eq!((record.rule, record.set_at), (RetentionRule { log_years: 7, card_years: 5 }, Some(world.now)));
}

#[test]
fn an_order_erases_only_what_the_rule_no_longer_requires() {
    let mut world = World::founded();
    world.must_order(set(7, 5));
    let now = world.now;
    let a_month_early = |years| Period::older_than(years, now.plus(32 * DAY));
    world.refuses_order("cards", "policy-refused", erase_cards(a_month_early(5)));
    world.refuses_order("the log", "policy-refused", erase_log(a_month_early(7)));
    for years in [5, 6] {
        world.must_order(erase_cards(Period::older_than(years, now)));
        world.must_order(erase_log(Period::older_than(years + 2, now)));
    }
    let record = retention(&world.store).unwrap();
    assert_eq!(record.log_erased_through, Some(Period::older_than(7, now)));
    assert!(record.is_erased(Period::older_than(5, now), 1) && !record.is_erased(a_month_early(5), 1));
}

#[test]
fn zero_card_retention_erases_only_earlier_cards() {
    let mut world = World::founded();
    world.must_order(set(10, 0));
    world.must_order(erase_cards("9999-12".parse().unwrap()));
    world.must_order(set(10, 10));
    let (record, period) = (retention(&world.store).unwrap(), Period::of(world.now));
    assert!(record.is_erased(period, 1));
    assert!(!record.is_erased(period, world.entries.len() as u64 + 1));
}

#[test]
fn a_login_names_the_crl_that_was_active_for_its_card() {
    let (mut world, [physician, _]) = World::ready_ed25519(World::legacy());
    let mut named = Vec::new();
    for number in [50, 51] {
        let before = world.entries.len();
        world.renew_lists(number);
        let uploaded = Vec::from_iter(world.entries[before..].iter().filter_map(|entry| {
            let Command::CrlChunk { bytes, .. } = LogEntry::decode(entry).unwrap().command else { return None };
            Some(Sha256::new(sha256(bytes.as_slice())))
        }));
        let session = world.must_open(physician.credential, &physician.card);
        let login = login(&world.store, 9, session).unwrap();
        assert_eq!((login.credential, login.card), (physician.credential, physician.card.hash()));
        assert_eq!((login.facility, login.terminal, login.at), (name("clinic-1"), DESK, world.now));
        assert!(matches!(login.crls.as_slice(), [crl] if uploaded.contains(crl)), "{:?}", login.crls);
        named.extend(login.crls);
        world.upgrade();
    }
    assert_ne!(named[0], named[1]);
}
