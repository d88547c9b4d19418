//! One person's page. The address of any of her credentials leads to it.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use maud::{Markup, html};
use warifu_api::{CredentialEvent, Open, StatusAnswer};
use warifu_desk::directory::{CredentialRef, HolderRow};
use warifu_desk::person::{Ability, CredentialDetails, PersonRecord, Related};
use warifu_desk::renewal::KeyNote;
use warifu_pages::{Explain as _, Localize as _, notes};
use warifu_pki::Certificate;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AuthenticatorKind, CredentialChange, OpenSession, Origin};

use super::{audit, holder_actions, holder_record, inbox, overview};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::page::{Page, Tab};
use crate::widgets::{Paging, Tone, badge, banner, day, empty, facts, joined, plain, remarks, short, table, time};
use crate::words;

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/holders/{holder}", get(holder))
}

/// What a holder's page shows.
pub(super) struct Holder {
    pub(super) row: HolderRow,
    pub(super) details: CredentialDetails,
    pub(super) related: Related,
    pub(super) sessions: Vec<OpenSession>,
    pub(super) trail: Markup,
    pub(super) status: Option<StatusAnswer>,
    /// Her contact or the link to it, if there is a registrar.
    pub(super) contact: Option<Markup>,
}

async fn holder(State(app): State<Arc<App>>, page: Page, Path(holder): Path<String>) -> Reply {
    let reference: CredentialRef = holder.parse().map_err(|_| Failure::not_found())?;
    let named = reference.row(&app.client).await?;
    let (read, trail, health) = tokio::join!(
        CredentialDetails::of_holder(&app.sites, named.clone()),
        audit::trail_of(&app, &page, &named.holder),
        overview::health_in_time(&app),
    );
    let (details, row) = read?;
    let histories = details.person.iter().flat_map(|person| &person.credentials);
    let earlier = histories.map(|history| history.keys.holder.credential).filter(|one| *one != row.credential);
    let (credentials, desk) = (Vec::from_iter(earlier.chain([row.credential])), app.known_desk());
    let (related, sessions) =
        tokio::join!(Related::ask(&desk, &app.client, &row, &credentials), app.client.open_sessions(row.credential));
    let (contact, status) = (contact(&app, &page, &row).await, health.ok().map(|health| health.status));
    let holder = Holder { row, details, related, sessions: sessions?, trail, status, contact };
    Ok(page.show(Tab::Holders, holder.row.name(), &view(&page, &holder)))
}

/// The registrar logs each reading of a contact, so it is asked only when the officer wants it.
async fn contact(app: &App, page: &Page, row: &HolderRow) -> Option<Markup> {
    let registrar = app.registrar.as_ref()?;
    if page.query.text("contact").is_empty() {
        return Some(html! { a href=(page.link("contact", "show")) { (page.t("連絡先を表示", "Show her contact")) } });
    }
    Some(match registrar.contact(row.credential).await {
        Ok(Some(contact)) => plain(contact.as_str()),
        Ok(None) => plain(page.t("登録されていません", "None is known")),
        Err(error) => page.say(&error.text()),
    })
}

