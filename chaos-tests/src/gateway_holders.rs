//! Measures the time of a document at a gateway where many holders are logged in, and at one with a single holder.
//!
//! Both gateways use the same cluster and sign in turn, so that what else the machine does falls on both. Every holder
//! has an RSA-2048 key of their own. The larger gateway is then measured again while the documents of one holder hang on
//! their way to the cluster, and the cluster refuses those of another. Last, a prescription is verified before and after
//! the cluster and the gateway have loaded a large CRL. The network could hide a slow verifier, so that is timed alone too.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use aws_lc_rs::encoding::AsDer as _;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use clap::Parser;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use warifu_agent::gateway::{GatewayConfig, Running, start};
use warifu_agent::{SignedResponse, TrustConfig};
use warifu_api::ApiClient;
use warifu_client::card::{Card, CardDescription, CardError, Pin, PinEntry, PinState};
use warifu_client::clock::now;
use warifu_client::connection::Connection;
use warifu_client::verify::{Check, Verifier, VerifyOptions};
use warifu_document::sample;
use warifu_measure::{Latencies, Spread};
use warifu_pki::{CertificateSerial, Crl};
use warifu_protocol::{AuthenticatorKind, Blob, Name};
use warifu_threshold::rsa::{KeySize, SecretKey};
use warifu_trial::cluster::{LocalCluster, TrialGateway};
use warifu_trial::pki::{list_times, signing_validity};

use crate::command::{ClusterOptions, Outcome, Progress};
use crate::fixture::Fixture;
use crate::site::numbered_holder;

const PROGRESS: Progress = Progress("gateway-holders");
/// The goal: the most that the median time may grow with the holders.
const RATIO_MAX: f64 = 1.3;
/// A document that takes this long was held up: a fifth of the time for which a slow one hangs.
const HELD_UP: Duration = Duration::from_secs(3);
/// Concurrent requests of the holder whose documents are refused: several times a platform's bodies at a coordinator.
const REFUSED_AT_ONCE: usize = 16;
/// A request to the cluster hangs after this many bytes: more than an ordinary one has, and less than a slow one.
const STALL_BYTES: usize = 100 * 1024;
/// Holders that are enrolled at once. The cluster takes four dealings at a time.
const ENROLMENTS_AT_ONCE: usize = 3;
const CRL_ENTRIES: u64 = 100_000;
/// Longer than a gateway's own retries.
const DEADLINE: Duration = Duration::from_secs(60);

/// Measure the time of a document at a gateway with many holders, and compare it with that at a gateway with one.
#[derive(Debug, Parser)]
#[command(name = "gateway-holders", version)]
pub struct Options {
    /// Number of holders who log in. More would exceed the usual limit of 1,024 open files.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(3..=250))]
    pub holders: u32,
    /// Number of documents that are timed at each gateway.
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub documents: u32,
    #[command(flatten)]
    pub cluster: ClusterOptions,
}

/// The times of single documents, from the prescription's data to the signed document over HTTPS.
#[derive(Debug, Serialize)]
pub struct Report {
    holders: u32,
    one: Spread,
    many: Spread,
    /// `many` over `one`, at the median.
    ratio: f64,
    /// The other holders of the larger gateway, beside one with slow and one with refused documents.
    disturbed: Spread,
    /// `disturbed` over `many`, at the median.
    disturbed_ratio: f64,
    /// The documents that the cluster refused meanwhile.
    refused: u64,
    /// A verification with an empty CRL, and with a large one.
    verifications: [Spread; 2],
    /// The second over the first, at the median.
    crl_ratio: f64,
    /// The same two in the verifier alone, and their ratio.
    offline: [Spread; 2],
    offline_ratio: f64,
}

pub async fn run(options: &Options) -> anyhow::Result<Report> {
    let directory = options.cluster.common.working_directory(PROGRESS)?;
    let fixture = Fixture::set(directory.path(), &options.cluster.program()?).await?;
    let cluster = &fixture.cluster;
    PROGRESS.tell(&format!("enrolling {} holders", options.holders))?;
    let enrolments = stream::iter(0..options.holders).map(|number| Doctor::enrol(cluster, number));
    let mut doctors: Vec<Doctor> = enrolments.buffered(ENROLMENTS_AT_ONCE).try_collect().await?;
    PROGRESS.tell("logging in")?;
    let link = Link::open(&cluster.url()).await?;
    let one = Gateway::open(cluster, &link, "one", &mut doctors[..1]).await?;
    let many = Gateway::open(cluster, &link, "many", &mut doctors).await?;
    PROGRESS.tell("signing")?;
    let (mut of_one, mut of_many) = (Latencies::default(), Latencies::default());
    // The holders take turns, so that no cache holds only the one who signs.
    for (round, doctor) in (0..options.documents).zip(doctors.iter().cycle()) {
        let id = format!("visit-{round}");
        of_one.record(one.sign(&doctors[0].name, &id).await?);
        of_many.record(many.sign(&doctor.name, &id).await?);
    }
    PROGRESS.tell("signing beside slow and refused documents")?;
    let (disturbed, refused) = disturb(&many, &link, &doctors, options.documents).await?;
    PROGRESS.tell("verifying")?;
    let [verifications, offline] = verify(cluster, &one, &doctors[0].name, options.documents).await?;
    let [crl_ratio, offline_ratio] = [&verifications, &offline].map(|[empty, large]| large.p50_us / empty.p50_us);
    let (one, many) = (of_one.spread(), of_many.spread());
    let (ratio, disturbed_ratio) = (many.p50_us / one.p50_us, disturbed.p50_us / many.p50_us);
    Ok(Report {
        holders: options.holders,
        one,
        many,
        ratio,
        disturbed,
        disturbed_ratio,
        refused,
        verifications,
        crl_ratio,
        offline,
        offline_ratio,
    })
}

