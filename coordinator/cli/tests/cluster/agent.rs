//! Drives the agent at a clinic's machine as software and people do. The tests are in the submodules.

mod adapter;
mod by_card;
mod day;
mod disks;
mod documents;
mod forged_fields;
mod forged_links;
mod gateway;
mod guide;
mod handover;
pub(super) mod hospital;
mod late;
mod limited_token;
mod link;
mod middleware;
mod mistakes;
mod new_ca;
mod pharmacy;
mod renewal;
mod roster;
mod sandbox;
mod support_bundle;
mod tenants;
mod truth;
mod web;

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use warifu_agent::{FolderConfig, HolderConfig};
use warifu_document::sample;
use warifu_pki::Certificate;
use warifu_testkit::{Wait, ensure_contains, ensure_eq, ensure_lacks, http};
use warifu_trial::cluster::{Holder, LocalCluster};

use self::hospital::Served;
use crate::cluster::browser::{FORM, after};
use crate::cluster::{DOCTOR, READY, Running, faketime, patient, replace_in};
use crate::support::command::{Ended, Ends as _, Guarded, WARIFU, must_contain};

/// A running `warifu terminal serve`, killed when it is dropped.
pub(super) struct Agent {
    served: Served,
    address: SocketAddr,
    config: PathBuf,
    token: String,
}

impl Agent {
    /// Starts the agent. `clock` offsets its clock by that many seconds.
    pub(super) fn start(config: &Path, clock: Option<i32>) -> anyhow::Result<Self> {
        Self::start_with(config, "state", clock)
    }

    /// As [`Self::start`], with another state directory.
    fn start_with(config: &Path, state: &str, clock: Option<i32>) -> anyhow::Result<Self> {
        let mut command = Command::new(WARIFU);
        if let Some(seconds) = clock {
            command.envs(faketime::offset(&format!("{seconds:+}s"))?);
        }
        // The log has only this start.
        File::create(config.with_extension("log"))?;
        let served = Served::start_as(command, "terminal", config)?;
        let token = std::fs::read_to_string(config.with_file_name(state).join("tokens/ehr.token"))?;
        Ok(Self { address: served.address()?, served, config: config.to_owned(), token })
    }

    /// Kills it as a power cut would, and starts it again.
    fn kill_and_start(&mut self) -> anyhow::Result<()> {
        self.served.child.0.kill()?;
        self.served.child.0.wait()?;
        // As a copy or a restore leaves it.
        let state = self.config.with_file_name("state");
        std::fs::set_permissions(&state, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        *self = Self::start(&self.config.clone(), None)?;
        ensure_eq!(std::os::unix::fs::MetadataExt::mode(&state.metadata()?) & 0o077, 0, "others can reach the state");
        Ok(())
    }

    /// Sends a request, such as `GET /`, with the given headers.
    fn send(&self, request: &str, headers: &[&str], body: &str) -> anyhow::Result<http::Response> {
        http::send(self.address, request, headers, body)
    }

    fn page(&self, path: &str) -> anyhow::Result<String> {
        Ok(self.send(&format!("GET {path}"), &[], "")?.body)
    }

    /// Sends an application's request without reading the response.
    fn begin(&self, request: &str, body: impl ToString) -> anyhow::Result<TcpStream> {
        http::begin(self.address, request, &[&bearer(&self.token)], &body.to_string())
    }

    /// Sends a request as an application does.
    pub(super) fn call(&self, request: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        call_at(self.address, &self.token, request, body)
    }

    pub(super) fn log_in(&self, holder: &str) -> anyhow::Result<(u16, Value)> {
        self.call("POST /v1/sessions", &json!({ "holder": holder, "wait_seconds": 0 }))
    }

    pub(super) fn sign(&self, holder: &str, id: &str) -> anyhow::Result<(u16, Value)> {
        self.call("POST /v1/sign", &document(holder, id))
    }

    /// Opens the PIN page and submits its form.
    fn type_pin(&self, holder: &str, pin: &str) -> anyhow::Result<http::Response> {
        self.send_form(&self.fill_in(holder, pin)?)
    }

    fn fill_in(&self, holder: &str, pin: &str) -> anyhow::Result<String> {
        let page = self.page(&format!("/login?holder={holder}"))?;
        let form = after(&page, "name=\"form\" value=\"")?;
        Ok(format!("holder={holder}&form={form}&pin={pin}"))
    }

    fn send_form(&self, form: &str) -> anyhow::Result<http::Response> {
        self.send("POST /login", &[&format!("origin: http://{}", self.address), FORM], form)
    }

    /// Waits for a status page without complaints. It repeats the coordinator's status, which may date from an election.
    async fn page_when_well(&self) -> anyhow::Result<String> {
        warifu_testkit::eventually(async || {
            let http::Response { status, body: page, .. } = self.send("GET /?lang=en", &[], "")?;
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

fn bearer(token: &str) -> String {
    format!("authorization: Bearer {token}")
}

/// Sends an application's request to an agent. Null stands for an empty body, both ways.
fn call_at(address: SocketAddr, token: &str, request: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let answer = http::send(address, request, &[&bearer(token)], &body)?;
    Ok((answer.status, if answer.body.is_empty() { Value::Null } else { serde_json::from_str(&answer.body)? }))
}

fn document(holder: &str, id: &str) -> Value {
    document_of(sample::prescription_data(), holder, id)
}

pub(super) fn document_of(data: &str, holder: &str, id: &str) -> Value {
    json!({ "holder": holder, "kind": "prescription", "id": id, "csv": BASE64.encode(data) })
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

/// Writes the configuration of a clinic's machine with these holders; the flag gives the agent the holder's PIN file,
/// for unattended logins.
pub(super) fn configure(run: &Running, name: &str, holders: &[(&Holder, bool)]) -> anyhow::Result<PathBuf> {
    let directory = run.path(name);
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
        let trial_pin_file = settings.trial_pin_file.filter(|_| *is_unattended);
        anyhow::Ok(HolderConfig { credential, trial_pin_file, ..settings })
    };
    let holders = holders.iter().map(settings).collect::<anyhow::Result<_>>()?;
    let mut config = run.cluster.agent_config(&directory, &run.clinic, holders);
    config.coordinators.ca = directory.join("authorities.pem");
    let (path, kind) = (directory.join("folder"), warifu_protocol::DocumentKind::Prescription);
    config.folders.push(FolderConfig { path, holder: "dr-1".parse()?, kind, marker: None, software_renames: false });
    let path = directory.join("agent.toml");
    std::fs::write(&path, toml::to_string(&config)?)?;
    Ok(path)
}

/// Changes the configuration for the next start.
pub(super) fn reconfigure(path: &Path, change: impl FnOnce(&mut warifu_agent::AgentConfig)) -> anyhow::Result<()> {
    let mut config = toml::from_str(&std::fs::read_to_string(path)?)?;
    change(&mut config);
    Ok(std::fs::write(path, toml::to_string(&config)?)?)
}

/// Puts a request into a watched folder as the guide says.
fn hand_in(request: &Path, content: impl AsRef<[u8]>) -> std::io::Result<()> {
    std::fs::write(request.with_extension("tmp"), content)?;
    std::fs::rename(request.with_extension("tmp"), request)
}

fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> anyhow::Result<T> {
    Wait::at_most(READY).block_until(what, &mut look)
}

fn wait_for_file(path: &Path) -> anyhow::Result<()> {
    wait_for(&path.to_string_lossy(), || path.exists().then_some(()))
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