pub(super) fn view(page: &Page, holder: &Holder) -> Markup {
    let Holder {
        row,
        details: CredentialDetails { credential, keys, person: record, .. },
        related,
        sessions,
        trail,
        status,
        ..
    } = holder;
    // Whoever opens the page to resume her must read these first.
    let (stops, notes): (Vec<_>, Vec<_>) = keys.notes.iter().cloned().partition(|note| {
        matches!(note, KeyNote::StoppedFor { .. } | KeyNote::Leaked { .. } | KeyNote::UnknownKeyLeaked { .. })
    });
    let actions = holder_actions::view(page, row, keys);
    html! {
        (ability(page, &holder.details.ability(status.as_ref(), &related.open_orders, &page.cluster, page.now)))
        (words::key_notes(page.language, &stops))
        div #retirement { (holder_record::owed(page, record.as_ref())) }
        (outdated_name(page, holder))
        @if let Some(at) = credential.destroy_at {
            (banner(Tone::Warning, &html! { (page.t("ポリシーにより鍵を自動で廃棄する日時: ", "The policy destroys this key at ")) (time(at)) }))
        }
        (remarks(Tone::Warning, page.language, &related.gaps))
        (open_orders(page, related))
        div.columns {
            section.card { h2 { (page.t("基本情報", "Credential")) } (summary(page, holder)) }
            @if !actions.0.is_empty() {
                section.card { h2 { (page.t("操作", "Actions")) } (actions) }
            }
        }
        @if let Some(record) = record { (holder_record::former_names(page, record)) (holder_record::certificates(page, record)) }
        @if record.is_some() || !notes.is_empty() { h2 #keys { (page.t("鍵", "Keys")) } }
        (words::key_notes(page.language, &notes))
        @if let Some(record) = record { (holder_record::keys(page, record, keys)) }
        h2 #cards { (page.t("カード", "Cards")) }
        (cards(page, holder))
        (similar(page, &related.similar))
        h2 { (page.t("セッション", "Open sessions")) }
        (open_sessions(page, sessions))
        @if audit::may_read(page) { h2 { (page.t("最近の監査記録", "Recent audit trail")) } (trail) }
        h2 { (page.t("履歴", "History")) }
        (events(page, &related.history, record.as_ref()))
    }
}

fn ability(page: &Page, ability: &Ability) -> Markup {
    let (tone, verdict, reason, by) = match ability {
        Ability::CanSign => (Tone::Good, page.t("署名できます", "She can sign"), None, None),
        Ability::Cannot { reason, by } => {
            (Tone::Bad, page.t("署名できません", "She cannot sign"), Some(reason), by.as_ref())
        }
        Ability::Unknown { reason } => (
            Tone::Warning,
            page.t("署名できるかは未確認です", "It is unknown whether she can sign"),
            Some(reason),
            None,
        ),
    };
    let content = html! {
        strong #ability { (verdict) }
        @if let Some(reason) = reason { div { (page.t("理由：", "Why: ")) (page.say(reason)) } }
        @if let Some(by) = by { div { (page.t("担当：", "Who must act: ")) (page.say(&by.text())) } }
    };
    banner(tone, &content)
}

fn open_orders(page: &Page, related: &Related) -> Markup {
    let batches = inbox::batches(related.open_orders.clone());
    let rows = batches.iter().map(|batch| {
        let lead = inbox::leading(batch);
        vec![
            html! { a href={ "/inbox/" (lead.batch) } { (page.say(&inbox::title(batch))) } },
            page.say(&lead.order_status().text()),
            time(lead.not_after),
        ]
    });
    html! {
        @if !batches.is_empty() {
            h2 #orders { (page.t("処理中の指示", "Open orders")) }
            (table(&page.t(["指示", "状態", "期限"], ["Order", "State", "Expires"]), rows))
        }
    }
}

fn similar(page: &Page, others: &[HolderRow]) -> Markup {
    let rows = others.iter().map(|other| {
        vec![
            html! { a.whole href={ "/holders/" (other.credential) } { (other.holder) } },
            plain(other.name()),
            plain(other.subject.serial_number()),
        ]
    });
    html! {
        @if !others.is_empty() {
            h2 #similar { (page.t("番号か氏名が同じ別の ID", "Other identifiers with this number or name")) }
            p { (page.t(
                "本人の別の資格や以前の登録の場合も、別人の場合もあります。このページの操作は、これらの ID には及びません。",
                "Each may be her second licence, her earlier enrolment, or another person. No action on this page affects them.",
            )) }
            (table(&page.t(["ID", "氏名", "登録番号"], ["Identifier", "Name", "Number"]), rows))
        }
    }
}

/// Warns that signatures still carry the name from before a change.
fn outdated_name(page: &Page, Holder { row, details, .. }: &Holder) -> Markup {
    let certificate = details.credential.certificate.as_ref().and_then(|der| Certificate::parse(der.as_slice()).ok());
    let certified = certificate.as_ref().and_then(|certificate| certificate.subject().common_name());
    let has_ended = matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed);
    let Some(name) = certified.filter(|name| *name != row.subject.common_name() && !has_ended) else { return html! {} };
    let text = page.t(
        format!("証明書の氏名は、まだ {name} です。証明書を更新するまで、署名にはこの氏名が付きます。"),
        format!("The certificate still names {name}. Signatures carry that name until the certificate is renewed."),
    );
    banner(Tone::Warning, &plain(&text))
}

