//! Logins by OCSP, with `openssl ocsp` as the responder.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use warifu_api::ProblemCode;
use warifu_client::card::{Card as _, SoftwareCard};
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::files::{self, MODE_PUBLIC};
use warifu_client::keys::KeyKind;
use warifu_pki::Certificate;
use warifu_protocol::DocumentKind;
use warifu_testkit::{ensure_contains, eventually, http};
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterOptions, OcspCa};
use warifu_trial::pki::list_times;

use crate::cluster::commands::until_all_applied;
use crate::cluster::{DOCTOR, NODES, READY, Running, THRESHOLD, prescription};
use crate::support::command::Ends as _;

/// Starts a cluster whose two CAs of My Number Cards go by OCSP. Nothing answers for them yet.
pub(super) async fn running_by_ocsp() -> anyhow::Result<Running> {
    let (directory, options) = Running::options(NODES, THRESHOLD.0)?;
    let options = LocalClusterOptions { by_ocsp: &[OcspCa::Cards, OcspCa::Applicants], ..options };
    let mut run = Running::start(LocalCluster::found(&options)?, directory).await?;
    run.cluster.stop_responders();
    Ok(run)
}

/// `openssl ocsp` as the responder of one trial CA, which has certified its key.
///
/// OpenSSL's own server listens on every interface. So this one listens on loopback, and runs OpenSSL for each request.
pub(super) struct OpensslResponder {
    directory: PathBuf,
    /// Each serial number that the CA knows, with the status and the revocation of its line in OpenSSL's index.
    index: BTreeMap<String, (char, String)>,
    serving: JoinHandle<()>,
}

impl OpensslResponder {
    /// `life` is OpenSSL's option for the answers' nextUpdate.
    pub(super) async fn start(run: &Running, ca: OcspCa, life: &'static str) -> anyhow::Result<Self> {
        let directory = ca.directory(run.cluster.directory());
        let certify = "req -config /dev/null -x509 -CA ca.crt -CAkey ca.key -newkey rsa:2048 -nodes -keyout responder.key \
            -out responder.crt -subj /CN=responder -addext keyUsage=critical,digitalSignature \
            -addext extendedKeyUsage=OCSPSigning -addext noCheck=ignored";
        openssl(&directory, certify)?;
        fs::write(directory.join("index.txt"), "")?;
        let listener = TcpListener::bind(run.cluster.responder_address(ca).context("the CA goes by CRLs")?).await?;
        let home = directory.clone();
        let serving = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // A client may hang up.
                let _ = answer(stream, &home, life).await;
            }
        });
        Ok(Self { directory, index: BTreeMap::new(), serving })
    }

    /// Answers `good` about this card from now on. OpenSSL answers `unknown` about any other.
    pub(super) fn learn(&mut self, card: &Path) -> anyhow::Result<()> {
        self.record(card, 'V', String::new())
    }

    /// Answers `revoked` with this reason, such as `superseded`.
    pub(super) fn revoke(&mut self, card: &Path, reason: &str) -> anyhow::Result<()> {
        // OpenSSL takes the time as UTC, so that of Japan is turned back.
        let since = now().minus(9 * warifu_testkit::HOUR).format_in_japan("%y%m%d%H%M%SZ");
        self.record(card, 'R', format!("{since},{reason}"))
    }

    /// Closes the port.
    pub(super) async fn stop(self) {
        self.serving.abort();
        let _ = self.serving.await;
    }

    fn record(&mut self, card: &Path, status: char, revocation: String) -> anyhow::Result<()> {
        let certificate = Certificate::parse(&SoftwareCard::open(card)?.certificate()?)?;
        self.index.insert(hex::encode_upper(certificate.serial().as_bytes()), (status, revocation));
        let mut text = String::new();
        for (serial, (status, revocation)) in &self.index {
            writeln!(text, "{status}\t491231235959Z\t{revocation}\t{serial}\tunknown\t/CN={serial}")?;
        }
        Ok(files::replace(&self.directory.join("index.txt"), text.as_bytes(), MODE_PUBLIC)?)
    }
}

async fn answer(mut stream: TcpStream, directory: &Path, life: &str) -> anyhow::Result<()> {
    fs::write(directory.join("request.der"), http::Message::receive(&mut stream).await?.body)?;
    let line = format!(
        "ocsp -index index.txt -CA ca.crt -rsigner responder.crt -rkey responder.key {life} -reqin request.der \
         -respout answer.der -noverify"
    );
    openssl(directory, &line).expect("OpenSSL answers");
    let headers = ["content-type: application/ocsp-response", "connection: close"];
    Ok(stream.write_all(&http::response(200, &headers, &fs::read(directory.join("answer.der"))?)).await?)
}

