//! A holder prepares her card's renewal at the command line, at an agent and through a gateway.

use std::fs;

use warifu_api::ProblemCode;
use warifu_client::card::{Card as _, CardAlgorithm, SoftwareCard};
use warifu_client::clock::now;
use warifu_client::handover::{HandoverCode, HandoverDraft, HandoverPlace, HandoverRequest, read_handovers};
use warifu_desk::credential::bind_command;
use warifu_protocol::facts::{FactQuery, Question};
use warifu_protocol::{AuthenticatorKind, OrderCommand, PublicKey, RosterChain};
use warifu_trial::card::new_trial_my_number_card;
use warifu_trial::pki::Validity;

use super::hospital::{CLINIC, Hospital, contents, wrong_pin};
use super::web::{Browser, Page};
use super::*;

const REMINDER: &str = "make sure that you have a handover code";

#[tokio::test(flavor = "multi_thread")]
async fn a_printed_code_lets_the_renewed_card_sign_at_once() -> anyhow::Result<()> {
    let run = crate::cluster::running_under(patient()).await?;
    let doctor = holder_whose_card_ends_soon(&run).await?;
    let hospital = Hospital::of(&run)?;
    platforms_stay_within_their_facilities(&run, &doctor).await?;
    let typed = at_the_command_line(&run, &doctor).await?;
    let shown = at_an_agent(&run, &doctor, hospital.fresh.clone()).await?;

    // The machine has only the genesis, and must check the nodes' answers under the gateway's newer roster.
    new_ca::under_a_new_root(&run).await?;
    let _gateway = hospital.start_gateway()?;
    let _machine = hospital.start_machine()?;
    let code = through_a_gateway(&hospital, &run, &doctor)?;

    let old = Certificate::parse(&doctor.card()?.certificate()?)?;
    let crl = run.superseding_crl(*old.serial())?;
    let card_file = run.path("renewed.json");
    new_trial_my_number_card(&card_file, CardAlgorithm::EcdsaP384Sha384, &run.cluster.jpki, &doctor.pin()?)?;
    let renewed = Holder { card_file, ..doctor };
    let early = bind(&run, &renewed, &old, &code).await.expect_err("no CRL lists the old card");
    ensure_contains!(format!("{early:#}"), "try again after the next CRL");
    run.cluster.order(OrderCommand::update_crl(&crl, 2, None), Some(&crl)).await?;
    let replaced = bind(&run, &renewed, &old, &shown).await.expect_err("a newer code replaced it");
    ensure_contains!(format!("{replaced:#}"), "no handover has this code");
    bind(&run, &renewed, &old, &code).await?;
    hospital.ask("DELETE /v1/sessions/dr-1", &Value::Null)?;
    hospital.log_in("dr-1", &renewed)?;
    signed(&hospital.sign("ehr", "dr-1", "visit-1")?)?;

    let written = contents(&hospital.directory) + &contents(&run.path("machine"));
    ensure_contains!(written, "a card signed a handover statement");
    ensure!([typed, shown, code].iter().all(|code| !written.contains(code.reveal().as_str())), "a code is on disk");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn holder_can_cancel_pending_card_shown_at_login() -> anyhow::Result<()> {
    const WARNING: &str = "Another card can sign in your name";
    let run = crate::cluster::running_under(patient()).await?;
    let doctor = holder_whose_card_ends_soon(&run).await?;
    let hospital = Hospital::of(&run)?;
    let pin = fs::read_to_string(&doctor.pin_file)?;

    let card = waiting_card(&run, &doctor, "first.json").await?;
    let typed = |line: &str| Ended::of(&mut with_her_card(&run, &doctor, line));
    typed("login --out session.json")?.err_has(&format!("cancel-card {card}"))?;
    typed(&format!("cancel-card {card}"))?.out_has("is cancelled")?;
    typed(&format!("cancel-card {card}"))?.err_has("is not waiting")?;

    let card = waiting_card(&run, &doctor, "second.json").await?;
    let agent = Agent::start(&configure(&run, "machine", &[(&doctor, true)])?, None)?;
    let (mut browser, home) = (hospital.fresh.clone(), format!("http://{}/", agent.address));
    browser.get(&format!("{home}login?holder=dr-1"))?.must_say(WARNING)?;
    ensure_eq!(agent.log_in("dr-1")?.1["waiting_cards"][0]["card"], card.as_str());
    browser.get(&home)?.must_say(&format!("/handover?cancel={card}"))?;
    let form = browser.get(&format!("{home}handover?cancel={card}"))?;
    browser.submit(&form, &pin)?.must_say("The card is cancelled.")?;
    ensure!(!browser.get(&home)?.body.contains(WARNING), "the page still warns");
    drop(agent);

    let card = waiting_card(&run, &doctor, "third.json").await?;
    let (_gateway, _machine) = (hospital.start_gateway()?, hospital.start_machine()?);
    hospital.insert(&doctor)?;
    hospital.pin_page("dr-1")?.1.must_say(WARNING)?;
    hospital.log_in("dr-1", &doctor)?;
    let waiting = || anyhow::Ok(hospital.ask("GET /v1/sessions/dr-1", &Value::Null)?.1["waiting_cards"].take());
    ensure_eq!(waiting()?[0]["card"], card.as_str());
    let form = browser.get(&format!("{}/handover?cancel={card}", hospital.agent_url))?;
    browser.submit(&form, &pin)?.must_say("The card is cancelled.")?;
    ensure!(waiting()?.is_null(), "the gateway still tells of it");
    Ok(())
}

/// Returns `warifu terminal` with the holder's terminal, card and PIN.
fn with_her_card(run: &Running, doctor: &Holder, line: &str) -> Command {
    let mut command = run.command(doctor.client, &format!("terminal {line} --facility {CLINIC} --terminal-key"));
    command.arg(&doctor.terminal_file).arg("--card").arg(&doctor.card_file).arg("--pin-file").arg(&doctor.pin_file);
    command
}

/// Has officers bind a stranger's card with notice, and returns its hash.
async fn waiting_card(run: &Running, doctor: &Holder, file: &str) -> anyhow::Result<String> {
    let (path, pin) = (run.path(file), doctor.pin()?);
    new_trial_my_number_card(&path, CardAlgorithm::EcdsaP384Sha384, &run.cluster.jpki, &pin)?;
    let (cluster, kind) = (run.cluster.genesis().cluster(), AuthenticatorKind::MyNumberCard);
    let first = bind_command(cluster, doctor.credential, kind, Vec::new(), &mut SoftwareCard::open(&path)?, &pin)?;
    let OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, .. } = first else {
        anyhow::bail!("no binding")
    };
    let card = binding.card.to_string();
    let order = OrderCommand::BindWithNotice { binding, certificate, intermediates, card_signature };
    run.cluster.order(order, None).await?;
    Ok(card)
}

