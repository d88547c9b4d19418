//! Orders as an officer reads them, and their results.

use std::collections::BTreeMap;

use maud::{Markup, html};
use warifu_application::{Application, Dossier};
use warifu_desk::applications::purpose;
use warifu_desk::directory::{self, HolderRow, Lookup};
use warifu_desk::facts::applications::carries_out;
use warifu_desk::inbox::{Caveat, Item};
use warifu_desk::orders::{HolderLookup, OrderFile, Review, awaits_backup, awaits_card_status, runs_by_itself};
use warifu_desk::person::Retirement;
use warifu_desk::work::danger_of;
use warifu_desk::{Approvers, Delivered, Desk, IfIncomplete, OrderPlan, Request, Silent, StopWait};
use warifu_pages::{Explain as _, Language, Text, text};
use warifu_protocol::description::{Description, NoSources, OrderKind};
use warifu_protocol::{ApprovalRule, CredentialId, InboxState, Name, OrderCommand};

use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::jobs::Done;
use crate::offers::ApprovalOffer;
use crate::page::{Page, Tab};
use crate::widgets::{Tone, badge, banner, lines, plain, remarks, table};
use crate::{japanese, words};

/// One order in words. All but `holder` and `review.holders` is derived on this machine from the bytes to be signed.
pub(crate) struct ShownOrder {
    pub(crate) kind: OrderKind,
    pub(crate) caution: Option<Text>,
    /// True if it destroys a key, pins a CA or changes the cluster.
    is_dangerous: bool,
    /// The application that it carries out, if this machine has compared the two.
    applicant: Option<(CredentialId, Text)>,
    pub(crate) review: Review,
    pub(crate) japanese: japanese::Reading,
    pub(crate) rules: Vec<ApprovalRule>,
    /// Sites that must consent.
    pub(crate) sites: u8,
    /// The credential that it is about, with its holder and whether the sites have signed that.
    pub(crate) holder: Option<(CredentialId, Option<(HolderRow, bool)>)>,
}

impl ApprovalOffer {
    /// Shows the orders of some requests, which the desk delivers once the officer has signed. If her role cannot approve
    /// them, she asks those whose role can.
    pub(crate) async fn requests(self, desk: &Desk, requests: Vec<Request>) -> Result<Self, Failure> {
        let (desk, if_incomplete) = (desk.clone(), IfIncomplete::AskOthers);
        let plan = desk.propose(requests, (1, if_incomplete), &Silent).await?;
        Ok(self.orders(&desk, plan.orders()).await?.run(move |key, job| async move {
            let officer = key.officer().id.clone();
            match desk.deliver(plan, Approvers { keys: vec![key], if_incomplete }, StopWait::UntilDone, &job).await? {
                Delivered::Posted(items) => Ok(signed(&officer, &items)),
                Delivered::Submitted(plan, Ok(_)) => Ok(applied(&plan)),
                Delivered::Submitted(_, Err(failure)) => Err((*failure).into()),
            }
        }))
    }

    /// Shows the orders that the key will sign.
    pub(crate) async fn orders(self, desk: &Desk, orders: &[OrderFile]) -> Result<Self, Failure> {
        Box::pin(self.orders_of(desk, orders, &[])).await
    }

