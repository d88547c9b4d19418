//! Mistakes of people, programs and networks, none of which may lead to a signature that nobody wanted.

use std::fs;
use std::sync::atomic::Ordering;

use warifu_protocol::Policy;
use warifu_protocol::health::KeyAlgorithm;
use warifu_testkit::{ensure_contains, ensure_eq, eventually};

use super::hospital::wrong_pin;
use super::link::Link;
use super::*;

/// Signatures of a session; the page warns at the last one.
const SIGNATURES: u32 = 20;

impl Agent {
    fn must_log_in(&self, pin: &str) -> anyhow::Result<()> {
        must_contain(&self.type_pin("dr-1", pin)?.body, &["ログインしました"])
    }
}

/// A doctor with an imported RSA key, whose certificate is of `TRIAL dr-1`.
async fn rsa_doctor(run: &Running) -> anyhow::Result<Holder> {
    crate::cluster::rsa_keys::deposit(run, &run.path("keys"), "dr-1")?;
    run.ends(0, "credential import --rsa-key keys +2 +3")?;
    let listed = run.cluster.client(LocalCluster::CLIENT_CA, READY)?.credentials(None, 1).await?;
    run.with_card("dr-1", listed.credentials.first().context("the imported key")?.credential).await
}

#[tokio::test(flavor = "multi_thread")]
async fn no_mistake_leads_to_a_signature_that_nobody_wanted() -> anyhow::Result<()> {
    let run = crate::cluster::running_under(Policy { session_signatures_max: SIGNATURES, ..Policy::default() }).await?;
    let doctor = rsa_doctor(&run).await?;
    let colleague = run.holder("dr-2", "Medical Doctor").await?;
    let (link, url) = Link::start(&run.cluster.url(), u64::MAX)?;
    let config = configure(&run, "machine", &[(&doctor, false)])?;
    reconfigure(&config, |config| {
        config.holders[0].credential = None;
        config.coordinators.urls = vec![url];
        config.origins = vec!["https://ehr.example.jp/".to_owned()];
    })?;
    let (mut agent, pin) = (Agent::start(&config, None)?, fs::read_to_string(&doctor.pin_file)?);

    files_wait_for_the_login_and_for_their_writers(&agent, &pin)?;
    odd_calls_get_one_readable_answer(&agent)?;
    link.resets.store(true, Ordering::SeqCst);
    link.kill_connections();
    ensure_eq!(agent.call("GET /v1/status", &Value::Null)?.1["cluster"]["reachable"], true);
    link.resets.store(false, Ordering::SeqCst);
    link.kill_connections();
    signed(&agent.sign("dr-1", "after-sleep")?)?;
    a_used_up_session_is_called_so_everywhere(&agent, &pin)?;
    a_logout_needs_no_network(&mut agent, &link, &run).await?;
    a_name_belongs_to_one_credential(&mut agent, &doctor, &colleague)
}

