//! The quickstart with real processes, none of which outlives its parent.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use warifu_protocol::{Genesis, KeyApprovers, KeyRules};
use warifu_testkit::{Wait, must_signal};

use crate::support::command::{Ended, Ends as _, Guarded, WARIFU, warifu};
use crate::support::independent::jdk_must_judge;

/// Serializes the full runs: a small machine cannot do two at once.
fn alone() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

fn quickstart(words: &[&str]) -> Command {
    let mut command = Command::new(WARIFU);
    command.arg("quickstart").args(words).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Command lines of the daemons whose configuration lies in `directory`, by their process ids.
fn command_lines(directory: &Path) -> Vec<(String, String)> {
    let name = directory.to_str().unwrap();
    let line = |entry: io::Result<fs::DirEntry>| {
        let entry = entry.ok()?;
        let line = fs::read(entry.path().join("cmdline")).ok()?;
        Some((entry.file_name().into_string().ok()?, String::from_utf8_lossy(&line).into_owned()))
    };
    let all = fs::read_dir("/proc").unwrap().filter_map(line);
    all.filter(|(_, line)| line.contains("--config") && line.contains(name)).collect()
}

/// How many of them there are.
fn daemons(directory: &Path) -> usize {
    command_lines(directory).len()
}

/// Kills a node beside the one that quickstart has killed, so that its outage cannot come to a good end.
fn spoil_the_outage(parent: &mut Child, directory: &Path) {
    for count in [5, 4] {
        while daemons(directory) != count {
            assert!(parent.try_wait().unwrap().is_none(), "it ended before there were {count} daemons");
            thread::sleep(Duration::from_millis(50));
        }
    }
    let node = command_lines(directory).into_iter().find(|(_, line)| line.contains("/node-")).unwrap();
    must_signal("KILL", node.0);
}

fn wait_for(what: &str, mut done: impl FnMut() -> bool) {
    Wait::at_most(Duration::from_secs(60)).block_until(what, &mut || done().then_some(())).unwrap();
}

/// Interrupts a quickstart, and returns its exit code and standard error.
fn interrupt(mut parent: Guarded) -> (Option<i32>, String) {
    must_signal("INT", parent.0.id());
    let told = told(&mut parent);
    (parent.0.wait().unwrap().code(), told)
}

fn told(parent: &mut Guarded) -> String {
    io::read_to_string(parent.0.stderr.take().unwrap()).unwrap()
}

/// The document that a person brings: a prescription as a clinic's software makes it, without an id.
const OWN_DOCUMENT: &str = include_str!("documents/prescription-as-an-ehr-makes-it.xml");

/// The key in the certificate of the signature with this id, as SubjectPublicKeyInfo.
#[cfg(feature = "xml-sec")]
fn signers_key(xml: &str, signature: &str) -> Vec<u8> {
    use base64::Engine as _;
    use der::{Decode as _, Encode as _};

    let (_, from_signature) = xml.split_once(&format!("Id=\"{signature}\"")).unwrap();
    let (_, from_certificate) = from_signature.split_once("X509Certificate>").unwrap();
    let (text, _) = from_certificate.split_once('<').unwrap();
    let der = base64::engine::general_purpose::STANDARD.decode(text.trim()).unwrap();
    x509_cert::Certificate::from_der(&der).unwrap().tbs_certificate.subject_public_key_info.to_der().unwrap()
}

fn must_start(directory: &Path) -> Guarded {
    let child = Guarded(quickstart(&["--nodes", "3", "--dir", directory.to_str().unwrap()]).spawn().unwrap());
    wait_for("three nodes and a coordinator run", || daemons(directory) == 4);
    child
}

#[test]
fn every_promise_of_quickstart_holds() {
    let _alone = alone();
    let directory = warifu_testkit::cluster_directory().unwrap();
    let [signed, place, own] = ["signed.xml", "cluster", "own.xml"].map(|name| directory.path().join(name));
    fs::write(&own, OWN_DOCUMENT).unwrap();
    let [place_name, out, document] = [&place, &signed, &own].map(|path| path.to_str().unwrap());
    let ended = quickstart(&["--json", "--dir", place_name, "--out", out, "--document", document]).ends(0).unwrap();
    let (report, told) = (ended.json().unwrap(), ended.err);
    assert_eq!(report["success"], true);
    assert!(told.contains("0 of 1 keys generated; searching batch "), "{told}");
    let all = report["steps"].as_array().unwrap();
    let steps = Vec::from_iter(
        all.iter().map(|step| (step["step"].as_str().unwrap().trim(), step["result"].as_str().unwrap())),
    );
    let result = |name: &str| steps.iter().find(|(step, _)| *step == name).map(|(_, result)| *result).unwrap();
    assert!(result("make keys, trial CAs and genesis").starts_with("3 of 5, strict cluster"), "{steps:?}");
    let killed = result("kill the leader and more under load, restart").strip_prefix("killed ").unwrap();
    let mut killed: Vec<&str> = killed.split(", ").map(|node| node.trim_end_matches(" (leader)")).collect();
    killed.sort_unstable();
    let confirmed = steps.iter().filter(|(_, result)| *result == "yes");
    let back = Vec::from_iter(
        confirmed.filter_map(|(step, _)| step.strip_prefix("node ")?.strip_suffix(" gives shares again")),
    );
    assert_eq!(killed.len(), 2, "as many as leave the threshold: {steps:?}");
    assert_eq!(back, killed, "every killed site contributes again: {steps:?}");
    let outage = &report["outage"];
    assert_eq!(outage["failed"], 0, "{outage}");
    assert!(outage["rate"].as_u64().unwrap() >= 20 && outage["attempted"].as_u64().unwrap() >= 16 * 20, "{outage}");
    assert!(outage["signed_during_outage"].as_u64().unwrap() > 0, "{outage}");
    let parts = all.iter().filter(|step| !step["step"].as_str().unwrap().starts_with(' '));
    let spent: f64 = parts.map(|step| step["seconds"].as_f64().unwrap()).sum();
    let whole = report["seconds"].as_f64().unwrap();
    assert!(spent > 16.0 && whole > spent - 0.1, "the whole time is that of all steps: {report:#}");
    assert_eq!(daemons(&place), 0, "no process stays");

    for document in ["prescription", "dispensing"] {
        let mut verify = warifu(&place, "verify --policy 1.2.392.100495.1.5.1.1.0.1 --crl signed/trial-hpki-ca.crl");
        let [document, trust] = [document, "trust"].map(|field| report[field].as_str().unwrap());
        verify.args(["--trust", trust, "--", document]).ends(0).unwrap();
    }
    let mut prove = warifu(&place, "audit verify signed/prescription.evidence --genesis signed/genesis.toml");
    let story = prove.args(["--document", out]).ends(0).unwrap().out;
    assert!(story.lines().count() == 11 && story.contains("TRIAL Ishi"), "{story}");
    assert!(story.contains("the key was never whole"), "{story}");
    assert!(fs::read_dir(place.join("node-1/journal")).unwrap().next().is_some());
    assert!(fs::read_to_string(place.join("signed/report.html")).unwrap().contains("<svg"));
    assert_eq!(report["prescription"].as_str(), signed.to_str());
    let prescription = fs::read_to_string(&signed).unwrap();
    let dispensing = fs::read_to_string(report["dispensing"].as_str().unwrap()).unwrap();
    let (before, after) = OWN_DOCUMENT.split_once("<PrescriptionSign/>").unwrap();
    let is_own = prescription.starts_with(before) && prescription.ends_with(after);
    assert!(is_own, "it is the document that was given, with nothing made up in it");
    // What the national service would give: shown, and in what is ours.
    let ids =
        |element: &str| dispensing.split_once(&format!("<{element} Value=\"")).unwrap().1.split_once('"').unwrap().0;
    assert!(result("generate the doctor's key at the sites").starts_with("RSA-2048, never whole"), "{steps:?}");
    assert!(result("import the pharmacist's key").starts_with("RSA-2048"), "{steps:?}");
    let founded = Genesis::from_toml(&fs::read_to_string(place.join("genesis.toml")).unwrap()).unwrap();
    assert_eq!(founded.body().key_rules, Some(KeyRules { approvers: KeyApprovers::Operators, ..KeyRules::default() }));
    assert!(result("officers accept, each asked once").contains("never whole"), "{steps:?}");
    assert!(!told.contains("warning"), "{told}");
    assert!(result("the dentist logs in and signs").starts_with("valid, by Dentist"), "{steps:?}");
    assert!(result("sign and verify the prescription").ends_with(ids("PrescriptionId")), "{steps:?}");
    assert!(result("sign and verify the dispensing").ends_with(ids("DispensingId")), "{steps:?}");
    #[cfg(feature = "xml-sec")]
    xml_sec_agrees(&prescription, &dispensing);
}

/// The document with an attribute more in a signed element.
fn altered(xml: &str, element: &str) -> String {
    let tag = format!("<{element}");
    assert_eq!(xml.matches(&format!("{tag} ")).count(), 1, "{element}");
    xml.replacen(&tag, &format!("{tag} altered=\"1\""), 1)
}

/// A verifier that shares no code with ours accepts what the cluster signed, and not with a byte of it changed.
#[cfg(feature = "xml-sec")]
fn xml_sec_agrees(prescription: &str, dispensing: &str) {
    use crate::support::independent::xml_sec_accepts;

    let [doctor, pharmacist] =
        ["PrescriptionSign", "DispensingSign"].map(|signature| (signature, signers_key(dispensing, signature)));
    let (one, two) = ([doctor.clone()], [doctor, pharmacist]);
    let (false_prescription, false_dispensing) =
        (altered(prescription, "PrescriptionDocument"), altered(dispensing, "DispensingDocument"));
    assert!(xml_sec_accepts(prescription, &one, "PrescriptionDocument"));
    assert!(!xml_sec_accepts(&false_prescription, &one, "PrescriptionDocument"));
    assert!(xml_sec_accepts(dispensing, &two, "Dispensing"));
    assert!(!xml_sec_accepts(&false_dispensing, &two, "Dispensing"));
}

/// The JDK accepts the quickstart's documents and the CSV that the agent signed with the RSA key, and none that was altered.
fn the_jdk_agrees(place: &Path) {
    for (file, element, verdict) in [
        ("signed/prescription.xml", "PrescriptionDocument", "valid 1"),
        ("signed/dispensing.xml", "DispensingDocument", "valid 2"),
        ("agent/signed.xml", "PrescriptionDocument", "valid 1"),
    ] {
        let xml = fs::read_to_string(place.join(file)).unwrap();
        assert!(xml.contains("rsa-sha256"), "{file}");
        jdk_must_judge(&[("altered.xml", altered(&xml, element), "invalid"), ("signed.xml", xml, verdict)]);
    }
}

#[test]
#[ignore = "needs curl, Python, the JDK and a release run"]
fn printed_commands_work_on_cluster_kept_after_failed_outage() {
    let _alone = alone();
    let directory = warifu_testkit::cluster_directory().unwrap();
    // With what a shell would take for something else.
    let place = directory.path().join("the cluster's $HOME");
    // Three of four sites cannot generate RSA keys, so this run imports them.
    let mut command = quickstart(&["--strict", "--nodes", "4", "--keep", "--dir", place.to_str().unwrap()]);
    let mut parent = Guarded(command.spawn().unwrap());
    spoil_the_outage(&mut parent.0, &place);
    let mut printed = BufReader::new(parent.0.stdout.take().unwrap()).lines().map(Result::unwrap);
    let head = printed.by_ref().find(|line| line == "The cluster stays up until Ctrl-C.");
    assert!(head.is_some(), "{}", told(&mut parent));
    let said: Vec<String> = printed.by_ref().take_while(|line| !line.contains("everything lies in")).collect();
    assert_eq!(daemons(&place), 5);
    no_thread_yields_to_other_programs(&place);
    let (example, commands): (Vec<&str>, Vec<&str>) =
        said.iter().filter_map(|line| line.strip_prefix("  ")).partition(|line| line.contains("cloud_ehr.py"));
    the_cloud_ehr_leads_to_a_login(example[0]);
    for command in &commands {
        let mut shell = Command::new("sh");
        let Ended { out, err: told, .. } =
            shell.args(["-c", command]).env("XDG_STATE_HOME", place.join("state")).ends(0).unwrap();
        assert!(!command.contains("--roster"), "{command}: {told}");
        if command.starts_with("curl ") {
            // curl ends well with any answer.
            let answer: serde_json::Value = serde_json::from_str(&out).unwrap();
            let is_signed =
                command.contains("/v1/sign") && answer["id"] == "visit-1" && answer["remaining"].as_u64() > Some(1);
            assert!(is_signed || answer["threshold"] == 3, "{out}");
        }
    }
    let named = |word: &str| commands.iter().filter(|command| command.contains(word)).count();
    for word in [
        " status ",
        "/v1/status",
        "/v1/sign",
        " --holder ",
        " credential list ",
        " registrar list ",
        " terminal login ",
        " --session ",
        " verify ",
        " terminal logout ",
        " audit search ",
        " audit prove ",
        " audit verify ",
        " audit report ",
    ] {
        let is_in_two = [" --session ", " --holder ", " verify "].contains(&word);
        assert_eq!(named(word), if is_in_two { 2 } else { 1 }, "{word}: {said:#?}");
    }
    assert_eq!(commands.len(), 14, "{said:#?}");
    try_the_guides_lines(&place.join("agent"), &said);
    the_gateway_offers_the_pharmacist_a_login(&place.join("gateway"), &said);
    the_jdk_agrees(&place);
    let (code, told) = interrupt(parent);
    assert!(code == Some(1) && told.contains("exited unexpectedly"), "the outage is told: {told}");
    assert!(told.contains("this trial imports its keys"), "{told}");
    assert_eq!(daemons(&place), 0);
}

/// A thread with a lower priority than its process would starve on a busy machine.
fn no_thread_yields_to_other_programs(directory: &Path) {
    let niceness = |task: &Path| {
        let stat = fs::read_to_string(task.join("stat")).ok()?;
        stat.rsplit_once(") ")?.1.split(' ').nth(16).map(str::to_owned)
    };
    for (process, line) in command_lines(directory) {
        let tasks = fs::read_dir(format!("/proc/{process}/task")).unwrap().flatten();
        let levels: BTreeSet<String> = tasks.filter_map(|task| niceness(&task.path())).collect();
        assert_eq!(levels.len(), 1, "{line}: {levels:?}");
    }
}

/// The example runs until it is stopped. `.ci/trials/gateway` follows its login in a browser.
fn the_cloud_ehr_leads_to_a_login(command: &str) {
    // The shell must become Python, so that the guard stops it.
    let command = command.trim_matches(['(', ')']).replace("&& python3", "&& exec python3");
    let mut server = Guarded(Command::new("sh").args(["-c", &command]).stdout(Stdio::piped()).spawn().unwrap());
    let line = BufReader::new(server.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let origin = line.trim_start_matches("Open ").trim_end_matches('/');
    let press = |from: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-si", "--noproxy", "*", "-d", "", "-H", &format!("Origin: {from}"), &format!("{origin}/visit-1")]);
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    };
    let (own, foreign) = (press(origin), press("https://other.example"));
    assert!(own.starts_with("HTTP/1.0 303") && own.contains("/login?link="), "{own}");
    assert!(foreign.starts_with("HTTP/1.0 403"), "{foreign}");
}

fn the_gateway_offers_the_pharmacist_a_login(folder: &Path, said: &[String]) {
    let url = said.iter().find_map(|line| line.strip_prefix("the gateway")).unwrap().trim();
    let token = format!("Authorization: Bearer {}", fs::read_to_string(folder.join("pharmacy.token")).unwrap());
    let mut curl = Command::new("curl");
    curl.current_dir(folder).args(["-sS", "--noproxy", "*", "--cacert", "ca.pem", "-H", &token]);
    curl.arg(format!("{url}/v1/sessions/trial-pharmacist")).ends(0).unwrap().out_has("login_url").unwrap();
}

/// The lines of the guide for vendors also run as they stand in the agent's folder.
fn try_the_guides_lines(folder: &Path, said: &[String]) {
    let guide = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../facility/agent/README.md")).unwrap();
    let lines = guide.split("```python\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    // Another process may have the usual port.
    let address = said.iter().find_map(|line| line.strip_prefix("the agent")?.split('/').nth(2)).unwrap();
    let lines = lines.replace("127.0.0.1:18750", address);
    Command::new("python3").args(["-c", &lines]).current_dir(folder).ends(0).unwrap();
    assert!(folder.join("signed.xml").exists());
}

#[test]
fn no_process_outlives_a_parent_that_is_killed() {
    let directory = warifu_testkit::cluster_directory().unwrap();
    // By SIGKILL.
    drop(must_start(directory.path()));
    wait_for("every process has ended", || daemons(directory.path()) == 0);
}

#[test]
fn interrupt_ends_every_process_with_failure() {
    let directory = warifu_testkit::cluster_directory().unwrap();
    let (code, told) = interrupt(must_start(directory.path()));
    assert!(code == Some(1) && told.contains("interrupted: all processes were stopped"), "{code:?}: {told}");
    assert_eq!(daemons(directory.path()), 0);
}
