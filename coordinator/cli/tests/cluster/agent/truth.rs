//! What a doctor is told before her PIN, her way back to the EHR, and when she is told to use paper.

use std::fs;

use warifu_api::{TerminalShown, TerminalsBody};
use warifu_client::card::{Card as _, CardPublicKey, SoftwareCard};
use warifu_client::clock::now;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_protocol::OrderCommand;
use warifu_testkit::{DAY, ensure_contains, ensure_eq, ensure_lacks, eventually, node};
use warifu_trial::pki::Validity;

use super::hospital::{CLINIC, FROM_EHR, Hospital, Served};
use super::middleware::check_once;
use super::*;
use crate::cluster::commands::until_all_applied;
use crate::cluster::lies::relay::{Answer, Relay};

#[tokio::test(flavor = "multi_thread")]
async fn a_doctor_is_told_the_truth_before_her_pin() -> anyhow::Result<()> {
    let mut run = crate::cluster::running_under(patient()).await?;
    let (doctor, hospital) = (run.holder("dr-1", "Medical Doctor").await?, Hospital::of(&run)?);
    let machine = hospital.start_machine()?;
    machine.shows("/", 200, "role=\"alert\">The setting for the card is wrong")?;
    hospital.insert(&doctor)?;
    machine.shows("/", 200, "role=\"alert\">The gateway cannot be reached")?;
    let gateway = every_page_leads_back(&hospital, &doctor)?;
    machine.shows("/", 200, "This computer is ready")?;
    a_wrong_clock_and_an_expired_card(&run, &hospital, &doctor)?;
    a_facility_that_the_cluster_refuses(&run, &hospital, &gateway)?;
    a_holder_or_card_that_was_stopped(&run, &hospital, &doctor).await?;

    let stale = run.cluster.hpki.crl(2, &[], now().minus(1000), now().plus(5000))?;
    run.load_crl(&stale).await?;
    gateway.shows("/readyz", 503, "stale")?;
    must_fail_with(&hospital.sign("ehr", "dr-1", "stale")?, "refused", "paper")?;
    run.cluster.publish_crls(3).await?;
    until_all_applied(&run.cluster).await?;

    [2, 3].into_iter().for_each(|site| run.cluster.stop_node(node(site)));
    must_fail_with(&hospital.sign("ehr", "dr-1", "away")?, "cluster-unreachable", "paper")?;
    let before = session(&hospital)?.1["remaining"].take();
    must_fail_with(&hospital.sign("ehr", "dr-1", "at-once")?, "cluster-unreachable", "paper")?;
    ensure!(before.is_u64(), "{before}");
    ensure_eq!(session(&hospital)?.1["remaining"], before, "the second document is not even tried");
    let page = hospital.fresh.clone().open(&renewal(&hospital)?, &[FROM_EHR])?;
    page.must_refuse("cluster-unreachable")?;
    run.cluster.start_node(node(2))?;
    run.cluster.start_node(node(3))?;
    eventually(async || signed(&hospital.sign("ehr", "dr-1", "back")?).map(drop)).await?;

    drop(machine);
    a_logout_at_one_of_two_gateways(&hospital, &doctor)?;
    terminals_that_have_ended(&run, &gateway).await
}

fn a_wrong_clock_and_an_expired_card(run: &Running, hospital: &Hospital, doctor: &Holder) -> anyhow::Result<()> {
    let gateway = Relay::of_coordinator(&run.cluster)?;
    hospital.copy_settings("agent.toml", "other.toml", |settings| {
        settings["gateways"][0]["url"] = json!(gateway.url());
        settings["gateways"][0]["ca"] = json!(run.cluster.ca_file());
    })?;
    for time in [now().plus(DAY), now().minus(DAY)] {
        gateway
            .behave(move |_, _| Some(Answer { status: 200, body: json!({ "Ok": { "is_ready": true, "now": time } }) }));
        check_once(run, "--config hospital/other.toml", "not_checked not_checked passed passed failed")?;
    }

    let valid = doctor.card()?.certificate()?;
    let (key, serial) = (CardPublicKey::from_certificate(&valid)?, *Certificate::parse(&valid)?.serial());
    let validity = Validity { not_before: now().minus(2 * DAY), not_after: now().minus(DAY) };
    let expired = run.cluster.jpki.issue_card_certificate(key.spki(), &serial, validity)?;
    SoftwareCard::set_certificate(&hospital.directory.join("reader.json"), &expired)?;
    check_once(run, "--config hospital/agent.toml", "not_checked not_checked failed passed passed")?;
    hospital.insert(doctor).map(drop)
}