fn files_wait_for_the_login_and_for_their_writers(agent: &Agent, pin: &str) -> anyhow::Result<()> {
    let folder = agent.config.with_file_name("folder");
    let gone = |name: &str| wait_for(name, || (!folder.join(name).exists()).then_some(()));
    let shows = |text: &str| wait_for(text, || agent.page("/?lang=en").ok().filter(|page| page.contains(text)));
    let (first, more) = (sample::prescription_data(), "201,1,2,1,2,999999998,試験散,3,1,包\n");
    wait_for_file(&folder.join("files.html"))?;
    hand_in(&folder.join("req/early.csv"), first)?;
    hand_in(&folder.join("req/山田太郎.csv"), &first[..first.len() - 8])?;
    hand_in(&folder.join("req/yamada.csv"), vec![b'1'; 10 * 1024 * 1024])?;
    let mut writer = File::create(folder.join("req/slow.csv"))?;
    writer.write_all(first.as_bytes())?;
    fs::write(folder.join("req/slow.ready"), "")?;
    shows("It will be signed after the login.")?;
    let page = shows("A program is still writing it.")?;
    ensure!(page.contains("Files are waiting to be signed.") && page.contains(">file-"), "{page}");
    ensure!(!page.contains("early"), "{page}");

    // Each waiting document asks for a login of one hour, and the PIN page still opens.
    let waits = (0..80).map(|_| agent.begin("POST /v1/sessions", json!({ "holder": "dr-1", "hours": 1 })));
    let waits = waits.collect::<anyhow::Result<Vec<_>>>()?;
    let asks_for_an_hour = |page: &String| page.contains("The login lasts 1 h.");
    wait_for("the hour", || agent.page("/login?holder=dr-1&lang=en").ok().filter(asks_for_an_hour))?;
    agent.must_log_in(pin)?;
    for wait in waits {
        ensure_eq!(http::Response::read(wait)?.status, 200);
    }
    let (_, session) = agent.call("GET /v1/sessions/dr-1", &Value::Null)?;
    ensure!(session["not_after"].as_u64().context("an end")? <= warifu_client::clock::now().0 + 3_600_000, "{session}");
    ensure!(session["request_id"].as_str().is_some_and(|id| id.len() == 16), "{session}");
    let signer = &session["signer"];
    ensure!(signer["common_name"] == "TRIAL dr-1" && signer["suite"] == "rsa-2048", "{session}");

    gone("req/early.csv")?;
    ensure!(folder.join("res/early.xml").exists());
    ensure!(!folder.join("res/early.err.json").exists());
    ensure!(!folder.join("res/slow.xml").exists(), "its writer still has it open");
    writer.write_all(more.as_bytes())?;
    drop(writer);
    fs::write(folder.join("req/slow.ready"), "")?;
    // A second patient under the first one's name.
    hand_in(&folder.join("req/early.csv"), first.replace("患者", "別人"))?;
    gone("req/slow.csv")?;
    ensure!(fs::read_to_string(folder.join("res/slow.xml"))?.contains(&BASE64.encode(format!("{first}{more}"))));
    gone("req/early.csv")?;
    ensure!(folder.join("res/early.err.json").exists());
    ensure!(!folder.join("res/early.xml").exists());

    ensure!(!folder.join("req/slow.ready").exists());
    a_person_releases_what_waits_or_was_refused(agent)?;

    let (page, log) = (shows("All is well")?, fs::read_to_string(agent.config.with_extension("log"))?);
    for told in [&page, &log] {
        must_contain(told, &["id-in-use", "csv-bad-line", "csv-too-large", "file-"])?;
        ensure!(!["山田", "試験", "early", "yamada"].iter().any(|name| told.contains(name)), "{told}");
    }
    ensure!(page.contains("Signs with the certificate of TRIAL dr-1"), "{page}");

    // The share goes away. The agent may make the folder anew between these two steps.
    wait_for("a file in its place", || fs::remove_dir_all(&folder).and_then(|()| fs::write(&folder, "")).ok())?;
    let page = shows("This folder cannot be used")?;
    ensure!(!page.contains("All is well") && page.contains(&*folder.to_string_lossy()), "{page}");
    fs::remove_file(&folder)?;
    shows("All is well")?;
    ensure_contains!(fs::read_to_string(agent.config.with_extension("log"))?, "a folder cannot be used");
    Ok(())
}

fn a_person_releases_what_waits_or_was_refused(agent: &Agent) -> anyhow::Result<()> {
    let folder = agent.config.with_file_name("folder");
    fs::write(folder.join("req/yamada-half.csv"), sample::prescription_data())?;
    hand_in(&folder.join("req/yamada-other.csv"), sample::prescription_data().replace("0000001,13", "0000002,13"))?;
    let has_both = |page: &String| page.contains("2 file(s) are not signed");
    let home = wait_for("the banner", || agent.page("/?lang=en").ok().filter(has_both))?;
    ensure!(!home.contains("yamada") && !folder.join("res/yamada-half.xml").exists(), "{home}");

    let after = |text: &str, start: &str| {
        Vec::from_iter(text.split(start).skip(1).map(|rest| rest.split('"').take(1).collect::<String>()))
    };
    let token = after(&fs::read_to_string(folder.join("files.html"))?, "?token=").remove(0);
    let page = agent.page(&format!("/files?token={token}&lang=en"))?;
    ensure!(page.contains("yamada-half.csv") && page.contains("waive: facility"), "{page}");
    let release =
        |token: &str, version: &str| agent.send("POST /files", &[FORM], &format!("token={token}&version={version}"));
    for version in after(&page, "name=\"version\" value=\"") {
        ensure_eq!((release("other", &version)?.status, release(&token, &version)?.status), (403, 200));
    }
    for name in ["res/yamada-half.xml", "res/yamada-other.xml"] {
        wait_for_file(&folder.join(name))?;
    }
    ensure_contains!(fs::read_to_string(folder.join("res/yamada-other.warnings.json"))?, "facility-differs");
    ensure!(!folder.join("res/yamada-other.err.json").exists());
    Ok(())
}

