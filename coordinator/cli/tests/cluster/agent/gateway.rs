//! A hospital's day with a gateway, and the links, tenants and replays that must get no signature.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::Signal;
use warifu_client::card::{Card as _, PinState};
use warifu_client::terminal::close_by_card;
use warifu_testkit::{ensure_eq, eventually};

use super::hospital::{CLINIC, FROM_EHR, Hospital, PHARMACY, Served, wrong_pin};
use super::link::Link;
use super::web::Browser;
use super::*;
use crate::cluster::audit_search::rsa_doctor;

#[tokio::test(flavor = "multi_thread")]
async fn gateway_signs_only_for_logged_in_holders() -> anyhow::Result<()> {
    let mut run = crate::cluster::running_under(patient()).await?;
    let (sato, colleague) = (rsa_doctor(&run).await?, run.holder("dr-2", "Medical Doctor").await?);
    let (link, url) = Link::start(&run.cluster.url(), STALL_BYTES)?;
    let hospital = Hospital::configure(&run, "hospital", &url)?;
    checks_read_every_file_and_write_none(&hospital)?;
    let mut gateway = hospital.start_gateway()?;
    let second = Served::start("gateway", &hospital.directory.join("gateway.toml")).err().context("a second start")?;
    ensure!(second.to_string().contains("another gateway is already using"), "{second}");
    gateway.shows("/readyz", 200, "")?;

    let machine = hospital.start_machine()?;
    forged_links::are_refused(&hospital, &run, &sato, &colleague)?;
    let finish = log_in_step_by_step(&hospital, &sato)?;

    // Her machine is off, and the server signs.
    drop(machine);
    let first = signed(&hospital.sign("ehr", "sato", "visit-1")?)?;
    let report = run.cluster.verdict(&first)?;
    let is_rsa = report.signatures[0].algorithm.is_some_and(|name| name.to_lowercase().contains("rsa"));
    ensure!(report.valid && is_rsa, "{report:?}");
    tenants_are_apart(&hospital, &run, &first)?;
    gateway.shows("/metrics", 200, "warifu_gateway_ready 1\n")?;
    let metrics = hospital.fresh.clone().get(&format!("{}/metrics", gateway.http()?))?;
    for line in [
        format!("warifu_gateway_sessions{{facility=\"{CLINIC}\"}} 1\n"),
        format!("warifu_gateway_logins_total{{facility=\"{CLINIC}\",outcome=\"opened\"}} 1\n"),
        format!("warifu_gateway_documents_total{{facility=\"{PHARMACY}\",outcome=\"signed\"}} 0\n"),
        "warifu_gateway_refused_requests_total{code=\"facility-refused\"} 4\n".to_owned(),
        "\nwarifu_gateway_https_certificate_expiry_timestamp_seconds ".to_owned(),
    ] {
        metrics.must_say(&line)?;
    }

    // The gateway is killed. Sessions and answers stay, and a login that was under way ends before the card signs.
    let _machine = hospital.start_machine()?;
    let pin = hospital.insert(&colleague)?;
    let (mut browser, page) = hospital.pin_page("dr-2")?;
    drop(gateway);
    hospital.without_signature(&pin, || browser.submit(&page, &pin)?.must_refuse("gateway-unreachable"))?;
    late::steps_are_refused(&hospital, &colleague)?;
    gateway = hospital.start_gateway()?;
    hospital.insert(&colleague)?;
    hospital.without_signature(&pin, || browser.submit(&page, &pin)?.must_refuse("ticket-refused"))?;
    ensure!(signed(&hospital.sign("ehr", "sato", "visit-1")?)? == first, "the same answer");
    // The document that the wrong clock spoiled took a number.
    let remaining = 1998 - u32::from(faketime::library().is_ok());
    ensure_eq!(hospital.sign("ehr", "sato", "visit-2")?.1["remaining"], remaining, "no number was lost or used twice");

    hospital.log_in("dr-2", &colleague)?;
    one_holder_holds_up_no_other(&hospital, &link.has_stalled)?;
    forged_fields::are_refused(&run, &sato)?;
    by_card::at_an_agent(&run, &sato, &colleague).await?;

    // She ends her session with her card at another machine, even while the cluster is unreachable.
    run.cluster.kill_coordinator(0);
    log_out_by_card(&hospital, &sato, &colleague)?;
    gateway.shows("/readyz", 503, "")?;
    run.cluster.start_coordinator(0)?;
    let logouts = hospital.directory.join(format!("state/facilities/of-{CLINIC}/logouts"));
    wait_for("the cluster confirms the logout", || fs::read_dir(&logouts).ok()?.next().is_none().then_some(()))?;
    let client = run.cluster.client(LocalCluster::CLIENT_CLINIC, READY)?;
    let at_gateway = warifu_client::keys::TerminalKey::load(&run.clinic)?.terminal;
    // The sites' receipts confirm a logout, and the log may get it later.
    eventually(async || {
        let open = client.open_sessions(sato.credential).await?;
        ensure!(open.iter().all(|session| session.statement.terminal != at_gateway), "{open:?}");
        Ok(())
    })
    .await?;

    signals_reload_and_stop(&hospital, gateway, &finish)?;
    run.cluster.stop();
    Ok(())
}

