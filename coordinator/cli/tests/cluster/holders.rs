//! A holder's lifecycle through the CLI: crashed terminals, abandoned sessions, expiring certificates and name changes.

use anyhow::Context as _;
use serde_json::Value;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_client::terminal::TerminalError;
use warifu_pki::verify_csr;
use warifu_protocol::limits::SESSIONS_OPEN_MAX;
use warifu_protocol::{CredentialId, DocumentKind};
use warifu_testkit::{ensure_contains, ensure_eq, ensure_matches};
use warifu_trial::cluster::{LocalCluster, LocalClusterError};

use crate::cluster::commands::Ended;
use crate::cluster::{Running, prescription};
use crate::support::command::Ends as _;

/// Runs `warifu terminal sessions` with the card of `owner`, at a platform that is not the session's.
fn sessions(run: &Running, credential: CredentialId, owner: &str, code: i32, more: &str) -> anyhow::Result<Ended> {
    let card = format!("--card {owner}/card.json --pin-file {owner}/pin");
    let line = format!("terminal sessions --json --credential {credential} {card} {more}");
    run.command(LocalCluster::CLIENT_PHARMACY, &line).ends(code)
}

fn ids(sessions: &Value) -> Vec<String> {
    sessions.as_array().into_iter().flatten().filter_map(|open| open["session"].as_str().map(str::to_owned)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_survive_terminal_crashes_until_closed_by_card() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let colleague = run.holder("colleague", "Medical Doctor").await?;

    let mut beside = run.log_in(&colleague, "colleague.json", 5).await?;
    let mut last = run.log_in(&doctor, "0.json", 5).await?;
    for crash in 1..=SESSIONS_OPEN_MAX {
        last = run.log_in(&doctor, &format!("{crash}.json"), 5).await?;
    }
    last.sign(prescription(1), DocumentKind::Prescription).await?;
    beside.sign(prescription(2), DocumentKind::Prescription).await?;
    let listed = run.json(&format!("session list {}", doctor.credential))?;
    ensure_eq!(ids(&listed), [last.session().to_string()], "a login takes the place of the one before at its terminal");

    // Logged in at two terminals, and the file of one is lost.
    let mut both = run.holder("both", "Medical Doctor").await?;
    let mut kept = run.log_in(&both, "here.json", 5).await?;
    both.terminal = TerminalKey::generate(KeyKind::P256)?;
    run.cluster.enrol_terminal(&both.facility, both.terminal.terminal, both.terminal.public()).await?;
    let mut left = run.log_in(&both, "left.json", 5).await?;
    kept.sign(prescription(3), DocumentKind::Prescription).await?;
    let by_her = |code, more: &str| sessions(&run, both.credential, "both", code, more);
    ensure_eq!(ids(&by_her(0, "")?.json()?).len(), 2);
    by_her(1, &format!("--end {}", "00".repeat(32)))?.err_has("not one of the holder's open sessions")?;
    by_her(0, &format!("--end {}", left.session()))?;
    let refused = left.sign(prescription(4), DocumentKind::Prescription).await.map(drop);
    ensure_matches!(
        refused,
        Err(LocalClusterError::Terminal(TerminalError::Refused { problem })) if problem.code() == "session-closed"
    );
    kept.sign(prescription(5), DocumentKind::Prescription).await?;
    by_her(0, "--end-all")?;
    ensure_eq!(by_her(0, "")?.json()?, Value::Array(Vec::new()));
    sessions(&run, both.credential, "colleague", 1, "")?.err_has("not bound")
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_continues_through_renewal_or_name_change() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let other = run.holder("other", "Dentist").await?;
    let id = doctor.credential.to_string();
    let mut session = run.log_in(&doctor, "session.json", 9).await?;
    let signer = async |session: &mut warifu_trial::cluster::OpenSession, number| -> anyhow::Result<String> {
        let signed = session.sign(prescription(number), DocumentKind::Prescription).await?;
        Ok(signed.certificate.subject().to_string())
    };
    let name_in = |file: &str| -> anyhow::Result<String> {
        let (subject, _) = verify_csr(pem::parse(std::fs::read(run.path(file))?)?.contents())?;
        Ok(subject.common_name().to_owned())
    };

    // Long after the key was certified, for two holders at once.
    run.json(&format!("credential csr {id} {} --out renewals", other.credential))?;
    ensure_eq!(name_in(&format!("renewals/{id}.csr"))?, "TRIAL doctor");
    let again = run.ends(1, &format!("credential csr {id} --out renewals"))?;
    ensure_contains!(again.err, "exists", "the request of last time is not written over");

    let rename = |name, order| ["credential", "rename", &id, "--common-name", name, "--order-out", order];
    run.desk().ends(2, &rename("TRIAL doctor", "same.json"))?.err_has("already")?;
    run.desk().json(&rename("TRIAL Yakuzai", "rename.json"))?;
    run.approve("rename.json", &[0])?;
    ensure_contains!(run.ends(1, "officer submit --order rename.json")?.err, "approval", "one operator renames nobody");
    run.approve("rename.json", &[1])?;
    run.json("officer submit --order rename.json")?;
    // At once: sites that the log has not reached yet render the old name, and are not to be taken for liars.
    run.json(&format!("credential csr {id} --out renamed.csr"))?;
    ensure_eq!(name_in("renamed.csr")?, "TRIAL Yakuzai");
    ensure_contains!(signer(&mut session, 1).await?, "TRIAL doctor", "the certificate under the old name stays good");
    run.cluster.certify(doctor.credential, &["Medical Doctor"]).await?;
    ensure_contains!(signer(&mut session, 2).await?, "TRIAL Yakuzai", "the same session, under the new name");

    let details = run.json(&format!("credential show {id}"))?;
    let renamed =
        details["history"].as_array().into_iter().flatten().find(|event| event["change"]["renamed"].is_object());
    let renamed = renamed.context("the old name is in the history")?;
    ensure_eq!(renamed["change"]["renamed"]["from"]["common_name"], "TRIAL doctor");
    ensure_eq!(renamed["officers"].as_array().map(Vec::len), Some(2));
    run.json(&format!("credential revoke {id} --no-wait +0 +1"))?;
    run.ends(1, &format!("credential csr {id}"))?.err_has("not revoked")
}