fn summary(page: &Page, Holder { row, details, contact, .. }: &Holder) -> Markup {
    let CredentialDetails { credential: view, origin: note, person: record, .. } = details;
    let certificate = match view.certificate.as_ref().map(|der| Certificate::parse(der.as_slice())) {
        None => html! { (page.t("未登録", "None")) },
        Some(Err(error)) => badge(Tone::Bad, page.t("証明書を読めません", &error.to_string())),
        Some(Ok(certificate)) => html! {
            (day(certificate.not_before())) " – " (day(certificate.not_after()))
            div.quiet { (page.t("シリアル番号 ", "serial number ")) code { (hex::encode(certificate.serial().as_bytes())) } }
            div.quiet { (plain(&words::licences(page.language, &certificate))) }
            div.quiet { (plain(&certificate.issuer().to_string())) }
        },
    };
    let origin = match &view.origin {
        Open::Known(Origin::Generated) => page.t("ノードが共同で生成", "generated jointly by the nodes").to_owned(),
        Open::Known(Origin::Imported { officers, .. }) => {
            format!("{} ({})", page.t("インポート", "imported"), joined(officers))
        }
        Open::Known(Origin::Dealt { officers, .. }) => {
            format!("{} ({})", page.t("担当者の端末で生成して配布", "dealt by the desk"), joined(officers))
        }
        unknown => unknown.to_string(),
    };
    let origin = note.as_ref().map_or(origin, |note| note.localize(page.language));
    // The heading has the name in the certificate, which officers may have changed since.
    let recorded = record.as_ref().and_then(|record| record.credentials.last()?.recorded_kanji.as_deref());
    let name = html! {
        @if let Some(kanji) = recorded.filter(|kanji| *kanji != row.name()) { div { (plain(kanji)) } }
        (row.subject.common_name()) @if let Some(kana) = &row.kana { div.quiet { (plain(kana)) } }
    };
    let known = [
        (page.t("状態", "State"), words::state_badge(page.language, row.state)),
        (page.t("氏名", "Name"), name),
        (page.t("ID", "Identifier"), html! { (row.holder) }),
        (page.t("登録番号", "Number"), html! { (row.subject.serial_number()) }),
        (page.t("証明書", "Certificate"), certificate),
        (
            page.t("鍵", "Key"),
            html! { (plain(row.suite.as_deref().unwrap_or_default())) div.quiet { (plain(&origin)) } },
        ),
        (page.t("シェアを持つノード", "Shares on nodes"), html! { (joined(&view.holders)) }),
        (page.t("クレデンシャル", "Credential"), html! { code { (row.credential) } }),
    ];
    facts(known.into_iter().chain(contact.clone().map(|contact| (page.t("連絡先", "Contact"), contact))))
}

fn cards(page: &Page, Holder { row, details, .. }: &Holder) -> Markup {
    let CredentialDetails { credential: view, person: record, .. } = details;
    let ended = record.as_ref().map(|record| holder_record::ended_cards(page, record)).unwrap_or_default();
    if view.authenticators.is_empty() && view.pending.is_empty() && ended.is_empty() {
        return empty(page.t("ひも付けられたカードはありません。", "No card is bound."));
    }
    let kind = |kind: &Open<AuthenticatorKind>| match kind {
        Open::Known(kind) => html! { (words::card(page.language, *kind)) },
        unknown => plain(&format!("{unknown:?}")),
    };
    let has_ended = matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed);
    let button =
        |action, card, label| holder_actions::card_button(page, (row.credential, &row.holder), action, card, label);
    let bound = view.authenticators.iter().map(|card| {
        let status = details.cards().iter().find(|status| status.card == card.card);
        let (state, actions) = match card.suspended {
            false if status.is_some_and(|status| status.has_ended(page.now)) => (
                words::card_validity(page.language, status, page.now),
                button("unbind", card.card, page.t("ひも付けを解除", "Unbind")),
            ),
            false => (
                words::card_validity(page.language, status, page.now),
                button("suspend-card", card.card, page.t("紛失として停止", "Report lost")),
            ),
            true => (
                badge(Tone::Warning, page.t("一時停止", "Suspended")),
                html! {
                    @if !has_ended { (button("resume-card", card.card, page.t("見つかったので再開", "Found: resume"))) }
                    (button("unbind", card.card, page.t("ひも付けを解除", "Unbind")))
                },
            ),
        };
        vec![kind(&card.kind), short(&card.card), state, html! { div.actions { (actions) } }]
    });
    let pending = view.pending.iter().map(|card| {
        let state = html! { (badge(Tone::Info, page.t("発効待ち", "Pending"))) " " (time(card.effective_at)) };
        vec![
            kind(&card.kind),
            short(&card.card),
            state,
            button("suspend-card", card.card, page.t("取り消す", "Cancel")),
        ]
    });
    table(
        &page.t(["種類", "証明書", "状態", "操作"], ["Kind", "Certificate", "State", "Action"]),
        bound.chain(pending).chain(ended),
    )
}

fn open_sessions(page: &Page, sessions: &[OpenSession]) -> Markup {
    if sessions.is_empty() {
        return empty(page.t("ログインしていません。", "The holder is not logged in."));
    }
    let rows = sessions.iter().map(|OpenSession { session, statement, .. }| {
        vec![
            html! { (statement.facility) },
            short(&statement.terminal),
            time(statement.not_before),
            time(statement.not_after),
            holder_actions::close_button(page, *session),
        ]
    });
    table(&page.t(["施設", "端末", "開始", "期限", "操作"], ["Facility", "Terminal", "From", "Until", "Action"]), rows)
}