fn a_logout_at_one_of_two_gateways(hospital: &Hospital, doctor: &Holder) -> anyhow::Result<()> {
    let silent = warifu_trial::cluster::free_addresses(1)?[0];
    hospital.copy_settings("agent.toml", "agent.toml", |settings| {
        settings["gateways"] = json!([settings["gateways"][0], settings["gateways"][0]]);
        settings["gateways"][0]["labels"] = json!({ CLINIC: "本院" });
        settings["gateways"][1]["url"] = json!(format!("https://{silent}"));
    })?;
    let (_machine, mut browser, pin) = (hospital.start_machine()?, hospital.fresh.clone(), hospital.insert(doctor)?);
    let page = browser.get(&format!("{}/gateway/logout", hospital.agent_url))?;
    page.must_say("本院")?;
    browser.submit(&page, &pin)?.must_say("1 login(s) have ended")
}

async fn terminals_that_have_ended(run: &Running, gateway: &Served) -> anyhow::Result<()> {
    let (client, terminal) =
        (run.cluster.client(LocalCluster::CLIENT_CLINIC, READY)?, TerminalKey::load(&run.clinic)?.terminal);
    let shown = TerminalShown { facility: CLINIC.parse()?, terminal, key: TerminalKey::load(&run.pharmacy)?.public() };
    let check = async |count| client.check_terminals(&TerminalsBody { terminals: vec![shown.clone(); count] }).await;
    ensure_contains!(format!("{:?}", check(1).await?), "another key");
    ensure_contains!(format!("{:?}", check(257).await), "at most 256");
    run.cluster.order(OrderCommand::RetireTerminal { terminal }, None).await?;
    run.cluster.order(OrderCommand::EndFacility { facility: LocalCluster::PHARMACY.parse()? }, None).await?;
    ["refuses every facility", "is retired", "has ended"]
        .iter()
        .try_for_each(|text| gateway.shows("/readyz", 503, text))
}

fn session(hospital: &Hospital) -> anyhow::Result<(u16, Value)> {
    hospital.ask("GET /v1/sessions/dr-1", &Value::Null)
}

fn renewal(hospital: &Hospital) -> anyhow::Result<String> {
    let (_, answer) = hospital.ask("POST /v1/sessions", &json!({ "holder": "dr-1", "hours": 18, "renew": true }))?;
    Ok(answer["login_url"].as_str().with_context(|| answer.to_string())?.to_owned())
}

fn every_page_leads_back(hospital: &Hospital, doctor: &Holder) -> anyhow::Result<Served> {
    let (gateway, mut browser) = (hospital.start_gateway()?, hospital.fresh.clone());
    let link = || anyhow::Ok(renewal(hospital)? + "&return=https%3A%2F%2Fehr.example%2Fday%23top");
    let back = |code| format!("https://ehr.example/day?warifu_error={code}#top");
    let page = browser.open(&link()?, &[FROM_EHR])?;
    ensure_eq!(browser.get(&page.back()?)?.next()?, back("cancelled"));
    browser.get(&page.url)?.must_refuse("ticket-refused")?;
    hospital.log_in("dr-1", doctor)?;
    let (first, short) = (signed(&hospital.sign("ehr", "dr-1", "first")?)?, session(hospital)?.1);

    fs::remove_file(hospital.directory.join("reader.json"))?;
    let (without_card, unused) = (browser.open(&link()?, &[FROM_EHR])?, link()?);
    drop(gateway);
    let gateway = hospital.start_gateway()?;
    ensure_eq!(browser.get(&without_card.back()?)?.next()?, back("card-absent"));
    ensure_eq!(browser.get(&without_card.back()?.replace("card-absent", "made-up"))?.next()?, back("cancelled"));
    ensure_eq!(hospital.fresh.clone().get(&unused)?.back()?, back("ticket-refused"));
    ensure!(browser.get(&unused.replace("ehr.example", "other.example"))?.back().is_err());
    ensure!(short["certificate_ends"].is_u64());
    ensure_eq!(session(hospital)?.1, short);

    // The night shift renews early, and keeps its documents.
    let pin = hospital.insert(doctor)?;
    let page = browser.open(&link()?, &[FROM_EHR])?;
    browser.finish_login(&page, &pin)?;
    ensure!(session(hospital)?.1["not_after"].as_u64() > Some(now().0 + 17 * warifu_testkit::HOUR));
    ensure!(signed(&hospital.sign("ehr", "dr-1", "first")?)? == first);
    Ok(gateway)
}

