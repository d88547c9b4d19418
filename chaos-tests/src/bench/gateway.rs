//! Measures the time of a document at a gateway where many holders are logged in, and at one with a single holder.
//!
//! Both gateways use the same cluster and sign in turn, so that what else the machine does falls on both. Every holder
//! has an RSA-2048 key of their own. The larger gateway is then measured again while the documents of one holder hang on
//! their way to the cluster, and the cluster refuses those of another. Last, a prescription is verified before and after
//! the cluster and the gateway have loaded a large CRL. The network could hide a slow verifier, so that is timed alone too.

mod data_check;

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use warifu_agent::gateway::{GatewayConfig, Running, start};
use warifu_agent::{SignedResponse, TrustConfig};
use warifu_api::ApiClient;
use warifu_client::clock::now;
use warifu_client::verify::{Check, Verifier, VerifyOptions};
use warifu_document::sample;
use warifu_pki::{CertificateSerial, Crl};
use warifu_protocol::{Blob, Name};
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::{Holder, LocalCluster, TrialGateway};
use warifu_trial::pki::list_times;

use super::Bench;
use super::measuring::{medians, millis};
use crate::fixture::{new_holder, physician};
use crate::half_faults::accept_all;
use crate::report::Goal::AtMost;
use crate::report::Report;

/// The most that a median time may grow with the holders, their trouble, or the CRL.
const GROWTH_MAX: f64 = 1.3;
/// A document that takes this long was held up: a fifth of the time for which a slow one hangs.
const HELD_UP_MILLIS: f64 = 3_000.0;
/// Concurrent requests of the holder whose documents are refused: several times a platform's bodies at a coordinator.
const REFUSED_AT_ONCE: usize = 16;
/// A request to the cluster hangs after this many bytes: more than an ordinary one has, and less than a slow one.
const STALL_BYTES: usize = 100 * 1024;
/// Holders that are enrolled at once. The cluster takes four dealings at a time.
const ENROLMENTS_AT_ONCE: usize = 3;
const CRL_ENTRIES: u64 = 100_000;
/// Longer than a gateway's own retries.
const DEADLINE: Duration = Duration::from_secs(60);

pub(super) async fn run(bench: &Bench, report: &mut Report) -> anyhow::Result<()> {
    let (holders, documents) = (bench.sizes.size, bench.sizes.samples);
    ensure!((3..=250).contains(&holders), "--size must be from 3 to 250, as more would exceed 1,024 open files");
    let fixture = bench.start("cluster").await?;
    let cluster = &fixture.cluster;
    report.section(format!("documents at a gateway with one holder, and with {holders}"));
    let enrolments = stream::iter(0..holders).map(|number| Doctor::enrol(cluster, number));
    let doctors: Vec<Doctor> = enrolments.buffered(ENROLMENTS_AT_ONCE).try_collect().await?;
    let link = Link::open(&cluster.url()).await?;
    let one = Gateway::open(cluster, &link.url, "one", &doctors[..1]).await?;
    let many = Gateway::open(cluster, &link.url, "many", &doctors).await?;
    // The holders take turns, so that no cache holds only the one who signs.
    let round = async |number: u32| {
        let (id, doctor) = (format!("visit-{number}"), &doctors[number as usize % doctors.len()]);
        Ok([one.sign(&doctors[0].name, &id).await?, many.sign(&doctor.name, &id).await?])
    };
    let times = medians(0, documents, round).await?;
    report.require_growth("a document", times, "ms", GROWTH_MAX);

    report.section("beside slow and refused documents");
    let [median, slowest] = disturb(&many, &link, &doctors, documents).await?;
    report.require("a document, relative to before", median / times[1], "times", AtMost(GROWTH_MAX));
    report.require("the slowest", slowest, "ms", AtMost(HELD_UP_MILLIS));

    // The largest documents would hang on the link.
    let direct = Gateway::open(cluster, &cluster.url(), "direct", &doctors[..1]).await?;
    data_check::run(&direct, &doctors[0].name, documents, report).await?;

    report.section(format!("verifications with an empty CRL, and with {CRL_ENTRIES} entries"));
    verify(cluster, &one, &doctors[0].name, documents, report).await
}