/// Times the other holders' documents beside those of two holders in trouble. Returns the number of refusals too.
async fn disturb(gateway: &Gateway, link: &Link, doctors: &[Doctor], documents: u32) -> anyhow::Result<(Spread, u64)> {
    let [slow, refused, others @ ..] = doctors else { anyhow::bail!("three holders are needed") };
    let large = format!("SJ1\n{}", "1,0123456789012345678901234567890\n".repeat(5_000));
    let large = json!({ "holder": slow.name, "csv": Blob::from(large.as_bytes()) });
    // A doctor's licence does not cover a dispensing record, which only the cluster knows.
    let prescription = gateway.answer(&refused.name, "first").await?.xml;
    let record = sample::new_dispensing(str::from_utf8(prescription.as_slice())?)?;
    let record = json!({ "holder": refused.name, "kind": "dispensing", "xml": Blob::from(record.as_bytes()) });
    let (timeouts, refusals) = (AtomicU64::new(0), AtomicU64::new(0));
    let refused_senders = (0..REFUSED_AT_ONCE).map(|number| {
        let mut record = record.clone();
        record["id"] = json!(format!("refused-{number}"));
        gateway.keep_sending(record, "wrong-role", &refusals)
    });
    let trouble = try_join_all(refused_senders.chain([gateway.keep_sending(large, "outcome-unknown", &timeouts)]));
    let measured = async {
        tokio::time::timeout(DEADLINE, link.stalled.notified()).await.context("the slow document did not hang")?;
        let mut times = Latencies::default();
        for (round, doctor) in (0..documents).zip(others.iter().cycle()) {
            times.record(gateway.sign(&doctor.name, &format!("disturbed-{round}")).await?);
        }
        anyhow::Ok(times.spread())
    };
    let spread = tokio::select! {
        spread = measured => spread?,
        ended = trouble => return Err(ended.err().context("the senders end only with an error")?),
    };
    let refusals = refusals.load(Ordering::Relaxed);
    ensure!(refusals > 0, "no document was refused; time more documents");
    Ok((spread, refusals))
}

