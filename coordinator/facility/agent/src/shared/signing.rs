//! Signing, from the application's request to the signed document.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use warifu_api::{ApiError, StatusAnswer};
use warifu_client::clock::now;
use warifu_client::terminal::{Draft, Numbering, Prepared, SignedDocument, TerminalError, sign_all};
use warifu_client::verify::{Waivers, Warning};
use warifu_document::{Prescriber, check_not_cut_off, dispensing_of_data, prescription_of_data, to_utf8};
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::SIGN_BATCH_MAX;
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{Blob, DocumentId, DocumentKind, Name, SignedRequest};

use crate::shared::coordinators::RECONNECT_AFTER;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::holder_state::{HolderState, has_logged_out};
use crate::shared::messages::{DocumentRequest, SignedResponse, SigningOutcome};
use crate::shared::result_cache::{Metadata, Reference};
use crate::shared::review::Submitted;
use crate::shared::session_state::{Session, Unanswered};
use crate::shared::sessions::Agent;

/// A document to sign, and its index in the batch.
struct Job {
    index: usize,
    reference: Reference,
    /// SHA-256 of the unsigned document, in hexadecimal.
    content: String,
    submitted: Submitted,
}

type Outcome = Result<SignedResponse, ErrorBody>;

impl Agent {
    /// Signs documents, each as its own holder. Returns one outcome per document, in the same order.
    ///
    /// A document that was already signed under its reference is not signed again. A request with an unknown outcome is
    /// retried on each coordinator for some seconds. After that, submitting the same document again resends the same
    /// request.
    pub async fn sign(&self, documents: Vec<DocumentRequest>) -> Vec<SigningOutcome> {
        if documents.len() > SIGN_BATCH_MAX {
            return vec![SigningOutcome::Failed(ErrorBody::too_many_documents()); documents.len()];
        }
        self.sign_batch(documents.into_iter().map(Ok).collect()).await
    }

    /// Like [`Self::sign`], for a batch within the size limit in which some documents may have failed to parse.
    pub(crate) async fn sign_batch(&self, documents: Vec<Result<DocumentRequest, ErrorBody>>) -> Vec<SigningOutcome> {
        let named = |request: &DocumentRequest| (Some(request.holder.clone()), request.id.clone());
        let mut names: Vec<_> =
            documents.iter().map(|request| request.as_ref().map(named).unwrap_or_default()).collect();
        let mut outcomes: Vec<Option<Outcome>> = documents.iter().map(|_| None).collect();
        let (mut jobs, mut first, mut again) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (index, document) in documents.into_iter().enumerate() {
            let document = document.and_then(|request| self.read(index, request));
            if let Ok(document) = &document {
                names[index].1 = Some(document.reference.id.clone());
            }
            match document {
                Err(failure) => outcomes[index] = Some(Err(failure)),
                Ok(document) => match first.get(&document.reference) {
                    // A duplicate within the batch gets the outcome of the first.
                    Some((earlier, content)) if *content == document.content => again.push((index, *earlier)),
                    Some(_) => outcomes[index] = Some(Err(ErrorBody::new(Code::IdInUse))),
                    None => {
                        first.insert(document.reference.clone(), (index, document.content.clone()));
                        jobs.entry(document.reference.holder.clone()).or_insert_with(Vec::new).push(document);
                    }
                },
            }
        }
        let _guard = self.in_flight.lock(first.into_keys().collect::<BTreeSet<_>>()).await;
        for signed in join_all(jobs.into_values().map(|documents| self.sign_for_one(documents))).await {
            signed.into_iter().for_each(|(index, outcome)| outcomes[index] = Some(outcome));
        }
        for (index, earlier) in again {
            outcomes[index] = outcomes[earlier].clone();
        }
        let report = |(outcome, (holder, id)): (Option<Outcome>, (Option<Name>, Option<DocumentId>))| match outcome
            .unwrap_or_else(|| Err(ErrorBody::new(Code::Internal)))
        {
            Ok(answer) => {
                holder.iter().for_each(|holder| self.refusals.signed(holder, &answer.id));
                SigningOutcome::Signed(answer)
            }
            Err(failure) => {
                let failure = self.name_clock(failure);
                self.refusals.add(holder.as_ref(), id.as_ref(), &failure, now());
                SigningOutcome::Failed(failure)
            }
        };
        outcomes.into_iter().zip(names).map(report).collect()
    }