/// Returns the median and the longest milliseconds of the other holders' documents, beside two holders in trouble.
async fn disturb(gateway: &Gateway, link: &Link, doctors: &[Doctor], documents: u32) -> anyhow::Result<[f64; 2]> {
    let [slow, refused, others @ ..] = doctors else { anyhow::bail!("three holders are needed") };
    let large = sample::prescription_data().to_owned() + &"302,1,012345678901234567890123456\n".repeat(5_000);
    let large = json!({ "holder": slow.name, "csv": Blob::from(large.as_bytes()) });
    // A doctor's licence does not cover a dispensing record, which only the cluster knows. The gateway
    // would refuse the sample first, because it names another pharmacy.
    let prescription = gateway.answer(&refused.name, "first").await?.xml;
    let record = sample::new_dispensing(str::from_utf8(prescription.as_slice())?)?;
    let xml = Blob::from(record.as_bytes());
    let record = json!({ "holder": refused.name, "kind": "dispensing", "xml": xml, "waive": ["facility"] });
    let (timeouts, refusals) = (Cell::new(0), Cell::new(0));
    let refused_senders = (0..REFUSED_AT_ONCE).map(|number| {
        let mut record = record.clone();
        record["id"] = json!(format!("refused-{number}"));
        gateway.keep_sending(record, "wrong-role", &refusals)
    });
    let trouble = try_join_all(refused_senders.chain([gateway.keep_sending(large, "outcome-unknown", &timeouts)]));
    let measured = async {
        tokio::time::timeout(DEADLINE, link.stalled.notified()).await.context("the slow document did not hang")?;
        let mut times = Vec::new();
        for (round, doctor) in (0..documents).zip(others.iter().cycle()) {
            times.push(gateway.sign(&doctor.name, &format!("disturbed-{round}")).await?);
        }
        anyhow::Ok(times)
    };
    let times = tokio::select! {
        times = measured => times?,
        ended = trouble => return Err(ended.err().context("the senders end only with an error")?),
    };
    ensure!(refusals.get() > 0, "no document was refused; time more documents");
    Ok([warifu_measure::median(&times), times.into_iter().fold(0.0, f64::max)])
}

