//! Every view, empty and with 1,000 rows, in both languages, with names that try to be more than text.
//!
//! If `WARIFU_CONSOLE_PAGES` names a directory, the pages are written there for `.ci/trials/browser` to photograph.

mod person_page;

mod work;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use axum::body::to_bytes;
use maud::{Markup, html};
use pulldown_cmark::{Event, Parser, Tag};
use warifu_api::{
    ActiveCrl, AuthenticatorView, CredentialEvent, CredentialView, NodeReport, StatusAnswer, SuiteReport,
};
use warifu_application::{
    Application, ApplicationSigner, ApplicationStatus, Dossier, DossierPage, Doubt, Findings, Identity, Licence,
    LicenceAnswer, LicenceSource, LicenceVerdict, SignerKind, Stage, Task,
};
use warifu_desk::audit::{Coverage, EventRow, HeardLog, SearchResult, Source};
use warifu_desk::batch::{Line, Status};
use warifu_desk::directory::{FacilityRow, HolderPage, HolderRow, PendingRow, Person, SessionRow, TerminalRow};
use warifu_desk::facts::Assessment;
use warifu_desk::generation::{OriginNote, QueueNote};
use warifu_desk::inbox::Item;
use warifu_desk::person::{CredentialDetails, PersonRecord, Related};
use warifu_desk::renewal::{CountNote, KeyNote, KeySummary};
use warifu_pages::{Language, Text, notes, text};
use warifu_protocol::audit_query::Labels;
use warifu_protocol::backup::BackupFault;
use warifu_protocol::health::RefreshProgress;
use warifu_protocol::limits::HOUR_MILLIS;
use warifu_protocol::recovery_status::{LackingSite, Recoverable, RecoveryStatus};
use warifu_protocol::renewal::{GeneratedKey, NextKey};
use warifu_protocol::wire::{CredentialState, NodeStatus};
use warifu_protocol::{
    ApprovalRule, AuthenticatorKind, Binding, Blob, Checkpoint, ClusterRecord, CommandClass, CredentialChange, Epoch,
    InboxState, LogId, NodeId, ObjectVersion, OfficerRole, OrderCommand, Origin, SubjectFields, UnixMillis,
};
use warifu_testkit::{NOW, Officers, name, order_body, unapproved};

use super::done::RecentOrders;
use super::holder::Holder;
use super::overview::Overview;
use super::problems::{CrlAge, problems};
use super::{application, audit, batch_lines, done, holder, holders, inbox, lists, overview, runbooks};
use crate::fields::Fields;
use crate::page::{Page, Tab};
use crate::tests::japanese_text;

/// Markup, a formula, a terminal's escape code and a change of direction.
const HOSTILE: &str = "<img src=x>\"=1+1\u{1b}[2K\u{202e}";

fn label(number: usize) -> String {
    if number == 2 {
        HOSTILE.to_owned()
    } else {
        format!("{} {number}", ["髙橋 花子", "医療 太郎", "佐々木 さくら"][number % 3])
    }
}

fn id<const N: usize, T: From<[u8; N]>>(number: usize) -> T {
    let hash = warifu_protocol::canonical::sha256(&number.to_be_bytes());
    T::from(std::array::from_fn(|place| hash[place]))
}

pub(crate) fn row(number: usize) -> HolderRow {
    use CredentialState::{Active, Certified, Revoked, Suspended};

    HolderRow {
        credential: id(number),
        holder: name(&format!("dr-{number}")),
        subject: SubjectFields::new("JP", None, "Hanako <Takahashi>", (100_000 + number).to_string())
            .expect("a subject"),
        kanji: Some(label(number)),
        kana: Some(label(number)),
        state: [Certified, Suspended, Active, Active, Revoked][number % 5],
        suspended_by_order: false,
        version: ObjectVersion(1),
        suite: Some("rsa-2048".to_owned()),
        key: None,
        certificate: Some(id(number)),
        certificate_ends: Some(NOW.plus(number as u64 * 300 * HOUR_MILLIS)),
        cards: vec![id(0)],
        suspended_cards: Vec::new(),
        pending_cards: Vec::new(),
    }
}

fn person(number: usize) -> Person {
    let HolderRow { credential, holder, kanji, .. } = row(number);
    Person { credential, holder, common_name: "Hanako Takahashi".to_owned(), kanji }
}

