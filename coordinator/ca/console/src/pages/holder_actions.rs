//! The actions on a holder's page. Each leads to a review; none changes anything by itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::post;
use maud::{Markup, html};
use warifu_desk::batch::{BatchRequest, Holders};
use warifu_desk::directory::{CredentialRef, HolderRow};
use warifu_desk::person::Retirement;
use warifu_desk::renewal::{KeySummary, Unmarked};
use warifu_desk::{Request, Silent};
use warifu_pages::Explain as _;
use warifu_protocol::description::OrderKind;
use warifu_protocol::stop_reason::StopReason;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, CommandClass, CredentialId, Name, OrderCommand, SessionId};

use super::batches::{installation, licence_field, prepare, prepare_for};
use super::jobs::download;
use super::{keys, person, reasons, runbooks};
use crate::app::App;
use crate::failure::{Failure, Reply};
use crate::fields::{Fields, encode};
use crate::jobs::Download;
use crate::offers::ApprovalOffer;
use crate::orders::offer_order;
use crate::page::{Page, Tab};
use crate::posted_form::PostedForm;
use crate::widgets::{Tone, banner, shortened};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route("/holders/{holder}/{action}", post(act)).route("/sessions/close", post(close_session))
}

async fn act(
    State(app): State<Arc<App>>,
    Path((credential, action)): Path<(String, String)>,
    query: Fields,
    form: PostedForm,
) -> Reply {
    let credential: CredentialId = credential.parse().map_err(|_| Failure::not_found())?;
    // The page had the credential from a coordinator, so a stop names the holder whom the officer saw.
    let holder: Option<Name> = query.optional("holder")?;
    let holders =
        Holders::Named(vec![holder.clone().map_or(CredentialRef::Credential(credential), CredentialRef::Holder)]);
    let batch = |kind: OrderKind, request| prepare(&app, Tab::Holders, kind.title(), request);
    let command = match action.as_str() {
        "suspend" => {
            return batch(
                OrderKind::CredentialSuspended,
                BatchRequest::Suspend { holders, reason: reasons::written(&form)? },
            );
        }
        "revoke" => {
            return batch(
                OrderKind::CredentialRevoked,
                BatchRequest::Revoke { holders, reason: reasons::written(&form)? },
            );
        }
        "certificate" => {
            let request = installation(&form)?;
            return prepare_for(&app, Tab::Holders, OrderKind::CertificateInstalled.title(), request, Some(credential));
        }
        "csr" => {
            let row = app.sites.credential(&CredentialRef::Credential(credential)).await?;
            let (holder, bytes) = (&row.holder, app.sites.csr(&row).await?.pem.into());
            return Ok(download(Download { name: format!("{holder}.csr"), bytes }));
        }
        "next-key" => {
            return batch(OrderKind::NextKeysOrdered, BatchRequest::NextKeys { holders, size: keys::size(&form)? });
        }
        "cancel-next-key" => return batch(OrderKind::NextKeyCancelled, BatchRequest::CancelNextKeys(holders)),
        "next-csr" => {
            let row = app.sites.keys_of(credential).await?;
            let bytes = app.sites.next_csr(&row).await?.pem.into();
            return Ok(download(Download { name: format!("{}-next.csr", row.holder.holder), bytes }));
        }
        "rename" => return person::rename(&app, credential, &form).await,
        "destroy" => return destroy(&app, credential, holder, reasons::chosen(&form)?).await,
        "withdraw-mark" => {
            let (named, key) = (CredentialRef::Credential(credential), form.required("key")?);
            app.known_desk().withdrawal(&named, Some(key)).await?.ok_or_else(Failure::not_found)?
        }
        "resume" => OrderCommand::Resume { credential },
        "note" => OrderCommand::Annotate { credential, note: form.text("note").parse()? },
        "suspend-card" => OrderCommand::SuspendBinding { credential, card: form.required("card")? },
        "resume-card" => OrderCommand::ResumeBinding { credential, card: form.required("card")? },
        "unbind" => OrderCommand::UnbindAuthenticator { credential, card: form.required("card")? },
        _ => return Err(Failure::not_found()),
    };
    offer_order(&app, Tab::Holders, command, holder).await
}

async fn destroy(app: &App, credential: CredentialId, holder: Option<Name>, reason: StopReason) -> Reply {
    let command = OrderCommand::Destroy { credential };
    let (offer, inbox) =
        (ApprovalOffer::new(Tab::Holders, OrderKind::CredentialDestroyed.title()), app.inbox_for(true).await?);
    let request = Box::pin(inbox.desk().give_reason(Request::for_holder(command, holder, None), reason, &Silent)).await;
    let is_marked = request.command().is_some_and(|command| command.leaked_key().is_some());
    let mut offer = offer.requests(inbox.desk(), vec![request]).await?;
    if reason == StopReason::Leak && !is_marked {
        offer = offer.details(|page| banner(Tone::Warning, &page.say(&Unmarked::VersionUnknown.text())));
    }
    Ok(app.offer(offer))
}

