//! Holders who apply again: with a renewed card, for a next key, after a destruction, and before a recovery.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::json;
use warifu_application::{Outlook, RenewedKey, Stage};
use warifu_client::files::{self, MODE_SECRET};
use warifu_client::handover::HandoverCode;
use warifu_protocol::OrderCommand;
use warifu_testkit::{ensure_contains, ensure_eq, ensure_lacks, eventually, until};
use warifu_trial::cluster::{Holder, LocalCluster};

use super::{NAME, OPERATORS, Office, SECURITY_OFFICERS, apply, by, form_token, http, text};
use crate::cluster::agent::hospital::Hospital;
use crate::cluster::agent::{Agent, configure, document_of, signed};
use crate::cluster::commands::Ended;
use crate::cluster::generation::generated;
use crate::cluster::recovery::sites::with_journals;
use crate::cluster::replace_in;
use crate::support::command::Ends as _;

impl Office {
    async fn with_next_keys() -> anyhow::Result<Self> {
        let office = Self::open(1).await?;
        replace_in(&office.files.config_file, "[keys]", "[keys]\nnext_keys = true")?;
        Ok(office)
    }

    /// Turns notices on, and takes dentist 1 with the card `old` through her first application.
    pub(super) async fn first_holder(&mut self) -> anyhow::Result<Holder> {
        self.turn_notices_on().await?;
        let holder = self.applicant("old", 1, "--contact own@example.jp")?.holder;
        self.signs(SECURITY_OFFICERS[0], "accept --all")?;
        self.all_continue(&[SECURITY_OFFICERS[1], OPERATORS[0], OPERATORS[1]])?;
        self.all_are_done().await?;
        Ok(holder)
    }

    async fn list_old_card(&self) -> anyhow::Result<()> {
        self.run.load_crl(&self.run.superseding_crl(self.serial("old/card.json")?)?).await
    }

