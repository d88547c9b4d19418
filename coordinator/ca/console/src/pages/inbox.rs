//! Orders of the inbox: a table of batches, and the page of one batch. An order on its own is a batch of one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use maud::{Markup, html};
use warifu_application::{Dossier, RegistrarClient};
use warifu_desk::applications::{hold_back, hold_back_unverified};
use warifu_desk::directory::HolderRow;
use warifu_desk::inbox::{Inbox, Item, is_whole_batch, orders_of};
use warifu_desk::{Silent, StopWait};
use warifu_pages::{Explain as _, Language, Localize as _, Text, notes, text};
use warifu_protocol::{CredentialId, InboxState, Name, Note, OfficerEntry, Reference, Sha256};

use super::{application, review};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::offers::ApprovalOffer;
use crate::orders::{self, after_dealing, outcome, signed};
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, badge, banner, english, facts, joined, plain, remarks, table, time};
use crate::{japanese, words};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/inbox/{batch}", get(one)).route("/inbox/{batch}/decline", post(decline))
}

/// Groups items into batches, the latest first. No batch is empty.
pub(super) fn batches(items: Vec<Item>) -> Vec<Vec<Item>> {
    let mut batches = BTreeMap::<Sha256, Vec<Item>>::new();
    for item in items {
        batches.entry(item.batch).or_default().push(item);
    }
    let mut batches: Vec<Vec<Item>> = batches.into_values().collect();
    batches.sort_by_key(|batch| Reverse(batch[0].posted_at));
    batches
}

/// Renders a table of batches.
pub(super) fn rows<'a>(
    page: &Page,
    batches: impl Iterator<Item = &'a Vec<Item>>,
    holders: &BTreeMap<CredentialId, HolderRow>,
) -> Markup {
    let rows = batches.map(|batch| {
        let (first, lead) = (&batch[0], leading(batch));
        let subject = match (first.credential.and_then(|credential| holders.get(&credential)), people(batch)) {
            (_, count @ 2..) => html! { (page.t(format!("加入者 {count} 名"), format!("{count} holders"))) },
            (Some(row), _) => html! { (plain(row.name())) " · " (row.holder) },
            (None, _) => page.say(&japanese::title(first)),
        };
        vec![
            html! { a href={ "/inbox/" (first.batch) } { (page.say(&title(batch))) } div.quiet { (subject) } },
            html! { (officers(page, &first.posted_by)) div.quiet { (time(first.posted_at)) } },
            html! { @for officer in &lead.approved_by { div.name { (officers(page, [officer])) } } },
            html! { (state_badge(page, lead)) div.quiet { (awaited(page, lead)) } },
            html! { @if lead.state.is_open() { (time(lead.not_after)) } },
        ]
    });
    table(
        &page.t(
            ["指示", "起案者", "承認済み", "状態", "期限"],
            ["Order", "Posted by", "Approved by", "State", "Expires"],
        ),
        rows,
    )
}

async fn one(State(app): State<Arc<App>>, page: Page, Path(batch): Path<String>) -> Reply {
    let (inbox, items) = read(&app, &batch).await?;
    let offer = app.offers.add(offer(inbox, items, &app.officer, app.registrar.clone()).await?);
    Ok(review::show(&app, &page, &offer).await)
}

/// Reads a batch, which has at least one item.
async fn read(app: &App, batch: &str) -> Result<(Inbox, Vec<Item>), Failure> {
    let (batch, inbox): (Sha256, _) = (batch.parse().map_err(|_| Failure::not_found())?, app.inbox().await?);
    let items = inbox.select(&Reference::of(batch)).await?;
    Ok((inbox, items))
}

