//! The policy of a strict cluster: rules on keys, administrators, applicants' CAs and revocations.

use warifu_core::officer_reserve::shortages_after;
use warifu_core::registry::{Registry as _, check_stop, crls_in_use};
use warifu_core::signer::MonotonicMillis;
use warifu_core::site::ReceiptIssuer;
use warifu_core::site::gate::{Confirmed, Gate};
use warifu_core::site::holds::Holds;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{
    AnchorKind, ApprovalRule, BootId, Command, CommandClass, Conversion, InboxState, KeyMaking, KeyRule, KeyRules,
    OfficerRole, OrderCommand, Refusal, StopCommand, StopKind, StopObject, StoreId,
};
use warifu_testkit::{Ca, Card, Holder, World, identity, make_legacy, name, unapproved};

use crate::dealings::dealt_key;
use crate::generation::enqueue;
use crate::imports::import;
use crate::inbox::{decline, entry, post};
use crate::new_keys::{must_deal, new_keys, ordered_in, refuses_dealing};
use crate::support::{Steps as _, enrolment, install, policy};

/// Returns each order that opens a ceremony, with the rule that covers it.
fn openings() -> [(KeyRule, OrderCommand); 4] {
    [
        (KeyRule::Ed25519, OrderCommand::Enrol { enrolments: vec![enrolment(1, "doctor-1")] }),
        (KeyRule::Imports, OrderCommand::Import { import: import(2) }),
        (KeyRule::Imports, dealt_key(3, KeyMaking::Imported)),
        (KeyRule::Dealers, dealt_key(4, KeyMaking::Dealt)),
    ]
}

fn all_but(rule: KeyRule) -> KeyRules {
    KeyRules {
        imports: rule != KeyRule::Imports,
        dealers: rule != KeyRule::Dealers,
        ed25519: rule != KeyRule::Ed25519,
        ..KeyRules::default()
    }
}

/// Converts a cluster, with op-3 as the key that loads CRLs.
fn with_administrator() -> World {
    let mut world = World::unconverted();
    let conversion = Conversion { administrators: vec![name("op-3")], ..world.conversion() };
    world.must_order(OrderCommand::MakeStrict(conversion));
    world
}

#[test]
fn each_key_rule_refuses_only_its_orders() {
    for rule in KeyRule::ALL {
        let mut world = World::strict(all_but(rule));
        for (covered_by, command) in openings().into_iter().chain([(KeyRule::Dealers, new_keys(&[5], 2048, "op-1"))]) {
            if covered_by == rule {
                let refusal = world.refuses_order("forbidden", "key-rule-forbids", command);
                assert_eq!(refusal, Refusal::KeyRuleForbids { rule });
            } else {
                world.must_order(command);
            }
        }
        enqueue(&mut world, &[6]);
    }
}

#[test]
fn a_forbidden_order_is_not_posted() {
    let mut world = World::strict(KeyRules::default());
    let order = unapproved(world.order_body(new_keys(&[1], 2048, "op-1")));
    world.refuses("before any approval", "key-rule-forbids", post(&world, &order, "op-1"));
}

#[test]
fn key_size_of_3072_bits_waits_for_version_6() {
    let rules = KeyRules { rsa_bits: warifu_protocol::RsaBits::Rsa3072, ..KeyRules::default() };
    assert_eq!([KeyRules::default(), rules].map(|rules| OrderCommand::SetKeyRules { rules }.since()), [5, 6]);
    let mut world = World::strict(KeyRules::default());
    world.must_order(OrderCommand::SetKeyRules { rules });
    assert_eq!(world.store.cluster().unwrap().key_rules(), rules);
}

#[test]
fn key_rule_change_needs_two_officers_plus_t_sites() {
    let mut world = World::strict(KeyRules::default());
    let allow = OrderCommand::SetKeyRules { rules: KeyRules::ALLOW_ALL };
    world.refuses_approvals("one officer", "approvals-missing", allow.clone(), &["so-1"]);
    world.refuses_approvals("no site", "consents-missing", allow.clone(), &["so-1", "so-2"]);
    world.must_order(allow);
    world.must_order(policy(|_| {}));
    assert_eq!(world.store.cluster().unwrap().key_rules(), KeyRules::ALLOW_ALL);
}

