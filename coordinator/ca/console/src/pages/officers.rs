//! The CA's officers, and changes to them. A new officer's public key is typed or pasted, so no file is carried.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};
use warifu_core::officer_reserve;
use warifu_desk::Request;
use warifu_desk::roster::{self, Change};
use warifu_pages::{Localize as _, text};
use warifu_protocol::{ClusterRecord, CommandClass, OfficerEntry, OfficerRole};

use super::holder_actions::row_button;
use super::runbooks;
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::offers::ApprovalOffer;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, badge, banner, lines, plain, select, table};
use crate::words;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/officers", get(list).post(change))
}

async fn list(State(app): State<Arc<App>>, page: Page) -> Reply {
    Ok(page.show(Tab::Officers, page.t("担当者", "Officers"), &view(&page, &app.desk().await?.cluster)))
}

async fn change(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    let inbox = app.inbox().await?;
    let desk = inbox.desk();
    let entry = |role: Option<OfficerRole>| {
        let role = role.ok_or_else(Failure::gone)?;
        Ok::<_, Failure>(OfficerEntry { id: form.required("id")?, role, key: form.required("key")? })
    };
    let (title, change) = match (form.optional("remove")?, form.optional("old")?) {
        (Some(id), _) => (text!("担当者の削除", "Remove an officer"), Change::RemoveOfficer(id)),
        (None, Some(old)) => {
            let new = entry(desk.cluster.officer(&old).map(|officer| officer.role))?;
            (text!("担当者の交代", "Replace an officer"), Change::ReplaceOfficer { old, new })
        }
        (None, None) => {
            let new = entry(ROLES.into_iter().find(|role| role.to_string() == form.text("role")))?;
            if desk.cluster.officer(&new.id).is_some() {
                return Err(Failure::input(text!(
                    "この ID の担当者はすでにいます。鍵を替えるには「担当者を交代する」を使ってください。",
                    "An officer has this identifier already. To change her key, use “Replace an officer”.",
                )));
            }
            (text!("担当者の追加", "Add an officer"), Change::PutOfficer(new))
        }
    };
    let command = roster::members(&desk.cluster, change)?;
    // It refuses what every node would, before anybody approves it.
    roster::preview(desk, &command).await?;
    let version = desk.cluster.version_for(&command);
    Ok(app.offer(
        ApprovalOffer::new(Tab::Officers, title).requests(desk, vec![Request::Order { command, version }]).await?,
    ))
}

pub(super) fn view(page: &Page, cluster: &ClusterRecord) -> Markup {
    let rows = cluster.officers.iter().map(|officer| {
        vec![
            html! { strong { (plain(&cluster.names.officer_label(&officer.id))) } @if *officer == page.officer { " " (badge(Tone::Info, page.t("あなた", "You"))) } },
            html! { span.whole { (words::role(page.language, officer.role)) } },
            html! { code { (officer.key) } },
            row_button(page, CommandClass::Roster, "/officers", ("remove", officer.id.as_str()), page.t("削除する", "Remove")),
        ]
    });
    let officers = cluster.officers.iter().map(|officer| (officer.id.to_string(), officer.id.as_str()));
    let roles = ROLES.map(|role| (role.to_string(), words::role(page.language, role)));
    let form = |title: &str, choice: Markup| {
        html! {
            form.card method="post" action="/officers" autocomplete="off" {
                h2 { (title) }
                (page.token())
                (choice)
                label.field { (page.t("新しい担当者の ID", "New officer's identifier")) input name="id" required; }
                label.field { (page.t("公開鍵", "Public key")) input name="key" required placeholder="ed25519:…" spellcheck="false"; }
                button { (page.t("内容を確認", "Review")) }
            }
        }
    };
    let reserve = officer_reserve::shortages(&cluster.policy, &cluster.officers);
    let reserve = Vec::from_iter(reserve.into_iter().map(|one| words::shortage(one).localize(page.language)));
    html! {
        @if !cluster.officers.contains(&page.officer) {
            (banner(Tone::Bad, &html! { (page.t("あなたの鍵は現在の構成情報にないため、承認できません。", "The current roster does not list your key, so you cannot approve anything.")) }))
        }
        (table(&page.t(["ID", "役割", "公開鍵", "操作"], ["Identifier", "Role", "Public key", "Action"]), rows))
        @if !reserve.is_empty() { (banner(Tone::Info, &html! { (lines(&reserve)) (runbooks::link(page, "officer-key")) })) }
        @if page.can(CommandClass::Roster) {
            p {
                (page.t("新しい担当者は自分の端末で鍵を作り、表示された公開鍵を伝えます: ", "A new officer creates her key on her own machine, and tells you the public key that it prints: "))
                code { "warifu officer new-key" }
            }
            div.columns {
                (form(page.t("担当者を交代する", "Replace an officer"), select(page.t("退任する担当者（役割を引き継ぎます）", "Officer who leaves (the role is kept)"), "old", &page.query, officers)))
                (form(page.t("担当者を追加する", "Add an officer"), select(page.t("役割", "Role"), "role", &page.query, roles)))
            }
        }
    }
}

const ROLES: [OfficerRole; 5] = [
    OfficerRole::Operator,
    OfficerRole::SecurityOfficer,
    OfficerRole::Auditor,
    OfficerRole::Assessor,
    OfficerRole::Administrator,
];
