//! A load generator: platforms that sign continuously and record each response with its time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use warifu_api::ApiClient;
use warifu_client::terminal::{Prepared, TerminalError};
use warifu_document::sample;
use warifu_pki::TrustAnchor;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{DocumentKind, SessionId, SignedRequest, UnixMillis};
use warifu_testkit::until;
use warifu_trial::cluster::OpenSession;

/// Rest between two documents of one platform: some are always under way, and the machine has room for the nodes.
const REST: Duration = Duration::from_millis(60);
/// How far ahead of the nodes' clocks an RSA request's signing time may be, with a second to spare.
pub(crate) const RSA_AHEAD_MILLIS: u64 = 9_000;

/// A session that anybody who has it may sign in, under numbers that nobody uses twice.
pub(crate) struct SharedSession {
    session: OpenSession,
    next: AtomicU32,
}

/// One document that a platform asked for.
pub(crate) struct Asked {
    pub(crate) sent: Instant,
    pub(crate) answered: Instant,
    /// Signed and verified, or why not.
    pub(crate) outcome: Result<(), String>,
}

/// Platforms at work.
pub(crate) struct Hammer {
    asked: Arc<Mutex<Vec<Asked>>>,
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<()>>,
}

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
        let xml = sample::prescription(&format!("1439e0c5-7c1d-4512-861d-{seq:012}"));
        Prepared::new(xml, DocumentKind::Prescription, self.id(), seq, &self.session.file.secret.key, now)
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
    pub(crate) fn start(session: &Arc<SharedSession>, clients: Vec<ApiClient>, anchors: &[TrustAnchor]) -> Self {
        let (asked, stop) = (Arc::new(Mutex::new(Vec::new())), Arc::new(AtomicBool::new(false)));
        let tasks = clients.into_iter().map(|client| {
            let (session, anchors, asked, stop) =
                (Arc::clone(session), anchors.to_vec(), Arc::clone(&asked), Arc::clone(&stop));
            tokio::spawn(async move {
                while !stop.load(Ordering::SeqCst) {
                    let prepared = session.prepare(warifu_client::clock::now()).expect("a document");
                    let sent = Instant::now();
                    let outcome = match prepared.sign(&client, &anchors).await {
                        Ok(_) => Ok(()),
                        Err(TerminalError::Refused { problem }) => Err(problem.code().to_owned()),
                        Err(other) => Err(other.to_string()),
                    };
                    // A refusal comes at once, and goes on for as long as a stop drains.
                    let rest = if outcome.is_ok() { REST } else { 8 * REST };
                    asked.lock().push(Asked { sent, answered: Instant::now(), outcome });
                    tokio::time::sleep(rest).await;
                }
            })
        });
        Self { tasks: tasks.collect(), asked, stop }
    }

    /// How many documents were signed so far.
    pub(crate) fn signed(&self) -> usize {
        self.asked.lock().iter().filter(|asked| asked.outcome.is_ok()).count()
    }

    /// Waits until so many more are signed.
    pub(crate) async fn sign_on(&self, count: usize) -> anyhow::Result<()> {
        let enough = self.signed() + count;
        until("further documents are signed", async || Ok(self.signed() >= enough)).await
    }

    /// How many were asked for after an instant and refused.
    pub(crate) fn refused_since(&self, instant: Instant) -> usize {
        self.asked.lock().iter().filter(|asked| asked.sent > instant && asked.outcome.is_err()).count()
    }

    /// Ends, with everything that was asked.
    pub(crate) async fn end(self) -> Vec<Asked> {
        self.stop.store(true, Ordering::SeqCst);
        for task in self.tasks {
            task.await.expect("a platform does not fail");
        }
        std::mem::take(&mut *self.asked.lock())
    }
}