    /// As [`Self::orders`]. The orders that carry out one of these verified applications are shown as one item.
    pub(crate) async fn orders_of(
        mut self,
        desk: &Desk,
        orders: &[OrderFile],
        applications: &[Dossier],
    ) -> Result<Self, Failure> {
        let is_final = |order: &OrderFile| order.0.body.command.stops().is_some_and(|(_, kind)| kind.may_destroy());
        if orders.iter().any(is_final) {
            self.is_dangerous = true;
            self = self.details(|page| banner(Tone::Info, &page.say(&Retirement::notice())));
        }
        let mut lookup = HolderLookup::ask(desk, orders, &[]).await?;
        if let Some(error) = lookup.take_failure() {
            let text = text!(
                "指示の対象者を拠点の署名で確認できないため、承認できません。何も署名していません。",
                "The sites' signatures do not show whom the orders affect, so they cannot be approved. Nothing was signed.",
            );
            return Err(Failure { text, ..error.into() });
        }
        let mut shown = ShownOrder::of(desk, orders, &lookup);
        let applications = BTreeMap::from_iter(applications.iter().map(|dossier| (dossier.status.credential, dossier)));
        for (one, OrderFile(order, _)) in shown.iter_mut().zip(orders) {
            let [credential] = order.body.command.credentials()[..] else { continue };
            let dossier = applications.get(&credential).filter(|dossier| carries_out(&order.body.command, dossier));
            one.applicant = dossier.map(|dossier| (credential, applicant(dossier)));
        }
        self.is_dangerous |= shown.iter().any(|order| order.is_dangerous);
        let warnings = Vec::from_iter(desk.agent_warning(orders));
        self = self.details(move |page| remarks(Tone::Warning, page.language, &warnings));
        if orders.iter().any(|order| desk.to_suspend(order).is_some()) {
            self = self.details(suspension_notice);
        }
        Ok(self.details(move |page| view(page, &shown, true)))
    }

    /// Shows orders that the key will not approve.
    pub(crate) async fn orders_to_read(self, desk: &Desk, orders: &[OrderFile]) -> Result<Self, Failure> {
        let shown = ShownOrder::of(desk, orders, &HolderLookup::ask(desk, orders, &[]).await?);
        Ok(if shown.is_empty() { self } else { self.details(move |page| view(page, &shown, false)) })
    }
}

impl ShownOrder {
    pub(crate) fn of(desk: &Desk, orders: &[OrderFile], lookup: &HolderLookup) -> Vec<Self> {
        let (mut shown, reader) =
            (Vec::with_capacity(orders.len()), japanese::Reader::new(&desk.cluster, lookup, orders));
        for order in orders {
            let command = &order.0.body.command;
            let holder =
                command.credential().map(|id| (id, lookup.row(id).map(|(row, is_signed)| (row.clone(), is_signed))));
            let mut review = desk.review(order, lookup);
            // The heading names the holder.
            if matches!(holder, Some((_, Some((_, true))))) {
                review.holders.clear();
            }
            let sites = if command.class().needs_consent() { desk.cluster.threshold.0 } else { 0 };
            let rules = desk.cluster.nearest_group(&order.0, command.class());
            let caution = Description::of(command, &NoSources).caution;
            shown.push(Self {
                kind: command.spec().kind,
                caution,
                is_dangerous: danger_of(command, &desk.cluster).is_some(),
                applicant: None,
                review,
                japanese: reader.read(order),
                rules,
                sites,
                holder,
            });
        }
        shown
    }
}

fn applicant(dossier: &Dossier) -> Text {
    let Application { name, latin_name, licence, registration_number: number, .. } = &dossier.application;
    let ((title_ja, title_en), (ja, en)) = (licence.texts(), purpose(dossier));
    text!("{name}（{latin_name}）、{title_ja} {number}：{ja}", "{name} ({latin_name}), {title_en} {number}: {en}")
}

fn suspension_notice(page: &Page) -> Markup {
    let text = page.t(
        "あなたの承認だけでは永久停止できない場合は、一時停止にも署名して、すぐに署名を止めます。",
        "If your approval does not complete a revocation, your key also signs a suspension, which stops signing at once.",
    );
    banner(Tone::Info, &html! { (text) })
}

pub(crate) fn suspended_text() -> Text {
    text!(
        "一時停止しましたが、まだ永久停止していません。別の担当者が作業一覧で承認すると、永久停止します。",
        "Suspended, not revoked. The revocation waits in the inbox for another officer's approval.",
    )
}