/// Times verifications with an empty CRL, and with a large one both at the cluster and in the gateway's `[trust]`.
async fn verify(
    cluster: &LocalCluster,
    gateway: &Gateway,
    holder: &Name,
    rounds: u32,
    report: &mut Report,
) -> anyhow::Result<()> {
    let xml = gateway.answer(holder, "first").await?.xml;
    let body = json!({ "xml": xml });
    let at_gateway = async |_| {
        let verify = async {
            let verdict: Value = gateway.client.post("/v1/verify", &body).await?;
            ensure!(verdict["signatures"][0]["checks"]["revocation"] == "passed", "{verdict}");
            anyhow::Ok(())
        };
        // This keeps below the coordinator's rate limit.
        tokio::time::sleep(Duration::from_millis(10)).await;
        Ok([millis(verify).await?])
    };
    let [before] = medians(0, rounds, &at_gateway).await?;
    let serials = (0..CRL_ENTRIES).map(|number| CertificateSerial::new(&(1 << 56 | number).to_be_bytes()));
    let (from, until) = list_times(now());
    let crl = cluster.hpki.crl(now().0, &serials.collect::<Result<Vec<_>, _>>()?, from, until)?;
    let file = cluster.directory().join("large.crl");
    std::fs::write(&file, &crl)?;
    let trust = Some(TrustConfig { crls: vec![file.display().to_string()], ..TrustConfig::default() });
    gateway.running.replace_tenants(GatewayConfig { trust, ..gateway.config.clone() })?;
    cluster.order(warifu_desk::crl::crl_command(&crl, None)?, Some(&crl)).await?;
    warifu_testkit::until("the gateway has the CRL", async || Ok(gateway.config.state.join("crls").exists())).await?;
    let [after] = medians(0, rounds, &at_gateway).await?;
    report.require_growth("at the gateway", [before, after], "ms", GROWTH_MAX);

    let verifier_with = |crl: &[u8]| {
        let verifier = Verifier::new(VerifyOptions::default(), &[cluster.hpki.anchor()]);
        verifier.add_crl(&Crl::parse(crl)?, now())?;
        anyhow::Ok(verifier)
    };
    let (empty, large) = (verifier_with(&cluster.hpki.crl(1, &[], from, until)?)?, verifier_with(&crl)?);
    let verify = async |verifier: &Verifier| {
        let verdict = verifier.verify(xml.as_slice(), now());
        ensure!(verdict.signatures.first().is_some_and(|it| it.checks.revocation == Check::Passed), "{verdict}");
        anyhow::Ok(())
    };
    let round = async |_| Ok([millis(verify(&empty)).await?, millis(verify(&large)).await?]);
    report.require_growth("in the verifier alone", medians(0, rounds, round).await?, "ms", GROWTH_MAX);
    Ok(())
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
        let own = Arc::clone(&stalled);
        let task = accept_all(listener, move |near| Self::relay(near, target.clone(), Arc::clone(&own)));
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
    async fn open(cluster: &LocalCluster, url: &str, name: &str, doctors: &[Doctor]) -> anyhow::Result<Self> {
        let TrialGateway { mut config, ca_file, .. } =
            TrialGateway::create(cluster, &cluster.directory().join(name)).await?;
        let application = cluster.identity(LocalCluster::CLIENT_CLINIC);
        config.coordinators.urls = vec![url.to_owned()];
        config.https.mutual_listen = Some(([127, 0, 0, 1], 0).into());
        config.applications[0].spki = Some(application.spki);
        let running = start(config.clone()).await?;
        let facility = LocalCluster::CLINIC.parse()?;
        for Doctor { name, holder } in doctors {
            running.log_in(&facility, name, &mut holder.card()?, &holder.pin()?).await?;
        }
        let url = format!("https://{}", running.mutual_address.context("the gateway has no mutual TLS")?);
        let gateway = Self { client: application.connection(&url, &ca_file, DEADLINE).client()?, running, config };
        for doctor in doctors {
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
    async fn keep_sending(&self, document: Value, code: &str, count: &Cell<u64>) -> anyhow::Result<()> {
        let batch = json!({ "documents": [document] });
        loop {
            let answer: Value = self.client.post("/v1/sign-batch", &batch).await?;
            let found = &answer["results"][0]["code"];
            // A request gets `busy` if it has waited too long behind the holder's others.
            ensure!(found == code || found == "busy", "a document did not fail with {code}: {answer}");
            count.update(|count| count + u64::from(found == code));
        }
    }

    /// Returns the milliseconds from the prescription's data to the signed document.
    async fn sign(&self, holder: &Name, id: &str) -> anyhow::Result<f64> {
        let started = Instant::now();
        let answer = self.answer(holder, id).await?;
        let time = started.elapsed();
        let signer = answer.signer.context("the answer names no signer")?;
        let is_expected = signer.holder.as_ref() == Some(holder) && signer.suite.as_deref() == Some("rsa-2048");
        ensure!(is_expected, "a document of {holder} was signed by {signer:?}");
        Ok(1e3 * time.as_secs_f64())
    }
}

struct Doctor {
    name: Name,
    holder: Holder,
}

impl Doctor {
    async fn enrol(cluster: &LocalCluster, number: u32) -> anyhow::Result<Self> {
        let name = format!("dr-{number}");
        Ok(Self { name: new_holder(&name)?.holder, holder: physician(cluster, &name, Some(KeySize::Rsa2048)).await? })
    }
}
