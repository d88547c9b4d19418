//! A clinic under steady load. Its agents are processes of the program under test, and list both coordinators.
//!
//! Documents and logins go to separate agents: a login that moves an agent to another coordinator must not help the
//! documents.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use warifu_agent::{AgentConfig, TOKENS_DIRECTORY};
use warifu_api::{API_VERSION, API_VERSION_HEADER};
use warifu_document::sample;
use warifu_protocol::Blob;
use warifu_protocol::limits::SESSION_SIGNATURES_MAX;
use warifu_testkit::{Wait, http};
use warifu_trial::cluster::{Call, Holder, LoadGenerator, Process, free_addresses};

use super::stage::Stage;
use crate::command::WARIFU_COMMAND;

/// Doctors who log in again and again. With several, one login that waits does not stop the others from being tried.
const DOCTORS: u32 = 3;
const LOGIN_PAUSE: Duration = Duration::from_secs(3);
const START_DEADLINE: Duration = Duration::from_secs(60);
/// The patient's number in the sample. A session signs the same content only once, so each document gets another.
const PATIENT: &str = "9000002";

/// A document or a login, and why it failed.
pub(super) type Request = Call<Result<(), String>>;

pub(super) struct Clinic {
    documents: LoadGenerator<Result<(), String>>,
    logins: Vec<LoadGenerator<Result<(), String>>>,
    _agents: [Process; 2],
}

/// The clinic's software, at one agent.
#[derive(Debug, Clone)]
struct Software {
    address: SocketAddr,
    token: Arc<str>,
}

impl Clinic {
    /// Starts the agents, logs everybody in, and begins the load.
    pub(super) async fn open(stage: &Stage, rate: u32) -> anyhow::Result<Self> {
        let mut doctors = Vec::new();
        for number in 0..DOCTORS {
            doctors.push(stage.fixture.physician(&format!("visitor-{number}")).await?);
        }
        let (signing_agent, signing) =
            start_agent(stage, "signing", std::slice::from_ref(&stage.fixture.doctor)).await?;
        let (login_agent, logging_in) = start_agent(stage, "logins", &doctors).await?;
        signing.clone().log_in(0).await.map_err(anyhow::Error::msg).context("the first login")?;

        let mut number = 0;
        let documents = LoadGenerator::open_loop(Duration::from_secs(1) / rate, move || {
            number += 1;
            Some(signing.clone().sign(number))
        });
        let mut logins = Vec::new();
        for doctor in 0..DOCTORS {
            let software = logging_in.clone();
            logins
                .push(LoadGenerator::closed_loop(|_| Some(LOGIN_PAUSE), move || Some(software.clone().log_in(doctor))));
            tokio::time::sleep(LOGIN_PAUSE / DOCTORS).await;
        }
        Ok(Self { documents, logins, _agents: [signing_agent, login_agent] })
    }

    /// Waits for the requests that are on their way, and returns all documents and all logins.
    pub(super) async fn close(self) -> anyhow::Result<(Vec<Request>, Vec<Request>)> {
        self.documents.stop();
        self.logins.iter().for_each(LoadGenerator::stop);
        let mut logins = Vec::new();
        for doctor in self.logins {
            logins.extend(doctor.join().await?);
        }
        Ok((self.documents.join().await?, logins))
    }
}

async fn start_agent(stage: &Stage, name: &str, holders: &[Holder]) -> anyhow::Result<(Process, Software)> {
    let directory = stage.cluster().directory().join(format!("agent-{name}"));
    std::fs::create_dir(&directory)?;
    let terminal = &holders.first().context("an agent needs a holder")?.terminal_file;
    let entries = (0..).zip(holders).map(|(number, holder)| holder.at_agent(&holder_name(number), None)).collect();
    let address = free_addresses(1)?.pop().context("no free port")?;
    let config = AgentConfig { listen: address, ..stage.cluster().agent_config(&directory, terminal, entries) };
    let file = directory.join("agent.toml");
    std::fs::write(&file, toml::to_string(&config)?)?;

    let arguments = [WARIFU_COMMAND, "terminal", "serve", "--config"].map(Path::new);
    let arguments = [arguments.as_slice(), &[&file]].concat();
    let mut process =
        Process::start(format!("the agent for {name}"), stage.cluster().program(), &arguments, &directory.join("log"))?;
    let (token_file, wait) = (config.state.join(TOKENS_DIRECTORY).join("ehr.token"), Wait::at_most(START_DEADLINE));
    while !token_file.exists() || TcpStream::connect(address).await.is_err() {
        process.check()?;
        wait.pause().await.with_context(|| format!("the agent for {name} does not listen"))?;
    }
    Ok((process, Software { address, token: std::fs::read_to_string(token_file)?.trim().into() }))
}

fn holder_name(number: u32) -> String {
    format!("dr-{number}")
}

impl Software {
    async fn log_in(self, doctor: u32) -> Result<(), String> {
        self.post("/v1/sessions", json!({ "holder": holder_name(doctor), "renew": true })).await
    }

    async fn sign(self, number: u32) -> Result<(), String> {
        // A long run would use its session up.
        if number.is_multiple_of(SESSION_SIGNATURES_MAX / 2) {
            self.clone().log_in(0).await?;
        }
        let data = sample::prescription_data().replace(PATIENT, &format!("{number:07}"));
        let csv = Blob::from(data.as_bytes());
        self.post("/v1/sign", json!({ "holder": holder_name(0), "id": format!("visit-{number}"), "csv": csv })).await
    }

    /// Asks once. Whatever the agent does not retry by itself is a failure that the doctor sees.
    async fn post(self, path: &'static str, body: Value) -> Result<(), String> {
        let send = move || {
            let authorization = format!("authorization: Bearer {}", self.token);
            let version = format!("{API_VERSION_HEADER}: {API_VERSION}");
            let headers = [authorization.as_str(), &version, "content-type: application/json"];
            http::send(self.address, &format!("POST {path}"), &headers, &body.to_string())
        };
        let response = tokio::task::spawn_blocking(send).await.map_err(|error| error.to_string())?;
        let response = response.map_err(|error| format!("the agent did not respond: {error:#}"))?;
        if response.status == 200 {
            return Ok(());
        }
        let error: Value = serde_json::from_str(&response.body).unwrap_or_default();
        let field = |name: &str| error[name].as_str().unwrap_or_default();
        Err(format!("{} {}: {}", response.status, field("code"), field("detail")))
    }
}
