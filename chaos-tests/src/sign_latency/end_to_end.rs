//! End-to-end signing: documents go to the coordinator over HTTPS and come back signed.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use serde::Serialize;
use warifu_api::{SignBody, SignDocument, SignResult};
use warifu_client::clock::now;
use warifu_client::terminal::check_answer;
use warifu_document::{canonical_digest, sample};
use warifu_measure::{Latencies, PerDocument, Spread};
use warifu_prescription::{SignatureFields, render};
use warifu_protocol::{DocumentKind, Request, SignedRequest, UnixMillis};
use warifu_trial::cluster::{Call, LoadGenerator, OpenSession};

use crate::fixture::{Fixture, document_id};
use crate::numbers::Numbers;

/// Documents signed before those that are measured: connections are open, and the coordinator has commitments of every
/// node.
const WARM_UP: u32 = 40;
/// Sessions that callers share: enough numbers for all that they have signed.
pub(super) const SESSIONS: usize = 4;
/// Time for which throughput runs before it is measured.
const WARM_UP_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Serialize)]
pub struct Sequential {
    /// From the request to the whole answer, at the client.
    pub call: Spread,
    /// The terminal's own work before: parsing, digest, the request's signature.
    pub terminal: Spread,
    /// Documents for which more than one set of sites was asked.
    pub retried: u64,
    /// Bytes of a document before and after.
    pub document_bytes: [usize; 2],
}

/// Callers that do not wait for each other.
#[derive(Debug, Clone, Serialize)]
pub struct Throughput {
    pub clients: u32,
    pub batch: u32,
    pub documents_per_second: f64,
    /// From the request of a call to its whole answer.
    pub call: Spread,
    /// Documents for which more than one set of sites was asked.
    pub retried: u64,
    pub cost: PerDocument,
}

impl fmt::Display for Throughput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { clients, batch, documents_per_second, .. } = self;
        write!(f, "{clients:>2} clients with {batch:>2} a request: {documents_per_second:.0} documents/s")
    }
}

/// One call: its time, and what came back.
struct Called {
    preparing: Duration,
    time: Duration,
    prepared: Vec<SignDocument>,
    results: Vec<SignResult>,
}

/// Has one document signed, checks it as a terminal does, and gives the bytes that the sites signed.
pub(super) async fn signed_bytes(session: &mut OpenSession) -> anyhow::Result<Vec<u8>> {
    let first = session.file.take_seqs(1, now())?;
    let called = call(session, first, 1).await?;
    let request = &called.prepared[0].request.request;
    let SignResult::Signed { xml, signature, .. } = &called.results[0] else { bail!(failure(&called.results)) };
    let certificate = check_answer(&called.prepared[0].xml, request, xml, signature.as_slice(), &session.anchors, &[])?;
    let fields = SignatureFields {
        kind: request.kind,
        request: request.hash(),
        document: request.digest,
        signing_time: request.signing_time,
        certificate: certificate.der(),
    };
    Ok(render(&fields)?.signed_info)
}

/// Signs `count` documents one after the other, and checks each as a terminal does, outside of the time that is
/// measured.
pub(super) async fn sequential(session: &mut OpenSession, count: u32) -> anyhow::Result<Sequential> {
    let first = session.file.take_seqs(WARM_UP + count, now())?;
    let (mut latencies, mut terminal, mut retried, mut document_bytes) =
        (Latencies::default(), Latencies::default(), 0, [0; 2]);
    for round in 0..WARM_UP + count {
        let called = call(session, first + round, 1).await?;
        let (sent, result) = (&called.prepared[0], &called.results[0]);
        let SignResult::Signed { xml, signature, attempts, .. } = result else { bail!(failure(&called.results)) };
        check_answer(&sent.xml, &sent.request.request, xml, signature.as_slice(), &session.anchors, &[])?;
        document_bytes = [sent.xml.len(), xml.len()];
        if round >= WARM_UP {
            latencies.record(called.time);
            terminal.record(called.preparing);
            retried += u64::from(*attempts > 1);
        }
    }
    Ok(Sequential { call: latencies.spread(), terminal: terminal.spread(), retried, document_bytes })
}

/// Lets `clients` callers send `batch` documents a call, each its next call when it has the answer to its last, for
/// `time`. Ends early when the sessions' numbers are spent, and late for callers that had no answer in that time: their
/// first counts.
pub(crate) async fn throughput(
    fixture: &Fixture,
    sessions: Vec<OpenSession>,
    callers: (u32, u32),
    time: Duration,
) -> anyhow::Result<Throughput> {
    saturate(fixture, &Numbers::of(sessions)?, callers, (WARM_UP_TIME, time)).await
}

