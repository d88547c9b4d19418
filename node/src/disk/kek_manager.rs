//! The KEK manager: it connects to the KEK, reports why while it cannot, finishes work that a crash interrupted, and
//! rotates the KEK on schedule or on request.

use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use warifu_core::site::gate::Gate;
use warifu_protocol::printable::error_chain;
use warifu_protocol::{ClusterId, NodeId};

use super::config::{KekSource, KeyStorage};
use super::kek::MovingKek;
use super::kek::{FileKek, KekError, KekGeneration, KekProvider, Pkcs11Kek};
use super::local::{KEK_DEADLINE, KekStatus, LocalStore, LocalStoreError, Shredded};
use crate::base::blocking;

/// First pause before the KEK is tried again.
const RETRY_MIN: Duration = Duration::from_secs(1);
/// Longest such pause: a token that was attached again is found within it.
const RETRY_MAX: Duration = Duration::from_secs(30);
/// The interval between checks of the generation's age, which is counted in days.
const SCHEDULE_INTERVAL: Duration = Duration::from_secs(60);
/// Pause after a rotation that failed, before what is left of it is tried again.
const UNFINISHED_RETRY: Duration = Duration::from_secs(30);

/// Returns the age, in milliseconds, at which a generation is replaced. An order can change it at any time.
pub type AgeLimit = Box<dyn Fn() -> u64 + Send + Sync>;

/// Looks after one node's KEK.
pub struct KekManager {
    node: NodeId,
    cluster: ClusterId,
    source: KekSource,
    age_max: AgeLimit,
    local: Arc<LocalStore>,
    gate: Arc<Gate>,
    /// A token's provider is made once: it remembers which PIN was refused.
    token: Mutex<Option<Arc<dyn KekProvider>>>,
    report: Mutex<Report>,
    asked: Notify,
}

#[derive(Default)]
struct Report {
    waiting: bool,
    last: Option<RotationOutcome>,
    trouble: Option<String>,
}

impl Report {
    /// Returns true if the reason has changed. Retries can go on for days, so each reason is logged only once.
    fn is_news(&mut self, reason: &str) -> bool {
        let is_news = self.trouble.as_deref() != Some(reason);
        self.trouble = Some(reason.to_owned());
        is_news
    }
}

/// The KEK's status for the administrator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustodyStatus {
    /// `file`, `pkcs11` or `tpm`.
    pub provider: String,
    /// How the store stands with it.
    pub kek: KekStatus,
    /// Whether a rotation was asked for and has not ended yet.
    pub rotation_pending: bool,
    /// How the last rotation of this process ended.
    pub last: Option<RotationOutcome>,
    /// Shares that do not open.
    pub damaged_shares: u64,
}

/// The outcome of a rotation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RotationOutcome {
    /// Everything that lives is sealed under the current generation, and the others are destroyed.
    Done {
        /// The current one.
        current: KekGeneration,
        /// Those destroyed by it.
        destroyed: Vec<KekGeneration>,
        /// Shares sealed again.
        resealed: u64,
        /// Whether the KEK provably kept no copy.
        proves_destruction: bool,
    },
    /// It is not ended; no share is lost, and what is left of it is tried again.
    Failed(String),
}

impl From<Shredded> for RotationOutcome {
    fn from(done: Shredded) -> Self {
        let Shredded { destroyed, current, proves_destruction, resealed } = done;
        Self::Done { current, destroyed, resealed, proves_destruction }
    }
}

impl KekManager {
    /// For a store that is locked.
    #[must_use]
    pub fn new(
        node: NodeId,
        cluster: ClusterId,
        source: KekSource,
        age_max: AgeLimit,
        local: Arc<LocalStore>,
        gate: Arc<Gate>,
    ) -> Self {
        let report = Mutex::new(Report::default());
        Self { node, cluster, source, age_max, local, gate, token: Mutex::new(None), report, asked: Notify::new() }
    }

