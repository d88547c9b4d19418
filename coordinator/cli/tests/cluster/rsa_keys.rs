//! Importing a directory of RSA keys and generating new ones, through the CLI.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use warifu_client::files::read_holders_certificate;
use warifu_client::terminal::Draft;
use warifu_protocol::DocumentKind;
use warifu_protocol::limits::RSA_REQUEST_AGE_MILLIS_MAX;
use warifu_trial::cluster::LocalCluster;
use warifu_trial::pki::list_times;

use crate::cluster::commands::Ended;
use crate::cluster::{Running, running};
use crate::support::command::{Ends as _, must_contain};

/// The report's words for a key that signs in a cluster without journals.
const IN_USE: &str = ": the key is in use, but the sites make no backup points";

/// A key of a holder in a file of its own, with the certificate that it has beside it; in the place of the one that was
/// there.
pub(super) fn deposit(run: &Running, directory: &Path, holder: &str) -> anyhow::Result<()> {
    std::fs::create_dir_all(directory)?;
    for file in
        ["pem", "crt"].map(|ending| directory.join(format!("{holder}.{ending}"))).iter().filter(|file| file.exists())
    {
        std::fs::remove_file(file)?;
    }
    Ok(run.cluster.deposit_second_key(directory, holder)?)
}

async fn signs(run: &Running, holder: &str) -> anyhow::Result<()> {
    let credential = run.desk().credential_of(holder)?["credential"].as_str().context("an id")?.parse()?;
    let doctor = run.with_card(holder, credential).await?;
    let mut session = run.log_in(&doctor, &format!("{holder}/session.json"), 3).await?;
    session.sign(warifu_document::sample::new_prescription(), DocumentKind::Prescription).await?;

    // A request without an answer, too old for an RSA key and not for the policy, is replaced within one command.
    let xml = warifu_document::sample::new_prescription();
    run.write("unanswered.xml", &xml)?;
    let sent = warifu_client::clock::now().minus(RSA_REQUEST_AGE_MILLIS_MAX + 1_000);
    session.file.prepare(Draft::new(xml, DocumentKind::Prescription), sent)?;
    drop(session.file);
    let sign = format!("terminal sign --kind prescription --session {holder}/session.json unanswered.xml {holder}/out");
    must_contain(&run.command(doctor.client, &sign).ends(0)?.out, &["too old to resend it", "as request 3"])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn repeated_directory_import_takes_only_new_keys() -> anyhow::Result<()> {
    let run = running().await?;
    let keys = run.path("second-keys");
    deposit(&run, &keys, "dr-1")?;
    deposit(&run, &keys, "dr-2")?;
    let import = |code| run.ends(code, "credential import --rsa-key second-keys +2 +3");
    must_contain(&import(0)?.out, &["EXISTED AS COMPLETE PRIVATE KEYS", "dr-1", "dr-2"])?;
    let view = run.desk().credential_of("dr-1")?;
    ensure!(view["origin"]["imported"]["officers"][1] == "security-2" && view["certificate"].is_string(), "{view}");
    signs(&run, "dr-1").await?;

    deposit(&run, &keys, "dr-3")?;
    let said = import(0)?.out;
    ensure!(said.contains("2 of 3 keys") && !said.contains("holder dr-1 gets"), "{said}");
    signs(&run, "dr-3").await?;
    import(0)?.out_has("all of these keys are in use already")?;

    // The officers approve elsewhere, and the keys come with the order.
    deposit(&run, &run.path("later"), "dr-4")?;
    run.ends(0, "credential import --rsa-key later --order-out deal.json")?;
    run.approve("deal.json", &[2, 3])?;
    run.ends(2, "officer submit --order deal.json")?.err_has("--rsa-key")?;
    let said = run.ends(0, "officer submit --order deal.json --rsa-key later")?.out;
    ensure!(said.contains(IN_USE) && said.contains("1 of 1 files"), "{said}");
    ensure!(!said.contains("destroy"), "no backup has the key: {said}");
    signs(&run, "dr-4").await?;

    // Another key for a holder who has one.
    deposit(&run, &keys, "dr-2")?;
    must_contain(&import(1)?.err, &["dr-2", "another key"])?;
    bad_files_are_named_at_once_and_can_be_skipped(&run, &keys).await
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_names_are_kept_and_a_search_says_what_it_leaves_out() -> anyhow::Result<()> {
    let run = running().await?;
    deposit(&run, &run.path("keys"), "dr-1")?;
    let preview = run.json("credential import --rsa-key keys --dry-run")?;
    let [name, number] =
        ["common_name", "serial_number"].map(|field| preview["to_import"][0]["subject"][field].clone());
    run.write(
        "list.csv",
        format!("holder,cn,serial,氏名,フリガナ,電話\ndr-1,{name},{number},髙橋 花子,タカハシ ハナコ,1\n"),
    )?;
    run.ends(0, "credential import --rsa-key keys --key-list list.csv +2 +3")?.out_has("not compared: `電話`\n")?;
    let found = warifu_testkit::eventually(async || {
        let found = run.json("credential find たかはし --origin imported")?;
        ensure!(found["total"] == 1, "{found}");
        Ok(found)
    });
    must_contain(&found.await?["left_out"].to_string(), &["revoked and destroyed"])?;
    ensure!(run.json("credential find --origin imported --state active,revoked")?["left_out"].is_null());
    Ok(())
}

/// `keys` has the keys of dr-1 and dr-3, which are in use, and another one than the cluster's for dr-2.
async fn bad_files_are_named_at_once_and_can_be_skipped(run: &Running, keys: &Path) -> anyhow::Result<()> {
    for holder in ["dr-5", "dr-6", "dr-7"] {
        deposit(run, keys, holder)?;
    }
    let revoke = async |holder: &str, directory: &Path, number| {
        let certificate = read_holders_certificate(&directory.join(format!("{holder}.crt")))?;
        let (from, until) = list_times(warifu_client::clock::now());
        run.load_crl(&run.cluster.hpki.crl(number, &[*certificate.serial()], from, until)?).await
    };
    revoke("dr-5", keys, 2).await?;
    std::fs::write(keys.join("dr-6.pem"), "cut off")?;
    for ending in ["pem", "crt"] {
        std::fs::rename(keys.join(format!("dr-3.{ending}")), keys.join(format!("dr-8.{ending}")))?;
    }
    let import = |more: &str| Ended::of(run.warifu(&format!("credential import --rsa-key . {more}")).current_dir(keys));
    let dry = import("--dry-run --json")?;
    let preview = dry.json()?;
    ensure!(dry.code == Some(1) && preview["to_import"].as_array().map(Vec::len) == Some(1), "{preview}");
    ensure!(preview.get("crls_not_checked").is_none(), "{preview}");
    for says in [
        "dr-2.pem`: holder dr-2 has credential",
        "dr-5.pem`: its certificate is revoked",
        "dr-6.pem`: no key",
        "dr-8.pem`: its key already belongs to credential",
    ] {
        dry.err_has(says)?;
    }
    let Ended { code, out: said, err } = import("--skip-bad +2 +3")?;
    ensure!(code == Some(0), "{said}{err}");
    let in_use: Vec<&str> = said.lines().filter_map(|line| Some(line.split_once(IN_USE)?.0)).collect();
    ensure!(in_use == ["KEEP `./dr-1.pem`", "KEEP `./dr-7.pem`"], "{said}");
    ensure!(said.contains("KEEP `./dr-5.pem`") && said.contains("2 of 6 files"), "{said}");
    ensure!(run.desk().credential_of("dr-5").is_err());
    run.ends(0, "credential list")?.out_has("rsa-2048")?;

    // A key whose certificate is revoked while its order waits is not dealt.
    let late = run.path("late");
    deposit(run, &late, "dr-9")?;
    run.ends(0, "credential import --rsa-key late --order-out late/.order.json")?;
    revoke("dr-9", &late, 3).await?;
    run.approve("late/.order.json", &[2, 3])?;
    ensure!(late.join(".order.json").metadata()?.permissions().mode() & 0o077 == 0, "the order names a holder");
    let submit = || run.output("officer submit --order late/.order.json --rsa-key late");
    let ended = submit()?;
    ensure!(ended.code == Some(1) && run.desk().credential_of("dr-9").is_err(), "{ended:?}");
    ended.err_has("dr-9.pem`: its certificate is revoked")?;
    ended.err_has("--skip-bad")?;

    // A dry run names a key whose certificate was revoked after its import, and no key that is in use.
    revoke("dr-7", keys, 4).await?;
    let dry = import("--dry-run")?;
    dry.out_has("KEEP `./dr-7.pem`: the credential of holder dr-7 is suspended")?;
    ensure!(!dry.out.contains("dr-1.pem"), "{}", dry.out);

    // That CRL no longer lists dr-9. Once the key is in the cluster, a repeated command always gives its report.
    submit()?.out_has(IN_USE)?;
    revoke("dr-9", &late, 5).await?;
    submit()?.out_has("the credential of holder dr-9 is suspended")?;
    a_file_is_kept_until_its_certificate_is_installed(run)
}

fn a_file_is_kept_until_its_certificate_is_installed(run: &Running) -> anyhow::Result<()> {
    let keys = run.path("uncertified");
    deposit(run, &keys, "dr-10")?;
    let line = "credential import --rsa-key dr-10.pem --holder dr-10 --serial-number dr-10 +2 +3";
    let import = || Ended::of(run.warifu(line).args(["--common-name", "TRIAL dr-10"]).current_dir(&keys));
    let (beside, away) = (keys.join("dr-10.crt"), run.path("dr-10.crt"));
    std::fs::rename(&beside, &away)?;
    let ended = import()?;
    ended.err_has("1 key(s) come WITHOUT A CERTIFICATE")?;
    ended.out_has("certificate is not installed")?;
    std::fs::rename(&away, &beside)?;
    let ended = import()?;
    let is_kept = ended.out.contains("certificate is not installed") && !ended.out.contains("destroy");
    ensure!(ended.code == Some(1) && is_kept, "{}{}", ended.out, ended.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dealt_rsa_key_is_forgotten_after_dealing() -> anyhow::Result<()> {
    let run = running().await?;
    let enrol = "credential enrol --deal --suite rsa-3072 --holder dr-1 --serial-number 1 --common-name Ishi";
    run.ends(1, enrol)?.err_has("--approve-with")?;
    run.ends(0, &format!("{enrol} +2 +3"))?;
    let status = Ended::of(&mut run.command(LocalCluster::CLIENT_OPERATIONS, "status"))?;
    status.err_has("warning: the role security officer has no reserve")?;
    let view = run.desk().credential_of("dr-1")?;
    ensure!(view["origin"]["dealt"]["officers"][0] == "security-1", "{view}");
    run.cluster.certify(view["credential"].as_str().context("an id")?.parse()?, &["Medical Doctor"]).await?;
    signs(&run, "dr-1").await
}