fn a_facility_that_the_cluster_refuses(run: &Running, hospital: &Hospital, gateway: &Served) -> anyhow::Result<()> {
    let file = hospital.directory.join("gateway.toml");
    let (original, check) = (fs::read(&file)?, "gateway serve --config hospital/gateway.toml --check --online");
    TerminalKey::generate(KeyKind::Ed25519)?.save(&hospital.directory.join("new.key"))?;
    let link = renewal(hospital)?;
    hospital.reload(gateway, |all| all["facilities"][0]["terminal_key"] = json!("new.key"))?;
    gateway.shows(&format!("/readyz/{CLINIC}"), 503, "is not enrolled")?;
    gateway.shows("/readyz", 200, "is not enrolled")?;
    hospital.fresh.clone().open(&link, &[FROM_EHR])?.must_refuse("refused")?;
    hospital.edit(|all| all["url"] = json!("https://other.example"))?;
    must_contain(&run.ends(1, check)?.err, &["is not enrolled", "does not name other.example"])?;

    fs::write(&file, &original)?;
    hospital.reload(gateway, |all| all["facilities"][0]["client"] = all["facilities"][1]["client"].clone())?;
    must_fail_with(&hospital.sign("ehr", "dr-1", "unlisted")?, "refused", "paper")?;
    fs::write(&file, &original)?;
    hospital.reload(gateway, |_| {})?;
    let (remarks, expected) = (run.ends(0, check)?.err, "warning: no timestamp CA is trusted");
    ensure_contains!(remarks, expected);
    ensure_lacks!(remarks.replace(expected, ""), "warning");
    signed(&hospital.sign("ehr", "dr-1", "listed-again")?).map(drop)
}

async fn a_holder_or_card_that_was_stopped(run: &Running, hospital: &Hospital, doctor: &Holder) -> anyhow::Result<()> {
    let (credential, link) = (doctor.credential, eventually(async || renewal(hospital)).await?);
    let agent = Agent::start(&configure(run, "clinic", &[(doctor, false)])?, None)?;
    run.cluster.order(OrderCommand::Suspend { credential }, None).await?;
    eventually(async || must_fail_with(&session(hospital)?, "refused", "paper")).await?;
    must_fail_with(&hospital.sign("ehr", "dr-1", "suspended")?, "refused", "paper")?;
    hospital.fresh.clone().open(&link, &[FROM_EHR])?.must_refuse("refused")?;
    hospital.fresh.clone().get(&format!("http://{}/login?holder=dr-1", agent.address))?.must_refuse("refused")?;
    run.cluster.order(OrderCommand::Resume { credential }, None).await?;
    eventually(async || hospital.log_in("dr-1", doctor)).await?;

    let other = run.holder("dr-2", "Medical Doctor").await?;
    let card = Certificate::parse(&other.card()?.certificate()?)?;
    hospital.insert(&other)?;
    let agent = Agent::start(&configure(run, "reception", &[(doctor, false), (&other, true)])?, None)?;
    let status_says = |text| hospital.fresh.clone().get(&format!("http://{}/?lang=en", agent.address))?.must_say(text);
    ensure!(agent.log_in("dr-2")?.0 == 200);
    status_says("logged in until")?;
    run.cluster.order(OrderCommand::SuspendBinding { credential: other.credential, card: card.hash() }, None).await?;
    eventually(async || status_says("Log in to sign documents")).await?;
    eventually(async || hospital.pin_page("dr-2")?.1.must_say("the CA has suspended the card")).await?;
    let crl = run.cluster.jpki.crl(2, &[*card.serial()], now(), now().plus(DAY))?;
    run.load_crl(&crl).await?;

    eventually(async || hospital.pin_page("dr-2")?.1.must_say("issuer has revoked it")).await?;
    hospital.insert(doctor).map(drop)
}
