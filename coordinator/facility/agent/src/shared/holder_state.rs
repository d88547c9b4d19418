//! The state of one holder: credential, sessions and locks.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::{RwLock, Semaphore, watch};
use warifu_client::clock::now;
use warifu_client::files::FileError;
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{ClusterRecord, Name};

use crate::shared::closings::Closings;
use crate::shared::config::HolderConfig;
use crate::shared::disk::Disk;
use crate::shared::error_body::ErrorBody;
use crate::shared::login_requests::LoginRequests;
use crate::shared::messages::SessionResponse;
use crate::shared::result_cache::ResultCache;
use crate::shared::session_state::{Session, erase_drafts, erase_session, read_sessions};
use crate::shared::signer::{Signer, SignerDetails, SignerFile};

/// The parts of a state directory that a terminal's holders share.
#[derive(Debug)]
pub(crate) struct Stores {
    pub(crate) disk: Arc<Disk>,
    pub(crate) results: ResultCache,
    pub(crate) closings: Closings,
}

impl Stores {
    pub(crate) fn open(state: &Path) -> Result<Self, FileError> {
        let disk = Arc::default();
        let results = ResultCache::open(state.join("documents"), Arc::clone(&disk), now())?;
        Ok(Self { disk, results, closings: Closings::open(state.join("logouts"))? })
    }
}

/// The state of a holder who signs at this terminal.
#[derive(Debug)]
pub(crate) struct HolderState {
    pub(crate) config: HolderConfig,
    by_card: AtomicBool,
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
    /// Session files that could not be opened. A later start might resume them, so a logout erases them too.
    unusable: Mutex<Vec<PathBuf>>,
    /// The time at which the cluster was last asked about this holder, and the obstacle that it reported.
    pub(crate) status: tokio::sync::Mutex<Option<(Instant, Option<ErrorBody>)>>,
}

impl HolderState {
    /// Resumes the sessions of an earlier process, unless they have expired or belong to another credential.
    pub(crate) fn open(
        config: HolderConfig,
        by_card: bool,
        state: &Path,
        cluster: &ClusterRecord,
        Stores { disk, results, closings }: &Stores,
    ) -> Result<Self, FileError> {
        let name = &config.name;
        let signer = SignerFile::open(signer_path(state, name))?;
        let (mut sessions, unusable) = read_sessions(&sessions_directory(state, name), cluster)?;
        erase_drafts(&sessions_directory(state, name), disk);
        if by_card && signer.current().is_none_or(|signer| signer.holder.as_ref() != Some(name)) {
            // The name was listed for somebody else before, or its first login was cut short.
            results.remove_except(name, &[]);
            sessions.drain(..).for_each(|foreign| closings.end(&foreign, disk));
            unusable.iter().for_each(|path| erase_session(path, disk));
            disk.erase_leftovers()?;
            signer.clear()?;
        }
        let stored = signer.current().map(|signer| signer.credential);
        // A state directory of release 0.1 has no signer record, so the credential comes from its sessions.
        let credential = config.credential.or(stored).or_else(|| Some(sessions.last()?.statement.credential));
        for foreign in sessions.extract_if(.., |session| Some(session.statement.credential) != credential) {
            tracing::warn!(holder = %name, "closing a session that belongs to another credential");
            closings.end(&foreign, disk);
        }
        for over in sessions.extract_if(.., |session| session.is_expired(now()) || closings.has(session.id)) {
            over.erase(disk);
        }
        if let Some(credential) = credential.filter(|credential| Some(*credential) != stored) {
            // Documents of other sessions may carry somebody else's signature.
            results.remove_except(name, &sessions.iter().map(|session| session.id).collect::<Vec<_>>());
            disk.erase_leftovers()?;
            signer.store(Signer::new(credential), SignerDetails::default())?;
        }
        let sessions = Mutex::new(sessions.into_iter().map(Arc::new).collect());
        Ok(Self {
            by_card: by_card.into(),
            signer,
            sessions,
            unusable: Mutex::new(unusable),
            ..Self::new(config, state)
        })
    }

    /// Returns the state of a holder who is not listed and has never logged in. It touches no file.
    pub(crate) fn new(config: HolderConfig, state: &Path) -> Self {
        Self {
            by_card: true.into(),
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
            unusable: Mutex::default(),
            status: tokio::sync::Mutex::default(),
        }
    }

    /// True if the holder is not listed, so that the name is the CA's identifier and `config` names no card.
    pub(crate) fn by_card(&self) -> bool {
        self.by_card.load(Ordering::Relaxed)
    }

    pub(crate) fn set_by_card(&self, by_card: bool) {
        self.by_card.store(by_card, Ordering::Relaxed);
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
            certificate_ends: self.signer.particulars().certificate_ends,
            card_ends: self.signer.particulars().card_ends,
            waiting_cards: self.signer.particulars().waiting_cards,
            signer: self.signer.current(),
            request_id: Some(RequestId::of_login(session.id)),
            login_url: None,
        })
    }

    /// Discards sessions that the cluster no longer accepts.
    pub(crate) fn discard(&self, disk: &Disk, is_over: impl Fn(&Session) -> bool) {
        self.sessions.lock().extract_if(.., |session| is_over(session)).for_each(|session| session.erase(disk));
    }

    /// Ends the holder's sessions, and erases their keys and documents.
    pub(crate) fn end(&self, Stores { disk, results, closings }: &Stores) {
        let mut sessions = self.sessions.lock();
        self.logouts.send_replace(());
        // The keys go first: a session that came back without its documents would sign them again.
        sessions.drain(..).for_each(|session| closings.end(&session, disk));
        self.unusable.lock().drain(..).for_each(|path| erase_session(&path, disk));
        if let Ok(_no_login) = self.login.try_lock() {
            erase_drafts(&self.directory, disk);
        }
        results.remove_except(&self.config.name, &[]);
    }

    /// Stores new details of the signer.
    pub(crate) fn remember(&self, signer: Signer, certificate: &warifu_pki::Certificate) {
        let mut particulars = self.signer.particulars();
        particulars.certificate_ends = Some(certificate.not_after());
        if let Err(error) = self.signer.store(signer.with_certificate(certificate), particulars) {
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
    state.join(SESSIONS_DIRECTORY).join(format!("of-{name}"))
}

fn signer_path(state: &Path, name: &Name) -> PathBuf {
    state.join(SIGNERS_DIRECTORY).join(format!("of-{name}.json"))
}

/// Directory of the holders' sessions, in the state directory.
pub(crate) const SESSIONS_DIRECTORY: &str = "sessions";
/// Directory of the signers' records, in the state directory.
pub(crate) const SIGNERS_DIRECTORY: &str = "holders";
/// Requests of one holder that a gateway keeps at once. Further ones get `busy`.
pub(crate) const PLACES: u32 = 64;
/// A session is due for renewal in its last half hour, which leaves time to fetch the card.
const RENEW_BEFORE_MILLIS: u64 = 30 * 60 * 1000;
