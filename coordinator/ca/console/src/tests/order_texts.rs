//! A snapshot of what officers approve: every kind of order with its optional parts, in both languages.
//! `UPDATE_EXPECT=1 cargo test -p warifu-console order_texts` rewrites it.

use expect_test::expect_file;
use warifu_api::{SessionAnswer, paths};
use warifu_coordinator_testkit::Lie;
use warifu_desk::Desk;
use warifu_desk::orders::{HolderLookup, OrderFile};
use warifu_pages::Language;
use warifu_protocol::canonical::sha256;
use warifu_protocol::directory::{Annotation, Naming};
use warifu_protocol::wire::SessionView;
use warifu_protocol::{
    AnchorEntry, AnchorKind, AuthenticatorKind, Binding, Blob, BoundCardApproval, ClusterRecord, Command, Enrolment,
    KeyMaking, KeyToDeal, LogEntry, NamedHolder, OrderCertificates, OrderCommand, Policy, RetentionOrder,
    SubjectFields, Threshold,
};
use warifu_testkit::{
    Ca, NOW, Officers, TestSigner, assert_each_variant, golden, hc_roles, name, node_entry, order_body, statement,
    unapproved,
};

use super::fixture::Fixture;
use crate::orders::{ShownOrder, view};
use crate::pages::{sample_page, sample_row};

#[tokio::test(flavor = "multi_thread")]
async fn the_texts_of_orders_do_not_change() {
    let fixture = Fixture::entered().await;
    let mut desk = fixture.app.known_desk();
    // The fixture's own officer has a random key.
    desk.cluster.officers = Officers::default().genesis_body().officers;

    let samples = golden_commands();
    assert_each_variant::<OrderCommand>(&samples, "");
    let variations = samples.iter().cloned().filter_map(variation).collect();
    let mut text = String::new();
    for command in [samples, variations, with_certificates(), cluster_changes(&desk.cluster)].concat() {
        text += &shown(&desk, &[order(&desk, command)], &HolderLookup::default());
    }
    text += &with_known_holders(&fixture, &desk).await;
    // The officer's key is random, and so is the cluster's id.
    let cluster = desk.cluster.cluster.to_string();
    let text = (text + &with_too_many_nodes_for_rsa(desk)).replace(&cluster, "CLUSTER");
    expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/src/tests/order_texts.txt")].assert_eq(&text);
}

fn golden_commands() -> Vec<OrderCommand> {
    let mut commands = Vec::new();
    for entry in golden::<LogEntry>() {
        if let Command::Order(order) = entry.command
            && !commands.contains(&order.body.command)
        {
            commands.push(order.body.command);
        }
    }
    commands.sort_by_key(OrderCommand::kind);
    commands
}

/// Gives a golden sample the optional parts that it lacks.
fn variation(mut command: OrderCommand) -> Option<OrderCommand> {
    match &mut command {
        OrderCommand::GenerateRsaKeys { enrolments, .. } => enrolments.extend((1..=3).map(enrolment)),
        OrderCommand::NewRsaKeys { enrolments, .. } => enrolments.extend((1..=2).map(enrolment)),
        OrderCommand::DealKeys { keys } => {
            keys.push(KeyToDeal { enrolment: enrolment(1), made: KeyMaking::Dealt, ..keys[0].clone() });
        }
        OrderCommand::DealNewKeys { keys, .. } => keys.clear(),
        OrderCommand::Import { import } => import.commitment.clear(),
        OrderCommand::Annotate { note, .. } => *note = "revocation ordered: 退職".parse().expect("a note"),
        OrderCommand::RecordNames { names, .. } => names.truncate(1),
        OrderCommand::SetMinorityThreshold { allowed } => *allowed = false,
        OrderCommand::UpdateCrls { issuers, .. } => issuers.clear(),
        OrderCommand::Retention(RetentionOrder::Set { rule }) => rule.card_years = 0,
        _ => return None,
    }
    Some(command)
}

