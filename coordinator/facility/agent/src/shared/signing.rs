//! Signing, from the application's request to its response. The core decides everything between them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;
use warifu_agent_core::{Cause, Document, Outcome, Purpose, Reference, Report};
use warifu_api::StatusAnswer;
use warifu_client::clock::now;
use warifu_client::error::chain;
use warifu_client::terminal::{Draft, TerminalError};
use warifu_client::verify::{Decision, Warning};
use warifu_document::{
    CheckedData, DocumentError, Prescriber, check_data, check_data_inside, dispensing_of_data, prescription_of_data,
    to_utf8,
};
use warifu_protocol::canonical::sha256;
use warifu_protocol::{Blob, DocumentKind, UnixMillis};

use crate::shared::driver::Work;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::holder_state::HolderState;
use crate::shared::messages::{DocumentRequest, SignedResponse, SigningOutcome};
use crate::shared::result_cache::ResultCache;
use crate::shared::review::Submitted;
use crate::shared::sessions::Agent;

/// A document to sign, and its position in the batch.
struct Job {
    position: usize,
    document: Document<ErrorBody>,
    submitted: Submitted,
    /// The warnings about its data.
    warnings: Vec<Warning>,
}

impl Agent {
    /// Signs documents, each as its own holder. Returns one outcome per document, in the same order.
    ///
    /// A document that was already signed under its reference is not signed again. A request with an unknown outcome is
    /// retried on each coordinator for some seconds. After that, submitting the same document again resends the same
    /// request.
    pub(crate) async fn sign(&self, documents: Vec<Result<DocumentRequest, ErrorBody>>) -> Vec<SigningOutcome> {
        let (mut names, mut results, mut by_holder) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (position, request) in documents.into_iter().enumerate() {
            let (holder, mut id) =
                request.as_ref().map(|one| (Some(one.holder.clone()), one.id.clone())).unwrap_or_default();
            let read = |request: DocumentRequest| {
                let state = self.holder(&request.holder)?;
                self.check_error_switch(&request.holder)?;
                Ok((state, Job::read(position, request, &self.stores.results)?))
            };
            match request.and_then(read) {
                Ok((state, job)) => {
                    id = Some(job.document.reference.id.clone());
                    by_holder.entry(holder.clone()).or_insert_with(|| (state, Vec::new())).1.push(job);
                }
                Err(failure) => _ = results.insert(position, Err(failure)),
            }
            names.push((holder, id));
        }
        let signed = join_all(by_holder.into_values().map(|(state, jobs)| self.sign_as(state, jobs))).await;
        results.extend(signed.into_iter().flatten());
        let mut outcomes = Vec::new();
        for (result, (holder, id)) in results.into_values().zip(names) {
            outcomes.push(match result.map_err(|failure| self.name_clock(failure)) {
                Ok(response) => {
                    holder.iter().for_each(|holder| self.refusals.signed(holder, &response.id));
                    SigningOutcome::Signed(response)
                }
                Err(failure) => {
                    self.refusals.add(holder.as_ref(), id.as_ref(), &failure, now());
                    SigningOutcome::Failed(failure)
                }
            });
        }
        outcomes
    }

    /// Returns true if a document is signed under this reference, or was sent and may be.
    pub(crate) fn was_sent(&self, reference: &Reference) -> bool {
        let is_pending =
            |state: Arc<HolderState>| state.session(|session| session.has_pending(reference)) == Some(true);
        // In this order, because a request is pending until its document is stored.
        self.holder(&reference.holder).is_ok_and(is_pending) || self.stores.results.find(reference).is_some()
    }

