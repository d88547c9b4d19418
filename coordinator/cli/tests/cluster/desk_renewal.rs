//! A change of key as officers make it, with commands and in the console.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::json;
use warifu_console::ConsoleConfig;
use warifu_testkit::{ensure_contains, ensure_eq, eventually, until};

use super::browser::{Browser, FORM, after};
use super::generation::by_both;
use super::{READY, Running, running_under_the_root};

/// An officer who sends her console's forms directly.
struct Officer {
    browser: Browser,
    token: String,
    passphrase: String,
}

impl Officer {
    async fn of(run: &Running, officer: usize) -> anyhow::Result<Self> {
        let officers = &run.cluster.officers;
        let officer_key = officers.files[officer].clone();
        let mut desk = run.cluster.desk(READY);
        // No command joins an order that is about to expire.
        desk.order_life_millis = warifu_testkit::DAY;
        let mut browser = Browser::enter(ConsoleConfig { port: 0, desk, officer_key, registrar: None }).await?;
        browser.open("/batches")?;
        let token = after(&browser.page, r#"name="token" value=""#)?.to_owned();
        Ok(Self { browser, token, passphrase: fs::read_to_string(&officers.passphrase_file)?.trim().to_owned() })
    }

    /// Follows redirects, and waits for a job.
    fn send(&self, request: &str, kind: &str, body: &str) -> anyhow::Result<String> {
        let text = self.browser.send_with(request, &[kind, "accept-language: ja"], body)?;
        match after(&text, "location: ") {
            Ok(path) => self.get(path),
            Err(_) if text.contains(r#"id="running""#) => self.send(request, kind, body),
            Err(_) => Ok(text),
        }
    }

    fn get(&self, path: &str) -> anyhow::Result<String> {
        self.send(&format!("GET {path}"), FORM, "")
    }

    fn post(&self, path: &str, fields: &str) -> anyhow::Result<String> {
        self.send(&format!("POST {path}"), FORM, &format!("token={}&{fields}", self.token))
    }

    fn upload(&self, path: &str, file: &str) -> anyhow::Result<String> {
        let part = "--part\r\ncontent-disposition: form-data; name=";
        let token = &self.token;
        let body = format!(
            "{part}\"token\"\r\n\r\n{token}\r\n{part}\"files\"; filename=\"file\"\r\n\r\n{file}\r\n--part--\r\n"
        );
        self.send(&format!("POST {path}"), "content-type: multipart/form-data; boundary=part", &body)
    }

    fn approve(&self, review: &str) -> anyhow::Result<String> {
        let path = format!("/review/{}", after(review, r#"action="/review/"#)?);
        self.post(&path, &format!("attempt=0&passphrase={}", self.passphrase))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn officers_take_a_holder_off_her_imported_key() -> anyhow::Result<()> {
    let run = running_under_the_root().await?;
    let page = format!("/holders/{}", run.certified("doctor", "Dentist").await?);
    run.certified("other", "Dentist").await?;
    let operator = Officer::of(&run, 0).await?;
    let security = Officer::of(&run, 2).await?;
    another_licence_must_be_asked_for(&run, &operator)?;
    run.ends(0, "credential next-key --origin imported --dry-run")?.out_has("2 planned")?;
    run.ends(1, "credential csr doctor --next")?.err_has("next key")?;
    ensure_contains!(security.post("/batches/next-keys", "origin=imported&size=rsa-3072")?, "rsa-2048 → rsa-3072");

    // The second officer's command joins the order that the first has left in the inbox.
    ensure_contains!(security.approve(&security.post(&format!("{page}/next-key"), "")?)?, "承認待ち");
    let report = run.ends(0, "credential next-key doctor --wait --json +3")?.json()?;
    ensure_eq!(report["lines"][0]["status"], json!("done"));
    by_both(&run, 1, "credential next-key doctor --suite rsa-3072")?.out_has("already has a next key")?;
    ensure_contains!(security.post(&format!("{page}/cancel-next-key"), "")?, "次の鍵（rsa-2048）を取り消し");
    run.ends(0, "credential csr --next --out .")?;
    run.ends(0, "credential csr other --out .")?;
    let request = run.read("doctor.csr")?;
    ensure!(operator.post(&format!("{page}/next-csr"), "")?.contains(&request));
    ensure_contains!(operator.post("/batches/next-requests", "")?, "requests.zip");
    for name in ["doctor", "other"] {
        let certify = "trial-ca certify --dir cluster/trial-hpki --role Dentist --chain";
        run.ends(0, &format!("{certify} --csr {name}.csr --out {name}.pem"))?;
    }
    run.ends(1, "credential install doctor --certificate other.pem")?.err_has("neither the present nor the next")?;
    let review = operator.upload(&format!("{page}/certificate"), &run.read("doctor.pem")?)?;
    ensure_contains!(review, "superseded");
    ensure_contains!(operator.approve(&review)?, "完了しました");
    run.ends(0, "credential install doctor --certificate doctor.pem")?.out_has("already done")?;

    let show = || run.json("credential show doctor");
    until("the former key is attested", async || Ok(show()?["keys"]["former"][0]["attested_by"] == json!([1, 2, 3])))
        .await?;
    ensure_eq!(show()?["origin_proved"], json!(true));
    let owed = run.json("credential revocations")?;
    let serial = owed[0]["serial"].as_str().context("a serial number")?;
    for path in [page.as_str(), "/", "/revocations.csv"] {
        ensure!(operator.get(path)?.contains(serial), "{path}");
    }
    run.ends(0, "work --json")?.out_has(serial)?;
    run.ends(2, "work --for nobody")?.err_has("no officer")?;
    eventually(async || {
        ensure_contains!(operator.get("/overview")?, "/?topic=revocation");
        run.ends(0, "status")?.out_has("2 × rsa-2048 (1 imported or dealt)")
    })
    .await?;
    let epoch = show()?["credential"]["epoch"].take();
    by_both(&run, 0, "credential refresh doctor")?;
    until("the key in use is refreshed", async || Ok(show()?["credential"]["epoch"] != epoch)).await?;
    run.ends(0, "credential csr doctor --out again.csr")?;
    ensure!(run.read("again.csr")? == request);
    Ok(())
}

fn another_licence_must_be_asked_for(run: &Running, operator: &Officer) -> anyhow::Result<()> {
    run.ends(0, "credential csr other --out role.req")?;
    let certify = "trial-ca certify --dir cluster/trial-hpki --csr role.req --role Pharmacist --chain --out role.pem";
    run.ends(0, certify)?;
    let install = "credential install other --certificate role.pem --order-out role.json";
    run.ends(1, install)?.err_has("from Dentist to Pharmacist")?;
    run.ends(0, &format!("{install} --change-licence"))?.err_has("CHANGES the licence")?;
    let order = run.read_json("role.json")?;
    ensure!(order.to_string().contains(r#""intermediates":[""#), "the file's own intermediate CA goes with it");
    let review = operator.upload("/batches/certificates", &run.read("role.pem")?)?;
    ensure_contains!(review, "「歯科医師」から「薬剤師」に変わります。認証局に再発行");
    Ok(())
}
