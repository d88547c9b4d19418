//! An officer at her console, who can only press what a page offers.

use anyhow::{Context as _, ensure};
use warifu_console::{ConsoleConfig, Serving};
use warifu_testkit::http;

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
        let mut browser = Self {
            console,
            host: host.to_owned(),
            cookie: String::new(),
            page: String::new(),
            clicks: 0,
            passphrases: 0,
        };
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

    /// Submits the form whose action begins like this, as the page has filled it in. A password field takes a click too.
    ///
    /// The form is sent twice, as by a double click.
    pub(crate) async fn press(&mut self, action: &str, passphrase: &str) -> anyhow::Result<()> {
        let start = self.page.find(&format!("action=\"{action}")).with_context(|| self.page.clone())?;
        let (form, _) = self.page[start..].split_once("</form>").context("a whole form")?;
        ensure!(form.contains("<button"), "{form}");
        let mut fields = Vec::new();
        for (input, _) in form.split("<input").skip(1).filter_map(|rest| rest.split_once('>')) {
            let name = after(input, "name=\"")?;
            if input.contains("type=\"password\"") {
                self.clicks += 1;
                self.passphrases += 1;
                fields.push(format!("{name}={passphrase}"));
            } else if !input.contains("type=\"checkbox\"") || input.contains(" checked") {
                fields.push(format!("{name}={}", after(input, "value=\"")?));
            }
        }
        self.clicks += 1;
        let request = format!("POST {}", after(form, "action=\"")?);
        self.send(&request, &fields.join("&"))?;
        let answer = self.send(&request, &fields.join("&"))?;
        self.console.finish().await;
        self.open(after(&answer, "location: ")?)
    }

    fn send(&self, request: &str, form: &str) -> anyhow::Result<String> {
        let origin = format!("origin: http://{}", self.host);
        let cookie = format!("cookie: {}", self.cookie);
        let headers = [&origin, &cookie, "content-type: application/x-www-form-urlencoded"];
        Ok(http::send(self.host.parse()?, request, &headers, form)?.text())
    }
}

fn after<'a>(text: &'a str, start: &str) -> anyhow::Result<&'a str> {
    let value = text.split(start).nth(1).and_then(|rest| rest.split([';', '"', '\r']).next());
    value.with_context(|| format!("no {start} in {text}"))
}
