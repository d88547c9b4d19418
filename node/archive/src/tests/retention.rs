//! Erasure of keys and of segments.

use warifu_protocol::{AuditEvent, LogEntry, Period, Retention, RetentionOrder, RetentionRule};
use warifu_testkit::DAY;

use super::fixture::Site;
use crate::kept::{has_card, period_of};
use crate::{AuditLog as _, Kept, is_to_be_kept};

fn erasing_cards(through: Period, index: u64, site: &Site) -> Retention {
    let mut retention = Retention { rule: RetentionRule { log_years: 10, card_years: 0 }, ..Retention::default() };
    retention.apply(RetentionOrder::EraseCards { through }, index, site.world.now).unwrap();
    retention
}

/// Returns the position and the period of the first binding.
fn binding(site: &Site) -> (u64, Period) {
    let mut records = site.log.records.iter().map(|(position, bytes)| (*position, LogEntry::decode(bytes).unwrap()));
    let (position, entry) = records.find(|(_, entry)| has_card(&entry.command)).unwrap();
    (position, period_of(&entry))
}

#[test]
fn erasing_period_keeps_bindings_of_valid_cards() {
    let mut site = Site::new();
    site.close(8, &Retention::default());
    let (period, (bound, expiry)) = (Period::of(site.world.now), binding(&site));
    assert!(expiry > period);
    let (retention, keys) = (erasing_cards(period, 1000, &site), site.store.archive().keys().unwrap().clone());
    site.store.write_retention(&retention).unwrap();
    let erased = keys.erased(&retention).unwrap();
    assert_eq!(Vec::from_iter(erased.iter().map(|name| name.period)), [period]);
    keys.destroy(erased[0]).unwrap();
    assert_eq!(site.copy().kept(site.login).unwrap(), Kept::Erased { period });
    assert_eq!(site.copy().kept(bound).unwrap(), site.log.kept(bound).unwrap());

    // The order erases a login that is still on its way to the archive, but not one that came after the order.
    site.world.must_open(site.holder.credential, &site.holder.card);
    let opening = site.world.entries.last().unwrap();
    let (earlier, later) = (site.log.apply(999, opening), site.log.apply(1001, opening));
    site.close(8, &retention);
    assert_eq!(keys.erased(&retention).unwrap(), []);
    assert_eq!(site.copy().kept(earlier).unwrap(), Kept::Erased { period });
    assert_eq!(site.copy().kept(later).unwrap(), Kept::Record(opening.clone()));
}

#[test]
fn a_rule_can_forbid_exactly_the_records_with_a_cards_certificate() {
    let site = Site::new();
    let rule = RetentionRule { log_years: 10, card_years: 0 };
    let commands = site.log.records.values().map(|bytes| LogEntry::decode(bytes).unwrap().command);
    let forbidden = Vec::from_iter(commands.filter(|command| !is_to_be_kept(command, rule)).map(|it| it.kind()));
    assert_eq!(forbidden, ["authenticator-bound", "authenticator-bound", "session-opened"]);
}

#[test]
fn segments_are_retained_until_their_certificates_expire() {
    let mut site = Site::new();
    site.close(5, &Retention::default());
    let (old, later) = (site.log.size(), site.world.now.plus(40 * 365 * DAY));
    (0..7).for_each(|_| site.log.push(later, AuditEvent::Stopped));
    site.close(5, &Retention::default());
    let now = site.world.now;
    assert_eq!(site.store.erasable(Period::older_than(0, now)).unwrap(), None);
    assert!(site.store.erasable(Period::of(now)).unwrap().unwrap() <= binding(&site).0);
    let through = Period::older_than(10, later);
    assert_eq!(site.store.erasable(through).unwrap(), Some(old));

    site.store.write_retention(&Retention { log_erased_through: Some(through), ..Retention::default() }).unwrap();
    site.store.remove_before(old).unwrap();
    assert!(!site.file(0, "records").exists());
    let (copy, size) = (site.copy(), site.log.size());
    assert_eq!(copy.positions().unwrap(), old..size);
    for position in old..size {
        assert_eq!(copy.inclusion_proof(size, position).unwrap(), site.log.inclusion_proof(size, position).unwrap());
        assert_eq!(
            copy.consistency_proof(size, position).unwrap(),
            site.log.consistency_proof(size, position).unwrap()
        );
    }
}