fn events(page: &Page, history: &[CredentialEvent], record: Option<&PersonRecord>) -> Markup {
    let acts = Vec::from_iter(
        history.chunk_by(|one, next| (one.index, one.at, one.order) == (next.index, next.at, next.order)).rev(),
    );
    let paging = Paging::of(&page.query, acts.len());
    let rows = paging.rows(&acts).map(|act| {
        let changes = act.iter().map(|event| match &event.change {
            Open::Known(known) => change(page, known, record),
            unknown => plain(&format!("{unknown:?}")),
        });
        vec![time(act[0].at), html! { @for what in changes { div { (what) } } }, html! { (joined(&act[0].officers)) }]
    });
    html! {
        (table(&page.t(["日時", "内容", "承認者"], ["Time", "Event", "Approved by"]), rows))
        (paging.links(page.language, &page.path, &page.query))
    }
}

fn change(page: &Page, change: &CredentialChange, record: Option<&PersonRecord>) -> Markup {
    use CredentialChange as Change;

    let nodes = |holders| html! { span.quiet { (page.t("ノード ", "nodes ")) (joined(holders)) } };
    let key_id = |handle| record.and_then(|record| record.key_id(handle)).as_ref().map(short).unwrap_or_default();
    let (japanese, english, detail) = match change {
        Change::Enrolled => ("登録", "Enrolled", html! {}),
        Change::KeyMade { holders, .. } => ("鍵を生成", "Key generated", nodes(holders)),
        Change::KeyImported { holders, .. } => ("鍵をインポート", "Key imported", nodes(holders)),
        Change::KeyDealt { holders, .. } => ("鍵を配布", "Key dealt", nodes(holders)),
        Change::NextKeyOrdered { bits, .. } => ("次の鍵の生成を指示", "Next key ordered", html! { "rsa-" (bits) }),
        Change::NextKeyGenerated { key } => ("次の鍵を生成", "Next key generated", key_id(*key)),
        Change::NextKeyEnded { key } => ("次の鍵を取り消し", "Next key cancelled or abandoned", key_id(*key)),
        Change::KeySwitched { to, .. } => ("次の鍵に切り替え", "Switched to the next key", key_id(*to)),
        Change::FormerKeyDestroyed { key } => ("以前の鍵を廃棄", "Former key destroyed", key_id(*key)),
        Change::ReasonGiven { reason, .. } => ("停止の理由:", "Reason for the stop:", page.say(&reason.text())),
        Change::KeyMarked { key } => ("鍵の漏えいを記録", "Key marked as leaked", short(key)),
        Change::MarkWithdrawn { key } => ("漏えいの記録を撤回", "Mark withdrawn as mistaken", short(key)),
        Change::Refreshed { holders, .. } => ("シェアを更新", "Shares refreshed", nodes(holders)),
        Change::Holders { holders } => ("シェアの保管先を変更", "Shares moved", nodes(holders)),
        Change::Certified { certificate } => ("証明書を登録", "Certificate installed", short(certificate)),
        Change::CertificateListed { certificate } => {
            ("証明書が CRL に掲載", "Certificate listed in a CRL", short(certificate))
        }
        Change::Bound { card, .. } => ("カードをひも付け", "Card bound", short(card)),
        Change::Unbound { card } => ("カードのひも付けを解除", "Card unbound", short(card)),
        Change::CardPending { card, .. } => ("カードのひも付けを予告", "Card bound with notice", short(card)),
        Change::CardSuspended { card } => ("カードを一時停止", "Card suspended", short(card)),
        Change::HandoverMade { card, .. } => ("引き継ぎを作成", "Handover made", short(card)),
        Change::HandoverUsed { card } => ("引き継ぎを使用", "Handover used", short(card)),
        Change::HandoverVoid { cause, .. } => {
            ("引き継ぎが無効:", "Handover void:", plain(cause.text().get(page.language)))
        }
        Change::CardResumed { card } => ("カードを再開", "Card resumed", short(card)),
        Change::State { state } => ("状態を変更", "New state", words::state_badge(page.language, *state)),
        Change::Renamed { from, to } => ("氏名を変更", "Renamed", plain(&format!("{from} → {to}"))),
        Change::Annotated { note } => ("メモ:", "Note:", plain(&notes::shown(page.language, note.as_str()))),
    };
    html! { (page.t(japanese, english)) " " (detail) }
}