/// Looks holders up for a listing. Those that cannot be found are left out, and their pages say so.
pub(crate) async fn holders_of(desk: &Desk, credentials: &[CredentialId]) -> BTreeMap<CredentialId, HolderRow> {
    let keys: Vec<Lookup> = credentials.iter().copied().map(Lookup::Credential).collect();
    let found = match desk.sites() {
        Ok(sites) if !keys.is_empty() => directory::look_up(sites.client(), &keys).await.unwrap_or_default(),
        _ => Vec::new(),
    };
    found.into_iter().flatten().map(|row| (row.credential, row)).collect()
}

/// Renders every order in full, after a summary by kind, so that none can hide in a long batch.
pub(crate) fn view(page: &Page, orders: &[ShownOrder], is_to_sign: bool) -> Markup {
    let mut kinds = BTreeMap::<(OrderKind, String), usize>::new();
    let (mut cautions, mut items, mut places) = (BTreeMap::new(), Vec::<Vec<&ShownOrder>>::new(), BTreeMap::new());
    for order in orders {
        match order.applicant.as_ref().map(|(credential, _)| *places.entry(credential).or_insert(items.len())) {
            Some(place) if place < items.len() => items[place].push(order),
            _ => items.push(vec![order]),
        }
        *kinds.entry((order.kind, words::needs(page.language, &order.rules, order.sites))).or_default() += 1;
        if let Some(caution) = &order.caution {
            cautions.insert(
                (order.kind, &caution.en),
                (if order.is_dangerous { Tone::Bad } else { Tone::Warning }, caution),
            );
        }
    }
    let totals = kinds.iter().map(|((kind, needs), count)| {
        vec![html! { strong { (page.say(&kind.title())) } }, html! { (count) }, html! { (needs) }]
    });
    html! {
        h2 #orders { @if is_to_sign { (page.t("あなたの鍵が署名する内容", "What your key will sign")) } @else { (page.t("指示の内容", "The orders")) } }
        (table(&page.t(["指示", "件数", "必要な承認"], ["Order", "Count", "Needs"]), totals))
        @if is_to_sign {
            @for (tone, caution) in cautions.values() { (banner(*tone, &page.say(caution))) }
            @if orders.len() > ORDERS_ON_A_SCREEN { p { a href="#approve" { (page.t("承認欄へ移動", "Go to the approval")) } } }
        }
        div.card.signed {
            @for item in &items {
                @if let Some((_, applicant)) = &item[0].applicant { (one_applicant(page, applicant, item)) } @else { (one_order(page, item[0])) }
            }
        }
    }
}

/// Renders an application's orders as one item. No warning is folded away.
fn one_applicant(page: &Page, applicant: &Text, orders: &[&ShownOrder]) -> Markup {
    html! {
        section {
            h3 { (page.say(applicant)) }
            div.summary { @for (place, order) in orders.iter().enumerate() { @if place > 0 { " + " } (page.say(&order.kind.title())) } }
            @for ShownOrder { review, japanese, .. } in orders {
                (words::key_notes(page.language, &review.keys))
                @let warnings = page.t(&japanese.warnings, &review.warnings);
                @if !warnings.is_empty() { (banner(Tone::Warning, &lines(warnings))) }
            }
            details.aside {
                summary { (page.t("指示の全文", "The orders in full")) }
                @for ShownOrder { review, japanese, .. } in orders {
                    @if page.language == Language::Japanese { div.summary { (lines(&japanese.description)) } }
                    div.text lang="en" { (lines(review.description.iter().chain(&review.holders))) }
                    p.quiet { "SHA-256 " code.digest { (review.digest) } }
                }
            }
        }
    }
}

