//! An HTTP client with a browser's cookies, for servers on this machine.

use std::collections::BTreeMap;
use std::sync::Arc;

use rustls::{ClientConfig, ClientConnection, StreamOwned};
use warifu_trial::cluster::ClientFiles;

use super::*;
use crate::cluster::lies::relay::client_tls;

#[derive(Clone)]
pub(super) struct Browser {
    tls: Arc<ClientConfig>,
    /// The cookies of the gateway and of the agent, by their scheme.
    cookies: BTreeMap<String, String>,
}

#[derive(Debug)]
pub(super) struct Page {
    pub(super) url: String,
    pub(super) status: u16,
    pub(super) head: String,
    pub(super) body: String,
}

impl Browser {
    pub(super) fn new(ca: &Path, client: Option<&ClientFiles>) -> anyhow::Result<Self> {
        Ok(Self { tls: client_tls(ca, client)?, cookies: BTreeMap::new() })
    }

    pub(super) fn send(&mut self, method: &str, url: &str, headers: &[&str], body: &str) -> anyhow::Result<Page> {
        let (scheme, rest) = url.split_once("://").context("a URL")?;
        let (host, path) = rest.split_at(rest.find('/').context("a path")?);
        let address: SocketAddr = host.parse()?;
        ensure!(address.ip().is_loopback(), "{url}");
        let cookie = self.cookies.get(scheme).map(|cookie| format!("cookie: other=1; {cookie}"));
        let (request, host) = (format!("{method} {path}"), format!("host: {host}"));
        let headers = [&[&host, "accept-language: en"], headers, cookie.as_deref().as_slice()].concat();
        let http::Response { status, head, body } = if scheme == "https" {
            let connection = ClientConnection::new(Arc::clone(&self.tls), address.ip().into())?;
            let mut stream = StreamOwned::new(connection, TcpStream::connect(address)?);
            http::write(&mut stream, &request, &headers, body)?;
            http::Response::read(stream)?
        } else {
            http::send(address, &request, &headers, body)?
        };
        let page = Page { url: url.to_owned(), status, head, body };
        let cookies =
            Vec::from_iter(page.head.lines().filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next()));
        if !cookies.is_empty() {
            self.cookies.insert(scheme.to_owned(), cookies.join("; "));
        }
        Ok(page)
    }

    pub(super) fn get(&mut self, url: &str) -> anyhow::Result<Page> {
        self.send("GET", url, &[], "")
    }

    /// Loads a URL and follows its redirects.
    pub(super) fn open(&mut self, url: &str, headers: &[&str]) -> anyhow::Result<Page> {
        let page = self.send("GET", url, headers, "")?;
        match page.header("location") {
            Some(next) => self.open(next, headers),
            None => Ok(page),
        }
    }

    /// Types a PIN into a page's form, and submits it.
    pub(super) fn submit(&mut self, page: &Page, pin: &str) -> anyhow::Result<Page> {
        self.submit_from(&page.origin(), page, pin)
    }

    /// Submits the PIN of a login at a gateway, and returns the page on which that ends.
    pub(super) fn finish_login(&mut self, page: &Page, pin: &str) -> anyhow::Result<Page> {
        let finish = self.submit(page, pin)?.next()?;
        self.get(&finish)
    }

    /// As [`Self::submit`], with a copy of the form on a page at `origin`.
    pub(super) fn submit_from(&mut self, origin: &str, page: &Page, pin: &str) -> anyhow::Result<Page> {
        let form = page.body.split_once("method=\"post\"").with_context(|| format!("no form: {page:?}"))?.1;
        let field = |input: &str| Some(format!("{}={}&", quoted(input, "name=")?, quoted(input, "value=")?));
        let fields: String = form.split("type=\"hidden\"").skip(1).filter_map(field).collect();
        let headers = [&format!("origin: {origin}"), FORM];
        let action = quoted(form, "action=").context("an action")?;
        self.send("POST", &format!("{}{action}", page.origin()), &headers, &format!("{fields}pin={pin}"))
    }
}

impl Page {
    fn origin(&self) -> String {
        self.url.splitn(4, '/').take(3).collect::<Vec<_>>().join("/")
    }

    /// Returns this page with another value in a hidden field of its forms.
    pub(super) fn with_field(&self, name: &str, value: &str) -> anyhow::Result<Self> {
        let before = format!("name=\"{name}\" value=");
        let old = quoted(&self.body, &before).with_context(|| format!("no field {name}: {self:?}"))?;
        let body = self.body.replace(&format!("{before}\"{old}\""), &format!("{before}\"{value}\""));
        Ok(Self { url: self.url.clone(), status: self.status, head: self.head.clone(), body })
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// Returns the URL to which a redirect or the page's link leads.
    pub(super) fn next(&self) -> anyhow::Result<String> {
        let next = self.header("location").or_else(|| quoted(&self.body, "id=\"next\" href="));
        Ok(next.with_context(|| format!("no next step: {self:?}"))?.replace("&amp;", "&"))
    }

    /// Returns the URL of the page's way back to the application.
    pub(super) fn back(&self) -> anyhow::Result<String> {
        let back = quoted(&self.body, "id=\"back\" href=");
        Ok(back.with_context(|| format!("no way back: {self:?}"))?.replace("&amp;", "&"))
    }

    pub(super) fn must_say(&self, text: &str) -> anyhow::Result<()> {
        ensure!(self.body.contains(text), "{text}: {self:?}");
        Ok(())
    }

    /// Checks that the page is a refusal with this code, and asks for no PIN.
    pub(super) fn must_refuse(&self, code: &str) -> anyhow::Result<()> {
        ensure!(self.status >= 400 && !self.body.contains("name=\"pin\""), "{code}: {self:?}");
        self.must_say(&format!("<code id=\"code\">{code}</code>"))
    }
}

fn quoted<'a>(text: &'a str, before: &str) -> Option<&'a str> {
    text.split_once(before)?.1.split('"').nth(1)
}