/// A cluster in which everything is wrong if there are `rows`.
fn overview_of(cluster: &ClusterRecord, rows: usize) -> Overview {
    let is_troubled = rows > 0;
    let texts = |text: &str| (0..rows.min(6)).map(|number| format!("{text} {}", label(number))).collect::<Vec<_>>();
    let report = |node: NodeId| {
        let has = |trouble: u8| is_troubled && NodeId::new(trouble) == Some(node);
        let status = NodeStatus { cluster: cluster.cluster, ..warifu_testkit::node_status(node) };
        NodeReport {
            node,
            status: (!has(4)).then_some(status),
            unreachable: has(4).then(|| "connection timed out".to_owned()),
            usable: !has(4),
            excluded: false,
            commitments: 0,
            latency_micros: Some(1_800),
            clock_wrong: Some(has(5)),
            lag_millis: None,
            missed_stops: None,
        }
    };
    let (keys, reserve) = (Some(rows as u64), if is_troubled { 0 } else { 2 });
    let status = StatusAnswer {
        cluster: cluster.cluster,
        coordinator: name("coordinator-1"),
        version: "0.3.0".to_owned(),
        threshold: 3,
        signers_ready: 3 + reserve,
        reasons: Vec::new(),
        login_reasons: Vec::new(),
        refused_to_some: texts("there is no CRL of"),
        rsa_keys: None,
        tree_signatures: true,
        suites: vec![SuiteReport { suite: "rsa".to_owned(), keys, keys_unable: 0, reserve, reasons: Vec::new() }],
        warnings: Vec::new(),
        refresh: Some(RefreshProgress {
            due: rows as u64 / 3,
            rsa_due: rows as u64 / 3,
            waits_for: NodeId::new(4).filter(|_| is_troubled).into_iter().collect(),
        }),
        nodes: cluster.node_ids().into_iter().map(report).collect(),
    };
    let crl = |number: usize| {
        let this_update = UnixMillis(NOW.0 - 73 * HOUR_MILLIS + number.min(14) as u64 * 5 * HOUR_MILLIS);
        let hash = warifu_protocol::canonical::sha256(&number.to_be_bytes());
        ActiveCrl {
            issuer_key: warifu_protocol::SpkiHash::new(hash),
            points: Vec::new(),
            hash: warifu_protocol::Sha256::new(hash),
            issuer: format!("CN={}", label(number)),
            number: "1".to_owned(),
            this_update,
            next_update: NOW.plus(99 * HOUR_MILLIS),
            needed: false,
            revoked: 0,
        }
    };
    let crls = Ok(CrlAge::of(cluster, &(0..rows).map(crl).collect::<Vec<_>>(), NOW));
    Overview {
        cluster: cluster.clone(),
        status,
        crls,
        keys: vec![CountNote::Past2030 { count: rows }, CountNote::Revocations { count: rows }],
        generation: vec![
            QueueNote::Counts { generated: rows, queued: rows },
            QueueNote::Away { nodes: "4".to_owned() },
        ],
        signatures: html! {},
    }
}

fn holder_of(rows: usize) -> Holder {
    let row = row(if rows == 0 { 0 } else { 2 });
    let card = |number| AuthenticatorView {
        card: id(number),
        kind: AuthenticatorKind::MyNumberCard.into(),
        suspended: number == 1,
    };
    let credential = CredentialView {
        credential: row.credential,
        holder: row.holder.clone(),
        subject: row.subject.clone(),
        state: row.state.into(),
        version: row.version,
        epoch: Epoch(1),
        ceremony: id(0),
        public_key_package: None,
        certificate: None,
        authenticators: (0..rows.min(2)).map(card).collect(),
        pending: Vec::new(),
        holders: (1..=5).filter_map(NodeId::new).collect(),
        origin: Origin::Generated.into(),
        destroy_at: None,
    };
    let event = |number: usize| {
        let note =
            CredentialChange::Annotated { note: "<img src=x> 産休のため五月まで".parse().expect("a note") };
        let change = if number == 0 { CredentialChange::Enrolled } else { note };
        CredentialEvent {
            index: 1,
            at: NOW.plus(number as u64 * HOUR_MILLIS),
            change: change.into(),
            order: None,
            officers: vec![name("operator-1")],
        }
    };
    Holder {
        details: CredentialDetails {
            credential,
            origin: Some(OriginNote::Proved { nodes: "1, 2, 3".to_owned() }),
            keys: KeySummary { is_known: true, ..KeySummary::default() },
            person: PersonRecord::of(vec![person_page::history(row.clone())], NOW),
        },
        row,
        contact: None,
        related: Related {
            open_orders: (0..rows.min(2)).map(item).collect(),
            similar: (1..rows.min(3)).map(self::row).collect(),
            history: (0..rows.max(1)).map(event).collect(),
            gaps: Vec::new(),
        },
        sessions: Vec::new(),
        trail: html! {},
        status: None,
    }
}

