//! Importing a directory of RSA keys and generating new ones, through the CLI.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use serde_json::Value;
use warifu_client::card::CardAlgorithm;
use warifu_client::files::read_holders_certificate;
use warifu_client::keys::{KeyKind, TerminalKey};
use warifu_client::terminal::Draft;
use warifu_desk::crl::crl_command;
use warifu_protocol::limits::RSA_REQUEST_AGE_MILLIS_MAX;
use warifu_protocol::{CredentialId, DocumentKind};
use warifu_trial::cluster::{Holder, LocalCluster};
use warifu_trial::pki::list_times;

use crate::cluster::commands::{Ended, words};
use crate::cluster::token::{must_run, warifu};
use crate::cluster::{Running, running};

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

/// With the keys of both security officers.
fn approved<'a>(run: &Running, command: &'a mut Command) -> &'a mut Command {
    let officers = &run.cluster.officers;
    command.arg("--yes").arg("--passphrase-file").arg(&officers.passphrase_file).arg("--approve-with");
    command.args(officers.files.iter().filter(|file| file.to_string_lossy().contains("security")))
}

/// Has both security officers approve an order in its file.
fn approve(run: &Running, order: &Path) -> anyhow::Result<()> {
    for officer in run.cluster.officers.files.iter().filter(|file| file.to_string_lossy().contains("security")) {
        let mut approve = warifu(&run.cluster, LocalCluster::CLIENT_CA);
        approve.args(["officer", "approve", "--yes", "--order"]).arg(order).arg("--key").arg(officer);
        must_run(approve.arg("--passphrase-file").arg(&run.cluster.officers.passphrase_file))?;
    }
    Ok(())
}

fn listed(run: &Running, holder: &str) -> anyhow::Result<Value> {
    let mut list = warifu(&run.cluster, LocalCluster::CLIENT_CA);
    let page: Value = serde_json::from_slice(&must_run(list.args(["credential", "list", "--json"]))?)?;
    let found = page["credentials"].as_array().into_iter().flatten().find(|view| view["holder"] == holder);
    Ok(found.context("it is listed")?.clone())
}

