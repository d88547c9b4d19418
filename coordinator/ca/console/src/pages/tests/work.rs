//! The first page.

use warifu_desk::facts::Assessment;
use warifu_desk::work::{Gap, Party, Row, Target, Topic, WorkList};
use warifu_pages::{Language, text};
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
    };
    WorkList { rows: (0..rows).map(row).collect(), gaps: Vec::new() }
}

#[test]
fn only_her_rows_that_need_no_check_are_ticked() {
    let page = page(Language::English, "");
    let shown = view(&page, &list_of(&page, 8)).0;
    assert_eq!(["Your work (4)", "checkbox", "Overdue"].map(|words| shown.matches(words).count()), [1, 2, 1]);
}

#[test]
fn a_list_with_a_gap_never_says_that_there_is_no_work() {
    let shown = |gaps| japanese_text(&view(&page(Language::Japanese, ""), &WorkList { rows: Vec::new(), gaps }).0);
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
