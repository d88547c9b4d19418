//! A holder's cards over the years: renewed, lost, found, replaced, and two at once.

use warifu_core::registry::{Registry, table};
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, Command, CredentialChange, CredentialId, OrderCommand, Policy};
use warifu_testkit::{Card, HOUR, Holder, World};

use crate::support::Steps as _;

fn suspend(credential: CredentialId, card: &Card) -> OrderCommand {
    OrderCommand::SuspendBinding { credential, card: card.hash() }
}

fn resume(credential: CredentialId, card: &Card) -> OrderCommand {
    OrderCommand::ResumeBinding { credential, card: card.hash() }
}

fn unbind(credential: CredentialId, card: &Card) -> OrderCommand {
    OrderCommand::UnbindAuthenticator { credential, card: card.hash() }
}

/// Lets time pass, with lists that stay fresh.
fn wait(world: &mut World, millis: u64, number: u64) {
    world.now = world.now.plus(millis);
    world.renew_lists(number);
}

fn delay() -> u64 {
    Policy::default().binding_delay_millis
}

/// A holder with a My Number Card and an HPKI card bound.
fn with_two_cards() -> (World, Holder, Card) {
    let (mut world, [physician, _]) = World::ready();
    let second = world.hpki_card(81, &physician.subject);
    world.must_bind(physician.credential, &second, Some(&physician.card));
    (world, physician, second)
}

#[test]
fn what_becomes_of_a_card_stands_in_the_history_as_it_is() {
    let (mut world, [holder, _]) = World::ready_ed25519(World::legacy());
    let life = |world: &World| -> Vec<CredentialChange> {
        world.store.history(holder.credential).unwrap().into_iter().map(|event| event.change).collect()
    };
    let (card, certified) = (holder.card.hash(), CredentialChange::State { state: CredentialState::Certified });
    world.must_order(suspend(holder.credential, &holder.card));
    assert_eq!(life(&world).last(), Some(&certified), "as the first release wrote it down");
    world.must_order(resume(holder.credential, &holder.card));
    world.upgrade();
    let before = life(&world).len();
    world.must_order(suspend(holder.credential, &holder.card));
    world.must_order(resume(holder.credential, &holder.card));
    let active = CredentialChange::State { state: CredentialState::Active };
    assert_eq!(
        life(&world)[before..],
        [CredentialChange::CardSuspended { card }, certified, CredentialChange::CardResumed { card }, active]
    );
}

#[test]
fn suspending_lost_card_ends_only_its_sessions() {
    let (mut world, holder, second) = with_two_cards();
    let lost = world.must_open(holder.credential, &holder.card);
    let kept = world.must_open_at_counter(holder.credential, &second);
    world.must_order_by(suspend(holder.credential, &holder.card), &["op-2"]);
    assert!(world.session(lost).closed);
    assert!(!world.session(kept).closed, "the other card goes on");
    assert_eq!(world.credential(holder.credential).state, CredentialState::Active);
    world.refuses_login("a suspended card", "card-suspended", holder.credential, &holder.card);
    world.must_open(holder.credential, &second);

    let third = Card::p384(&world.card_ca, 82, |_| {});
    world.refuses_binding(
        "approved by a suspended card",
        "card-suspended",
        holder.credential,
        &third,
        Some(&holder.card),
    );

    world.must_order(resume(holder.credential, &holder.card));
    world.must_open(holder.credential, &holder.card);
    assert!(world.session(lost).closed, "found again, but its old sessions stay ended");
}

#[test]
fn holder_with_only_card_suspended_cannot_sign() {
    let (mut world, [holder, _]) = World::ready();
    world.must_order(suspend(holder.credential, &holder.card));
    assert_eq!(world.credential(holder.credential).state, CredentialState::Certified);
    let version = world.credential(holder.credential).version;
    world.must_order(suspend(holder.credential, &holder.card));
    assert_eq!(world.credential(holder.credential).version, version, "a second time changes nothing");
    world.refuses_login("a suspended card", "card-suspended", holder.credential, &holder.card);
    let found = resume(holder.credential, &holder.card);
    world.refuses_approvals("resumed by one operator", "approvals-missing", found.clone(), &["op-1"]);
    world.must_order(found);
    assert_eq!(world.credential(holder.credential).state, CredentialState::Active);
}