fn enrolment(number: u8) -> Enrolment {
    Enrolment {
        credential: [number; 16].into(),
        holder: name(&format!("new-{number}")),
        subject: SubjectFields::new("JP", None, "Taro Iryo", format!("70000{number}")).expect("a subject"),
    }
}

/// The certificates of the golden samples are unreadable.
fn with_certificates() -> Vec<OrderCommand> {
    let Enrolment { credential, subject, .. } = enrolment(1);
    let ca = Ca::new(AnchorKind::HpkiSigning, "Trial\u{202e} CA");
    let key = [9; 32];
    let physician = ca.certify(1, &key, &subject, "Medical Doctor", |_| {});
    let nurse = ca.certify(2, &key, &subject, "Nurse", |_| {});
    let bad_role =
        ca.certify(3, &key, &subject, "Dentist", |params| params.custom_extensions = vec![hc_roles(vec![5, 0])]);
    let blank = ca.certify(4, &key, &subject, "Dentist", |params| {
        params.custom_extensions.clear();
        params.distinguished_name = Default::default();
    });
    let mut commands = Vec::new();
    for (certificate, issuers) in [(physician.clone(), 1), (nurse, 9), (bad_role, 0), (blank, 0)] {
        let intermediates = vec![ca.der.clone(); issuers];
        commands.push(OrderCommand::InstallCertificate { credential, certificate, intermediates });
    }
    let approval = BoundCardApproval { certificate: physician.clone(), signature: Blob(Vec::new()) };
    for (kind, bound_card) in [(AuthenticatorKind::MyNumberCard, None), (AuthenticatorKind::HpkiCard, Some(approval))] {
        let binding =
            Binding { cluster: [1; 32].into(), credential, kind, card: [2; 32].into(), nonce: [3; 32].into() };
        commands.push(OrderCommand::BindAuthenticator {
            binding: binding.clone(),
            certificate: physician.clone(),
            intermediates: vec![ca.der.clone()],
            card_signature: Blob(Vec::new()),
            bound_card,
        });
        commands.push(OrderCommand::BindWithNotice {
            binding,
            certificate: physician.clone(),
            intermediates: Vec::new(),
            card_signature: Blob(Vec::new()),
        });
    }
    commands
}

fn cluster_changes(cluster: &ClusterRecord) -> Vec<OrderCommand> {
    let destroying_after = |millis| OrderCommand::UpdatePolicy {
        policy: Policy {
            refresh_after_millis: 86_400_000,
            destroy_after_revocation_millis: Some(millis),
            ..cluster.policy.clone()
        },
    };
    let mut policy = cluster.policy.clone();
    for class in warifu_protocol::CommandClass::ALL {
        let mut rule = policy.approvals_for(class);
        rule.count += 1;
        policy.approvals.insert(class, rule);
    }
    let anchor = AnchorEntry { kind: AnchorKind::HpkiAuthentication, ..cluster.anchors[0].clone() };
    vec![
        destroying_after(0),
        destroying_after(30_001),
        OrderCommand::UpdatePolicy { policy },
        OrderCommand::UpdateAnchors { anchors: vec![anchor] },
        OrderCommand::ReplaceStore { node: node_entry(9), store: [5; 16].into() },
        roster(cluster, 4),
        roster(cluster, 5),
    ]
}

fn roster(cluster: &ClusterRecord, nodes: u8) -> OrderCommand {
    OrderCommand::UpdateRoster {
        nodes: (1..=nodes).map(node_entry).collect(),
        coordinators: cluster.coordinators.clone(),
        officers: cluster.officers.clone(),
    }
}

fn with_too_many_nodes_for_rsa(mut desk: Desk) -> String {
    desk.cluster.nodes = (1..=10).map(node_entry).collect();
    desk.cluster.threshold = Threshold(6);
    let text = shown(&desk, &[order(&desk, roster(&desk.cluster, 11))], &HolderLookup::default());
    assert!(text.contains("THE NODES REFUSE THIS ORDER"), "{text}");
    text
}

