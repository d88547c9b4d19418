//! The first page.

use warifu_desk::facts::Assessment;
use warifu_desk::work::{Gap, Party, Row, Target, Topic, Unread, Urgency, WorkList};
use warifu_pages::{Language, text};
use warifu_protocol::Sha256;
use warifu_testkit::{NOW, name};

use super::{cluster, id, label, overview_of, page};
use crate::page::Page;
use crate::pages::overview::{Health, alerts_view};
use crate::pages::work::view;
use crate::tests::japanese_text;

/// Every second row is the officer's, and every second one of hers needs only her signature.
pub(super) fn list_of(page: &Page, rows: usize) -> WorkList {
    let row = |number: usize| Row {
        topic: Topic::Applications,
        target: Target::Application(id(number)),
        person: Some((name(&format!("dr-{number}")), label(number))),
        owed: text!("申請の受理", "Accept the application"),
        details: Vec::new(),
        by: if number & 1 == 0 { Party::Officers(vec![page.officer.clone()]) } else { Party::Ca },
        since: Some(NOW),
        due: (number == 0).then(|| NOW.minus(1)),
        is_ready: number & 2 == 0,
        urgency: Urgency::Other,
        caution: None,
    };
    WorkList { rows: (0..rows).map(row).collect(), ..WorkList::default() }
}

#[test]
fn only_her_rows_that_need_no_check_are_ticked() {
    let page = page(Language::English, "");
    let mut list = list_of(&page, 12);
    list.rows[8].caution = Some(text!("鍵を廃棄します。", "It destroys a key."));
    let shown = view(&page, &list).0;
    let counted = ["Your work (6)", "checkbox", " checked", ">Overdue<", "caution bad"];
    assert_eq!(counted.map(|words| shown.matches(words).count()), [1, 3, 2, 1, 1]);
    assert!(shown.contains(&format!("value=\"{}\">", id::<32, Sha256>(8))), "{shown}");
    assert!(!view(&super::page(Language::English, "tick=none"), &list).0.contains(" checked"));
}

/// Returns the numbers of the holders on the page, in their order.
fn listed(query: &str, list: &WorkList) -> Vec<usize> {
    let shown = view(&page(Language::English, query), list).0;
    shown.split(">dr-").skip(1).filter_map(|rest| rest.split_once('<')?.0.parse().ok()).collect()
}

#[test]
fn her_backlog_buries_no_stop_and_is_counted_whole() {
    let page = page(Language::English, "");
    let mut list = list_of(&page, 200);
    list.rows[199].urgency = Urgency::Stop;
    list.unread.push(Unread { topic: Topic::Applications, count: 9_800, by: list.rows[0].by.clone() });
    assert_eq!(listed("", &list)[..3], [199, 0, 2]);
    let shown = view(&page, &list).0;
    assert!(
        ["Open (10000)", "Applications (10000)", "Your work (9900)", "name=\"others\">"]
            .iter()
            .all(|part| shown.contains(part))
    );
}

#[test]
fn rows_are_filtered_and_sorted() {
    let mut list = list_of(&page(Language::English, ""), 6);
    list.rows[4].due = Some(NOW.minus(2));
    for (query, expected) in [
        ("", &[0, 2, 4, 1, 3, 5][..]),
        ("only=own&sort=due", &[4, 0, 2]),
        ("only=unticked", &[2]),
        ("only=overdue", &[0, 4]),
    ] {
        assert_eq!(listed(query, &list), expected, "{query}");
    }
}

#[test]
fn a_list_with_a_gap_never_says_that_there_is_no_work() {
    let shown = |gaps| japanese_text(&view(&page(Language::Japanese, ""), &WorkList { gaps, ..WorkList::default() }).0);
    assert!(shown(Vec::new()).contains("見つかりませんでした"));
    let cause = || text!("応答がありません。", "it does not answer");
    let failures = [Gap::Registrar(cause()), Gap::Inbox(cause()), Gap::Steps(cause()), Gap::Sites(cause())];
    for gap in failures
        .into_iter()
        .chain([Gap::NoRegistrar, Gap::More { topic: Topic::Applications, total: None, next: None }])
    {
        let text = shown(vec![gap.clone()]);
        assert!(
            text.contains(&gap.text().ja) && text.contains("(0+)") && !text.contains("見つかりませんでした"),
            "{text}"
        );
    }
}

#[test]
fn the_first_page_has_the_warnings_of_the_status() {
    let cluster = cluster();
    for is_strict in [Some(true), Some(false), None] {
        let health = Health {
            status: overview_of(&cluster, 1).status,
            roster: Assessment { is_strict, ..Assessment::default() },
        };
        let text = japanese_text(&alerts_view(&page(Language::Japanese, ""), &cluster, &health).0);
        assert_eq!(text.contains("従来型クラスター"), is_strict == Some(false), "{text}");
        assert!(text.contains("ノード 4: 応答なし"), "{text}");
    }
}