/// As [`throughput`], under numbers that others use too.
pub(super) async fn saturate(
    fixture: &Fixture,
    numbers: &Numbers,
    (clients, batch): (u32, u32),
    (warm_up, time): (Duration, Duration),
) -> anyhow::Result<Throughput> {
    let from = Instant::now() + warm_up;
    let until = from + time;
    // However slow the cluster is, each caller makes one call after the warm-up.
    let rest_after = move |call: &Call<anyhow::Result<Signed>>| {
        let goes_on = call.ended.into_std() < until || call.scheduled.into_std() < from;
        (goes_on && call.outcome.is_ok()).then_some(Duration::ZERO)
    };
    let start_caller = |caller| {
        let numbers = numbers.clone();
        LoadGenerator::closed_loop(rest_after, move || {
            let (session, seq) = numbers.take(caller, batch)?;
            Some(async move { sign(&session, seq, batch).await })
        })
    };
    let callers = Vec::from_iter((0..clients as usize).map(start_caller));
    tokio::time::sleep_until(from.into()).await;
    let before = fixture.spent();
    let mut latencies = Latencies::default();
    let mut retried = 0;
    let mut documents = 0.0;
    let mut rate = 0.0;
    for caller in callers {
        let mut measured = 0;
        let mut took = Duration::ZERO;
        for call in caller.join().await.context("a caller panicked")? {
            let signed = call.outcome?;
            let began = call.scheduled.into_std();
            let ended = call.ended.into_std();
            documents += f64::from(batch) * (ended - began.max(from)).div_duration_f64(ended - began);
            // Whole calls and their own time: one that began before would count for more than was done since.
            if began >= from && (ended <= until || measured == 0) {
                latencies.record(signed.time);
                measured += batch;
                retried += signed.retried;
                took += ended - began;
            }
        }
        ensure!(measured > 0, "the sessions ran out of request numbers before the measurement began");
        rate += f64::from(measured) / took.as_secs_f64();
    }
    let cost = fixture.spent().since(before, documents as u64);
    Ok(Throughput { clients, batch, documents_per_second: rate, call: latencies.spread(), retried, cost })
}

/// A call whose documents were all signed.
pub(crate) struct Signed {
    /// From the request to the whole answer.
    pub(super) time: Duration,
    /// The most sets of sites that were asked for one of them.
    pub(crate) sets: u32,
    /// Documents for which more than one set was asked.
    retried: u64,
}

/// Has `count` documents signed, from this number on.
pub(crate) async fn sign(session: &OpenSession, seq: u32, count: u32) -> anyhow::Result<Signed> {
    let called = call(session, seq, count).await?;
    let mut sets = 0;
    let mut retried = 0;
    for result in &called.results {
        let SignResult::Signed { attempts, .. } = result else { bail!(failure(&called.results)) };
        sets = sets.max(*attempts);
        retried += u64::from(*attempts > 1);
    }
    Ok(Signed { time: called.time, sets, retried })
}

async fn call(session: &OpenSession, first_seq: u32, count: u32) -> anyhow::Result<Called> {
    let start = Instant::now();
    let (id, kind, signing_time) = (session.session(), DocumentKind::Prescription, UnixMillis(now().as_secs() * 1000));
    let (mut texts, mut requests) = (Vec::new(), Vec::new());
    for seq in first_seq..first_seq + count {
        let reference = document_id();
        let xml = sample::prescription(&reference);
        let digest = canonical_digest(xml.as_bytes(), kind)?;
        requests.push(Request { session: id, seq, kind, document_id: reference.parse()?, digest, signing_time });
        texts.push(xml);
    }
    let signed = SignedRequest::sign_all(requests, |message| session.file.secret.key.sign(message))?;
    let documents = texts.into_iter().zip(signed).map(|(xml, request)| SignDocument { xml, request }).collect();
    let body = SignBody { documents };
    let preparing = start.elapsed();
    let start = Instant::now();
    let results = session.client.sign(&body).await?.results;
    let (time, prepared) = (start.elapsed(), body.documents);
    ensure!(results.len() == prepared.len(), "{} results for {} documents", results.len(), prepared.len());
    Ok(Called { preparing, time, prepared, results })
}

fn failure(results: &[SignResult]) -> String {
    let problem = results.iter().find_map(|result| match result {
        SignResult::Failed { problem, .. } => Some(problem),
        SignResult::Signed { .. } => None,
    });
    problem.map_or_else(
        || "a document was not signed".to_owned(),
        |problem| format!("a document was not signed: {problem:?}"),
    )
}