async fn holder_whose_card_ends_soon(run: &Running) -> anyhow::Result<Holder> {
    let credential = run.certified("dr-1", "Medical Doctor").await?;
    let algorithm = CardAlgorithm::EcdsaP384Sha384;
    let holder = run.equip("dr-1", credential)?;
    let usual = Certificate::parse(&holder.card()?.certificate()?)?;
    fs::remove_file(&holder.card_file)?;
    let spki = SoftwareCard::create(&holder.card_file, AuthenticatorKind::MyNumberCard, algorithm, &holder.pin()?)?;
    let validity = Validity { not_before: usual.not_before(), not_after: now().plus(30 * warifu_testkit::DAY) };
    let certificate = run.cluster.jpki.issue_card_certificate(&spki, usual.serial(), validity)?;
    SoftwareCard::set_certificate(&holder.card_file, &certificate)?;
    run.bound(holder).await
}

async fn platforms_stay_within_their_facilities(run: &Running, doctor: &Holder) -> anyhow::Result<()> {
    let pharmacy = run.cluster.client(LocalCluster::CLIENT_PHARMACY, READY)?;
    let statement = ending(run, doctor)?.countersign(&doctor.terminal)?;
    ensure!(pharmacy.send_handover(&statement).await.is_err_and(|error| error.is(ProblemCode::FacilityNotYours)));
    let questions = vec![Question::Handovers(doctor.credential), Question::Cards(doctor.credential)];
    let answer = pharmacy.facts(&FactQuery { nonce: [1; 32].into(), questions }).await;
    ensure!(answer.is_err_and(|error| error.is(ProblemCode::WrongRole)));
    let clinic = run.cluster.client(LocalCluster::CLIENT_CLINIC, READY)?;
    clinic.send_handover(&statement).await?;
    ensure!(clinic.send_handover(&statement).await?.index.is_none(), "a repetition changes nothing");
    Ok(())
}

async fn at_the_command_line(run: &Running, doctor: &Holder) -> anyhow::Result<HandoverCode> {
    let handover = |flag: &str| with_her_card(run, doctor, &format!("handover {flag}")).ends(0);
    let code: HandoverCode = handover("--json")?.json()?["code"].as_str().context("a code")?.parse()?;
    ensure_eq!(holding(run, doctor).await?, Some(code.public()));
    handover("--end")?.out_has("will no longer work")?;
    ensure!(holding(run, doctor).await?.is_none());
    Ok(code)
}