fn checks_read_every_file_and_write_none(hospital: &Hospital) -> anyhow::Result<()> {
    for (noun, config, file) in [("gateway", "gateway.toml", "https.key"), ("terminal", "agent.toml", "ca.pem")] {
        let [config, file, away] = [config, file, "away"].map(|name| hospital.directory.join(name));
        let check = |code| Command::new(WARIFU).args([noun, "serve", "--check", "--config"]).arg(&config).ends(code);
        fs::rename(&file, &away)?;
        check(1)?.err_has(&file.to_string_lossy())?;
        fs::rename(&away, &file)?;
        check(0)?;
    }
    ensure!(!hospital.directory.join("state").exists());
    Ok(())
}

/// Returns the last URL of the login.
fn log_in_step_by_step(hospital: &Hospital, sato: &Holder) -> anyhow::Result<String> {
    let mut browser = hospital.fresh.clone();
    fs::remove_file(hospital.directory.join("reader.json"))?;
    let needed = hospital.sign("ehr", "sato", "visit-1")?;
    let link =
        format!("{}&return=https%3A%2F%2Fehr.example%2Fday%3Fx%3D1", needed.1["login_url"].as_str().context("a URL")?);
    let begun = browser.send("GET", &link, &[FROM_EHR], "")?;
    let cookie = begun.header("set-cookie").unwrap_or_default();
    ensure!(["__Host-", "HttpOnly", "Secure", "SameSite=Lax"].iter().all(|part| cookie.contains(part)), "{begun:?}");
    let no_card = browser.open(&begun.next()?, &[])?;
    no_card.must_refuse("card-absent")?;
    let pin = hospital.insert(sato)?;
    let page = browser.get(&no_card.url)?;
    let facility = "見本病院 &lt;1&gt; (1310000001)";
    must_contain(&page.body, &[facility, &hospital.url, "<dd>ehr</dd>", " JST</dd>", "<dd>2000</dd>"])?;
    let wrong = wrong_pin(&pin);
    browser.submit(&page, wrong)?.must_say("2 tries are left.")?;
    let again = browser.submit(&page, wrong)?;
    must_contain(&again.body, &["Its answer was: The PIN is wrong.", "Tries left: 2"])?;
    let finish = browser.submit(&again, &pin)?.next()?;
    ensure!(hospital.card()?.describe().pin_state != PinState::Tries(2), "a signature shows in the card's tries");
    ensure_eq!(browser.submit(&again, &pin)?.next()?, finish, "a double click leads on too");
    must_fail_with(&hospital.sign("ehr", "sato", "visit-1")?, "login-needed", "login")?;
    ensure_eq!(browser.get(&finish)?.next()?, "https://ehr.example/day?x=1");
    ensure_eq!(browser.get(&page.url)?.next()?, finish, "the Back button leads on");
    ensure_eq!(browser.get(&finish)?.next()?, "https://ehr.example/day?x=1");
    Ok(finish)
}

