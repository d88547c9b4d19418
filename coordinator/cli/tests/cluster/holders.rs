//! A holder's lifecycle through the CLI: crashed terminals, abandoned sessions, expiring certificates and name changes.

use anyhow::{Context as _, ensure};
use serde_json::Value;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_document::sample;
use warifu_pki::verify_csr;
use warifu_protocol::limits::SESSIONS_OPEN_MAX;
use warifu_protocol::{DocumentKind, OrderCommand};
use warifu_testkit::{ensure_contains, ensure_eq};
use warifu_trial::cluster::{Holder, LocalCluster};

use crate::cluster::commands::{Desk, Ended};
use crate::cluster::{Running, token};

fn prescription(number: u32) -> String {
    sample::prescription(&format!("00000000-0000-4000-8000-{number:012}"))
}

/// `warifu terminal sessions` with the holder's card, at a platform that is not the session's.
fn sessions(run: &Running, holder: &Holder, more: &[&str]) -> anyhow::Result<Ended> {
    let mut command = token::warifu(&run.cluster, LocalCluster::CLIENT_PHARMACY);
    command
        .args(["terminal", "sessions", "--json", "--credential", &holder.credential.to_string(), "--card"])
        .arg(&holder.card_file);
    Ended::of(command.arg("--pin-file").arg(&holder.pin_file).args(more))
}

