//! A gateway for the clinic and the pharmacy, and the clinic's machines, as processes.

use std::fs;

use rustix::process::{Pid, Signal, kill_process};
use warifu_client::card::{Card as _, Pin, PinState, SoftwareCard};
use warifu_testkit::ensure_eq;

use super::web::{Browser, Page};
use super::*;

pub(super) const CLINIC: &str = LocalCluster::CLINIC;
pub(super) const PHARMACY: &str = LocalCluster::PHARMACY;
/// The headers with which a browser comes from the pages of two applications. Nothing connects to those origins.
pub(super) const FROM_EHR: &str = "referer: https://ehr.example/";
pub(super) const FROM_PHARMACY: &str = "referer: https://pharmacy.example/";

/// A `warifu … serve` that has started. It is killed when it is dropped.
pub(crate) struct Served {
    pub(super) child: Guarded,
    pub(super) line: String,
}

impl Served {
    pub(super) fn start(noun: &str, config: &Path) -> anyhow::Result<Self> {
        Self::start_as(Command::new(WARIFU), noun, config)
    }

    pub(crate) fn start_as(mut command: Command, noun: &str, config: &Path) -> anyhow::Result<Self> {
        let log = config.with_extension("log");
        command.args([noun, "serve", "--config"]).arg(config).stdin(Stdio::null()).stdout(Stdio::piped());
        let child = command.stderr(File::options().create(true).append(true).open(&log)?).spawn()?;
        let mut served = Self { child: Guarded(child), line: String::new() };
        BufReader::new(served.child.0.stdout.take().context("its output")?).read_line(&mut served.line)?;
        ensure!(!served.line.is_empty(), "{}", fs::read_to_string(log)?);
        Ok(served)
    }

    pub(super) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child.0), signal)?)
    }

    /// Waits until a page of its plain HTTP listener has this status and text.
    pub(super) fn shows(&self, path: &str, status: u16, text: &str) -> anyhow::Result<()> {
        let address = self.address()?;
        let get = || http::send(address, &format!("GET {path}"), &["accept-language: en"], "");
        let shown = wait_for(text, || get().ok().filter(|page| page.status == status && page.body.contains(text)));
        shown.map(drop).with_context(|| format!("{path}: {:?}", get().map(|page| page.text())))
    }

    /// Returns the address of its plain HTTP listener.
    pub(crate) fn address(&self) -> anyhow::Result<SocketAddr> {
        let address = self.line.split("http://").nth(1).and_then(|rest| rest.split('/').next());
        Ok(address.with_context(|| format!("no address in {}", self.line))?.parse()?)
    }

    pub(super) fn http(&self) -> anyhow::Result<String> {
        Ok(format!("http://{}", self.address()?))
    }
}

pub(crate) struct Hospital {
    pub(crate) directory: PathBuf,
    pub(super) url: String,
    pub(super) mutual_url: String,
    pub(super) agent_url: String,
    /// A browser without cookies.
    pub(super) fresh: Browser,
}

impl Hospital {
    /// Writes the settings in the directory `hospital`, for a gateway that reaches the cluster directly.
    pub(crate) fn of(run: &Running) -> anyhow::Result<Self> {
        Self::configure(run, "hospital", &run.cluster.url())
    }