fn item(number: usize) -> Item {
    Item {
        digest: id(number),
        id: id(number),
        batch: id(number),
        kind: "credential-resumed".to_owned(),
        credential: Some(id(number)),
        title: String::new(),
        posted_by: Some(name("operator-2")),
        posted_at: NOW.minus(number as u64 * 60_000),
        not_after: NOW.plus(72 * HOUR_MILLIS),
        approved_by: vec![name("operator-2")],
        consented_by: Vec::new(),
        missing: vec![ApprovalRule { role: OfficerRole::Operator, count: 1 }],
        consents_missing: 0,
        objections: Vec::new(),
        other_roles: Vec::new(),
        obstacle: None,
        caveat: None,
        is_redraft: false,
        state: InboxState::Waiting,
        order: None,
    }
}

fn line(number: usize) -> Line {
    let status = if [2, 900].contains(&number) { Status::Invalid } else { Status::Planned };
    let detail =
        if status == Status::Invalid { format!("no holder is called {}", label(number)) } else { String::new() };
    let (id, action) = (format!("dr-{number}"), text!("永久停止", "revoke"));
    Line {
        source: String::new(),
        line: Some(number + 2),
        id,
        name: label(number),
        credential: None,
        action,
        status,
        detail: Text::new(detail.replace("no holder is called", "未登録："), detail),
        orders: Vec::new(),
    }
}

fn events(rows: usize) -> SearchResult {
    let logs = || (1..=5).filter_map(NodeId::new).map(|node| LogId { node, store: 0 });
    let event = |number: usize| EventRow {
        at: NOW.plus(number as u64 * 60_000),
        kind: if number == 1 { "signature-refused" } else { "signature" }.to_owned(),
        labels: Labels {
            credential: Some(id(number)),
            holder: Some(name(&format!("dr-{number}"))),
            name: Some(label(number)),
            facility: Some(name("1310000001")),
            ..Labels::default()
        },
        document_id: None,
        digest: None,
        refusal: (number == 1).then(|| "session-closed".to_owned()),
        detail: "prescription".to_owned(),
        change: None,
        sources: logs().take(3).map(|log| Source { log, position: 0 }).collect(),
    };
    let heard = logs().map(|log| HeardLog { log, checkpoint: Checkpoint { size: 0, root: id(0) }, gaps: Vec::new() });
    let coverage =
        Coverage { heard: heard.collect(), unheard: Vec::new(), roster_outdated: false, sees_every_signature: true };
    let cut_at = (rows > 0).then(|| NOW.plus(17 * HOUR_MILLIS));
    SearchResult { rows: (0..rows).map(event).collect(), coverage, cut_at, unknown: Vec::new() }
}

/// An application that waits for a decision.
fn dossier(number: usize) -> Dossier {
    let (cluster, credential, nonce) = (id(0), id(number), id(0));
    let application = Application {
        format: String::new(),
        kana: None,
        name: "髙橋 花子".parse().expect("a name"),
        latin_name: label(number),
        licence: Licence::Physician,
        registration_number: (100_000 + number).to_string().parse().expect("a number"),
        registration_date: "2010-04-20".parse().expect("a date"),
        birth_date: None,
        cluster,
        nonce,
        created_at: NOW,
        card_certificate: Blob(Vec::new()),
        intermediates: Vec::new(),
        binding: Binding { cluster, credential, kind: AuthenticatorKind::MyNumberCard, card: id(number), nonce },
        card_signature: Blob(Vec::new()),
        bound_card: None,
        handover: None,
    };
    Dossier {
        status: ApplicationStatus {
            outlook: None,
            id: id(number),
            stage: Stage::Review,
            received_at: NOW,
            credential,
            refusal: None,
            hindrance: None,
        },
        portal: name("portal"),
        application,
        signer: ApplicationSigner {
            kind: SignerKind::Jpki,
            identity: Identity { name: Some(label(number)), ..Identity::default() },
            certificate: id(number),
            issuer: "CN=JPKI".to_owned(),
            crl: id(0),
            crl_number: "1".to_owned(),
            ocsp: None,
        },
        licence: LicenceAnswer {
            source: LicenceSource::Register,
            verdict: LicenceVerdict::Match,
            name: Some(label(number)),
            registration_date: None,
            evidence: label(number),
            has_namesake: false,
        },
        doubts: if number == 2 { vec![Doubt::NameDiffers] } else { Vec::new() },
        holder: name(&format!("dr-{number}")),
        task: Task::New,
        decisions: Vec::new(),
        issued: None,
        problem: None,
        findings: Findings { existing: Some(row(number)), ..Findings::default() },
    }
}

