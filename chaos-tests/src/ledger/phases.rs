//! The history of a 3-of-5 cluster.

use std::fs;
use std::path::Path;

use serde_json::json;
use warifu_client::clock::now;
use warifu_protocol::{OfficerRole, UnixMillis};
use warifu_testkit::{DAY, HOUR, eventually, node};
use warifu_trial::cluster::Holder;

use super::book::{Book, Ledger};
use super::comparison::REPORT;
use crate::backups;
use crate::command::Progress;
use crate::commands::{approved, at_desk, warifu_node};
use crate::fixture::{Fixture, NODES, THRESHOLD, start_with_clinic};
use crate::report::Report;
use crate::site::{self, Bulk, FOLLOW_DEADLINE};

/// A trial cluster has no certified module and no auditor.
const SOUND: &str = "K5 A1";
/// A key has also signed after its CRL's date, and revoked keys are not destroyed.
const LATE_CRL: &str = "K5 K8 K9 A1";
/// A retired store's log is not whole either.
const RETIRED_STORE: &str = "K5 K8 K9 A1 A2";
/// Every criterion that needs the logs fails too.
const TOO_FEW_LOGS: &str = "K5 K7 K8 K9 R1 R2 R3 R4 R5 A1 A2 A5";
/// A site's clock and the place of its KEK are unknown too.
const SITE_UNHEARD: &str = "K4 K5 K7 K8 K9 R1 R2 R3 R4 R5 A1 A2 A3 A4 A5";
/// A backup point is complete with t + f sites.
const BACKED_UP: u8 = THRESHOLD + 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Extent {
    /// One imported key, and signatures that were made outside.
    Brief,
    /// Also ended keys, a site away, a lost disk, a replaced site and a recovery.
    Whole,
}

pub(crate) async fn run(directory: &Path, program: &Path, extent: Extent, report: &mut Report) -> anyhow::Result<()> {
    let mut cluster = Fixture::found(directory, program, NODES).await?;
    (1..=BACKED_UP).try_for_each(|site| backups::give_journal(&cluster, node(site)))?;
    start_with_clinic(&mut cluster).await?;
    let book = &mut Book { cluster, ledger: Ledger { starts: 5, ..Ledger::default() } };
    let doctor = a_key_leaks(book, report).await?;
    if extent == Extent::Whole {
        keys_end(book, report).await?;
        costs_grow(book, report).await?;
        sites_change(book, report, &doctor).await?;
        all_disks_are_lost(book, report, &doctor).await?;
    }
    Ok(())
}

const fn bulk(book: &Book) -> Bulk<'_> {
    Bulk { cluster: &book.cluster, progress: Progress("years"), deadline: FOLLOW_DEADLINE }
}

async fn a_key_leaks(book: &mut Book, report: &mut Report) -> anyhow::Result<Holder> {
    report.section("an imported key leaks");
    let doctor = book.import("doctor").await?;
    let over = now().minus(book.cluster.genesis().body().policy.clock_skew_millis_max);
    fs::create_dir(book.path("whole-stranger"))?;
    book.cluster.deposit_second_key(&book.path("whole-stranger"), "stranger")?;
    for (name, at, directory) in [
        ("doctor", over, "mixed"),
        ("doctor", over.minus(60_000), "mixed/early"),
        ("doctor", over.plus(DAY), "mixed/future"),
        ("stranger", over, "mixed/stranger"),
        ("stranger", over.plus(DAY), "mixed/future/stranger"),
    ] {
        book.sign_outside(name, at, directory, 1)?;
    }
    book.work(&doctor).await?;
    report.equal("exit code of reconciling fresh documents", 0, book.audit("reconcile documents").await?.0);
    report.compare(book, SOUND).await?;
    report.equal("exit code of proving a future date", 3, book.audit("prove mixed/future/0.xml --out out").await?.0);
    disowns(book, report, true).await?;
    fs::copy(book.path("documents/0.xml"), book.path("mixed/genuine.xml"))?;
    fs::write(book.path("mixed/Thumbs.db"), [0xff])?;
    let (code, said) = book.audit("reconcile mixed").await?;
    let counts =
        json!({ "absent": 1, "unknown": 2, "before-import": 1, "foreign-key": 1, "unreadable": 1, "logged": 1 });
    report.equal("reconciled", (4, counts), (code, &said["counts"]));
    Ok(doctor)
}

/// Compares the exit codes of `prove` and `verify` for the signature that was made outside.
async fn disowns(book: &Book, report: &mut Report, has_enough_logs: bool) -> anyhow::Result<()> {
    let (proved, _) = book.audit("prove mixed/0.xml --out out").await?;
    let verified = at_desk(&book.cluster, "audit verify out --document mixed/0.xml").output().await?;
    let expected = if has_enough_logs { (1, Some(4)) } else { (3, None) };
    report.equal(
        "exit codes for the outside signature",
        expected,
        (proved, verified.status.code().filter(|_| book.path("out").exists())),
    );
    Ok(())
}

