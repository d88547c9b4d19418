//! `warifu crl fetch` and `warifu crl watch` against a CA's web server.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use warifu_pki::Certificate;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_testkit::http::{self, Message};
use warifu_testkit::{Wait, until};
use warifu_trial::pki::{Revoked, list_times};

use crate::cluster::commands::{Desk, Ended};
use crate::support::command::Guarded;

/// The approval of the key that may only load CRLs.
const LOADER: &str = "+4";
const PATIENCE: Duration = Duration::from_secs(90);

/// Serves what it has now to whoever asks; nothing means that the CA is out of order.
async fn publish(list: Arc<Mutex<Option<Vec<u8>>>>) -> anyhow::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = format!("http://{}/cards.crl", listener.local_addr()?);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let body = list.lock().clone();
            let _ = Message::receive(&mut stream).await;
            let status = if body.is_some() { 200 } else { 503 };
            let _ = stream.write_all(&http::response(status, &["connection: close"], &body.unwrap_or_default())).await;
        }
    });
    Ok(address)
}

#[tokio::test(flavor = "multi_thread")]
async fn crl_watcher_survives_ca_outage() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    let desk = Desk { run: &run };
    let now = warifu_client::clock::now();
    let list = |number| run.cluster.jpki.crl(number, &[], now.minus(60_000), now.plus(DAY_MILLIS));
    let published = Arc::new(Mutex::new(Some(list(2)?)));
    let source = publish(Arc::clone(&published)).await?;
    let fetch = ["crl", "fetch", &source, LOADER];
    // Waits for a number of the cards' CA: the other CA's list stays at 1.
    let has = |number: &str| -> anyhow::Result<bool> {
        let shown = desk.json(&["crl", "list"])?;
        Ok(shown["crls"].as_array().is_some_and(|crls| crls.iter().any(|crl| crl["number"].as_str() == Some(number))))
    };

    ensure!(!has("2")?, "nothing was fetched yet");
    desk.ends(0, &fetch)?;
    ensure!(has("2")?, "number 2 is active");
    desk.ends(0, &fetch)?.out_has("is already active")?;
    *published.lock() = Some(b"<html>".to_vec());
    desk.ends(1, &fetch)?.err_has("is not used: it is a web page")?;
    *published.lock() = None;
    let failed = Ended::of(&mut desk.command(&fetch))?;
    ensure!(failed.code != Some(0) && failed.err.contains("503"), "{:?} {}", failed.code, failed.err);
    *published.lock() = Some(run.cluster.jpki.crl(1, &[], now.minus(60_000), now.plus(DAY_MILLIS))?);
    let older = desk.ends(1, &fetch)?;
    ensure!(older.err.contains("older") || older.err.contains("newer"), "{}", older.err);

    // One that no CA of the cluster signed, and a good one behind a damaged one.
    let foreign = warifu_trial::pki::TrialJpki::new(now)?.crl(9, &[], now.minus(60_000), now.plus(DAY_MILLIS))?;
    std::fs::write(desk.path("foreign.crl"), foreign)?;
    std::fs::write(desk.path("good.crl"), [vec![0x30, 0], list(3)?].concat())?;
    desk.ends(1, &["crl", "update", "good.crl", LOADER])?.err_has("object 1 of")?;
    let refused = desk.ends(1, &["crl", "fetch", "foreign.crl", "good.crl", LOADER])?;
    ensure!(has("3")?, "a list that is refused does not keep the next one out: {}{}", refused.out, refused.err);
    refused.out_has("FAILED: object 1 of `good.crl`")?;

    desk.ends(2, &["crl", "watch", &source])?.err_has("--approve-with")?;
    *published.lock() = None;
    let mut command = desk.command(&["crl", "watch", &source, "--every", "10", LOADER]);
    let errors = desk.path("watcher.err");
    command.stderr(std::fs::File::create(&errors)?);
    let mut watcher = Guarded(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?);
    // By then it handles signals too.
    until("the watcher meets the outage", async || Ok(std::fs::read_to_string(&errors)?.contains("503"))).await?;
    // As a service it gets what logrotate sends.
    warifu_testkit::must_signal("HUP", watcher.0.id());
    for number in [4_u64, 5] {
        *published.lock() = Some(list(number)?);
        let wait = Wait::at_most(PATIENCE).every(Duration::from_millis(500));
        while !has(&number.to_string())? {
            ensure!(watcher.0.try_wait()?.is_none(), "the watcher has ended");
            wait.pause().await.with_context(|| format!("number {number} is not brought in"))?;
        }
    }
    drop(watcher);

    // A directory where lists are kept has older ones beside the newest, and some twice.
    std::fs::create_dir(desk.path("kept"))?;
    for (file, number) in [("a.crl", 7), ("b.crl", 6), ("8.crl", 8), ("9.crl", 9)] {
        std::fs::write(desk.path("kept").join(file), list(number)?)?;
    }
    desk.ends(0, &["crl", "update", "kept/a.crl", "kept/b.crl", "kept/a.crl", LOADER])?;
    ensure!(has("7")?, "number 7 is active");
    let sources = ["crl", "fetch", "kept/8.crl", "kept/9.crl", "kept/9.crl"];
    desk.json(&[sources.as_slice(), &["--order-out", "both.json"]].concat())?;
    desk.ends(0, &[sources.as_slice(), &[LOADER]].concat())?;
    ensure!(has("9")?, "number 9 is active");

    // The CA stops publishing, and the timer must fail.
    let now = warifu_client::clock::now();
    *published.lock() = Some(run.cluster.jpki.crl(10, &[], now.minus(60_000), now.plus(10_000))?);
    Ended::of(&mut desk.command(&fetch))?;
    warifu_testkit::eventually(async || desk.ends(1, &fetch).map(drop)).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn root_crl_is_loaded_before_intermediates() -> anyhow::Result<()> {
    let run = crate::cluster::running_under_the_root().await?;
    let desk = Desk { run: &run };
    let ca = Certificate::parse(run.cluster.hpki.certificate_der())?;
    std::fs::write(desk.path("ca.crt"), ca.der())?;
    let (from, until) = list_times(warifu_client::clock::now());
    let root = run.cluster.hpki.authority().root()?;
    let held = [Revoked::ceased(*ca.serial(), from)];
    for (verb, number, listed, code) in [("update", 2, held.as_slice(), 1), ("fetch", 3, &[], 0)] {
        std::fs::write(desk.path("root.crl"), root.dated_crl(None, number, listed, from, until)?)?;
        std::fs::write(desk.path("ca.crl"), run.cluster.hpki.crl(number + 10, &[], from, until)?)?;
        let command = format!("crl {verb} ca.crl root.crl --issuer ca.crt --yes --approve-with");
        let ended = desk.by("operator-1", code, &command)?;
        ensure!(ended.err.contains("its CA's certificate is revoked") == (code == 1), "{}", ended.err);
    }
    Ok(())
}
