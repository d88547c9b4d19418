//! Bindings of cards to credentials.

use warifu_core::registry::Registry;
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AuthenticatorKind, Blob, BoundCardApproval, ClusterId, OrderCommand};
use warifu_testkit::{Ca, Card, DAY, NOW, World, set_validity};

use crate::support::Steps as _;

type Edit<'a> = &'a dyn Fn(&mut OrderCommand);

/// The fields of a binding order, to be changed.
macro_rules! bind {
    ($order:expr, $($field:ident),+) => {
        let OrderCommand::BindAuthenticator { $($field),+, .. } = $order else { panic!("a binding") };
    };
}

#[test]
fn a_card_is_bound_only_with_its_own_signature_over_this_binding() {
    let (mut world, [physician, pharmacist]) = World::certified();
    let other = &pharmacist.card;
    let mut refuses = |case: &str, code: &str, edit: Edit<'_>| {
        let mut order = world.binding(physician.credential, &physician.card, None);
        edit(&mut order);
        world.refuses_order(case, code, order);
    };
    refuses("without a signature", "card-signature-invalid", &|order| {
        bind!(order, card_signature);
        *card_signature = Blob::default();
    });
    refuses("with another card's signature", "card-signature-invalid", &|order| {
        bind!(order, card_signature, binding);
        *card_signature = other.sign(&binding.message());
    });
    refuses("with a SHA-1 signature", "card-signature-invalid", &|order| {
        bind!(order, card_signature, binding);
        *card_signature = physician.card.sign_sha1(&binding.message());
    });
    refuses("with a signature that is too large", "too-large", &|order| {
        bind!(order, card_signature);
        *card_signature = Blob(vec![1; 513]);
    });
    refuses("with the signature for another credential", "card-signature-invalid", &|order| {
        bind!(order, binding);
        binding.credential = pharmacist.credential;
    });
    refuses("with a signature for another cluster", "wrong-cluster", &|order| {
        bind!(order, binding, card_signature);
        binding.cluster = ClusterId::new([9; 32]);
        *card_signature = physician.card.sign(&binding.message());
    });
    refuses("naming another card than it brings", "card-refused", &|order| {
        bind!(order, binding, card_signature);
        binding.card = other.hash();
        *card_signature = physician.card.sign(&binding.message());
    });
    refuses("bringing another card than it names", "card-signature-invalid", &|order| {
        bind!(order, certificate);
        *certificate = other.der.clone();
    });
    refuses("as a card of another kind", "card-refused", &|order| {
        bind!(order, binding, card_signature);
        binding.kind = AuthenticatorKind::HpkiCard;
        *card_signature = physician.card.sign(&binding.message());
    });
    refuses("with no certificate", "card-refused", &|order| {
        bind!(order, certificate);
        *certificate = Blob::default();
    });
    assert!(world.credential(physician.credential).authenticators.is_empty());
}

#[test]
fn two_operators_bind_a_card() {
    let (mut world, [physician, _]) = World::certified();
    let order = world.binding(physician.credential, &physician.card, None);
    for (officers, code) in [
        (&["op-1"][..], "approvals-missing"),
        (&["op-2"], "approvals-missing"),
        (&["op-1", "op-1"], "approval-duplicate"),
        (&["op-1", "so-1"], "officer-role"),
    ] {
        world.refuses_approvals(&format!("{officers:?}"), code, order.clone(), officers);
    }
    world.must_order_by(order, &["op-3", "op-2"]);
}

#[test]
fn a_card_that_its_ca_no_longer_vouches_for_is_not_bound() {
    let (mut world, [physician, _]) = World::certified();
    let expired = Card::p384(&world.card_ca, 31, |params| set_validity(params, NOW.minus(9 * DAY), NOW.minus(DAY)));
    let unpinned = Ca::new(warifu_protocol::AnchorKind::JpkiUserAuthentication, "Trial JPKI CA");
    let forged = Card::p384(&unpinned, 32, |_| {});
    for (case, card) in [("expired", &expired), ("of a CA that is not pinned", &forged)] {
        world.refuses_binding(case, "card-refused", physician.credential, card, None);
    }
    world.must_load_card_list(2, &[physician.card.serial]);
    let order = world.binding(physician.credential, &physician.card, None);
    world.refuses_order("revoked", "card-revoked", order.clone());
    world.now = world.now.plus(3 * DAY + 1);
    world.refuses_order("on a stale list", "card-revoked", order);
    let good = Card::p384(&world.card_ca, 33, |_| {});
    world.refuses_binding("with a stale list", "crl-stale", physician.credential, &good, None);
}

