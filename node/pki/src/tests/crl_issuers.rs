//! The CRLs that count for the reports.

use warifu_protocol::crl_status::{KnownCrl, PinnedCa};
use warifu_protocol::limits::{CRL_ABANDONED_MILLIS, DAY_MILLIS};
use warifu_protocol::{SpkiHash, UnixMillis};

use crate::CrlIssuers;

const NOW: UnixMillis = UnixMillis(1_800_000_000_000);
const STALE: UnixMillis = UnixMillis(NOW.0 - 1);
const LONG_AGO: UnixMillis = UnixMillis(STALE.0 - CRL_ABANDONED_MILLIS);

fn key(number: u8) -> SpkiHash {
    SpkiHash::new([number; 32])
}

/// A key of the cards' CA, valid between these days from now.
fn cards(number: u8, from: i64, to: i64) -> PinnedCa {
    let day = |day: i64| UnixMillis(NOW.0.saturating_add_signed(day * DAY_MILLIS.cast_signed()));
    let subject = "CN=Cards".to_owned();
    PinnedCa { key: key(number), subject, not_before: day(from), not_after: day(to), signing: false, ocsp: false }
}

fn crl(number: u8, fresh_until: UnixMillis) -> KnownCrl<'static> {
    KnownCrl { key: key(number), issuer: "CN=Cards", fresh_until, is_needed: false }
}

fn needed(number: u8, fresh_until: UnixMillis) -> KnownCrl<'static> {
    KnownCrl { is_needed: true, ..crl(number, fresh_until) }
}

/// For each key that needs CRLs: its number, its stale CRLs, all its CRLs, and whether it stops everybody.
fn judged(pinned: &[PinnedCa], crls: &[KnownCrl<'static>]) -> Vec<(u8, usize, usize, bool)> {
    let issuers = CrlIssuers::new(pinned, crls.iter().copied(), NOW);
    let number = |found| (1..=9).find(|number| key(*number) == found).unwrap();
    issuers.keys().map(|(key, of)| (number(key), of.stale(NOW), of.lists.len(), issuers.stops_all(key, NOW))).collect()
}

#[test]
fn ca_that_goes_by_ocsp_needs_no_crl_and_serves_its_cards() {
    let by_ocsp = |to| PinnedCa { ocsp: true, ..cards(1, -9, to) };
    assert_eq!(judged(&[by_ocsp(9)], &[]), []);
    assert_eq!(judged(&[by_ocsp(9)], &[needed(1, STALE)]), [], "a CRL from before the change");
    assert_eq!(judged(&[by_ocsp(9), cards(2, -9, 9)], &[crl(2, STALE)]), [(2, 1, 1, false)]);
    assert_eq!(judged(&[by_ocsp(-1), cards(2, -9, 9)], &[crl(2, STALE)]), [(2, 1, 1, true)], "it has expired");
}

#[test]
fn key_that_is_also_pinned_for_signing_needs_crls_despite_ocsp() {
    let both = [PinnedCa { ocsp: true, ..cards(1, -9, 9) }, PinnedCa { signing: true, ..cards(1, -9, 9) }];
    assert_eq!(judged(&both, &[]), [(1, 0, 0, true)]);
    assert_eq!(judged(&both, &[crl(1, STALE)]), [(1, 1, 1, true)]);
    assert_eq!(judged(&both, &[crl(1, NOW)]), [(1, 0, 1, false)]);
}

#[test]
fn discontinued_crl_counts_while_a_card_needs_it() {
    let pinned = [cards(1, -99, 9)];
    assert_eq!(judged(&pinned, &[crl(1, NOW), crl(1, LONG_AGO)]), [(1, 0, 1, false)]);
    assert_eq!(judged(&pinned, &[crl(1, NOW), crl(1, LONG_AGO.plus(1))]), [(1, 1, 2, false)]);
    assert_eq!(judged(&pinned, &[crl(1, NOW), needed(1, LONG_AGO)]), [(1, 1, 2, false)]);
    assert_eq!(judged(&pinned, &[crl(1, STALE), crl(1, LONG_AGO)]), [(1, 2, 2, true)], "the CA renews nothing");
    let crls = [crl(1, LONG_AGO), crl(1, NOW), needed(1, LONG_AGO)];
    assert_eq!(Vec::from_iter(CrlIssuers::new(&pinned, crls, NOW).stale(NOW)), [2]);
}

#[test]
fn former_key_of_an_intermediate_ca_counts_while_a_card_needs_it() {
    assert_eq!(judged(&[], &[crl(1, LONG_AGO), crl(2, NOW)]), [(2, 0, 1, false)]);
    assert_eq!(judged(&[], &[needed(1, LONG_AGO), crl(2, NOW)]), [(1, 1, 1, false), (2, 0, 1, false)]);
}

#[test]
fn only_a_valid_successor_supersedes_an_expired_key() {
    let crls = [crl(1, STALE), crl(2, NOW)];
    assert_eq!(judged(&[cards(1, -9, -1), cards(2, -2, 9)], &crls), [(2, 0, 1, false)]);
    assert_eq!(judged(&[cards(1, -9, -1), cards(2, 1, 9)], &crls), [(1, 1, 1, false), (2, 0, 1, false)]);
    let renewed = [cards(1, -9, -1), cards(2, -2, 9), cards(2, 8, 99)];
    assert_eq!(judged(&renewed, &crls), [(2, 0, 1, false)], "the successor's next certificate is pinned early");
}
