//! Platforms that sign continuously and record each response with its time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::time::Instant;
use warifu_api::ApiClient;
use warifu_client::terminal::{Prepared, TerminalError};
use warifu_pki::TrustAnchor;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{DocumentKind, SessionId, SignedRequest, UnixMillis};
use warifu_testkit::until;
use warifu_trial::cluster::{Call, LoadGenerator, OpenSession};

use crate::cluster::prescription;

/// Rest between two documents of one platform: some are always under way, and the machine has room for the nodes.
const REST: Duration = Duration::from_millis(60);
/// How far ahead of the nodes' clocks an RSA request's signing time may be, with a second to spare.
pub(crate) const RSA_AHEAD_MILLIS: u64 = 9_000;

/// A session that anybody who has it may sign in, under numbers that nobody uses twice.
pub(crate) struct SharedSession {
    session: OpenSession,
    next: AtomicU32,
}

/// Signed and verified, or why not.
pub(crate) type Outcome = Result<(), String>;

/// Platforms at work.
pub(crate) struct Hammer(Vec<LoadGenerator<Outcome>>);

impl SharedSession {
    pub(crate) fn new(session: OpenSession) -> Arc<Self> {
        Arc::new(Self { session, next: AtomicU32::new(1) })
    }

    pub(crate) fn id(&self) -> SessionId {
        self.session.session()
    }

    pub(crate) const fn open(&self) -> &OpenSession {
        &self.session
    }

    /// A request for a new document under the next number.
    pub(crate) fn prepare(&self, now: UnixMillis) -> Result<Prepared, TerminalError> {
        let seq = self.next.fetch_add(1, Ordering::SeqCst);
        Prepared::new(prescription(seq), DocumentKind::Prescription, self.id(), seq, &self.session.file.secret.key, now)
    }

    /// A request under the next number, as a coordinator sees it, with a signing time that nodes take for as long as
    /// they can.
    pub(crate) fn lasting_request(&self, algorithm: KeyAlgorithm) -> Result<SignedRequest, TerminalError> {
        let ahead_millis = if algorithm == KeyAlgorithm::Rsa { RSA_AHEAD_MILLIS } else { 29_000 };
        Ok(self.prepare(warifu_client::clock::now().plus(ahead_millis))?.request)
    }
}

impl Hammer {
    /// One platform at each of these coordinators.
    pub(crate) fn start(session: &Arc<SharedSession>, clients: Vec<ApiClient>) -> Self {
        // A refusal comes at once, and goes on for as long as a stop drains.
        let rest_after = |call: &Call<Outcome>| Some(if call.outcome.is_ok() { REST } else { 8 * REST });
        let start_platform = |client: ApiClient| {
            let session = Arc::clone(session);
            let anchors: Arc<[TrustAnchor]> = session.open().anchors.as_slice().into();
            LoadGenerator::closed_loop(rest_after, move || {
                let prepared = session.prepare(warifu_client::clock::now()).expect("a document");
                Some(sign(prepared, client.clone(), Arc::clone(&anchors)))
            })
        };
        Self(clients.into_iter().map(start_platform).collect())
    }

    /// How many documents were signed so far.
    pub(crate) fn signed(&self) -> usize {
        self.0.iter().map(|platform| platform.count(|call| call.outcome.is_ok())).sum()
    }

    /// Waits until so many more are signed.
    pub(crate) async fn sign_on(&self, count: usize) -> anyhow::Result<()> {
        let enough = self.signed() + count;
        until("further documents are signed", async || Ok(self.signed() >= enough)).await
    }

    /// How many were asked for after an instant and refused.
    pub(crate) fn refused_since(&self, instant: Instant) -> usize {
        let is_refused = |call: &Call<Outcome>| call.scheduled > instant && call.outcome.is_err();
        self.0.iter().map(|platform| platform.count(is_refused)).sum()
    }

    pub(crate) async fn end_without_failure(self) -> anyhow::Result<()> {
        let asked = self.end().await;
        let failed = Vec::from_iter(asked.iter().filter_map(|asked| asked.outcome.as_ref().err()));
        anyhow::ensure!(failed.is_empty(), "{} of {} documents failed: {failed:?}", failed.len(), asked.len());
        Ok(())
    }

    /// Ends, with everything that was asked.
    pub(crate) async fn end(self) -> Vec<Call<Outcome>> {
        self.0.iter().for_each(LoadGenerator::stop);
        let mut asked = Vec::new();
        for platform in self.0 {
            asked.extend(platform.join().await.expect("a platform does not fail"));
        }
        asked.sort_by_key(|call| call.ended);
        asked
    }
}

async fn sign(prepared: Prepared, client: ApiClient, anchors: Arc<[TrustAnchor]>) -> Outcome {
    match prepared.sign(&client, &anchors).await {
        Ok(_) => Ok(()),
        Err(TerminalError::Refused { problem }) => Err(problem.code().to_owned()),
        Err(other) => Err(other.to_string()),
    }
}
