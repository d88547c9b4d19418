//! A clinic's day with wrong PINs, a dying agent and lost answers.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn clinic_day_signs_each_document_exactly_once() -> anyhow::Result<()> {
    let mut run = crate::cluster::running_with_coordinators(2, patient()).await?;
    let (first, second) = (run.holder("dr-1", "Medical Doctor").await?, run.holder("dr-2", "Medical Doctor").await?);
    let config = configure(&run, "machine", &[(&first, true), (&second, false)])?;
    let mut agent = Agent::start(&config, None)?;

    must_fail_with(&agent.sign("dr-1", "early")?, "login-needed", "login")?;
    ensure_contains!(agent.page("/")?, "署名するには、ログインしてください。");
    must_fail_with(&agent.log_in("dr-2")?, "login-needed", "login")?;
    must_fail_with(&agent.log_in("dr-9")?, "holder-unknown", "no")?;
    let (status, session) = agent.log_in("dr-1")?;
    ensure!(status == 200 && session["certificate_ends"].is_u64(), "a trial card's PIN is in its file: {session}");

    // The second doctor types the PIN: wrong twice, with one try for each, and a page that is sent again tries nothing.
    let pin = std::fs::read_to_string(&second.pin_file)?;
    let wrong = hospital::wrong_pin(&pin);
    let made_up = format!("holder=dr-2&form=0123&pin={wrong}");
    ensure_contains!(agent.type_pin("dr-2", wrong)?.body, "残り2回です。", "the first wrong PIN");
    ensure_contains!(agent.type_pin("dr-2", wrong)?.body, "残り1回です。", "the second");
    ensure_contains!(agent.send_form(&made_up)?.body, "今回は何も行っていません", "a form that is not good");
    ensure_contains!(agent.type_pin("dr-2", &pin)?.body, "ログインしました", "the right one");
    ensure_contains!(agent.send_form(&made_up)?.body, "ログインしました", "a double click");

    // Two doctors at one machine, and the same document again.
    let (one, two) = (agent.sign("dr-1", "visit-1")?, agent.sign("dr-2", "visit-1")?);
    let document_of_one = signed(&one)?;
    ensure!(document_of_one != signed(&two)?);
    run.must_be_valid(&document_of_one)?;
    ensure!(signed(&agent.sign("dr-1", "visit-1")?)? == document_of_one);
    let other = document_of(&sample::prescription_data().replace(",3,1,", ",4,1,"), "dr-1", "visit-1");
    must_fail_with(&agent.call("POST /v1/sign", &other)?, "id-in-use", "no")?;
    agent.must_be_at("dr-1", 2, "one number was used")?;

    // The process dies, in the middle of a call too; a double click comes at the same moment.
    let body = document("dr-1", "visit-2");
    let _streams = [agent.begin("POST /v1/sign", &body)?, agent.begin("POST /v1/sign", &body)?];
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
    let has_one_each = next == 5 + DEATHS || (next == 6 + DEATHS && may_have_expired(sent));
    ensure!(has_one_each, "one number for each document: {next} is next after {:?}", sent.elapsed());

    // An answer is lost, and the doctor logs in again: the document is the one that was sent before.
    let pin = std::fs::read_to_string(&first.pin_file)?;
    let (form, sent) = (agent.fill_in("dr-1", &pin)?, Instant::now());
    must_fail_with(&without_answer(&run, &agent, "visit-lost")?, "outcome-unknown", "same")?;
    // The coordinator may have lost its connections while it was stopped.
    run.cluster.wait_ready(READY).await?;
    let page = agent.send_form(&form)?.body;
    // `disks` shows the same without an RSA key's time limit.
    let is_too_late = may_have_expired(sent);
    ensure!(page.contains("ログインしました"), "a new login: {page}");
    signed(&agent.sign("dr-1", "visit-lost")?)?;
    let next = agent.next_number("dr-1")?;
    ensure!(next == 1 || is_too_late, "it was signed in the session before: {next} is next");

    // A day ends.
    ensure!(agent.call("DELETE /v1/sessions/dr-1", &Value::Null)?.0 == 204);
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
    let login = |holder: &str, back: &str| agent.page(&format!("/login?holder={holder}&return={back}"));
    let back = format!("http://{}/day", agent.address);
    let (locked, open) = (login("dr-2", &back)?, login("dr-1", &back)?);
    ensure!(locked.contains("カードがロックされています。") && !locked.contains("name=\"pin\""), "{locked}");
    ensure!(open.matches(&format!("name=\"return\" value=\"{back}\"")).count() == 2, "{open}");
    ensure_lacks!(login("dr-1", "https://evil.example/")?, "evil", "another page is no way back");

    // The same doctor at a second machine.
    let terminal_file = run.path("second-terminal.key");
    run.cluster.new_terminal(&LocalCluster::CLINIC.parse()?, &terminal_file).await?;
    let config = configure(&run, "second-machine", &[(&first, true)])?;
    reconfigure(&config, |config| config.terminal_key = terminal_file)?;
    let other_machine = Agent::start(&config, None)?;
    for machine in [&agent, &other_machine] {
        ensure!(machine.log_in("dr-1")?.0 == 200);
    }
    for machine in [&agent, &other_machine] {
        signed(&machine.sign("dr-1", "visit-5")?)?;
    }
    drop(other_machine);

    // A clock that is wrong is named, in an open session too, and before any card is asked.
    if faketime::library().is_ok() {
        let slow = Agent::start(&config, Some(-2 * 60 * 60))?;
        must_fail_with(&slow.sign("dr-1", "visit-6")?, "clock-wrong", "same")?;
        // A file does not try it with number after number.
        let folder = config.with_file_name("folder");
        hand_in(&folder.join("req/visit-7.csv"), sample::prescription_data())?;
        wait_for_file(&folder.join("res/visit-7.refused.csv"))?;
        ensure!(slow.call("DELETE /v1/sessions/dr-1", &Value::Null)?.0 == 204);
        must_fail_with(&slow.log_in("dr-1")?, "clock-wrong", "same")?;
        ensure_contains!(slow.log_in("dr-1")?.1["detail"].to_string(), "behind the nodes' clocks");
    }
    Ok(())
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
        let mut stream = agent.begin("POST /v1/sign", document("dr-1", &id))?;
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
