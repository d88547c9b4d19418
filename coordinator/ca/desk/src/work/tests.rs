//! The rows of applications and their orders.

use serde_json::json;
use warifu_application::{Dossier, DossierPage, Doubt, Stage, UnusedCertificate};
use warifu_facts::applications::{Need, Obstacle};
use warifu_pages::Text;
use warifu_protocol::credential_history::{DuePage, DuePlace, Duty};
use warifu_protocol::{
    ApprovalRule, AuthenticatorKind, Binding, ClusterRecord, CommandClass, CredentialId, Enrolment, InboxState,
    OfficerRole, OrderCommand, Sha256, SubjectFields,
};
use warifu_testkit::{DAY, NOW, Officers, name, order_body, unapproved};

use super::applications::Case;
use super::list::Sources;
use super::{Gap, Topic, WorkList};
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
    let command = OrderCommand::GenerateRsaKeys { enrolments: (1..=holders).map(enrolment).collect(), bits: 2048 };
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
    sources.take_applications(Ok(Some(vec![cut, page(Stage::Key)])));
    assert_eq!(Vec::from_iter(sources.cases.iter().map(|case| case.dossier.status.stage)), [Stage::Key]);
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
    sources.take_applications(Ok(Some(vec![page(dossier(Stage::Review))])));
    sources.take_unused(Ok(DossierPage { next: Some(1), ..page(done) }));
    sources.take_unused(Err(Text::default()));
    let WorkList { rows, gaps } = WorkList::derive(sources, &cluster(), NOW);
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.due)), [7, 8].map(|days| Some(NOW.plus(days * DAY))));
    assert_eq!(
        rows[1].details[0].en,
        format!(
            "serial number {serial} (unused next key, as the registrar says: first check that a search for it finds nobody)"
        )
    );
    assert!(matches!(gaps[..], [Gap::More { .. }, Gap::Registrar(_)]));
}
