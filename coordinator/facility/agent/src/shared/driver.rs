//! Performs the steps of the core: it reads documents, writes files and calls coordinators. It decides nothing.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep_until};
use warifu_agent_core::failover::Severity;
use warifu_agent_core::{Answer, Call, Cause, Context, Document, Place, Purpose, Reference, Report, Signing, Step};
use warifu_api::ApiError;
use warifu_client::clock::now;
use warifu_client::terminal::{CheckedDraft, Draft, TerminalError, sign_all};
use warifu_protocol::Request;
use warifu_protocol::request_id::RequestId;

use crate::shared::error_body::{ErrorBody, cause_of};
use crate::shared::holder_state::HolderState;
use crate::shared::sessions::Agent;

/// The beginning of the core's uptime.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A call or a login in the core. It gives its place up when it is dropped.
pub(crate) struct Work<'a> {
    pub(crate) state: &'a HolderState,
    signing: Signing<Arc<CheckedDraft>, ErrorBody>,
}

impl<'a> Work<'a> {
    pub(crate) fn new(state: &'a HolderState, purpose: Purpose, documents: Vec<Document<ErrorBody>>) -> Self {
        Self { state, signing: Signing::new(&mut state.core.lock(), purpose, documents, CALL_BYTES_MAX) }
    }

    pub(crate) const fn place(&self) -> Place {
        self.signing.place()
    }
}

impl Drop for Work<'_> {
    fn drop(&mut self) {
        let mut core = self.state.core.lock();
        core.leave(self.place());
        self.state.wake(&core);
    }
}

impl Agent {
    /// Runs the work to its end. `drafts` are its documents.
    pub(crate) async fn drive(&self, work: &mut Work<'_>, mut drafts: Vec<Option<Draft>>) -> Report<ErrorBody> {
        let (state, place, signing) = (work.state, work.place(), &mut work.signing);
        let (mut calls, mut waiting) = (FuturesUnordered::new(), state.waiting.subscribe());
        let mut answered: Option<(Call<_>, _)> = None;
        loop {
            let next = block_in_place(|| {
                let mut core = state.core.lock();
                if let Some((call, answer)) = answered.take()
                    && let Some(first) = signing.handle_answer(&mut core, &call, answer, START.elapsed())
                {
                    self.coordinators.prefer_index(first);
                }
                loop {
                    let (coordinators, stored) =
                        (self.coordinators.coordinators(), &|it: &Reference| self.stores.results.find(it));
                    match signing
                        .poll(&mut core, &Context { now: now(), uptime: START.elapsed(), coordinators, stored })
                    {
                        Step::Read(positions) => parking_lot::MutexGuard::unlocked(&mut core, || {
                            for position in positions {
                                let draft = drafts[position].take().expect("a document is read once").check();
                                let read = draft.map(|draft| (draft.digest, Arc::new(draft)));
                                signing.handle_read(position, read.map_err(ErrorBody::from));
                            }
                        }),
                        Step::Record(session, requests) => {
                            let recorded =
                                core.find(session).expect("the core has chosen it").files.file.record(requests);
                            signing.handle_recorded(&mut core, recorded.map_err(|error| self.session_failed(error)));
                        }
                        Step::Store(documents) => {
                            let stored = self.stores.results.store(&documents);
                            signing.handle_stored(&mut core, stored.map_err(|error| self.disk_failed(&error)));
                        }
                        Step::Send(call) => calls.push(async move {
                            let answer = self.send(state, &call).await;
                            (call, answer)
                        }),
                        Step::Wait(until) => {
                            state.wake(&core);
                            return Err(until);
                        }
                        Step::Done(report) => return Ok(report),
                    }
                }
            });
            let until: Option<Duration> = match next {
                Ok(report) => return report,
                Err(until) => until,
            };
            tokio::select! {
                Some(ended) = calls.next() => answered = Some(ended),
                () = async { drop(waiting.wait_for(|places| !places.contains(&place)).await) } => {}
                () = sleep_until(*START + until.unwrap_or_default()), if until.is_some() => {}
            }
        }
    }

    /// Calls one coordinator once, and verifies its response.
    #[expect(clippy::result_large_err, reason = "a failure is moved once, into the core")]
    async fn send(&self, state: &HolderState, call: &Call<Arc<CheckedDraft>>) -> Answer<ErrorBody> {
        if call.reconnects {
            self.coordinators.give_up_connections();
        }
        let documents =
            call.documents.iter().map(|one| CheckedDraft::clone(&one.body).with_request(one.request.clone()));
        let (documents, authorities) = (Vec::from_iter(documents), self.trust.authorities());
        let client = self.coordinators.once_at(call.coordinator);
        let results =
            sign_all(&client, &Vec::from_iter(&documents), &authorities.signing, &[]).await.map_err(|error| {
                let severity =
                    if let TerminalError::Api(error) = &error { error.severity() } else { Severity::Unknown };
                (severity, cause(&error), ErrorBody::from(error))
            })?;
        // The holder may have been renewed under a CA that was pinned since the last check.
        let is_roster_current = results.iter().any(|result| matches!(result, Err(TerminalError::Path(_))))
            && self.roster.check_now(&self.coordinators).await
            && self.trust.authorities().signing == authorities.signing;
        if let Some((signer, signed)) = state.signer.current().zip(results.iter().flatten().next()) {
            state.remember(signer, &signed.certificate);
        }
        let results = results.into_iter().zip(&documents).map(|(result, document)| match result {
            Ok(signed) => {
                let request @ Request { kind, document_id: id, seq, .. } = &document.request.request;
                let (holder, request_id) = (&state.config.name, RequestId::of_document(request));
                tracing::info!(%holder, %kind, %id, %request_id, seq, "signed");
                Ok(signed.xml.into())
            }
            Err(TerminalError::Path(error)) if is_roster_current && let Some(advice) = self.unknown_ca(&error) => {
                Err((Cause::UnknownCa, advice))
            }
            Err(error) => Err((cause(&error), ErrorBody::from(error))),
        });
        Ok(results.collect())
    }
}

fn cause(error: &TerminalError) -> Cause {
    match error {
        TerminalError::Refused { problem } | TerminalError::Api(ApiError::Problem(problem)) => cause_of(problem),
        TerminalError::Api(error) if error.was_never_sent() => Cause::Unreachable,
        TerminalError::Api(ApiError::Url { .. } | ApiError::Tls { .. }) => Cause::Refused,
        _ => Cause::Unknown,
    }
}

/// Half of a coordinator's limit, since JSON needs room for escapes.
const CALL_BYTES_MAX: usize = warifu_api::limits::BODY_BYTES_MAX / 2;