fn odd_calls_get_one_readable_answer(agent: &Agent) -> anyhow::Result<()> {
    let many = json!({ "documents": vec![json!({ "holder": "dr-1" }); 1000] }).to_string();
    for body in [many, " ".repeat(64 * 1024 * 1024)] {
        let output = http::Response::read(agent.begin("POST /v1/sign-batch", body)?)?;
        ensure!(output.status == 413 && output.text().matches("too-large").count() == 1, "{output:?}");
    }
    let batch = json!({ "documents": [document("dr-1", "外来-1"), document("dr-1", "good")] });
    let (_, output) = agent.call("POST /v1/sign-batch", &batch)?;
    ensure!(output["results"][0]["code"] == "malformed", "{output}");
    ensure!(output["results"][1]["signer"]["common_name"] == "TRIAL dr-1", "{output}");

    let from = |origin: &str, request: &str| {
        let headers = [&format!("origin: {origin}"), "access-control-request-private-network: true"];
        anyhow::Ok(agent.send(request, &headers, "")?.text())
    };
    let ehr = "https://ehr.example.jp";
    ensure_contains!(from(ehr, "OPTIONS /v1/sign")?, "access-control-allow-private-network: true");
    must_contain(&from(ehr, "GET /v1/status")?, &["application-unknown", "allow-origin: https://ehr.example.jp"])?;
    let stranger = from("https://other.example", "OPTIONS /v1/sign")?;
    ensure!(!stranger.contains("allow-origin") && !stranger.contains("allow-private-network"), "{stranger}");
    Ok(())
}

fn a_used_up_session_is_called_so_everywhere(agent: &Agent, pin: &str) -> anyhow::Result<()> {
    let numbers = agent.next_number("dr-1")?..u64::from(SIGNATURES);
    let documents: Vec<Value> = numbers.map(|number| document("dr-1", &format!("day-{number}"))).collect();
    agent.call("POST /v1/sign-batch", &json!({ "documents": documents }))?;
    must_contain(&agent.page("/?lang=en")?, &["This login can sign only 1 more.", ">Renew<"])?;
    signed(&agent.sign("dr-1", "last")?)?;
    let session = agent.call("GET /v1/sessions/dr-1", &Value::Null)?;
    for answer in [agent.sign("dr-1", "one-more")?, session, agent.log_in("dr-1")?] {
        must_fail_with(&answer, "login-needed", "login")?;
        ensure!(answer.1["en"].as_str().is_some_and(|output| output.contains("no signatures left")), "{answer:?}");
    }
    let page = agent.page("/?lang=en")?;
    ensure!(!page.contains("All is well") && page.contains(">Log out<"), "{page}");
    agent.must_log_in(pin)?;
    signed(&agent.sign("dr-1", "one-more")?).map(drop)
}

async fn a_logout_needs_no_network(agent: &mut Agent, link: &Link, run: &Running) -> anyhow::Result<()> {
    let sessions = agent.config.with_file_name("state/sessions/of-dr-1");
    let statement: warifu_protocol::Statement = serde_json::from_value(agent.session("dr-1")?.0["statement"].clone())?;
    link.is_down.store(true, Ordering::SeqCst);
    link.kill_connections();
    let number = agent.next_number("dr-1")?;
    let under_way = agent.begin("POST /v1/sign", document("dr-1", "under-way"))?;
    wait_for("the request has its number", || agent.next_number("dr-1").ok().filter(|next| *next > number))?;
    // On a page whose form the agent has forgotten.
    let origin = format!("origin: http://{}", agent.address);
    ensure_eq!(agent.send("POST /logout", &[&origin, FORM], "holder=dr-1&form=0123")?.status, 303);
    ensure_contains!(std::io::read_to_string(under_way)?, "login-needed");
    ensure_eq!(fs::read_dir(sessions)?.count(), 0, "the key is gone");
    agent.kill_and_start()?;
    let desk = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    let open = desk.open_sessions(statement.credential).await?;
    ensure!(open.len() == 1, "the cluster has not heard of it: {open:?}");
    link.is_down.store(false, Ordering::SeqCst);
    for id in ["after-logout", "one-more"] {
        must_fail_with(&agent.sign("dr-1", id)?, "login-needed", "login")?;
    }
    let is_told = |answer: &(u16, Value)| answer.1["unconfirmed_logouts"] == 0;
    wait_for("the cluster is told", || agent.call("GET /v1/diagnostics", &Value::Null).ok().filter(is_told))?;
    // The sites' receipts confirm a logout, and the log may get it later.
    eventually(async || {
        let open = desk.open_sessions(statement.credential).await?;
        ensure!(open.is_empty(), "{open:?}");
        Ok(())
    })
    .await
}