async fn signs(run: &Running, holder: &str) -> anyhow::Result<()> {
    let credential: CredentialId = listed(run, holder)?["credential"].as_str().context("an id")?.parse()?;
    let (facility, platform) = (LocalCluster::CLINIC, LocalCluster::CLIENT_CLINIC);
    let (algorithm, terminal) = (CardAlgorithm::EcdsaP384Sha384, TerminalKey::load(&run.clinic)?);
    let directory = run.directory.path().join(format!("desk-{holder}"));
    let at_desk = Holder::equip(&run.cluster, &directory, credential, facility, platform, algorithm, terminal)?;
    run.cluster.bind(credential, &mut at_desk.card()?, &at_desk.pin()?).await?;
    let mut session = at_desk.log_in(&run.cluster, &directory.join("session.json"), KeyKind::Ed25519, 3).await?;
    session.sign(warifu_document::sample::new_prescription(), DocumentKind::Prescription).await?;

    // A request without an answer, too old for an RSA key and not for the policy, is replaced within one command.
    let (xml, document) = (warifu_document::sample::new_prescription(), directory.join("unanswered.xml"));
    std::fs::write(&document, &xml)?;
    let sent = warifu_client::clock::now().minus(RSA_REQUEST_AGE_MILLIS_MAX + 1_000);
    session.file.prepare(Draft::new(xml, DocumentKind::Prescription), sent)?;
    drop(session.file);
    let mut sign = warifu(&run.cluster, platform);
    sign.args(words("terminal sign --kind prescription --session")).args([
        session.path,
        document,
        directory.join("out"),
    ]);
    let said = String::from_utf8(must_run(&mut sign)?)?;
    anyhow::ensure!(said.contains("too old to resend it") && said.contains("as request 3"), "{said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a release run"]
async fn repeated_directory_import_takes_only_new_keys() -> anyhow::Result<()> {
    let run = running().await?;
    let keys = run.directory.path().join("second-keys");
    deposit(&run, &keys, "dr-1")?;
    deposit(&run, &keys, "dr-2")?;
    let import = |run: &Running| {
        let mut command = warifu(&run.cluster, LocalCluster::CLIENT_CA);
        command.args(["credential", "import", "--rsa-key"]).arg(&keys);
        String::from_utf8(must_run(approved(run, &mut command))?).map_err(anyhow::Error::from)
    };
    let said = import(&run)?;
    anyhow::ensure!(
        said.contains("EXISTED AS COMPLETE PRIVATE KEYS") && said.contains("dr-1") && said.contains("dr-2"),
        "{said}"
    );
    let view = listed(&run, "dr-1")?;
    anyhow::ensure!(
        view["origin"]["imported"]["officers"][1] == "security-2" && view["certificate"].is_string(),
        "{view}"
    );
    signs(&run, "dr-1").await?;

    deposit(&run, &keys, "dr-3")?;
    let said = import(&run)?;
    anyhow::ensure!(said.contains("2 of 3 keys") && !said.contains("holder dr-1 gets"), "{said}");
    signs(&run, "dr-3").await?;
    let said = import(&run)?;
    anyhow::ensure!(said.contains("all of these keys are in use already"), "{said}");

    // The officers approve elsewhere, and the keys come with the order.
    deposit(&run, &run.directory.path().join("later"), "dr-4")?;
    let (order, later) = (run.directory.path().join("deal.json"), run.directory.path().join("later"));
    let mut write = warifu(&run.cluster, LocalCluster::CLIENT_CA);
    must_run(write.args(["credential", "import", "--rsa-key"]).arg(&later).arg("--order-out").arg(&order))?;
    approve(&run, &order)?;
    let submit = || {
        let mut submit = warifu(&run.cluster, LocalCluster::CLIENT_CA);
        submit.args(["officer", "submit", "--order"]).arg(&order);
        submit
    };
    let alone = submit().output()?;
    let said = String::from_utf8_lossy(&alone.stderr).into_owned();
    anyhow::ensure!(alone.status.code() == Some(2) && said.contains("--rsa-key"), "{said}");
    let said = String::from_utf8(must_run(submit().arg("--rsa-key").arg(&later))?)?;
    anyhow::ensure!(said.contains(IN_USE) && said.contains("1 of 1 files"), "{said}");
    anyhow::ensure!(!said.contains("destroy"), "no backup has the key: {said}");
    signs(&run, "dr-4").await?;

    // Another key for a holder who has one.
    deposit(&run, &keys, "dr-2")?;
    let mut again = warifu(&run.cluster, LocalCluster::CLIENT_CA);
    let refused = approved(&run, again.args(["credential", "import", "--rsa-key"]).arg(&keys)).output()?;
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    anyhow::ensure!(
        refused.status.code() == Some(1) && said.contains("dr-2") && said.contains("another key"),
        "{said}"
    );
    bad_files_are_named_at_once_and_can_be_skipped(&run, &keys).await
}

/// `keys` has the keys of dr-1 and dr-3, which are in use, and another one than the cluster's for dr-2.
async fn bad_files_are_named_at_once_and_can_be_skipped(run: &Running, keys: &Path) -> anyhow::Result<()> {
    for holder in ["dr-5", "dr-6", "dr-7"] {
        deposit(run, keys, holder)?;
    }
    let revoke = async |holder: &str, directory: &Path, number| {
        let certificate = read_holders_certificate(&directory.join(format!("{holder}.crt")))?;
        let (from, until) = list_times(warifu_client::clock::now());
        let list = run.cluster.hpki.crl(number, std::slice::from_ref(certificate.serial()), from, until)?;
        anyhow::Ok(run.cluster.order(crl_command(&list, None)?, Some(&list)).await?)
    };
    revoke("dr-5", keys, 2).await?;
    std::fs::write(keys.join("dr-6.pem"), "cut off")?;
    for ending in ["pem", "crt"] {
        std::fs::rename(keys.join(format!("dr-3.{ending}")), keys.join(format!("dr-8.{ending}")))?;
    }
    let import = |keys: &Path| {
        let mut command = warifu(&run.cluster, LocalCluster::CLIENT_CA);
        command.current_dir(keys).args(words("credential import --rsa-key ."));
        command
    };
    let dry = Ended::of(import(keys).args(["--dry-run", "--json"]))?;
    let preview = dry.json()?;
    anyhow::ensure!(dry.code == Some(1) && preview["to_import"].as_array().map(Vec::len) == Some(1), "{preview}");
    anyhow::ensure!(preview.get("crls_not_checked").is_none(), "{preview}");
    for says in [
        "dr-2.pem`: holder dr-2 has credential",
        "dr-5.pem`: its certificate is revoked",
        "dr-6.pem`: no key",
        "dr-8.pem`: its key already belongs to credential",
    ] {
        anyhow::ensure!(dry.err.contains(says), "{says}: {}", dry.err);
    }
    let said = String::from_utf8(must_run(approved(run, import(keys).arg("--skip-bad")))?)?;
    let in_use: Vec<&str> = said.lines().filter_map(|line| Some(line.split_once(IN_USE)?.0)).collect();
    anyhow::ensure!(in_use == ["KEEP `./dr-1.pem`", "KEEP `./dr-7.pem`"], "{said}");
    anyhow::ensure!(said.contains("KEEP `./dr-5.pem`") && said.contains("2 of 6 files"), "{said}");
    anyhow::ensure!(listed(run, "dr-5").is_err());
    let list =
        String::from_utf8(must_run(warifu(&run.cluster, LocalCluster::CLIENT_CA).args(["credential", "list"]))?)?;
    anyhow::ensure!(list.contains("rsa-2048"), "{list}");

    // A key whose certificate is revoked while its order waits is not dealt.
    let late = run.directory.path().join("late");
    deposit(run, &late, "dr-9")?;
    must_run(import(&late).args(["--order-out", ".order.json"]))?;
    revoke("dr-9", &late, 3).await?;
    let order = late.join(".order.json");
    approve(run, &order)?;
    anyhow::ensure!(std::fs::metadata(&order)?.permissions().mode() & 0o077 == 0, "the order names a holder");
    let submit = || {
        let mut submit = warifu(&run.cluster, LocalCluster::CLIENT_CA);
        Ended::of(submit.args(["officer", "submit", "--order"]).arg(&order).arg("--rsa-key").arg(&late))
    };
    let ended = submit()?;
    let is_refused = ended.err.contains("dr-9.pem`: its certificate is revoked") && listed(run, "dr-9").is_err();
    anyhow::ensure!(ended.code == Some(1) && is_refused, "{}{}", ended.out, ended.err);
    ended.err_has("--skip-bad")?;

    // A dry run names a key whose certificate was revoked after its import, and no key that is in use.
    revoke("dr-7", keys, 4).await?;
    let dry = Ended::of(import(keys).arg("--dry-run"))?;
    dry.out_has("KEEP `./dr-7.pem`: the credential of holder dr-7 is suspended")?;
    anyhow::ensure!(!dry.out.contains("dr-1.pem"), "{}", dry.out);

    // That CRL no longer lists dr-9. Once the key is in the cluster, a repeated command always gives its report.
    submit()?.out_has(IN_USE)?;
    revoke("dr-9", &late, 5).await?;
    submit()?.out_has("the credential of holder dr-9 is suspended")?;
    a_file_is_kept_until_its_certificate_is_installed(run)
}

fn a_file_is_kept_until_its_certificate_is_installed(run: &Running) -> anyhow::Result<()> {
    let keys = run.directory.path().join("uncertified");
    deposit(run, &keys, "dr-10")?;
    let import = || {
        let mut command = warifu(&run.cluster, LocalCluster::CLIENT_CA);
        command.current_dir(&keys).args(words("credential import --rsa-key dr-10.pem --holder dr-10"));
        Ended::of(approved(run, command.args(["--common-name", "TRIAL dr-10", "--serial-number", "dr-10"])))
    };
    let (beside, away) = (keys.join("dr-10.crt"), run.directory.path().join("dr-10.crt"));
    std::fs::rename(&beside, &away)?;
    let ended = import()?;
    ended.err_has("1 key(s) come WITHOUT A CERTIFICATE")?;
    ended.out_has("certificate is not installed")?;
    std::fs::rename(&away, &beside)?;
    let ended = import()?;
    let is_kept = ended.out.contains("certificate is not installed") && !ended.out.contains("destroy");
    anyhow::ensure!(ended.code == Some(1) && is_kept, "{}{}", ended.out, ended.err);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dealt_rsa_key_is_forgotten_after_dealing() -> anyhow::Result<()> {
    let run = running().await?;
    let enrol = |run: &Running| {
        let mut command = warifu(&run.cluster, LocalCluster::CLIENT_CA);
        command
            .args(words("credential enrol --deal --suite rsa-3072 --holder dr-1 --serial-number 1 --common-name Ishi"));
        command
    };
    let alone = enrol(&run).output()?;
    let said = String::from_utf8_lossy(&alone.stderr).into_owned();
    anyhow::ensure!(alone.status.code() == Some(1) && said.contains("--approve-with"), "{said}");
    must_run(approved(&run, &mut enrol(&run)))?;
    let status = warifu(&run.cluster, LocalCluster::CLIENT_OPERATIONS).arg("status").output()?;
    let said = String::from_utf8_lossy(&status.stderr).into_owned();
    anyhow::ensure!(said.contains("warning: the role security officer has no reserve"), "{said}");
    let view = listed(&run, "dr-1")?;
    anyhow::ensure!(view["origin"]["dealt"]["officers"][0] == "security-1", "{view}");
    run.cluster.certify(view["credential"].as_str().context("an id")?.parse()?, &["Medical Doctor"]).await?;
    signs(&run, "dr-1").await
}
