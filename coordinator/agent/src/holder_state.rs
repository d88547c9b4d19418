//! A holder of this machine, and the holder's sessions.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tokio::sync::{RwLock, watch};
use warifu_client::clock::now;
use warifu_client::files::{self, FileError};
use warifu_protocol::{ClusterRecord, UnixMillis};

use crate::closings::Closings;
use crate::config::HolderConfig;
use crate::login_requests::LoginRequests;
use crate::messages::SessionResponse;
use crate::result_cache::ResultCache;
use crate::session_state::{Session, read_sessions};
use crate::signer::{Signer, SignerFile};

/// A holder of this machine.
#[derive(Debug)]
pub(crate) struct HolderState {
    pub(crate) config: HolderConfig,
    pub(crate) signer: SignerFile,
    /// Where the sessions' files are.
    pub(crate) directory: PathBuf,
    /// Open sessions, the newest last; more than one only where it is not known whether the newest was opened.
    pub(crate) sessions: Mutex<Vec<Arc<Session>>>,
    /// Read while documents are signed, written while a login replaces the session. A logout does not wait for it.
    pub(crate) signing: RwLock<()>,
    /// One login at a time.
    pub(crate) login: tokio::sync::Mutex<()>,
    /// Announces each login.
    pub(crate) logins: watch::Sender<()>,
    /// Announces each logout, while `sessions` is locked. Work that began before it must not take effect after it.
    pub(crate) logouts: watch::Sender<()>,
    pub(crate) requests: Mutex<LoginRequests>,
    /// Whether the holder was asked to renew the present session.
    pub(crate) was_asked: AtomicBool,
    /// The signer of the last card that could log in but for this machine's clock. A first login that is refused stores
    /// no signer, and the page has to go by the same window.
    pub(crate) refused_for_clock: Mutex<Option<Signer>>,
    /// When the holder's certificate ends, as the last login found it.
    pub(crate) certificate_ends: Mutex<Option<UnixMillis>>,
}

impl HolderState {
    /// Takes up the sessions that a former process left, unless they have ended or are another credential's.
    pub(crate) fn open(
        config: &HolderConfig,
        state: &Path,
        cluster: &ClusterRecord,
        results: &ResultCache,
        closings: &Closings,
    ) -> Result<Self, FileError> {
        let name = &config.name;
        let (directory, signers) = (state.join("sessions").join(format!("of-{name}")), state.join("holders"));
        files::make_directory(&directory)?;
        files::make_directory(&signers)?;
        let signer = SignerFile::open(signers.join(format!("of-{name}.json")))?;
        let stored = signer.current().map(|signer| signer.credential);
        let mut sessions = read_sessions(&directory, cluster);
        // A state directory of release 0.1 has no record, and only its sessions tell whose the name is.
        let credential = config.credential.or(stored).or_else(|| Some(sessions.last()?.statement.credential));
        for foreign in sessions.extract_if(.., |session| Some(session.statement.credential) != credential) {
            tracing::warn!(holder = %name, "a session of another credential is ended");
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
        Ok(Self {
            config: config.clone(),
            signer,
            directory,
            sessions: Mutex::new(sessions.into_iter().map(Arc::new).collect()),
            signing: RwLock::new(()),
            login: tokio::sync::Mutex::new(()),
            logins: watch::Sender::new(()),
            logouts: watch::Sender::new(()),
            requests: Mutex::default(),
            was_asked: AtomicBool::new(false),
            refused_for_clock: Mutex::default(),
            certificate_ends: Mutex::default(),
        })
    }

    /// The newest session unless it is past its end. It may have no signatures left.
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
        })
    }

    /// Discards sessions that the cluster does not take any more.
    pub(crate) fn discard(&self, is_over: impl Fn(&Session) -> bool) {
        self.sessions.lock().extract_if(.., |session| is_over(session)).for_each(|session| session.discard());
    }

    /// Stores new details of the signer.
    pub(crate) fn remember(&self, signer: Signer) {
        if let Err(error) = self.signer.store(signer) {
            let error = warifu_client::error::chain(&error);
            tracing::warn!(holder = %self.config.name, error, "the holder's credential cannot be stored");
        }
    }
}

/// Whether the holder has logged out since this receiver subscribed.
pub(crate) fn has_logged_out(logout: &watch::Receiver<()>) -> bool {
    logout.has_changed().unwrap_or(true)
}

/// A session is renewed when less than half an hour of it is left: long enough to come by the card.
const RENEW_BEFORE_MILLIS: u64 = 30 * 60 * 1000;
