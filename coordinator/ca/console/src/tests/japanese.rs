//! What an officer reads on a Japanese page without unfolding anything.

use warifu_api::paths;
use warifu_coordinator_testkit::Lie;
use warifu_desk::orders::{HolderLookup, OrderFile};
use warifu_desk::roster::{Change, members};
use warifu_pages::Language;
use warifu_protocol::description::{Description, KnownHolder, Sources};
use warifu_protocol::directory::HolderRow;
use warifu_protocol::{
    Command, CredentialId, Enrolment, InboxEntry, InboxState, LogEntry, NamedHolder, OfficerEntry, Order, OrderCommand,
    SubjectFields,
};
use warifu_testkit::{assert_each_variant, golden, name};

use super::fixture::Fixture;
use crate::japanese::Reader;

/// Returns the visible text of a page, and panics if it has three English words in a row.
#[track_caller]
pub(crate) fn japanese_text(page: &str) -> String {
    let without = |text: &str, start: &str, end: &str| {
        let mut parts = text.split(start);
        let first = parts.next().into_iter();
        Vec::from_iter(first.chain(parts.map(|part| part.split_once(end).expect("it ends").1))).join("\n")
    };
    let text = without(&without(page, "<details class=\"aside\">", "</details>"), "<code>", "</code>");
    let text = without(&text, "<", ">");
    let is_word = |word: &&str| word.len() > 1 && word.bytes().skip(1).all(|byte| byte.is_ascii_lowercase());
    for run in text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != ' ') {
        assert!(!Vec::from_iter(run.split(' ')).windows(3).any(|words| words.iter().all(is_word)), "English: {run}");
    }
    text
}