    /// Signs the documents of one holder. Returns each result with its position in the batch.
    async fn sign_as(
        &self,
        state: Arc<HolderState>,
        jobs: Vec<Job>,
    ) -> Vec<(usize, Result<SignedResponse, ErrorBody>)> {
        let decisions = self.review(&state, &Vec::from_iter(jobs.iter().map(|job| &job.submitted))).await;
        let is_new = jobs.iter().any(|job| self.stores.results.find(&job.document.reference).is_none());
        let obstacle = if is_new { self.check_before_signing(&state).await.err() } else { None };
        let (mut documents, mut drafts, mut reviewed) = (Vec::new(), Vec::new(), Vec::new());
        for (Job { position, document, submitted, warnings }, mut decision) in jobs.into_iter().zip(decisions) {
            drafts.push(Some(Draft {
                accept_unverified_prescription: decision.waives_prescription(),
                ..submitted.draft
            }));
            let of_review = decision.objection.take().map(ErrorBody::from);
            let objection = document.objection.clone().or(of_review).or_else(|| obstacle.clone());
            reviewed.push((position, document.reference.clone(), decision, warnings));
            documents.push(Document { objection, ..document });
        }
        let mut work = Work::new(&state, if self.at_gateway { Purpose::SignInTurn } else { Purpose::Sign }, documents);
        // The status is read during the retries. Reading it afterwards would shorten the time in which the client can
        // repeat the request.
        let mut outage = None;
        let watch = async {
            loop {
                sleep(OUTAGE_CHECK_PAUSE).await;
                outage = self.outage_for(&state).await;
            }
        };
        let Report { outcomes, denied } = tokio::select! {
            report = self.drive(&mut work, drafts) => report,
            never = watch => never,
        };
        drop(work);
        if let Some(session) = denied {
            *state.status.lock().await = None;
            // A coordinator that has lost the facility from its list denies the session too, which is still open.
            if self.check_terminal().await.is_ok() {
                tracing::warn!(holder = %state.config.name, "the cluster has ended the session");
                state.discard(session, &self.stores.disk);
            }
        }
        let (session, mut results) = (state.report(), Vec::new());
        for ((position, Reference { holder, id, .. }, decision, of_data), (outcome, request_id)) in
            reviewed.into_iter().zip(outcomes)
        {
            let Decision { concerns, waived, .. } = decision;
            let result = self.describe(&state, outcome, outage.as_ref()).await;
            let result = result.map_err(|failure| ErrorBody { request_id, ..failure }).map(|(xml, signing_time)| {
                if !waived.is_empty() {
                    tracing::warn!(%holder, %id, %waived, "a document was signed with a waiver");
                }
                let warnings = Vec::from_iter(concerns.into_iter().map(Warning::from).chain(of_data));
                for Warning { code, .. } in &warnings {
                    tracing::warn!(%holder, %id, code, "a document was signed with a warning");
                }
                let (remaining, renew) =
                    session.as_ref().map_or((0, true), |session| (session.remaining, session.renew));
                let (xml, signer) = (Blob(xml), state.signer.current());
                SignedResponse { id, xml, signing_time, remaining, signer, request_id, renew, warnings, waived }
            });
            results.push((position, result));
        }
        results
    }

