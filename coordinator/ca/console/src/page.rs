//! The layout that all pages share.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::response::{IntoResponse as _, Response};
use http::request::Parts;
use maud::{DOCTYPE, Markup, PreEscaped, html};
use warifu_pages::{Language, Text};
use warifu_protocol::{ClusterRecord, CommandClass, OfficerEntry, OfficerRole, UnixMillis};

use crate::failure::Failure;
use crate::fields::Fields;
use crate::widgets::{Tone, banner, english, plain};
use crate::words;

/// What a view knows of the request. The router makes one for each request with the session's cookie.
#[derive(Clone)]
pub(crate) struct Page {
    pub(crate) language: Language,
    pub(crate) officer: OfficerEntry,
    /// The latest roster that was verified, whose policy says what she can do.
    pub(crate) cluster: Arc<ClusterRecord>,
    pub(crate) form_token: String,
    /// The beginning of all addresses. Views write them without it, and the layout adds it.
    pub(crate) root: String,
    /// The path and the query that show this page again.
    pub(crate) path: String,
    pub(crate) query: Fields,
    /// Rows of the work list that wait for this officer, as last counted.
    pub(crate) waiting: u64,
    pub(crate) now: UnixMillis,
}

/// A part of a page that is rendered later, in the language of that request.
pub(crate) type View = Box<dyn Fn(&Page) -> Markup + Send + Sync>;

/// An entry of the navigation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tab {
    Work,
    Overview,
    Holders,
    Batches,
    Lists,
    Officers,
    Audit,
}

impl Tab {
    /// Each tab with its path, its names, and its icon as an SVG path on a grid of 24.
    const ALL: &[(Self, &str, &str, &str, &str)] = &[
        (Self::Work, "/", "作業一覧", "Work list", "M3 7l2 2 4-4M3 17l2 2 4-4M13 7h8M13 17h8"),
        (Self::Overview, "/overview", "概況", "Overview", "M3 12h4l3-8 4 16 3-8h4"),
        (Self::Holders, "/holders", "加入者", "Holders", "M12 4a4 4 0 100 8 4 4 0 000-8zM4 20c1-6 15-6 16 0"),
        (Self::Batches, "/batches", "一括処理", "Batches", "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5"),
        (Self::Lists, "/lists/sessions", "一覧", "Lists", "M9 6h12M9 12h12M9 18h12M4 6h1M4 12h1M4 18h1"),
        (Self::Officers, "/officers", "担当者", "Officers", "M8 11a4 4 0 100 8 4 4 0 000-8zM11 12l9-8M16 8l3 3"),
        (Self::Audit, "/audit", "監査", "Audit", "M12 3l8 3v6c0 5-4 8-8 9-4-1-8-4-8-9V6zM9 12l2 2 4-4"),
    ];

    pub(crate) fn path(self) -> &'static str {
        Self::ALL.iter().find(|row| row.0 == self).map_or("/", |row| row.1)
    }
}

impl Page {
    /// Returns the text in this page's language.
    pub(crate) fn t<T>(&self, japanese: T, english: T) -> T {
        self.language.pick(japanese, english)
    }

    /// Returns true if her role approves orders of this class. A page offers her no other action.
    pub(crate) fn can(&self, class: CommandClass) -> bool {
        self.cluster.role_approves(self.officer.role, class)
    }

    /// Returns true if her role approves a first key of a kind that the key rules allow.
    pub(crate) fn can_enrol(&self) -> bool {
        self.can(CommandClass::FirstKey)
            || (self.cluster.key_rules().dealers && self.can(CommandClass::Import))
            || (self.cluster.key_rules().ed25519 && self.can(CommandClass::Enrol))
    }

    fn has(&self, tab: Tab) -> bool {
        match tab {
            Tab::Batches => self.can_enrol() || CommandClass::ALL.into_iter().any(|class| self.can(class)),
            Tab::Audit => self.officer.role != OfficerRole::Operator,
            _ => true,
        }
    }

    /// Renders a text that may contain users' input.
    pub(crate) fn say(&self, text: &Text) -> Markup {
        plain(text.get(self.language))
    }

    /// Renders the hidden field that every posted form needs.
    pub(crate) fn token(&self) -> Markup {
        html! { input type="hidden" name=(TOKEN_FIELD) value=(self.form_token); }
    }

    /// Returns a link to this page with one field of its query changed.
    pub(crate) fn link(&self, name: &str, value: &str) -> String {
        self.query.link(&self.path, name, value)
    }

