//! Signing of one document: checks its session and its content, gathers the signature, and embeds it.

use std::future::pending;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::OnceCell;
use warifu_api::{CsrAnswer, Problem, ProblemCode, SignDocument, SignResult};
use warifu_coordinator_core::{DocumentJob, Job, SignFailure, Signed};
use warifu_pki::{Certificate, CertificateKey, Profile, assemble_csr, parse_authority, render_csr};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::limits::SIGNATURE_BYTES_MAX;
use warifu_protocol::{AnchorKind, Blob, CredentialId, DocumentKind, Fault, Name, Refusal, Request};

use super::gather::gather;
use super::problems::{document_problem, job_problem, prescription_problem, sign_problem};
use super::views::{SigningView, Views};
use crate::limits::QUICK_DOCUMENT_BYTES_MAX;
use crate::nodes::Nodes;
use warifu_document::Embedding;
use warifu_document::signature::{check_doctor_issuer, check_prescription_inside};

/// A credential may change once while one of its documents is signed. More changes mean that the nodes disagree.
const VIEWS_MAX: u32 = 2;

/// Signs one document if its session is at one of these facilities. A request's documents of one session share `read`.
/// A signed document comes with its certificate.
pub(crate) async fn sign_document(
    nodes: &Arc<Nodes>,
    views: &Arc<Views>,
    document: SignDocument,
    read: &OnceCell<()>,
    facility: impl Fn(&Name) -> bool,
) -> (SignResult, Option<Blob>) {
    let SignDocument { xml, request, accept_unverified_prescription } = document;
    let (session, seq) = (request.request.session, request.request.seq);
    let started = Instant::now();
    let outcome = async {
        let size = request.signature.len();
        if size > SIGNATURE_BYTES_MAX {
            let detail = format!("the request's signature has {size} bytes, more than {SIGNATURE_BYTES_MAX}");
            return Err(Problem::of(400, ProblemCode::Malformed, Fault::Request, detail));
        }
        read.get_or_init(|| views.prefetch(session)).await;
        let statement = views.statement(session, facility).await?;
        // From here on nothing can keep the signature out of the document.
        let (embedding, doctor) = inspect(xml, request.request.clone(), accept_unverified_prescription).await?;
        if let Some(doctor) = doctor {
            check_issuer(nodes, views, &doctor).await?;
        }
        let ((rendered, algorithm, certificate), signed) =
            gather_with_view(nodes, views, statement.credential, |view| {
                let Some(certificate) = &view.certificate else {
                    let (state, needs) = ("without certificate".to_owned(), "a certificate".to_owned());
                    return Err(Problem::from(&Refusal::CredentialState { state, needs }));
                };
                let DocumentJob { job, rendered } =
                    Job::document(request.clone(), certificate.as_slice(), view.epoch, Arc::clone(&view.key))
                        .map_err(|error| job_problem(&error))?;
                let algorithm = job.algorithm();
                Ok((job, (rendered, algorithm, certificate.clone())))
            })
            .await?;
        nodes.note_signing_time(request.request.signing_time);
        let xml = embedding.signed(&rendered.signature_element(&signed.signature));
        nodes.metrics.observe_signed_document(algorithm, started.elapsed());
        Ok((xml, signed, certificate))
    };
    match outcome.await {
        Ok((xml, Signed { signature, signers, attempts, .. }, certificate)) => {
            (SignResult::Signed { session, seq, xml, signature: Blob(signature), signers, attempts }, Some(certificate))
        }
        Err(problem) => {
            nodes.metrics.count_unsigned_documents(&problem, 1);
            (SignResult::Failed { session, seq, problem }, None)
        }
    }
}

/// Has a credential's CSR signed by its own key.
pub(crate) async fn csr(
    nodes: &Arc<Nodes>,
    views: &Arc<Views>,
    credential: CredentialId,
) -> Result<CsrAnswer, Problem> {
    // Documents do not notice when a holder gets another name.
    views.forget(credential);
    let (info, signed) = gather_with_view(nodes, views, credential, |view| {
        let info = render_csr(&view.subject, &CertificateKey::of_threshold(&view.key.public_key())).info;
        Ok((Job::csr(credential, view.version, info.clone(), view.epoch, Arc::clone(&view.key)), info))
    })
    .await?;
    csr_answer(credential, &info, &signed)
}

/// Has the CSR of a credential's next key signed by that key.
pub(crate) async fn next_csr(
    nodes: &Arc<Nodes>,
    views: &Arc<Views>,
    credential: CredentialId,
) -> Result<CsrAnswer, Problem> {
    for _ in 0..VIEWS_MAX {
        let (handle, view) = views.next_key(credential).await?;
        let info = render_csr(&view.subject, &CertificateKey::of_threshold(&view.key.public_key())).info;
        let job = Job::next_csr(credential, handle, view.version, info.clone(), view.epoch, Arc::clone(&view.key));
        match gather(nodes, credential, job, pending()).await {
            Ok(signed) => return csr_answer(credential, &info, &signed),
            Err(SignFailure::ViewStale) => {}
            Err(failure) => return Err(sign_problem(&failure)),
        }
    }
    Err(sign_problem(&SignFailure::ViewStale))
}

