//! A week at the CA's desk: new doctors, their cards, terminals and revocations, each as one batch.
//!
//! With `WARIFU_FULL_WEEK=1` there are twenty doctors and fifteen revocations, which are waited for.

use std::fs;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use warifu_client::card::CardAlgorithm;
use warifu_client::clock::now;
use warifu_client::files::read_der;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_protocol::limits::NONCE_LIFE_MILLIS;
use warifu_testkit::{ensure_eq, ensure_matches};
use warifu_trial::cluster::{Holder, LocalCluster};
use warifu_trial::pki::signing_validity;

use crate::cluster::Running;
use crate::cluster::commands::Ended;
use crate::support::command::{Ends as _, must_contain};

/// Runs a batch, and checks its exit code and the status of each line.
fn must_report(run: &Running, line: &str, code: i32, statuses: &[&str]) -> anyhow::Result<Ended> {
    let ended = run.ends(code, &format!("{line} --json"))?;
    let report = ended.json()?;
    let found =
        Vec::from_iter(report["lines"].as_array().into_iter().flatten().filter_map(|line| line["status"].as_str()));
    ensure!(found == statuses, "{report:#}{}", ended.err);
    Ok(ended)
}

fn found(run: &Running, arguments: &str) -> anyhow::Result<Vec<String>> {
    let page = run.json(&format!("credential find {arguments}"))?;
    let holders = page["holders"].as_array().context("holders")?.iter();
    Ok(holders.filter_map(|row| row["holder"].as_str().map(str::to_owned)).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn weekly_work_takes_one_command_per_batch() -> anyhow::Result<()> {
    let is_full = std::env::var_os("WARIFU_FULL_WEEK").is_some();
    let (doctors, revoked) = if is_full { (20, 15) } else { (3, 2) };
    let run = crate::cluster::running().await?;
    enrol_and_certify(&run, doctors)?;
    find_doctors(&run, doctors)?;
    bind_and_log_in(&run).await?;
    revoke(&run, revoked, is_full)
}

/// Three commands take the doctors from a list to installed certificates.
fn enrol_and_certify(run: &Running, doctors: usize) -> anyhow::Result<()> {
    let row = |number: usize| match number {
        1 => "dr-01,髙橋　花子,ﾀｶﾊｼ ﾊﾅｺ,Hanako Takahashi,600001\r\n".to_owned(),
        _ => format!("dr-{number:02},=医療<b>,イリョウ,Taro Iryo,{}\r\n", 600_000 + number),
    };
    let list = format!(
        "新規一覧\r\n利用者ID,氏名,フリガナ,ローマ字,医籍番号\r\n{}",
        String::from_iter((1..=doctors).map(row))
    );
    run.write("new.csv", encoding_rs::SHIFT_JIS.encode(&list).0)?;

    let enrolled = run.json("credential enrol --deal --suite rsa-2048 --csv new.csv +2 +3")?;
    ensure!(enrolled["credentials"][doctors - 1]["credential"].is_string(), "{enrolled}");
    let requests = "credential csr --list new.csv --out requests";
    must_report(run, requests, 0, &vec!["done"; doctors])?;
    fs::create_dir(run.path("issued"))?;
    for number in 1..=doctors {
        let csr = read_der(&run.path(format!("requests/dr-{number:02}.csr")), "CSR", "CERTIFICATE REQUEST", 1 << 14)?;
        let issued = run.cluster.hpki.issue_signing_certificate(&csr, &["Medical Doctor"], signing_validity(now()))?;
        run.write(format!("issued/{}.CER", 100 - number), issued)?;
    }
    must_report(run, "credential install --from issued +0", 0, &vec!["done"; doctors])?;

    must_report(run, requests, 0, &vec!["already-done"; doctors])?;
    pem::parse(run.ends(0, "credential csr dr-01")?.out)?;
    run.write("issued/cut.pem", "-----BEGIN CERTIFICATE-----\nMIIB")?;
    let expected = [vec!["already-done"; doctors], vec!["invalid"]].concat();
    must_report(run, "credential install --from issued", 1, &expected)?;

    let mut twin = run.warifu("credential enrol --holder other --serial-number 600001 --dry-run");
    twin.args(["--common-name", "TAKAHASHI Hanako"]).ends(0)?.err_has("the same name and serial number as holder dr-01")
}

fn find_doctors(run: &Running, doctors: usize) -> anyhow::Result<()> {
    for text in ["高橋花子", "たかはし", "takahashi ＨＡＮＡ", "600001"] {
        let holders = found(run, text)?;
        ensure!(holders == ["dr-01"], "{text}: {holders:?}");
    }
    ensure!(found(run, "--state certified --suite rsa --without-card --ends-before 3650d")?.len() == doctors);
    ensure_matches!(found(run, "--ends-before 30d")?[..], []);
    let csv = run.ends(0, "credential find --csv")?.out;
    ensure!(csv.starts_with("\u{feff}holder,kanji,") && csv.contains("\r\ndr-02,'=医療<b>,イリョウ,"), "{csv}");

    run.command(LocalCluster::CLIENT_CLINIC, "credential find").ends(1)?.err_has("wrong-role")
}

async fn bind_and_log_in(run: &Running) -> anyhow::Result<()> {
    let terminal = TerminalKey::generate(KeyKind::Ed25519)?;
    let (clinic, id, key) = (LocalCluster::CLINIC, terminal.terminal, terminal.public());
    let list = format!("端末名;端末ID;公開鍵;医療機関コード\n第1診察室;{id};{key};{clinic}\nx;1;2;3\n");
    run.write("terminals.csv", list)?;
    must_report(run, "terminal enrol --list terminals.csv --skip-invalid +0", 1, &["done", "invalid"])?;

    let credential = run.shown("dr-01")?["credential"].as_str().context("an identifier")?.parse()?;
    let (cluster, directory, algorithm) = (&run.cluster, run.path("dr-01"), CardAlgorithm::EcdsaP384Sha384);
    let doctor =
        Holder::equip(cluster, &directory, credential, clinic, LocalCluster::CLIENT_CLINIC, algorithm, terminal)?;
    fs::create_dir(run.path("cards"))?;
    let card = "--kind mnc --card dr-01/card.json --pin-file dr-01/pin";
    run.json(&format!("credential bind dr-01 {card} --order-out cards/1.json"))?;
    // The second operator's run finds the first one's approval in the inbox.
    must_report(run, "credential bind-collected cards +0", 0, &["in-inbox"])?;
    must_report(run, "credential bind-collected cards +1", 0, &["done"])?;
    run.json(&format!("credential bind dr-02 {card} --order-out cards/2.json"))?;
    let taken = must_report(run, "credential bind-collected cards --dry-run +0", 1, &["already-done", "invalid"])?;
    taken.out_has("bound to another credential")?;

    doctor.log_in(cluster, &directory.join("session.json"), KeyKind::Ed25519, 5).await?;
    let mut other = run.command(doctor.client, "terminal sessions --credential dr-02 --card dr-01/card.json");
    Ended::of(&mut other)?.err_has("this card belongs to holder dr-01")?;
    must_contain(&run.ends(0, "session list --csv")?.out, &["dr-01,髙橋 花子,", "第1診察室"])?;
    must_report(run, &format!("facility end {clinic} +0"), 0, &["done"])?;
    ensure_eq!(run.json("session list")?, serde_json::json!([]));
    run.ends(0, "terminal list --csv")?.out_has("第1診察室,facility ended")
}

fn revoke(run: &Running, revoked: usize, waits: bool) -> anyhow::Result<()> {
    let rows = String::from_iter((1..=revoked).map(|number| format!("DR-{number:02},退職\n")));
    run.write("wrong.csv", format!("holder,reason\nnobody,x\n{rows}dr-01,another\n"))?;
    let expected = [vec!["invalid"], vec!["planned"; revoked], vec!["invalid"]].concat();
    must_report(run, "credential revoke --list wrong.csv +0 +1", 1, &expected)?;
    run.write("left.csv", format!("holder,reason\n{rows}"))?;
    must_report(run, "credential revoke --list left.csv --dry-run +0 +1", 0, &vec!["planned"; revoked])?;
    run.ends(1, "credential revoke --list left.csv --report left.csv")?;
    ensure_matches!(found(run, "--state revoked")?[..], [], "nothing was revoked so far");

    let (wait, started) = (if waits { "" } else { " --no-wait" }, Instant::now());
    let command = format!("credential revoke --list left.csv --receipts receipts --report report.csv{wait} +0 +1");
    must_report(run, &command, 0, &vec!["done"; revoked])?;
    let waited = started.elapsed().as_millis() / u128::from(NONCE_LIFE_MILLIS);
    ensure!(!waits || waited == 1, "the revocations took {waited} times the life of a nonce");
    ensure!(found(run, "--state revoked")?.len() == revoked);
    ensure!(fs::read_dir(run.path("receipts"))?.count() == revoked);
    run.ends(0, "credential show dr-02")?.out_has("revocation ordered: 退職")?;
    must_report(run, &command, 0, &vec!["already-done"; revoked])?;
    Ok(())
}
