//! The status page for reception staff. It refreshes automatically.

use std::sync::Arc;

use axum::extract::State;
use maud::{Markup, html};
use warifu_agent_core::Metadata;
use warifu_client::clock::now;
use warifu_pages::{Language, Localize as _};
use warifu_protocol::{DocumentId, DocumentKind, Name};

use crate::agent::app::App;
use crate::agent::pages::{
    HOME, Wanted, card_warning, certificate, clock_time, day, handover_link, home_address, label, waiting_cards,
};
use crate::agent::{apply, folder_page, relay};
use crate::shared::activity::Wait;
use crate::shared::error_body::ErrorBody;
use crate::shared::error_texts::Message;
use crate::shared::layout::{localized, page};
use crate::shared::messages::StatusResponse;
use crate::shared::page_texts::PageText;

pub(crate) async fn home(State(app): State<Arc<App>>, Wanted(language): Wanted) -> Markup {
    // The CA may have ended a session. The page does not wait for the answer: a later refresh shows it.
    let own = Arc::clone(&app);
    tokio::spawn(async move { own.agent.check_next_session().await });
    let (status, signed) = (app.agent.status().await, app.agent.stores.results.signed_today(now()));
    let mut waiting = Vec::new();
    for (folder, state) in &app.agent.folders {
        let files = state.lock().waiting.clone();
        let id = |path| app.file_ids.as_ref()?.in_folder(&app.agent, folder, path);
        waiting.extend(files.iter().map(|(file, wait)| (&folder.holder, id(&file.path), *wait)));
    }
    let content = html! {
        (banners(&app, &status, &waiting, language))
        (signers(&app, &status, language))
        (waiting_files(&app, &waiting, language))
        (not_signed(&app, &waiting, language))
        (today(&app, &signed, language))
        (apply::link(&app, language))
        p { (handover_link(language, None)) }
        @if !app.agent.config.gateways.is_empty() { (relay::logout_link(language)) }
    };
    page(language, Some((REFRESH_SECONDS, &home_address(language))), HOME, &content)
}

/// A file in a folder of this holder.
type Waiting<'a> = (&'a Name, Option<DocumentId>, Wait);