fn a_name_belongs_to_one_credential(agent: &mut Agent, doctor: &Holder, colleague: &Holder) -> anyhow::Result<()> {
    let [own_card, other_card] = [fs::read(&doctor.card_file)?, fs::read(&colleague.card_file)?];
    let [own_pin, other_pin] = [fs::read_to_string(&doctor.pin_file)?, fs::read_to_string(&colleague.pin_file)?];
    let refuses_the_other_card = |agent: &Agent| {
        fs::write(&doctor.card_file, &other_card)?;
        for pin in [other_pin.as_str(), wrong_pin(&other_pin)] {
            let http::Response { status, body: page, .. } = agent.type_pin("dr-1", pin)?;
            ensure!(status == 403 && page.contains("このカードは別の方のものです。"), "{page}");
        }
        ensure!(fs::read(&doctor.card_file)? == other_card, "no try of its PIN was used");
        anyhow::Ok(fs::write(&doctor.card_file, &own_card)?)
    };
    // After a logout and a restart.
    refuses_the_other_card(agent)?;

    // Without a record, the first card to come is not hers either.
    fs::remove_dir_all(agent.config.with_file_name("state/holders"))?;
    agent.kill_and_start()?;
    refuses_the_other_card(agent)?;
    agent.must_log_in(&own_pin)?;
    signed(&agent.sign("dr-1", "visit")?)?;

    // The configuration gives the name to the colleague: neither the doctor's session nor a document of it is left.
    reconfigure(&agent.config, |config| config.holders[0].credential = Some(colleague.credential))?;
    agent.kill_and_start()?;
    must_fail_with(&agent.sign("dr-1", "visit")?, "login-needed", "login")?;
    ensure!(agent.type_pin("dr-1", &own_pin)?.status == 403);
    fs::write(&doctor.card_file, &other_card)?;
    agent.must_log_in(&other_pin)?;
    ensure_eq!(agent.sign("dr-1", "visit")?.1["signer"]["common_name"], "TRIAL dr-2");

    // Without that line, the name is the doctor's again.
    reconfigure(&agent.config, |config| config.holders[0].credential = None)?;
    agent.kill_and_start()?;
    must_fail_with(&agent.sign("dr-1", "next-visit")?, "login-needed", "login")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs libfaketime"]
async fn clock_too_far_off_for_rsa_is_reported() -> anyhow::Result<()> {
    let mut run = crate::cluster::running().await?;
    let doctor = rsa_doctor(&run).await?;
    run.algorithm = KeyAlgorithm::Ed25519;
    let colleague = run.holder("dr-2", "Medical Doctor").await?;
    let config = configure(&run, "machine", &[(&doctor, true), (&colleague, true)])?;
    let ahead = Agent::start(&config, Some(15))?;
    ensure_eq!(ahead.log_in("dr-2")?.0, 200, "an Ed25519 key goes by the policy");
    ahead.page_when_well().await?;
    must_fail_with(&ahead.log_in("dr-1")?, "clock-wrong", "same")?;
    let login = format!("terminal login --facility {} --out session.json --terminal-key", LocalCluster::CLINIC);
    let mut without_agent = run.command(LocalCluster::CLIENT_CLINIC, &login);
    without_agent.arg(&run.clinic).arg("--card").arg(&doctor.card_file).envs(faketime::offset("+15s")?);
    ensure_contains!(without_agent.ends(1)?.err, "clock", "before the PIN is asked for");
    let page = ahead.page("/?lang=en")?;
    ensure!(page.contains("clock is wrong") && !page.contains("All is well"), "{page}");
    Ok(())
}
