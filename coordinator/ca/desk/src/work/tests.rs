//! The rows of applications and their orders.

use serde_json::json;
use warifu_application::{Dossier, DossierPage, Doubt, Queue, Stage, Task, UnusedCertificate};
use warifu_facts::applications::{Need, Obstacle};
use warifu_pages::Text;
use warifu_protocol::clients::{ClientAction, ClientChange, OrderedRole};
use warifu_protocol::credential_history::{DuePage, DuePlace, Duty};
use warifu_protocol::{
    AnchorKind, ApprovalRule, AuthenticatorKind, Binding, ClusterRecord, CommandClass, CredentialId, Enrolment,
    InboxState, OfficerRole, OrderCommand, Sha256, SubjectFields,
};
use warifu_testkit::{Ca, DAY, NOW, Officers, name, order_body, unapproved};

use super::applications::Case;
use super::list::Sources;
use super::orders::OtherBatches;
use super::{Count, Gap, Topic, Urgency, WorkList};
use crate::inbox::Item;

const ID: CredentialId = CredentialId::new([1; 16]);

fn cluster() -> ClusterRecord {
    ClusterRecord::founded(&Officers::default().found(|_| {}))
}

fn dossier(stage: Stage) -> Dossier {
    let (cluster, hash, kind) = (cluster().cluster, Sha256::new([1; 32]), AuthenticatorKind::MyNumberCard);
    let binding = Binding { cluster, credential: ID, kind, card: [1; 32].into(), nonce: [1; 32].into() };
    let dossier = json!({
        "portal": "portal", "doubts": [], "holder": "dr-1", "task": "new", "decisions": [],
        "standing": { "id": hash, "stage": stage, "received_at": NOW, "credential": ID },
        "licence": { "source": "register", "verdict": "match", "evidence": "" },
        "signer": {
            "kind": "jpki", "certificate": hash, "issuer": "", "crl": hash, "crl_number": "1",
            "identity": { "has_substitutes": false, "roles": [] },
        },
        "application": {
            "name": "佐藤花子", "latin_name": "Hanako", "licence": "physician", "registration_number": "1",
            "registration_date": "2010-04-20", "cluster": cluster, "nonce": hash, "created_at": NOW, "format": "",
            "binding": binding, "card_certificate": "", "intermediates": [], "card_signature": "",
        },
    });
    serde_json::from_value(dossier).expect("a dossier")
}

/// An order for the keys of the first holders, which security-1 has approved.
fn keys(holders: u8) -> Item {
    let enrolment = |number: u8| Enrolment {
        credential: [number; 16].into(),
        holder: name(&format!("dr-{number}")),
        subject: SubjectFields::new("JP", None, "Hanako", number.to_string()).expect("a subject"),
    };
    posted(OrderCommand::GenerateRsaKeys { enrolments: (1..=holders).map(enrolment).collect(), bits: 2048 })
}

fn posted(command: OrderCommand) -> Item {
    let body = order_body(cluster().cluster, 1, NOW.plus(DAY), command);
    Item {
        digest: body.digest(),
        batch: body.digest(),
        id: body.id,
        kind: body.command.kind().to_owned(),
        not_after: body.not_after,
        order: Some(unapproved(body).into()),
        state: InboxState::Waiting,
        posted_by: Some(name("security-1")),
        posted_at: NOW,
        approved_by: vec![name("security-1")],
        missing: vec![ApprovalRule { role: OfficerRole::SecurityOfficer, count: 1 }],
        credential: None,
        title: String::new(),
        is_redraft: false,
        consented_by: Vec::new(),
        consents_missing: 0,
        objections: Vec::new(),
        other_roles: Vec::new(),
        obstacle: None,
        caveat: None,
    }
}

fn turns(dossier: Dossier, need: Option<Need>, items: Vec<Item>) -> String {
    let cases = vec![Case { dossier, need, key_class: CommandClass::Import }];
    let list = WorkList::derive(Sources { cases, items, ..Sources::default() }, &cluster(), NOW);
    let turns = list.rows.iter().map(|row| row.by.text().en + if row.is_ready { " signs" } else { "" });
    Vec::from_iter(turns).join("; ")
}

#[test]
fn new_application_is_assigned_to_every_officer() {
    assert_eq!(turns(dossier(Stage::Review), None, Vec::new()), "security officer, operator signs");
    let doubtful = Dossier { doubts: vec![Doubt::NameDiffers], ..dossier(Stage::Review) };
    assert_eq!(turns(doubtful, None, Vec::new()), "security officer, operator");
}

