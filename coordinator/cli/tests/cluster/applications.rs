//! Applications, from the applicant's card to her first prescription, with the registrar as a process.

pub(super) mod applicants;
mod approval_batches;
mod by_ocsp;
mod joining;
mod month;
mod renewals;
mod routine;

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use serde_json::{Value, json};
use warifu_agent::{AgentConfig, HolderConfig, RegistrarConfig};
use warifu_api::ProblemCode;
use warifu_application::{RegistrarClient, RegistrarError, Stage, Submission};
use warifu_client::card::Pin;
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_SECRET};
use warifu_protocol::{Blob, CredentialId, DocumentKind};
use warifu_registrar::Config;
use warifu_testkit::{ensure_contains, ensure_eq, ensure_matches, eventually, http, until};
use warifu_trial::cluster::{Holder, LocalCluster, TrialRegistrar};

use self::applicants::SharedCard;
use crate::cluster::browser::{FORM, after};
use crate::cluster::commands::Ended;
use crate::cluster::{Running, replace_in, running, running_legacy};
use crate::support::command::{Ends as _, Guarded, WARIFU, must_contain};

const ADDRESS: &str = "東京都千代田区架空町一丁目2番3号";
const BORN: &str = "1985-04-12";
pub(super) const NAME: &str = "高橋花子";
const AT_SITES: &str = "at_sites = true";
const DEALT: &str = "dealer = \"security-2\"";
/// The places of the trial officers' keys.
const OPERATORS: [usize; 2] = [0, 1];
const SECURITY_OFFICERS: [usize; 2] = [2, 3];

/// The birth date of the dentist with this number. They all have one name, and the first was born on [`BORN`].
fn born(number: usize) -> String {
    format!("{}-04-{}", 1985 - (number - 1) % 60, 12 + (number - 1) / 60)
}

/// Creates a registrar whose keys the second security officer deals, since a generation is dear.
///
/// Its register lists the dentists with the numbers 1 to `count`.
pub(crate) fn dealing_registrar(cluster: &LocalCluster, count: usize) -> anyhow::Result<TrialRegistrar> {
    let register: String =
        (1..=count).map(|number| format!("dentist,{number},{NAME},{},2010-04-20,valid\n", born(number))).collect();
    let files = TrialRegistrar::create(cluster, Path::new(WARIFU), &register)?;
    replace_in(&files.config_file, AT_SITES, DEALT)?;
    Ok(files)
}

/// A cluster with a registrar, which is killed on drop.
struct Office {
    process: Option<Guarded>,
    run: Running,
    files: TrialRegistrar,
    desk: RegistrarClient,
}

impl Office {
    /// The register lists the dentists with the numbers 1 to `count`.
    async fn open(count: usize) -> anyhow::Result<Self> {
        Self::open_in(running().await?, count).await
    }

    async fn open_in(run: Running, count: usize) -> anyhow::Result<Self> {
        let files = dealing_registrar(&run.cluster, count)?;
        let desk = RegistrarClient::new(&files.connection(&run.cluster, LocalCluster::CLIENT_CA))?;
        let mut office = Self { run, files, desk, process: None };
        office.crash().await?;
        Ok(office)
    }

    /// Opens with the application of dentist 1, which the first security officer has accepted.
    async fn with_accepted_application() -> anyhow::Result<Self> {
        let office = Self::open(1).await?;
        office.applicant("dentist", 1, "")?;
        office.signs(SECURITY_OFFICERS[0], "accept --all")?;
        Ok(office)
    }

    /// Replaces a text in the registrar's settings, and starts it again.
    async fn change_setting(&mut self, from: &str, to: &str) -> anyhow::Result<()> {
        replace_in(&self.files.config_file, from, to)?;
        self.crash().await
    }

    fn kill(&mut self) {
        self.process = None;
    }

    /// Kills the registrar (SIGKILL) and starts it again.
    async fn crash(&mut self) -> anyhow::Result<()> {
        self.kill();
        let log = OpenOptions::new().create(true).append(true).open(self.files.directory.join("registrar.log"))?;
        let mut command = self.command("registrar serve --config");
        self.process =
            Some(Guarded(command.arg(&self.files.config_file).stdout(log.try_clone()?).stderr(log).spawn()?));
        eventually(async || Ok(self.desk.key_terms().await.map(drop)?)).await
    }

