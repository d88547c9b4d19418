//! `warifu status`, the coordinator's health endpoints and its metrics while a CRL goes stale and nodes fail.

use std::time::Duration;

use anyhow::Context as _;
use warifu_api::ApiError;
use warifu_client::terminal::{Prepared, TerminalError};
use warifu_protocol::DocumentKind;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_testkit::{Wait, ensure_eq, http, node, until, until_some};

use crate::cluster::commands::until_all_applied;
use crate::cluster::{Running, prescription, running};

/// The lifetimes of a CRL that is to go stale. One that expires on its way is rightly refused, so the next gets longer.
const SHORT_MILLIS: [u64; 3] = [2_000, 8_000, 32_000];
/// The deadline for a change to be reported on a busy machine.
const TOLD: Duration = Duration::from_secs(60);

/// A page of the coordinator's operator.
pub(super) async fn page(run: &Running, path: &str) -> anyhow::Result<String> {
    Ok(http::get(run.coordinator_http()?, path).await?.text())
}

/// Waits until command, page and metrics all say whether documents are signed, and the command gives all `reasons`.
/// The verdict can come first: a signing call to a dead node fails before its next status probe does.
async fn until_all_say(run: &Running, possible: bool, reasons: &[&str]) -> anyhow::Result<()> {
    let wait = Wait::at_most(TOLD).every(Duration::from_millis(200));
    let (exit, verdict, status) = if possible {
        (0, "signing is possible", "200 OK")
    } else {
        (3, "SIGNING IS NOT POSSIBLE", "503 Service Unavailable")
    };
    let metric = format!("warifu_coordinator_signing_possible {}\n", u8::from(possible));
    loop {
        let told = run.output("status")?;
        let (ready, metrics) = (page(run, "/readyz").await?, page(run, "/metrics").await?);
        let is_told = told.code == Some(exit)
            && told.out.contains(verdict)
            && reasons.iter().all(|reason| told.out.contains(reason));
        if is_told && ready.contains(status) && metrics.contains(&metric) {
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("possible: {possible} with {reasons:?}, but {told:?}\n{ready}"))?;
    }
}

async fn a_coordinator_keeps_running_after_reloading_its_certificate(run: &mut Running) -> anyhow::Result<()> {
    let process = run.cluster.coordinator_process(0).context("it runs")?;
    warifu_testkit::must_signal("HUP", process);
    let log = run.coordinator_file("log");
    until_some("the certificate is reloaded", async || {
        run.cluster.check_processes()?;
        Ok(std::fs::read_to_string(&log)?.contains("reloaded the HTTPS certificate").then_some(()))
    })
    .await?;
    let path = log.with_file_name("config.toml");
    let config = std::fs::read_to_string(&path)?;
    let address = run.coordinator_http()?;
    std::fs::File::options().write(true).open(&path)?.set_len(88 << 20)?;
    warifu_testkit::must_signal("HUP", process);
    let shown = "limit_used_percent{limit=\"configuration\"} 110";
    until("a refused file's size is shown", async || Ok(http::get(address, "/metrics").await?.body.contains(shown)))
        .await?;
    Ok(std::fs::write(path, config)?)
}

#[tokio::test(flavor = "multi_thread")]
async fn status_outputs_agree_on_signing_readiness() -> anyhow::Result<()> {
    let mut run = running().await?;
    a_coordinator_keeps_running_after_reloading_its_certificate(&mut run).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let session = run.log_in(&doctor, "session.json", 9).await?;
    let signs = async |seq: u32| -> anyhow::Result<String> {
        let (kind, key) = (DocumentKind::Prescription, &session.file.secret.key);
        let request = Prepared::new(prescription(seq), kind, session.session(), seq, key, warifu_client::clock::now())?;
        match request.sign(&session.client, &session.anchors).await {
            Ok(_) => Ok("signed".to_owned()),
            Err(TerminalError::Refused { problem }) => Ok(problem.code().to_owned()),
            Err(TerminalError::Api(ApiError::Problem(problem))) => Ok(problem.code().to_owned()),
            Err(other) => Err(other.into()),
        }
    };
    until_all_say(&run, true, &[]).await?;
    ensure_eq!(signs(1).await?, "signed");

    let bring = async |run: &Running, number: u64, millis: u64| -> anyhow::Result<()> {
        let now = warifu_client::clock::now();
        run.load_crl(&run.cluster.hpki.crl(number, &[], now.minus(60_000), now.plus(millis))?).await
    };
    let mut brought = Ok(());
    for millis in SHORT_MILLIS {
        brought = bring(&run, 2, millis).await;
        if !brought.as_ref().is_err_and(|error| format!("{error:#}").contains("the CRL expired")) {
            break;
        }
    }
    brought?;
    until_all_say(&run, false, &["has been stale since", "LOGINS ARE NOT POSSIBLE"]).await?;
    ensure_eq!(signs(2).await?, "crl-stale");
    bring(&run, 3, DAY_MILLIS).await?;
    until_all_applied(&run.cluster).await?;
    until_all_say(&run, true, &[]).await?;
    ensure_eq!(signs(3).await?, "signed");
    until_all_say(&run, true, &["site 1 keeps no journal", "site 3 has its KEK on the data disk"]).await?;

    [2, 3].into_iter().for_each(|site| run.cluster.kill_node(node(site)));
    until_all_say(&run, false, &["a signature needs 2", "node 3 does not respond"]).await?;
    ensure_eq!(signs(4).await?, "signers-unavailable");
    Ok(())
}
