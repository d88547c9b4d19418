//! A clinic's terminal, used by the commands that a person types.

use std::net::TcpListener;
use std::process::Command;

use anyhow::ensure;
use serde_json::{Value, json};
use warifu_api::paths;
use warifu_document::sample;
use warifu_protocol::CredentialId;
use warifu_testkit::{ensure_eq, ensure_lacks, until};
use warifu_trial::cluster::LocalCluster;

use crate::cluster::commands::Ended;
use crate::cluster::lies::relay::Relay;
use crate::cluster::{READY, Running};
use crate::support::command::{Ends as _, write_secret};

/// Exit code of a command that does not reach the cluster.
const UNREACHABLE: i32 = 3;
/// Longest name of a file under Linux.
const FILE_NAME_BYTES_MAX: usize = 255;

const AT_CLINIC: &str = "--facility 1310000001 --terminal-key clinic-terminal.key --card doctor/card.json";

/// The clinic's terminal, in the run's directory.
struct Terminal<'a>(&'a Running);

impl Terminal<'_> {
    fn command(&self, line: &str) -> Command {
        self.0.command(LocalCluster::CLIENT_CLINIC, &format!("terminal {line}"))
    }

    /// Runs a command with `--json` that must succeed.
    fn json(&self, line: &str) -> anyhow::Result<Value> {
        self.command(line).arg("--json").ends(0)?.json()
    }

    /// Logs in with the card and the PIN in the directory `doctor`.
    fn log_in(&self, credential: CredentialId, more: &str) -> anyhow::Result<Value> {
        self.json(&format!(
            "login --credential {credential} {AT_CLINIC} --pin-file doctor/pin --out session.json {more}"
        ))
    }
}

/// The arguments that have `prescription.xml` signed to this file.
fn sign_to(out: &str) -> String {
    format!("sign prescription.xml --session session.json --kind prescription --out {out}")
}

/// Enrols a doctor with an HPKI card of the CA in `card-ca`, bound by two operators.
async fn with_hpki_card(run: &Running) -> anyhow::Result<CredentialId> {
    let credential = run.certified("doctor", "Medical Doctor").await?;
    std::fs::create_dir(run.path("doctor"))?;
    write_secret(&run.path("doctor/pin"), "471147")?;
    let subject = ["--common-name", "TRIAL doctor", "--serial-number", "doctor", "--role", "Medical Doctor"];
    let made = "card new-trial --kind hpki_card --trial-ca card-ca --out doctor/card.json --pin-file doctor/pin";
    run.warifu(made).args(subject).arg("--json").ends(0)?.json()?;
    run.json(&format!(
        "credential bind {credential} --kind hpki_card --card doctor/card.json --pin-file doctor/pin +0 +1"
    ))?;
    Ok(credential)
}