    fn path(&self, file: &str) -> PathBuf {
        self.run.path(file)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.run.warifu(line);
        command.env("WARIFU_REGISTRAR", &self.files.url).env("WARIFU_REGISTRAR_CA", &self.files.ca_file);
        command
    }

    fn json(&self, line: &str) -> anyhow::Result<Value> {
        self.command(line).arg("--json").ends(0)?.json()
    }

    /// Runs a command, however it ends.
    fn output(&self, line: &str) -> anyhow::Result<Ended> {
        Ended::of(&mut self.command(line))
    }

    /// Runs a command that must be refused with these words.
    fn refused(&self, line: &str, words: &[&str]) -> anyhow::Result<()> {
        must_contain(&self.command(line).ends(1)?.err, words)
    }

    /// Has an officer sign, and returns the number of orders.
    fn signs(&self, officer: usize, line: &str) -> anyhow::Result<usize> {
        self.json(&by(officer, line))?["orders"].as_array().map(Vec::len).context("orders")
    }

    /// Makes a trial card with a signature certificate in the directory `who`.
    fn card(&self, who: &str, name: &str, number: usize) -> anyhow::Result<Holder> {
        let holder = self.run.equip(who, CredentialId::new([0; 16]))?;
        files::write_new(&self.path(who).join("password"), b"SIGN1234", MODE_SECRET)?;
        self.json(&format!(
            "card add-signature {who}/card.json --trial-ca cluster/registrar/trial-jpki-signature --name {name} \
             --born {} --address {ADDRESS} --password-file {who}/password",
            born(number)
        ))?;
        Ok(holder)
    }

    /// Has the register withdraw a dentist's licence.
    fn withdraw(&self, number: usize) -> anyhow::Result<()> {
        let (register, start) = (fs::read_to_string(&self.files.register_file)?, format!("dentist,{number},"));
        let line = register.lines().find(|line| line.starts_with(&start)).context("her line")?;
        self.replace_register(&register.replace(line, &line.replace("valid", "withdrawn")))
    }

    fn replace_register(&self, text: &str) -> anyhow::Result<()> {
        Ok(files::replace(&self.files.register_file, text.as_bytes(), MODE_SECRET)?)
    }

    async fn all_are_done(&self) -> anyhow::Result<()> {
        until("every accepted application is done", async || Ok(self.desk.dossiers(&Stage::RUNNING).await?.is_empty()))
            .await
    }
}

/// Returns a subcommand of `registrar` with an officer's key.
fn by(officer: usize, line: &str) -> String {
    format!("registrar {line} +{officer}")
}