#[test]
fn a_card_belongs_to_one_credential() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let bound = &physician.card;
    world.refuses_binding(
        "bound elsewhere",
        "card-bound-already",
        pharmacist.credential,
        bound,
        Some(&pharmacist.card),
    );
    world.refuses_binding("bound here", "card-bound-already", physician.credential, bound, Some(bound));

    let unbind = OrderCommand::UnbindAuthenticator { credential: physician.credential, card: bound.hash() };
    world.must_order(unbind.clone());
    assert_eq!(world.credential(physician.credential).state, CredentialState::Certified);
    world.refuses_order("unbound twice", "card-unbound", unbind);
    world.must_bind(pharmacist.credential, bound, Some(&pharmacist.card));
}

#[test]
fn a_further_card_needs_the_signature_of_a_bound_one() {
    let (mut world, [physician, pharmacist]) = World::ready();
    let second = Card::p384(&world.card_ca, 41, |_| {});
    let stolen = Card::p384(&world.card_ca, 42, |_| {});
    world.refuses_binding("nobody's", "bound-card-needed", physician.credential, &second, None);
    for (case, approver) in
        [("its own", &second), ("another holder's", &pharmacist.card), ("an unbound card's", &stolen)]
    {
        world.refuses_binding(case, "card-unbound", physician.credential, &second, Some(approver));
    }
    let mut order = world.binding(physician.credential, &second, Some(&physician.card));
    bind!(&mut order, bound_card, card_signature);
    *bound_card =
        Some(BoundCardApproval { certificate: physician.card.der.clone(), signature: card_signature.clone() });
    world.refuses_order("another card's in its name", "card-signature-invalid", order);
    let order = world.binding(physician.credential, &second, Some(&physician.card));
    world.refuses_approvals("one operator", "approvals-missing", order.clone(), &["op-1"]);
    world.must_order(order);

    for serial in (43..).take(AUTHENTICATORS_MAX - 2) {
        world.must_bind(physician.credential, &Card::p384(&world.card_ca, serial, |_| {}), Some(&second));
    }
    world.refuses_binding("one card more", "too-large", physician.credential, &stolen, Some(&second));
}

#[test]
fn a_bound_card_that_was_revoked_or_has_ended_brings_no_further_card() {
    let (mut world, [physician, _]) = World::ready();
    let second = Card::p384(&world.card_ca, 51, |params| set_validity(params, NOW.minus(DAY), NOW.plus(DAY)));
    world.must_bind(physician.credential, &second, Some(&physician.card));
    world.must_load_card_list(2, &[physician.card.serial]);
    let third = Card::p384(&world.card_ca, 52, |_| {});
    world.refuses_binding("a stolen card's", "card-revoked", physician.credential, &third, Some(&physician.card));
    world.now = world.now.plus(DAY + 1000);
    world.refuses_binding("an expired card's", "card-refused", physician.credential, &third, Some(&second));
}

#[test]
fn an_hpki_card_is_bound_to_its_own_subject_only() {
    let (mut world, [physician, pharmacist]) = World::certified();
    let card = world.hpki_card(61, &pharmacist.subject);
    world.refuses_binding("another person's", "card-subject-mismatch", physician.credential, &card, None);
    let nameless = Card::p384(&world.hpki_card_ca, 62, |_| {}).of_kind(AuthenticatorKind::HpkiCard);
    world.refuses_binding("nobody's", "card-subject-mismatch", physician.credential, &nameless, None);
    let own = world.hpki_card(63, &physician.subject);
    world.must_bind(physician.credential, &own, None);
    let session = world.must_open(physician.credential, &own);
    assert!(world.store.session(session).unwrap().is_some());
}

#[test]
fn the_binding_of_a_refused_application_is_void() {
    let (mut world, [physician, _]) = World::certified();
    let order = world.binding(physician.credential, &physician.card, None);
    bind!(&order, binding);
    world.must_order(OrderCommand::AnnotateAll { notes: vec![binding.void_note()] });
    world.refuses_order("after the refusal", "card-refused", order);
}
