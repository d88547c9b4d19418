//! An officer at her console, who can only press what a page offers.

use anyhow::{Context as _, ensure};
use warifu_console::{ConsoleConfig, Serving};
use warifu_testkit::http;

pub(crate) const FORM: &str = "content-type: application/x-www-form-urlencoded";

pub(crate) struct Browser {
    console: Serving,
    host: String,
    cookie: String,
    pub(crate) page: String,
    pub(crate) clicks: usize,
    pub(crate) passphrases: usize,
}

impl Browser {
    /// Starts a console, and opens its invitation.
    pub(crate) async fn enter(config: ConsoleConfig) -> anyhow::Result<Self> {
        let console = warifu_console::start(config).await?;
        let invitation = console.invite();
        let (host, entrance) = invitation.trim_start_matches("http://").split_once('/').context("an address")?;
        let (host, (cookie, page, clicks, passphrases)) = (host.to_owned(), Default::default());
        let mut browser = Self { console, host, cookie, page, clicks, passphrases };
        browser.cookie = after(&browser.send(&format!("GET /{entrance}"), "")?, "set-cookie: ")?.to_owned();
        Ok(browser)
    }

    pub(crate) fn open(&mut self, path: &str) -> anyhow::Result<()> {
        self.page = self.send(&format!("GET {path}"), "")?;
        Ok(())
    }

    /// Follows the link with this text.
    pub(crate) fn follow(&mut self, text: &str) -> anyhow::Result<()> {
        let (before, _) = self.page.split_once(&format!("\">{text}</a>")).with_context(|| self.page.clone())?;
        let path = before.rsplit('"').next().context("an address")?.to_owned();
        self.clicks += 1;
        self.open(&path)
    }

    /// Submits a form with the officer's passphrase, waits for its job, and opens the result.
    pub(crate) async fn press(&mut self, action: &str, passphrase: &str) -> anyhow::Result<()> {
        self.fill_in(action, &[("passphrase", passphrase)]).await
    }

    /// As [`Self::submit`], and then waits for the form's job and opens its result.
    pub(crate) async fn fill_in(&mut self, action: &str, typed: &[(&str, &str)]) -> anyhow::Result<()> {
        let next = self.submit(action, typed)?;
        self.console.finish().await;
        self.open(&next)?;
        // A dry run leads on to its review.
        match after(&self.page, "\nlocation: ") {
            Ok(review) => self.open(&String::from(review)),
            Err(_) => Ok(()),
        }
    }

    /// Submits the form whose action begins like this, with what the page has filled in and what the officer types. A
    /// password field takes a click too. Returns the address of the next page.
    ///
    /// The form is sent twice, as by a double click.
    pub(crate) fn submit(&mut self, action: &str, typed: &[(&str, &str)]) -> anyhow::Result<String> {
        let start = self.page.find(&format!("action=\"{action}")).with_context(|| self.page.clone())?;
        let (form, _) = self.page[start..].split_once("</form>").context("a whole form")?;
        ensure!(form.contains("<button"), "{form}");
        let is_offered = |name: &str| form.contains(&format!("name=\"{name}\""));
        let mut fields = Vec::from_iter(typed.iter().copied().filter(|(name, _)| is_offered(name)));
        let tags = form.split('<').filter(|tag| tag.starts_with("input") || tag.starts_with("button"));
        for (input, _) in tags.filter_map(|rest| rest.split_once('>')) {
            let Ok(name) = after(input, "name=\"") else { continue };
            if input.contains("type=\"password\"") {
                self.clicks += 1;
                self.passphrases += 1;
            }
            let is_unticked = input.contains("type=\"checkbox\"") && !input.contains(" checked");
            if !is_unticked && typed.iter().all(|(other, _)| *other != name) {
                fields.push((name, after(input, "value=\"").unwrap_or_default()));
            }
        }
        self.clicks += 1;
        let request = format!("POST {}", after(form, "action=\"")?);
        let body = Vec::from_iter(fields.iter().map(|(name, value)| format!("{name}={value}"))).join("&");
        self.send(&request, &body)?;
        Ok(after(&self.send(&request, &body)?, "location: ")?.to_owned())
    }

    fn send(&self, request: &str, form: &str) -> anyhow::Result<String> {
        self.send_with(request, &[FORM], form)
    }

    pub(crate) fn send_with(&self, request: &str, headers: &[&str], body: &str) -> anyhow::Result<String> {
        let (origin, cookie) = (format!("origin: http://{}", self.host), format!("cookie: {}", self.cookie));
        Ok(http::send(self.host.parse()?, request, &[&[&*origin, &cookie], headers].concat(), body)?.text())
    }
}

pub(crate) fn after<'a>(text: &'a str, start: &str) -> anyhow::Result<&'a str> {
    let value = text.split(start).nth(1).and_then(|rest| rest.split([';', '"', '\r']).next());
    value.with_context(|| format!("no {start} in {text}"))
}
