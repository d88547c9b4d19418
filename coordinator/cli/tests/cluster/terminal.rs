//! A clinic's terminal, used by the commands that a person types.

use std::net::TcpListener;
use std::process::Command;

use anyhow::ensure;
use serde_json::{Value, json};
use warifu_api::paths;
use warifu_client::keys::TerminalKey;
use warifu_document::sample;
use warifu_testkit::{ensure_eq, until};
use warifu_trial::cluster::{Holder, LocalCluster};

use crate::cluster::commands::{Desk, Ended};
use crate::cluster::lies::relay::Relay;
use crate::cluster::token::warifu;
use crate::cluster::{READY, Running};

/// Exit code of a command that does not reach the cluster.
const UNREACHABLE: i32 = 3;
/// Longest name of a file under Linux.
const FILE_NAME_BYTES_MAX: usize = 255;

/// The clinic's terminal, in the run's directory.
struct Terminal<'a>(&'a Running);

impl Terminal<'_> {
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = warifu(&self.0.cluster, LocalCluster::CLIENT_CLINIC);
        command.current_dir(self.0.directory.path()).arg("terminal").args(arguments);
        command
    }

    /// Runs a command with `--json` that must succeed.
    fn json(&self, arguments: &[&str]) -> anyhow::Result<Value> {
        let ended = Ended::of(self.command(arguments).arg("--json"))?;
        ensure!(ended.code == Some(0), "{arguments:?} ends with {:?}: {}{}", ended.code, ended.out, ended.err);
        ended.json()
    }

    fn log_in(&self, holder: &Holder, more: &[&str]) -> anyhow::Result<Value> {
        let text = |path: &std::path::Path| path.display().to_string();
        let (credential, terminal) = (holder.credential.to_string(), text(&holder.terminal_file));
        let (card, pin) = (text(&holder.card_file), text(&holder.pin_file));
        let who = ["--credential", &credential, "--facility", LocalCluster::CLINIC, "--terminal-key", &terminal];
        self.json(
            &[&["login"], who.as_slice(), &["--card", &card, "--pin-file", &pin, "--out", "session.json"], more]
                .concat(),
        )
    }

    /// What the session's file holds.
    fn session(&self) -> anyhow::Result<Value> {
        Ok(serde_json::from_slice(&std::fs::read(self.0.directory.path().join("session.json"))?)?)
    }
}

/// The arguments that have `prescription.xml` signed to this file.
fn sign_to(out: &str) -> [&str; 8] {
    ["sign", "prescription.xml", "--session", "session.json", "--kind", "prescription", "--out", out]
}

/// A doctor with an HPKI card of the CA in `card-ca`, bound by two operators.
async fn with_hpki_card(run: &Running) -> anyhow::Result<Holder> {
    let desk = Desk { run };
    let credential = run.certified("doctor", "Medical Doctor").await?;
    let (card_file, pin_file) = (desk.path("hpki-card.json"), desk.path("hpki-pin"));
    warifu_client::files::write_new(&pin_file, b"471147", warifu_client::files::MODE_SECRET)?;
    let (card, pin) = (card_file.display().to_string(), pin_file.display().to_string());
    let subject = ["--common-name", "TRIAL doctor", "--serial-number", "doctor", "--role", "Medical Doctor"];
    let made =
        ["card", "new-trial", "--kind", "hpki_card", "--trial-ca", "card-ca", "--out", &card, "--pin-file", &pin];
    desk.json(&[made.as_slice(), &subject].concat())?;
    let bind =
        ["credential", "bind", &credential.to_string(), "--kind", "hpki_card", "--card", &card, "--pin-file", &pin];
    desk.approved(2, &bind)?;
    Ok(Holder {
        credential,
        facility: LocalCluster::CLINIC.parse()?,
        client: LocalCluster::CLIENT_CLINIC,
        terminal: TerminalKey::load(&run.clinic)?,
        terminal_file: run.clinic.clone(),
        card_file,
        pin_file,
    })
}