async fn keys_end(book: &mut Book, report: &mut Report) -> anyhow::Result<()> {
    report.section("keys of each origin, and a destruction");
    let (dealt, generated) = (book.enrol("dealt").await?, book.enrol("generated").await?);
    book.work(&dealt).await?;
    book.work(&generated).await?;
    book.revoke(dealt.credential).await?;
    book.destroy(dealt.credential).await?;
    report.compare(book, SOUND).await?;

    report.section("a refresh, and a late CRL");
    let epochs = bulk(book).epochs().await?;
    approved(&book.cluster, OfficerRole::SecurityOfficer, "credential refresh-all").await?;
    bulk(book).until_refreshed(&epochs, 5).await?;
    book.ledger.refresh_orders += 1;
    book.ledger.refreshed.extend(epochs.keys());
    let (listed, ended, date) = (book.import("listed").await?, book.import("ended").await?, now());
    book.work(&listed).await?;
    book.work(&ended).await?;
    book.revoke(ended.credential).await?;
    let serials = [*book.certificate("listed")?.serial(), *book.certificate("ended")?.serial()];
    fs::write(book.path("late.crl"), book.cluster.hpki.crl(2, &serials, date, date.plus(DAY))?)?;
    book.load_crl().await?;
    book.note_state(listed.credential, "suspended")?;
    book.ledger.listings = vec![2, 2];
    report.equal("certificate-listed", 1, book.search("--holder listed --kind certificate-listed").await?.len());
    report.compare(book, LATE_CRL).await
}

async fn costs_grow(book: &mut Book, report: &mut Report) -> anyhow::Result<()> {
    async fn calls(book: &Book, line: &str) -> anyhow::Result<(usize, serde_json::Value)> {
        let (before, (_, said)) = (book.search("--kind queried").await?.len(), book.audit(line).await?);
        Ok((book.search("--kind queried").await?.len() - before, said))
    }
    report.section("ten times the ended keys, and 10,000 documents");
    let (mut keys, mut counts) = (bulk(book).enrol(100 - book.ledger.revocations as u32, 50).await?, Vec::new());
    for ended in [10, 100] {
        while book.ledger.revocations < ended
            && let Some(credential) = keys.pop()
        {
            book.ledger.keys.insert(credential, ("generated", "new"));
            book.revoke(credential).await?;
        }
        counts.push(calls(book, REPORT).await?.0);
    }
    report.within("calls of the report, at most doubled", 1, 2 * counts[0], counts[1]);
    book.sign_outside("doctor", UnixMillis(*book.ledger.logins[0].1.start()), "many", 10_000)?;
    let (count, said) = calls(book, "reconcile many").await?;
    report.equal("reconciled", json!({ "absent": 10_000 }), &said["counts"]);
    report.within("calls for that", 1, 500, count);
    Ok(())
}

async fn sites_change(book: &mut Book, report: &mut Report, doctor: &Holder) -> anyhow::Result<()> {
    report.section("a site is away");
    book.cluster.kill_node(node(5));
    book.ledger.starts -= 1;
    book.work(doctor).await?;
    report.compare(book, SITE_UNHEARD).await?;
    disowns(book, report, true).await?;

    report.section("it has caught up");
    book.cluster.start_node(node(5))?;
    book.ledger.starts += 2;
    book.cluster.wait_ready(FOLLOW_DEADLINE).await?;
    report.compare(book, LATE_CRL).await?;

    report.section("a disk is lost");
    let epochs = bulk(book).epochs().await?;
    site::lose_disk(&mut book.cluster, node(4))?;
    site::replace_store(&mut book.cluster, node(4)).await?;
    book.cluster.wait_ready(FOLLOW_DEADLINE).await?;
    bulk(book).until_refreshed(&epochs, 5).await?;
    book.ledger.refreshed.extend(epochs.keys());
    book.ledger.changes += 1;
    book.work(doctor).await?;
    report.compare(book, RETIRED_STORE).await?;
    disowns(book, report, true).await?;

    report.section("a site is replaced, and hands over its archive");
    let (consenting, epochs) = ([1, 2, 3].map(node), bulk(book).epochs().await?);
    warifu_node(&book.cluster, "admin --socket node-5/data/admin.sock archive close").await?;
    site::remove_site(&mut book.cluster, node(5), &consenting).await?;
    bulk(book).until_refreshed(&epochs, 4).await?;
    site::add_site(&mut book.cluster, node(6), &consenting).await?;
    book.cluster.wait_ready(FOLLOW_DEADLINE).await?;
    bulk(book).until_repaired(node(6)).await?;
    book.ledger.changes += 2;
    // The old site had started twice.
    book.ledger.starts -= 1;
    book.work(doctor).await?;
    let until = UnixMillis(*book.ledger.logins[1].1.end());
    for (source, code) in [("", 3), (" --with-cluster --archive node-5/data/archive", 0)] {
        let line = format!("search --kind signature --from {} --to {until}{source}", until.minus(HOUR));
        report.equal("exit code of a search without, then with that archive", code, book.audit(&line).await?.0);
    }
    report.compare(book, TOO_FEW_LOGS).await?;
    disowns(book, report, false).await
}

async fn all_disks_are_lost(book: &mut Book, report: &mut Report, doctor: &Holder) -> anyhow::Result<()> {
    report.section("three sites recover the cluster from their backups");
    eventually(async || {
        backups::back_up(&book.cluster, BACKED_UP).await?;
        // The fourth site does not return, nor does its log.
        for site in 1..=THRESHOLD {
            let files = fs::read_dir(book.path(&format!("node-{site}/backup")))?.flatten();
            book.ledger.backups.extend(
                files.filter(|file| file.file_name().to_string_lossy().contains("shares")).map(|file| file.path()),
            );
        }
        backups::check_recoverable(&book.cluster, BACKED_UP)
    })
    .await?;
    backups::recover(&mut book.cluster, THRESHOLD).await?;
    book.ledger.changes += 5;
    (book.ledger.restores, book.ledger.starts) = (3, 2 * 3);
    site::bring_large_crl(&book.cluster, 0).await?;
    book.load_crl().await?;
    book.work(doctor).await?;
    report.compare(book, SITE_UNHEARD).await?;
    disowns(book, report, false).await
}
