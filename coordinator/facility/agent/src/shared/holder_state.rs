//! The state of one holder: credential, sessions and locks.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tokio::sync::{RwLock, Semaphore, watch};
use warifu_client::clock::now;
use warifu_client::files::FileError;
use warifu_protocol::{ClusterRecord, Name, UnixMillis};

use crate::shared::closings::Closings;
use crate::shared::config::HolderConfig;
use crate::shared::login_requests::LoginRequests;
use crate::shared::messages::SessionResponse;
use crate::shared::result_cache::ResultCache;
use crate::shared::session_state::{Session, read_sessions};
use crate::shared::signer::{Signer, SignerFile};

/// The state of a holder who signs at this terminal.
#[derive(Debug)]
pub(crate) struct HolderState {
    pub(crate) config: HolderConfig,
    /// True if the holder is not listed, so that the name is the CA's identifier and `config` names no card.
    pub(crate) by_card: bool,
    /// At a gateway, the places for this holder's requests.
    pub(crate) places: Arc<Semaphore>,
    /// At a gateway, held by the one request of this holder that is at the cluster. It has the end of the pause that
    /// follows a refusal.
    pub(crate) turn: tokio::sync::Mutex<Option<tokio::time::Instant>>,
    pub(crate) signer: SignerFile,
    /// Directory of the session files.
    pub(crate) directory: PathBuf,
    /// Open sessions, newest last. There are several only if it is unknown whether the cluster opened the newest.
    pub(crate) sessions: Mutex<Vec<Arc<Session>>>,
    /// Held for reading while documents are signed, and for writing while a login replaces the session. A logout does
    /// not wait for it.
    pub(crate) signing: RwLock<()>,
    /// One login at a time.
    pub(crate) login: tokio::sync::Mutex<()>,
    /// Announces each login.
    pub(crate) logins: watch::Sender<()>,
    /// Announces each logout, while `sessions` is locked. Work that began before it must not take effect after it.
    pub(crate) logouts: watch::Sender<()>,
    pub(crate) requests: Mutex<LoginRequests>,
    /// True once the holder was asked to renew the current session.
    pub(crate) was_asked: AtomicBool,
    /// The signer of the last login that failed only because of this machine's clock. A refused first login stores no
    /// signer, but the status page must apply the same clock limits.
    pub(crate) refused_for_clock: Mutex<Option<Signer>>,
    /// Expiry of the holder's certificate, as of the last login.
    pub(crate) certificate_ends: Mutex<Option<UnixMillis>>,
    /// Expiry of the card of that login.
    pub(crate) card_ends: Mutex<Option<UnixMillis>>,
}

impl HolderState {
    /// Resumes the sessions of an earlier process, unless they have expired or belong to another credential.
    pub(crate) fn open(
        config: HolderConfig,
        by_card: bool,
        state: &Path,
        cluster: &ClusterRecord,
        results: &ResultCache,
        closings: &Closings,
    ) -> Result<Self, FileError> {
        let name = &config.name;
        let signer = SignerFile::open(signer_path(state, name))?;
        let mut sessions = read_sessions(&sessions_directory(state, name), cluster);
        if by_card && signer.current().is_some_and(|signer| signer.holder.as_ref() != Some(name)) {
            // The name was listed for somebody else before.
            results.remove_except(name, &[]);
            sessions.drain(..).try_for_each(|foreign| closings.end(&foreign))?;
            signer.clear()?;
        }
        let stored = signer.current().map(|signer| signer.credential);
        // A state directory of release 0.1 has no signer record, so the credential comes from its sessions.
        let credential = config.credential.or(stored).or_else(|| Some(sessions.last()?.statement.credential));
        for foreign in sessions.extract_if(.., |session| Some(session.statement.credential) != credential) {
            tracing::warn!(holder = %name, "closing a session that belongs to another credential");
            closings.end(&foreign)?;
        }
        for over in sessions.extract_if(.., |session| session.is_expired(now()) || closings.has(session.id)) {
            over.discard();
        }
        if let Some(credential) = credential.filter(|credential| Some(*credential) != stored) {
            // Documents of other sessions may carry somebody else's signature.
            results.remove_except(name, &sessions.iter().map(|session| session.id).collect::<Vec<_>>());
            signer.store(Signer::new(credential))?;
        }
        let sessions = Mutex::new(sessions.into_iter().map(Arc::new).collect());
        Ok(Self { by_card, signer, sessions, ..Self::new(config, state) })
    }

    /// Returns the state of a holder who is not listed and has never logged in. It touches no file.
    pub(crate) fn new(config: HolderConfig, state: &Path) -> Self {
        Self {
            by_card: true,
            places: Arc::new(Semaphore::new(PLACES as usize)),
            turn: tokio::sync::Mutex::new(None),
            signer: SignerFile::absent(signer_path(state, &config.name)),
            directory: sessions_directory(state, &config.name),
            config,
            sessions: Mutex::default(),
            signing: RwLock::new(()),
            login: tokio::sync::Mutex::new(()),
            logins: watch::Sender::new(()),
            logouts: watch::Sender::new(()),
            requests: Mutex::default(),
            was_asked: AtomicBool::new(false),
            refused_for_clock: Mutex::default(),
            certificate_ends: Mutex::default(),
            card_ends: Mutex::default(),
        }
    }

    /// Returns the newest session unless it has expired. It may have no signatures left.
    pub(crate) fn session(&self) -> Option<Arc<Session>> {
        self.sessions.lock().last().filter(|session| !session.is_expired(now())).cloned()
    }

    /// The state of [`Self::session`].
    pub(crate) fn report(&self) -> Option<SessionResponse> {
        let session = self.session()?;
        let not_after = session.statement.not_after;
        let renew = session.is_nearly_used_up() || not_after < now().plus(RENEW_BEFORE_MILLIS);
        Some(SessionResponse {
            holder: self.config.name.clone(),
            not_after,
            remaining: session.remaining(),
            renew,
            certificate_ends: *self.certificate_ends.lock(),
            signer: self.signer.current(),
            login_url: None,
        })
    }

    /// Discards sessions that the cluster no longer accepts.
    pub(crate) fn discard(&self, is_over: impl Fn(&Session) -> bool) {
        self.sessions.lock().extract_if(.., |session| is_over(session)).for_each(|session| session.discard());
    }

    /// Stores new details of the signer.
    pub(crate) fn remember(&self, signer: Signer) {
        if let Err(error) = self.signer.store(signer) {
            let error = warifu_client::error::chain(&error);
            tracing::warn!(holder = %self.config.name, error, "cannot store the holder's credential");
        }
    }
}

/// Returns true if the holder has logged out since this receiver subscribed.
pub(crate) fn has_logged_out(logout: &watch::Receiver<()>) -> bool {
    logout.has_changed().unwrap_or(true)
}

fn sessions_directory(state: &Path, name: &Name) -> PathBuf {
    state.join("sessions").join(format!("of-{name}"))
}

fn signer_path(state: &Path, name: &Name) -> PathBuf {
    state.join(SIGNERS_DIRECTORY).join(format!("of-{name}.json"))
}

/// Directory of the signers' records, in the state directory.
pub(crate) const SIGNERS_DIRECTORY: &str = "holders";
/// Requests of one holder that a gateway keeps at once. Further ones get `busy`.
pub(crate) const PLACES: u32 = 64;
/// A session is due for renewal in its last half hour, which leaves time to fetch the card.
const RENEW_BEFORE_MILLIS: u64 = 30 * 60 * 1000;