fn views(page: &Page, cluster: &ClusterRecord, rows: usize) -> Vec<(&'static str, Tab, Markup)> {
    fn all<T>(rows: usize, make: impl Fn(usize) -> T) -> Vec<T> {
        (0..rows).map(make).collect()
    }

    let facility = |number: usize| name(&(1_310_000_000 + number).to_string());
    let found = HolderPage { holders: all(rows.min(50), row), total: rows as u64, next: Some(Blob(vec![1])) };
    let names: BTreeMap<_, _> = found.holders.iter().map(|row| (row.credential, row.clone())).collect();
    let sessions = all(rows, |number| SessionRow {
        session: id(number),
        person: person(number),
        facility: facility(number),
        facility_name: Some("さくら内科クリニック".to_owned()),
        terminal: id(number),
        terminal_name: None,
        not_before: NOW,
        not_after: NOW.plus(10 * HOUR_MILLIS),
    });
    let facilities = all(rows, |number| FacilityRow {
        facility: facility(number),
        name: Some(label(number)),
        version: ObjectVersion(1),
        ended_at: (number == 1).then_some(NOW),
    });
    let terminals = all(rows, |number| TerminalRow {
        terminal: id(number),
        name: Some(label(number)),
        facility: facility(number),
        facility_name: None,
        key: page.officer.key,
        retired: number == 1,
        facility_ended: false,
    });
    let pending = all(rows, |number| PendingRow {
        person: person(number),
        card: id(number),
        kind: AuthenticatorKind::MyNumberCard,
        effective_at: NOW,
        order: id(number),
    });
    vec![
        ("work", Tab::Work, super::work::view(page, &work::list_of(page, rows))),
        ("overview", Tab::Overview, overview::view(page, &overview_of(cluster, rows))),
        ("holders", Tab::Holders, holders::view(page, &Ok(found))),
        ("holder", Tab::Holders, holder::view(page, &holder_of(rows))),
        (
            "orders",
            Tab::Work,
            RecentOrders { batches: inbox::batches(all(rows, item)), earlier: None }.view(page, &names),
        ),
        ("batch", Tab::Batches, batch_lines::view(page, &all(rows, line))),
        ("sessions", Tab::Lists, lists::view(page, "sessions", &sessions, None)),
        ("facilities", Tab::Lists, lists::view(page, "facilities", &facilities, None)),
        ("terminals", Tab::Lists, lists::view(page, "terminals", &terminals, None)),
        ("pending", Tab::Lists, lists::view(page, "pending", &pending, None)),
        (
            "applications",
            Tab::Work,
            done::applications_view(page, &DossierPage { applications: all(rows, dossier), ..DossierPage::default() }),
        ),
        ("application", Tab::Work, application::view(page, &dossier(rows.min(2)))),
        ("audit", Tab::Audit, audit::view(page, &Ok(Some(events(rows))), cluster.threshold)),
    ]
}

fn cluster() -> ClusterRecord {
    ClusterRecord::founded(&Officers::default().found(|_| {}))
}

pub(crate) fn page(language: Language, query: &str) -> Page {
    let (officer, query) = (cluster().officers[0].clone(), Fields::parse(query.as_bytes()));
    Page {
        language,
        officer,
        cluster: Arc::new(cluster()),
        form_token: String::new(),
        root: String::new(),
        path: "/".to_owned(),
        query,
        waiting: 0,
        now: NOW,
    }
}

/// Returns a Japanese page of an officer who approves this class.
fn page_for(class: CommandClass) -> Page {
    let page = page(Language::Japanese, "");
    let officer =
        page.cluster.officers.iter().find(|one| page.cluster.role_approves(one.role, class)).expect("an officer");
    Page { officer: officer.clone(), ..page }
}

