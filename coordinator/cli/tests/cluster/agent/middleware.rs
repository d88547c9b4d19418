//! Virtual My Number Cards, reached through OpenSC and a pcscd of the test's own.

use warifu_agent::{AgentConfig, RegistrarConfig};
use warifu_client::card::{CardChoice, Pin};
use warifu_testkit::{ensure_eq, must_pass, this_test};
use warifu_trial::cluster::TrialRegistrar;

use super::hospital::{Hospital, Served};
use super::*;
use crate::cluster::commands::words;

const CARDS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../chaos-tests/cards");
/// Set in the process that has the virtual readers.
const INSIDE: &str = "WARIFU_TEST_READERS";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and a release run"]
async fn cards_work_through_real_middleware() -> anyhow::Result<()> {
    if std::env::var_os(INSIDE).is_none() {
        must_pass(Command::new(format!("{CARDS}/with-readers")).args(this_test()).env(INSIDE, "1"));
        return Ok(());
    }
    let run = crate::cluster::running_under(patient()).await?;
    let register = "physician,7,試験 花子,1985-04-12,2010-04-20,valid\n";
    let registrar = TrialRegistrar::create(&run.cluster, Path::new(WARIFU), register)?;
    let _registrar = warifu_registrar::start(warifu_registrar::Config::load(&registrar.config_file)?)?;
    for name in ["hers", "other"] {
        let mut new = Command::new(format!("{CARDS}/new-card"));
        new.arg(run.path(name)).arg(run.cluster.directory()).args(["試験 花子", "1985-04-12"]);
        new.env("WARIFU", WARIFU).ends(0)?;
    }
    let hospital = Hospital::of(&run)?;
    replace_in(&hospital.directory.join("agent.toml"), "cards =", "#")?;
    let (_gateway, machine) = (hospital.start_gateway()?, hospital.start_machine()?);
    let name = "untied".parse()?;
    let untied = HolderConfig { name, label: None, credential: None, card: "mnc".into(), trial_pin_file: None };
    let config = AgentConfig {
        holders_by_card: true,
        cards: vec!["hpki".into(), "mnc".into()],
        registrar: Some(RegistrarConfig { url: registrar.url.clone(), ca: registrar.ca_file.clone() }),
        ..run.cluster.agent_config(run.directory.path(), &run.clinic, vec![untied])
    };
    run.write("clinic.toml", toml::to_string(&config)?)?;
    let agent = Served::start("terminal", &run.path("clinic.toml"))?;
    check(&run, "--reader absent", "passed failed not_checked not_checked not_checked")?;
    check(&run, "--card absent.so", "failed not_checked not_checked not_checked not_checked")?;
    check(&run, "--config clinic.toml", "passed passed failed passed passed")?;

    let _other = insert(&run, "other", "--reader 0")?;
    check(&run, "--config hospital/agent.toml", "passed passed passed passed passed")?;
    apply(&run, &hospital, &agent)?;

    let (hers, both) = (insert(&run, "hers", "--reader 1")?, "passed passed passed passed not_checked not_checked");
    check(&run, "--card mnc", both)?;
    ensure!(!run.path("hers/auth.tries").exists(), "a check tries no PIN");
    run.ends(1, "card show --card mnc")?.err_has("--reader")?;
    ensure_eq!(run.json("card show --card mnc --reader 01")?["trial"], false);
    let mut card = CardChoice { name: "mnc".into(), reader: Some("00 01".to_owned()) }.open(None)?;
    run.cluster.bind(run.certified("dr-1", DOCTOR).await?, card.as_mut(), &Pin::new("1234".to_owned())?).await?;

    let (mut browser, page) = hospital.pin_page("dr-1")?;
    page.must_say("take the card off the reader")?;
    let page = browser.submit(&page, "0000")?;
    page.must_say("The PIN is wrong")?;
    ensure_eq!([tries(&run, "hers/auth"), tries(&run, "other/auth")], ["2", "3"], "only her card gets her PIN");
    drop(hers);
    check(&run, "--reader 01", "passed passed failed not_checked not_checked")?;
    let _pulled = insert(&run, "hers", "--reader 1 --pull-at-signature")?;
    check(&run, "--card mnc", both)?;
    browser.submit(&page, "1234")?.must_say("The card was removed too early")?;
    check(&run, "--reader 01", "passed passed failed not_checked not_checked")?;
    let hers = insert(&run, "hers", "--reader 1")?;
    check(&run, "--card mnc", both)?;
    let (mut browser, page) = hospital.pin_page("dr-1")?;
    browser.finish_login(&page, "1234")?.must_say("You are logged in.")?;
    signed(&hospital.sign("ehr", "dr-1", "first")?)?;
    let page = browser.get(&format!("{}/login?holder=untied", agent.http()?))?;
    browser.submit(&page, "1234")?.must_say("This card cannot log in")?;
    let page = browser.get(&format!("{}/login?holder=dr-1", agent.http()?))?;
    browser.submit(&page, "1234")?.must_say("You are logged in.")?;

    machine.shows("/", 200, "This computer is ready")?;
    run.write("hers/auth.tries", "0")?;
    check(&run, "--reader 01", "passed passed failed not_checked not_checked")?;
    hers.signal(rustix::process::Signal::STOP)?;
    machine.shows("/", 200, "The reader does not respond")?;
    drop(hers);
    warifu_testkit::must_signal("KILL", &std::env::var("PCSCD")?);
    machine.shows("/", 200, "role=\"alert\">No reader was found")
}

