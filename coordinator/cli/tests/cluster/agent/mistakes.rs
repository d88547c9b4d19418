//! Mistakes of people, programs and networks, none of which may lead to a signature that nobody wanted.

use std::fs;
use std::net::{Shutdown, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use warifu_protocol::Policy;
use warifu_protocol::health::KeyAlgorithm;
use warifu_testkit::{ensure_contains, ensure_eq, eventually};

use super::*;

/// Signatures of a session; the page warns at the last one.
const SIGNATURES: u32 = 20;

/// The network between the agent and the coordinator.
#[derive(Default)]
struct Link {
    /// Connections so far.
    opened: AtomicUsize,
    /// Those with a lower number carry nothing any more, and stay open.
    dead_below: AtomicUsize,
    /// Whether a dead connection is closed when it is used, as a router does that has forgotten it.
    resets: AtomicBool,
    /// New connections are closed at once.
    is_down: AtomicBool,
}

impl Link {
    /// Relays to the coordinator at `url`, and returns the URL to use in its place.
    fn start(url: &str) -> anyhow::Result<(Arc<Self>, String)> {
        let (link, listener) = (Arc::new(Self::default()), TcpListener::bind("127.0.0.1:0")?);
        let (own, target) = (listener.local_addr()?, url.trim_start_matches("https://").to_owned());
        let shared = Arc::clone(&link);
        std::thread::spawn(move || -> std::io::Result<()> {
            for near in listener.incoming().filter(|_| !shared.is_down.load(Ordering::SeqCst)) {
                let (near, far) = (near?, TcpStream::connect(&target)?);
                let number = shared.opened.fetch_add(1, Ordering::SeqCst);
                for (from, to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
                    let link = Arc::clone(&shared);
                    std::thread::spawn(move || link.carry(number, from, to));
                }
            }
            Ok(())
        });
        Ok((link, format!("https://{own}")))
    }

    fn carry(&self, number: usize, mut from: TcpStream, mut to: TcpStream) -> std::io::Result<()> {
        let mut buffer = [0; 16 * 1024];
        while let length @ 1.. = from.read(&mut buffer)? {
            if number >= self.dead_below.load(Ordering::SeqCst) {
                to.write_all(&buffer[..length])?;
            } else if self.resets.load(Ordering::SeqCst) {
                return from.shutdown(Shutdown::Both);
            }
        }
        to.shutdown(Shutdown::Both)
    }

    fn kill_connections(&self) {
        self.dead_below.store(self.opened.load(Ordering::SeqCst), Ordering::SeqCst);
    }
}

impl Agent {
    fn page(&self, path: &str) -> anyhow::Result<String> {
        Ok(self.raw("GET", path, &[&format!("host: {}", self.address)], "")?.1)
    }

    fn must_log_in(&self, pin: &str) -> anyhow::Result<()> {
        let (_, page) = self.type_pin("dr-1", pin)?;
        ensure!(page.contains("ログインしました"), "{page}");
        Ok(())
    }

    /// Sends a request without reading its response.
    fn begin(&self, request: &str, headers: &str, body: &str) -> anyhow::Result<TcpStream> {
        http::begin(self.address, request, &Vec::from_iter(headers.lines()), body)
    }

    fn bearer(&self) -> String {
        format!("authorization: Bearer {}\r\n", self.token)
    }
}

/// A doctor with an imported RSA key, whose certificate is of `TRIAL dr-1`.
async fn rsa_doctor(run: &Running) -> anyhow::Result<Holder> {
    crate::cluster::rsa_keys::deposit(run, &run.path("keys"), "dr-1")?;
    run.desk().types(0, "credential import --rsa-key keys +2 +3")?;
    let listed = run.cluster.client(LocalCluster::CLIENT_CA, READY)?.credentials(None, 1).await?;
    run.with_card("dr-1", listed.credentials.first().context("the imported key")?.credential).await
}

#[tokio::test(flavor = "multi_thread")]
async fn no_mistake_leads_to_a_signature_that_nobody_wanted() -> anyhow::Result<()> {
    let run = crate::cluster::running_under(Policy { session_signatures_max: SIGNATURES, ..Policy::default() }).await?;
    let doctor = rsa_doctor(&run).await?;
    let colleague = run.holder("dr-2", "Medical Doctor").await?;
    let (link, url) = Link::start(&run.cluster.url())?;
    let config = configure(&run, "machine", &run.clinic, &[(&doctor, false)])?;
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
    let (_, status) = agent.call("GET", "/v1/status", &Value::Null)?;
    ensure!(status["cluster"]["reachable"] == true, "{status}");
    link.resets.store(false, Ordering::SeqCst);
    link.kill_connections();
    signed(&agent.sign("dr-1", "after-sleep")?)?;
    a_used_up_session_is_called_so_everywhere(&agent, &pin)?;
    a_logout_needs_no_network(&mut agent, &link, &run).await?;
    a_name_belongs_to_one_credential(&mut agent, &doctor, &colleague)
}

fn files_wait_for_the_login_and_for_their_writers(agent: &Agent, pin: &str) -> anyhow::Result<()> {
    let folder = agent.config.with_file_name("folder");
    let there = |name: &str| wait_for(name, || folder.join(name).exists().then_some(()));
    let gone = |name: &str| wait_for(name, || (!folder.join(name).exists()).then_some(()));
    let shows = |text: &str| wait_for(text, || agent.page("/?lang=en").ok().filter(|page| page.contains(text)));
    let (first, more) = (sample::prescription_data(), "201,1,2,1,2,999999998,試験散,3,1,包\n");
    there("files.html")?;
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
    let call = json!({ "holder": "dr-1", "hours": 1 }).to_string();
    let waits = (0..80).map(|_| agent.begin("POST /v1/sessions", &agent.bearer(), &call));
    let waits = waits.collect::<anyhow::Result<Vec<_>>>()?;
    let asks_for_an_hour = |page: &String| page.contains("The login lasts 1 h.");
    wait_for("the hour", || agent.page("/login?holder=dr-1&lang=en").ok().filter(asks_for_an_hour))?;
    agent.must_log_in(pin)?;
    for wait in waits {
        ensure_eq!(http::Response::read(wait)?.status, 200);
    }
    let (_, session) = agent.call("GET", "/v1/sessions/dr-1", &Value::Null)?;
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
        ensure!(
            ["id-in-use", "csv-bad-line", "csv-too-large", "file-"].iter().all(|part| told.contains(part)),
            "{told}"
        );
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
    let release = |token: &str, version: &str| {
        let form = "content-type: application/x-www-form-urlencoded\r\n";
        anyhow::Ok(
            http::Response::read(agent.begin("POST /files", form, &format!("token={token}&version={version}"))?)?
                .status,
        )
    };
    for version in after(&page, "name=\"version\" value=\"") {
        ensure_eq!((release("other", &version)?, release(&token, &version)?), (403, 200));
    }
    for name in ["res/yamada-half.xml", "res/yamada-other.xml"] {
        wait_for(name, || folder.join(name).exists().then_some(()))?;
    }
    ensure_contains!(fs::read_to_string(folder.join("res/yamada-other.warnings.json"))?, "facility-differs");
    ensure!(!folder.join("res/yamada-other.err.json").exists());
    Ok(())
}

fn odd_calls_get_one_readable_answer(agent: &Agent) -> anyhow::Result<()> {
    let answer = |request: &str, headers: &str, body: &str| -> anyhow::Result<String> {
        Ok(std::io::read_to_string(agent.begin(request, headers, body)?)?)
    };
    let many = json!({ "documents": vec![json!({ "holder": "dr-1" }); 1000] }).to_string();
    for body in [many, " ".repeat(64 * 1024 * 1024)] {
        let output = http::Response::read(agent.begin("POST /v1/sign-batch", &agent.bearer(), &body)?)?;
        ensure!(output.status == 413 && output.text().matches("too-large").count() == 1, "{output:?}");
    }
    let batch = json!({ "documents": [document("dr-1", "外来-1"), document("dr-1", "good")] });
    let (_, output) = agent.call("POST", "/v1/sign-batch", &batch)?;
    ensure!(output["results"][0]["code"] == "malformed", "{output}");
    ensure!(output["results"][1]["signer"]["common_name"] == "TRIAL dr-1", "{output}");

    let from = |origin: &str| format!("origin: {origin}\r\naccess-control-request-private-network: true\r\n");
    let preflight = answer("OPTIONS /v1/sign", &from("https://ehr.example.jp"), "")?;
    ensure!(preflight.contains("access-control-allow-private-network: true"), "{preflight}");
    let no_token = answer("GET /v1/status", &from("https://ehr.example.jp"), "")?;
    ensure!(
        no_token.contains("application-unknown") && no_token.contains("allow-origin: https://ehr.example.jp"),
        "{no_token}"
    );
    let stranger = answer("OPTIONS /v1/sign", &from("https://other.example"), "")?;
    ensure!(!stranger.contains("allow-origin") && !stranger.contains("allow-private-network"), "{stranger}");
    Ok(())
}

fn a_used_up_session_is_called_so_everywhere(agent: &Agent, pin: &str) -> anyhow::Result<()> {
    let numbers = agent.next_number("dr-1")?..u64::from(SIGNATURES);
    let documents: Vec<Value> = numbers.map(|number| document("dr-1", &format!("day-{number}"))).collect();
    agent.call("POST", "/v1/sign-batch", &json!({ "documents": documents }))?;
    let page = agent.page("/?lang=en")?;
    ensure!(page.contains("This login can sign only 1 more.") && page.contains(">Renew<"), "{page}");
    signed(&agent.sign("dr-1", "last")?)?;
    let session = agent.call("GET", "/v1/sessions/dr-1", &Value::Null)?;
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
    let under_way = agent.begin("POST /v1/sign", &agent.bearer(), &document("dr-1", "under-way").to_string())?;
    wait_for("the request has its number", || agent.next_number("dr-1").ok().filter(|next| *next > number))?;
    // On a page whose form the agent has forgotten.
    let form = format!("origin: http://{}\r\ncontent-type: application/x-www-form-urlencoded\r\n", agent.address);
    let output = http::Response::read(agent.begin("POST /logout", &form, "holder=dr-1&form=0123")?)?;
    ensure!(output.status == 303, "{output:?}");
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
    wait_for("the cluster is told", || agent.call("GET", "/v1/diagnostics", &Value::Null).ok().filter(is_told))?;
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
        for pin in [other_pin.as_str(), if other_pin == "0000" { "1111" } else { "0000" }] {
            let (status, page) = agent.type_pin("dr-1", pin)?;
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
    ensure!(agent.type_pin("dr-1", &own_pin)?.0 == 403);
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
    let config = configure(&run, "machine", &run.clinic, &[(&doctor, true), (&colleague, true)])?;
    let ahead = Agent::start(&config, Some(15))?;
    ensure_eq!(ahead.log_in("dr-2")?.0, 200, "an Ed25519 key goes by the policy");
    ahead.page_when_well().await?;
    must_fail_with(&ahead.log_in("dr-1")?, "clock-wrong", "same")?;
    let mut without_agent = run.command(LocalCluster::CLIENT_CLINIC, "");
    without_agent.env("LD_PRELOAD", faketime().context("no libfaketime")?).env("FAKETIME", "+15s");
    without_agent.args(["terminal", "login", "--facility", LocalCluster::CLINIC, "--terminal-key"]).arg(&run.clinic);
    without_agent.arg("--card").arg(&doctor.card_file).arg("--out").arg(run.directory.path().join("session.json"));
    let refused = crate::cluster::commands::Ended::of(&mut without_agent)?;
    ensure!(refused.code == Some(1) && refused.err.contains("clock"), "before the PIN is asked for: {}", refused.err);
    let page = ahead.page("/?lang=en")?;
    ensure!(page.contains("clock is wrong") && !page.contains("All is well"), "{page}");
    Ok(())
}