/// Renders a banner for each problem that blocks signing or soon will, or one that says that there is none.
fn banners(app: &App, status: &StatusResponse, waiting: &[Waiting<'_>], language: Language) -> Markup {
    let for_support =
        |detail: &str| html! { details { summary { (PageText::ForSupport.localize(language)) } (detail) } };
    let mut problems = Vec::new();
    if let Some(failure) = app.agent.stores.disk.failure() {
        problems.push(html! { (Message::Disk.localize(language)) (for_support(&failure)) });
    } else if !status.cluster.reachable {
        problems.push(html! { (PageText::Unreachable.localize(language)) });
    } else if !status.cluster.reasons.is_empty() {
        problems.push(
            html! { (PageText::ClusterProblem.localize(language)) (for_support(&status.cluster.reasons.join("; "))) },
        );
    }
    if status.clock_wrong {
        problems.push(html! { (language.pick("このパソコンの時計が合っていません。時計を合わせてください。", "This computer's clock is wrong. Correct it.")) });
    }
    for folder in &status.folders {
        if let Some(problem) = &folder.problem {
            problems.push(html! { (PageText::FolderUnusable.localize(language)) (folder.path) (for_support(problem)) });
        }
    }
    let to_release =
        app.agent.folders.iter().map(|(folder, state)| folder_page::banner(folder, &state.lock(), language));
    problems.extend(to_release.flatten());
    for state in app.agent.holders() {
        let holder = &state.config.name;
        let problem = match state.session(|session| session.is_nearly_used_up().then(|| session.remaining())).flatten()
        {
            Some(0) => localized(language, &ErrorBody::session_used_up()),
            Some(remaining) => PageText::FewLeft { count: remaining as usize }.localize(language),
            None if waiting.iter().any(|(whose, _, wait)| *whose == holder && *wait == Wait::Login) => language
                .pick(
                    "ログインを待っているファイルがあります。ログインしてください。",
                    "Files are waiting to be signed. Log in.",
                )
                .to_owned(),
            None => continue,
        };
        problems.push(html! { (label(app, holder)) ": " (problem) });
    }
    html! {
        @for problem in &problems { div.banner.bad role="status" { (problem) } }
        @if problems.is_empty() {
            p.banner.good role="status" { (if status.sessions.is_empty() { PageText::Nobody } else { PageText::AllWell }.localize(language)) }
        }
        @if !status.roster.problems.is_empty() {
            div.banner.quiet role="status" {
                (language.pick(
                    "認証局の一覧を更新できないため、確認済みの一覧を使っています。この表示が続く場合は、サポートに連絡してください。",
                    "The list of certification authorities cannot be updated, so the last verified one is in use. If this lasts, contact support.",
                ))
                (for_support(&status.roster.problems.join("; ")))
            }
        }
    }
}

fn signers(app: &App, status: &StatusResponse, language: Language) -> Markup {
    let form = app.logouts.issue(());
    html! {
        h2 { (language.pick("署名者", "Signers")) }
        @for state in app.agent.holders() {
            @let holder = &state.config.name;
            @let session = status.sessions.iter().find(|session| session.holder == *holder);
            @let no_card = status.cards.iter().find(|card| card.holder == *holder).and_then(|card| card.failure.as_ref());
            section.card {
                div {
                    p { strong { (label(app, holder)) } }
                    p.quiet {
                        @if let Some(session) = session {
                            (PageText::LoggedInUntil { time: clock_time(session.not_after) }.localize(language))
                            @if session.renew { " " strong { (language.pick("まもなく終了します", "expires soon")) } }
                        } @else { (language.pick("ログインしていません", "not logged in")) }
                        @if let Some(ends) = session.and_then(|session| session.certificate_ends).filter(|ends| *ends < now().plus(CERTIFICATE_NOTICE_MILLIS)) {
                            " · " strong { (language.pick("証明書の有効期限 ", "the certificate expires on ")) (day(ends)) }
                        }
                        @if let Some(failure) = no_card.filter(|_| session.is_none_or(|session| session.renew)) {
                            " · " (localized(language, failure))
                        }
                    }
                    (certificate(app, holder, language))
                    (waiting_cards(language, &state.signer.details().waiting_cards, Some(holder)))
                    (card_warning(language, state.signer.details().renewal_to_prepare(now()), Some(holder)))
                }
                div.actions {
                    @if session.is_none_or(|session| session.renew) {
                        a.button href=(format!("/login?holder={holder}&lang={}", language.code())) {
                            @if session.is_some() { (language.pick("延長する", "Renew")) } @else { (PageText::LogIn.localize(language)) }
                        }
                    }
                    @if state.has_session() {
                        form method="post" action="/logout" {
                            input type="hidden" name="holder" value=(holder);
                            input type="hidden" name="lang" value=(language.code());
                            input type="hidden" name="form" value=(form);
                            button.plain { (PageText::LogOut.localize(language)) }
                        }
                    }
                }
            }
        }
        @if app.agent.config.holders_by_card {
            p { a.button href={ "/login?lang=" (language.code()) } { (language.pick("カードでログイン", "Log in with your card")) } }
        }
    }
}

fn waiting_files(app: &App, waiting: &[Waiting<'_>], language: Language) -> Markup {
    html! {
        @if !waiting.is_empty() {
            h2 { (PageText::Waiting.localize(language)) }
            table {
                (column_titles(&[PageText::Signer, PageText::Reference, PageText::Reason], language))
                tbody {
                    @for (holder, id, wait) in waiting.iter().take(ROWS_MAX) {
                        tr {
                            td { (label(app, holder)) }
                            td.id { (id.as_ref().map_or(UNKNOWN, DocumentId::as_str)) }
                            td { (folder_page::reason(*wait, language)) }
                        }
                    }
                }
            }
        }
    }
}

fn not_signed(app: &App, waiting: &[Waiting<'_>], language: Language) -> Markup {
    let mut refusals = app.agent.refusals.today(now());
    refusals.retain(|refusal| {
        !waiting
            .iter()
            .any(|(holder, id, _)| refusal.holder.as_ref() == Some(holder) && id.is_some() && *id == refusal.id)
    });
    html! {
        @if !refusals.is_empty() {
            h2 { (language.pick("本日署名されなかった文書", "Not signed today")) }
            table {
                (column_titles(&[PageText::Time, PageText::Signer, PageText::Reference, PageText::Reason], language))
                tbody {
                    @for refusal in &refusals {
                        tr {
                            td { (clock_time(refusal.at)) }
                            td { @if let Some(holder) = &refusal.holder { (label(app, holder)) } @else { (UNKNOWN) } }
                            td.id { (refusal.id.as_ref().map_or(UNKNOWN, DocumentId::as_str)) }
                            td { (localized(language, &refusal.failure)) " " span.quiet { (refusal.failure.code) } }
                        }
                    }
                }
            }
        }
    }
}

fn today(app: &App, signed: &[Metadata], language: Language) -> Markup {
    html! {
        h2 { (language.pick("本日の署名", "Signed today")) }
        @if signed.is_empty() {
            p.quiet { (language.pick("本日の署名はまだありません。", "No documents have been signed today.")) }
        } @else {
            table {
                (column_titles(&[PageText::Time, PageText::Document, PageText::Signer, PageText::Reference], language))
                tbody {
                    @for metadata in signed.iter().take(ROWS_MAX) {
                        tr {
                            td { (clock_time(metadata.signing_time)) }
                            td { @match metadata.reference.kind {
                                DocumentKind::Prescription => (language.pick("処方箋", "Prescription")),
                                DocumentKind::Dispensing => (language.pick("調剤情報", "Dispensing")),
                            } }
                            td { (label(app, &metadata.reference.holder)) }
                            td { (metadata.reference.id) }
                        }
                    }
                }
            }
            p.quiet { (PageText::InAll { count: signed.len() }.localize(language)) }
        }
    }
}

fn column_titles(titles: &[PageText], language: Language) -> Markup {
    html! { thead { tr { @for title in titles { th { (title.localize(language)) } } } } }
}

/// Placeholder for a missing id. The file name is not shown, since it may be a patient's name.
const UNKNOWN: &str = "—";
/// Refresh interval of the status page.
const REFRESH_SECONDS: u32 = 20;
/// Maximum rows per table. The total of signed documents includes the rest.
const ROWS_MAX: usize = 100;
/// Time to get a new certificate from the CA.
const CERTIFICATE_NOTICE_MILLIS: u64 = 60 * 24 * 60 * 60 * 1000;

#[cfg(test)]
mod tests {
    use warifu_protocol::UnixMillis;

    use super::*;

    #[test]
    fn times_are_japans() {
        assert_eq!(clock_time(UnixMillis(1_798_729_200_000)), "00:00");
        assert_eq!(clock_time(UnixMillis(1_798_729_200_000 - 60_000)), "23:59");
        assert_eq!([0, 1000].map(|before| day(UnixMillis(1_798_729_200_000 - before))), ["2027-01-01", "2026-12-31"]);
    }
}
