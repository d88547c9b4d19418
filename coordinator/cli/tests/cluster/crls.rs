//! `warifu crl fetch` and `warifu crl watch` against a CA's web server.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use warifu_client::files::read_authority;
use warifu_pki::Certificate;
use warifu_protocol::limits::DAY_MILLIS;
use warifu_protocol::{AnchorKind, UnixMillis};
use warifu_testkit::http::{self, Message};
use warifu_testkit::{Ca, Wait, until};
use warifu_trial::pki::{Revoked, list_times};

use crate::support::command::Guarded;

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
    let now = warifu_client::clock::now();
    let list = |number| run.cluster.jpki.crl(number, &[], now.minus(60_000), now.plus(DAY_MILLIS));
    let published = Arc::new(Mutex::new(Some(list(2)?)));
    let source = publish(Arc::clone(&published)).await?;
    // The officer at place 4 may only load CRLs.
    let fetch = format!("crl fetch {source} +4");
    // Waits for a number of the cards' CA: the other CA's list stays at 1.
    let has = |number: &str| -> anyhow::Result<bool> {
        let shown = run.json("crl list")?;
        Ok(shown["crls"].as_array().is_some_and(|crls| crls.iter().any(|crl| crl["number"].as_str() == Some(number))))
    };

    ensure!(!has("2")?, "nothing was fetched yet");
    run.ends(0, &fetch)?;
    ensure!(has("2")?, "number 2 is active");
    run.ends(0, &fetch)?.out_has("is already active")?;
    *published.lock() = Some(b"<html>".to_vec());
    run.ends(1, &fetch)?.err_has("is not used: it is a web page")?;
    *published.lock() = None;
    let failed = run.output(&fetch)?;
    ensure!(failed.code != Some(0) && failed.err.contains("503"), "{:?} {}", failed.code, failed.err);
    *published.lock() = Some(list(1)?);
    let older = run.ends(1, &fetch)?;
    ensure!(older.err.contains("older") || older.err.contains("newer"), "{}", older.err);

    // One that no CA of the cluster signed, and a good one behind a damaged one.
    let foreign = warifu_trial::pki::TrialJpki::new(now)?.crl(9, &[], now.minus(60_000), now.plus(DAY_MILLIS))?;
    run.write("foreign.crl", foreign)?;
    run.write("good.crl", [vec![0x30, 0], list(3)?].concat())?;
    run.ends(1, "crl update good.crl +4")?.err_has("object 1 of")?;
    let refused = run.ends(1, "crl fetch foreign.crl good.crl +4")?;
    ensure!(has("3")?, "a list that is refused does not keep the next one out: {}{}", refused.out, refused.err);
    refused.out_has("FAILED: object 1 of `good.crl`")?;

    run.ends(2, &format!("crl watch {source}"))?.err_has("--approve-with")?;
    *published.lock() = None;
    let mut command = run.warifu(&format!("crl watch {source} --every 10 +4"));
    let errors = run.path("watcher.err");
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
    std::fs::create_dir(run.path("kept"))?;
    for (file, number) in [("a.crl", 7), ("b.crl", 6), ("8.crl", 8), ("9.crl", 9)] {
        std::fs::write(run.path("kept").join(file), list(number)?)?;
    }
    run.ends(0, "crl update kept/a.crl kept/b.crl kept/a.crl +4")?;
    ensure!(has("7")?, "number 7 is active");
    run.json("crl fetch kept/8.crl kept/9.crl kept/9.crl --order-out both.json")?;
    run.ends(0, "crl fetch kept/8.crl kept/9.crl kept/9.crl +4")?;
    ensure!(has("9")?, "number 9 is active");

    // The CA stops publishing, and the timer must fail.
    let now = warifu_client::clock::now();
    *published.lock() = Some(run.cluster.jpki.crl(10, &[], now.minus(60_000), now.plus(10_000))?);
    run.output(&fetch)?;
    warifu_testkit::eventually(async || run.ends(1, &fetch).map(drop)).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn root_crl_is_loaded_before_intermediates() -> anyhow::Result<()> {
    let run = crate::cluster::running_under_the_root().await?;
    let ca = Certificate::parse(run.cluster.hpki.certificate_der())?;
    run.write("ca.crt", ca.der())?;
    let (from, until) = list_times(warifu_client::clock::now());
    let root = run.cluster.hpki.authority().root()?;
    let held = [Revoked::ceased(*ca.serial(), from)];
    for (verb, number, listed, code) in [("update", 2, held.as_slice(), 1), ("fetch", 3, &[], 0)] {
        run.write("root.crl", root.dated_crl(None, number, listed, from, until)?)?;
        run.write("ca.crl", run.cluster.hpki.crl(number + 10, &[], from, until)?)?;
        let ended = run.ends(code, &format!("crl {verb} ca.crl root.crl --issuer ca.crt --json +0"))?;
        ensure!(ended.err.contains("its CA's certificate is revoked") == (code == 1), "{}", ended.err);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn second_generation_of_a_ca_is_named_and_needs_its_own_crl() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    run.ends(0, "trial-ca new --kind jpki --dir next")?;
    let pin = "anchors update --add jpki-user-authentication:1.2.392.200149.8.5.1.3.30";
    let expired = Ca::at(AnchorKind::JpkiUserAuthentication, "Old cards", UnixMillis(1_000_000_000_000));
    run.write("old.der", expired.der.as_slice())?;
    let drafted = run.ends(0, &format!("{pin}:old.der --order-out old.json"))?;
    drafted.says("expired at 20")?;
    drafted.says("CN=Old cards,C=JP\", valid from 2001")?;

    run.change("next", &format!("{pin}:next/ca.crt"))?;
    let key = format!("(key {:.8}", read_authority(&run.path("next/ca.crt"))?.spki_hash().to_string());
    let is_named = || anyhow::Ok(run.output("status --json")?.out.contains(&key));
    until("the status names the new key", async || is_named()).await?;
    run.ends(0, "trial-ca crl --kind jpki --dir next --number 1 --out next.crl")?;
    run.ends(0, "crl update next.crl +4")?;
    run.ends(0, "crl list")?.out_has(&key)?;
    until("the new key has its CRL", async || Ok(!is_named()?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn crl_of_one_signer_counts_for_both_generations() -> anyhow::Result<()> {
    let run = crate::cluster::running().await?;
    run.ends(0, "trial-ca new --kind jpki --dir next")?;
    run.change("next", "anchors update --add jpki-user-authentication:1.2.392.200149.8.5.1.3.30:next/ca.crt")?;
    let served = read_authority(&run.path("next/ca.crt"))?.spki_hash();
    let signer = Certificate::parse(run.cluster.jpki.certificate_der())?.spki_hash();
    let (from, until_then) = list_times(warifu_client::clock::now());
    for number in [2, 3, 4] {
        run.write(format!("{number}.crl"), run.cluster.jpki.crl(number, &[], from, until_then)?)?;
    }
    let rows = |number: &str| -> anyhow::Result<usize> {
        let shown = run.json("crl list --all")?;
        let crls = shown["crls"].as_array().context("the CRLs")?;
        Ok(crls.iter().filter(|crl| crl["number"].as_str() == Some(number)).count())
    };
    let is_named = || anyhow::Ok(run.output("status --json")?.out.contains(&format!("(key {:.8}", served.to_string())));
    run.ends(0, "crl fetch 2.crl +4")?;
    until("the status names the key without a CRL", async || is_named()).await?;

    run.change("signer", &format!("anchors status {served} --crls --signer {signer}"))?;
    run.ends(0, "crl fetch 2.crl +4")?.out_has("is already active")?;
    run.ends(0, "crl fetch 3.crl +4")?;
    ensure!((rows("2")?, rows("3")?) == (0, 2), "the signer's next CRL serves both keys");
    run.ends(0, "crl fetch 3.crl +4")?.out_has("is already active")?;
    run.ends(0, "crl update 4.crl 3.crl +4")?;
    ensure!((rows("3")?, rows("4")?) == (0, 2), "a set renews both");
    run.ends(0, "crl list")?.out_has(&format!("(key {:.8}, valid from ", served.to_string()))?;
    until("both keys have their CRL", async || Ok(!is_named()?)).await
}