#[tokio::test]
async fn names_stay_text_on_long_pages() {
    let (cluster, directory) = (cluster(), std::env::var_os("WARIFU_CONSOLE_PAGES").map(PathBuf::from));
    for (language, rows) in [Language::Japanese, Language::English].into_iter().flat_map(|it| [(it, 0), (it, 1_000)]) {
        let page = Page { waiting: rows as u64, ..page(language, "") };
        for (view, tab, content) in views(&page, &cluster, rows) {
            let body = to_bytes(page.show(tab, view, &content).into_body(), usize::MAX).await.expect("a body");
            let text = String::from_utf8_lossy(&body);
            assert!(!text.contains("<img") && !text.contains(['\u{1b}', '\u{202e}']), "{view}: {text}");
            assert_eq!(text.contains("&lt;img src=x&gt;&quot;=1+1\\u{1b}[2K\\u{202e}"), rows > 0, "{view}: {text}");
            assert!(text.matches("<tr>").count() <= 70, "{view}");
            if language == Language::Japanese {
                japanese_text(&text);
            }
            if let Some(directory) = &directory {
                std::fs::write(directory.join(format!("{view}-{rows}.{}.html", language.code())), &body)
                    .expect("writes");
            }
        }
    }
}

#[test]
fn pagination_lists_invalid_lines_first() {
    let lines: Vec<Line> = (0..1_000).map(line).collect();
    let shown = |query: &str| batch_lines::view(&page(Language::English, query), &lines).into_string();
    assert!(shown("").find("dr-900") < shown("").find("dr-0<") && shown("").contains("dr-900"));
    for query in ["page=20", "page=21", "page=18446744073709551615"] {
        assert!(shown(query).contains("951–1000 of 1000") && shown(query).contains("dr-999"), "{query}");
    }
    assert!(shown("page=0").contains("1–50 of") && shown("page=x").contains("1–50 of"));
}

#[test]
fn overview_flags_legacy_cluster_or_refused_roster() {
    let of_kind = |is_strict| Assessment { is_strict, ..Assessment::default() };
    for (roster, words) in [
        (of_kind(Some(true)), "厳格クラスター<"),
        (of_kind(Some(false)), "従来型クラスター"),
        (of_kind(None), "検証できていません"),
        (Assessment { refusal: Some("forged".to_owned()), ..of_kind(None) }, "構成情報を信頼できません"),
    ] {
        let shown = overview::roster_view(&page(Language::Japanese, ""), &roster).into_string();
        assert!(shown.contains(words), "{shown}");
        japanese_text(&shown);
    }
}

#[test]
fn overview_is_green_only_for_a_fresh_point_apart_from_the_data_disks() {
    for (state, at, tone, japanese, english) in [
        (Recoverable::Yes, Some(NOW), "good", "復旧できます", "can be recovered"),
        (Recoverable::Yes, Some(NOW.minus(3 * 86_400_000)), "warning", "2 日以上前", "TWO DAYS OLD"),
        (Recoverable::OnDataDisk, Some(NOW), "warning", "データ用ディスク上", "on the data disk"),
        (Recoverable::Trial, Some(NOW), "warning", "試用向け", "FOR TRIALS"),
        (Recoverable::SameMachines, Some(NOW), "warning", "TPM が必要", "LOST MACHINES"),
        (Recoverable::No, None, "bad", "拠点 3：ジャーナル", "Site 3: the journal"),
        (Recoverable::Unknown, None, "warning", "確認できていません", "UNKNOWN"),
    ] {
        let lacking = vec![LackingSite { node: warifu_testkit::node(3), reason: BackupFault::JournalFailing }];
        let light = RecoveryStatus { state, recoverable_from: at, lacking, ..RecoveryStatus::default() };
        let [ja, en] = [Language::Japanese, Language::English]
            .map(|language| overview::recovery_view(&page(language, ""), &light).into_string());
        assert!(japanese_text(&ja).contains(japanese), "{ja}");
        assert!(en.contains(english) && en.contains(tone), "{en}");
    }
}

#[test]
fn each_problem_has_a_runbook_that_is_built_in() {
    let runbooks_of = |rows| {
        let Overview { cluster, status, crls, .. } = overview_of(&cluster(), rows);
        problems(&cluster, &status, &crls.expect("CRLs"), NOW).iter().map(|problem| problem.runbook).collect::<Vec<_>>()
    };
    assert_eq!(runbooks_of(0), ["officer-key", "new-coordinator"]);
    let expected = [
        "README",
        "crl-stale",
        "crl-stale",
        "keys-cannot-sign",
        "node-unconfirmed",
        "clock-behind",
        "rsa-refresh-stalled",
        "officer-key",
        "new-coordinator",
    ];
    assert_eq!(runbooks_of(1_000), expected);
    assert!(expected.into_iter().all(|name| runbooks::text(name).is_some()));
}