/// Offers the officer what she can do for a batch: approve it, deal its keys, or only read it.
async fn offer(
    inbox: Inbox,
    mut items: Vec<Item>,
    officer: &OfficerEntry,
    registrar: Option<RegistrarClient>,
) -> Result<ApprovalOffer, Failure> {
    let behind = hold_back_unverified(&inbox, registrar.as_ref(), &mut items).await.map_err(|unchecked| unchecked.0);
    let registrar = registrar.filter(|_| behind.as_ref().is_ok_and(|dossiers| !dossiers.is_empty()));
    for item in &mut items {
        if item.may_approve(officer)
            && let Err(error) = inbox.desk().check_orders(item.order.as_slice(), &Silent).await
        {
            item.block(error.text());
        }
    }
    let those = |fits: fn(&Item, &OfficerEntry) -> bool| {
        items.iter().filter(|item| fits(item, officer)).cloned().collect::<Vec<_>>()
    };
    let (to_approve, to_deal) = (those(Item::may_approve), those(Item::may_deal));
    let (batch, offer) = (items[0].batch, ApprovalOffer::new(Tab::Work, title(&items)));
    let may_decline = items.iter().any(|item| is_declinable(item, &inbox, officer));
    let all = orders_of(&items);
    let offer =
        offer.details(move |page| batch_view(page, &items)).details(move |page| applications_view(page, &behind));
    let offer = if may_decline { offer.after(move |page| decline_form(page, batch)) } else { offer };
    if !to_approve.is_empty() {
        let orders = orders_of(&to_approve);
        let offer = offer.orders(inbox.desk(), &orders).await?;
        // The dealer's approval may be the last, and then she deals at once.
        let offer = if orders.iter().any(|order| order.is_dealt_by(&officer.id)) {
            offer.details(dealing_notice)
        } else {
            offer
        };
        return Ok(offer.run(move |key, job| async move {
            check_again(registrar, &to_approve).await?;
            let officer = key.officer().id.clone();
            Ok(signed(&officer, &inbox.approve_and_deal(&to_approve, key, StopWait::UntilDone, &job).await?))
        }));
    }
    if to_deal.is_empty() {
        return offer.orders_to_read(inbox.desk(), &all).await;
    }
    let offer = offer.orders_to_read(inbox.desk(), &orders_of(&to_deal)).await?.details(dealing_notice);
    Ok(offer.button(text!("鍵を生成して配布する", "Generate and deal the keys")).run(move |key, job| async move {
        check_again(registrar, &to_deal).await?;
        Ok(outcome(&inbox.deal(&to_deal, &key, &job).await?).details(after_dealing))
    }))
}

/// Fails if an application behind the items was refused or held while the page was open.
async fn check_again(registrar: Option<RegistrarClient>, items: &[Item]) -> Result<(), Failure> {
    let (Some(registrar), mut checked) = (registrar, items.to_vec()) else { return Ok(()) };
    hold_back(&registrar, &mut checked).await?;
    let changed = text!(
        "申請の状況が変わったため、何も署名していません。作業一覧から開き直してください。",
        "An application has changed, so nothing was signed. Open the order from the work list again.",
    );
    if checked == items { Ok(()) } else { Err(Failure::input(changed)) }
}

fn applications_view(page: &Page, behind: &Result<Vec<Dossier>, Text>) -> Markup {
    html! {
        @match behind.as_deref() {
            Err(reason) => (remarks(Tone::Warning, page.language, std::slice::from_ref(reason))),
            Ok([]) => {}
            Ok(dossiers) => {
                h2 { (page.t("もとになった申請", "Applications behind these orders")) }
                (application::rows(page, dossiers))
                @if let [one] = dossiers {
                    (remarks(Tone::Warning, page.language, one.problem_text().as_slice())) (application::comparison(page, one))
                }
            }
        }
    }
}