/// The command with which `who` applies as the dentist with this number.
fn apply(who: &str, number: usize, more: &str) -> String {
    let password = if more.contains("--unsigned") { String::new() } else { format!("--password-file {who}/password") };
    format!(
        "apply --name {NAME} --latin-name Hanako --licence dentist --number {number} --registered H22.4.20 \
         --card {who}/card.json --pin-file {who}/pin {password} {more}"
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn applicant_gets_a_generated_key() -> anyhow::Result<()> {
    let mut office = Office::with_accepted_application().await?;
    let (file, settings) = (&office.files.config_file, fs::read_to_string(&office.files.config_file)?);
    fs::write(file, settings.replace(DEALT, &format!("{AT_SITES}\n{DEALT}")))?;
    ensure!(Config::load(file).is_err());
    fs::write(file, settings.replace(DEALT, ""))?;
    office.crash().await?;
    let waiting = office.json(&by(SECURITY_OFFICERS[1], "continue"))?.to_string();
    ensure!(waiting.contains("but the sites are to generate the keys"), "{waiting}");
    let reference = waiting.split("order ").nth(1).and_then(|rest| rest.split(',').next()).context("a reference")?;
    office.run.ends(0, &format!("officer inbox decline {reference} --reason Dealt @3"))?;

    let dossier = office.desk.dossiers(&Stage::RUNNING).await?.remove(0);
    for officer in SECURITY_OFFICERS {
        ensure!(office.signs(officer, &format!("continue {}", dossier.id()))? == 1);
    }
    super::generation::generated(&office.run, 1).await?;
    office.all_continue(&OPERATORS)?;
    office.all_are_done().await?;
    let shown = office.json(&format!("credential show {}", dossier.holder))?;
    ensure!(shown["origin_proved"] == true && shown["credential"]["state"] == "active", "{shown}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn registrar_that_expects_a_generated_key_has_no_dealt_one_certified() -> anyhow::Result<()> {
    let mut office = Office::with_accepted_application().await?;
    office.change_setting(DEALT, AT_SITES).await?;
    let reference = office.json("officer inbox")?["orders"][0]["reference"].take();
    let reference = reference.as_str().context("an order")?;
    office.run.ends(0, &format!("officer inbox approve {reference} --yes --json @3"))?;
    let dossier = async || anyhow::Ok(office.desk.dossiers(&Stage::RUNNING).await?.remove(0));
    let is_refused = |text: String| text.contains("no verified proof of origin");
    until("the registrar refuses the key", async || Ok(dossier().await?.problem.is_some_and(is_refused))).await?;
    ensure!(dossier().await?.issued.is_none());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_inbox_waits_while_an_application_cannot_be_checked() -> anyhow::Result<()> {
    let mut office = Office::with_accepted_application().await?;
    office.signs(SECURITY_OFFICERS[1], "continue")?;
    let binding = eventually(async || {
        office.signs(OPERATORS[0], "continue")?;
        let orders = office.json("officer inbox")?["orders"].as_array().cloned().unwrap_or_default();
        let binding = orders.iter().find(|order| order["kind"] == "authenticator-bound").context("no binding")?;
        Ok(binding["reference"].as_str().context("a reference")?.to_owned())
    })
    .await?;
    let approve = format!("officer inbox approve {binding} --yes @1");
    office.run.ends(3, &approve)?.err_has("names no registrar")?;
    office.kill();
    office.command(&approve).ends(3)?.err_has("until the registrar can say")?;
    office.crash().await?;
    eventually(async || office.json(&approve)).await?;
    office.all_are_done().await
}

#[tokio::test(flavor = "multi_thread")]
async fn legacy_cluster_refuses_applications_with_guidance() -> anyhow::Result<()> {
    let office = Office::open_in(running_legacy().await?, 1).await?;
    ensure!(office.desk.dossiers(&Stage::RUNNING).await?.is_empty());
    office.card("a", NAME, 1)?;
    let applied = office.output(&apply("a", 1, ""))?;
    ensure!(applied.code != Some(0) && applied.err.contains("make-strict"), "{}", applied.err);
    office.refused("credential enrol --holder dr-1 --common-name A --serial-number 1", &["make-strict"])?;
    let status = office.output("status")?;
    ensure_contains!(status.out + &status.err, "the conversion still needs");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn registrar_runs_as_reloadable_service_with_health_check() -> anyhow::Result<()> {
    let (mut office, metrics) = (Office::open(1).await?, warifu_trial::cluster::free_addresses(1)?[0]);
    let (file, log) = (office.files.config_file.clone(), office.files.directory.join("registrar.log"));
    let settings = format!("metrics = '{metrics}'\nlog.format = 'json'\n{}", fs::read_to_string(&file)?);
    fs::write(&file, &settings)?;
    fs::remove_file(&log)?;
    office.crash().await?;
    let shows = async |path: &str, status: u16, text: &str| {
        eventually(async || {
            let page = http::get(metrics, path).await?;
            ensure!(page.status == status && page.body.contains(text), "{text}: {page:?}");
            Ok(())
        })
        .await
    };
    shows("/readyz", 200, "ready").await?;
    office.applicant("a", 1, "")?;
    shows("/metrics", 200, r#"warifu_registrar_submissions_total{outcome="received"} 1"#).await?;
    shows("/metrics", 200, r#"warifu_registrar_open_applications{stage="review"} 1"#).await?;

    let process = office.process.as_ref().context("it runs")?.0.id();
    let reload = async |settings: &str, logged: &str| {
        fs::write(&file, settings)?;
        warifu_testkit::must_signal("HUP", process);
        until(logged, async || Ok(fs::read_to_string(&log)?.contains(logged))).await
    };
    let demoted = settings.replace(r#"role = "desk""#, r#"role = "portal""#);
    reload(&format!("log.filter = '=loud='\n{demoted}"), "the configuration is invalid").await?;
    office.desk.key_terms().await?;
    reload(&demoted.replace("keep_years = 10", "keep_years = 11"), "restart the registrar").await?;
    ensure_matches!(office.desk.key_terms().await, Err(RegistrarError::Problem(problem)) if problem.code() == "wrong-role");

    fs::remove_file(office.files.directory.join("signature.crl"))?;
    // SQLite cannot create its journal where a directory is.
    eventually(async || Ok(fs::create_dir(office.files.directory.join("data/registrar.sqlite-journal"))?)).await?;
    office.run.cluster.kill_coordinator(0);
    for reason in ["cannot be reached", "signature.crl", "store failed"] {
        shows("/readyz", 503, reason).await?;
    }
    ensure_contains!(fs::read_to_string(&log)?, "the registrar is not ready");
    shows("/healthz", 200, "ok").await?;
    warifu_testkit::must_signal("TERM", process);
    ensure!(office.process.as_mut().context("it runs")?.0.wait()?.success());
    fs::read_to_string(&log)?
        .lines()
        .try_for_each(|line| serde_json::from_str::<Value>(line).map(drop).context(line.to_owned()))
}

#[tokio::test(flavor = "multi_thread")]
async fn outage_addresses_are_hidden_from_clinics() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    office.change_setting(DEALT, &format!("{DEALT}\nsuite = 'rsa-2048'")).await?;
    office.card("a", NAME, 1)?;
    office.json(&apply("a", 1, "--out a.p7s"))?;
    let submission = Submission::attached(fs::read(office.path("a.p7s"))?);
    office.run.cluster.kill_coordinator(0);
    office.desk.key_terms().await.context("settings that name a suite need no sites")?;

    for (name, gets_addresses) in [(LocalCluster::CLIENT_CLINIC, false), (LocalCluster::CLIENT_CA, true)] {
        let client = office.files.connection(&office.run.cluster, name).client()?;
        let submitted: Result<Value, _> = client.post("/v1/applications", &submission).await;
        for outcome in [submitted, client.get("/v1/holders/dentist/1").await] {
            let error = outcome.err().context("the cluster is down")?;
            ensure!(error.is(ProblemCode::Unavailable), "{name}: {error}");
            ensure!(error.to_string().contains("https://") == gets_addresses, "{name}: {error}");
        }
    }
    let log = fs::read_to_string(office.files.directory.join("registrar.log"))?;
    ensure!(log.lines().any(|line| line.contains("no usable answer") && line.contains("https://")), "{log}");
    Ok(())
}

fn text(value: &Value, field: &str) -> anyhow::Result<String> {
    value[field].as_str().map(str::to_owned).with_context(|| format!("no {field} in {value}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn dentist_applications_survive_registrar_crashes() -> anyhow::Result<()> {
    let mut office = Office::open(4).await?;
    let month::Person { id, holder: first } = office.applicant("a", 1, "")?;

    office.card("b", NAME, 2)?;
    office.json(&apply("b", 2, "--unsigned --out b/application.json"))?;
    office.json("card export b/card.signature.json --pin-file b/password --out b/signature.pem")?;
    let sign =
        "cms -sign -binary -in application.json -signer signature.pem -passin file:password -outform DER -out b.p7s";
    ensure!(Command::new("openssl").args(sign.split(' ')).current_dir(office.path("b")).status()?.success());
    let submit = "registrar submit b/b.p7s --application b/application.json";
    ensure_eq!(office.json(submit)?, office.json(submit)?, "the same application twice is one");

    let doubtful = apply_at_the_agent(&office).await?;
    refusals(&office).await?;

    office.crash().await?;
    ensure!(office.signs(SECURITY_OFFICERS[0], "accept --all")? == 1);
    office.refused(&by(SECURITY_OFFICERS[0], &format!("accept {doubtful}")), &["a person must check", "--checked"])?;
    ensure!(office.signs(SECURITY_OFFICERS[0], &format!("accept {doubtful} --checked seen"))? == 1);
    let refuse = |officer| office.json(&by(officer, &format!("refuse {doubtful} --reason not-hers")));
    ensure_matches!(refuse(OPERATORS[0]), Err(error) if error.to_string().contains("an order for it is in the inbox"));
    let refused = refuse(SECURITY_OFFICERS[1])?;
    ensure!(refused["orders"][0]["state"].to_string().contains("declined"), "{refused}");
    ensure_eq!(text(&office.json(&format!("registrar status {doubtful}"))?["refusal"], "particulars")?, "not-hers");
    let orders = office.signs(SECURITY_OFFICERS[0], "continue")?;
    ensure!(orders == 0, "a repetition has written {orders} orders");
    let shown = office.output(&by(SECURITY_OFFICERS[1], "continue --dry-run"))?;
    ensure!(shown.out.contains(NAME) && shown.out.contains("accepted by"), "{}{}", shown.out, shown.err);
    let (all, one) = ("continue", "continue --limit 1");
    for (officer, line, orders) in
        [(SECURITY_OFFICERS[1], all, 1), (OPERATORS[0], one, 4), (OPERATORS[0], one, 4), (OPERATORS[1], all, 2)]
    {
        office.crash().await?;
        let signed = office.signs(officer, line)?;
        ensure!(signed == orders, "officer {officer} signed {signed} orders instead of {orders}");
    }
    office.all_are_done().await?;

    let cluster = &office.run.cluster;
    let mut session = office.run.log_in(&first, "a/session.json", 10).await?;
    let signed = session.sign(warifu_document::sample::new_prescription(), DocumentKind::Prescription).await?;
    ensure_eq!(signed.certificate.hc_roles()?, ["Dentist"]);
    ensure_eq!(signed.certificate.key().kind(), "RSA");
    let client = cluster.client(LocalCluster::CLIENT_CA, Duration::from_secs(15))?;
    let history = serde_json::to_string(&client.history(first.credential).await?)?;
    ensure!(history.contains(&format!("application {id} (jpki signature; licence: register)")), "{history}");
    ensure_eq!(client.credentials(None, 100).await?.credentials.len(), 2, "no refused application has a key");

    // One holder adds a card, and the other renews.
    office.card("d", NAME, 1)?;
    office.card("e", NAME, 4)?;
    office.refused(&apply("e", 4, &format!("--credential {}", first.credential)), &["credential-in-use"])?;
    office.refused(&apply("d", 1, &format!("--credential {}", "7".repeat(32))), &["holder-has-credential"])?;
    office.json(&apply("d", 1, "--bound-card a/card.json --bound-pin-file a/pin"))?;
    let renewed: CredentialId = text(&office.json(&apply("b", 2, ""))?, "credential")?.parse()?;
    let before = client.credential(renewed).await?.certificate;
    office.revoke_card("c/card.json").await?;
    office.refused(&apply("c", 4, ""), &["card-refused", "revoked"])?;
    ensure!(office.signs(OPERATORS[0], "accept --all")? == 2);
    ensure!(office.signs(OPERATORS[1], "continue")? == 3);
    office.all_are_done().await?;
    ensure!(client.credential(first.credential).await?.authenticators.len() == 2);
    ensure!(client.credential(renewed).await?.certificate != before);

    office.json(&format!("registrar export {id} --out export"))?;
    search_for_the_address(&office)
}

/// Applies on the agent's page with a name that differs, and returns the application's identifier.
async fn apply_at_the_agent(office: &Office) -> anyhow::Result<String> {
    let (cluster, holder) = (&office.run.cluster, office.card("c", "髙橋花子", 3)?);
    let holders = vec![HolderConfig { credential: None, trial_pin_file: None, ..holder.at_agent("dr-3", None) }];
    let registrar = Some(RegistrarConfig { url: office.files.url.clone(), ca: office.files.ca_file.clone() });
    let config = cluster.agent_config(&cluster.directory().join("agent"), &office.run.clinic, holders);
    let agent = warifu_agent::start(AgentConfig { registrar, ..config }).await?;
    let (pin, name) =
        (fs::read_to_string(&holder.pin_file)?, NAME.bytes().map(|byte| format!("%{byte:02X}")).collect::<String>());
    let fill_in = |password: &str| {
        let form = form_token(agent.address)?;
        let fields = format!(
            "form={form}&holder=dr-3&name={name}&latin_name=%3Cb%3E&licence=dentist&number=3&registered=H22.4.20"
        );
        let fields = if password.is_empty() { fields } else { fields.replace("%3Cb%3E", "Hanako") };
        anyhow::Ok(format!("{fields}&pin={pin}&password={password}"))
    };
    let send = |form: &str| http(agent.address, "POST /apply", form);
    let post = |password: &str| send(&fill_in(password)?);
    must_contain(&post("")?, &["「ローマ字氏名」", "&lt;b&gt;"])?;
    let page = post("WRONG123")?;
    ensure!(page.contains("署名用パスワード: ") && page.contains("残り2回") && !page.contains("WRONG123"), "{page}");
    let signature = warifu_client::card::SoftwareCard::signature_path(&holder.card_file);
    fs::rename(&signature, signature.with_extension("away"))?;
    ensure_contains!(post("SIGN1234")?, "署名用電子証明書が見つかりません");
    fs::rename(signature.with_extension("away"), &signature)?;
    let form = fill_in("SIGN1234")?;
    let response = send(&form)?;
    let id = response.split("location: /apply/").nth(1).and_then(|rest| rest.get(..64)).context(response.clone())?;
    ensure!(send(&form)?.contains(id), "a double click loses the application");
    ensure!(!send(&form.replace("Hanako", "Taro"))?.contains(id), "another application is called received");
    let receipt = warifu_application::ReceiptNumber::of(id.parse()?).to_string();
    must_contain(&http(agent.address, &format!("GET /apply/{id}?lang=en"), "")?, &["waiting for review", &receipt])?;
    ensure!(!http(agent.address, &format!("GET /apply/{receipt}?lang=en"), "")?.contains("waiting for review"));
    ensure_contains!(office.json(&format!("registrar show {receipt}"))?.to_string(), id);
    Ok(id.to_owned())
}

/// The refusals that depend on the HTTP interface. The registrar's own tests have the others.
async fn refusals(office: &Office) -> anyhow::Result<()> {
    office.refused(&apply("a", 999, ""), &["licence-unknown", "does not have this number", "名簿にありません"])?;
    office.card("second", NAME, 1)?;
    office.refused(&apply("second", 1, ""), &["application-open"])?;
    let client = |name: &str| office.files.connection(&office.run.cluster, name).client();
    let portal = client(LocalCluster::CLIENT_CLINIC)?;
    let code = |outcome: Result<Value, warifu_api::ApiError>| Some(outcome.err()?.problem()?.code().to_owned());
    let huge = json!({ "cms": "A".repeat(10 << 20) });
    ensure_eq!(code(portal.post("/v1/applications", &huge).await).as_deref(), Some("too-large"));
    ensure_eq!(code(portal.post("/v1/applications", &json!([])).await).as_deref(), Some("malformed"));
    ensure_eq!(code(portal.get("/v1/dossiers").await).as_deref(), Some("wrong-role"));
    let many = json!({ "applications": vec!["0".repeat(64); warifu_application::ORIGINALS_MAX + 1] });
    ensure_eq!(code(portal.post("/v1/originals", &many).await).as_deref(), Some("wrong-role"));
    ensure_eq!(code(client(LocalCluster::CLIENT_CA)?.post("/v1/originals", &many).await).as_deref(), Some("malformed"));
    ensure!(portal.get::<Value>("/openapi.json").await?["paths"]["/v1/applications"].is_object());
    ensure!(client(LocalCluster::CLIENT_PHARMACY)?.get::<Value>("/openapi.json").await.is_err(), "an unknown client");
    let id = office.desk.dossiers(&[Stage::Review]).await?[0].id();
    let decision = json!({
        "cluster": office.run.cluster.genesis().cluster(), "application": id, "officer": "operator-1", "at": now(),
        "verdict": { "accept": { "checked": null } },
    });
    let forged = json!({ "decision": decision, "signature": Blob(vec![1; 64]) });
    let outcome = client(LocalCluster::CLIENT_CA)?.post("/v1/decisions", &forged).await;
    ensure_eq!(code(outcome).as_deref(), Some("decision-unauthorized"));
    Ok(())
}

/// Returns the token of a new form at an agent.
fn form_token(agent: SocketAddr) -> anyhow::Result<String> {
    Ok(after(&http(agent, "GET /apply", "")?, "name=\"form\" value=\"")?.to_owned())
}

fn http(address: SocketAddr, request: &str, form: &str) -> anyhow::Result<String> {
    Ok(http::send(address, request, &[FORM], form)?.text())
}

/// Searches the metrics and every file of the nodes, the coordinator, the agent and the registrar, but the register.
fn search_for_the_address(office: &Office) -> anyhow::Result<()> {
    let cluster = &office.run.cluster;
    for address in
        cluster.running().filter_map(|node| cluster.node_http(node)).chain([office.run.coordinator_http()?])
    {
        let metrics = http(address, "GET /metrics", "")?;
        ensure!(metrics.contains("warifu_"), "{metrics}");
        fs::write(cluster.directory().join(format!("metrics-{}", address.port())), metrics)?;
    }
    let mut needles = Vec::new();
    for secret in ["架空町一丁目", BORN, "19850412"].map(str::as_bytes) {
        // In base64, a text has three forms, by its offset.
        let encoded = |offset: usize| {
            base64::engine::general_purpose::STANDARD.encode(&secret[offset..][..(secret.len() - offset) / 3 * 3])
        };
        needles.extend([secret.to_vec(), hex::encode(secret).into()]);
        needles.extend([0, 1, 2].map(|offset| encoded(offset).into_bytes()));
    }
    let (patterns, register) = (office.path("needles"), office.files.register_file.file_name().context("a name")?);
    fs::write(&patterns, needles.join(&b'\n'))?;
    let hits = |directory: &Path| {
        let mut grep = Command::new("grep");
        grep.env("LC_ALL", "C").args(["-rlaF", "-D", "skip", "--exclude"]).arg(register);
        Ended::of(grep.arg("-f").arg(&patterns).arg(directory))
    };
    ensure_contains!(hits(&office.path("export"))?.out, ".cms", "the search finds the address where it is");
    ensure_contains!(hits(&office.path("a"))?.out, "card.signature.json", "and in base64");
    let Ended { code, out, err } = hits(cluster.directory())?;
    ensure!(code == Some(1), "{out}{err}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs some minutes"]
async fn two_hundred_applications_need_each_officer_once_though_one_fails() -> anyhow::Result<()> {
    const COUNT: usize = 200;
    let mut office = Office::open(COUNT).await?;
    let mut began = Instant::now();
    let mut report = |step: &str| {
        writeln!(std::io::stderr(), "{step}: {:.1?}", std::mem::replace(&mut began, Instant::now()).elapsed())
    };
    hand_in_many(&office, COUNT).await?;
    report("applications")?;
    office.withdraw(77)?;
    let accept = by(SECURITY_OFFICERS[0], "accept --all");
    office.refused(&accept, &["licence-withdrawn", "1 application(s) were left out"])?;
    report("acceptance")?;
    let approval_batches = [
        (SECURITY_OFFICERS[1], "continue", COUNT.div_ceil(64)),
        (OPERATORS[0], "continue", 4 * (COUNT - 1)),
        (OPERATORS[1], "continue", COUNT - 1),
    ];
    for (officer, line, orders) in approval_batches {
        let signed = office.signs(officer, line)?;
        ensure!(signed == orders, "officer {officer} signed {signed} orders");
        report(&format!("officer {officer}, {line}"))?;
        office.crash().await?;
    }
    office.all_are_done().await?;
    ensure!(office.desk.dossiers(&[Stage::Done]).await?.len() == COUNT - 1);
    Ok(report("done")?)
}

/// Hands in the applications of the dentists with the numbers 1 to `count`.
async fn hand_in_many(office: &Office, count: usize) -> anyhow::Result<()> {
    let cluster = &office.run.cluster;
    for number in 1..=count {
        let mut card = SharedCard::new(cluster, number)?;
        let application = applicants::fill_in(cluster, number, None, &mut card, &Pin::on_reader())?;
        office.desk.submit(&applicants::sign(&application, &office.files.issuer, NAME)?).await?;
    }
    Ok(())
}
