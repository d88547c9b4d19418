//! Coordinators are independent: each gives the same response to a request, and the loss of one does not affect the
//! other.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::sleep;
use warifu_api::ApiClient;
use warifu_client::terminal::{self, Prepared, SignedDocument, TerminalError};
use warifu_console::ConsoleConfig;
use warifu_document::sample;
use warifu_pki::TrustAnchor;
use warifu_protocol::{DocumentKind, Policy};
use warifu_testkit::{ensure_contains, ensure_eq, must_signal, until};

use crate::cluster::browser::Browser;
use crate::cluster::hammer::{Hammer, SharedSession};
use crate::cluster::{ALONE, READY, Running, running_with_coordinators};

const COORDINATORS: u8 = 2;
const SIGNATURES: u32 = 2_000;
/// Documents that show that signing goes on.
const MORE: usize = 20;
/// Tries of one document on a busy machine.
const TRIES: usize = 20;
const CALL: Duration = Duration::from_secs(15);

/// A signed document without the signature's value: two signatures of one request differ in nothing else, and either is
/// good.
fn without_value(signed: &SignedDocument) -> Option<(&str, &str)> {
    let (before, rest) = signed.xml.split_once("SignatureValue")?;
    let (_, after) = rest.rsplit_once("SignatureValue")?;
    Some((before, after))
}

/// What becomes of a document in the end. Where no node may yet know better, the coordinator says that it is to be
/// asked again; where nodes obey a stop that is not in the log yet, they say no more than that.
pub(crate) async fn code(document: &Prepared, client: &ApiClient, anchors: &[TrustAnchor]) -> String {
    let mut last = String::new();
    for _ in 0..TRIES {
        match document.sign(client, anchors).await {
            Ok(_) => return "signed".to_owned(),
            Err(TerminalError::Refused { problem }) if problem.status == 503 || problem.code() == "stopped" => {
                last = problem.detail;
                sleep(Duration::from_secs(problem.retry_after_seconds.unwrap_or(1).into())).await;
            }
            Err(TerminalError::Refused { problem }) => return problem.code().to_owned(),
            Err(other) => return format!("unexpected: {other}"),
        }
    }
    format!("nothing after {TRIES} tries: {last}")
}

/// The status compares both coordinators, and does without the first while that hangs.
fn status_covers_both(run: &Running) -> anyhow::Result<()> {
    let urls = run.cluster.urls();
    // The command would outlast the test if it waited for this timeout.
    let status = || run.json(&format!("status --timeout 600 --api {}", urls.join(",")));
    let both = status()?["coordinators"].take();
    ensure!(both[0]["roster"].is_object() && both[0]["roster"] == both[1]["roster"], "{both}");

    let first = run.cluster.coordinator_process(0).context("it runs")?;
    must_signal("STOP", first);
    let without_first = status();
    must_signal("CONT", first);
    let status = without_first?;
    ensure_eq!(status["coordinators"][0]["state"], "no-status");
    ensure_eq!(status["coordinator"], status["coordinators"][1]["name"]);
    let finding = &status["findings"][0];
    ensure!(finding["runbook"] == "coordinator-down" && finding["text"].to_string().contains(&urls[0]), "{finding}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_names_a_coordinator_that_has_failed() -> anyhow::Result<()> {
    let run = running_with_coordinators(COORDINATORS, Policy::default()).await?;
    let (urls, mut desk) = (run.cluster.urls(), run.cluster.desk(READY));
    desk.connection.url = Some(urls.join(","));
    let officer_key = run.cluster.officers.files[0].clone();
    let mut browser = Browser::enter(ConsoleConfig { port: 0, desk, officer_key, registrar: None }).await?;
    must_signal("KILL", run.cluster.coordinator_process(1).context("it runs")?);
    browser.open("/overview?lang=en")?;
    ensure_contains!(browser.page, "A coordinator does not answer");
    ensure_contains!(browser.page, &format!("<code>{}</code>", urls[1]));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn second_coordinator_answers_alike_after_first_fails() -> anyhow::Result<()> {
    let _alone = ALONE.lock().await;
    let mut run = running_with_coordinators(COORDINATORS, Policy::default()).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let session = run.log_in(&doctor, "session.json", SIGNATURES).await?;
    let (first, second) =
        (run.cluster.client_of(0, doctor.client, CALL)?, run.cluster.client_of(1, doctor.client, CALL)?);
    let anchors = session.anchors.clone();
    let session = SharedSession::new(session);
    let same = |run: &Running, one: &SignedDocument, other: &SignedDocument| {
        run.must_be_valid(&one.xml)?;
        run.must_be_valid(&other.xml)?;
        ensure!(without_value(one).is_some(), "the document has no signature value");
        ensure!(without_value(one) == without_value(other), "one request, two documents");
        anyhow::Ok(())
    };

    let one_by_one = session.prepare(warifu_client::clock::now())?;
    let at_first = one_by_one.sign(&first, &anchors).await?;
    same(&run, &at_first, &one_by_one.sign(&second, &anchors).await?)?;
    let at_once = session.prepare(warifu_client::clock::now())?;
    let (left, right) = tokio::join!(at_once.sign(&first, &anchors), at_once.sign(&second, &anchors));
    same(&run, &left?, &right?)?;
    // The number is spent at every coordinator.
    let key = &session.open().file.secret.key;
    let xml = sample::prescription("2439e0c5-7c1d-4512-861d-263de48417bf");
    let number = one_by_one.request.request.seq;
    let other = Prepared::new(xml, DocumentKind::Prescription, session.id(), number, key, warifu_client::clock::now())?;
    for client in [&first, &second] {
        assert_eq!(code(&other, client, &anchors).await, "seq-used");
    }

    // The second coordinator reads the CRLs that came through the first a little later.
    let second = run.cluster.client_of(1, doctor.client, CALL)?;
    until("both are ready", async || Ok(second.status().await?.reasons.is_empty())).await?;
    status_covers_both(&run)?;

    let load = Hammer::start(&session, vec![run.cluster.client_of(1, doctor.client, CALL)?]);
    load.sign_on(MORE).await?;
    // A request is accepted for 18 s, and the load may take longer on a busy machine.
    let last = session.prepare(warifu_client::clock::now())?;
    let at_first = last.sign(&first, &anchors).await?;
    run.cluster.kill_coordinator(0);
    same(&run, &at_first, &last.sign(&second, &anchors).await?)?;
    load.sign_on(MORE).await?;
    load.end_without_failure().await?;
    let unsent = session.prepare(warifu_client::clock::now())?;
    ensure!(unsent.sign(&first, &anchors).await.is_err(), "the first coordinator is gone");
    second.close_session(&terminal::close(session.id(), key)?).await?;
    assert_eq!(code(&unsent, &second, &anchors).await, "session-closed");
    Ok(())
}
