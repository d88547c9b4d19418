//! Lies about applications that take more than one altered answer, and an operator who gets ahead of an application.

mod renewals;

use std::fs;

use anyhow::{Context as _, ensure};
use rcgen::{PublicKeyData as _, SigningKey as _};
use serde_json::{Value, json};
use warifu_api::Problem;
use warifu_application::{Application, LicenceFinding, Listed, OfficerVerdict, RegistrarClient, SignedDecision, Stage};
use warifu_client::clock::now;
use warifu_console::ConsoleConfig;
use warifu_desk::applications::{ApprovalBatch, hold_back, hold_back_unverified};
use warifu_desk::inbox::Inbox;
use warifu_desk::work::{Extent, WorkList};
use warifu_desk::{NewKeys, Request, Silent, StopWait};
use warifu_pki::{CertificateKey, assemble_csr, render_csr};
use warifu_protocol::{Blob, Enrolment, Fault, InboxState, OfficerRole, OrderCommand, SubjectFields};
use warifu_registrar::Config;
use warifu_testkit::{ensure_contains, ensure_matches, eventually, until};
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::{TrialJpkiSignature, signing_validity};

use super::office::{Office, Signed, Step};
use super::registrar::judge;
use super::relay::Answer;
use super::tamper::edit_at;
use crate::cluster::applications::NAME;
use crate::cluster::applications::applicants::KEY;
use crate::cluster::browser::Browser;

/// Collects the lies that were believed, so that one run names them all.
#[derive(Default)]
struct Believed(Vec<String>);

impl Believed {
    /// Expects an error, or an approval batch with nothing to sign, with these words.
    fn unless(&mut self, prepared: anyhow::Result<ApprovalBatch>, words: &str) {
        let said = match prepared {
            Ok(approval_batch) if approval_batch.is_empty() => {
                Vec::from_iter(approval_batch.waiting().into_iter().map(|line| line.en)).join("; ")
            }
            Ok(_) => "something to sign".to_owned(),
            Err(error) => format!("{error:#}"),
        };
        if !said.contains(words) {
            self.0.push(format!("expected `{words}`, got `{said}`"));
        }
    }

    fn none(self) -> anyhow::Result<()> {
        ensure!(self.0.is_empty(), "{}", self.0.join("\n"));
        Ok(())
    }
}

/// Has the registrar show only the dossier of `real`, with these fields changed, and with `file` as its signed file.
async fn show(office: &Office, real: &Signed, file: &Signed, changes: &[(&str, Value)]) -> anyhow::Result<()> {
    let (mut dossier, original) = (json!(office.dossier(real).await?), json!(file.submission));
    for (field, new) in changes {
        edit_at(&mut dossier, field, &|value| *value = new.clone());
    }
    office.desk_to_registrar.behave(move |request, forward| {
        let body = match request.route().as_str() {
            "GET /v1/dossiers" | "POST /v1/checks" => json!({ "applications": [dossier], "next": null }),
            "GET /v1/queue" => {
                json!({ "page": { "applications": [dossier] }, "other_undecided": 0, "other_decided": [] })
            }
            "GET /v1/dossiers/{id}" => dossier.clone(),
            "GET /v1/dossiers/{id}/original" => original.clone(),
            "POST /v1/originals" => json!({ "originals": [original] }),
            _ => return forward(request),
        };
        Some(Answer { status: 200, body })
    });
    Ok(())
}

/// As [`show`], for an application that the registrar never took.
async fn invent(office: &Office, real: &Signed, file: &Signed, task: &str) -> anyhow::Result<()> {
    let changes = [
        ("/application", json!(file.application)),
        ("/standing/id", json!(file.id)),
        ("/standing/credential", json!(file.credential())),
        ("/task", json!(task)),
    ];
    show(office, real, file, &changes).await
}

fn not_found() -> Answer {
    Answer { status: 404, body: json!(Problem::new(404, "not-found", Fault::Request, "this path does not exist")) }
}

