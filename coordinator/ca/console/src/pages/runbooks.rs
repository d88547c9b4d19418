//! The runbooks that the overview points to. They are built in, because an incident is a bad time to look for them.

use std::sync::Arc;

use axum::Router;
use axum::extract::Path;
use axum::routing::get;
use maud::{Markup, PreEscaped, html};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use crate::app::App;
use crate::page::{Page, Tab};
use crate::widgets::{empty, plain};

pub(super) fn routes() -> Router<Arc<App>> {
    Router::new().route(
        "/runbooks/{file}",
        get(async |page: Page, Path(file): Path<String>| {
            page.show(Tab::Overview, page.t("運用手順書", "Runbook"), &view(&page, &file))
        }),
    )
}

fn view(page: &Page, file: &str) -> Markup {
    let Some(text) = text(file.trim_end_matches(".md")) else {
        let hint = page.t("この手順書は、配布物の次の場所にあります。", "This runbook is in the distribution, at:");
        return html! { (empty(hint)) p { code { "deploy/runbooks/" (plain(file)) } } };
    };
    // The page has a first-level heading of its own.
    let rendered = render(&format!("#{text}"));
    html! { article.card lang=(if file.contains(".ja") { "ja" } else { "en" }) { (PreEscaped(rendered)) } }
}

/// Renders Markdown with an anchor at each heading. A link to a file that is not built in becomes its text and path.
fn render(text: &str) -> String {
    let source: Vec<_> = Parser::new_ext(text, Options::ENABLE_TABLES).collect();
    let (mut events, mut outside) = (Vec::new(), None::<String>);
    for (index, mut event) in source.iter().cloned().enumerate() {
        if let Event::Start(Tag::Heading { id, .. }) = &mut event {
            *id = Some(anchor(&source[index..]).into());
        }
        if let Event::Start(Tag::Link { dest_url, .. }) = &event
            && let Some(path) = dest_url.strip_prefix("../")
        {
            outside = Some(path.strip_prefix("../").map_or_else(|| format!("deploy/{path}"), str::to_owned));
        } else if let Some(path) = outside.take_if(|_| matches!(event, Event::End(TagEnd::Link))) {
            events.extend([Event::Text(" (".into()), Event::Code(path.into()), Event::Text(")".into())]);
        } else {
            events.push(event);
        }
    }
    let mut rendered = String::new();
    pulldown_cmark::html::push_html(&mut rendered, events.into_iter());
    rendered
}

/// Returns the anchor of the heading that begins these events, as GitHub spells it.
fn anchor(events: &[Event<'_>]) -> String {
    let mut title = String::new();
    for event in events.iter().take_while(|event| !matches!(event, Event::End(TagEnd::Heading(_)))) {
        if let Event::Text(text) | Event::Code(text) = event {
            title.push_str(text);
        }
    }
    title.retain(|character| character.is_alphanumeric() || " -_".contains(character));
    title.to_lowercase().replace(' ', "-")
}

/// Renders a link to a runbook.
pub(super) fn link(page: &Page, name: &str) -> Markup {
    let english = format!("Runbook: {}", if name == TRIAGE { "triage" } else { name });
    let is_translated = text(&format!("{name}.ja")).is_some();
    let japanese = if is_translated { (".ja.md", "運用手順書") } else { (".md", "運用手順書（英語）") };
    let (ending, label) = page.t(japanese, (".md", english.as_str()));
    html! { a href={ "/runbooks/" (name) (ending) } { (label) } }
}

macro_rules! runbooks {
    ($($name:literal),* $(,)?) => {
        pub(super) fn text(name: &str) -> Option<&'static str> {
            match name {
                $($name => Some(include_str!(concat!("../../../../../deploy/runbooks/", $name, ".md"))),)*
                _ => None,
            }
        }
    };
}

runbooks! {
    "README", "archive", "audit-log-broken", "audit-unwritable", "binding-pending", "budget-burn",
    "certificate-expiry", "change-roster", "clock-behind",
    "clock-doubted", "coordinator-down", "crl-stale",
    "culprit-named", "damaged-store", "dealing-machine",
    "disk-stalled", "end-a-key", "gateway-down", "holder-certificates-ending",
    "import-key", "kek", "key-generation", "keys-cannot-sign", "limit-near", "lost-disk", "no-leader", "node-alarm",
    "node-unconfirmed", "ocsp-down", "officer-key", "recover", "refresh-due", "restore",
    "rsa-refresh-stalled", "shares-missing", "slow-link",
    "new-ca", "new-coordinator", "snapshot-unvouched", "upgrade", "end-a-key.ja",
}

/// The runbook that finds the right one from a message.
pub(super) const TRIAGE: &str = "README";

#[cfg(test)]
mod tests {
    use super::render;

    #[test]
    fn a_heading_has_an_anchor() {
        let rendered = render("## 2. The `KEK` is read-only\nText");
        assert!(rendered.starts_with("<h2 id=\"2-the-kek-is-read-only\">"), "{rendered}");
    }

    #[test]
    fn a_link_out_of_the_runbooks_becomes_a_path() {
        for (link, expected) in [
            ("../sizing.md#limits", "a (<code>deploy/sizing.md#limits</code>)"),
            ("../../SECURITY.md", "a (<code>SECURITY.md</code>)"),
        ] {
            let rendered = render(&format!("[a]({link}) [b](kek.md)"));
            assert_eq!(rendered, format!("<p>{expected} <a href=\"kek.md\">b</a></p>\n"));
        }
    }
}