fn csr_answer(credential: CredentialId, info: &[u8], signed: &Signed) -> Result<CsrAnswer, Problem> {
    let der = assemble_csr(info, &signed.signature).map_err(|error| {
        Problem::of(500, ProblemCode::Internal, Fault::Coordinator, format!("the CSR cannot be assembled: {error}"))
    })?;
    let pem = pem::encode(&pem::Pem::new("CERTIFICATE REQUEST", der.clone()));
    Ok(CsrAnswer { credential, pem, der: der.into() })
}

/// Gathers, and once more with a new view of the credential if the nodes have another one.
async fn gather_with_view<T>(
    nodes: &Arc<Nodes>,
    views: &Arc<Views>,
    credential: CredentialId,
    make: impl Fn(&SigningView) -> Result<(Job, T), Problem>,
) -> Result<(T, Signed), Problem> {
    let mut views_left = VIEWS_MAX;
    loop {
        views_left -= 1;
        let view = views.signing_view(credential).await?;
        let (job, rest) = make(&view)?;
        let algorithm = job.algorithm();
        let outdated = async {
            if views_left > 0 { views.until_more_share_nodes(credential, &view).await } else { pending().await }
        };
        match gather(nodes, credential, job, outdated).await {
            Ok(signed) => return Ok((rest, signed)),
            Err(failure) => {
                if failure == SignFailure::ViewStale {
                    views.forget(credential);
                }
                if failure != SignFailure::ViewStale || views_left == 0 {
                    return Err(blame_clocks(nodes, &failure, algorithm).unwrap_or_else(|| sign_problem(&failure)));
                }
            }
        }
    }
}

/// The problem to answer with if only nodes with wrong clocks refuse, and for a reason that depends on the time.
fn blame_clocks(nodes: &Nodes, failure: &SignFailure, algorithm: KeyAlgorithm) -> Option<Problem> {
    let SignFailure::Refused {
        refusal:
            Refusal::SigningTimeSkew { .. }
            | Refusal::SessionNotValid
            | Refusal::CertificateNotValid
            | Refusal::CrlStale { .. }
            | Refusal::OcspMissing { .. },
        nodes: refusing,
    } = failure
    else {
        return None;
    };
    nodes.blame_clocks(refusing, refusing.len(), Some(algorithm))
}

/// Checks that the document is the one that the request asks for and can take its signature; and that a dispensing
/// has a prescription that a doctor signed. Nodes never see the document; this is for the caller's sake,
/// who would otherwise get one whose signatures do not verify, or none.
///
/// The request's document id is the caller's own reference. The document may have another, or none yet: no signature
/// covers it. The certificate is that of the doctor who was checked.
async fn inspect(xml: String, request: Request, is_waived: bool) -> Result<(Embedding, Option<Certificate>), Problem> {
    let is_doctor_checked = request.kind == DocumentKind::Dispensing;
    let is_quick = !is_doctor_checked && xml.len() <= QUICK_DOCUMENT_BYTES_MAX;
    let inspect = move || {
        let embedding = Embedding::new(xml, request.kind).map_err(|error| document_problem(&error))?;
        let digest = embedding.digest();
        if digest != request.digest {
            let detail = format!(
                "the digest of the document's {} is {digest}, but the request names the digest {}",
                request.kind.signed_element_id(),
                request.digest
            );
            return Err(Problem::of(400, ProblemCode::DigestMismatch, Fault::Request, detail));
        }
        embedding.check(request.hash()).map_err(|error| document_problem(&error))?;
        if !is_doctor_checked {
            return Ok((embedding, None));
        }
        match check_prescription_inside(embedding.xml().as_bytes()) {
            Ok(doctor) => Ok((embedding, doctor.filter(|_| !is_waived))),
            Err(problem) if is_waived && problem.can_be_waived() => Ok((embedding, None)),
            Err(problem) => Err(prescription_problem(&problem)),
        }
    };
    if is_quick { inspect() } else { tokio::task::spawn_blocking(inspect).await.map_err(|_| panicked())? }
}

/// Checks a doctor's certificate that names a pinned CA, or one below a pinned root, which only the nodes know.
async fn check_issuer(nodes: &Nodes, views: &Views, doctor: &Certificate) -> Result<(), Problem> {
    // It is parsed again by the nodes' rules, which are narrower than a relying party's.
    let below_roots = views.intermediates(&Blob::from(doctor.der())).await?;
    let cluster = nodes.cluster();
    let pinned = cluster.anchors.iter().filter(|anchor| anchor.kind == AnchorKind::HpkiSigning);
    let known = pinned.map(|anchor| &anchor.certificate).chain(&below_roots);
    let issuers = Vec::from_iter(known.filter_map(|der| parse_authority(Profile::Current, der.as_slice()).ok()));
    check_doctor_issuer(doctor, &issuers).map_err(|error| prescription_problem(&error))
}

fn panicked() -> Problem {
    Problem::of(500, ProblemCode::Internal, Fault::Coordinator, "an internal error occurred; see the coordinator's log")
}