/// `hpki` comes first in the agent's `cards`, and finds the My Number Card too.
fn apply(run: &Running, hospital: &Hospital, agent: &Served) -> anyhow::Result<()> {
    let (mut browser, url) = (hospital.fresh.clone(), format!("{}/apply", agent.http()?));
    let fields = "1234&name=試験花子&latin_name=Hanako&licence=physician&number=7&registered=2010-04-20&password=";
    let page = browser.get(&url)?;
    let page = browser.submit(&page, &format!("{fields}trial123"))?;
    ensure_eq!(page.status, 422);
    ensure!(tries(run, "other/sign").is_empty(), "a password in small letters is not tried");
    let page = browser.submit(&page, "1234&password=WRONG123")?;
    page.must_say("Tries left: few")?;
    let status = browser.submit(&page, "1234&password=TRIAL123")?.next()?;
    browser.get(&format!("{}{status}", agent.http()?))?.must_say("Received")
}

/// Puts a card on a reader, until the result is dropped.
fn insert(run: &Running, card: &str, options: &str) -> anyhow::Result<Served> {
    let mut command = Command::new("python3");
    command.arg(format!("{CARDS}/virtual_card.py")).arg(run.path(card)).args(words(options)).stderr(Stdio::null());
    Ok(Served { child: Guarded(command.spawn()?), line: String::new() })
}

fn tries(run: &Running, pin: &str) -> String {
    run.read(format!("{pin}.tries")).unwrap_or_default().trim().to_owned()
}

/// Waits until `card check` has these results, since pcscd polls its readers.
fn check(run: &Running, options: &str, expected: &str) -> anyhow::Result<()> {
    let once = || check_once(run, options, expected);
    wait_for(expected, || once().ok()).or_else(|_| once())
}

/// Checks the results of `card check`, and its exit code.
pub(super) fn check_once(run: &Running, options: &str, expected: &str) -> anyhow::Result<()> {
    let ended = run.output(&format!("card check --json {options}"))?;
    let all: Vec<Value> = serde_json::from_value(ended.json()?)?;
    let results = Vec::from_iter(all.iter().filter_map(|one| one["result"].as_str())).join(" ");
    ensure!(results == expected && ended.code == Some(expected.contains("failed").into()), "{options}: {}", json!(all));
    Ok(())
}