    /// Refuses new documents at once if the session is not the holder's, or while a known outage lasts.
    async fn check_before_signing(&self, state: &HolderState) -> Result<(), ErrorBody> {
        self.check_stored_signer(state).await?;
        if self.is_in_outage.load(Ordering::Relaxed) {
            self.outage_for(state).await.map_or(Ok(()), Err)?;
            self.is_in_outage.store(false, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns the advice to use paper if the cluster cannot sign with the holder's kind of key.
    async fn outage_for(&self, state: &HolderState) -> Option<ErrorBody> {
        let suite = state.signer.current().and_then(|signer| signer.suite).unwrap_or_default();
        let reasons = |status: StatusAnswer| {
            let own = status.suites.into_iter().find(|report| suite.starts_with(&report.suite));
            own.map_or(status.reasons, |own| own.reasons)
        };
        self.outage(reasons).await
    }

    /// Returns the signed document with its signing time, or words the failure for the application.
    async fn describe(
        &self,
        state: &HolderState,
        outcome: Outcome<ErrorBody>,
        outage: Option<&ErrorBody>,
    ) -> Result<(Vec<u8>, UnixMillis), ErrorBody> {
        let (holder, results) = (&state.config.name, &self.stores.results);
        let login_needed = |detail| ErrorBody { detail, ..self.login_needed(holder) };
        let login_needed = match (outcome, outage) {
            (Outcome::Signed(signed), _) => return Ok((signed.xml.as_bytes().to_vec(), signed.metadata.signing_time)),
            (Outcome::Stored(stored), _) => match results.read(&stored) {
                Ok(xml) => return Ok((xml, stored.signing_time)),
                Err(_) if results.find(&stored.reference).is_none() => self.logged_out(holder),
                Err(error) => return Err(self.disk_failed(&error)),
            },
            (Outcome::IdInUse, _) => return Err(ErrorBody::new(Code::IdInUse)),
            (Outcome::Busy, _) => {
                return Err(ErrorBody::with_detail(
                    Code::Busy,
                    "earlier documents of this holder are still being signed",
                ));
            }
            (Outcome::NoSession, _) => login_needed(None),
            (Outcome::LoggedOut, _) => self.logged_out(holder),
            (Outcome::SessionSpent(session, max), _) => {
                login_needed(Some(chain(&TerminalError::SessionSpent { session, max }).into()))
            }
            (Outcome::NotSigned(Cause::SessionEnded, failure), _) => login_needed(failure.detail),
            (Outcome::NotSigned(Cause::Unknown, _), Some(outage)) => {
                self.is_in_outage.store(true, Ordering::Relaxed);
                return Err(outage.clone());
            }
            (Outcome::NotSigned(Cause::Unknown, ErrorBody { detail, .. }), None) => {
                return Err(ErrorBody { detail, ..ErrorBody::new(Code::OutcomeUnknown) });
            }
            (Outcome::NotSigned(_, failure) | Outcome::Failed(failure), _) => return Err(failure),
        };
        // The holder is told first if a login would not help.
        self.check_holder_status(state).await.and(Err(login_needed))
    }
}

impl Job {
    /// Builds the XML document from the request.
    fn read(position: usize, request: DocumentRequest, results: &ResultCache) -> Result<Self, ErrorBody> {
        let DocumentRequest { holder, kind, id, csv, xml, prescription, accept_unverified_prescription, waive } =
            request;
        let text = |xml: &Blob| to_utf8(xml.as_slice()).map(std::borrow::Cow::into_owned);
        let check = |data: &Blob| check_data(data.as_slice(), kind).map_err(DocumentError::from);
        let came_as_xml = xml.is_some();
        let (checked, xml) = match (kind, csv, xml, prescription) {
            (_, None, Some(xml), None) => {
                let xml = text(&xml)?;
                (check_data_inside(&xml, kind), xml)
            }
            (DocumentKind::Prescription, Some(data), None, None) => {
                (check(&data), prescription_of_data(data.as_slice()))
            }
            (DocumentKind::Dispensing, Some(data), None, Some(signed)) => {
                (check(&data), dispensing_of_data(data.as_slice(), &text(&signed)?)?)
            }
            (DocumentKind::Dispensing, Some(_), None, None) => {
                return Err(ErrorBody::with_detail(
                    Code::Malformed,
                    "dispensing data in `csv` requires `prescription`, the signed prescription that was dispensed",
                ));
            }
            _ => {
                return Err(ErrorBody::with_detail(
                    Code::Malformed,
                    "a document needs exactly one of `csv` and `xml`; `prescription` is only for dispensing data \
                     in `csv`",
                ));
            }
        };
        let content = hex::encode(sha256(xml.as_bytes()));
        // The same content without an id is the same document.
        let id = id.unwrap_or_else(|| content[..REFERENCE_DIGITS].parse().expect("hexadecimal digits are allowed"));
        let reference = Reference { holder, kind, id: id.clone() };
        let (checked, objection) = match checked {
            Ok(checked) => (checked, None),
            // A release with a laxer check may have signed it, and a repetition must still get that document.
            Err(refusal) if results.find(&reference).is_some_and(|stored| stored.content == content) => {
                let prescriber = (kind == DocumentKind::Prescription).then(Prescriber::default);
                (CheckedData { doubts: Vec::new(), prescriber }, Some(refusal.into()))
            }
            Err(refusal) => return Err(refusal.into()),
        };
        let document = Document { reference, content, bytes: xml.len(), objection };
        let draft = Draft { xml, kind, reference: Some(id), accept_unverified_prescription };
        let (warnings, prescriber) = (Warning::of_data(&checked, now()), checked.prescriber);
        Ok(Self { position, document, submitted: Submitted { draft, prescriber, came_as_xml, waive }, warnings })
    }
}

/// Interval at which the cluster's status is read while a document waits.
const OUTAGE_CHECK_PAUSE: Duration = Duration::from_millis(2_500);
/// Hexadecimal digits in a generated id, as many as a UUID has.
const REFERENCE_DIGITS: usize = 32;