    /// Writes the settings of a gateway that reaches the cluster at `coordinator`, and those of the clinic's machines.
    pub(crate) fn configure(run: &Running, name: &str, coordinator: &str) -> anyhow::Result<Self> {
        let directory = run.path(name);
        fs::create_dir_all(&directory)?;
        let [ca, certificate, key] = ["ca.pem", "https.crt", "https.key"].map(|name| directory.join(name));
        warifu_trial::pki::create_https(&["127.0.0.1".to_owned()], &ca, &certificate, &key)?;
        let [public, mutual, agent] = warifu_trial::cluster::free_addresses(3)?[..] else {
            anyhow::bail!("three ports")
        };
        let [clinic, pharmacy, platform] =
            [LocalCluster::CLIENT_CLINIC, LocalCluster::CLIENT_PHARMACY, LocalCluster::CLIENT_OPERATIONS]
                .map(|name| run.cluster.identity(name));
        let (genesis, url) = (run.cluster.genesis_file(), format!("https://{public}"));
        let gateway = json!({
            "url": url, "state": "state", "genesis": genesis, "metrics": "127.0.0.1:0", "agent_port": agent.port(),
            "https": { "listen": public, "mutual_listen": mutual, "certificate": "https.crt", "key": "https.key" },
            "coordinators": {
                "urls": [coordinator], "ca": run.cluster.ca_file(), "proxy": "none",
                "certificate": clinic.files.certificate, "key": clinic.files.key,
            },
            "facilities": [
                { "id": CLINIC, "terminal_key": run.clinic, "holders_by_card": true },
                {
                    "id": PHARMACY, "terminal_key": run.pharmacy, "holders": [{ "name": "sato" }],
                    "client": { "certificate": pharmacy.files.certificate, "key": pharmacy.files.key },
                },
            ],
            "applications": [
                { "name": "ehr", "facilities": [CLINIC], "origins": ["https://ehr.example"] },
                { "name": "pharmacy", "facilities": [PHARMACY], "origins": ["https://pharmacy.example"] },
                { "name": "desktop", "facilities": [CLINIC], "desktop": true },
                { "name": "platform", "facilities": [CLINIC, PHARMACY], "desktop": true, "spki": platform.spki },
            ],
        });
        fs::write(directory.join("gateway.toml"), toml::to_string(&gateway)?)?;
        let machine = json!({
            "listen": agent, "genesis": genesis, "cards": ["absent.json", "reader.json"],
            "gateways": [{ "url": url, "ca": "ca.pem", "facilities": [CLINIC], "label": "見本病院 <1>", "proxy": "none" }],
        });
        fs::write(directory.join("agent.toml"), toml::to_string(&machine)?)?;
        let (mutual_url, agent_url) = (format!("https://{mutual}"), format!("http://{agent}"));
        Ok(Self { url, mutual_url, agent_url, fresh: Browser::new(&ca, None)?, directory })
    }

    pub(crate) fn start_gateway(&self) -> anyhow::Result<Served> {
        Served::start("gateway", &self.directory.join("gateway.toml"))
    }

    /// Changes the gateway's settings.
    pub(super) fn edit(&self, edit: impl FnOnce(&mut Value)) -> anyhow::Result<()> {
        self.copy_settings("gateway.toml", "gateway.toml", edit)
    }

    pub(crate) fn copy_settings(&self, from: &str, to: &str, edit: impl FnOnce(&mut Value)) -> anyhow::Result<()> {
        let mut settings = toml::from_str(&fs::read_to_string(self.directory.join(from))?)?;
        edit(&mut settings);
        Ok(fs::write(self.directory.join(to), toml::to_string(&settings)?)?)
    }

