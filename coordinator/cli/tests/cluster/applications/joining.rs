//! A clinic and its terminal join by orders, and no file of a coordinator or the registrar is edited.

use std::fs;
use std::process::Command;

use anyhow::ensure;
use warifu_console::ConsoleConfig;
use warifu_document::sample;
use warifu_testkit::{DAY, ensure_contains, ensure_eq, eventually, until};

use super::{Office, apply, text};
use crate::cluster::READY;
use crate::cluster::browser::Browser;
use crate::cluster::commands::Ended;
use crate::support::command::{Ends as _, write_secret};

const FACILITY: &str = "2710000009";

impl Office {
    /// Makes the TLS files of a new client.
    fn new_client(&self, client: &str) -> anyhow::Result<()> {
        let identity = rcgen::generate_simple_self_signed([client.to_owned()])?;
        fs::write(self.path(&format!("{client}.pem")), identity.cert.pem())?;
        Ok(write_secret(&self.path(&format!("{client}.key")), identity.signing_key.serialize_pem())?)
    }

    fn at(&self, client: &str, line: &str) -> Command {
        let mut command = self.command(line);
        command.env("WARIFU_CERT", format!("{client}.pem")).env("WARIFU_KEY", format!("{client}.key"));
        command
    }

    fn fails_at(&self, client: &str, line: &str) -> anyhow::Result<bool> {
        Ok(Ended::of(&mut self.at(client, line))?.code != Some(0))
    }

    /// Opens a page in the console of the officer at this place.
    pub(super) async fn console_at(&self, officer: usize, page: &str) -> anyhow::Result<Browser> {
        let (mut desk, officer_key) = (self.run.cluster.desk(READY), self.run.cluster.officers.files[officer].clone());
        desk.order_life_millis = DAY;
        let mut browser =
            Browser::enter(ConsoleConfig { port: 0, desk, officer_key, registrar: Some(self.desk.clone()) }).await?;
        browser.open(page)?;
        Ok(browser)
    }

    /// Fills in a form of the first operator's console, and signs what it leads to.
    async fn in_console(&self, page: &str, action: &str, typed: &[(&str, &str)]) -> anyhow::Result<String> {
        let mut browser = self.console_at(0, page).await?;
        browser.fill_in(action, typed).await?;
        let passphrase = fs::read_to_string(&self.run.cluster.officers.passphrase_file)?;
        browser.press("/review/", passphrase.trim()).await?;
        Ok(browser.page.clone())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clinic_joins_by_orders_signs_and_is_removed() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    office.run.holder("doctor", "Medical Doctor").await?;
    office.new_client("sakura")?;
    office.json("terminal new-key --out sakura-terminal.key")?;
    let place = format!("--facility {FACILITY} --terminal-key sakura-terminal.key");
    let request = format!("terminal request {place} --json");
    ensure!(office.fails_at("sakura", &request)?);

    office.json(&format!("facility enrol {FACILITY} +0"))?;
    let admit = "client admit sakura --role platform-and-portal --client-cert sakura.pem --inbox";
    office.json(&format!("{admit} +0"))?;
    ensure_eq!(office.json("client list")?, serde_json::json!([]));
    let reference = text(&office.json("officer inbox")?["orders"][0], "reference")?;
    office.json(&format!("work do {reference} +1"))?;
    until("it is listed", async || Ok(office.json("client list")?[0]["client"] == "sakura")).await?;
    office.new_client("ume")?;
    // The desk refuses these before anybody approves them.
    for (admission, cause) in [
        ("sakura --client-cert ume.pem", "already"),
        ("ume --client-cert sakura.pem", "sakura"),
        ("ume --client-cert ume.pem --facility 2710000008", "not enrolled"),
    ] {
        office.refused(&format!("client admit {admission} --role platform --order-out refused.json"), &[cause])?;
    }
    office.json(&format!("client add-facilities sakura {FACILITY} +0 +1"))?;
    ensure_eq!(office.json("client list --facilities")?[0]["facility"], FACILITY);

    let code = eventually(async || text(&office.at("sakura", &request).ends(0)?.json()?, "code")).await?;
    let mistyped = format!("{}{}", if code.starts_with('2') { '3' } else { '2' }, &code[1..]);
    office
        .command(&format!("terminal enrol --facility {FACILITY} --code {mistyped} +0"))
        .ends(1)?
        .out_has("fits no")?;
    let typed = [("facility", FACILITY), ("code", &code.to_lowercase())];
    office.in_console("/lists/terminals?lang=ja", "/clients/terminal", &typed).await?;
    let again = office.json(&format!("terminal enrol --facility {FACILITY} --code {code} +0"))?;
    ensure_eq!(again["lines"][0]["status"], "already-done");

    office.run.write("prescription.xml", sample::new_prescription())?;
    let login = format!("terminal login {place} --card doctor/card.json --pin-file doctor/pin --out session.json");
    office.at("sakura", &login).ends(0)?;
    // The sample is another clinic's.
    let sign =
        "terminal sign prescription.xml --session session.json --kind prescription --out signed.xml --waive facility";
    office.at("sakura", sign).ends(0)?;

    // A registrar that starts later learns of the portal too.
    office.crash().await?;
    office.card("applicant", super::NAME, 1)?;
    let apply = apply("applicant", 1, "--json");
    let application = eventually(async || text(&office.at("sakura", &apply).ends(0)?.json()?, "id")).await?;
    office.at("sakura", "registrar list").ends(1)?.err_has("portal")?;

    let page = office.in_console("/lists/clients", "/lists/clients", &[]).await?;
    ensure_contains!(page, "クラスターに適用されています");
    until("the coordinator refuses it", async || office.fails_at("sakura", &request)).await?;
    let status = format!("registrar status {application}");
    until("the registrar refuses it", async || office.fails_at("sakura", &status)).await?;
    ensure_eq!(office.json("client list")?[0]["removed"], true);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_security_officers_admit_a_desk() -> anyhow::Result<()> {
    let office = Office::open(1).await?;
    office.new_client("desk")?;
    let admit = "client admit desk-2 --role desk --client-cert desk.pem";
    office.refused(&format!("{admit} +0 +1"), &["security"])?;
    office.json(&format!("{admit} +2 +3"))?;
    until("it reads applications", async || Ok(!office.fails_at("desk", "registrar list")?)).await?;
    until("it reads the inbox", async || Ok(!office.fails_at("desk", "officer inbox")?)).await?;
    office.refused("client remove desk-2 +0", &["security"])?;
    office.json("client remove desk-2 +2 +3")?;
    until("the registrar refuses it", async || office.fails_at("desk", "registrar list")).await
}