    /// A start makes the registrar look at the cluster at once.
    pub(super) async fn tells(&mut self, event: &str, to: &str) -> anyhow::Result<()> {
        self.crash().await?;
        let told = format!(r#""{event}","to":"{to}","contact":"own@"#);
        let file = self.files.directory.join("notices");
        until(&told, async || Ok(fs::read_to_string(&file)?.contains(&told))).await
    }

    fn agent(&self, holder: &Holder) -> anyhow::Result<Agent> {
        let config = configure(&self.run, "machine", &[(holder, true)])?;
        crate::cluster::agent::reconfigure(&config, |config| config.holders[0].credential = Some(holder.credential))?;
        Agent::start(&config, None)
    }

    /// Configures a gateway, and a machine of it that takes applications.
    pub(super) fn hospital(&self) -> anyhow::Result<Hospital> {
        let hospital = Hospital::of(&self.run)?;
        let portal = &self.run.cluster.identity(LocalCluster::CLIENT_CLINIC).files;
        let (url, ca) = (&self.files.url, &self.files.ca_file);
        let registrar = json!({ "url": url, "ca": ca, "certificate": portal.certificate, "key": portal.key });
        hospital.copy_settings("agent.toml", "agent.toml", |settings| settings["registrar"] = registrar)?;
        Ok(hospital)
    }
}

/// Runs a command at a terminal, types a secret, and returns what the terminal showed.
fn type_at_prompt(command: &Command, secret: &str) -> anyhow::Result<String> {
    let mut typist = Command::new("python3");
    typist.args(["-c", include_str!("typist.py"), secret]).arg(command.get_program()).args(command.get_args());
    typist.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let ended = Ended::of(typist.current_dir(command.get_current_dir().context("a directory")?))?;
    Ok(ended.out + &ended.err)
}

pub(super) fn send_form(machine: SocketAddr, pin: &str, code: &str) -> anyhow::Result<String> {
    let form = form_token(machine)?;
    let fields = format!("form={form}&name={NAME}&latin_name=Hanako&licence=dentist&number=1&registered=H22.4.20");
    http(machine, "POST /apply", &format!("{fields}&pin={pin}&password=SIGN1234&code={code}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn renewed_card_signs_after_crl_with_two_approvals() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    let old = office.first_holder().await?;
    let code = old.make_handover(&office.run.cluster).await?.reveal();
    office.tells("handover-made", "holder").await?;

    let renewed = Holder { credential: old.credential, ..office.card("dr-1", NAME, 1)? };
    let hospital = office.hospital()?;
    let _gateway = hospital.start_gateway()?;
    let machine = hospital.start_machine()?;
    let address = machine.address()?;
    let pin = hospital.insert(&renewed)?;
    fs::copy(office.path("dr-1/card.signature.json"), hospital.directory.join("reader.signature.json"))?;
    let mistyped = send_form(address, &pin, &code[1..])?;
    ensure_contains!(mistyped, "入力し直してください");
    ensure_lacks!(mistyped, &code[1..]);
    ensure_contains!(send_form(address, &pin, &HandoverCode::generate().reveal())?, "handover-unknown");
    ensure_eq!(office.desk.dossiers(&[]).await?.len(), 1, "a wrong code leaves nothing behind");
    let response = send_form(address, &pin, &code)?;
    let id = response.split("location: /apply/").nth(1).and_then(|rest| rest.get(..64)).context(response.clone())?;
    ensure_contains!(http(address, &format!("GET /apply/{id}"), "")?, "失効情報を待っています");
    ensure_eq!(office.signs(OPERATORS[0], "accept --all")?, 0);
    ensure_contains!(office.json(&by(OPERATORS[1], "continue"))?.to_string(), "reported as renewed");

    office.list_old_card().await?;
    let agent = office.agent(&renewed)?;
    until("the first operator has signed", async || Ok(office.signs(OPERATORS[0], "continue")? > 0)).await?;
    ensure_contains!(agent.log_in("dr-1")?.1.to_string(), "A renewed card works once");
    ensure_eq!(office.signs(OPERATORS[1], "continue")?, 1);
    until("she is logged in", async || Ok(agent.log_in("dr-1")?.0 < 300)).await?;
    let hers = warifu_document::sample::prescription_data().replace("試験　医師", NAME);
    let answer = agent.call("POST /v1/sign", &document_of(&hers, "dr-1", "first"))?;
    fs::write(office.path("at-agent"), signed(&answer)?)?;
    hospital.log_in("dentist-1", &renewed)?;
    let answer = hospital.ask("POST /v1/sign", &document_of(&hers, "dentist-1", "second"))?;
    fs::write(office.path("at-gateway"), signed(&answer)?)?;
    office.run.proves("at-agent").await?;
    office.run.proves("at-gateway").await?;
    office.output("audit verify evidence --document at-gateway")?.out_has("signed its handover")?;

    office.all_are_done().await?;
    office.tells("handover-used", "holder").await?;
    office.output("credential show dentist-1")?.out_has("handover used")?;
    office.card("thief", NAME, 1)?;
    let prompting = apply("thief", 1, "--handover");
    office.command(&prompting).ends(2)?.err_has("pass --handover-file")?;
    let screen = type_at_prompt(&office.command(&prompting), &code)?;
    ensure!(screen.contains("Handover code /") && screen.contains("handover-used"), "{screen}");
    ensure_lacks!(screen, code.as_str());
    files::write_new(&office.path("code"), code.as_bytes(), MODE_SECRET)?;
    office.refused(&apply("thief", 1, "--handover-file code"), &["handover-used", "使用済み"])
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_handover_she_is_told_the_end_of_the_notice_period() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    let old = office.first_holder().await?;
    let has_cards = |count: u8| {
        let list = office.output("credential find --csv")?.out.replace('"', "");
        anyhow::Ok(list.contains(&format!(",{count},{}", old.credential)))
    };
    ensure!(has_cards(1)?);
    office.list_old_card().await?;
    until("the list shows no usable card", async || has_cards(0)).await?;

    let renewed = Holder { credential: old.credential, ..office.card("dr-1", NAME, 1)? };
    let id = text(&office.json(&apply("dr-1", 1, ""))?, "id")?;
    office.signs(OPERATORS[0], "accept --all")?;
    office.all_continue(&[OPERATORS[1], SECURITY_OFFICERS[0], SECURITY_OFFICERS[1]])?;
    let outlook = eventually(async || office.desk.status(id.parse()?).await?.outlook.context("no date")).await?;
    let effective_at = serde_json::from_value(office.json("credential pending")?[0]["effective_at"].take())?;
    ensure_eq!(outlook, Outlook::From(effective_at));
    let date = outlook.text().ja;
    let machine = office.hospital()?.start_machine()?;
    let address = machine.address()?;
    ensure_contains!(http(address, &format!("GET /apply/{id}"), "")?, date.as_str());
    office.output(&format!("registrar status {id}"))?.out_has(&date)?;
    ensure_contains!(office.agent(&renewed)?.log_in("dr-1")?.1.to_string(), date.as_str());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn a_renewal_gets_a_next_key() -> anyhow::Result<()> {
    let mut office = Office::with_next_keys().await?;
    let holder = office.first_holder().await?;
    let id = text(&office.json(&apply("old", 1, ""))?, "id")?;
    ensure_eq!(office.signs(SECURITY_OFFICERS[0], "accept --all")?, 1);
    ensure_eq!(office.signs(SECURITY_OFFICERS[0], "continue")?, 0);
    office.crash().await?;
    ensure_eq!(office.signs(SECURITY_OFFICERS[1], "continue")?, 1);
    office.run.sign_as(&holder, "before").await?;
    generated(&office.run, 1).await?;
    until("the operator has switched", async || Ok(office.signs(OPERATORS[0], "continue")? > 0)).await?;
    office.all_are_done().await?;
    ensure_eq!(office.desk.dossier(&id).await?.findings.key, Some(RenewedKey::Next));
    ensure_eq!(office.json("credential show dentist-1")?["origin_proved"], true);
    office.run.sign_as(&holder, "after").await?;
    office.run.proves("before").await?;
    office.run.proves("after").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn cancelled_next_key_stays_on_work_list_until_revoked() -> anyhow::Result<()> {
    let mut office = Office::with_next_keys().await?;
    let credential = office.first_holder().await?.credential;
    let id = text(&office.json(&apply("old", 1, ""))?, "id")?;
    office.signs(SECURITY_OFFICERS[0], "accept --all")?;
    office.signs(SECURITY_OFFICERS[1], "continue")?;
    generated(&office.run, 1).await?;
    let issued = eventually(async || office.desk.dossier(&id).await?.issued.context("no certificate")).await?;
    let serial = warifu_pki::names_and_serial(issued.certificate.as_slice()).1;
    let (inbox, _) = office.parts().await?;
    let next = inbox.desk().sites()?.keys_of(credential).await?.keys.next.context("no next key")?;
    office.run.cluster.order(OrderCommand::CancelNextKey { credential, key: next.handle }, None).await?;
    until("the present key is certified", async || Ok(office.signs(OPERATORS[0], "continue")? > 0)).await?;
    office.all_are_done().await?;
    office.crash().await?;
    let is_listed = || anyhow::Ok(office.json("work")?.to_string().contains(&format!("{serial} (unused next key")));
    until("it is listed", async || is_listed()).await?;
    office.revoke_certificate(&serial).await?;
    until("its row is gone", async || Ok(!is_listed()?)).await
}

/// The keys are imported, since a generation is dear.
#[tokio::test(flavor = "multi_thread")]
async fn a_holder_whose_key_was_replaced_continues_with_the_waiting_key() -> anyhow::Result<()> {
    let office = Office::open(7).await?;
    let cluster = &office.run.cluster;
    let import = async |holder: &str| office.run.enrolled(holder, "Hanako", "7").await;
    let destroyed = import("dr-7").await?;
    cluster.certify(destroyed, &["Dentist"]).await?;
    cluster.order(OrderCommand::Destroy { credential: destroyed }, None).await?;
    let number = "7".parse()?;
    let found = async || anyhow::Ok(office.desk.credential_of("dentist".parse()?, &number).await?);
    let stranger = import("dr").await?;
    ensure_eq!(found().await?, None, "another holder's certificate shows no licence");
    cluster.order(OrderCommand::Destroy { credential: stranger }, None).await?;
    let credential = import("dr-7").await?;
    office.run.record_name(credential, NAME).await?;
    ensure_eq!(found().await?, Some(credential));

    let holder = Holder { credential, ..office.card("card", NAME, 7)? };
    office.json(&apply("card", 7, ""))?;
    office.signs(OPERATORS[0], "accept --all")?;
    office.all_continue(&OPERATORS)?;
    office.run.sign_as(&holder, "signed").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn after_a_recovery_she_is_told_though_nobody_reads_her_application() -> anyhow::Result<()> {
    const SITES: &[u8] = &[1, 2, 3];
    let mut office = Office::open_in(with_journals(3, 2).await?, 1).await?;
    office.run.complete_point(SITES).await?;
    office.first_holder().await?;
    office.run.lose(SITES)?;
    office.run.agree_on_plan(SITES, "plan")?;
    office.run.come_back(SITES).await?;
    office.tells("refused", "applicant").await?;
    ensure_eq!(office.desk.dossiers(&[Stage::Done]).await?.len(), 0);
    Ok(())
}
