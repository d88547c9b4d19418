//! What goes on without an officer at the registrar: corrections, notices, and requests to the CA.

use std::fs;

use anyhow::{Context as _, ensure};
use warifu_application::{CaProblem, CaRequest, CaTask, Doubt, Reason, Stage, Submission};
use warifu_client::card::Pin;
use warifu_client::clock::now;
use warifu_client::files::{self, MODE_SECRET};
use warifu_protocol::stop_reason::StopReason;
use warifu_protocol::{Blob, CommandClass, OfficerRole, OrderCommand};
use warifu_testkit::{DAY, ensure_contains, ensure_eq, eventually, until};
use warifu_trial::cluster::{Holder, LocalCluster};
use warifu_trial::pki::{Validity, signing_validity};

use super::applicants::{SharedCard, fill_in, sign};
use super::renewals::send_form;
use super::{NAME, OPERATORS, Office, SECURITY_OFFICERS, apply, http, text};
use crate::cluster::generation::generated;
use crate::support::command::{Ends as _, WARIFU};

impl Office {
    /// Counts the lines with this text in a file of the registrar's directory.
    fn lines(&self, file: &str, text: &str) -> usize {
        let content = fs::read_to_string(self.files.directory.join(file)).unwrap_or_default();
        content.lines().filter(|line| line.contains(text)).count()
    }

    /// Returns what is owed in the rows of one kind.
    fn owed(&self, kind: &str) -> anyhow::Result<Vec<String>> {
        let list = self.json("work")?;
        let rows = list["rows"].as_array().into_iter().flatten().filter(|row| row["kind"] == kind);
        rows.map(|row| text(row, "owed")).collect()
    }

    /// Waits for a request to the CA. A start makes the registrar try everything at once.
    async fn request(&mut self, what: &str, is_wanted: fn(&CaRequest) -> bool) -> anyhow::Result<CaRequest> {
        self.crash().await?;
        let find = async || {
            let all = self.desk.all_ca_requests().await?;
            all.iter().find(|one| is_wanted(one)).cloned().with_context(|| format!("{what}: {all:?}"))
        };
        eventually(find).await
    }

    async fn requests_are_closed(&self) -> anyhow::Result<()> {
        until("no request is open", async || Ok(self.desk.all_ca_requests().await?.is_empty())).await
    }