#[test]
fn a_card_that_is_not_bound_is_neither_suspended_nor_resumed() {
    let (mut world, [holder, other]) = World::ready();
    let (credential, unknown) = (holder.credential, CredentialId::new([9; 16]));
    for (case, code, order) in [
        ("another holder's card suspended", "card-unbound", suspend(credential, &other.card)),
        ("another holder's card resumed", "card-unbound", resume(credential, &other.card)),
        ("no card", "card-unbound", OrderCommand::SuspendBinding { credential, card: CertificateHash::new([0; 32]) }),
        ("of no credential", "credential-unknown", suspend(unknown, &holder.card)),
        ("resumed of no credential", "credential-unknown", resume(unknown, &holder.card)),
    ] {
        world.refuses_order(case, code, order);
    }
}

#[test]
fn delayed_stop_applies_unlike_delayed_resumption() {
    let (mut world, holder, second) = with_two_cards();
    let stop = world.approved(suspend(holder.credential, &second), &["op-1"]);
    world.must_order(suspend(holder.credential, &holder.card));
    let late = world.approved(resume(holder.credential, &holder.card), &["op-1", "op-2"]);
    world.must(Command::Order(stop));
    world.refuses("written before the other stop", "object-version-moved", Command::Order(late));
}

#[test]
fn a_renewed_card_takes_the_place_of_the_old_one_that_agreed_to_it() {
    let (mut world, [holder, _]) = World::ready();
    let renewed = Card::p384(&world.card_ca, 83, |_| {});
    let old_session = world.must_open(holder.credential, &holder.card);
    world.must_bind(holder.credential, &renewed, Some(&holder.card));
    let new_session = world.must_open_at_counter(holder.credential, &renewed);
    world.must_order(unbind(holder.credential, &holder.card));
    assert!(world.session(old_session).closed);
    assert!(!world.session(new_session).closed);
    world.refuses_login("the old card", "card-unbound", holder.credential, &holder.card);
}

#[test]
fn after_its_cards_are_unbound_a_credential_gets_no_first_card_again() {
    let (mut world, [holder, _]) = World::ready();
    world.must_order(unbind(holder.credential, &holder.card));
    let thief = Card::p384(&world.card_ca, 84, |_| {});
    world.refuses_binding("two operators", "bound-card-needed", holder.credential, &thief, None);
    world.refuses_binding("approved by an unbound card", "card-unbound", holder.credential, &thief, Some(&holder.card));
    world.refuses_binding("even the same card", "bound-card-needed", holder.credential, &holder.card, None);
}

#[test]
fn a_card_without_a_bound_ones_word_needs_both_roles() {
    let (mut world, [holder, _]) = World::ready();
    let card = Card::p384(&world.card_ca, 85, |_| {});
    let order = world.binding_with_notice(holder.credential, &card);
    for (officers, code) in [
        (&["op-1", "op-2"][..], "approvals-missing"),
        (&["so-1", "so-2"], "approvals-missing"),
        (&["op-1", "so-1", "so-2"], "approvals-missing"),
        (&["op-1", "op-2", "so-1"], "approvals-missing"),
        (&["op-1", "op-2", "op-3", "so-1"], "approvals-missing"),
        (&["op-1", "op-2", "so-1", "so-1"], "approval-duplicate"),
        (&[], "approvals-missing"),
    ] {
        world.refuses_approvals(&format!("{officers:?}"), code, order.clone(), officers);
    }
    let mut unsigned = order.clone();
    if let OrderCommand::BindWithNotice { card_signature, .. } = &mut unsigned {
        card_signature.0[0] ^= 1;
    }
    world.refuses_order("without the card", "card-signature-invalid", unsigned);
    world.must_order(order);
    assert_eq!(world.store.pending_bindings(10).unwrap(), 1);
}