/// A doctor with an HPKI card under CAs that `roster.json` pins and the genesis does not, where the roster's policy
/// allows fewer signatures than the genesis's.
pub(crate) async fn follows_policy_and_anchors(run: &Running) -> anyhow::Result<()> {
    let doctor = with_hpki_card(run).await?;
    let terminal = Terminal(run);
    std::fs::write(
        run.directory.path().join("prescription.xml"),
        sample::prescription("1439e0c5-7c1d-4512-861d-263de48417bf"),
    )?;
    // This coordinator withholds the roster, so only a file brings it.
    let relay = Relay::for_client(&run.cluster, LocalCluster::CLIENT_CLINIC)?;
    relay.behave(|request, forward| forward(request).filter(|_| !request.path.starts_with(paths::ROSTER)));
    let url = relay.url();
    let refused = terminal.log_in(&doctor, &["--api", &url]).err().map(|error| error.to_string()).unwrap_or_default();
    ensure!(refused.contains("signatures"), "as many as the genesis allows: {refused}");
    terminal.log_in(&doctor, &["--api", &url, "--max", "5"])?;
    let unknown = Ended::of(&mut terminal.command(&[sign_to("signed.xml").as_slice(), &["--api", &url]].concat()))?;
    ensure!(
        unknown.code == Some(1) && unknown.err.contains("--roster"),
        "the CA is not known: {}{}",
        unknown.out,
        unknown.err
    );
    let client = run.cluster.client(LocalCluster::CLIENT_CA, READY)?;
    let follows = async || Ok(client.roster_head().await?.revision == client.roster().await?.len() as u64);
    until("the coordinator follows the roster", follows).await?;
    let before = terminal.session()?.to_string();
    ensure_eq!(terminal.json(&sign_to("proved.xml"))?["seq"], 1, "the nodes prove the roster to an open session");
    std::fs::write(run.directory.path().join("session.json"), before)?;
    let signed =
        terminal.json(&[sign_to("signed.xml").as_slice(), &["--api", &url, "--roster", "roster.json"]].concat())?;
    ensure!(signed["seq"] == 1, "the number is not lost: {signed}");
    ensure_eq!(terminal.json(&sign_to("again.xml"))?["seq"], 2, "the session knows the CA from then on");
    terminal.json(&["logout", "--session", "session.json"])?;

    let opened = terminal.log_in(&doctor, &["--api", &url, "--roster", "roster.json"])?;
    ensure!(opened["max_signatures"] == 77, "as many as the policy allows by now: {opened}");
    ensure_eq!(terminal.json(&sign_to("later.xml"))?["seq"], 1, "the session knows the CA from its login");
    terminal.json(&["logout", "--session", "session.json"])?;

    ensure_eq!(terminal.log_in(&doctor, &[])?["max_signatures"], 77, "an honest coordinator makes the file needless");
    terminal.json(&sign_to("fetched.xml"))?;

    let mut handover = terminal.command(&["handover", "--facility", LocalCluster::CLINIC, "--terminal-key"]);
    let refused = Ended::of(handover.arg(&doctor.terminal_file).arg("--card").arg(&doctor.card_file))?;
    ensure!(refused.err.contains("My Number Card"), "an HPKI card is refused before its PIN: {}", refused.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_whose_answer_was_lost_is_signed_under_the_number_that_it_had() -> anyhow::Result<()> {
    let run = crate::cluster::running_under(crate::cluster::patient()).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let terminal = Terminal(&run);
    terminal.log_in(&doctor, &[])?;
    std::fs::write(
        run.directory.path().join("prescription.xml"),
        sample::prescription("1439e0c5-7c1d-4512-861d-263de48417bf"),
    )?;

    // Hangs up on whoever calls.
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let nobody = format!("https://{}", listener.local_addr()?);
    std::thread::spawn(move || drop(listener.accept()));
    let unsent = Ended::of(terminal.command(&sign_to("signed.xml")).env("WARIFU_API", nobody))?;
    ensure!(unsent.code == Some(UNREACHABLE), "{:?} {}", unsent.code, unsent.err);
    let pending = terminal.session()?["pending"][0].clone();
    ensure!(pending["request"]["seq"] == 1, "{pending}");
    let nowhere = Ended::of(&mut terminal.command(&sign_to("nowhere/signed.xml")))?;
    ensure!(nowhere.code == Some(1) && !nowhere.out.contains("no definite response"), "{}{}", nowhere.out, nowhere.err);
    // Signed by the cluster, and then it cannot be put where it was to go.
    let unkept = Ended::of(&mut terminal.command(&sign_to(&"s".repeat(FILE_NAME_BYTES_MAX + 1))))?;
    ensure!(unkept.code == Some(1) && unkept.out.contains("Request 1, sent at"), "{}{}", unkept.out, unkept.err);
    ensure_eq!(terminal.session()?["pending"], json!([pending]), "it is not known to be signed");
    let signed = terminal.json(&sign_to("signed.xml"))?;
    ensure!(
        signed["seq"] == 1 && signed["signing_time"] == pending["request"]["signing_time"],
        "the same request: {signed}"
    );
    let report = run.cluster.verdict(&std::fs::read(run.directory.path().join("signed.xml"))?)?;
    ensure!(report.valid, "{report}");

    let session = terminal.session()?;
    ensure_eq!(session["next_seq"], 2, "one number is used");
    ensure_eq!(session["pending"], json!([]));
    run.cluster.write_trust_anchor(&run.directory.path().join("ca.pem"))?;
    let over = |ca| [sign_to("again.xml").as_slice(), &["--intermediate", ca]].concat();
    let unread = Ended::of(&mut terminal.command(&over("prescription.xml")))?;
    ensure!(unread.code == Some(1) && unread.err.contains("neither DER nor PEM"), "{}", unread.err);
    ensure_eq!(terminal.session()?["next_seq"], 2, "no number is spent on it");
    ensure_eq!(
        terminal.json(&over("ca.pem"))?["seq"],
        2,
        "a document with its answer may be signed again, as another one"
    );
    terminal.json(&["logout", "--session", "session.json"])?;
    ensure!(!run.directory.path().join("session.json").exists(), "its key is gone");
    run.cluster.stop();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn clinic_document_is_signed_under_own_reference() -> anyhow::Result<()> {
    let run = crate::cluster::running_under(crate::cluster::patient()).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let terminal = Terminal(&run);
    terminal.log_in(&doctor, &[])?;
    let own = include_str!("../documents/prescription-as-an-ehr-makes-it.xml");
    let path = |file: &str| run.directory.path().join(file);
    std::fs::write(path("prescription.xml"), own)?;
    let made = terminal.json(&sign_to("signed.xml"))?["reference"].clone();
    ensure!(made.as_str().is_some_and(|made| made.len() == 32), "one is made: {made}");
    let named = terminal.json(&[sign_to("named.xml").as_slice(), &["--reference", "visit-0001-1"]].concat())?;
    ensure!(named["reference"] == "visit-0001-1" && named["seq"] == 2, "{named}");
    let signed = std::fs::read_to_string(path("signed.xml"))?;
    ensure!(run.cluster.verdict(signed.as_bytes())?.valid, "{signed}");

    // A double click: with the same file for the result, and with the result itself.
    let again = Ended::of(&mut terminal.command(&sign_to("signed.xml")))?;
    ensure!(again.code == Some(1) && again.err.contains("already holds this document, signed"), "{}", again.err);
    std::fs::write(path("other.xml"), "another document")?;
    let taken = Ended::of(&mut terminal.command(&sign_to("other.xml")))?;
    ensure!(taken.code == Some(1) && taken.err.contains("was not overwritten"), "{}", taken.err);
    let refused = [
        (signed, "the document is already signed"),
        (
            own.replace("<PrescriptionSign/>", "<PrescriptionSign>x</PrescriptionSign>"),
            "must be empty, but contains text",
        ),
        (own.replace("<Document ", "<Document xmlns=\"urn:x\" "), "in the namespace `urn:x`"),
    ];
    for (xml, reason) in refused {
        std::fs::write(path("prescription.xml"), xml)?;
        let ended = Ended::of(&mut terminal.command(&sign_to("refused.xml")))?;
        ensure!(
            ended.code == Some(1) && ended.err.contains(reason) && ended.err.lines().count() == 1,
            "{reason}: {}",
            ended.err
        );
    }
    let session = terminal.session()?;
    ensure!(
        session["next_seq"] == 3 && session["pending"] == json!([]),
        "no number is spent, nothing is pending: {session}"
    );
    run.cluster.stop();
    Ok(())
}