fn tenants_are_apart(hospital: &Hospital, run: &Running, first: &[u8]) -> anyhow::Result<()> {
    let (at_clinic, visit) = (format!("warifu-facility: {CLINIC}"), document("sato", "visit-1"));
    for (request, body) in [("POST /v1/sign", &visit), ("DELETE /v1/sessions/sato", &Value::Null)] {
        must_fail_with(&hospital.call("pharmacy", request, &[&at_clinic], body)?, "facility-refused", "no")?;
    }
    let mut anywhere = document("sato", "visit-1");
    anywhere["waive"] = json!(["facility"]);
    must_fail_with(&hospital.call("pharmacy", "POST /v1/sign", &[], &anywhere)?, "login-needed", "login")?;
    must_fail_with(&hospital.sign("pharmacy", "dr-2", "visit-1")?, "holder-unknown", "no")?;
    ensure!(hospital.call("pharmacy", "DELETE /v1/sessions/sato", &[], &Value::Null)?.0 == 204);
    let (_, seen) = hospital.call("pharmacy", "GET /v1/diagnostics", &[], &Value::Null)?;
    ensure_eq!(seen["signed_today"], 0);
    ensure!(!["sato", "ehr", CLINIC].iter().any(|word| seen.to_string().contains(word)), "{seen}");
    let from_a_page = hospital.call("ehr", "POST /v1/sign", &["origin: https://ehr.example"], &visit)?;
    must_fail_with(&from_a_page, "page-refused", "no")?;
    ensure_eq!(hospital.ask("GET /v1/sessions/sato", &Value::Null)?.1["signer"]["suite"], "rsa-2048");

    // An application with a client certificate and two facilities.
    let client = |name| Browser::new(&hospital.directory.join("ca.pem"), Some(&run.cluster.identity(name).files));
    let sign = |mut browser: Browser, url: &str, headers: &[&str]| {
        let page = browser.send("POST", &format!("{url}/v1/sign"), headers, &anywhere.to_string())?;
        anyhow::Ok((page.status, serde_json::from_str::<Value>(&page.body)?))
    };
    let (platform, mutual) = (client(LocalCluster::CLIENT_OPERATIONS)?, &hospital.mutual_url);
    ensure!(signed(&sign(platform.clone(), mutual, &[&at_clinic])?)? == first);
    let at_pharmacy = format!("warifu-facility: {PHARMACY}");
    must_fail_with(&sign(platform.clone(), mutual, &[&at_pharmacy])?, "login-needed", "login")?;
    must_fail_with(&sign(platform.clone(), mutual, &[])?, "malformed", "no")?;
    ensure!(sign(client(LocalCluster::CLIENT_CA)?, mutual, &[&at_clinic]).is_err(), "an unknown key");
    for headers in [&[][..], &["authorization: Bearer 0123"]] {
        must_fail_with(&sign(platform.clone(), &hospital.url, headers)?, "application-unknown", "no")?;
    }
    hospital.fresh.clone().get(&format!("{}/", hospital.url))?.must_say("You have reached the gateway.")?;
    hospital.fresh.clone().get(&format!("{}/openapi.json", hospital.url))?.must_say("Warifu gateway")
}

/// One holder's document hangs on its way to the cluster, and her application keeps sending more.
fn one_holder_holds_up_no_other(hospital: &Hospital, has_stalled: &AtomicBool) -> anyhow::Result<()> {
    let large = document_of(
        &(sample::prescription_data().to_owned() + &"302,1,012345678901234567890123456\n".repeat(15_000)),
        "dr-2",
        "large",
    );
    let is_busy =
        |answer: &(u16, Value)| answer.1["detail"].as_str().is_some_and(|text| text.contains("too many requests"));
    let was_refused = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let slow = scope.spawn(|| hospital.ask("POST /v1/sign", &large));
        wait_for("the document stalls", || has_stalled.load(Ordering::SeqCst).then_some(()))?;
        ensure!(is_busy(&hospital.ask("POST /v1/sign", &large)?), "a second large body");
        for number in 0..40 {
            let was_refused = &was_refused;
            scope.spawn(move || {
                let answer = hospital.sign("ehr", "dr-2", &format!("more-{number}"));
                was_refused.fetch_or(answer.is_ok_and(|answer| is_busy(&answer)), Ordering::SeqCst);
            });
        }
        wait_for("her places are taken", || was_refused.load(Ordering::SeqCst).then_some(()))?;
        let broken = document_of("SJ1\r\n", "sato", "broken");
        let batch = json!({ "documents": [document("dr-2", "in-a-batch"), broken, document("sato", "visit-3")] });
        let (_, answer) = hospital.ask("POST /v1/sign-batch", &batch)?;
        let results = &answer["results"];
        ensure_eq!([&results[0]["code"], &results[1]["code"]], ["busy", "csv-not-lf"]);
        ensure!(results[2]["xml"].is_string(), "{answer}");
        ensure!(!slow.is_finished(), "the other holder did not wait for it");
        // The application ends her session, and with it all those requests.
        ensure!(hospital.ask("DELETE /v1/sessions/dr-2", &Value::Null)?.0 == 204);
        must_fail_with(&slow.join().ok().context("its thread")??, "login-needed", "login")
    })
}