async fn decline(State(app): State<Arc<App>>, Path(batch): Path<String>, form: PostedForm) -> Reply {
    let reason: Note = form.text("reason").parse()?;
    let (inbox, mut items) = read(&app, &batch).await?;
    items.retain(|item| is_declinable(item, &inbox, &app.officer));
    if items.is_empty() {
        return Err(Failure::gone());
    }
    let shown = reason.clone();
    let offer = ApprovalOffer::new(Tab::Work, text!("指示の却下", "Decline")).details(move |page| {
        banner(Tone::Warning, &html! { (page.t("次の指示を却下します。理由: ", "You decline the orders below. Reason: ")) strong { (plain(shown.as_str())) } })
    });
    let offer = offer.orders_to_read(inbox.desk(), &orders_of(&items)).await?.button(text!("却下する", "Decline"));
    Ok(app.offer(offer.run(move |key, _| async move { Ok(outcome(&inbox.decline(&items, &key, &reason).await?)) })))
}

/// Renders who has done what for a batch, and what it waits for.
pub(super) fn batch_view(page: &Page, items: &[Item]) -> Markup {
    let lead = leading(items);
    let mut states = BTreeMap::<_, (usize, &Item)>::new();
    for item in items {
        states.entry(item.state.word()).or_insert((0, item)).0 += 1;
    }
    let state = html! {
        @for (count, item) in states.values() {
            div { (state_badge(page, item)) @if items.len() > 1 { " × " (count) } " " (explanation(page, item)) }
        }
    };
    let sites = page.t("拠点（ノードの変更に伴う再承認）", "The sites, because the nodes changed");
    let unsigned = badge(Tone::Bad, page.t("署名を確認できません", "No valid signature"));
    let poster = html! { @if let Some(name) = &lead.posted_by { (officers(page, [name])) } @else if lead.is_redraft { (sites) } @else { (unsigned) } " " span.quiet { (time(lead.posted_at)) } };
    let mut rows = vec![
        (page.t("状態", "State"), state),
        (page.t("起案者", "Posted by"), poster),
        (
            page.t("承認済み", "Approved by"),
            html! { @if lead.approved_by.is_empty() { "–" } (officers(page, &lead.approved_by)) },
        ),
        (page.t("期限", "Expires"), time(lead.not_after)),
        (page.t("参照番号", "Reference"), html! { code #reference { (Reference::of(lead.batch)) } }),
    ];
    if lead.consents_missing > 0 || !lead.consented_by.is_empty() {
        let consents = html! {
            @if lead.consented_by.is_empty() { "–" } @else { (page.t("ノード ", "Nodes ")) (joined(&lead.consented_by)) }
            @if lead.consents_missing > 0 {
                div.quiet { (page.t("各拠点の管理者が実行します: ", "A site's administrator consents with: ")) code { "warifu-node admin inbox consent" } }
            }
        };
        rows.insert(3, (page.t("同意した拠点", "Sites that consent"), consents));
    }
    html! {
        div.card { (facts(rows)) }
        @if !is_whole_batch(items) {
            (banner(Tone::Warning, &html! {
                (page.t(
                    "これらの指示は、起案された一式と一致しません。参照番号に頼らず、一件ずつ確認してください。",
                    "These orders are not exactly the batch that was posted. Do not rely on the reference: check each order.",
                ))
            }))
        }
        @for objection in &lead.objections {
            @let node = objection.node;
            (banner(Tone::Warning, &html! { (page.t(format!("ノード {node} の異議: "), format!("Node {node} objects: "))) (plain(objection.reason.as_str())) }))
        }
    }
}

fn explanation(page: &Page, item: &Item) -> Markup {
    match &item.state {
        InboxState::Waiting | InboxState::Dealing { .. } => html! { (awaited(page, item)) },
        InboxState::NeedsFiles => html! {
            (page.t("ファイルを持っている人が実行します: ", "Whoever has the files runs: ")) code { "warifu officer submit --inbox " (Reference::of(item.batch)) }
        },
        InboxState::Blocked { reason } => html! {
            (page.say(&item.order_status().text()))
            @if page.language == Language::Japanese { (english(page.language, [reason])) }
        },
        InboxState::Outdated { .. } => page.say(&item.order_status().text()),
        InboxState::Done { .. } if item.caveat.is_some() => page.say(&item.order_status().text()),
        InboxState::Done { at } => time(*at),
        InboxState::Declined { by, reason } => {
            html! { (by) ": " (plain(&notes::shown(page.language, reason.as_str()))) }
        }
        InboxState::Submitting | InboxState::Expired => html! {},
    }
}

/// Names those whom an item waits for.
fn awaited(page: &Page, item: &Item) -> String {
    match &item.state {
        // The policy has been relaxed since the order was posted.
        InboxState::Waiting if item.missing.is_empty() && item.consents_missing == 0 => {
            item.order_status().text().localize(page.language)
        }
        InboxState::Waiting => {
            let needs = words::needs(page.language, &item.missing, item.consents_missing);
            page.t(format!("あと{needs}"), format!("needs {needs}"))
        }
        InboxState::Dealing { dealer, left, .. } => {
            page.t(format!("{dealer} が残り {} 本を配布", left.len()), format!("{} left, by {dealer}", left.len()))
        }
        _ => String::new(),
    }
}

pub(super) fn dealing_notice(page: &Page) -> Markup {
    let text = page.t(
        "承認がそろうと、この端末で鍵を生成し、あなたの鍵でその識別子に署名して、シェアを各ノードへ配布します。完全な鍵はメモリ上にだけ存在し、配布後に消去します。",
        "Once the order is approved, this machine generates the keys, signs their identifiers with your key, and deals their shares to the nodes. \
         A complete key exists only in memory, and is zeroized afterwards.",
    );
    banner(Tone::Info, &html! { (text) " " (super::runbooks::link(page, "dealing-machine")) })
}

fn decline_form(page: &Page, batch: Sha256) -> Markup {
    html! {
        details {
            summary { (page.t("この指示を却下する", "Decline this order")) }
            form.actions method="post" action={ "/inbox/" (batch) "/decline" } {
                (page.token())
                label.field.wide { (page.t("理由", "Reason")) input name="reason" required autocomplete="off"; }
                button.secondary.danger { (page.t("内容を確認", "Review")) }
            }
        }
    }
}

fn state_badge(page: &Page, item: &Item) -> Markup {
    if item.caveat.is_some() {
        return badge(Tone::Warning, page.t("未完了", "Unfinished"));
    }
    let (tone, text) = orders::state(&item.state);
    badge(tone, text.get(page.language))
}

/// Returns the item whose state needs the most attention. The batch must not be empty.
pub(super) fn leading(batch: &[Item]) -> &Item {
    batch.iter().min_by_key(|item| orders::state(&item.state).0).expect("a batch has an item")
}

/// Names every kind of order in a batch.
pub(super) fn title(batch: &[Item]) -> Text {
    let mut seen = BTreeSet::new();
    let kinds: Vec<Text> =
        batch.iter().filter(|item| seen.insert(&item.kind)).map(|item| words::kind(&item.kind)).collect();
    let all = |name: fn(&Text) -> &str| kinds.iter().map(name).collect::<Vec<_>>().join(" + ");
    Text::new(all(|text| &text.ja), all(|text| &text.en))
}

/// Counts the holders that a batch enrols or changes.
fn people(batch: &[Item]) -> usize {
    let enrolled = batch
        .iter()
        .filter_map(|item| item.order.as_ref())
        .map(|order| order.0.body.command.ordered_keys().map_or(0, <[_]>::len));
    let renewed = batch.iter().filter_map(Item::command).map(|command| command.next_keys().len());
    enrolled.chain(renewed).sum::<usize>()
        + batch.iter().filter_map(|item| item.credential).collect::<BTreeSet<_>>().len()
}

fn is_declinable(item: &Item, inbox: &Inbox, officer: &OfficerEntry) -> bool {
    item.state.is_open() && item.may_decline(&inbox.desk().cluster, officer)
}

/// Renders officers with the names that the roster has for them.
fn officers<'a>(page: &Page, ids: impl IntoIterator<Item = &'a Name>) -> Markup {
    plain(&joined(ids.into_iter().map(|id| page.cluster.names.officer_label(id))))
}
