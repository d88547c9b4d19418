//! One request for signatures. Its parts are apart, so that a terminal's own work can stay out of a measured time.

use std::ops::Range;
use std::time::Instant;

use anyhow::{bail, ensure};
use warifu_api::{ApiClient, SignBody, SignDocument, SignResult};
use warifu_client::clock::now;
use warifu_client::terminal::{Prepared, TerminalError, check_answer};
use warifu_document::{canonical_digest, sample};
use warifu_protocol::{Blob, DocumentKind, Request, SessionId, SignedRequest, UnixMillis};
use warifu_trial::cluster::{OpenSession, document_id};

use crate::fixture::new_prescription;

/// Makes a request with a new prescription for each of these numbers. `sign` signs with the session's key.
pub(crate) fn prepare(
    session: SessionId,
    numbers: Range<u32>,
    sign: impl FnOnce(&[u8]) -> anyhow::Result<Blob>,
) -> anyhow::Result<SignBody> {
    let (kind, signing_time) = (DocumentKind::Prescription, UnixMillis(now().as_secs() * 1000));
    let (mut texts, mut requests) = (Vec::new(), Vec::new());
    for seq in numbers {
        let reference = document_id();
        let xml = sample::prescription(reference.as_str());
        let digest = canonical_digest(xml.as_bytes(), kind)?;
        requests.push(Request { session, seq, kind, document_id: reference, digest, signing_time });
        texts.push(xml);
    }
    let signed = SignedRequest::sign_all(requests, sign)?;
    Ok(SignBody {
        documents: texts.into_iter().zip(signed).map(|(xml, request)| SignDocument::new(xml, request)).collect(),
    })
}

fn prepare_in(session: &OpenSession, numbers: Range<u32>) -> anyhow::Result<SignBody> {
    prepare(session.session(), numbers, |message| Ok(session.file.secret.key.sign(message)?))
}

/// Prepares a new prescription under this number, as a terminal that checks the answer does.
pub(crate) fn prepare_checked(session: &OpenSession, seq: u32) -> Result<Prepared, TerminalError> {
    let key = &session.file.secret.key;
    Prepared::new(new_prescription(), DocumentKind::Prescription, session.session(), seq, key, now())
}

pub(crate) struct Signed {
    xml: String,
    signature: Blob,
    /// The sets of sites that the coordinator asked.
    sets: u32,
}

/// Sends a request, all of whose documents must be signed.
pub(crate) async fn send(client: &ApiClient, body: &SignBody) -> anyhow::Result<Vec<Signed>> {
    let results = client.sign(body).await?.results;
    ensure!(results.len() == body.documents.len(), "{} results for {} documents", results.len(), body.documents.len());
    let signed = |result| match result {
        SignResult::Signed { xml, signature, attempts, .. } => Ok(Signed { xml, signature, sets: attempts }),
        SignResult::Failed { problem, .. } => bail!("a document was not signed: {problem:?}"),
    };
    results.into_iter().map(signed).collect()
}

/// Has `count` documents signed, from this number on. Returns the most sets of sites that one of them needed.
pub(crate) async fn sign(session: &OpenSession, seq: u32, count: u32) -> anyhow::Result<u32> {
    let signed = send(&session.client, &prepare_in(session, seq..seq + count)?).await?;
    Ok(signed.iter().map(|document| document.sets).max().unwrap_or_default())
}

/// Returns the milliseconds from the request for one document to its answer, which is then checked as a terminal does.
pub(crate) async fn time_one(session: &mut OpenSession) -> anyhow::Result<f64> {
    let seq = session.file.take_seqs(1, now())?;
    let body = prepare_in(session, seq..seq + 1)?;
    let start = Instant::now();
    let Signed { xml, signature, .. } = &send(&session.client, &body).await?[0];
    let millis = 1e3 * start.elapsed().as_secs_f64();
    let sent = &body.documents[0];
    check_answer(&sent.xml, &sent.request.request, xml, signature.as_slice(), &session.anchors, &[])?;
    Ok(millis)
}