    /// Signs one document.
    pub async fn sign_one(&self, document: DocumentRequest) -> Result<SignedResponse, ErrorBody> {
        SigningOutcome::only(self.sign(vec![document]).await)
    }

    /// Returns true if a document is signed under this reference, or was sent and may be.
    pub(crate) fn was_sent(&self, reference: &Reference) -> bool {
        let is_for_it =
            |sent: &SignedRequest| (sent.request.kind, &sent.request.document_id) == (reference.kind, &reference.id);
        let session = self.holder(&reference.holder).ok().and_then(|state| state.session());
        // In this order, because a request is pending until its document is stored.
        session.is_some_and(|session| session.file.lock().secret.pending.iter().any(is_for_it))
            || self.stores.results.find(reference).is_some()
    }

    /// Builds the XML document from the request.
    fn read(&self, index: usize, request: DocumentRequest) -> Result<Job, ErrorBody> {
        let DocumentRequest { holder, kind, id, csv, xml, prescription, accept_unverified_prescription, waive } =
            request;
        self.holder(&holder)?;
        let refused = |error| ErrorBody::from(&error);
        let text = |xml: &Blob| to_utf8(xml.as_slice()).map(std::borrow::Cow::into_owned).map_err(refused);
        let mut prescriber = None;
        let xml = match (kind, csv, xml, prescription) {
            (_, None, Some(xml), None) => {
                let xml = text(&xml)?;
                check_not_cut_off(&xml, kind).map_err(refused)?;
                xml
            }
            (DocumentKind::Prescription, Some(data), None, None) => {
                let xml = prescription_of_data(data.as_slice()).map_err(|error| refused(error.into()))?;
                prescriber = Some(Prescriber::of_data(data.as_slice()));
                xml
            }
            (DocumentKind::Dispensing, Some(data), None, Some(signed)) => {
                dispensing_of_data(data.as_slice(), &text(&signed)?).map_err(refused)?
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
        let draft = Draft { xml, kind, reference: Some(id.clone()), accept_unverified_prescription };
        Ok(Job {
            index,
            reference: Reference { holder, kind, id },
            content,
            submitted: Submitted { draft, prescriber, waive },
        })
    }

    /// Signs the documents of one holder.
    async fn sign_for_one(&self, documents: Vec<Job>) -> Vec<(usize, Outcome)> {
        let state = match self.holder(&documents[0].reference.holder) {
            Ok(state) => state,
            Err(failure) => return documents.iter().map(|document| (document.index, Err(failure.clone()))).collect(),
        };
        let submitted = Vec::from_iter(documents.iter().map(|document| &document.submitted));
        let decisions = self.review(&state, &submitted).await;
        let (mut outcomes, mut new, mut findings) = (Vec::new(), Vec::new(), BTreeMap::new());
        let unwritable = self.stores.results.flush().err().map(|error| self.disk_failed(&error));
        for (mut document, decision) in documents.into_iter().zip(decisions) {
            document.submitted.draft.accept_unverified_prescription = decision.waives_prescription();
            findings.insert(document.index, (decision.concerns, decision.waived));
            let refusal = unwritable.clone().or_else(|| decision.objection.map(ErrorBody::from));
            match self.signed_before(&document).or_else(|| refusal.map(Err)) {
                Some(outcome) => outcomes.push((document.index, outcome)),
                None => new.push(document),
            }
        }
        let signed = if new.is_empty() { Ok(Vec::new()) } else { self.sign_or_explain(&state, &new).await };
        match signed {
            Ok(signed) => outcomes.extend(new.iter().map(|document| document.index).zip(signed)),
            Err(failure) => outcomes.extend(new.iter().map(|document| (document.index, Err(failure.clone())))),
        }
        for (index, outcome) in &mut outcomes {
            let Ok(answer) = outcome else { continue };
            let (concerns, waived) = &findings[index];
            if !waived.is_empty() {
                tracing::warn!(holder = %state.config.name, id = %answer.id, %waived, "a document was signed with a waiver");
            }
            answer.waived = *waived;
            let warnings = Vec::from_iter(concerns.iter().copied().map(Warning::from));
            for Warning { code, .. } in &warnings {
                tracing::warn!(holder = %state.config.name, id = %answer.id, code, "a document was signed with a warning");
            }
            (answer.warnings, answer.renew) = (warnings, state.report().is_none_or(|session| session.renew));
        }
        outcomes
    }

    fn signed_before(&self, document: &Job) -> Option<Outcome> {
        let metadata = self.stores.results.find(&document.reference)?;
        if metadata.content != document.content {
            return Some(Err(ErrorBody::new(Code::IdInUse)));
        }
        match self.stores.results.read(&metadata) {
            Ok(xml) => Some(Ok(self.answer(&metadata, xml))),
            // A logout may have erased it just now.
            Err(error) => self.stores.results.find(&document.reference).map(|_| Err(self.disk_failed(&error))),
        }
    }

    /// Signs, or tells the holder why neither a login nor a retry would help.
    async fn sign_or_explain(&self, state: &HolderState, documents: &[Job]) -> Result<Vec<Outcome>, ErrorBody> {
        self.check_stored_signer(state).await?;
        let suite = state.signer.current().and_then(|signer| signer.suite).unwrap_or_default();
        let reasons = |status: StatusAnswer| {
            let own = status.suites.into_iter().find(|report| suite.starts_with(&report.suite));
            own.map_or(status.reasons, |own| own.reasons)
        };
        if self.is_in_outage.load(Ordering::Relaxed) {
            self.outage(reasons).await.map_or(Ok(()), Err)?;
            self.is_in_outage.store(false, Ordering::Relaxed);
        }
        let signing = async {
            if self.at_gateway {
                self.sign_in_turn(state, documents).await
            } else {
                self.sign_new(state, documents).await
            }
        };
        // The status is read during the retries. Reading it afterwards would shorten the time in which the client can
        // repeat the request.
        let mut outage = None;
        let watch = async {
            loop {
                sleep(DELIVERY_TIME / 6).await;
                outage = self.outage(reasons).await;
            }
        };
        let signed = tokio::select! {
            signed = signing => signed,
            never = watch => never,
        };
        let mut outcomes = signed.unwrap_or_else(|failure| vec![Err(failure); documents.len()]);
        for code in [Code::LoginNeeded, Code::OutcomeUnknown] {
            let failures = outcomes.iter_mut().filter_map(|outcome| outcome.as_mut().err());
            let vague = Vec::from_iter(failures.filter(|failure| failure.is(code)));
            let cause = match code {
                _ if vague.is_empty() => None,
                Code::LoginNeeded => self.check_holder_status(state).await.err(),
                _ => outage.take().inspect(|_| self.is_in_outage.store(true, Ordering::Relaxed)),
            };
            if let Some(cause) = cause {
                vague
                    .into_iter()
                    .for_each(|failure| *failure = ErrorBody { request_id: failure.request_id, ..cause.clone() });
            }
        }
        Ok(outcomes)
    }

    /// Builds the response for a cached document.
    fn answer(&self, metadata: &Metadata, xml: Vec<u8>) -> SignedResponse {
        let Reference { holder, id, .. } = &metadata.reference;
        let remaining = self.session(holder).map_or(0, |session| session.remaining);
        let signer = self.holder(holder).ok().and_then(|state| state.signer.current());
        SignedResponse {
            id: id.clone(),
            xml: Blob(xml),
            signing_time: metadata.signing_time,
            remaining,
            signer,
            request_id: None,
            renew: false,
            warnings: Vec::new(),
            waived: Waivers::default(),
        }
    }

    /// Signs one request of a holder at a time. All holders of a gateway share its limits at the coordinators, which one
    /// holder's slow or refused documents must not use up.
    async fn sign_in_turn(&self, state: &HolderState, documents: &[Job]) -> Result<Vec<Outcome>, ErrorBody> {
        let busy = |_| ErrorBody::with_detail(Code::Busy, "earlier documents of this holder are still being signed");
        let mut turn = timeout(DELIVERY_TIME, state.turn.lock()).await.map_err(busy)?;
        if let Some(end_of_pause) = turn.take() {
            sleep_until(end_of_pause).await;
        }
        let start = Instant::now();
        let outcomes = self.sign_new(state, documents).await?;
        if outcomes.iter().all(Result::is_err) {
            let pause = (start.elapsed() * REFUSAL_PAUSE_FACTOR).clamp(REFUSAL_PAUSE_MIN, REFUSAL_PAUSE_MAX);
            *turn = Some(Instant::now() + pause);
        }
        Ok(outcomes)
    }

    async fn sign_new(&self, state: &HolderState, documents: &[Job]) -> Result<Vec<Outcome>, ErrorBody> {
        let all: Vec<&Job> = documents.iter().collect();
        let (mut outcomes, too_old) = self.sign_once(state, &all).await?;
        if !too_old.is_empty() {
            let again: Vec<&Job> = too_old.iter().map(|index| all[*index]).collect();
            let new = match self.sign_once(state, &again).await {
                Ok((new, _)) => new,
                Err(failure) => vec![Err(failure); again.len()],
            };
            too_old.into_iter().zip(new).for_each(|(index, outcome)| outcomes[index] = outcome);
        }
        Ok(outcomes)
    }

    /// Sends documents, each with its earlier sequence number if it has one. Returns the outcomes, and the indexes of
    /// the documents whose earlier request is too old for the cluster. Those get new requests next time.
    async fn sign_once(
        &self,
        state: &HolderState,
        documents: &[&Job],
    ) -> Result<(Vec<Outcome>, Vec<usize>), ErrorBody> {
        let holder = &state.config.name;
        let logout = state.logouts.subscribe();
        let signing = state.signing.read().await;
        let session = &*state.session().ok_or_else(|| self.login_needed(holder))?;
        // A login that this waited for may have completed one of the documents.
        self.stores.results.flush().map_err(|error| self.disk_failed(&error))?;
        if documents.iter().any(|document| self.stores.results.find(&document.reference).is_some()) {
            return Err(ErrorBody::new(Code::Busy));
        }
        let drafts = documents.iter().map(|document| document.submitted.draft.clone());
        let prepared = block_in_place(|| {
            let mut file = session.file.lock();
            // A write after a logout could bring the session's file back.
            (!has_logged_out(&logout)).then(|| file.prepare_all(drafts, now()))
        });
        let prepared = prepared.ok_or_else(|| self.logged_out(holder))?.map_err(|error| self.session_failed(&error))?;
        let mut outcomes: Vec<Result<SignedDocument, ErrorBody>> = Vec::with_capacity(prepared.len());
        let (mut sent, mut repeated) = (Vec::new(), BTreeSet::new());
        for (index, prepared) in prepared.into_iter().enumerate() {
            outcomes.push(Err(match prepared {
                Ok((prepared, numbering)) => {
                    if numbering == Numbering::Again {
                        repeated.insert(index);
                    }
                    sent.push((index, prepared));
                    ErrorBody::new(Code::OutcomeUnknown)
                }
                Err(error) => ErrorBody::from(&error),
            }));
        }
        for chunk in chunks(&sent) {
            let delivered = self.deliver_until(&logout, chunk).await;
            for ((index, _), outcome) in chunk.iter().zip(delivered.ok_or_else(|| self.logged_out(holder))?) {
                outcomes[*index] = outcome;
            }
        }
        self.settle((state, session, &logout), documents, &sent, &mut outcomes)?;
        // For some keys, the nodes accept a request for a shorter time than the policy allows.
        let is_too_old = |index: &usize| matches!(&outcomes[*index], Err(failure) if failure.is(Code::ClockWrong));
        let too_old = repeated.into_iter().filter(is_too_old).collect();
        let remaining = session.remaining();
        let is_over = outcomes.iter().any(|outcome| matches!(outcome, Err(failure) if failure.is(Code::LoginNeeded)));
        if let Some((signer, signed)) = state.signer.current().zip(outcomes.iter().flatten().next()) {
            state.remember(signer, &signed.certificate);
        }
        drop(signing);
        if is_over && remaining > 0 {
            *state.status.lock().await = None;
            // A coordinator that has lost the facility from its list denies the session too, which is still open.
            if self.check_terminal().await.is_ok() {
                tracing::warn!(%holder, "the cluster has ended the session");
                state.discard(&self.stores.disk, |other| other.id == session.id);
            }
        }
        let sent: BTreeMap<usize, Prepared> = sent.into_iter().collect();
        let request_id = |index| sent.get(&index).map(|one: &Prepared| RequestId::of_document(&one.request.request));
        let answers =
            outcomes.into_iter().zip(documents).enumerate().map(|(index, (outcome, document))| match outcome {
                Ok(signed) => Ok(SignedResponse {
                    id: document.reference.id.clone(),
                    xml: Blob(signed.xml.into_bytes()),
                    signing_time: sent[&index].request.request.signing_time,
                    remaining,
                    signer: state.signer.current(),
                    request_id: request_id(index),
                    renew: false,
                    warnings: Vec::new(),
                    waived: Waivers::default(),
                }),
                Err(failure) if failure.is(Code::LoginNeeded) => Err(ErrorBody {
                    detail: failure.detail,
                    request_id: request_id(index),
                    ..self.login_needed(holder)
                }),
                Err(failure) => Err(ErrorBody { request_id: request_id(index), ..failure }),
            });
        Ok((answers.collect(), too_old))
    }

    /// Caches the signed documents, and remembers the requests whose outcome is unknown.
    fn settle(
        &self,
        (state, session, logout): (&HolderState, &Session, &watch::Receiver<()>),
        documents: &[&Job],
        sent: &[(usize, Prepared)],
        outcomes: &mut [Result<SignedDocument, ErrorBody>],
    ) -> Result<(), ErrorBody> {
        // Held so that no logout comes between the check and the caching.
        let sessions = state.sessions.lock();
        if has_logged_out(logout) {
            drop(sessions);
            return Err(self.logged_out(&state.config.name));
        }
        let mut file = session.file.lock();
        for (index, prepared) in sent {
            let Job { reference, content, .. } = &documents[*index];
            let is_settled = match &outcomes[*index] {
                Ok(signed) => {
                    if let Err(failure) = self.store(session, (reference, content), prepared, signed) {
                        outcomes[*index] = Err(failure);
                        session.unanswered.lock().remove(reference);
                        continue;
                    }
                    true
                }
                Err(failure) => !failure.is(Code::OutcomeUnknown) && !failure.is(Code::ClusterUnreachable),
            };
            let mut unanswered = session.unanswered.lock();
            if is_settled {
                file.forget(&prepared.request);
                unanswered.remove(reference);
            } else {
                // A request that is too old for the cluster can no longer be completed.
                let (now, limit) = (now(), file.secret.clock_skew_millis_max);
                unanswered.retain(|_, one| one.prepared.request.request.signing_time.distance(now) <= limit);
                let one = Unanswered { content: content.clone(), prepared: prepared.clone() };
                unanswered.insert(reference.clone(), one);
            }
        }
        Ok(())
    }

    /// Resends the requests with unknown outcomes before a new login ends their session. A document that was signed in
    /// the old session must not get another sequence number in the new one.
    pub(crate) async fn finish_unanswered(&self, state: &HolderState, session: &Session, logout: &watch::Receiver<()>) {
        let unanswered = std::mem::take(&mut *session.unanswered.lock());
        let (documents, sent): (Vec<_>, Vec<_>) = unanswered
            .into_iter()
            .enumerate()
            .map(|(index, (reference, one))| ((reference, one.content), (index, one.prepared)))
            .unzip();
        for chunk in chunks(&sent) {
            let Some(delivered) = self.deliver_until(logout, chunk).await else { return };
            let _sessions = state.sessions.lock();
            if has_logged_out(logout) {
                return;
            }
            for ((index, prepared), outcome) in chunk.iter().zip(delivered) {
                let (reference, content) = &documents[*index];
                match outcome {
                    Ok(signed) => {
                        if self.store(session, (reference, content), prepared, &signed).is_ok() {
                            session.file.lock().forget(&prepared.request);
                        }
                    }
                    Err(failure) => {
                        let (holder, id) = (&reference.holder, &reference.id);
                        tracing::warn!(
                            %holder, %id, code = failure.code,
                            "a new login is replacing the session while this document's outcome is unknown"
                        );
                    }
                }
            }
        }
    }

    /// Caches a signed document. If that fails, it must not be returned: a restart would forget it, and the same id
    /// would get a second signature.
    fn store(
        &self,
        session: &Session,
        (reference, content): (&Reference, &str),
        prepared: &Prepared,
        signed: &SignedDocument,
    ) -> Result<(), ErrorBody> {
        let metadata = Metadata {
            reference: reference.clone(),
            content: content.to_owned(),
            session: session.id,
            not_after: session.statement.not_after,
            signing_time: prepared.request.request.signing_time,
        };
        let Reference { holder, kind, id } = reference;
        let request_id = RequestId::of_document(&prepared.request.request);
        tracing::info!(%holder, %kind, %id, %request_id, seq = prepared.request.request.seq, "signed");
        self.stores.results.store(metadata, &signed.xml).map_err(|error| self.disk_failed(&error))
    }

    /// Like [`Self::deliver`], but returns `None` as soon as the holder logs out.
    async fn deliver_until(
        &self,
        logout: &watch::Receiver<()>,
        documents: &[(usize, Prepared)],
    ) -> Option<Vec<Result<SignedDocument, ErrorBody>>> {
        // A copy, so that the caller's receiver still shows the logout.
        let mut logout = logout.clone();
        tokio::select! {
            biased;
            _ = logout.changed() => None,
            outcomes = self.deliver(documents) => Some(outcomes),
        }
    }

    /// Sends requests to one coordinator after another, until each has a definite outcome or the time is up.
    async fn deliver(&self, documents: &[(usize, Prepared)]) -> Vec<Result<SignedDocument, ErrorBody>> {
        let end = Instant::now() + DELIVERY_TIME;
        let mut outcomes: Vec<Result<SignedDocument, ErrorBody>> =
            documents.iter().map(|_| Err(ErrorBody::new(Code::OutcomeUnknown))).collect();
        let mut open: Vec<usize> = (0..documents.len()).collect();
        let mut was_sent = false;
        let mut first_mismatch = None;
        loop {
            let batch: Vec<&Prepared> = open.iter().map(|index| &documents[*index].1).collect();
            let client = self.coordinators.resending_after(RECONNECT_AFTER + time_for(&batch));
            let authorities = self.trust.authorities();
            match sign_all(&client, &batch, &authorities.signing, &[]).await {
                Ok(answers) => {
                    was_sent = true;
                    let mut is_lasting = false;
                    // The holder may have been renewed under a CA that was pinned since the last check.
                    if answers.iter().any(|answer| matches!(answer, Err(TerminalError::Path(_)))) {
                        let waited = first_mismatch.get_or_insert_with(Instant::now).elapsed();
                        is_lasting = self.roster.check_now(&self.coordinators).await
                            && waited >= ROSTER_LAG
                            && self.trust.authorities().signing == authorities.signing;
                    }
                    for (index, answer) in open.iter().zip(answers) {
                        outcomes[*index] = answer.map_err(|error| {
                            let advice = match &error {
                                TerminalError::Path(mismatch) if is_lasting => self.unknown_ca(mismatch),
                                _ => None,
                            };
                            advice.unwrap_or_else(|| ErrorBody::from(&error))
                        });
                    }
                }
                Err(TerminalError::Api(error)) => {
                    was_sent |= !error.was_never_sent();
                    let failure =
                        if was_sent && error.was_never_sent() { unknown(&error) } else { ErrorBody::from(&error) };
                    open.iter().for_each(|index| outcomes[*index] = Err(failure.clone()));
                }
                Err(error) => {
                    was_sent = true;
                    open.iter().for_each(|index| outcomes[*index] = Err(ErrorBody::from(&error)));
                }
            }
            open.retain(|index| {
                matches!(&outcomes[*index], Err(failure) if failure.is(Code::OutcomeUnknown) || failure.is(Code::ClusterUnreachable))
            });
            if open.is_empty() || Instant::now() + DELIVERY_PAUSE >= end {
                return outcomes;
            }
            sleep(DELIVERY_PAUSE).await;
        }
    }
}

/// Returns the time that these documents may need on a slow link to a busy cluster, so that slowness alone does not
/// cause a duplicate request.
fn time_for(documents: &[&Prepared]) -> Duration {
    let kibibytes = |document: &Prepared| u32::try_from(document.xml.len() / 1024).unwrap_or(u32::MAX);
    documents.iter().map(|document| TIME_PER_DOCUMENT + TIME_PER_KIBIBYTE * kibibytes(document)).sum()
}

fn unknown(error: &ApiError) -> ErrorBody {
    ErrorBody::with_detail(Code::OutcomeUnknown, warifu_client::error::chain(error))
}

/// Splits documents into requests that fit a coordinator's size limit.
fn chunks(documents: &[(usize, Prepared)]) -> Vec<&[(usize, Prepared)]> {
    let (mut chunks, mut start, mut bytes) = (Vec::new(), 0, 0);
    for (index, (_, prepared)) in documents.iter().enumerate() {
        if bytes + prepared.xml.len() > CHUNK_BYTES_MAX && index > start {
            chunks.push(&documents[start..index]);
            (start, bytes) = (index, 0);
        }
        bytes += prepared.xml.len();
    }
    if start < documents.len() {
        chunks.push(&documents[start..]);
    }
    chunks
}

/// Time limit for retries. The application waits meanwhile, and the signing time must stay acceptable.
const DELIVERY_TIME: Duration = Duration::from_secs(15);
/// A coordinator learns of a new CA within this time, so a mismatch that is older will last.
const ROSTER_LAG: Duration = Duration::from_secs(5);
/// Several times what a signature takes.
const TIME_PER_DOCUMENT: Duration = Duration::from_millis(50);
/// Upload and download at 1 Mbit/s.
const TIME_PER_KIBIBYTE: Duration = Duration::from_millis(16);
/// Pause between two rounds of retries.
const DELIVERY_PAUSE: Duration = Duration::from_millis(500);
/// After a request in which nothing was signed, the holder's next one waits this many times as long as it took. Refused
/// documents then keep the gateway and the cluster busy for a twentieth of the time.
const REFUSAL_PAUSE_FACTOR: u32 = 19;
/// Keeps one holder's refused requests to a twentieth of a coordinator's default rate limit.
const REFUSAL_PAUSE_MIN: Duration = Duration::from_millis(100);
/// The holder's corrected document must not wait long.
const REFUSAL_PAUSE_MAX: Duration = Duration::from_secs(3);
/// Half of a coordinator's limit, since JSON needs room for escapes.
const CHUNK_BYTES_MAX: usize = warifu_api::limits::BODY_BYTES_MAX / 2;
/// Hexadecimal digits in a generated id, as many as a UUID has.
const REFERENCE_DIGITS: usize = 32;