fn log_out_by_card(hospital: &Hospital, sato: &Holder, colleague: &Holder) -> anyhow::Result<()> {
    let (mut browser, url) = (hospital.fresh.clone(), format!("{}/gateway/logout", hospital.agent_url));
    browser.get(&format!("{}/", hospital.agent_url))?.must_say("/gateway/logout")?;
    hospital.insert(colleague)?;
    browser.get(&url)?.must_say("This card has no open login.")?;

    // Neither another's card nor her certificate without her signature ends it.
    let post = |path, body| anyhow::Ok(serde_json::from_str::<Value>(&hospital.post(path, &body)?.body)?);
    let certificate = sato.card()?.certificate()?;
    let card = warifu_protocol::Sha256::new(warifu_protocol::canonical::sha256(&certificate));
    ensure_eq!(post("/agent/sessions", json!({ "card": card, "facilities": [PHARMACY] }))?["Ok"], json!([]));
    let listed = post("/agent/sessions", json!({ "card": card, "facilities": [CLINIC] }))?;
    let session = listed["Ok"][0]["session"].as_str().context("her session")?.parse()?;
    let mut closing = json!(close_by_card(session, &mut colleague.card()?, &colleague.pin()?)?);
    ensure_eq!(post("/agent/closing", closing.clone())?["Err"]["code"], "card-refused");
    closing["card_certificate"] = json!(BASE64.encode(certificate));
    ensure_eq!(post("/agent/closing", closing)?["Err"]["code"], "card-refused");

    let pin = hospital.insert(sato)?;
    let page = browser.get(&url)?;
    let again = browser.submit(&page, wrong_pin(&pin))?;
    again.must_say("2 tries are left.")?;
    signed(&hospital.sign("ehr", "sato", "visit-1")?)?;
    browser.submit(&again, &pin)?.must_say("You are logged out.")?;
    must_fail_with(&hospital.sign("ehr", "sato", "visit-1")?, "login-needed", "login")
}

/// `finish` is the last URL of a login. Neither its ticket nor its code may be in a log.
fn signals_reload_and_stop(hospital: &Hospital, mut gateway: Served, finish: &str) -> anyhow::Result<()> {
    let [ca, certificate, key] = ["ca.pem", "https.crt", "https.key"].map(|name| hospital.directory.join(name));
    [&ca, &certificate, &key].into_iter().try_for_each(fs::remove_file)?;
    warifu_trial::pki::create_https(&["127.0.0.1".to_owned()], &ca, &certificate, &key)?;
    let (browser, url) = (Browser::new(&ca, None)?, format!("{}/style.css", hospital.url));
    ensure!(browser.clone().get(&url).is_err(), "the old certificate");
    gateway.signal(Signal::HUP)?;
    wait_for("the new certificate is in use", || browser.clone().get(&url).ok())?;
    gateway.signal(Signal::TERM)?;
    ensure!(gateway.child.0.wait()?.success());
    let (log, token) = (hospital.log(), hospital.token("ehr")?);
    ensure!(log.lines().any(|line| line.contains(CLINIC) && line.contains("visit-1")), "{log}");
    let log = log + &fs::read_to_string(hospital.directory.join("agent.log"))?;
    let patient = BASE64.encode(sample::prescription_data());
    for secret in [token.as_str(), "link=", "ticket=", "pin=", &patient[..40]]
        .into_iter()
        .chain(finish.split('=').skip(1).take(2).map(|value| &value[..64]))
    {
        ensure!(!log.contains(secret), "{secret}: {log}");
    }
    Ok(())
}

/// More than all ordinary requests of this test together, and less than its large document.
const STALL_BYTES: u64 = 400 * 1024;