async fn close_session(State(app): State<Arc<App>>, form: PostedForm) -> Reply {
    offer_order(&app, Tab::Lists, OrderCommand::CloseSession { session: form.required("session")? }, None).await
}

/// Renders the actions that the holder's state and the officer's role allow.
pub(super) fn view(page: &Page, row: &HolderRow, summary: &KeySummary) -> Markup {
    let is_alive =
        !matches!(row.state, CredentialState::Generating | CredentialState::Revoked | CredentialState::Destroyed);
    let to = |action: &str| address((row.credential, &row.holder), action);
    let stop = |action: &str| {
        html! {
            form.actions method="post" action=(to(action)) {
                (page.token())
                (reasons::fields(page, page.t("理由", "Reason")))
                button.secondary.danger[action == "revoke"] { (page.t("内容を確認", "Review")) }
            }
        }
    };
    let certify = |request: &str| {
        html! {
            form.actions.spaced method="post" action=(to(request)) {
                (page.token()) button.secondary { (page.t("1. 発行要求（CSR）を保存", "1. Save the request (CSR)")) }
            }
            form.actions method="post" action=(to("certificate")) enctype="multipart/form-data" {
                (page.token())
                label.field.wide { (page.t("2. 認証局が発行した証明書", "2. The certificate that the CA issued")) input type="file" name="files" required; }
                (licence_field(page))
                button.secondary { (page.t("内容を確認", "Review")) }
            }
        }
    };
    let is_asked = |action: &str| page.query.text("do") == action;
    let has_leaked = summary.stops.marked_since(row.key).is_some();
    let status = summary.stops.marks.iter().filter(|mark| mark.withdrawal.is_none());
    let marked = BTreeSet::from_iter(status.map(|mark| mark.key));
    html! {
        @if is_alive && !row.cards.is_empty() && page.can(CommandClass::Suspend) {
            details open[is_asked("lost-card")] {
                summary { (page.t("カードを紛失した", "Lost card")) }
                p { (page.t("カードを停止すると、そのセッションも終了します。ほかのカードは引き続き使えます。", "Suspending a card ends its sessions. The holder's other cards keep working.")) }
                @if row.cards.len() == 1 { p { strong { (page.t("この加入者には、ほかのカードがありません。停止すると、署名できなくなります。", "This is her only card, so she will not be able to sign.")) } } }
                div.actions.spaced {
                    @for card in &row.cards {
                        @let digits = shortened(card);
                        (card_button(page, (row.credential, &row.holder), "suspend-card", *card, &page.t(format!("カード {digits} を停止"), format!("Suspend {digits}"))))
                    }
                }
                (runbooks::link(page, "binding-pending"))
            }
        }
        @if row.key.is_some() && !has_leaked && page.can(CommandClass::Suspend) {
            details {
                summary { (page.t("鍵が漏えいした", "The key has leaked")) }
                p { (page.t("直ちに一時停止し、この鍵を二度と使えないようにします。加入者には次の鍵が必要になります。", "She is suspended at once, and this key never signs again. She then needs a next key.")) }
                (row_button(page, CommandClass::Suspend, &to("suspend"), ("reason-kind", StopReason::Leak.word()), page.t("内容を確認", "Review")))
            }
        }
        @if !marked.is_empty() && page.can(CommandClass::Destroy) {
            details {
                summary { (page.t("漏えいの記録を撤回する", "Withdraw the mark of a leak")) }
                p { (page.t("記録が誤りの場合に限ります。撤回しても、署名は再開されません。", "Do this only if the mark is a mistake. It resumes nothing.")) }
                @for key in &marked {
                    @let digits = shortened(key);
                    (row_button(page, CommandClass::Destroy, &to("withdraw-mark"), ("key", &key.to_string()), &page.t(format!("鍵 {digits} の記録を撤回"), format!("Withdraw the mark of {digits}"))))
                }
            }
        }
        @if is_alive && row.suspended_by_order && !has_leaked && page.can(CommandClass::Resume) {
            details open[is_asked("resume")] {
                summary { (page.t("再開する", "Resume")) }
                form method="post" action=(to("resume")) { (page.token()) button.secondary { (page.t("内容を確認", "Review")) } }
            }
        } @else if is_alive && !row.suspended_by_order && row.state != CredentialState::Generated && page.can(CommandClass::Suspend) {
            details { summary { (page.t("一時停止する", "Suspend")) } (stop("suspend")) }
        }
        @if is_alive && page.can(CommandClass::BindFirst) {
            details open[is_asked("rename")] {
                summary { (page.t("氏名を変更する", "Rename")) }
                form.actions method="post" action=(to("rename")) {
                    (page.token()) (person::names(page, Some(row))) button.secondary { (page.t("内容を確認", "Review")) }
                }
            }
        }
        @if is_alive {
            @if let Some(next) = summary.next {
                @if next.generated.is_some() && page.can(CommandClass::InstallCertificate) {
                    details open[is_asked("switch")] { summary { (page.t("次の鍵に切り替える", "Switch to the next key")) } (certify("next-csr")) }
                }
                @if page.can(CommandClass::Destroy) {
                    details {
                        summary { (page.t("次の鍵を取り消す", "Cancel the next key")) }
                        form method="post" action=(to("cancel-next-key")) { (page.token()) button.secondary { (page.t("内容を確認", "Review")) } }
                    }
                }
            } @else if summary.is_known && row.certificate.is_some() && page.can(CommandClass::NextKey) {
                details open[is_asked("next-key")] {
                    summary { (page.t("次の鍵で更新する", "Renew with a next key")) }
                    @if row.state == CredentialState::Active { p { (page.t("次の鍵の証明書を登録するまでは、現在の鍵で署名します。鍵が漏えいした場合は、先にそれを記録してください。", "The present key signs until the next key's certificate is installed. If it has leaked, report that first.")) } }
                    form.actions method="post" action=(to("next-key")) {
                        (page.token()) (keys::size_field(page)) button.secondary { (page.t("内容を確認", "Review")) }
                    }
                }
            }
        }
        @if is_alive && !has_leaked && page.can(CommandClass::InstallCertificate) {
            details open[is_asked("certificate")] {
                summary {
                    @if row.certificate.is_some() { (page.t("現在の鍵のまま証明書を更新する", "Renew the certificate of the present key")) }
                    @else { (page.t("証明書を登録する", "Install a certificate")) }
                }
                (certify("csr"))
            }
        }
        @if (is_alive || row.state == CredentialState::Generating) && page.can(CommandClass::Revoke) {
            details open[is_asked("retire")] {
                summary { (page.t("利用を終了する（永久停止）", "Revoke and retire")) }
                p { (page.say(&Retirement::notice())) }
                (stop("revoke"))
            }
        } @else if row.state == CredentialState::Revoked && page.can(CommandClass::Destroy) {
            details open[is_asked("destroy")] {
                summary { (page.t("鍵を廃棄する", "Destroy the key")) }
                form.actions method="post" action=(to("destroy")) { (page.token()) (reasons::choice(page, page.t("理由", "Reason"))) button.secondary.danger { (page.t("内容を確認", "Review")) } }
            }
        }
        @if page.can(CommandClass::Enrol) {
            details {
                summary { (page.t("メモを追加する", "Add a note")) }
                form.actions method="post" action=(to("note")) {
                    (page.token())
                    label.field.wide { (page.t("メモ", "Note")) input name="note" required autocomplete="off"; }
                    button.secondary { (page.t("内容を確認", "Review")) }
                }
            }
        }
    }
}

fn address((credential, holder): (CredentialId, &Name), action: &str) -> String {
    format!("/holders/{credential}/{action}?holder={}", encode(holder.as_str()))
}

pub(super) fn card_button(
    page: &Page,
    owner: (CredentialId, &Name),
    action: &str,
    card: CertificateHash,
    label: &str,
) -> Markup {
    let class = match action {
        "resume-card" => CommandClass::Resume,
        "unbind" => CommandClass::Unbind,
        _ => CommandClass::Suspend,
    };
    row_button(page, class, &address(owner, action), ("card", &card.to_string()), label)
}

pub(super) fn close_button(page: &Page, session: SessionId) -> Markup {
    row_button(
        page,
        CommandClass::CloseSession,
        "/sessions/close",
        ("session", &session.to_string()),
        page.t("終了させる", "Close"),
    )
}

/// Renders a form of one button and one hidden field. An officer who does not approve its `class` gets none.
pub(super) fn row_button(
    page: &Page,
    class: CommandClass,
    action: &str,
    (name, value): (&str, &str),
    label: &str,
) -> Markup {
    html! {
        @if page.can(class) {
            form method="post" action=(action) { (page.token()) button.secondary name=(name) value=(value) { (label) } }
        }
    }
}