async fn read(fixture: &Fixture, entry: InboxEntry) -> String {
    let path = format!("/inbox/{}?lang=ja", entry.batch);
    fixture.show(&[entry]);
    japanese_text(&fixture.get("/search?lang=ja&q=operator-1").await.body);
    japanese_text(&fixture.get(&path).await.body)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_order_is_read_in_japanese() {
    let order = |entry: LogEntry| if let Command::Order(order) = entry.command { Some(order) } else { None };
    let (fixture, orders) = (Fixture::entered().await, Vec::from_iter(golden().into_iter().filter_map(order)));
    assert_each_variant::<OrderCommand>(&orders, "/body/order");
    for Order { mut body, .. } in orders {
        // An officer's own words are not translated.
        match &mut body.command {
            OrderCommand::Annotate { note, .. } => *note = "休職".parse().expect("a note"),
            OrderCommand::AnnotateAll { notes } => notes.clear(),
            OrderCommand::BindWithNotice { binding, .. } => {
                let void = OrderCommand::AnnotateAll { notes: vec![binding.void_note()] };
                assert!(read(&fixture, fixture.entry(1, void, None)).await.contains("申請の却下により"));
            }
            _ => {}
        }
        let entry = fixture.entry(1, body.command, None);
        let (digest, text) = (entry.digest.to_string(), read(&fixture, entry).await);
        assert!(text.contains("承認の期限") && !text.contains(&digest), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn folding_the_english_hides_no_holder_key_setting_or_warning() {
    let fixture = Fixture::entered().await;
    fixture.coordinator.lie(paths::STATUS, Lie::Unknown);
    let cluster = fixture.app.known_desk().cluster;
    let enrolments = Vec::from_iter((1..=9).map(|number| Enrolment {
        credential: [number; 16].into(),
        holder: name(&format!("dr-{number}")),
        subject: SubjectFields::new("JP", None, "Hanako Iryo", format!("70000{number}")).expect("a subject"),
    }));
    let (old, key) = (cluster.officers[0].clone(), warifu_testkit::TestSigner::ed25519(99).public());
    let roster = |change| members(&cluster, change).expect("a change");
    let mut policy = cluster.policy.clone();
    (policy.clock_skew_millis_max, policy.destroy_after_revocation_millis) = (30_001, Some(0));
    for (command, expected) in [
        (OrderCommand::NewRsaKeys { enrolments, bits: 2048, dealer: old.id.clone() }, ["700009", "鍵を残して"]),
        (roster(Change::PutOfficer(OfficerEntry { key, ..old })), [&key.to_string(), "予備がいません"]),
        (roster(Change::RemoveNode(cluster.nodes[0].id)), ["【削除】ノード 1", "稼働中かどうかは未確認"]),
        (OrderCommand::Revoke { credential: [7; 16].into() }, [&"07".repeat(16), "加入者を確認できません"]),
        (OrderCommand::UpdatePolicy { policy }, ["【追加】時計のずれの許容値：30.001 秒", "永久に廃棄できます"]),
    ] {
        let text = read(&fixture, fixture.entry(1, command, None)).await;
        assert!(expected.iter().all(|part| text.contains(part)), "{expected:?}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_names_another_holder_than_the_cluster_gets_a_warning() {
    let (fixture, row) = (Fixture::entered().await, crate::pages::sample_row(1));
    let order = fixture.entry(1, OrderCommand::Suspend { credential: row.credential }, None).order.expect("an order");
    fixture.know_holder(row);
    let desk = fixture.app.known_desk();
    for (holder, warnings) in [("dr-1", 0), ("dr-2", 1)] {
        let orders = [OrderFile(order.clone(), Some(NamedHolder { holder: name(holder), subject: None }))];
        let lookup = HolderLookup::ask(&desk, &orders, &[]).await.expect("no files");
        assert_eq!(Reader::new(&desk.cluster, &lookup, &orders).read(&orders[0]).warnings.len(), warnings);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_are_explained_in_japanese() {
    let fixture = Fixture::entered().await;
    let entry = fixture.entry(1, OrderCommand::Resume { credential: [1; 16].into() }, None);
    let mut unsigned = InboxEntry { posted_by: None, ..entry.clone() };
    unsigned.order.iter_mut().for_each(|order| order.approvals.clear());
    let state = InboxState::Blocked { reason: "the card is revoked".to_owned() };
    for (entry, expected) in [
        (unsigned, "担当者の署名がありません"),
        (InboxEntry { state, ..entry.clone() }, "不要なら却下"),
        (InboxEntry { order: None, ..entry.clone() }, "セキュリティ責任者に報告"),
        (entry.clone(), "パスフレーズ"),
    ] {
        let text = read(&fixture, entry).await;
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let review = fixture.get(&format!("/inbox/{}", entry.batch)).await.review();
    fixture.post(&review, &[("attempt", "0"), ("passphrase", "wrong")]).await;
    assert!(japanese_text(&fixture.get(&format!("{review}?lang=ja")).await.body).contains("パスフレーズが違います"));
}

#[tokio::test(flavor = "multi_thread")]
async fn form_error_names_field_not_file() {
    let fixture = Fixture::entered().await;
    let fields = [("holder", "dr-1"), ("common_name", "山田"), ("serial_number", "1"), ("suite", "rsa-2048")];
    fixture.follow(fixture.post("/enrol", &fields).await).await;
    let text = japanese_text(&fixture.get(&format!("{}?lang=ja", fixture.app.jobs.all()[0].path())).await.body);
    assert!(text.contains("入力内容に誤り") && text.contains("ローマ字氏名"), "{text}");
    assert!(!text.contains("ファイル") && !text.contains("csv"), "{text}");
    let text = japanese_text(&fixture.post("/officers?lang=ja", &[("old", "operator-1"), ("id", "山田")]).await.body);
    assert!(text.contains("ID「山田」") && text.contains("半角の英小文字"), "{text}");
}

#[test]
fn a_holder_for_whom_the_sites_have_signed_is_shown_by_name() {
    struct Signed(HolderRow);
    impl Sources for Signed {
        fn holder(&self, _: CredentialId) -> Option<KnownHolder<'_>> {
            Some(KnownHolder::Signed(&self.0))
        }
    }
    let row = crate::pages::sample_row(1);
    let refresh = OrderCommand::Refresh { credentials: vec![row.credential] };
    let lines = Description::of(&refresh, &Signed(row)).lines(Language::Japanese);
    assert_eq!(lines[1..], ["・dr-1（Hanako <Takahashi>）"]);
}