/// Shows one page of orders about a holder whom the coordinator knows, and about one whom the page enrols.
async fn with_known_holders(fixture: &Fixture, desk: &Desk) -> String {
    let row = sample_row(1);
    let credential = row.credential;
    let statement = statement(desk.cluster.cluster, credential, TestSigner::ed25519(7).public(), NOW);
    let session = statement.session();
    let named = NamedHolder { holder: name("dr-2"), subject: Some(row.subject.clone()) };
    fixture.know_holder(row);
    let answer = SessionAnswer { session: SessionView { session, statement, closed: false } };
    fixture.coordinator.lie(paths::SESSION, Lie::says(answer));

    let credentials = [credential, enrolment(1).credential];
    let note = |credential| Annotation { credential, note: "suspension ordered: 休職".parse().expect("a note") };
    let naming = |credential| Naming::Holder { credential, kanji: "医療 太郎".parse().ok(), kana: None };
    let commands = [
        OrderCommand::Suspend { credential },
        OrderCommand::CloseSession { session },
        OrderCommand::GenerateRsaKeys { enrolments: vec![enrolment(1)], bits: 3072 },
        OrderCommand::Refresh { credentials: credentials.into() },
        OrderCommand::AnnotateAll { notes: credentials.map(note).into() },
        OrderCommand::RecordNames { names: credentials.map(naming).into(), with_keys: false },
    ];
    let mut orders = commands.map(|command| order(desk, command));
    orders[0].1 = Some(named);
    // The fixture answers for one credential at a time, and the session leads to this one.
    let lookup = HolderLookup::ask(desk, &orders[1..2], &[]).await.expect("no files");
    assert!(lookup.row(credential).is_some());
    shown(desk, &orders, &lookup).replace(&session.to_string(), "SESSION")
}

fn order(desk: &Desk, command: OrderCommand) -> OrderFile {
    let mut body = order_body(desk.cluster.cluster, 1, NOW, command);
    body.object_version = desk.cluster.version_for(&body.command).unwrap_or(body.object_version);
    OrderFile(unapproved(body), None)
}

/// Returns the console's page in each language, and the library's texts where they differ from the page's.
fn shown(desk: &Desk, orders: &[OrderFile], lookup: &HolderLookup) -> String {
    let shown = ShownOrder::of(desk, orders, lookup);
    let mut text = format!("======== {}\n", shown[0].kind.name());
    text += &page_text(&shown, Language::English);
    text += "-------- Japanese\n";
    text += &page_text(&shown, Language::Japanese);
    for (OrderFile(order, _), ShownOrder { review, .. }) in orders.iter().zip(&shown) {
        let spec = order.body.command.spec();
        let plain = order.body.describe();
        assert!(plain.starts_with(&(spec.words)()), "{plain:?}");
        if plain != review.description {
            text += &format!("-------- OrderBody::describe\n{}\n", plain.join("\n"));
        }
        let changes = desk.cluster.describe_change(&order.body.command);
        if changes != review.changes {
            text += &format!("-------- ClusterRecord::describe_change\n{}\n", changes.join("\n"));
        }
        // A trial CA signs with a random key, so these hashes differ from run to run.
        text = text.replace(&review.digest.to_string(), "DIGEST");
        if let OrderCertificates::Holder { certificate, .. }
        | OrderCertificates::Card { bound_card: Some(BoundCardApproval { certificate, .. }), .. } = spec.certificates
        {
            text = text.replace(&hex::encode(sha256(certificate.as_slice())), "HASH");
        }
    }
    text
}

fn page_text(orders: &[ShownOrder], language: Language) -> String {
    let html = view(&sample_page(language, ""), orders, true).into_string();
    let (_, after_totals) = html.split_once("</table>").expect("a table of totals");
    let mut text = String::new();
    let mut is_folded_english = false;
    for (tag, words) in after_totals.split('<').filter_map(|part| part.split_once('>')) {
        if tag.contains("details") {
            is_folded_english = language == Language::Japanese && tag != "/details";
        }
        if tag.contains("banner") {
            text += "[banner] ";
        }
        if !is_folded_english && !words.trim().is_empty() {
            text += words;
            text += "\n";
        }
    }
    text
}