#[test]
fn a_new_key_rule_ends_the_ceremonies_that_it_forbids() {
    for rule in KeyRule::ALL {
        let mut world = World::strict(KeyRules::ALLOW_ALL);
        for (_, command) in openings() {
            world.must_order(command);
        }
        world.must_order(OrderCommand::SetKeyRules { rules: all_but(rule) });
        world.must_order(OrderCommand::SetKeyRules { rules: KeyRules::ALLOW_ALL });
        for (covered_by, command) in openings() {
            let credential = world.store.credential(command.enrolments()[0].credential).unwrap();
            assert_eq!(credential.is_none(), covered_by == rule, "{rule}: {}", command.kind());
            if covered_by == rule {
                world.must_order(command);
            }
        }
    }
}

#[test]
fn a_conversion_blocks_a_dealers_order_in_the_inbox() {
    let (mut world, order) = ordered_in(World::unconverted());
    must_deal(&mut world, &order, 1);
    world.convert();
    let reason = Refusal::KeyRuleForbids { rule: KeyRule::Dealers }.to_string();
    assert_eq!(entry(&world, &order).state, InboxState::Blocked { reason });
    assert!(world.store.open_dealings(1).unwrap().is_empty());
    refuses_dealing(&mut world, "the dealer goes on", "key-rule-forbids", &order, 2);
    world.must(decline(&world, &order, "so-1"));
    assert!(!entry(&world, &order).state.is_open());
}

#[test]
fn a_waiting_order_takes_no_approval_once_it_is_forbidden() {
    let mut world = World::unconverted();
    let order = world.order(new_keys(&[1], 2048, "op-1"));
    world.must(post(&world, &unapproved(order.body.clone()), "op-1"));
    world.convert();
    world.refuses("with approvals", "key-rule-forbids", post(&world, &order, "so-1"));
}

#[test]
fn administrator_approves_only_crls() {
    let mut world = with_administrator();
    let cluster = world.store.cluster().unwrap();
    let order = world.approved(OrderCommand::update_crl(&world.card_ca.crl(1, world.now, &[]), 1, None), &["op-3"]);
    for class in CommandClass::ALL.into_iter().filter(|class| *class != CommandClass::UpdateCrl) {
        assert!(matches!(cluster.check_approvals(&order, class), Err(Refusal::OfficerRole { .. })), "{class:?}");
    }
    let mut legacy = World::founded_with(|body| {
        make_legacy(body);
        body.officers[2].role = OfficerRole::Administrator;
    });
    legacy.refuses_approvals("in a legacy cluster", "officer-role", order.body.command.clone(), &["op-3"]);
    assert!(cluster.is_complete(&order));
    world.must(Command::Order(order));
    world.must_load_signing_list(1, &[]);
}

#[test]
fn an_administrator_posts_nothing() {
    let mut world = with_administrator();
    let order = world.order(OrderCommand::EnrolFacility { facility: name("clinic") });
    world.refuses("an administrator", "inbox-refused", post(&world, &order, "op-3"));
}

#[test]
fn an_administrator_is_no_dealer() {
    let mut world = with_administrator();
    world.must_order(OrderCommand::SetKeyRules { rules: KeyRules::ALLOW_ALL });
    world.refuses_order("an administrator", "dealing-refused", new_keys(&[1], 2048, "op-3"));
}

#[test]
fn a_conversion_takes_the_administrators_old_classes_away() {
    let mut world = World::founded_with(|body| {
        make_legacy(body);
        body.officers[2].role = OfficerRole::Administrator;
        body.policy.approvals.insert(CommandClass::Revoke, ApprovalRule { role: OfficerRole::Administrator, count: 1 });
    });
    world.convert();
    let rule = world.store.cluster().unwrap().policy.approvals_for(CommandClass::Revoke);
    assert_eq!(rule, ApprovalRule { role: OfficerRole::Operator, count: 2 });
}

#[test]
fn a_conversion_that_takes_the_spare_operator_warns() {
    let world = World::unconverted();
    for (administrators, warns) in [(Vec::new(), false), (vec![name("op-3")], true)] {
        let conversion = OrderCommand::MakeStrict(Conversion { administrators, ..world.conversion() });
        let shortages = shortages_after(&world.store.cluster().unwrap(), &conversion);
        assert_eq!(shortages.iter().any(|shortage| shortage.role == OfficerRole::Operator), warns);
    }
}

