//! The layout of all pages. They use no scripts.

use axum::response::IntoResponse;
use http::header::CONTENT_TYPE;
use maud::{DOCTYPE, Markup, html};
use warifu_pages::{Language, Localize as _};

use crate::shared::error_body::ErrorBody;
use crate::shared::page_texts::PageText;

/// Wraps content in the page layout. With `refresh`, the page loads a URL after some seconds. `here` is the path and
/// query that the language switch submits; without a path, the page has no switch.
pub(crate) fn page(
    language: Language,
    refresh: Option<(u32, &str)>,
    here: (&str, &[(&str, &str)]),
    content: &Markup,
) -> Markup {
    let (name, code) = match language {
        Language::Japanese => ("English", "en"),
        Language::English => ("日本語", "ja"),
    };
    html! {
        (DOCTYPE)
        html lang=(language.code()) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                @if let Some((seconds, url)) = refresh { meta http-equiv="refresh" content=(format!("{seconds}; url={url}")); }
                title { (PageText::Title.localize(language)) }
                link rel="stylesheet" href="/style.css";
            }
            body {
                header {
                    h1 { (PageText::Title.localize(language)) }
                    @if !here.0.is_empty() {
                        form action=(here.0) {
                            (hidden(here.1))
                            button.link name="lang" value=(code) lang=(code) { (name) }
                        }
                    }
                }
                (content)
            }
        }
    }
}

pub(crate) fn hidden(fields: &[(&str, &str)]) -> Markup {
    html! { @for (name, value) in fields { input type="hidden" name=(name) value=(value); } }
}

pub(crate) fn localized(language: Language, failure: &ErrorBody) -> String {
    language.pick(&failure.ja, &failure.en).clone()
}

/// Renders an error with its code and its detail.
pub(crate) fn refusal(language: Language, failure: &ErrorBody) -> Markup {
    html! {
        p.banner.bad role="alert" { (localized(language, failure)) }
        p.quiet { code #code { (failure.code) } }
        @if let Some(detail) = &failure.detail { details { summary { (PageText::ForSupport.localize(language)) } (detail) } }
    }
}

pub(crate) async fn style() -> impl IntoResponse {
    ([(CONTENT_TYPE, "text/css; charset=utf-8")], include_str!("style.css"))
}