fn enrolment(Signed { application, .. }: &Signed) -> anyhow::Result<Enrolment> {
    let (credential, holder) = (application.binding.credential, application.holder());
    Ok(Enrolment { credential, holder, subject: application.subject()? })
}

/// Returns a CSR with the applicant's subject, for a key that the cluster does not have.
fn foreign_csr(signed: &Signed) -> anyhow::Result<Vec<u8>> {
    let key = CertificateKey::parse_spki(&KEY.subject_public_key_info())?;
    let info = render_csr(&signed.application.subject()?, &key).info;
    Ok(assemble_csr(&info, &KEY.sign(&info)?)?)
}

async fn enrol(office: &Office, signed: &Signed, enrolment: Enrolment) -> anyhow::Result<()> {
    office.run.cluster.order(OrderCommand::Enrol { enrolments: vec![enrolment] }, None).await?;
    until("the key exists", async || office.has_result(Step::Deal, signed).await).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn officer_signs_only_authentic_accepted_applications() -> anyhow::Result<()> {
    let (office, mut believed) = (Office::open().await?, Believed::default());
    let real = office.apply(&[]).await?;
    before_acceptance(&office, &real, &mut believed).await?;
    after_acceptance(&office, &real, &mut believed).await?;
    hidden_refusal(&office, &mut believed).await?;
    other_enrolments(&office, &mut believed).await?;
    other_dealers(&office, &mut believed).await?;
    believed.none()
}

async fn before_acceptance(office: &Office, real: &Signed, believed: &mut Believed) -> anyhow::Result<()> {
    let other_card = office.fill_in(Some(&real.application))?;
    let by_stranger = office.sign(other_card.clone(), &office.files.issuer, "別人三郎")?;
    invent(office, real, &by_stranger, "new").await?;
    believed.unless(office.prepare(Step::Accept, &by_stranger).await, "the names in application, certificate");
    believed.unless(office.prepare(Step::Refuse, real).await, "it returned application");

    let mut abroad = other_card.clone();
    abroad.cluster = warifu_protocol::ClusterId::new([9; 32]);
    abroad.binding.cluster = abroad.cluster;
    let abroad = office.sign(abroad, &office.files.issuer, NAME)?;
    invent(office, real, &abroad, "new").await?;
    believed.unless(office.prepare(Step::Accept, &abroad).await, "another cluster");
    show(office, real, real, &[("/standing/credential", json!("7".repeat(32)))]).await?;
    believed.unless(office.prepare(Step::Accept, real).await, "signed for another credential");

    let forged = office.sign(other_card, &TrialJpkiSignature::new(now())?, NAME)?;
    invent(office, real, &forged, "new").await?;
    believed.unless(office.prepare(Step::Accept, &forged).await, "do not vouch");
    office.prepare(Step::Refuse, &forged).await.context("a forgery can be refused")?;
    let page = offer_in_console(office).await?;
    believed.0.extend((!page.contains("署名者を確認できません")).then(|| "the console offers a forgery".to_owned()));
    office.desk_to_registrar.be_honest();
    Ok(())
}

/// Returns the page that a console shows before its officer accepts all applications.
async fn offer_in_console(office: &Office) -> anyhow::Result<String> {
    let (desk, officer_key) = (office.true_inbox.desk().clone(), office.run.cluster.officers.files[0].clone());
    let registrar = Some(office.registrar.clone());
    let mut browser = Browser::enter(ConsoleConfig { port: 0, desk, officer_key, registrar }).await?;
    browser.open("/")?;
    browser.press("/sitting", "").await?;
    Ok(browser.page)
}

async fn after_acceptance(office: &Office, real: &Signed, believed: &mut Believed) -> anyhow::Result<()> {
    let (cluster, issuer) = (&office.run.cluster, &office.files.issuer);
    office.complete(Step::Accept, real).await?;
    office.complete(Step::Deal, real).await?;
    let other = office.sign(office.fill_in(Some(&real.application))?, issuer, NAME)?;
    let certified = |csr: &[u8], role, at| {
        let certificate = cluster.hpki.issue_signing_certificate(csr, &[role], signing_validity(at))?;
        anyhow::Ok(("/issued/certificate", json!(Blob(certificate))))
    };
    let (csr, content) = (office.seen_by_ca(real)?.remove(0), ("/application", json!(other.application)));
    for (file, changes, words) in [
        (real, vec![content.clone()], "differs from the file that was signed"),
        (&other, vec![content.clone()], "the signed file of another application"),
        (&other, vec![content, ("/standing/id", json!(other.id))], "no current officer has signed"),
        (real, vec![("/decisions/0/decision/officer", json!("security-2"))], "has signed its acceptance"),
        (real, vec![("/doubts", json!(["name-differs"]))], "accept it by its identifier"),
        (real, vec![("/standing/stage", json!(Stage::Withdrawal))], "has signed its refusal"),
        (real, vec![certified(&csr, "Pharmacist", now())?], "it is for another licence"),
        (real, vec![certified(&foreign_csr(real)?, "Dentist", now())?], "it is for another key"),
    ] {
        show(office, real, file, &changes).await?;
        believed.unless(office.prepare(Step::Install, real).await, words);
    }

    // The registrar tells another dentist that this credential is hers.
    let mut misled = office.fill_in(None)?;
    misled.binding.credential = real.credential();
    let misled = office.sign(office.fill_in(Some(&misled))?, issuer, NAME)?;
    invent(office, real, &misled, "further-card").await?;
    believed.unless(office.prepare(Step::Accept, &misled).await, "enrolled for another subject (dentist-1,");

    office.desk_to_registrar.be_honest();
    office.complete(Step::Install, real).await?;
    office.complete(Step::Bind, real).await?;
    let (row, reopened) = (office.row(real).await?.context("a row")?, ("/standing/stage", json!(Stage::Installation)));
    let renewal = ("/task", json!({ "renewal": { "replaces": row.certificate } }));
    let older = certified(&csr, "Dentist", now().minus(warifu_testkit::HOUR))?;
    show(office, real, real, &[reopened.clone(), renewal.clone(), older]).await?;
    believed.unless(office.prepare(Step::Install, real).await, "ends before the installed one");
    let married =
        office.sign(Application { latin_name: "Sato".to_owned(), ..real.application.clone() }, issuer, NAME)?;
    let renamed =
        [reopened.clone(), renewal, ("/application", json!(married.application)), ("/standing/id", json!(married.id))];
    show(office, real, &married, &renamed).await?;
    believed.unless(office.prepare(Step::Accept, &married).await, "rename it");

    // It presents an old refusal, and has forgotten the acceptance.
    let verdict = OfficerVerdict::Refuse { reason: "long ago".parse()? };
    let old = SignedDecision::new(real.application.cluster, real.id, verdict, office.officer(Step::Refuse), now())?;
    show(office, real, real, &[("/standing/stage", json!(Stage::Withdrawal)), ("/decisions", json!([old]))]).await?;
    believed.unless(office.prepare(Step::Install, real).await, "ITS CARD IS BOUND");
    show(office, real, real, &[("/standing/stage", json!(Stage::Review)), ("/decisions", json!([]))]).await?;
    let stops =
        office.prepare(Step::Refuse, real).await?.orders().iter().any(|order| order.0.body.command.is_stopping());
    believed.0.extend((!stops).then(|| "a refusal leaves the card bound".to_owned()));

    cluster.order(OrderCommand::UnbindAuthenticator { credential: row.credential, card: row.cards[0] }, None).await?;
    until("the card is unbound", async || Ok(!office.has_result(Step::Bind, real).await?)).await?;
    show(office, real, real, &[reopened, ("/licence/source", json!("command"))]).await?;
    believed.unless(office.prepare(Step::Install, real).await, "it was carried out before");
    let extent = Extent::Signatures { has_stop: false };
    let list = Box::pin(WorkList::read(office.true_inbox.desk(), Some(&office.registrar), extent)).await;
    let rows = Vec::from_iter(list.rows.iter().filter(|row| !row.is_ready));
    ensure_contains!(format!("{rows:?}"), "it was carried out before");
    office.desk_to_registrar.be_honest();
    Ok(())
}

async fn hidden_refusal(office: &Office, believed: &mut Believed) -> anyhow::Result<()> {
    let refused = office.apply(&[Step::Accept]).await?;
    let (before, approval_batch) = (office.dossier(&refused).await?, office.prepare(Step::Refuse, &refused).await?);
    office.desk_to_registrar.behave(move |_, _| Some(Answer { status: 200, body: json!(before.status) }));
    let unrecorded = approval_batch.run(office.officer(Step::Refuse), &Silent).await.err().map(anyhow::Error::from);
    believed.unless(Err(unrecorded.unwrap_or_else(|| anyhow::anyhow!("success"))), "does not show the decision");
    office.desk_to_registrar.be_honest();
    office.complete(Step::Refuse, &refused).await?;
    let open = ("/standing/stage", json!(Stage::Key));
    show(office, &refused, &refused, std::slice::from_ref(&open)).await?;
    believed.unless(office.prepare(Step::Deal, &refused).await, "security-2 has refused it");
    let hidden = [open, ("/decisions", json!(before.decisions)), ("/standing/received_at", json!(now()))];
    show(office, &refused, &refused, &hidden).await?;
    believed.unless(office.prepare(Step::Deal, &refused).await, "declined by security-2");
    office.desk_to_registrar.be_honest();
    Ok(())
}

async fn other_enrolments(office: &Office, believed: &mut Believed) -> anyhow::Result<()> {
    for (name, words) in [("Saburo", "enrolled for another subject"), ("Hanako", "another suite than rsa-2048")] {
        let signed = office.apply(&[]).await?;
        let subject = SubjectFields::new("JP", None, name, signed.application.registration_number.to_string())?;
        enrol(office, &signed, Enrolment { subject, ..enrolment(&signed)? }).await?;
        show(office, &signed, &signed, &[]).await?;
        believed.unless(office.prepare(Step::Accept, &signed).await, words);
        let (inbox, officer) = (office.true_inbox.clone(), office.officer(Step::Accept).officer());
        let dossiers = vec![office.dossier(&signed).await?];
        let all = ApprovalBatch::accept_passed(inbox, office.registrar.clone(), dossiers, officer);
        believed.unless(Ok(all.await?), words);
    }

    // A physician whom the desk enrolled has the dentist's number and name.
    let signed = office.apply(&[]).await?;
    enrol(office, &signed, Enrolment { holder: "dr-7".parse()?, ..enrolment(&signed)? }).await?;
    invent(office, &signed, &signed, "further-card").await?;
    believed.unless(office.prepare(Step::Accept, &signed).await, "no certificate that shows its licence");
    office.run.cluster.certify(signed.credential(), &["Medical Doctor"]).await?;
    until("she is certified", async || Ok(office.row(&signed).await?.is_some_and(|row| row.certificate.is_some())))
        .await?;
    believed.unless(office.prepare(Step::Accept, &signed).await, "no name in kanji");
    let checked = "seen".parse()?;
    let accept_checked = async || {
        let dossiers = vec![office.registrar.dossier(&signed.id.to_string()).await?];
        let (inbox, officer) = (Inbox::open(&office.desk).await?, office.officer(Step::Accept).officer());
        Ok(ApprovalBatch::accept(inbox, office.registrar.clone(), dossiers, Some(&checked), officer).await?)
    };
    let approval_batch = eventually(&accept_checked).await?;
    believed.0.extend((!approval_batch.orders().is_empty()).then(|| "a dentist's card for a physician".to_owned()));
    let (hpki, csr) = (&office.run.cluster.hpki, foreign_csr(&signed)?);
    let of_dentist = json!(Blob(hpki.issue_signing_certificate(&csr, &["Dentist"], signing_validity(now()))?));
    office.desk_to_coordinator.set("/credential/certificate", of_dentist);
    believed.unless(accept_checked().await, "the certificate that the sites have");
    office.desk_to_coordinator.be_honest();
    office.desk_to_registrar.be_honest();
    Ok(())
}

async fn other_dealers(office: &Office, believed: &mut Believed) -> anyhow::Result<()> {
    // The poster's desk believes that the second operator approves keys.
    let mut desk = office.true_inbox.desk().clone();
    let operator = desk.cluster.officers.iter_mut().find(|one| one.id.as_str() == "operator-2");
    operator.context("an operator")?.role = OfficerRole::SecurityOfficer;
    for (bits, dealer, words) in [
        (3072, "security-2", "posted by operator-1, is not for rsa-2048 keys"),
        (2048, "operator-2", "posted by operator-1, names operator-2 as the dealer instead of security-2"),
    ] {
        let (signed, size) = (office.apply(&[]).await?, KeySize::from_bits(bits).context("a size")?);
        let request = Request::Enrol(vec![enrolment(&signed)?], NewKeys::RsaByDealer(size, dealer.parse()?));
        let plan = desk.plan(request, &Silent).await?;
        Inbox::of(&desk)?.post(plan.orders(), office.officer(Step::Install), &Silent).await?;
        let approved = office.carry_out(Step::Accept, &signed).await?;
        believed.0.extend(approved.iter().map(|item| format!("approved: {}", item.title)));
        believed.unless(office.prepare(Step::Deal, &signed).await, words);
    }
    let signed = office.apply(&[]).await?;
    office.desk_to_registrar.set("/dealer", json!("operator-2"));
    believed.unless(office.prepare(Step::Accept, &signed).await, "may not approve keys, and so may not deal them");
    believed.unless(office.prepare(Step::Deal, &signed).await, "who may not approve keys under the policy");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn registrar_sends_ca_only_proved_csr() -> anyhow::Result<()> {
    let office = Office::open().await?;
    let (signed, relay) = (office.apply(&[Step::Accept]).await?, &office.registrar_to_coordinator);
    let waits_for = async |words: &str| {
        let has_ended = async || {
            let problem = office.dossier(&signed).await?.problem.unwrap_or_default();
            Ok((problem.contains(words) && problem.contains(&relay.url())) || !office.seen_by_ca(&signed)?.is_empty())
        };
        until(words, has_ended).await?;
        ensure!(office.seen_by_ca(&signed)?.is_empty(), "the CA got a CSR instead of `{words}`");
        Ok(())
    };
    relay.behave(|request, forward| if request.path == "/v1/facts" { Some(not_found()) } else { forward(request) });
    ensure!(office.carry_out(Step::Deal, &signed).await.is_err(), "no key is dealt without fresh checks");
    let (inbox, dealer) = (&office.true_inbox, office.officer(Step::Deal));
    let approved = inbox.approve(&office.open_orders(&signed).await?, dealer, StopWait::No, &Silent).await?;
    inbox.deal(&approved, dealer, &Silent).await?;
    waits_for("does not know this request").await?;

    // An earlier run has left the foreign CSR behind, and the coordinator offers it again.
    let der = foreign_csr(&signed)?;
    let pem = pem::encode(&pem::Pem::new("CERTIFICATE REQUEST", der.clone()));
    fs::write(office.csr_file(&signed), &pem)?;
    let foreign = json!({ "credential": signed.credential(), "pem": pem, "der": Blob(der) });
    relay.edit(move |request, body| {
        if request.path.ends_with("/csr") {
            *body = foreign.clone();
        }
    });
    waits_for("does not have the holder's key").await?;
    ensure!(!office.csr_file(&signed).exists());
    let genuine = eventually(async || Ok(office.true_inbox.sites().csr_of(signed.credential()).await?)).await?;
    fs::write(office.csr_file(&signed), genuine.pem + &pem)?;
    let is_gone = async || office.dossier(&signed).await.map(|_| !office.csr_file(&signed).exists());
    until("a file with a second CSR is removed", is_gone).await?;

    relay.set("/pem", json!(pem));
    office.complete(Step::Deal, &signed).await?;
    judge(&office, &signed).await?;
    let pinned = first_answer(&office, &signed, "pinned", &format!("roster_pin = '{}'", "7".repeat(64))).await?;
    ensure!(pinned.contains("serves a roster that is refused"), "{pinned}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_record_or_hidden_holder_blocks_approval() -> anyhow::Result<()> {
    let office = Office::open().await?;
    let signed = office.apply(&[Step::Accept]).await?;
    let damaged = json!({ "applications": [], "next": null, "damaged_credentials": [signed.credential()] });
    office.desk_to_registrar.edit(move |_, body| *body = damaged.clone());
    let mut items = office.open_orders(&signed).await?;
    hold_back(&office.registrar, &mut items).await?;
    ensure_matches!(items[0].state, InboxState::Blocked { reason } if reason.contains("damaged"));
    office.desk_to_registrar.be_honest();
    office.complete(Step::Deal, &signed).await?;
    office.complete(Step::Install, &signed).await?;

    // Her card waits for its second operator, whose registrar is away or not named.
    office.desk_to_registrar.behave(|_, _| Some(not_found()));
    for registrar in [Some(&office.registrar), None] {
        let mut items = office.open_orders(&signed).await?;
        ensure!(hold_back_unverified(&office.true_inbox, registrar, &mut items).await.is_err());
        ensure_matches!(items[0].state, InboxState::Blocked { reason } if reason.contains("until the registrar can say"));
    }
    office.desk_to_registrar.be_honest();

    let listed = async || office.true_registrar.licences("", Listed::Withdrawn).await;
    ensure!(eventually(async || Ok(listed().await?)).await?.rows.is_empty());
    office.registrar_to_coordinator.behave(|request, forward| {
        if request.path == warifu_api::paths::FACTS { Some(not_found()) } else { forward(request) }
    });
    ensure!(listed().await.is_err(), "nobody is listed, but the sites have not been heard");

    let register = fs::read_to_string(&office.files.register_file)?;
    fs::write(&office.files.register_file, register.replace("valid", "withdrawn"))?;
    for (listed, field, lie) in [
        (Listed::All, "/holders/holders/*/suspended_by_order", json!(true)),
        (Listed::Withdrawn, "/holders/holders/*/suspended_by_order", json!(true)),
        (Listed::Withdrawn, "/holders/holders/*/holder", json!("another-doctor")),
    ] {
        office.registrar_to_coordinator.set(field, lie);
        let rows = eventually(async || Ok(office.true_registrar.licences("", listed).await?.rows)).await?;
        ensure!(matches!(&rows[..], [row] if row.finding == LicenceFinding::Withdrawn), "{rows:?}");
        ensure!(rows[0].holder.holder.as_str() != "another-doctor", "{rows:?}");
    }
    Ok(())
}

/// Starts another registrar with a further setting, and returns its answer to an application.
async fn first_answer(office: &Office, signed: &Signed, name: &str, setting: &str) -> anyhow::Result<String> {
    let (files, path) = (&office.files, office.files.directory.join(format!("{name}.toml")));
    let config = fs::read_to_string(&files.config_file)?.replace("\"data\"", &format!("'{name}'\n{setting}"));
    let config = config.replace("sealing.key", &format!("{name}.key"));
    fs::write(&path, config.replace(files.url.trim_start_matches("https://"), "127.0.0.1:0"))?;
    let serving = warifu_registrar::start(Config::load(&path)?)?;
    let mut connection = files.connection(&office.run.cluster, LocalCluster::CLIENT_CA);
    connection.url = Some(format!("https://{}", serving.address));
    Ok(format!("{:?}", RegistrarClient::new(&connection)?.submit(&signed.submission).await))
}