/// A doctor with an HPKI card under CAs that `roster.json` pins and the genesis does not, where the roster's policy
/// allows fewer signatures than the genesis's.
pub(crate) async fn follows_policy_and_anchors(run: &Running) -> anyhow::Result<()> {
    let doctor = with_hpki_card(run).await?;
    let terminal = Terminal(run);
    run.write("prescription.xml", sample::new_prescription())?;
    // This coordinator withholds the roster, so only a file brings it.
    let relay = Relay::for_client(&run.cluster, LocalCluster::CLIENT_CLINIC)?;
    relay.behave(|request, forward| forward(request).filter(|_| !request.path.starts_with(paths::ROSTER)));
    let relayed = format!("--api {}", relay.url());
    let refused = terminal.log_in(doctor, &relayed).err().map(|error| error.to_string()).unwrap_or_default();
    ensure!(refused.contains("signatures"), "as many as the genesis allows: {refused}");
    terminal.log_in(doctor, &format!("{relayed} --max 5"))?;
    // The session does not know the CA.
    terminal.command(&format!("{} {relayed}", sign_to("signed.xml"))).ends(1)?.err_has("--roster")?;
    let client = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    let follows = async || Ok(client.roster_head().await?.revision == client.roster().await?.len() as u64);
    until("the coordinator follows the roster", follows).await?;
    let before = run.read_json("session.json")?.to_string();
    ensure_eq!(terminal.json(&sign_to("proved.xml"))?["seq"], 1, "the nodes prove the roster to an open session");
    run.write("session.json", before)?;
    let signed = terminal.json(&format!("{} {relayed} --roster roster.json", sign_to("signed.xml")))?;
    ensure_eq!(signed["seq"], 1, "the number is not lost");
    ensure_eq!(terminal.json(&sign_to("again.xml"))?["seq"], 2, "the session knows the CA from then on");
    terminal.json("logout --session session.json")?;

    let opened = terminal.log_in(doctor, &format!("{relayed} --roster roster.json"))?;
    ensure!(opened["max_signatures"] == 77, "as many as the policy allows by now: {opened}");
    ensure_eq!(terminal.json(&sign_to("later.xml"))?["seq"], 1, "the session knows the CA from its login");
    terminal.json("logout --session session.json")?;

    ensure_eq!(terminal.log_in(doctor, "")?["max_signatures"], 77, "an honest coordinator makes the file needless");
    terminal.json(&sign_to("fetched.xml"))?;

    let refused = Ended::of(&mut terminal.command(&format!("handover {AT_CLINIC}")))?;
    ensure!(refused.err.contains("My Number Card"), "an HPKI card is refused before its PIN: {}", refused.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_whose_answer_was_lost_is_signed_under_the_number_that_it_had() -> anyhow::Result<()> {
    let run = crate::cluster::running_under(crate::cluster::patient()).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let terminal = Terminal(&run);
    terminal.log_in(doctor.credential, "")?;
    run.write("prescription.xml", sample::new_prescription())?;

    // Hangs up on whoever calls.
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let nobody = format!("https://{}", listener.local_addr()?);
    std::thread::spawn(move || drop(listener.accept()));
    terminal.command(&sign_to("signed.xml")).env("WARIFU_API", nobody).ends(UNREACHABLE)?;
    let pending = run.read_json("session.json")?["pending"][0].clone();
    ensure!(pending["request"]["seq"] == 1, "{pending}");
    ensure_lacks!(terminal.command(&sign_to("nowhere/signed.xml")).ends(1)?.out, "no definite response");
    // Signed by the cluster, and then it cannot be put where it was to go.
    terminal.command(&sign_to(&"s".repeat(FILE_NAME_BYTES_MAX + 1))).ends(1)?.out_has("Request 1, sent at")?;
    ensure_eq!(run.read_json("session.json")?["pending"], json!([pending]), "it is not known to be signed");
    let signed = terminal.json(&sign_to("signed.xml"))?;
    ensure_eq!(signed["seq"], 1, "the same request");
    ensure_eq!(signed["signing_time"], pending["request"]["signing_time"], "the same request");
    run.must_be_valid(run.read("signed.xml")?)?;

    let session = run.read_json("session.json")?;
    ensure_eq!(session["next_seq"], 2, "one number is used");
    ensure_eq!(session["pending"], json!([]));
    run.cluster.write_trust_anchor(&run.path("ca.pem"))?;
    let over = |ca| format!("{} --intermediate {ca}", sign_to("again.xml"));
    terminal.command(&over("prescription.xml")).ends(1)?.err_has("neither DER nor PEM")?;
    ensure_eq!(run.read_json("session.json")?["next_seq"], 2, "no number is spent on it");
    ensure_eq!(terminal.json(&over("ca.pem"))?["seq"], 2, "an answered document may be signed again, as another one");
    terminal.json("logout --session session.json")?;
    ensure!(!run.path("session.json").exists(), "its key is gone");

    std::fs::remove_file(run.path("signed.xml"))?;
    terminal.log_in(doctor.credential, "")?;
    clinic_document_is_signed_under_own_reference(&run)
}

fn clinic_document_is_signed_under_own_reference(run: &Running) -> anyhow::Result<()> {
    let terminal = Terminal(run);
    let own = include_str!("../documents/prescription-as-an-ehr-makes-it.xml");
    run.write("prescription.xml", own)?;
    let made = terminal.json(&sign_to("signed.xml"))?["reference"].clone();
    ensure!(made.as_str().is_some_and(|made| made.len() == 32), "one is made: {made}");
    let named = terminal.json(&format!("{} --reference visit-0001-1", sign_to("named.xml")))?;
    ensure!(named["reference"] == "visit-0001-1" && named["seq"] == 2, "{named}");
    let signed = run.read("signed.xml")?;
    run.must_be_valid(&signed)?;

    // A double click: with the same file for the result, and with the result itself.
    terminal.command(&sign_to("signed.xml")).ends(1)?.err_has("already holds this document, signed")?;
    run.write("other.xml", "another document")?;
    terminal.command(&sign_to("other.xml")).ends(1)?.err_has("was not overwritten")?;
    let refused = [
        (signed, "the document is already signed"),
        (
            own.replace("<PrescriptionSign/>", "<PrescriptionSign>x</PrescriptionSign>"),
            "must be empty, but contains text",
        ),
        (own.replace("<Document ", "<Document xmlns=\"urn:x\" "), "in the namespace `urn:x`"),
    ];
    for (xml, reason) in refused {
        run.write("prescription.xml", xml)?;
        let said = terminal.command(&sign_to("refused.xml")).ends(1)?.err;
        ensure!(said.contains(reason) && said.lines().count() == 1, "{reason}: {said}");
    }
    let session = run.read_json("session.json")?;
    ensure_eq!(session["next_seq"], 3, "no number is spent");
    ensure_eq!(session["pending"], json!([]));
    Ok(())
}