#[test]
fn binding_with_notice_activates_after_delay() {
    let (mut world, [holder, other]) = World::ready();
    world.must_order(unbind(holder.credential, &holder.card));
    let card = Card::p384(&world.card_ca, 86, |_| {});
    world.must_bind_with_notice(holder.credential, &card);
    let effective_at = world.now.plus(delay());
    let view =
        world.credential(holder.credential).view(holder.credential, &world.store.store_numbers().expect("a genesis"));
    assert_eq!((view.authenticators.len(), view.pending.len(), view.state), (0, 1, CredentialState::Certified));
    assert_eq!(view.pending[0].effective_at, effective_at);
    world.refuses_binding("pending elsewhere", "card-bound-already", other.credential, &card, Some(&other.card));
    let order = world.binding_with_notice(holder.credential, &card);
    world.refuses_order("twice", "card-bound-already", order);

    wait(&mut world, delay() - 1, 2);
    world.refuses_login("a millisecond early", "card-pending", holder.credential, &card);
    world.now = effective_at;
    world.must_open(holder.credential, &card);
    let record = world.credential(holder.credential);
    assert_eq!((record.authenticators.len(), record.pending.len(), record.state), (1, 0, CredentialState::Active));
    assert_eq!(world.store.pending_bindings(10).unwrap(), 0);
}

#[test]
fn time_alone_makes_it_effective_even_where_the_entry_is_refused() {
    let (mut world, [holder, _]) = World::ready();
    let card = Card::p384(&world.card_ca, 87, |_| {});
    world.must_bind_with_notice(holder.credential, &card);
    world.now = world.now.plus(delay());
    let refused = world.order(OrderCommand::Resume { credential: holder.credential });
    assert!(world.apply(Command::Order(refused)).outcome.is_err());
    assert_eq!(world.credential(holder.credential).authenticators.len(), 2);
}

#[test]
fn whatever_stops_the_holder_or_the_card_ends_a_pending_binding() {
    type End = fn(&mut World, CredentialId, &Card);
    let cases: [(&str, End); 5] = [
        ("one operator suspends the card", |world, id, card| world.must_order_by(suspend(id, card), &["op-3"])),
        ("unbound", |world, id, card| _ = world.must_order(unbind(id, card))),
        ("the credential suspended", |world, credential, _| _ = world.must_order(OrderCommand::Suspend { credential })),
        ("the credential revoked", |world, credential, _| _ = world.must_order(OrderCommand::Revoke { credential })),
        ("the card revoked by its CA", |world, _, card| world.must_load_card_list(2, &[card.serial])),
    ];
    for (case, end) in cases {
        let (mut world, [holder, _]) = World::ready();
        let card = Card::p384(&world.card_ca, 88, |_| {});
        world.must_bind_with_notice(holder.credential, &card);
        end(&mut world, holder.credential, &card);
        assert_eq!(world.store.pending_bindings(10).unwrap(), 0, "{case}");
        assert!(world.credential(holder.credential).pending.is_empty(), "{case}");
        assert_eq!(world.records_in(table::DUE), 0, "{case}");
        wait(&mut world, delay() + HOUR, 5);
        let bound: Vec<_> = world.credential(holder.credential).authenticators.iter().map(|bound| bound.card).collect();
        assert_eq!(bound, [holder.card.hash()], "{case}");
    }
}

#[test]
fn pending_cards_count_against_the_bound() {
    let (mut world, [holder, _]) = World::ready();
    for number in 1..AUTHENTICATORS_MAX as u64 {
        let card = Card::p384(&world.card_ca, 900 + number, |_| {});
        world.must_bind_with_notice(holder.credential, &card);
    }
    let card = Card::p384(&world.card_ca, 950, |_| {});
    let order = world.binding_with_notice(holder.credential, &card);
    world.refuses_order("one more", "too-large", order);
    world.refuses_binding("one more with a word", "too-large", holder.credential, &card, Some(&holder.card));
}
