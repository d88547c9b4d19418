//! The state of one holder: her credential, her part of the core, and her logins.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use warifu_agent_core::{Holder, Place};
use warifu_client::clock::now;
use warifu_client::files::FileError;
use warifu_client::terminal::CheckedDraft;
use warifu_protocol::request_id::RequestId;
use warifu_protocol::{ClusterRecord, Name, SessionId};

use crate::shared::closings::Closings;
use crate::shared::config::HolderConfig;
use crate::shared::disk::Disk;
use crate::shared::error_body::ErrorBody;
use crate::shared::login_requests::LoginRequests;
use crate::shared::messages::SessionResponse;
use crate::shared::result_cache::ResultCache;
use crate::shared::session_state::{Session, SessionFiles, erase_drafts, erase_session, read_sessions};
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

pub(crate) type Core = Holder<SessionFiles, Arc<CheckedDraft>>;

/// The state of a holder who signs at this terminal.
#[derive(Debug)]
pub(crate) struct HolderState {
    pub(crate) config: HolderConfig,
    by_card: AtomicBool,
    /// At a gateway, the places for this holder's requests.
    pub(crate) places: Arc<Semaphore>,
    pub(crate) signer: SignerFile,
    /// Directory of the session files.
    pub(crate) directory: PathBuf,
    /// Her sessions and documents. Their files are written under this lock, so a logout comes wholly before or after a write.
    pub(crate) core: Mutex<Core>,
    /// The places in the core that have nothing to do.
    pub(crate) waiting: watch::Sender<BTreeSet<Place>>,
    /// One login at a time.
    pub(crate) login: tokio::sync::Mutex<()>,
    /// Announces each login.
    pub(crate) logins: watch::Sender<()>,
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
            over.files.erase(disk);
        }
        if let Some(credential) = credential.filter(|credential| Some(*credential) != stored) {
            // Documents of other sessions may carry somebody else's signature.
            results.remove_except(name, &sessions.iter().map(|session| session.id).collect::<Vec<_>>());
            disk.erase_leftovers()?;
            signer.store(Signer::new(credential), SignerDetails::default())?;
        }
        let (core, unusable) = (Mutex::new(Core::new(sessions)), Mutex::new(unusable));
        Ok(Self { by_card: by_card.into(), signer, core, unusable, ..Self::new(config, state) })
    }

    /// Returns the state of a holder who is not listed and has never logged in. It touches no file.
    pub(crate) fn new(config: HolderConfig, state: &Path) -> Self {
        Self {
            by_card: true.into(),
            places: Arc::new(Semaphore::new(PLACES as usize)),
            signer: SignerFile::absent(signer_path(state, &config.name)),
            directory: sessions_directory(state, &config.name),
            config,
            core: Mutex::new(Core::new(Vec::new())),
            waiting: watch::Sender::default(),
            login: tokio::sync::Mutex::new(()),
            logins: watch::Sender::new(()),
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

    /// Looks at the session that takes new documents. It may have no signatures left.
    pub(crate) fn session<T>(&self, look: impl FnOnce(&Session) -> T) -> Option<T> {
        self.core.lock().session(now()).map(look)
    }

    pub(crate) fn has_session(&self) -> bool {
        self.session(|_| ()).is_some()
    }

    /// The state of [`Self::session`].
    pub(crate) fn report(&self) -> Option<SessionResponse> {
        let SignerDetails { certificate_ends, card_ends, waiting_cards, .. } = self.signer.details();
        let signer = self.signer.current();
        self.session(|session| SessionResponse {
            holder: self.config.name.clone(),
            not_after: session.statement.not_after,
            remaining: session.remaining(),
            renew: session.is_due_for_renewal(now()),
            certificate_ends,
            card_ends,
            waiting_cards,
            signer,
            request_id: Some(RequestId::of_login(session.id)),
            login_url: None,
        })
    }

    /// Wakes the calls and logins that can go on after a change of the core.
    pub(crate) fn wake(&self, core: &Core) {
        self.waiting.send_replace(core.waiting());
    }

    /// Erases a session that the cluster no longer accepts.
    pub(crate) fn discard(&self, session: SessionId, disk: &Disk) {
        self.core.lock().discard(session).inspect(|session| session.files.erase(disk));
    }

    /// Writes the signed documents that the disk did not take before.
    pub(crate) fn store_unwritten(&self, results: &ResultCache) -> Result<(), FileError> {
        let mut core = self.core.lock();
        while let Some(documents) = core.to_store() {
            results.store(&documents)?;
            core.stored();
        }
        Ok(())
    }

    /// Ends the holder's sessions, and erases their keys and documents.
    pub(crate) fn end(&self, Stores { disk, results, closings }: &Stores) {
        let mut core = self.core.lock();
        // The keys go first: a session that came back without its documents would sign them again.
        core.log_out().iter().for_each(|session| closings.end(session, disk));
        self.unusable.lock().drain(..).for_each(|path| erase_session(&path, disk));
        if let Ok(_no_login) = self.login.try_lock() {
            erase_drafts(&self.directory, disk);
        }
        results.remove_except(&self.config.name, &[]);
        self.wake(&core);
    }

    /// Stores new details of the signer.
    pub(crate) fn remember(&self, signer: Signer, certificate: &warifu_pki::Certificate) {
        let mut details = self.signer.details();
        // The login knew the ends of her CAs too, so only a renewal replaces its date.
        if details.certificate.replace(certificate.hash()) != Some(certificate.hash()) {
            details.certificate_ends = Some(certificate.not_after());
        }
        if let Err(error) = self.signer.store(signer.with_certificate(certificate), details) {
            let error = warifu_client::error::chain(&error);
            tracing::warn!(holder = %self.config.name, error, "cannot store the holder's credential");
        }
    }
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