    /// Tries to reach the KEK once and to unlock the store with it. If it cannot, the gate is closed and says why,
    /// until [`Self::run`] finds the store unlocked.
    pub async fn reach(self: &Arc<Self>) -> bool {
        let manager = Arc::clone(self);
        let tried = blocking::run(move || {
            let provider = manager.provider()?;
            manager.local.unlock(provider)
        });
        let outcome = match tokio::time::timeout(KEK_DEADLINE, tried).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) | Err(_) => Err(LocalStoreError::KekSilent { seconds: KEK_DEADLINE.as_secs() }),
        };
        match outcome {
            Ok(()) => true,
            Err(error) => {
                let reason = error_chain(&error);
                if self.report.lock().is_news(&reason) {
                    tracing::warn!(
                        reason,
                        "the key-encryption key is unreachable; this node does not sign until it is reachable"
                    );
                }
                self.gate.lock(reason);
                false
            }
        }
    }

    /// Waits for the KEK, and then rotates it whenever that is due or requested.
    pub async fn run(self: Arc<Self>) {
        let pauses = ExponentialBuilder::new().with_min_delay(RETRY_MIN).with_max_delay(RETRY_MAX).without_max_times();
        for pause in pauses.build().take_while(|_| !self.local.is_unlocked()) {
            tokio::time::sleep(pause).await;
            if self.reach().await {
                tracing::info!("the key-encryption key is available; shares are unlocked");
            }
        }
        // The gate is unlocked here and not in `reach`, because a KEK that responds after the deadline unlocks the
        // store too.
        self.report.lock().trouble = None;
        self.gate.unlock();
        loop {
            // The store keeps the finding for the status, and an error leaves the last one in place.
            let _ = self.local.look_at_kek().await;
            let ended = match self.local.resume_rotation().await {
                Ok(None) => true,
                Ok(Some(done)) => self.note(Ok(done)),
                Err(error) => self.note(Err(error)),
            };
            let wait = if ended { SCHEDULE_INTERVAL } else { UNFINISHED_RETRY };
            let asked = tokio::time::timeout(wait, self.asked.notified()).await.is_ok();
            if asked || (ended && self.ask_whether_due().await) {
                self.rotate_now().await;
                self.report.lock().waiting = false;
            }
        }
    }

    /// Has a new generation made soon. Asking again before it has begun changes nothing.
    pub fn rotate(&self) {
        self.report.lock().waiting = true;
        self.asked.notify_one();
    }

    /// Rotates now, and returns whether the old generations are destroyed. A failure is logged.
    pub async fn rotate_now(&self) -> bool {
        let outcome = self.local.shred().await;
        self.note(outcome)
    }

    /// Returns the status. Reads the store.
    ///
    /// # Errors
    /// When the store fails.
    pub fn status(&self) -> Result<CustodyStatus, LocalStoreError> {
        let (rotation_pending, last) = {
            let report = self.report.lock();
            (report.waiting, report.last.clone())
        };
        let provider = match &self.source {
            KekSource::File(_) => "file",
            KekSource::Pkcs11(token) | KekSource::Moving(_, token) if token.storage == KeyStorage::Tpm => "tpm",
            KekSource::Pkcs11(_) | KekSource::Moving(..) => "pkcs11",
        };
        Ok(CustodyStatus {
            provider: provider.to_owned(),
            kek: self.local.kek_status()?,
            rotation_pending,
            last,
            damaged_shares: self.local.damaged_shares()?.len() as u64,
        })
    }

    fn provider(&self) -> Result<Arc<dyn KekProvider>, KekError> {
        match &self.source {
            KekSource::File(_) => connect(&self.source, self.cluster, self.node),
            KekSource::Pkcs11(_) | KekSource::Moving(..) => {
                let mut token = self.token.lock();
                if token.is_none() {
                    *token = Some(connect(&self.source, self.cluster, self.node)?);
                }
                Ok(Arc::clone(token.as_ref().expect("made above")))
            }
        }
    }

    async fn ask_whether_due(self: &Arc<Self>) -> bool {
        let manager = Arc::clone(self);
        blocking::run(move || manager.is_due()).await.unwrap_or(false)
    }

    fn is_due(&self) -> bool {
        let made_at = self.local.generation_made_at().ok().flatten();
        made_at.is_some_and(|made_at| self.local.moment().since(made_at) >= (self.age_max)())
    }

    fn note(&self, outcome: Result<Shredded, LocalStoreError>) -> bool {
        let (outcome, ended) = match outcome {
            Ok(done) => {
                self.report.lock().trouble = None;
                tracing::info!(current = %done.current, destroyed = ?done.destroyed, resealed = done.resealed, "shares are sealed under a new KEK generation");
                (done.into(), true)
            }
            Err(error) => {
                let reason = error_chain(&error);
                if self.report.lock().is_news(&reason) {
                    tracing::error!(
                        reason,
                        "the rotation of the key-encryption key did not finish; no share is lost, and the rotation will be retried"
                    );
                }
                (RotationOutcome::Failed(reason), false)
            }
        };
        self.report.lock().last = Some(outcome);
        ended
    }
}