fn one_order(page: &Page, ShownOrder { kind, review, japanese, holder, .. }: &ShownOrder) -> Markup {
    let (changes, warnings) = page.t((&japanese.changes, &japanese.warnings), (&review.changes, &review.warnings));
    let departures = Vec::from_iter(review.departures.iter().map(|text| text.get(page.language)));
    let is_folded = |line: &&String| page.language == Language::Japanese || review.references.contains(line);
    let (folded, open): (Vec<_>, Vec<_>) = review.description.iter().chain(&review.holders).partition(is_folded);
    html! {
        section {
            h3 {
                (page.say(&kind.title()))
                @match holder {
                    Some((credential, Some((row, is_signed)))) => {
                        ": " a href={ "/holders/" (credential) } { (plain(row.name())) } " "
                        span.quiet {
                            // One operator can record a name in kanji, whereas the subject needs two.
                            @if row.kanji.is_some() { (row.subject.common_name()) " · " }
                            (row.holder) " · " (row.subject.serial_number()) " · "
                            @if *is_signed { (page.t("氏名は拠点の署名で確認済みです", "name signed by the sites")) }
                        }
                        @if !is_signed {
                            (badge(Tone::Warning, page.t("氏名はコーディネーターの回答で、未確認です", "Name not verified: only the coordinator says so")))
                        }
                    }
                    Some((_, None)) => {
                        " " (badge(Tone::Bad, page.t("加入者を確認できません。認証局の台帳で確認してください", "Holder not identified: check the CA's register")))
                    }
                    None => {}
                }
            }
            @if page.language == Language::Japanese { div.summary { (lines(&japanese.description)) } }
            (words::key_notes(page.language, &review.keys))
            @if !changes.is_empty() {
                (banner(Tone::Info, &html! { strong { (page.t("変更点", "Changes")) } (lines(changes)) }))
            }
            @if !departures.is_empty() {
                (banner(Tone::Warning, &html! { strong { (page.t("ノードの番号、稼働状況、アドレスを確認してください", "Check the node's number, state and address")) } (lines(departures)) }))
            }
            @if !warnings.is_empty() { (banner(Tone::Warning, &lines(warnings))) }
            @if !open.is_empty() { div.text { (lines(open)) } }
            details.aside {
                summary { (page.t("英語の全文、ハッシュ値、バージョン", "Version and hashes")) }
                div.text lang="en" { (lines(folded)) }
                p.quiet { "SHA-256 " code.digest { (review.digest) } }
            }
        }
    }
}

/// Offers one order for approval. A stop names the holder whom the officer saw, if there is one.
pub(crate) async fn offer_order(app: &App, tab: Tab, command: OrderCommand, holder: Option<Name>) -> Reply {
    let offer = ApprovalOffer::new(tab, command.spec().kind.title());
    let inbox = app.inbox_for(command.is_stopping()).await?;
    Ok(app.offer(offer.requests(inbox.desk(), vec![Request::for_holder(command, holder, None)]).await?))
}

/// Reports items that an officer has just signed. She is warned if she has dealt their keys.
pub(crate) fn signed(officer: &Name, items: &[Item]) -> Done {
    let has_dealt = |item: &Item| {
        matches!(item.state, InboxState::Done { .. }) && item.order.iter().any(|order| order.is_dealt_by(officer))
    };
    if items.iter().any(has_dealt) { outcome(items).details(after_dealing) } else { outcome(items) }
}

/// Renders the warning that follows the generation of keys.
pub(crate) fn after_dealing(page: &Page) -> Markup {
    let text = page.t(
        "鍵生成の途中の値がメモリに残っていることがあります。このコンソールを終了して、起動し直してください。",
        "Key generation can leave intermediate values in memory. Stop this console now, and start it again.",
    );
    banner(Tone::Warning, &html! { (text) })
}

