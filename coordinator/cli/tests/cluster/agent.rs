//! A clinic's day at its machine: software calls the agent, people type PINs, and things go wrong.

mod by_card;
mod disks;
mod forged_fields;
mod forged_links;
mod gateway;
pub(super) mod hospital;
mod late;
mod middleware;
mod mistakes;
mod pharmacy;
mod tenants;
mod truth;
mod web;

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use warifu_agent::{FolderConfig, HolderConfig};
use warifu_client::verify::{VerifyOptions, verify};
use warifu_document::sample;
use warifu_pki::Certificate;
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, http};
use warifu_trial::cluster::{Holder, LocalCluster};

use crate::cluster::{READY, Running, patient};

/// A running `warifu terminal serve`, killed when it is dropped.
pub(super) struct Agent {
    child: Child,
    address: SocketAddr,
    config: PathBuf,
    token: String,
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Agent {
    /// Starts the agent. `clock` offsets its clock by that many seconds.
    fn start(config: &Path, clock: Option<i32>) -> anyhow::Result<Self> {
        Self::start_with(config, "state", clock)
    }

    /// As [`Self::start`], with another state directory.
    fn start_with(config: &Path, state: &str, clock: Option<i32>) -> anyhow::Result<Self> {
        Self::start_program(Path::new(env!("CARGO_BIN_EXE_warifu")), config, state, clock)
    }

    pub(super) fn start_program(
        program: &Path,
        config: &Path,
        state: &str,
        clock: Option<i32>,
    ) -> anyhow::Result<Self> {
        let mut command = Command::new(program);
        let log = config.with_extension("log");
        command.args(["terminal", "serve", "--config"]).arg(config).stdout(Stdio::piped()).stderr(File::create(&log)?);
        if let Some(seconds) = clock {
            command.env("LD_PRELOAD", faketime().context("no libfaketime")?).env("FAKETIME", format!("{seconds:+}s"));
        }
        let mut child = command.spawn()?;
        let mut output = String::new();
        BufReader::new(child.stdout.take().context("its output")?).read_line(&mut output)?;
        let address = output
            .split("http://")
            .nth(1)
            .and_then(|rest| rest.split('/').next())
            .with_context(|| std::fs::read_to_string(log).unwrap_or_default())?
            .parse()?;
        let token = std::fs::read_to_string(config.with_file_name(state).join("tokens/ehr.token"))?;
        Ok(Self { child, address, config: config.to_owned(), token })
    }

    /// Kills it as a power cut would, and starts it again.
    fn kill_and_start(&mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        // As a copy or a restore leaves it.
        let state = self.config.with_file_name("state");
        std::fs::set_permissions(&state, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        *self = Self::start(&self.config.clone(), None)?;
        ensure_eq!(std::os::unix::fs::MetadataExt::mode(&state.metadata()?) & 0o077, 0, "others can reach the state");
        Ok(())
    }

    /// Sends a request with the given headers.
    fn raw(&self, method: &str, path: &str, headers: &[&str], body: &str) -> anyhow::Result<(u16, String)> {
        let response = http::send(self.address, &format!("{method} {path}"), headers, body)?;
        Ok((response.status, response.body))
    }

    /// Sends a document without reading the response.
    fn begin_signing(&self, body: &str) -> anyhow::Result<TcpStream> {
        http::begin(self.address, "POST /v1/sign", &[&format!("authorization: Bearer {}", self.token)], body)
    }

    /// Sends a request as an application does.
    fn call(&self, method: &str, path: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        let (host, token) = (format!("host: {}", self.address), format!("authorization: Bearer {}", self.token));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (status, answer) = self.raw(method, path, &[&host, &token], &body)?;
        Ok((status, if answer.is_empty() { Value::Null } else { serde_json::from_str(&answer)? }))
    }

    pub(super) fn log_in(&self, holder: &str) -> anyhow::Result<(u16, Value)> {
        self.call("POST", "/v1/sessions", &json!({ "holder": holder, "wait_seconds": 0 }))
    }

    pub(super) fn sign(&self, holder: &str, id: &str) -> anyhow::Result<(u16, Value)> {
        self.call("POST", "/v1/sign", &document(holder, id))
    }

    /// Opens the PIN page and submits its form.
    fn type_pin(&self, holder: &str, pin: &str) -> anyhow::Result<(u16, String)> {
        self.send_form(&self.fill_in(holder, pin)?)
    }

    fn fill_in(&self, holder: &str, pin: &str) -> anyhow::Result<String> {
        let host = format!("host: {}", self.address);
        let (_, page) = self.raw("GET", &format!("/login?holder={holder}"), &[&host], "")?;
        let form =
            page.split("name=\"form\" value=\"").nth(1).and_then(|rest| rest.split('"').next()).context("a form")?;
        Ok(format!("holder={holder}&form={form}&pin={pin}"))
    }

    fn send_form(&self, form: &str) -> anyhow::Result<(u16, String)> {
        let (host, origin) = (format!("host: {}", self.address), format!("origin: http://{}", self.address));
        self.raw("POST", "/login", &[&host, &origin, "content-type: application/x-www-form-urlencoded"], form)
    }

    /// Waits for a status page without complaints. It repeats the coordinator's status, which may date from an election.
    async fn page_when_well(&self) -> anyhow::Result<String> {
        warifu_testkit::eventually(async || {
            let (status, page) = self.raw("GET", "/?lang=en", &[&format!("host: {}", self.address)], "")?;
            ensure!(status == 200 && page.contains("All is well"), "{page}");
            Ok(page)
        })
        .await
    }

    /// The holder's session as it was written, and its last request since.
    fn session(&self, holder: &str) -> anyhow::Result<(Value, Option<Value>)> {
        let directory = self.config.with_file_name("state").join(format!("sessions/of-{holder}"));
        let mut files = std::fs::read_dir(directory)?.flatten().map(|entry| entry.path());
        let file =
            files.find(|path| path.extension().is_some_and(|extension| extension == "json")).context("a session")?;
        let journal = std::fs::read_to_string(file.with_extension("journal"))?;
        let last = journal.trim_end().lines().last().map(serde_json::from_str).transpose()?;
        Ok((serde_json::from_slice(&std::fs::read(&file)?)?, last))
    }

    /// Returns the session's next sequence number, which reveals any document that was signed twice.
    fn next_number(&self, holder: &str) -> anyhow::Result<u64> {
        let (written, last) = self.session(holder)?;
        let written = written["next_seq"].as_u64().context("a number")?;
        Ok(last.and_then(|request| request["request"]["seq"].as_u64()).map_or(written, |seq| seq + 1))
    }

    fn must_be_at(&self, holder: &str, number: u64, why: &str) -> anyhow::Result<()> {
        let next = self.next_number(holder)?;
        ensure!(next == number, "{why}: the next number is {next} instead of {number}");
        Ok(())
    }
}

fn faketime() -> Option<PathBuf> {
    let machines = std::fs::read_dir("/usr/lib").ok()?.flatten();
    machines.map(|entry| entry.path().join("faketime/libfaketime.so.1")).find(|path| path.exists())
}

fn document(holder: &str, id: &str) -> Value {
    json!({ "holder": holder, "kind": "prescription", "id": id, "csv": BASE64.encode(sample::prescription_data()) })
}

/// Extracts the signed document from a response of `/v1/sign`.
pub(super) fn signed(answer: &(u16, Value)) -> anyhow::Result<Vec<u8>> {
    ensure!(answer.0 == 200, "{answer:?}");
    Ok(BASE64.decode(answer.1["xml"].as_str().context("a document")?)?)
}

fn must_fail_with(answer: &(u16, Value), code: &str, retry: &str) -> anyhow::Result<()> {
    let (output, sentence) = (&answer.1, answer.1["ja"].as_str().unwrap_or_default());
    ensure!(output["code"] == code && output["retry"] == retry && sentence.ends_with('。'), "{code}: {answer:?}");
    Ok(())
}

/// Writes the configuration of a machine with these holders; the flag gives the agent the holder's PIN file, for
/// unattended logins.
pub(super) fn configure(
    run: &Running,
    name: &str,
    terminal: &Path,
    holders: &[(&Holder, bool)],
) -> anyhow::Result<PathBuf> {
    let directory = run.directory.path().join(name);
    std::fs::create_dir_all(&directory)?;
    // Each coordinator has a CA of its own here.
    let clients = std::fs::read_dir(run.cluster.ca_file().with_file_name(""))?.flatten().map(|entry| entry.path());
    let authorities = clients.filter(|path| path.to_string_lossy().ends_with("ca.pem")).map(std::fs::read_to_string);
    std::fs::write(directory.join("authorities.pem"), authorities.collect::<Result<String, _>>()?)?;
    let settings = |(holder, is_unattended): &(&Holder, bool)| {
        let name =
            holder.card_file.parent().and_then(Path::file_name).context("a holder's directory")?.to_string_lossy();
        let settings = holder.at_agent(&name, None);
        // One finds the credential by the card, the other is told.
        let credential = (!is_unattended).then_some(holder.credential);
        anyhow::Ok(HolderConfig {
            credential,
            trial_pin_file: settings.trial_pin_file.filter(|_| *is_unattended),
            ..settings
        })
    };
    let holders = holders.iter().map(settings).collect::<anyhow::Result<_>>()?;
    let mut config = run.cluster.agent_config(&directory, terminal, holders);
    config.coordinators.ca = directory.join("authorities.pem");
    let kind = warifu_protocol::DocumentKind::Prescription;
    config.folders.push(FolderConfig { path: directory.join("folder"), holder: "dr-1".parse()?, kind, marker: None });
    let path = directory.join("agent.toml");
    std::fs::write(&path, toml::to_string(&config)?)?;
    Ok(path)
}

fn wait_for<T>(what: &str, look: impl Fn() -> Option<T>) -> anyhow::Result<T> {
    let end = Instant::now() + READY;
    loop {
        if let Some(found) = look() {
            return Ok(found);
        }
        ensure!(Instant::now() < end, "{what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clinics_day_loses_no_document_and_signs_none_twice() -> anyhow::Result<()> {
    let (directory, options) = Running::options(crate::cluster::NODES, crate::cluster::THRESHOLD.0)?;
    let options = warifu_trial::cluster::LocalClusterOptions { policy: patient(), ..options };
    let mut run = Running::start(LocalCluster::found_with_coordinators(&options, 2)?, directory).await?;
    let (first, second) = (run.holder("dr-1", "Medical Doctor").await?, run.holder("dr-2", "Medical Doctor").await?);
    let config = configure(&run, "machine", &run.clinic, &[(&first, true), (&second, false)])?;
    let mut agent = Agent::start(&config, None)?;

    must_fail_with(&agent.sign("dr-1", "early")?, "login-needed", "login")?;
    let (_, page) = agent.raw("GET", "/", &[&format!("host: {}", agent.address)], "")?;
    ensure!(page.contains("署名するには、ログインしてください。"), "{page}");
    must_fail_with(&agent.log_in("dr-2")?, "login-needed", "login")?;
    must_fail_with(&agent.log_in("dr-9")?, "holder-unknown", "no")?;
    let (status, session) = agent.log_in("dr-1")?;
    ensure!(status == 200 && session["certificate_ends"].is_u64(), "a trial card's PIN is in its file: {session}");

    // The second doctor types the PIN: wrong twice, with one try for each, and a page that is sent again tries nothing.
    let pin = std::fs::read_to_string(&second.pin_file)?;
    let wrong = if pin == "0000" { "1111" } else { "0000" };
    ensure_contains!(agent.type_pin("dr-2", wrong)?.1, "残り2回です。", "the first wrong PIN");
    ensure_contains!(agent.type_pin("dr-2", wrong)?.1, "残り1回です。", "the second");
    ensure_contains!(
        agent.send_form(&format!("holder=dr-2&form=0123&pin={wrong}"))?.1,
        "暗証番号は送信されていません",
        "a form that is not good"
    );
    ensure_contains!(agent.type_pin("dr-2", &pin)?.1, "ログインしました", "the right one");
    ensure_contains!(
        agent.send_form(&format!("holder=dr-2&form=0123&pin={wrong}"))?.1,
        "ログインしました",
        "a double click"
    );

    // Two doctors at one machine, and the same document again.
    let (one, two) = (agent.sign("dr-1", "visit-1")?, agent.sign("dr-2", "visit-1")?);
    let document_of_one = signed(&one)?;
    ensure!(document_of_one != signed(&two)?);
    let anchors = vec![Certificate::parse(run.cluster.hpki.certificate_der())?];
    let report = verify(&document_of_one, &VerifyOptions { anchors, at: None });
    ensure!(report.valid, "{report}");
    ensure!(signed(&agent.sign("dr-1", "visit-1")?)? == document_of_one);
    let mut other = document("dr-1", "visit-1");
    other["csv"] = json!(BASE64.encode("SJ1\n1,2\n"));
    must_fail_with(&agent.call("POST", "/v1/sign", &other)?, "id-in-use", "no")?;
    agent.must_be_at("dr-1", 2, "one number was used")?;

    // The process dies, in the middle of a call too; a double click comes at the same moment.
    let body = document("dr-1", "visit-2");
    let _streams = [agent.begin_signing(&body.to_string())?, agent.begin_signing(&body.to_string())?];
    wait_for("the request has its number", || agent.next_number("dr-1").ok().filter(|next| *next == 3))?;
    agent.kill_and_start()?;
    ensure!(signed(&agent.sign("dr-1", "visit-1")?)? == document_of_one, "kept over a restart");
    let after = signed(&agent.sign("dr-1", "visit-2")?)?;
    agent.must_be_at("dr-1", 3, "the same request again")?;
    agent.kill_and_start()?;
    ensure!(signed(&agent.sign("dr-1", "visit-2")?)? == after);
    die_at_every_moment(&mut agent)?;

    // A coordinator dies, and nobody notices; with the last one, the cluster is unreachable.
    run.cluster.kill_coordinator(0);
    signed(&agent.sign("dr-1", "visit-3")?)?;
    run.cluster.kill_coordinator(1);
    let sent = Instant::now();
    let away = agent.sign("dr-1", "visit-4")?;
    must_fail_with(&away, "cluster-unreachable", "paper")?;
    run.cluster.start_coordinator(0)?;
    wait_for("the document is signed when the network is back", || signed(&agent.sign("dr-1", "visit-4").ok()?).ok())?;
    let next = agent.next_number("dr-1")?;
    ensure!(
        next == 5 + DEATHS || (next == 6 + DEATHS && may_have_expired(sent)),
        "one number for each document: {next} is next after {:?}",
        sent.elapsed()
    );

    // An answer is lost, and the doctor logs in again: the document is the one that was sent before.
    let pin = std::fs::read_to_string(&first.pin_file)?;
    let (form, sent) = (agent.fill_in("dr-1", &pin)?, Instant::now());
    must_fail_with(&without_answer(&run, &agent, "visit-lost")?, "outcome-unknown", "same")?;
    // The coordinator may have lost its connections while it was stopped.
    run.cluster.wait_ready(READY).await?;
    let (_, page) = agent.send_form(&form)?;
    // `disks` shows the same without an RSA key's time limit.
    let is_too_late = may_have_expired(sent);
    ensure!(page.contains("ログインしました"), "a new login: {page}");
    signed(&agent.sign("dr-1", "visit-lost")?)?;
    let next = agent.next_number("dr-1")?;
    ensure!(next == 1 || is_too_late, "it was signed in the session before: {next} is next");

    // A day ends.
    ensure!(agent.call("DELETE", "/v1/sessions/dr-1", &Value::Null)?.0 == 204);
    must_fail_with(&agent.sign("dr-1", "visit-1")?, "login-needed", "login")?;
    let left = config.with_file_name("state").join("documents");
    let left = Vec::from_iter(std::fs::read_dir(left)?);
    ensure!(left.len() == 1, "only the second doctor's documents are left: {left:?}");

    // The card is pulled.
    std::fs::rename(&first.card_file, first.card_file.with_extension("away"))?;
    must_fail_with(&agent.log_in("dr-1")?, "card-absent", "login")?;
    std::fs::rename(first.card_file.with_extension("away"), &first.card_file)?;

    // A locked card is named before anybody types. The way back to the clinic's software is there in each language.
    for _ in 0..3 {
        agent.type_pin("dr-2", wrong)?;
    }
    let login = |holder: &str, back: &str| {
        let path = format!("/login?holder={holder}&return={back}");
        anyhow::Ok(agent.raw("GET", &path, &[&format!("host: {}", agent.address)], "")?.1)
    };
    let back = format!("http://{}/day", agent.address);
    let (locked, open) = (login("dr-2", &back)?, login("dr-1", &back)?);
    ensure!(locked.contains("カードがロックされています。") && !locked.contains("name=\"pin\""), "{locked}");
    ensure!(open.matches(&format!("name=\"return\" value=\"{back}\"")).count() == 2, "{open}");
    ensure_lacks!(login("dr-1", "https://evil.example/")?, "evil", "another page is no way back");

    // The same doctor at a second machine.
    let terminal = warifu_client::keys::TerminalKey::generate(warifu_client::keys::KeyKind::Ed25519)?;
    let terminal_file = run.directory.path().join("second-terminal.key");
    terminal.save(&terminal_file)?;
    run.cluster.enrol_terminal(&LocalCluster::CLINIC.parse()?, terminal.terminal, terminal.public()).await?;
    let config = configure(&run, "second-machine", &terminal_file, &[(&first, true)])?;
    let other_machine = Agent::start(&config, None)?;
    for machine in [&agent, &other_machine] {
        ensure!(machine.log_in("dr-1")?.0 == 200);
    }
    for machine in [&agent, &other_machine] {
        signed(&machine.sign("dr-1", "visit-5")?)?;
    }
    drop(other_machine);

    // A clock that is wrong is named, in an open session too, and before any card is asked.
    if faketime().is_some() {
        let slow = Agent::start(&config, Some(-2 * 60 * 60))?;
        must_fail_with(&slow.sign("dr-1", "visit-6")?, "clock-wrong", "same")?;
        // A file does not try it with number after number.
        let folder = config.with_file_name("folder");
        std::fs::write(folder.join("req/visit-7.csv"), sample::prescription_data())?;
        wait_for("the refusal", || folder.join("res/visit-7.refused.csv").exists().then_some(()))?;
        ensure!(slow.call("DELETE", "/v1/sessions/dr-1", &Value::Null)?.0 == 204);
        must_fail_with(&slow.log_in("dr-1")?, "clock-wrong", "same")?;
        ensure_contains!(slow.log_in("dr-1")?.1["detail"].to_string(), "behind the nodes' clocks");
    }
    Ok(())
}

/// Returns true if a request for an RSA key may be too old by now, so that a new one takes its place.
fn may_have_expired(sent: Instant) -> bool {
    // A signing time is rounded down to a second.
    sent.elapsed() > Duration::from_millis(warifu_protocol::limits::RSA_REQUEST_AGE_MILLIS_MAX - 1000)
}

/// Submits a document while the first coordinator accepts connections but does not respond.
fn without_answer(run: &Running, agent: &Agent, id: &str) -> anyhow::Result<(u16, Value)> {
    let coordinator = run.cluster.coordinator_process(0).context("a coordinator")?.to_string();
    warifu_testkit::must_signal("STOP", &coordinator);
    let answer = agent.sign("dr-1", id);
    warifu_testkit::must_signal("CONT", &coordinator);
    answer
}

/// Number of times that the agent is killed, each time a little later during a request.
const DEATHS: u64 = 8;
/// The delay that each round adds.
const LATER: Duration = Duration::from_millis(12);

/// Whenever the agent dies, the same document again has one number and one answer: the one that was given already, if
/// there was time for it.
fn die_at_every_moment(agent: &mut Agent) -> anyhow::Result<()> {
    for death in 0..DEATHS {
        let (id, number) = (format!("death-{death}"), agent.next_number("dr-1")?);
        let body = document("dr-1", &id).to_string();
        let mut stream = agent.begin_signing(&body)?;
        std::thread::sleep(LATER * u32::try_from(death)?);
        agent.kill_and_start()?;
        let mut given = String::new();
        // It may end in the middle, or with an error.
        let _ = stream.read_to_string(&mut given);
        let again = agent.sign("dr-1", &id)?;
        ensure!(signed(&again)? == signed(&agent.sign("dr-1", &id)?)?, "{id} has two answers");
        agent.must_be_at("dr-1", number + 1, &id)?;
        if let Some((xml, _)) = given.split_once("\"xml\":\"").and_then(|(_, rest)| rest.split_once('"')) {
            ensure!(again.1["xml"] == xml, "what was given after {:?} is given again", LATER * u32::try_from(death)?);
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_come_back_signed_by_each_way_and_bad_ones_with_a_sentence() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    let config = configure(&run, "machine", &run.clinic, &[(&doctor, true)])?;
    let agent = Agent::start(&config, None)?;
    ensure!(agent.log_in("dr-1")?.0 == 200);

    // A batch: each with its own outcome, in order, and one document twice.
    let mut bad = document("dr-1", "b-2");
    bad["csv"] = json!(BASE64.encode("SJ1\r\n1,2\r\n"));
    let batch =
        json!({ "documents": [document("dr-1", "b-1"), bad, document("dr-1", "b-3"), document("dr-1", "b-1")] });
    let (status, answer) = agent.call("POST", "/v1/sign-batch", &batch)?;
    let results = answer["results"].as_array().context("results")?;
    ensure!(status == 200 && results.len() == 4, "{answer}");
    ensure!(
        results[1]["code"] == "csv-not-lf" && results[0]["xml"] == results[3]["xml"] && results[2]["id"] == "b-3",
        "{answer}"
    );
    agent.must_be_at("dr-1", 3, "two documents were signed")?;
    let signature =
        BASE64.decode(agent.session("dr-1")?.1.context("a request")?["signature"].as_str().unwrap_or_default())?;
    ensure!(signature.len() > ed25519_dalek::SIGNATURE_LENGTH, "the requests of one call are signed together");

    // A command, for software that can call nothing else.
    let file = |name: &str| run.directory.path().join(name);
    std::fs::write(file("in.csv"), sample::prescription_data())?;
    std::fs::write(file("bad.csv"), "\u{feff}SJ1\n")?;
    let sign = |from: &str, to: &str, more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_warifu"));
        command.current_dir(run.directory.path()).env("WARIFU_AGENT", config_of(&agent));
        command.args(["terminal", "sign", from, to, "--holder", "dr-1"]).args(more).output()
    };
    let done = sign("in.csv", "out.xml", &["--reference", "b-1"])?;
    ensure!(done.status.code() == Some(0), "{done:?}");
    ensure!(BASE64.encode(std::fs::read(file("out.xml"))?) == results[0]["xml"], "the same document by another way");
    let refused = sign("bad.csv", "bad.xml", &[])?;
    let output = String::from_utf8_lossy(&refused.stderr);
    ensure!(refused.status.code() == Some(1) && output.contains("UTF-8") && output.contains("文字コード"), "{output}");
    ensure!(!file("bad.xml").exists(), "nothing is replaced");
    ensure_eq!(sign("in.csv", "out.xml", &[])?.status.code(), Some(1), "nothing is replaced");
    ensure!(sign("in.csv", "x.xml", &["--session", "session.json"])?.status.code() == Some(2));
    let mut full = Command::new("sh");
    full.args([
        "-c",
        "trap '' XFSZ; ulimit -f 1; exec \"$0\" \"$@\"",
        env!("CARGO_BIN_EXE_warifu"),
        "terminal",
        "sign",
    ]);
    full.args(["in.csv", "half.xml", "--holder", "dr-1"]);
    let full = full.current_dir(run.directory.path()).env("WARIFU_AGENT", config_of(&agent)).output()?;
    ensure!(full.status.code() == Some(1) && !file("half.xml").exists(), "no half a document: {full:?}");
    let number = agent.next_number("dr-1")?;
    std::fs::write(file("new.csv"), sample::prescription_data().replace("試験", "新規"))?;
    let nowhere = sign("new.csv", "missing/out.xml", &[])?;
    ensure!(nowhere.status.code() == Some(1), "{nowhere:?}");
    agent.must_be_at("dr-1", number, "nothing is signed in vain")?;
    std::fs::write(file("long.csv"), vec![b'1'; 10 * 1024 * 1024])?;
    let long = sign("long.csv", "long.xml", &[])?;
    ensure!(
        long.status.code() == Some(1) && String::from_utf8_lossy(&long.stderr).contains("大きすぎます"),
        "{long:?}"
    );

    // A folder.
    let folder = config.with_file_name("folder");
    wait_for("the folder is made", || folder.join("req").exists().then_some(()))?;
    std::fs::write(folder.join("req/visit.csv"), sample::prescription_data())?;
    std::fs::write(folder.join("req/broken.csv"), "")?;
    std::fs::write(folder.join("req/long.csv"), vec![b'1'; 10 * 1024 * 1024])?;
    wait_for("the answer", || folder.join("res/visit.xml").exists().then_some(()))?;
    wait_for("the refusal", || folder.join("res/broken.refused.csv").exists().then_some(()))?;
    let is_empty = || std::fs::read_dir(folder.join("req")).is_ok_and(|mut left| left.next().is_none());
    wait_for("nothing is left to sign", || is_empty().then_some(()))?;
    let refusal: Value = serde_json::from_slice(&std::fs::read(folder.join("res/broken.err.json"))?)?;
    ensure!(refusal["code"] == "csv-empty", "{refusal}");
    ensure_contains!(std::fs::read_to_string(folder.join("res/long.err.json"))?, "csv-too-large", "a long file");

    // Unauthorized and malformed requests.
    let number = agent.next_number("dr-1")?;
    let (host, token) = (format!("host: {}", agent.address), format!("authorization: Bearer {}", agent.token));
    let call = |headers: &[&str], body: &str| agent.raw("POST", "/v1/sign", headers, body);
    let good = document("dr-1", "b-4").to_string();
    for (headers, code) in [
        (vec![host.as_str()], "application-unknown"),
        (vec![host.as_str(), "authorization: Bearer 00"], "application-unknown"),
        (vec!["host: clinic.example:18750", token.as_str()], "page-refused"),
        (vec![host.as_str(), token.as_str(), "origin: https://evil.example"], "page-refused"),
    ] {
        let (status, output) = call(&headers, &good)?;
        ensure!(status >= 400 && output.contains(code) && !output.contains("dr-1"), "{headers:?}: {output}");
    }
    for body in [
        "",
        "{",
        "[]",
        "{\"holder\":\"dr-1\"}",
        "{\"holder\":\"dr-1\",\"csv\":\"%\"}",
        "{\"holder\":\"dr-1\",\"xml\":\"\",\"csv\":\"\"}",
    ] {
        let (status, output) = call(&[&host, &token], body)?;
        ensure!(status == 400 && output.contains("\"malformed\""), "{body}: {output}");
    }
    let (shift_jis, _, _) = encoding_rs::SHIFT_JIS.encode(sample::prescription_data());
    let (long, xml) = (vec![b'a'; 10 * 1024 * 1024], sample::new_prescription());
    let cut = &sample::prescription_data().as_bytes()[..5];
    let table: [(&[u8], &str); 6] = [
        (b"", "csv-empty"),
        (&shift_jis, "csv-not-utf8"),
        (&long, "csv-too-large"),
        (xml.as_bytes(), "csv-is-xml"),
        (b"CJ1\n", "csv-wrong-record"),
        (cut, "csv-bad-line"),
    ];
    for (data, code) in table {
        let body = json!({ "holder": "dr-1", "csv": BASE64.encode(data) });
        must_fail_with(&agent.call("POST", "/v1/sign", &body)?, code, "no")?;
    }
    agent.must_be_at("dr-1", number, "nothing of it used a number")?;

    let (_, output) = agent.call("GET", "/v1/diagnostics", &Value::Null)?;
    let output = output.to_string();
    ensure!(
        output.contains("\"signed_today\":4") && !output.contains(agent.token.trim()) && !output.contains("試験"),
        "{output}"
    );
    give_up(&agent)?;

    // A network that swallows everything: the status says so before a call would give up.
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let text =
        std::fs::read_to_string(&config)?.replace(&run.cluster.url(), &format!("https://{}", silent.local_addr()?));
    let lonely = config.with_file_name("lonely.toml");
    std::fs::write(&lonely, text.replace("/state\"", "/lonely-state\""))?;
    let unreadable = config.with_file_name("lonely-state/sessions/of-dr-1");
    std::fs::create_dir_all(&unreadable)?;
    std::fs::write(unreadable.join("broken.json"), "{}")?;
    let lonely = Agent::start_with(&lonely, "lonely-state", None)?;
    ensure_contains!(
        std::fs::read_to_string(config.with_file_name("lonely.log"))?,
        "skipping an unreadable session file"
    );
    let (_, output) = lonely.call("GET", "/v1/status", &Value::Null)?;
    ensure!(
        output["cluster"]["reachable"] == false && output.to_string().contains("no coordinator responded"),
        "{output}"
    );

    let page = agent.page_when_well().await?;
    ensure!(page.contains("b-3"), "{page}");

    // A request that is too old for the sites, though not by this machine's clock, gives way to a new one.
    if faketime().is_some() {
        drop(agent);
        let slow = Agent::start(&config, Some(-6))?;
        must_fail_with(&without_answer(&run, &slow, "late")?, "outcome-unknown", "same")?;
        signed(&slow.sign("dr-1", "late")?)?;
    }
    Ok(())
}

/// A program that does not wait for its document finds it signed when it asks again.
fn give_up(agent: &Agent) -> anyhow::Result<()> {
    let signed_today = || anyhow::Ok(agent.call("GET", "/v1/diagnostics", &Value::Null)?.1["signed_today"].as_u64());
    let (number, before) = (agent.next_number("dr-1")?, signed_today()?);
    let body = document("dr-1", "given-up").to_string();
    let stream = agent.begin_signing(&body)?;
    let end = Instant::now() + READY;
    // As soon as the document is on its way.
    while agent.next_number("dr-1")? == number {
        ensure!(Instant::now() < end, "the request gets no number");
    }
    drop(stream);
    wait_for("the document is signed", || signed_today().ok().filter(|signed| *signed > before))?;
    signed(&agent.sign("dr-1", "given-up")?)?;
    agent.must_be_at("dr-1", number + 1, "it is signed once")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs python3, java, node and curl"]
async fn the_guides_examples_sign_past_a_proxy() -> anyhow::Result<()> {
    run_the_guides_examples(&[
        ("python", "sign.py", &["python3"]),
        ("java", "Sign.java", &["java"]),
        ("typescript", "sign.mjs", &["node"]),
        ("sh", "sign.sh", &["sh"]),
    ])
    .await
}

/// Only from version 10 on does .NET run a file without a project around it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs .NET 10"]
async fn the_guides_example_in_csharp_signs_past_a_proxy() -> anyhow::Result<()> {
    run_the_guides_examples(&[("csharp", "Sign.cs", &["dotnet", "run", "-p:PublishAot=false"])]).await
}

/// Runs the examples of the vendor guide in these languages, each with its file and interpreter. Each has at most ten
/// lines, and all get the same document. After a refusal, each prints the reason and leaves no file.
async fn run_the_guides_examples(languages: &[(&'static str, &str, &[&str])]) -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("dr-1", "Medical Doctor").await?;
    let agent = Agent::start(&configure(&run, "machine", &run.clinic, &[(&doctor, true)])?, None)?;
    ensure!(agent.log_in("dr-1")?.0 == 200);
    let guide = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../facility/agent/README.md"))?;
    let mut documents = std::collections::BTreeSet::new();
    // A proxy that hangs up, named in each language's way.
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let proxy = [
        ("http_proxy", format!("http://127.0.0.1:{port}")),
        ("NODE_USE_ENV_PROXY", "1".to_owned()),
        ("JAVA_TOOL_OPTIONS", format!("-Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort={port} -Dhttp.nonProxyHosts=")),
    ];
    for (language, file, program) in languages.iter().copied() {
        let lines = guide
            .split(&format!("```{language}\n"))
            .nth(1)
            .and_then(|rest| rest.split("```").next())
            .context(language)?;
        ensure!(lines.lines().count() <= 10, "{language}");
        let directory = run.directory.path().join(language);
        std::fs::create_dir_all(&directory)?;
        std::fs::write(directory.join(file), lines.replace("127.0.0.1:18750", &agent.address.to_string()))?;
        std::fs::write(directory.join("ehr.token"), &agent.token)?;
        let run = || -> anyhow::Result<_> {
            let mut command = Command::new(program[0]);
            command.envs(proxy.clone()).env_remove("no_proxy").env_remove("NO_PROXY");
            let ended = command.args(&program[1..]).arg(file).current_dir(&directory).output()?;
            let output = [ended.stdout, ended.stderr].concat();
            Ok((ended.status, String::from_utf8_lossy(&output).into_owned()))
        };
        std::fs::write(directory.join("prescription.csv"), "")?;
        let (_, output) = run()?;
        ensure!(output.contains("csv-empty") && !directory.join("signed.xml").exists(), "{language}: {output}");
        std::fs::write(directory.join("prescription.csv"), sample::prescription_data())?;
        let (status, output) = run()?;
        ensure!(status.success(), "{language}: {output}");
        documents.insert(std::fs::read(directory.join("signed.xml")).with_context(|| language.to_owned())?);
    }
    ensure_eq!(documents.len(), 1, "one document for all");
    ensure!(documents.iter().all(|document| document.starts_with(b"<?xml")), "one document for all");
    Ok(())
}

/// A configuration that names the port which the agent was given.
fn config_of(agent: &Agent) -> PathBuf {
    let path = agent.config.with_file_name("agent-found.toml");
    let text =
        std::fs::read_to_string(&agent.config).unwrap_or_default().replace("127.0.0.1:0", &agent.address.to_string());
    std::fs::write(&path, text).expect("writes");
    path
}