#[test]
fn runbooks_are_built_in_with_working_links() {
    let built_in = |file: &str| file.strip_suffix(".md").and_then(runbooks::text);
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/runbooks");
    let mut links = 0;
    for entry in std::fs::read_dir(directory).expect("the runbooks") {
        let file = entry.expect("an entry").file_name().into_string().expect("a name in UTF-8");
        let runbook = built_in(&file).unwrap_or_else(|| panic!("{file} is not built in"));
        for event in Parser::new(runbook) {
            let Event::Start(Tag::Link { dest_url, .. }) = event else { continue };
            let target = dest_url.split('#').next().unwrap_or_default();
            if !target.is_empty() && !target.contains('/') {
                assert!(built_in(target).is_some(), "{file} links to {target}, which is not built in");
                links += 1;
            }
        }
    }
    assert!(links > 0, "no runbook links to another");
}

#[test]
fn notes_are_translated_except_officers_words() {
    for note in dossier(1).possible_notes().into_iter().chain([warifu_application::OfficerVerdict::another_person()]) {
        assert!(japanese_text(&notes::shown(Language::Japanese, note.as_str())).contains("申請"), "{note}");
        assert_eq!(notes::shown(Language::English, note.as_str()), note.as_str());
    }
    assert_eq!(notes::shown(Language::Japanese, "revocation ordered: 退職"), "永久停止の理由：退職");
    let forged = "an application was refused, and its binding 0123456789ab by mistake is void";
    assert_eq!(notes::shown(Language::Japanese, forged), forged);
}

#[test]
fn a_stop_that_waits_for_approval_says_that_signing_goes_on() {
    let credential = id(1);
    for (command, is_stop) in
        [(OrderCommand::Suspend { credential }, true), (OrderCommand::Resume { credential }, false)]
    {
        let order = Some(unapproved(order_body(id(0), 1, NOW, command)).into());
        assert_eq!(crate::orders::outcome(&[Item { order, ..item(1) }]).text.en.contains("NOT STOPPED"), is_stop);
    }
    let destruction = Item { kind: "credential-destroyed".to_owned(), ..item(1) };
    assert!(crate::orders::outcome(&[destruction]).text.en.contains("NOT DESTROYED"), "its key may be revoked already");
}

#[test]
fn a_holders_page_offers_the_next_step_of_a_change_of_key() {
    let queued = NextKey { handle: id(1), bits: 3072, order: id(1), since: NOW, generated: None };
    let generated = NextKey { generated: Some(GeneratedKey { key: id(1), index: 1 }), ..queued };
    for (next, expected) in
        [(None, [true, false, false]), (Some(queued), [false, true, false]), (Some(generated), [false, true, true])]
    {
        let mut shown = holder_of(0);
        shown.details.keys.next = next;
        shown.details.keys.notes = vec![KeyNote::OwesRevocation, KeyNote::Past2030];
        let pages = [CommandClass::NextKey, CommandClass::Destroy, CommandClass::InstallCertificate].map(page_for);
        let text = pages.map(|page| holder::view(&page, &shown).0).concat();
        assert_eq!(["/next-key?", "/cancel-next-key?", "/next-csr?"].map(|action| text.contains(action)), expected);
        assert!(japanese_text(&text).contains("superseded"), "{text}");
    }
}

#[test]
fn an_empty_or_unknown_condition_selects_nobody() {
    let selection =
        |form: &str| super::keys::selection(&Fields::parse(form.as_bytes())).ok().map(|found| found.is_some());
    let forms = ["suite=&origin=&ends=", "origin=imported", "suite=rsa&origin=stolen"];
    assert_eq!(forms.map(selection), [Some(false), Some(true), None]);
}

#[test]
fn a_reason_not_to_sign_looks_unlike_a_remark() {
    let class = |note| crate::words::key_notes(Language::English, &[note]).0.contains("banner bad");
    assert_eq!(
        [KeyNote::SameKeyWhileSuspended, KeyNote::StaysSuspended, KeyNote::Past2030].map(class),
        [true, false, false]
    );
}