    /// Changes the gateway's settings, and waits until it has read them.
    pub(super) fn reload(&self, gateway: &Served, edit: impl FnOnce(&mut Value)) -> anyhow::Result<()> {
        let count = || {
            let log = self.log();
            log.matches("SIGHUP: reloaded the facilities").count() + log.matches("configuration is invalid").count()
        };
        let before = count();
        self.edit(edit)?;
        gateway.signal(Signal::HUP)?;
        wait_for("the gateway reloads", || (count() > before).then_some(()))
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.directory.join("gateway.log")).unwrap_or_default()
    }

    pub(super) fn token(&self, application: &str) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.directory.join(format!("state/tokens/{application}.token")))?)
    }

    pub(crate) fn start_machine(&self) -> anyhow::Result<Served> {
        Served::start("terminal", &self.directory.join("agent.toml"))
    }

    /// Puts a holder's card on the machine's reader, and returns its PIN.
    pub(crate) fn insert(&self, holder: &Holder) -> anyhow::Result<String> {
        fs::copy(&holder.card_file, self.directory.join("reader.json"))?;
        Ok(fs::read_to_string(&holder.pin_file)?)
    }

    /// Returns the card on the machine's reader.
    pub(super) fn card(&self) -> anyhow::Result<SoftwareCard> {
        Ok(SoftwareCard::open(&self.directory.join("reader.json"))?)
    }

    /// Checks that `steps` never ask the card to sign. It starts with one try used: a right PIN would restore that try,
    /// and a wrong one would use another.
    pub(super) fn without_signature(
        &self,
        pin: &str,
        steps: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        ensure!(self.card()?.sign(&Pin::new(wrong_pin(pin).to_owned())?, b"").is_err());
        let before = self.card()?.describe().pin_state;
        ensure!(before == PinState::Tries(2), "{before}");
        steps()?;
        ensure_eq!(self.card()?.describe().pin_state, before, "the card was asked to sign");
        Ok(())
    }

    /// Sends a request as an application does.
    pub(crate) fn call(
        &self,
        application: &str,
        request: &str,
        headers: &[&str],
        body: &Value,
    ) -> anyhow::Result<(u16, Value)> {
        let page = self.send(&self.url, &self.token(application)?, request, headers, body)?;
        Ok((page.status, serde_json::from_str(&page.body).unwrap_or_default()))
    }

    /// Sends a request as the EHR does.
    pub(crate) fn ask(&self, request: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        self.call("ehr", request, &[], body)
    }

    /// Sends a request to the gateway as a machine does.
    pub(super) fn post(&self, path: &str, body: &Value) -> anyhow::Result<Page> {
        self.fresh.clone().send("POST", &format!("{}{path}", self.url), &[], &body.to_string())
    }

    pub(super) fn send(
        &self,
        origin: &str,
        token: &str,
        request: &str,
        headers: &[&str],
        body: &Value,
    ) -> anyhow::Result<Page> {
        let (method, path) = request.split_once(' ').context("a path")?;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.fresh.clone().send(method, &format!("{origin}{path}"), &[headers, &[&bearer(token)]].concat(), &body)
    }

    pub(crate) fn sign(&self, application: &str, holder: &str, id: &str) -> anyhow::Result<(u16, Value)> {
        self.call(application, "POST /v1/sign", &[], &document(holder, id))
    }

    /// Asks for a login of one hour.
    pub(super) fn login_url(&self, application: &str, holder: &str) -> anyhow::Result<String> {
        let answer = self.call(application, "POST /v1/sessions", &[], &json!({ "holder": holder, "hours": 1 }))?;
        must_fail_with(&answer, "login-needed", "login")?;
        Ok(answer.1["login_url"].as_str().context("a URL")?.to_owned())
    }

    /// Begins a login from the EHR in a new browser, as far as the PIN page.
    pub(super) fn pin_page(&self, holder: &str) -> anyhow::Result<(Browser, Page)> {
        let mut browser = self.fresh.clone();
        let page = browser.open(&self.login_url("ehr", holder)?, &[FROM_EHR])?;
        Ok((browser, page))
    }

    pub(crate) fn log_in(&self, name: &str, holder: &Holder) -> anyhow::Result<()> {
        let (pin, (mut browser, page)) = (self.insert(holder)?, self.pin_page(name)?);
        browser.finish_login(&page, &pin)?.must_say("You are logged in.")
    }
}

/// Returns the text of all files below a path.
pub(super) fn contents(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| contents(&entry.path())).collect(),
        Err(_) => String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned(),
    }
}

/// Returns true if a prescription or a session's key lies below a path.
pub(super) fn has_secrets(path: &Path) -> bool {
    let text = contents(path);
    text.contains("<PrescriptionDocument") || text.contains("warifu-session-v1")
}

pub(super) fn wrong_pin(right: &str) -> &'static str {
    if right == "0000" { "1111" } else { "0000" }
}
