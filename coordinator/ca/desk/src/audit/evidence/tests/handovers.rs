//! Handovers that no honest node accepts.

use warifu_protocol::handover::{HandoverAction, HandoverStatement};
use warifu_protocol::{AnchorKind, Command, CredentialId, Order, OrderCommand};
use warifu_testkit::{Ca, Card, DAY, NOW, TestSigner};

use super::super::ReportVerdict::{Incomplete, Proved, Refuted};
use super::story::{CREDENTIAL, Story, applied};
use super::verified;

/// The story's card is the renewed one, and is bound at index 30.
struct Renewal {
    old: Card,
    statement: HandoverStatement,
    made_at: u64,
    /// A card that makes the handover in the old one's place.
    maker: Option<Card>,
    old_binding: fn(Order) -> Option<Order>,
    spoil: fn(&mut Command),
}

fn make(seed: u8, not_after: warifu_protocol::UnixMillis) -> HandoverAction {
    HandoverAction::Make { key: TestSigner::ed25519(seed).public(), not_after }
}

fn stranger() -> Card {
    Card::p384(&Ca::new(AnchorKind::JpkiUserAuthentication, "Trial JPKI CA"), 7, |_| {})
}

fn spoil_handover(command: &mut Command) {
    if let Command::Handover(signed) = command {
        signed.card_signature.0[0] ^= 1;
    }
}

fn spoil_approval(command: &mut Command) {
    if let Command::Order(order) = command
        && let OrderCommand::BindByHandover { handover, .. } = &mut order.body.command
    {
        handover.signature.0[0] ^= 1;
    }
}

#[test]
fn a_renewed_card_needs_the_old_cards_own_handover() {
    type Edit = fn(&mut Renewal);
    let rows: [(Edit, _, _); 12] = [
        (|_| {}, Proved, "JST; op-1 and op-2 bound the card"),
        (|it| it.old_binding = |_| None, Proved, "its binding is not included"),
        (|it| it.old_binding = |order| Some(Order { approvals: Vec::new(), ..order }), Refuted, "not approved"),
        (|it| it.spoil = spoil_handover, Refuted, "did not sign the handover"),
        (|it| it.spoil = spoil_approval, Refuted, "the handover key did not sign"),
        (|it| it.old = stranger(), Refuted, "trust anchors"),
        (|it| it.statement.action = make(0xc0, NOW.minus(1)), Refuted, "had expired"),
        (|it| it.statement.action = make(0xc1, NOW.plus(DAY)), Incomplete, "is missing"),
        (|it| it.statement.credential = CredentialId::new([1; 16]), Incomplete, "is missing"),
        (|it| it.statement.cluster = [1; 32].into(), Incomplete, "is missing"),
        (|it| it.maker = Some(stranger()), Incomplete, "is missing"),
        (|it| it.made_at = 31, Incomplete, "is missing"),
    ];
    let mut story = Story::new();
    let cluster = story.world.cluster();
    let code = TestSigner::ed25519(0xc0);
    for (edit, verdict, reason) in rows {
        let mut renewal = Renewal {
            old: Card::p384(&story.world.card_ca, 7, |_| {}),
            statement: story.world.handover_statement(CREDENTIAL, Some(&code)),
            made_at: 25,
            maker: None,
            old_binding: Some,
            spoil: |_| {},
        };
        edit(&mut renewal);
        let Renewal { old, statement, made_at, maker, old_binding, spoil } = renewal;
        let mut commands = [
            Command::Handover(maker.as_ref().unwrap_or(&old).handover(statement, &TestSigner::ed25519(0xd1))),
            Command::Order(story.world.order(story.card.binding_by_handover(cluster, CREDENTIAL, old.hash(), &code))),
        ];
        commands.iter_mut().for_each(spoil);
        let [handover, Command::Order(binding)] = commands else { panic!("an order") };
        story.binding = story.world.order(binding.body.command);
        let earlier = old_binding(story.world.order(old.binding(cluster, CREDENTIAL, None)));
        let mut records = vec![applied(made_at, handover)];
        records.extend(earlier.map(|order| applied(22, Command::Order(order))));
        let mut evidence = story.evidence();
        evidence.logs.push(story.excerpt(4, records));
        let verification = verified(&story, &evidence);
        let lines = verification.lines();
        assert!(verification.verdict == verdict && lines.concat().contains(reason), "{reason}: {lines:#?}");
    }
}