/// Times verifications with an empty CRL, and with a large one both at the cluster and in the gateway's `[trust]`.
/// Returns the times at the gateway, and those of the verifier alone.
async fn verify(
    cluster: &LocalCluster,
    gateway: &Gateway,
    holder: &Name,
    rounds: u32,
) -> anyhow::Result<[[Spread; 2]; 2]> {
    let xml = gateway.answer(holder, "first").await?.xml;
    let body = json!({ "xml": xml });
    let measure = async || {
        let mut times = Latencies::default();
        for _ in 0..rounds {
            let started = Instant::now();
            let report: Value = gateway.client.post("/v1/verify", &body).await?;
            times.record(started.elapsed());
            ensure!(report["signatures"][0]["checks"]["revocation"] == "passed", "{report}");
            // This keeps below the coordinator's rate limit.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(times.spread())
    };
    let before = measure().await?;
    let serials = (0..CRL_ENTRIES).map(|number| CertificateSerial::new(&(1 << 56 | number).to_be_bytes()));
    let (from, until) = list_times(now());
    let (crl, file) = (
        cluster.hpki.crl(now().0, &serials.collect::<Result<Vec<_>, _>>()?, from, until)?,
        cluster.directory().join("large.crl"),
    );
    std::fs::write(&file, &crl)?;
    let trust = Some(TrustConfig { crls: vec![file.display().to_string()], ..TrustConfig::default() });
    gateway.running.replace_tenants(GatewayConfig { trust, ..gateway.config.clone() })?;
    cluster.order(warifu_desk::crl::crl_command(&crl, None)?, Some(&crl)).await?;
    warifu_testkit::until("the gateway has the CRL", async || Ok(gateway.config.state.join("crls").exists())).await?;
    let empty = cluster.hpki.crl(1, &[], from, until)?;
    Ok([[before, measure().await?], verify_offline(cluster, xml.as_slice(), [&empty, &crl], rounds)?])
}

/// Times two verifiers in turn, each with one of the CRLs.
fn verify_offline(cluster: &LocalCluster, xml: &[u8], crls: [&[u8]; 2], rounds: u32) -> anyhow::Result<[Spread; 2]> {
    let mut sides =
        crls.map(|_| (Verifier::new(VerifyOptions::default(), &[cluster.hpki.anchor()]), Latencies::default()));
    for ((verifier, _), crl) in sides.iter().zip(crls) {
        verifier.add_crl(&Crl::parse(crl)?, now())?;
    }
    for _ in 0..rounds {
        for (verifier, times) in &mut sides {
            let started = Instant::now();
            let report = verifier.verify(xml, now());
            times.record(started.elapsed());
            let checks = report.signatures.first().map(|signature| signature.checks);
            ensure!(checks.is_some_and(|checks| checks.revocation == Check::Passed), "{report}");
        }
    }
    Ok(sides.map(|(_, times)| times.spread()))
}

/// The way to the coordinator, on which large requests hang.
struct Link {
    url: String,
    stalled: Arc<Notify>,
    _task: JoinSet<()>,
}

impl Link {
    async fn open(coordinator: &str) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("https://{}", listener.local_addr()?);
        let (target, stalled) = (coordinator.trim_start_matches("https://").to_owned(), Arc::new(Notify::new()));
        let (mut task, own) = (JoinSet::new(), Arc::clone(&stalled));
        task.spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(Self::relay(near, target.clone(), Arc::clone(&own)));
            }
        });
        Ok(Self { url, stalled, _task: task })
    }

    /// Passes bytes on until either side closes, but drops those of a request beyond [`STALL_BYTES`].
    async fn relay(mut near: TcpStream, target: String, stalled: Arc<Notify>) -> std::io::Result<()> {
        let mut far = TcpStream::connect(target).await?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let (mut request, mut response, mut unanswered) = (vec![0; 16 * 1024], vec![0; 16 * 1024], 0);
        loop {
            tokio::select! {
                read = near.read(&mut request) => {
                    let length @ 1.. = read? else { return Ok(()) };
                    unanswered += length;
                    if unanswered > STALL_BYTES {
                        stalled.notify_one();
                    } else {
                        far.write_all(&request[..length]).await?;
                    }
                }
                read = far.read(&mut response) => {
                    let length @ 1.. = read? else { return Ok(()) };
                    unanswered = 0;
                    near.write_all(&response[..length]).await?;
                }
            }
        }
    }
}

/// A running gateway, and its application's client.
struct Gateway {
    client: ApiClient,
    running: Running,
    config: GatewayConfig,
}

impl Gateway {
    /// Starts a gateway. Each doctor logs in and signs once, because a session's first document costs an extra request.
    async fn open(cluster: &LocalCluster, link: &Link, name: &str, doctors: &mut [Doctor]) -> anyhow::Result<Self> {
        let TrialGateway { mut config, ca_file, .. } =
            TrialGateway::create(cluster, &cluster.directory().join(name)).await?;
        let application = cluster.identity(LocalCluster::CLIENT_CLINIC);
        config.coordinators.urls = vec![link.url.clone()];
        config.https.mutual_listen = Some(([127, 0, 0, 1], 0).into());
        config.applications[0].spki = Some(application.spki);
        let running = start(config.clone()).await?;
        let facility = LocalCluster::CLINIC.parse()?;
        for doctor in doctors.iter_mut() {
            running.log_in(&facility, &doctor.name, &mut doctor.card, &Pin::on_reader()).await?;
        }
        let connection = Connection {
            url: running.mutual_address.map(|address| format!("https://{address}")),
            ca: Some(ca_file),
            certificate: Some(application.files.certificate.clone()),
            key: Some(application.files.key.clone()),
            proxy: None,
            timeout: DEADLINE,
        };
        let gateway = Self { client: connection.client()?, running, config };
        for doctor in doctors.iter() {
            gateway.sign(&doctor.name, "first").await?;
        }
        let status: Value = gateway.client.get("/v1/status").await?;
        let sessions = status["sessions"].as_array().map_or(0, Vec::len);
        ensure!(sessions == doctors.len(), "the gateway has {sessions} sessions for {} holders", doctors.len());
        Ok(gateway)
    }

    async fn answer(&self, holder: &Name, id: &str) -> anyhow::Result<SignedResponse> {
        let document = json!({ "holder": holder, "id": id, "csv": Blob::from(sample::prescription_data().as_bytes()) });
        self.client.post("/v1/sign", &document).await.with_context(|| format!("document {id} of {holder}"))
    }