/// Reports what has become of items of the inbox.
pub(crate) fn outcome(items: &[Item]) -> Done {
    let Some(worst) = items.iter().min_by_key(|item| state(&item.state).0) else { return Done::new(applied_text()) };
    let is_open_stop = |item: &Item| {
        item.state == InboxState::Waiting && item.order.iter().any(|order| order.0.body.command.is_stopping())
    };
    let is_unstopped = items.iter().any(is_open_stop);
    let text = match &worst.state {
        InboxState::Waiting if items.iter().all(|item| item.kind == OrderKind::CredentialDestroyed.name()) => text!(
            "まだ廃棄していません。残りの承認を待っています。停止していない鍵は、それまで署名できます。",
            "NOT DESTROYED YET: the order waits for the remaining approvals. A key that is not stopped signs until then.",
        ),
        InboxState::Waiting if is_unstopped => text!(
            "まだ停止しておらず、署名できる状態です。権限のある担当者に、すぐに承認を依頼してください。",
            "NOT STOPPED YET: signing goes on. Ask an officer with the right role to approve it in the work list at once.",
        ),
        InboxState::Outdated { .. } | InboxState::Blocked { .. } => worst.order_status().text(),
        InboxState::Done { .. } => applied_text(),
        InboxState::Waiting => text!(
            "署名しました。この指示は承認箱で、残りの承認や同意を待っています。",
            "You have signed. The order waits in the inbox for the remaining approvals.",
        ),
        InboxState::Dealing { dealer, .. } => text!(
            "承認がそろいました。次に {dealer} が作業一覧から鍵を生成して配布します。",
            "The order is approved. Next, {dealer} generates and deals the keys from the work list.",
        ),
        other => state(other).1,
    };
    let link = text!("指示を見る", "Show the order");
    let tone = if is_unstopped { Tone::Bad } else { state(&worst.state).0 };
    let (tone, text) = match Caveat::worst(items.iter().filter_map(|item| item.caveat.as_ref())) {
        None => (tone, text),
        Some(Caveat::Suspended) => (Tone::Warning, suspended_text()),
        Some(caveat @ (Caveat::NotSuspended { .. } | Caveat::LicenceTaken)) => (Tone::Bad, caveat.text()),
        Some(caveat @ (Caveat::ConversionUnfinished | Caveat::CannotSign { .. })) => (Tone::Warning, caveat.text()),
    };
    Done::new(text).tone(tone).next(format!("/inbox/{}", worst.batch), link)
}

/// Names the state of an item of the inbox.
pub(crate) fn state(state: &InboxState) -> (Tone, Text) {
    match state {
        InboxState::Waiting => (Tone::Info, text!("承認待ち", "Waiting")),
        InboxState::Submitting => (Tone::Info, text!("適用中", "Being applied")),
        InboxState::NeedsFiles => (Tone::Info, text!("ファイル待ち", "Needs its files")),
        InboxState::Dealing { .. } => (Tone::Info, text!("鍵の配布待ち", "Keys to deal")),
        _ if awaits_backup(state) => (Tone::Info, text!("バックアップ待ち", "Waiting for a backup")),
        _ if awaits_card_status(state) => {
            (Tone::Info, text!("カードの状態の確認待ち", "Waiting for the card's status"))
        }
        _ if runs_by_itself(state) => (Tone::Info, text!("CRL 待ち", "Waiting for a CRL")),
        InboxState::Blocked { .. } => (Tone::Bad, text!("適用できません", "Blocked")),
        InboxState::Outdated { .. } => (Tone::Warning, text!("対象が変更済み", "Outdated")),
        InboxState::Done { .. } => (Tone::Good, text!("完了", "Done")),
        InboxState::Declined { .. } => (Tone::Neutral, text!("却下", "Declined")),
        InboxState::Expired => (Tone::Neutral, text!("期限切れ", "Expired")),
    }
}

fn applied(plan: &OrderPlan) -> Done {
    let done = Done::new(applied_text());
    match plan.orders().first().and_then(|order| order.0.body.command.credential()) {
        Some(credential) => done.next(format!("/holders/{credential}"), text!("加入者のページへ", "Show the holder")),
        None => done,
    }
}

fn applied_text() -> Text {
    text!("完了しました。クラスターに適用されています。", "Done. The cluster has applied it.")
}

/// With more orders, the page gets a link to its form.
const ORDERS_ON_A_SCREEN: usize = 2;