#[test]
fn applicant_ca_is_not_trusted_by_nodes() {
    let (mut world, [holder, _]) = World::certified_from(World::generated_in(World::unconverted()));
    let jpki = Ca::new(AnchorKind::ApplicantJpki, "JPKI applicants");
    let hpki = Ca::new(AnchorKind::ApplicantHpki, "HPKI applicants");
    let applicant_cas = vec![jpki.anchor(), hpki.anchor()];
    world.must_order(OrderCommand::MakeStrict(Conversion { applicant_cas, ..world.conversion() }));
    for ca in [&jpki, &hpki] {
        let outcome = world.load_list(&ca.crl(1, world.now, &[]), 1).outcome;
        assert!(matches!(outcome, Err(Refusal::CrlRefused { .. })), "{outcome:?}");
    }
    world.refuses_binding("a card", "card-refused", holder.credential, &Card::p384(&jpki, 7, |_| {}), None);
    let certificate = hpki.certify(8, &world.public_key(holder.credential), &holder.subject, holder.role, |_| {});
    world.refuses_order("a certificate", "certificate-refused", install(holder.credential, certificate));
}

#[test]
fn the_crl_of_a_ca_that_stays_only_for_applicants_is_out_of_use() {
    let mut world = World::equipped();
    let mut anchors = world.genesis.body().anchors.clone();
    anchors[2].kind = AnchorKind::ApplicantHpki;
    world.must_order(OrderCommand::UpdateAnchors { anchors });
    assert_eq!(crls_in_use(&world.store, None, 9).unwrap().len(), 2);
}

#[test]
fn revocation_needs_two_operators_unlike_suspension() {
    let omitting = World::founded_with(|body| body.policy.approvals.clear());
    for founded in [omitting, World::unconverted()] {
        let (mut world, [holder, _]) = World::generated_in(founded);
        let credential = holder.credential;
        world.must_install(&holder, 7, |_| {});
        if !world.genesis.body().is_strict() {
            world.convert();
        }
        let alone = world.approved(OrderCommand::Revoke { credential }, &["op-1"]);
        let direct = check_stop(&world.store, world.now, &StopCommand::Order(alone.clone())).unwrap();
        assert_eq!(direct, Err(Refusal::RevocationIncomplete { needed: 2, present: 1 }));
        world.must_order(policy(|policy| policy.approvals.clear()));
        world.refuses("under a policy without the row", "revocation-incomplete", Command::Order(alone.clone()));
        world.must(post(&world, &alone, "op-1"));
        assert_eq!(entry(&world, &alone).state, InboxState::Waiting);
        world.must_order(OrderCommand::Suspend { credential });
        world.must(Command::Order(world.approve(alone.body, &["op-1", "op-2"])));
        assert_eq!(world.credential(credential).state, CredentialState::Revoked);
    }
}

#[test]
fn revocation_overtaken_by_conversion_deposes_no_leader() {
    let (mut world, [Holder { credential, .. }, _]) = World::ready_from(World::generated_in(World::unconverted()));
    let object = StopObject::Credential(credential);
    let gate = Gate::new(BootId::new([1; 16]));
    gate.confirm(gate.boot(), Confirmed { index: 1, by: Vec::new() });
    gate.unlock();
    let holds = Holds::new(Vec::new(), 0, MonotonicMillis(0));
    let identity = identity(world.cluster(), 1);
    let issuer = ReceiptIssuer { identity: &identity, store: StoreId::new([1; 16]), gate: &gate, holds: &holds };
    let tick = |world: &World, minutes: u64| {
        let now = MonotonicMillis(minutes * 60_000);
        issuer.settle(&holds.open(), (&world.store, 1), now).unwrap();
        holds.due(now, true)
    };
    let revocation = world.approved(OrderCommand::Revoke { credential }, &["op-1"]);
    holds.hold(StopCommand::Order(revocation), true, MonotonicMillis(0));
    assert!(tick(&world, 1).replace_leader);

    world.convert();
    world.must_order(OrderCommand::Suspend { credential });
    for minutes in [2, 3] {
        let due = tick(&world, minutes);
        assert_eq!((due.replace_leader, due.propose.len(), due.stranded), (false, 0, vec![(object, StopKind::Revoke)]));
        assert_eq!(holds.refuses(&[object], holds.mark()), Some(Refusal::Stopped { object }));
    }
    world.must_order_by(OrderCommand::Revoke { credential }, &["op-1", "op-2"]);
    tick(&world, 4);
    assert_eq!(holds.counts(), (0, 0));
}