#[test]
fn an_application_stands_only_for_the_orders_that_it_accounts_for() {
    let blocked = Item { state: InboxState::Blocked { reason: String::new() }, ..keys(1) };
    let state = InboxState::Declined { by: name("security-2"), reason: "not her".parse().expect("a note") };
    for (need, item, expected) in [
        (Some(Need::Key), Some(Item { state, ..keys(1) }), "security officer, operator"),
        (Some(Need::Key), Some(Item { state: InboxState::Expired, ..keys(1) }), "security officer signs"),
        (Some(Need::Key), None, "security officer signs"),
        (Some(Need::Key), Some(keys(1)), "security-2 signs"),
        (Some(Need::Key), Some(keys(2)), "security-2 signs; security-2 signs"),
        (Some(Need::Key), Some(blocked), "security officer; security officer"),
        (Some(Need::Generation), None, "automatic"),
        (Some(Need::Blocked(Obstacle::KeyLost)), Some(keys(1)), "security officer, operator"),
        (None, Some(keys(1)), "unknown; security-2 signs"),
    ] {
        assert_eq!(turns(dossier(Stage::Key), need, Vec::from_iter(item)), expected);
    }
}

#[test]
fn a_read_that_fails_or_is_cut_short_leaves_a_gap() {
    let mut sources = Sources::default();
    let page = |stage| DossierPage { applications: vec![dossier(stage)], ..DossierPage::default() };
    let cut = DossierPage { next: Some(1), damaged: vec!["1".to_owned()], ..page(Stage::Review) };
    sources.take_applications(Ok(Some(Queue { page: cut, ..Queue::default() })));
    sources.take_applications(Err(Text::default()));
    let next = Some(DuePlace { at: NOW, credential: ID });
    sources.take_duties(&[Duty::NoCard, Duty::CardUnknown], Ok(vec![DuePage { rows: Vec::new(), total: 99, next }; 2]));
    assert!(matches!(
        sources.gaps[..],
        [
            Gap::More { topic: Topic::Applications, .. },
            Gap::Registrar(_),
            Gap::Registrar(_),
            Gap::More { total: Some(99), .. },
            Gap::UnknownCards(99)
        ]
    ));
}

#[test]
fn decision_or_unused_certificate_is_due_in_a_week() {
    let mut done = dossier(Stage::Done);
    let certificate = cluster().anchors[0].certificate.clone();
    let serial = warifu_pki::names_and_serial(certificate.as_slice()).1;
    done.findings.unused = Some(UnusedCertificate { certificate, intermediates: Vec::new(), since: NOW.plus(DAY) });
    let page = |one| DossierPage { applications: vec![one], ..DossierPage::default() };
    let mut sources = Sources::default();
    sources.take_applications(Ok(Some(Queue { page: page(dossier(Stage::Review)), ..Queue::default() })));
    sources.take_unused(Ok(DossierPage { next: Some(1), ..page(done) }));
    sources.take_unused(Err(Text::default()));
    let WorkList { rows, gaps, .. } = WorkList::derive(sources, &cluster(), NOW);
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.due)), [7, 8].map(|days| Some(NOW.plus(days * DAY))));
    assert_eq!(
        rows[1].details[0].en,
        format!(
            "serial number {serial} (unused next key, as the registrar says: first check that a search for it finds nobody)"
        )
    );
    assert!(matches!(gaps[..], [Gap::More { .. }, Gap::Registrar(_)]));
}

fn case(dossier: Dossier, need: Option<Need>) -> Case {
    Case { dossier, need, key_class: CommandClass::Import }
}

#[test]
fn stops_come_first_and_then_holders_however_long_newcomers_have_waited() {
    let mut overdue = dossier(Stage::Review);
    overdue.status.received_at = NOW.minus(30 * DAY);
    let sources = Sources {
        cases: vec![case(overdue, None), case(Dossier { task: Task::FurtherCard, ..dossier(Stage::Review) }, None)],
        items: vec![posted(OrderCommand::Revoke { credential: [2; 16].into() })],
        shortage: super::officers::row(&cluster(), &[]),
        ..Sources::default()
    };
    let rows = WorkList::derive(sources, &cluster(), NOW).rows;
    let expected = [Urgency::Stop, Urgency::Roster, Urgency::Holder, Urgency::Other];
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.urgency)), expected);
    assert_eq!(rows[1].owed.en, "Add another security officer");
}

#[test]
fn no_officer_is_asked_for_once_a_third_is_listed_or_ordered() {
    let (two, mut three) = (cluster(), cluster());
    let third = two.officers.iter().find(|one| one.role == OfficerRole::SecurityOfficer).expect("an officer").clone();
    three.officers.push(third);
    let order = |cluster: &ClusterRecord| {
        posted(OrderCommand::UpdateRoster {
            nodes: Vec::new(),
            coordinators: Vec::new(),
            officers: cluster.officers.clone(),
        })
    };
    let asks = |cluster, items: &[Item]| super::officers::row(cluster, items).is_some();
    assert_eq!([asks(&two, &[order(&two)]), asks(&two, &[order(&three)]), asks(&three, &[])], [true, false, false]);
}

