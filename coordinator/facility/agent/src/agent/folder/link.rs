//! The file in each folder that leads to the folder's page, with its token.

use std::net::SocketAddr;

use maud::{DOCTYPE, html};

pub(crate) const PATH: &str = "/files";
pub(crate) const LINK_FILE: &str = "files.html";

/// Returns the content of [`LINK_FILE`].
pub(super) fn content(agent: SocketAddr, token: &str) -> String {
    let url = format!("http://{agent}{PATH}?token={token}");
    let page = html! {
        (DOCTYPE)
        meta charset="utf-8";
        meta http-equiv="refresh" content={ "0; url=" (url) };
        title { "署名待ちのファイル / Waiting files" }
        a href=(url) { "署名待ちのファイル / Waiting files" }
    };
    page.into_string()
}