/// The KEK of a node; key files are read, a token is not touched yet.
///
/// # Errors
/// When key files cannot be read.
pub fn connect(source: &KekSource, cluster: ClusterId, node: NodeId) -> Result<Arc<dyn KekProvider>, KekError> {
    match source {
        KekSource::File(directory) => Ok(Arc::new(FileKek::open(directory)?)),
        KekSource::Moving(directory, settings) => {
            let token = Pkcs11Kek::new(settings.clone(), cluster, node);
            Ok(Arc::new(MovingKek { directory: directory.clone(), token }))
        }
        KekSource::Pkcs11(settings) => Ok(Arc::new(Pkcs11Kek::new(settings.clone(), cluster, node))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::store::{Database, DatabaseOptions};
    use warifu_core::site::gate::Confirmed;

    #[test]
    fn trouble_with_a_kek_is_said_once_for_each_reason() {
        let mut report = Report::default();
        let said = ["not mounted", "not mounted", "foreign", "foreign", "not mounted"].map(|why| report.is_news(why));
        assert_eq!(said, [true, false, true, false, true]);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_kek_that_answers_late_opens_the_gate() {
        let directory = tempfile::tempdir().expect("a directory");
        let (keys, path) = (directory.path().join("kek"), directory.path().join("local.redb"));
        let (node, cluster) = (NodeId::new(1).expect("a node"), ClusterId::new([1; 32]));
        let open = move || {
            LocalStore::open_locked(Database::open(&path, DatabaseOptions { cache_bytes: 1 << 20 })?, node, cluster)
        };
        let local = Arc::new(blocking::run(open).await.expect("no panic").expect("a store"));
        let boot = local.meta().boot;
        let gate = Arc::new(Gate::new(boot));
        assert!(gate.confirm(boot, Confirmed { index: 1, by: Vec::new() }) && gate.is_open());
        let manager = KekManager::new(
            node,
            cluster,
            KekSource::File(keys.clone()),
            Box::new(|| u64::MAX),
            Arc::clone(&local),
            Arc::clone(&gate),
        );
        let manager = Arc::new(manager);
        assert!(!manager.reach().await && !gate.is_open(), "the KEK is away");

        let answer = move || local.unlock(Arc::new(FileKek::init(&keys)?));
        blocking::run(answer).await.expect("no panic").expect("its own KEK");
        let opened = async {
            while !gate.is_open() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            () = Arc::clone(&manager).run() => unreachable!("it has no end"),
            opened = tokio::time::timeout(Duration::from_secs(10), opened) => opened.expect("the gate opens"),
        }
        assert_eq!(manager.report.lock().trouble, None, "a rotation that fails for the same reason is news");
    }
}