async fn at_an_agent(run: &Running, doctor: &Holder, mut browser: Browser) -> anyhow::Result<HandoverCode> {
    let agent = Agent::start(&configure(run, "machine", &[(doctor, true)])?, None)?;
    let pin = fs::read_to_string(&doctor.pin_file)?;
    let url = format!("http://{}/handover?lang=ja", agent.address);
    browser.get(&url)?.must_refuse("login-needed")?;
    let (status, session) = agent.log_in("dr-1")?;
    ensure!(status == 200 && session["card_ends"].is_u64(), "{session}");
    browser.get(&format!("http://{}/", agent.address))?.must_say("href=\"/handover")?;
    let reminding = ["/", "/login?holder=dr-1"].map(|path| format!("http://{}{path}", agent.address));
    reminding.iter().try_for_each(|url| browser.get(url)?.must_say(REMINDER))?;
    let for_another_card = browser.get(&reminding[1])?.with_field("card", &"0".repeat(64))?;
    browser.submit(&for_another_card, &pin)?.must_say("The card was changed")?;

    let form = browser.get(&url)?;
    form.must_say("本人が取り消しました")?;
    let form = browser.submit(&form.with_field("card", &"0".repeat(64))?, &pin)?;
    form.must_say("カードが入れ替わった")?;
    let form = browser.submit(&form, wrong_pin(&pin))?;
    form.must_say("暗証番号が違います。残り2回です。")?;
    let printout = browser.submit(&form, &pin)?;
    ensure_eq!(printout.header("cache-control"), Some("no-store"));
    let code = code_on(&printout)?;
    let reloaded = browser.submit(&form, &pin)?;
    ensure!(code_on(&reloaded).is_err(), "the code is shown twice");
    reloaded.must_say("まで有効です")?;
    for url in &reminding {
        ensure!(!browser.get(url)?.body.contains(REMINDER), "{url} reminds her though she has a code");
    }
    ensure_eq!(holding(run, doctor).await?, Some(code.public()));
    Ok(code)
}

fn through_a_gateway(hospital: &Hospital, run: &Running, doctor: &Holder) -> anyhow::Result<HandoverCode> {
    let pin = hospital.insert(doctor)?;
    let mut browser = hospital.fresh.clone();
    let url = format!("{}/handover", hospital.agent_url);
    browser.get(&url)?.must_refuse("login-needed")?;
    let post = |request: &HandoverRequest| hospital.post("/agent/handover", &json!(request));
    let mut request = ending(run, doctor)?;
    post(&request)?.must_say("login-needed")?;
    ensure!(!hospital.pin_page("dr-1")?.1.body.contains(REMINDER), "the code from the agent counts here too");
    hospital.log_in("dr-1", doctor)?;
    request.card_signature.0[0] ^= 1;
    post(&request)?.must_say("the card has not signed this statement")?;
    let (_, session) = hospital.ask("GET /v1/sessions/dr-1", &Value::Null)?;
    ensure!(session["card_ends"].is_u64(), "{session}");

    let form = browser.get(&url)?;
    browser.submit(&form, &format!("{pin}&end=true"))?.must_say("The handover has ended.")?;
    let form = browser.get(&url)?;
    code_on(&browser.submit(&form, &pin)?)
}

fn ending(run: &Running, doctor: &Holder) -> anyhow::Result<HandoverRequest> {
    let place =
        HandoverPlace { credential: doctor.credential, facility: CLINIC.parse()?, terminal: doctor.terminal.terminal };
    Ok(HandoverDraft::end(run.cluster.genesis().cluster(), place, now()).sign(&mut doctor.card()?, &doctor.pin()?)?)
}

fn code_on(page: &Page) -> anyhow::Result<HandoverCode> {
    let code = page.body.split("id=\"handover\"").nth(1).and_then(|rest| rest.split(['>', '<']).nth(1));
    Ok(code.with_context(|| format!("no code: {page:?}"))?.parse()?)
}

/// Returns the key of the handover that holds.
async fn holding(run: &Running, doctor: &Holder) -> anyhow::Result<Option<PublicKey>> {
    let client = run.cluster.client(doctor.client, READY)?;
    let all = read_handovers(&client, &RosterChain::founded(run.cluster.genesis()), doctor.credential).await?;
    Ok(all.handovers.iter().find(|one| one.holds_at(now())).map(|one| one.key))
}

async fn bind(run: &Running, renewed: &Holder, old: &Certificate, code: &HandoverCode) -> anyhow::Result<()> {
    let (cluster, kind) = (run.cluster.genesis().cluster(), AuthenticatorKind::MyNumberCard);
    let first = bind_command(cluster, renewed.credential, kind, Vec::new(), &mut renewed.card()?, &renewed.pin()?)?;
    let OrderCommand::BindAuthenticator { binding, certificate, intermediates, card_signature, .. } = first else {
        anyhow::bail!("no binding")
    };
    let (old_card, handover) = (old.hash(), code.approve(&binding));
    let order =
        OrderCommand::BindByHandover { binding, certificate, intermediates, card_signature, old_card, handover };
    run.cluster.order(order, None).await?;
    Ok(())
}