    /// Orders a next key for dentist 1 without an application, and waits for it. The CA's command notes each of its runs
    /// in the file `certified`.
    async fn order_next_key(&mut self) -> anyhow::Result<()> {
        let noting = r#"command = ["sh", "-c", 'test ! -e down && echo run >> certified && exec "$@"', "sh", "#;
        self.change_setting("command = [\"", &format!("{noting}\"")).await?;
        let (inbox, _) = self.parts().await?;
        let class = CommandClass::NextKey;
        let is_operators = inbox.desk().cluster.role_approves(OfficerRole::Operator, class);
        let [first, second] = if is_operators { OPERATORS } else { SECURITY_OFFICERS };
        self.run.ends(0, &format!("credential next-key dentist-1 --json +{first} +{second}"))?;
        generated(&self.run, 1).await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn she_is_asked_for_her_code_and_can_correct_or_withdraw() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    let old = office.first_holder().await?;
    let code = old.make_handover(&office.run.cluster).await?.reveal();
    files::write_new(&office.path("code"), code.as_bytes(), MODE_SECRET)?;
    let renewed = Holder { credential: old.credential, ..office.card("dr-1", NAME, 1)? };
    office.tells("handover-made", "holder").await?;

    office.command(&apply("dr-1", 1, "")).ends(2)?.err_has("--without-handover")?;
    let first = text(&office.json(&apply("dr-1", 1, "--without-handover"))?, "id")?;
    office.output(&format!("registrar show {first}"))?.out_has("has made a handover code, but gave none")?;
    let second = text(&office.json(&apply("dr-1", 1, "--handover-file code"))?, "id")?;
    ensure_eq!(office.desk.dossier(&first).await?.failed_check(), Some(Reason::Replaced));
    ensure_eq!(office.json(&format!("registrar withdraw {second}"))?["refusal"]["reason"], "withdrawn-by-applicant");

    let hospital = office.hospital()?;
    let machine = hospital.start_machine()?;
    let (address, pin) = (machine.address()?, hospital.insert(&renewed)?);
    fs::copy(office.path("dr-1/card.signature.json"), hospital.directory.join("reader.signature.json"))?;
    let asked = send_form(address, &pin, "")?;
    ensure!(asked.contains("引き継ぎコードを作成済みです") && asked.contains("without_code"), "{asked}");
    let response = send_form(address, &pin, "&without_code=on")?;
    let id = response.split("location: /apply/").nth(1).and_then(|rest| rest.get(..64)).context(response.clone())?;
    let page = || http(address, &format!("GET /apply/{id}"), "");
    ensure_contains!(page()?, &format!("/apply/{id}/withdraw"));
    office.refused(&format!("registrar withdraw {id}"), &["another client"])?;
    http(address, &format!("POST /apply/{id}/withdraw"), "")?;
    ensure_contains!(page()?, "取り下げられました");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn she_is_reminded_once_though_the_mail_fails_at_first() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    let cluster = &office.run.cluster;
    let short = Validity { not_after: now().plus(20 * DAY), ..signing_validity(now()) };
    let application = fill_in(cluster, 1, None, &mut SharedCard::valid(cluster, 1, short)?, &Pin::on_reader())?;
    let (credential, contact) = (application.binding.credential, Some("own@example.jp".parse()?));
    office
        .desk
        .submit(&Submission { contact: contact.clone(), ..sign(&application, &office.files.issuer, NAME)? })
        .await?;
    office.signs(SECURITY_OFFICERS[0], "accept --all")?;
    office.all_continue(&[SECURITY_OFFICERS[1], OPERATORS[0], OPERATORS[1]])?;
    office.all_are_done().await?;
    let (inbox, _) = office.parts().await?;
    let csr = inbox.sites().csr_of(credential).await?.der;
    let certificate = Blob(cluster.hpki.issue_signing_certificate(csr.as_slice(), &["Dentist"], short)?);
    cluster
        .order(OrderCommand::InstallCertificate { credential, certificate, intermediates: Vec::new() }, None)
        .await?;
    let ends = async || anyhow::Ok(inbox.sites().keys_of(credential).await?.holder.certificate_ends);
    until("it is installed", async || Ok(ends().await? <= Some(short.not_after))).await?;
    ensure_eq!(office.desk.contact(credential).await?, contact);
    let mut browser = office.console_at(OPERATORS[0], &format!("/holders/{credential}?lang=en")).await?;
    ensure!(!browser.page.contains("own@example.jp"), "a reading is logged, so the page does not ask by itself");
    browser.open(&format!("/holders/{credential}?contact=show"))?;
    ensure_contains!(browser.page, "own@example.jp");
    let portal = office.files.connection(cluster, LocalCluster::CLIENT_CLINIC);
    ensure!(warifu_application::RegistrarClient::new(&portal)?.contact(credential).await.is_err());
    ensure!(!office.desk.unsent_notices(0).await?.has_command);

    let mailbox = office.files.directory.join("notices");
    fs::create_dir(&mailbox)?;
    office.turn_notices_on().await?;
    until("both have failed", async || Ok(office.desk.unsent_notices(0).await?.total == 2)).await?;
    ensure_eq!(office.owed("notice")?, ["Pass on a notice that was not sent"; 2]);
    ensure!(office.lines("registrar.log", "sent the contacts of unsent notices") > 0);
    fs::remove_dir(&mailbox)?;
    until("both are sent", async || Ok(office.desk.unsent_notices(0).await?.total == 0)).await?;
    office.run.cluster.order(OrderCommand::Suspend { credential }, None).await?;
    office.tells("suspended", "holder").await?;
    let counts = ["card-ending", "certificate-ending", "handover code"].map(|text| office.lines("notices", text));
    ensure_eq!(counts, [1; 3]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_by_two_operators_reaches_the_ca_once_and_is_a_doubt_later() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    let credential = office.first_holder().await?.credential;
    let check = r#"test ! -e down && "$0" registrar check-revocation "$1" --issuer ../trial-hpki/ca.crt >> revoked"#;
    office
        .change_setting("[ca]", &format!("[ca]\nrevoke_command = ['sh', '-c', '{check}', '{WARIFU}', '{{order}}']"))
        .await?;
    let down = office.files.directory.join("down");
    fs::write(&down, "")?;

    office.run.ends(1, "credential revoke dentist-1 --reason leak --inbox --no-wait --json +0")?;
    office.tells("suspended", "holder").await?;
    ensure_eq!(office.desk.all_ca_requests().await?, []);
    let orders = office.json("officer inbox")?["orders"].as_array().cloned().unwrap_or_default();
    let waiting = orders.iter().find(|order| order["kind"] == "credential-revoked").context("no revocation")?;
    office.run.ends(0, &format!("officer inbox approve {} --yes --no-wait @1", text(waiting, "reference")?))?;
    let is_down =
        |one: &CaRequest| matches!(&one.problem, Some(CaProblem::Failed(text)) if text.contains("`sh` failed"));
    office.request("the CA is down", is_down).await?;
    ensure_eq!(office.owed("ca-request")?, ["Look into the revocation that has not reached the CA"]);
    fs::remove_file(&down)?;
    let sent =
        office.request("it is sent", |one| matches!(one.task, CaTask::Revocation { sent_at: Some(_), .. })).await?;
    let CaTask::Revocation { serial, .. } = sent.task else { anyhow::bail!("{sent:?}") };
    for command in ["registrar requests", "work"] {
        office.output(command)?.out_has("its CRL is awaited")?;
    }
    office.tells("revoked", "holder").await?;
    office.revoke_certificate(&serial).await?;
    office.requests_are_closed().await?;
    ensure_eq!(fs::read_to_string(office.files.directory.join("revoked"))?, format!("{serial} keyCompromise\n"));

    office.run.cluster.order(OrderCommand::Destroy { credential }, None).await?;
    office.card("new", NAME, 1)?;
    let id = text(&eventually(async || office.json(&apply("new", 1, ""))).await?, "id")?;
    let dossier = office.desk.fresh_dossier(&id).await?;
    ensure_eq!((dossier.status.stage, dossier.doubts), (Stage::Review, vec![Doubt::RevokedBefore]));
    let revocation = dossier.findings.revocation.context("no revocation")?;
    ensure_eq!(revocation.reason, StopReason::Leak);
    office.output("registrar list")?.out_has(&format!("revoked on {}", revocation.at.format_in_japan("%Y-%m-%d")))?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn a_next_key_without_an_application_is_certified_once_and_only_as_herself() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    let holder = office.first_holder().await?;
    let rename = |office: &Office, name: &str| {
        office.run.ends(0, &format!("credential rename dentist-1 --common-name {name} --json +0 +1"))
    };
    rename(&office, "Taro")?;
    office.order_next_key().await?;
    office.request("the name is not hers", |one| one.problem == Some(CaProblem::OtherName)).await?;
    office.tells("next-key", "holder").await?;
    let register = fs::read_to_string(&office.files.register_file)?;
    office.withdraw(1)?;
    rename(&office, "Hanako")?;
    office.request("the licence is withdrawn", |one| one.problem == Some(CaProblem::Licence)).await?;
    let down = office.files.directory.join("down");
    fs::write(&down, "")?;
    office.replace_register(&register)?;
    let is_down =
        |one: &CaRequest| matches!(&one.problem, Some(CaProblem::Failed(text)) if text.contains("`sh` failed"));
    office.request("the CA is down", is_down).await?;
    fs::remove_file(&down)?;
    for _ in 0..2 {
        office.request("it is issued", |one| one.to_install().is_some()).await?;
    }
    ensure_eq!(office.owed("ca-request")?, ["Install the issued certificate"]);
    ensure!(office.owed("next-key")?.is_empty(), "one piece of work has one row");
    office.json("registrar install +0")?;
    office.requests_are_closed().await?;
    ensure_eq!(office.lines("certified", "run"), 1);
    let (inbox, _) = office.parts().await?;
    ensure_eq!(inbox.sites().keys_of(holder.credential).await?.keys.former.len(), 1);
    office.run.sign_as(&holder, "after").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn her_application_takes_the_certificate_that_her_next_key_has_already() -> anyhow::Result<()> {
    let mut office = Office::open(1).await?;
    office.change_setting("[keys]", "[keys]\nnext_keys = true").await?;
    office.first_holder().await?;
    office.order_next_key().await?;
    let request = office.request("it is issued", |one| one.to_install().is_some()).await?;
    let id = text(&office.json(&apply("old", 1, ""))?, "id")?;
    office.signs(OPERATORS[0], "accept --all")?;
    until("it is done", async || {
        office.all_continue(&OPERATORS)?;
        Ok(office.desk.dossier(&id).await?.status.stage == Stage::Done)
    })
    .await?;
    office.requests_are_closed().await?;
    ensure_eq!(office.desk.dossier(&id).await?.issued.as_ref(), request.to_install());
    ensure_eq!(office.lines("certified", "run"), 1);
    Ok(())
}