fn ids(sessions: &Value) -> Vec<String> {
    sessions.as_array().into_iter().flatten().filter_map(|open| open["session"].as_str().map(str::to_owned)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_survive_terminal_crashes_until_closed_by_card() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let colleague = run.holder("colleague", "Medical Doctor").await?;
    let path = |file: &str| run.directory.path().join(file);
    let mut elsewhere = run.holder("both", "Medical Doctor").await?;
    elsewhere.terminal = TerminalKey::generate(KeyKind::P256)?;
    let (terminal, facility, key) =
        (elsewhere.terminal.terminal, elsewhere.facility.clone(), elsewhere.terminal.public());
    run.cluster.order(OrderCommand::EnrolTerminal { terminal, facility, key }, None).await?;

    let mut beside = colleague.log_in(&run.cluster, &path("colleague.json"), KeyKind::Ed25519, 5).await?;
    let mut last = doctor.log_in(&run.cluster, &path("0.json"), KeyKind::Ed25519, 5).await?;
    for crash in 1..=SESSIONS_OPEN_MAX {
        last = doctor.log_in(&run.cluster, &path(&format!("{crash}.json")), KeyKind::Ed25519, 5).await?;
    }
    last.sign(prescription(1), DocumentKind::Prescription).await?;
    beside.sign(prescription(2), DocumentKind::Prescription).await?;
    let desk = Desk { run: &run };
    let listed = desk.json(&["session", "list", &doctor.credential.to_string()])?;
    ensure!(
        ids(&listed) == [last.session().to_string()],
        "a login takes the place of the one before at its terminal: {listed}"
    );

    // Logged in at two terminals, and the file of one is lost.
    let here = Holder { terminal: TerminalKey::load(&run.clinic)?, ..run_again(&elsewhere)? };
    let mut kept = here.log_in(&run.cluster, &path("here.json"), KeyKind::Ed25519, 5).await?;
    let mut left = elsewhere.log_in(&run.cluster, &path("left.json"), KeyKind::Ed25519, 5).await?;
    kept.sign(prescription(3), DocumentKind::Prescription).await?;
    let seen = sessions(&run, &elsewhere, &[])?;
    ensure!(seen.code == Some(0) && ids(&seen.json()?).len() == 2, "{}{}", seen.out, seen.err);
    let (lost, unknown) = (left.session().to_string(), "00".repeat(32));
    let mistyped = sessions(&run, &elsewhere, &["--end", &unknown])?;
    ensure!(
        mistyped.code == Some(1) && mistyped.err.contains("not one of the holder's open sessions"),
        "{}",
        mistyped.err
    );
    let ended = sessions(&run, &elsewhere, &["--end", &lost])?;
    ensure!(ended.code == Some(0), "{}{}", ended.out, ended.err);
    let refused =
        left.sign(prescription(4), DocumentKind::Prescription).await.err().context("a session that was ended signs")?;
    ensure!(format!("{refused:?}").contains("session-closed"), "{refused:?}");
    kept.sign(prescription(5), DocumentKind::Prescription).await?;
    let all = sessions(&run, &elsewhere, &["--end-all"])?;
    ensure!(
        all.code == Some(0) && sessions(&run, &elsewhere, &[])?.json()? == Value::Array(Vec::new()),
        "{}{}",
        all.out,
        all.err
    );
    let foreign = Holder {
        card_file: colleague.card_file.clone(),
        pin_file: colleague.pin_file.clone(),
        ..run_again(&elsewhere)?
    };
    let refused = sessions(&run, &foreign, &[])?;
    ensure!(refused.code == Some(1) && refused.err.contains("not bound"), "{}", refused.err);
    Ok(())
}

/// The same holder once more, for another terminal or card.
fn run_again(holder: &Holder) -> anyhow::Result<Holder> {
    Ok(Holder {
        credential: holder.credential,
        facility: holder.facility.clone(),
        client: holder.client,
        terminal: TerminalKey::load(&holder.terminal_file)?,
        terminal_file: holder.terminal_file.clone(),
        card_file: holder.card_file.clone(),
        pin_file: holder.pin_file.clone(),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_continues_through_renewal_or_name_change() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let other = run.holder("other", "Dentist").await?;
    let desk = Desk { run: &run };
    let id = doctor.credential.to_string();
    let mut session = doctor.log_in(&run.cluster, &desk.path("session.json"), KeyKind::Ed25519, 9).await?;
    let signer = async |session: &mut warifu_trial::cluster::OpenSession, number| -> anyhow::Result<String> {
        let signed = session.sign(prescription(number), DocumentKind::Prescription).await?;
        Ok(signed.certificate.subject().to_string())
    };
    let name_in = |file: &str| -> anyhow::Result<String> {
        let (subject, _) = verify_csr(pem::parse(std::fs::read(desk.path(file))?)?.contents())?;
        Ok(subject.common_name().to_owned())
    };

    // Long after the key was certified, for two holders at once.
    desk.json(&["credential", "csr", &id, &other.credential.to_string(), "--out", "renewals"])?;
    ensure_eq!(name_in(&format!("renewals/{id}.csr"))?, "TRIAL doctor");
    let again = desk.ends(1, &["credential", "csr", &id, "--out", "renewals"])?;
    ensure!(again.err.contains("exists"), "the request of last time is not written over: {}", again.err);

    let same =
        desk.ends(2, &["credential", "rename", &id, "--common-name", "TRIAL doctor", "--order-out", "same.json"])?;
    ensure!(same.err.contains("already"), "{}", same.err);
    desk.json(&["credential", "rename", &id, "--common-name", "TRIAL Yakuzai", "--order-out", "rename.json"])?;
    desk.approve("rename.json", &[0])?;
    let refused = desk.ends(1, &["officer", "submit", "--order", "rename.json"])?;
    ensure!(refused.err.contains("approval"), "one operator renames nobody: {}", refused.err);
    desk.approve("rename.json", &[1])?;
    desk.json(&["officer", "submit", "--order", "rename.json"])?;
    // At once: sites that the log has not reached yet render the old name, and are not to be taken for liars.
    desk.json(&["credential", "csr", &id, "--out", "renamed.csr"])?;
    ensure_eq!(name_in("renamed.csr")?, "TRIAL Yakuzai");
    ensure_contains!(
        signer(&mut session, 1).await?,
        "TRIAL doctor",
        "the certificate under the old name goes on being good"
    );
    run.cluster.certify(doctor.credential, &["Medical Doctor"]).await?;
    ensure_contains!(signer(&mut session, 2).await?, "TRIAL Yakuzai", "the same session, under the new name");

    let details = desk.json(&["credential", "show", &id])?;
    let renamed =
        details["history"].as_array().into_iter().flatten().find(|event| event["change"]["renamed"].is_object());
    let renamed = renamed.context("the old name is in the history")?;
    ensure!(
        renamed["change"]["renamed"]["from"]["common_name"] == "TRIAL doctor"
            && renamed["officers"].as_array().map(Vec::len) == Some(2),
        "{renamed}"
    );
    desk.approved(2, &["credential", "revoke", &id, "--no-wait"])?;
    let over = desk.ends(1, &["credential", "csr", &id])?;
    ensure!(over.err.contains("not revoked"), "{}", over.err);
    Ok(())
}