fn openssl(directory: &Path, line: &str) -> anyhow::Result<()> {
    let mut command = Command::new("openssl");
    tokio::task::block_in_place(|| command.args(line.split_whitespace()).current_dir(directory).ends(0).map(drop))
}

impl Running {
    /// Checks that a login is refused with this code, and returns the text.
    async fn refused_login(&self, holder: &Holder, code: ProblemCode) -> anyhow::Result<String> {
        let file = self.path(format!("refused-{}.json", now().0));
        let opening = holder.prepare_login(self.cluster.genesis(), &file, KeyKind::Ed25519, 1)?;
        let refusal = self.cluster.client(holder.client, READY)?.open_session(&opening).await.err();
        let refusal = refusal.context("the login succeeded")?;
        ensure!(refusal.is(code), "not {code:?}: {refusal}");
        Ok(refusal.to_string())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_closes_a_session_and_an_outage_stops_only_cards_without_an_answer() -> anyhow::Result<()> {
    let run = running_by_ocsp().await?;
    let never_asked = bound_before_ocsp(&run).await?;
    let mut responder = OpensslResponder::start(&run, OcspCa::Cards, "-ndays 1").await?;
    let (robbed, doctor) = (equipped(&run, "robbed").await?, equipped(&run, "doctor").await?);
    // On a busy machine, OpenSSL can miss the coordinator's deadline. So each step that needs its answer is repeated.
    let bind =
        async |holder: &Holder| Ok(run.cluster.bind(holder.credential, &mut holder.card()?, &holder.pin()?).await?);
    eventually(async || {
        let unknown: anyhow::Error = bind(&doctor).await.err().context("the card is bound")?;
        ensure_contains!(format!("{unknown:#}"), "does not know the card");
        Ok(())
    })
    .await?;
    for holder in [&robbed, &doctor] {
        responder.learn(&holder.card_file)?;
        eventually(async || bind(holder).await).await?;
    }

    let mut session = run.log_in(&robbed, "robbed.json", 10).await?;
    session.sign(prescription(1), DocumentKind::Prescription).await?;
    responder.revoke(&robbed.card_file, "keyCompromise")?;
    eventually(async || run.refused_login(&robbed, ProblemCode::CardRevoked).await).await?;
    until_all_applied(&run.cluster).await?;
    let closed = session.sign(prescription(2), DocumentKind::Prescription).await.err().context("it signs on")?;
    ensure_contains!(chain(&closed), "the session is closed");

    let mut session = run.log_in(&doctor, "before.json", 10).await?;
    responder.stop().await;
    run.must_be_valid(session.sign(prescription(3), DocumentKind::Prescription).await?.xml)?;
    run.sign_as(&doctor, "during").await?;
    run.proves("during").await?;
    run.refused_login(&robbed, ProblemCode::CardRevoked).await?;
    let missing = run.refused_login(&never_asked, ProblemCode::OcspMissing).await?;
    ensure_contains!(missing, "the OCSP responder cannot be reached");
    Ok(())
}

/// Binds a card while its CA goes by CRLs, so that the cluster has no answer about it.
async fn bound_before_ocsp(run: &Running) -> anyhow::Result<Holder> {
    let holder = equipped(run, "earlier").await?;
    let ca = Certificate::parse(run.cluster.jpki.certificate_der())?.spki_hash();
    for (source, cause) in [("--ocsp", "has this source already"), ("--crls", "none is loaded")] {
        let refused = run.change("refused", &format!("anchors status {ca} {source}")).err();
        ensure_contains!(format!("{:#}", refused.context("the order is written")?), cause);
    }
    let (from, until) = list_times(now());
    run.load_crl(&run.cluster.jpki.crl(1, &[], from, until)?).await?;
    until_all_applied(&run.cluster).await?;
    run.change("by-crls", &format!("anchors status {ca} --crls"))?;
    let holder = run.bound(holder).await?;
    run.change("by-ocsp", &format!("anchors status {ca} --ocsp"))?;
    Ok(holder)
}

async fn equipped(run: &Running, name: &str) -> anyhow::Result<Holder> {
    run.equip(name, run.certified(name, DOCTOR).await?)
}