    /// Sends a document again and again, and counts its failures. It ends only if one has another code.
    async fn keep_sending(&self, document: Value, code: &str, count: &AtomicU64) -> anyhow::Result<()> {
        let batch = json!({ "documents": [document] });
        loop {
            let answer: Value = self.client.post("/v1/sign-batch", &batch).await?;
            let found = &answer["results"][0]["code"];
            // A request gets `busy` if it has waited too long behind the holder's others.
            ensure!(found == code || found == "busy", "a document did not fail with {code}: {answer}");
            count.fetch_add(u64::from(found == code), Ordering::Relaxed);
        }
    }

    async fn sign(&self, holder: &Name, id: &str) -> anyhow::Result<Duration> {
        let started = Instant::now();
        let answer = self.answer(holder, id).await?;
        let time = started.elapsed();
        let signer = answer.signer.context("the answer names no signer")?;
        let is_expected = signer.holder.as_ref() == Some(holder) && signer.suite.as_deref() == Some("rsa-2048");
        ensure!(is_expected, "a document of {holder} was signed by {signer:?}");
        Ok(time)
    }
}

struct Doctor {
    name: Name,
    card: CardInMemory,
}

impl Doctor {
    /// Imports a new RSA key, has it certified, and binds a card.
    async fn enrol(cluster: &LocalCluster, number: u32) -> anyhow::Result<Self> {
        let holder = numbered_holder("dr", number.into())?;
        let key = tokio::task::spawn_blocking(|| SecretKey::generate(KeySize::Rsa2048, &mut rand::rngs::OsRng)).await?;
        let credential = cluster.import(&holder, key).await?;
        cluster.certify(credential, &["Medical Doctor"]).await?;
        let key = EcdsaKeyPair::generate(&ECDSA_P384_SHA384_FIXED_SIGNING)?;
        let serial = CertificateSerial::new(&(1 << 32 | u64::from(number)).to_be_bytes()[3..])?;
        let spki = key.public_key().as_der()?;
        let certificate =
            cluster.jpki.issue_card_certificate_at(None, spki.as_ref(), &serial, signing_validity(now()))?;
        let mut card = CardInMemory { key, certificate };
        cluster.bind(credential, &mut card, &Pin::on_reader()).await?;
        Ok(Self { name: holder.holder, card })
    }
}

/// A card without a PIN. A trial card derives a key from its PIN at each use, which would be most of the set-up's time.
struct CardInMemory {
    key: EcdsaKeyPair,
    certificate: Vec<u8>,
}

impl Card for CardInMemory {
    fn describe(&self) -> CardDescription {
        CardDescription {
            name: "benchmark card".to_owned(),
            location: "memory".to_owned(),
            trial: true,
            kind: Some(AuthenticatorKind::MyNumberCard),
            pin_state: PinState::Fresh,
            pin_entry: PinEntry::Reader,
        }
    }

    fn certificate(&mut self) -> Result<Vec<u8>, CardError> {
        Ok(self.certificate.clone())
    }

    fn sign(&mut self, _: &Pin, message: &[u8]) -> Result<Vec<u8>, CardError> {
        let signature = self.key.sign(&SystemRandom::new(), message);
        Ok(signature.map_err(|_| CardError::Crypto { doing: "signing with a benchmark card" })?.as_ref().to_vec())
    }
}

impl Outcome for Report {
    fn passes(&self) -> bool {
        self.ratio.max(self.disturbed_ratio).max(self.crl_ratio).max(self.offline_ratio) <= RATIO_MAX
            && self.disturbed.max_us < HELD_UP.as_secs_f64() * 1e6
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { holders, one, many, ratio, disturbed, disturbed_ratio, refused, verifications, crl_ratio, .. } =
            self;
        writeln!(f, "{} documents at each gateway, with RSA-2048 keys", one.count)?;
        writeln!(f, "  {:>4} holder logged in   {one}", 1)?;
        writeln!(f, "  {holders:>4} holders logged in  {many}")?;
        writeln!(f, "  beside a slow document and {refused} refused ones  {disturbed}")?;
        writeln!(f, "  a verification with an empty CRL  {}", verifications[0])?;
        writeln!(f, "  with CRLs of {CRL_ENTRIES} entries, {crl_ratio:.2} times as long  {}", verifications[1])?;
        writeln!(f, "  the verifier alone with an empty CRL  {}", self.offline[0])?;
        writeln!(f, "  with {CRL_ENTRIES} entries, {:.2} times as long  {}", self.offline_ratio, self.offline[1])?;
        let verdict = if self.passes() { "passed" } else { "FAILED" };
        write!(
            f,
            "{verdict}: the median grows by a factor of {ratio:.2} with the holders, and of {disturbed_ratio:.2} with slow \
             and refused documents; each must be at most {RATIO_MAX}, and no document beside those may take {HELD_UP:?}"
        )
    }
}
