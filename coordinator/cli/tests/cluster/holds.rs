//! The desk's advice when a CRL stops a holder: a hold, its end, or a revocation.

use std::io::Write as _;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use warifu_client::files::read_holders_certificate;
use warifu_pki::Certificate;
use warifu_testkit::ensure_contains;
use warifu_trial::pki::{RevocationReason, Revoked, list_times, signing_validity};

use crate::cluster::{Running, running_under_the_root};

impl Running {
    /// Imports a key for dr-1 from standard input, and returns her credential.
    fn import_through_a_pipe(&self) -> anyhow::Result<String> {
        self.cluster.deposit_second_key(&self.path(""), "dr-1")?;
        let mut import =
            self.warifu("credential import --rsa-key /dev/stdin --holder dr-1 --certificate dr-1.crt +2 +3");
        let mut child = import.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        child.stdin.take().context("a pipe")?.write_all(&std::fs::read(self.path("dr-1.pem"))?)?;
        let ended = child.wait_with_output()?;
        ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
        let listed = self.json("credential list")?;
        Ok(listed["credentials"][0]["credential"].as_str().context("an identifier")?.to_owned())
    }

    /// Checks that the work list and her record both give this advice, or that neither says that she cannot sign.
    fn advises(&self, credential: &str, advice: Option<(&str, &str)>) -> anyhow::Result<()> {
        let (work, record) = (self.json("work")?.to_string(), self.ends(0, &format!("credential show {credential}"))?);
        let Some((owed, reason)) = advice else {
            ensure!(!work.contains("CRL") && !record.out.contains("cannot sign"), "{work}\n{}", record.out);
            return Ok(());
        };
        ensure!(work.contains(owed) && work.matches(reason).count() == 1, "{work}");
        record.out_has(reason)
    }

    /// Returns who must do what the work list says is owed.
    fn who_must(&self, owed: &str) -> anyhow::Result<String> {
        let work = self.json("work")?;
        let row = work["rows"].as_array().into_iter().flatten().find(|row| row["owed"].to_string().contains(owed));
        Ok(row.and_then(|row| row["by"].as_str()).with_context(|| format!("no \"{owed}\" in {work}"))?.to_owned())
    }

    /// Has the CA issue `again.crt` for her present key.
    fn certify_again(&self, credential: &str) -> anyhow::Result<()> {
        self.ends(0, &format!("credential csr {credential} --out again.csr"))?;
        let csr = pem::parse(std::fs::read(self.path("again.csr"))?)?;
        let validity = signing_validity(warifu_client::clock::now());
        let issued = self.cluster.hpki.issue_signing_certificate(csr.contents(), &["Medical Doctor"], validity)?;
        Ok(self.write("again.crt", issued)?)
    }

    /// Counts which of a batch and a single order warn of `again.crt`. Neither is submitted.
    fn warnings_of_the_same_key(&self, credential: &str) -> anyhow::Result<usize> {
        let batch = self.ends(0, "credential install --from again.crt --intermediate ca.crt --dry-run")?;
        let install = format!("credential install {credential} --certificate again.crt --intermediate ca.crt");
        self.ends(0, &format!("{install} --order-out again.json"))?;
        let approval = self.ends(0, "officer approve --order again.json --yes --json @0")?;
        std::fs::remove_file(self.path("again.json"))?;
        Ok([batch, approval].iter().filter(|ended| format!("{}{}", ended.out, ended.err).contains("SAME KEY")).count())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_desk_is_told_what_to_do_after_each_kind_of_listing() -> anyhow::Result<()> {
    let run = running_under_the_root().await?;
    let credential = run.import_through_a_pipe()?;
    let (ca, root) = (run.cluster.hpki.authority(), run.cluster.hpki.authority().root()?);
    let issuer = Certificate::parse(run.cluster.hpki.certificate_der())?;
    run.write("ca.crt", issuer.der())?;
    let (from, until) = list_times(warifu_client::clock::now());
    let hold = |held: &Certificate| {
        [Revoked { serial: *held.serial(), since: from, reason: RevocationReason::CertificateHold }]
    };
    let load = |crl: Vec<u8>| {
        run.write("next.crl", crl)?;
        run.json("crl update next.crl --issuer ca.crt +0")
    };
    run.advises(&credential, None)?;

    let hers = read_holders_certificate(&run.path("dr-1.crt"))?;
    load(ca.dated_crl(None, 2, &hold(&hers), from, until)?)?;
    run.advises(&credential, Some(("Lift the hold", "has put her certificate on hold")))?;
    assert_eq!(run.who_must("Lift the hold")?, "the CA");
    load(ca.dated_crl(None, 3, &[], from, until)?)?;
    run.advises(&credential, Some(("Resume after a hold", "is no longer in a CRL")))?;
    assert_eq!(run.who_must("Resume after a hold")?, "operator");
    let resume = format!("credential resume {credential} --json +1 +0");
    run.ends(1, &resume)?.err_has("still CANNOT SIGN: she has no usable card")?;
    run.advises(&credential, None)?;

    run.json(&format!("credential suspend {credential} --no-wait +0"))?;
    run.advises(&credential, None)?;
    load(ca.dated_crl(None, 4, &hold(&hers), from, until)?)?;
    run.ends(1, &resume)?.err_has("still CANNOT SIGN: the CA has put her certificate on hold")?;
    run.json(&format!("credential suspend {credential} --no-wait +0"))?;
    load(ca.dated_crl(None, 5, &[], from, until)?)?;
    ensure!(run.json("work")?.to_string().contains("Resume after a hold"), "her suspension hides the hold");
    run.ends(1, &resume)?.err_has("no usable card")?;

    for (number, listed) in [(2, hold(&issuer).as_slice()), (3, &[])] {
        load(root.dated_crl(None, number, listed, from, until)?)?;
        run.advises(&credential, Some(("Load the CRL of her CA", "has listed her intermediate CA")))?;
    }
    load(ca.dated_crl(None, 6, &[], from, until)?)?;
    run.advises(&credential, None)?;

    run.certify_again(&credential)?;
    ensure!(run.warnings_of_the_same_key(&credential)? == 0, "a routine renewal is warned of");
    let leaked = Revoked { serial: *hers.serial(), since: from, reason: RevocationReason::KeyCompromise };
    load(ca.dated_crl(None, 7, &[leaked], from, until)?)?;
    run.advises(&credential, Some(("Replace the leaked key", "keyCompromise")))?;
    run.ends(1, &format!("credential csr {credential} --out leaked.csr"))?.err_has("marked as leaked")?;
    let install = format!("credential install {credential} --certificate again.crt --intermediate ca.crt --json +0");
    run.ends(1, &install)?.err_has("marked as leaked")?;

    run.ends(0, "credential withdraw-mark dr-1 --order-out withdraw.json")?;
    run.approve("withdraw.json", &[2, 3])?;
    run.ends(0, "officer submit --order withdraw.json")?;
    run.advises(&credential, Some(("Renew the certificate", "a CRL has listed her certificate")))?;
    ensure!(run.warnings_of_the_same_key(&credential)? == 2, "a suspended key is certified without a warning");
    run.audit(0, "report --from yesterday --to now --out report.html --json")?;
    ensure_contains!(run.read("report.html")?, "withdrew the mark of a leaked key of holder dr-1");

    run.json("credential suspend dr-1 --reason leak --no-wait +0")?;
    run.ends(0, "credential show dr-1")?.out_has("marked by an order")
}