#[test]
fn unread_applications_are_counted_once() {
    let list = |duties: Vec<DuePage>| {
        let page = DossierPage { applications: vec![dossier(Stage::Review)], next: Some(1), ..DossierPage::default() };
        let other = CredentialId::new([2; 16]);
        let mut sources =
            Sources { items: vec![keys(2), posted(OrderCommand::Revoke { credential: other })], ..Sources::default() };
        sources.take_applications(Ok(Some(Queue { page, other_undecided: 9_997, other_decided: vec![ID, other] })));
        sources.take_duties(&[Duty::Revocation], Ok(duties));
        WorkList::derive(sources, &cluster(), NOW)
    };
    let exact = list(Vec::new());
    assert_eq!([exact.total(), exact.count_of(Topic::Applications)], [10_001, 10_000].map(Count::Exactly));
    assert_eq!(exact.count_for(&name("operator-1")), Count::AtLeast(9_998));
    let cut = |total| list(vec![DuePage { rows: Vec::new(), total, next: None }]);
    assert_eq!([cut(5).total(), cut(10_000).total()], [Count::AtMost(10_006), Count::AtLeast(10_001)]);
    assert_eq!(cut(5).count_of(Topic::Holders(Duty::Revocation)), Count::Exactly(5));
}

#[test]
fn a_doubt_a_new_ca_or_a_destruction_is_never_routine() {
    let is_routine = |cluster: &ClusterRecord, cases, items| {
        let row = WorkList::derive(Sources { cases, items, ..Sources::default() }, cluster, NOW).rows.remove(0);
        assert!(row.is_ready && row.is_for(&name("security-2")), "{row:?}");
        row.is_routine_for(&name("security-2"))
    };
    for (doubts, expected) in [(Vec::new(), true), (vec![Doubt::NameDiffers], false)] {
        let cases = vec![case(Dossier { doubts, ..dossier(Stage::Key) }, Some(Need::Key))];
        assert_eq!(is_routine(&cluster(), cases, vec![keys(1)]), expected);
    }
    let anchors = vec![Ca::named(AnchorKind::HpkiSigning, "Successor").anchor()];
    let admit = |role| {
        let action = ClientAction::Admit { role, key: [1; 32].into(), facilities: Vec::new() };
        OrderCommand::ChangeClient(ClientChange { client: name("new"), action })
    };
    for (command, destroys_after, expected) in [
        (admit(OrderedRole::Platform), None, true),
        (admit(OrderedRole::Desk), None, false),
        (OrderCommand::Revoke { credential: ID }, None, true),
        (OrderCommand::Revoke { credential: ID }, Some(DAY), false),
        (OrderCommand::Destroy { credential: ID }, None, false),
        (OrderCommand::CancelNextKey { credential: ID, key: ID }, None, false),
        (OrderCommand::UpdateAnchors { anchors }, None, false),
        (OrderCommand::UpdatePolicy { policy: cluster().policy }, None, false),
    ] {
        let mut cluster = cluster();
        cluster.policy.destroy_after_revocation_millis = destroys_after;
        assert_eq!(is_routine(&cluster, Vec::new(), vec![posted(command.clone())]), expected, "{command:?}");
    }
}

#[test]
fn unread_orders_are_counted_exactly_unless_unread_applications_may_stand_for_them() {
    for (other_decided, expected) in [(Vec::new(), Count::Exactly(7)), (vec![ID], Count::AtMost(7))] {
        let other_batches = OtherBatches { count: 7, next: None };
        let list = WorkList::derive(Sources { other_batches, other_decided, ..Sources::default() }, &cluster(), NOW);
        assert_eq!(list.count_of(Topic::Approvals), expected);
    }
}

#[test]
fn a_row_names_the_client_of_its_order() {
    let change = ClientChange { client: name("sakura"), action: ClientAction::Remove { role: OrderedRole::Portal } };
    let sources = Sources { items: vec![posted(OrderCommand::ChangeClient(change))], ..Sources::default() };
    assert_eq!(WorkList::derive(sources, &cluster(), NOW).rows[0].details[0].ja, "sakura");
}

#[test]
fn only_an_order_that_gives_her_a_card_takes_the_turn_from_the_holder() {
    let (credential, card) = (ID, [1; 32].into());
    let turn = |command| super::turn_of_card(&[posted(command)], &cluster()).map(|party| party.text().en);
    assert_eq!(turn(OrderCommand::ResumeBinding { credential, card }).as_deref(), Some("security-2"));
    assert_eq!(turn(OrderCommand::UnbindAuthenticator { credential, card }), None);
}