    pub(crate) fn show(&self, tab: Tab, title: &str, content: &Markup) -> Response {
        self.layout(Some(tab), title, content, false).into_response()
    }

    /// As [`Self::show`], for a page that reloads itself.
    pub(crate) fn show_live(&self, tab: Tab, title: &str, content: &Markup) -> Response {
        self.layout(Some(tab), title, content, true).into_response()
    }

    pub(crate) fn show_failure(&self, failure: &Failure, is_of_form: bool) -> Response {
        let (back, label) = match is_of_form {
            true => (self.link("lang", ""), self.t("戻る", "Go back")),
            false => ("/".to_owned(), self.t("作業一覧へ", "Back to the work list")),
        };
        let content = html! {
            (self.failure(failure))
            p { a.button.secondary href=(back) { (label) } }
        };
        (failure.status, self.layout(None, self.t("エラー", "Error"), &content, false)).into_response()
    }

    /// Renders a failure inside a page.
    pub(crate) fn failure(&self, failure: &Failure) -> Markup {
        let cause = failure.cause.iter().flat_map(|cause| cause.lines());
        banner(Tone::Bad, &html! { strong { (self.say(&failure.text)) } (english(self.language, cause)) })
    }

    fn layout(&self, tab: Option<Tab>, title: &str, content: &Markup, is_live: bool) -> Markup {
        let (other_name, other_code) = self.t(("English", "en"), ("日本語", "ja"));
        let body = html! {
            a.skip href="#content" { (self.t("本文へ移動", "Skip to content")) }
            header {
                a.brand href="/" { span.mark aria-hidden="true" { "割" } "Warifu" }
                nav aria-label=(self.t("メニュー", "Main")) {
                    @for &(this, path, japanese, english, icon) in Tab::ALL.iter().filter(|row| self.has(row.0)) {
                        a href=(path) aria-current=[(Some(this) == tab).then_some("page")] {
                            svg viewBox="0 0 24 24" aria-hidden="true" { path d=(icon) {} }
                            (self.t(japanese, english))
                            @if this == Tab::Work && self.waiting > 0 { span.count { (self.waiting) } }
                        }
                    }
                }
                div.who {
                    p { strong { (self.officer.id) } " " span { (words::role(self.language, self.officer.role)) } }
                    a href=(self.link("lang", other_code)) lang=(other_code) { (other_name) }
                    form method="post" action="/leave" { (self.token()) button.link { (self.t("サインアウト", "Sign out")) } }
                }
            }
            main #content tabindex="-1" {
                h1 { (plain(title)) }
                (content)
                footer { (self.t("時刻は日本標準時です。", "Times are in Japan Standard Time.")) }
            }
        };
        // Quotes in text and in values are escaped, so only attributes match.
        let rooted = |page: String, attribute| {
            page.replace(&format!("{attribute}=\"/"), &format!("{attribute}=\"{}/", self.root))
        };
        PreEscaped(["href", "action"].into_iter().fold(document(self.language, title, is_live, &body).0, rooted))
    }
}

impl<S: Sync> FromRequestParts<S> for Page {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Failure> {
        parts.extensions.get::<Self>().cloned().ok_or_else(Failure::not_found)
    }
}

/// Renders the page for a browser without a session. It reveals nothing of the officer or the cluster.
pub(crate) fn locked(language: Language) -> Markup {
    let title = language.pick("コンソールはロックされています", "The console is locked");
    let body = html! {
        main.alone {
            h1 { span.mark aria-hidden="true" { "割" } (title) }
            p {
                (language.pick(
                    "コンソールを起動したターミナルに表示されたアドレスを、アドレスバーに貼り付けてください。アドレスは一度だけ使えます。\
                     ターミナルで Enter キーを押すと、新しいアドレスが表示されます。",
                    "Paste the address from the console's terminal into the address bar. Each address works once. \
                     Press Enter in that terminal to get a new one.",
                ))
            }
        }
    };
    document(language, title, false, &body)
}

fn document(language: Language, title: &str, is_live: bool, body: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang=(language.code()) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                @if is_live { meta http-equiv="refresh" content="1"; }
                title { (plain(title)) " · Warifu" }
                link rel="stylesheet" href=(STYLE_PATH);
            }
            body { (body) }
        }
    }
}

/// The name of the field with the session's form token.
pub(crate) const TOKEN_FIELD: &str = "token";
pub(crate) const STYLE_PATH: &str = "/style.css";
