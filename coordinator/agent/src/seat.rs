//! A holder of this machine, and the holder's sessions.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tokio::sync::{OnceCell, RwLock, watch};
use warifu_client::clock::now;
use warifu_client::files::{self, FileError};
use warifu_client::terminal::{SessionFile, TerminalError, journal_path, trust_anchors};
use warifu_pki::TrustAnchor;
use warifu_protocol::{ClusterRecord, SessionId, Statement, UnixMillis};

use crate::config::HolderConfig;
use crate::kept::{Kept, Reference};
use crate::login::LoginRequests;
use crate::logout::Closings;
use crate::messages::SessionAnswer;
use crate::signer::{Signer, SignerFile};
use crate::signing::Unanswered;

/// A holder of this machine.
#[derive(Debug)]
pub(crate) struct Seat {
    pub(crate) settings: HolderConfig,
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

/// An open session.
#[derive(Debug)]
pub(crate) struct Session {
    path: PathBuf,
    pub(crate) id: SessionId,
    pub(crate) statement: Statement,
    pub(crate) file: Mutex<SessionFile>,
    /// The CAs that answers must chain to.
    pub(crate) anchors: Vec<TrustAnchor>,
    /// Documents that were sent and have no definite answer.
    pub(crate) unanswered: Mutex<BTreeMap<Reference, Unanswered>>,
    /// Whether the sites take requests that were signed together, once a coordinator has said it.
    pub(crate) tree_signatures: OnceCell<bool>,
}

impl Seat {
    /// Takes up the sessions that a former process left, unless they have ended or are another credential's.
    pub(crate) fn open(
        settings: &HolderConfig,
        state: &Path,
        cluster: &ClusterRecord,
        kept: &Kept,
        closings: &Closings,
    ) -> Result<Self, FileError> {
        let name = &settings.name;
        let (directory, signers) = (state.join("sessions").join(format!("of-{name}")), state.join("holders"));
        files::make_directory(&directory)?;
        files::make_directory(&signers)?;
        let signer = SignerFile::open(signers.join(format!("of-{name}.json")))?;
        let stored = signer.current().map(|signer| signer.credential);
        let mut sessions = read_sessions(&directory, cluster);
        // A state directory of release 0.1 has no record, and only its sessions tell whose the name is.
        let credential = settings.credential.or(stored).or_else(|| Some(sessions.last()?.statement.credential));
        for foreign in sessions.extract_if(.., |session| Some(session.statement.credential) != credential) {
            tracing::warn!(holder = %name, "a session of another credential is ended");
            closings.end(&foreign)?;
        }
        for over in sessions.extract_if(.., |session| session.is_over(now()) || closings.has(session.id)) {
            over.discard();
        }
        if let Some(credential) = credential.filter(|credential| Some(*credential) != stored) {
            // Documents of other sessions may carry somebody else's signature.
            kept.end_except(name, &sessions.iter().map(|session| session.id).collect::<Vec<_>>());
            signer.store(Signer::new(credential))?;
        }
        Ok(Self {
            settings: settings.clone(),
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
        self.sessions.lock().last().filter(|session| !session.is_over(now())).cloned()
    }

    /// The state of [`Self::session`].
    pub(crate) fn report(&self) -> Option<SessionAnswer> {
        let session = self.session()?;
        let not_after = session.statement.not_after;
        let renew = session.is_nearly_used_up() || not_after < now().plus(RENEW_BEFORE_MILLIS);
        Some(SessionAnswer {
            holder: self.settings.name.clone(),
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
            tracing::warn!(holder = %self.settings.name, error, "the holder's credential cannot be stored");
        }
    }
}

impl Session {
    pub(crate) fn open(path: PathBuf, cluster: &ClusterRecord) -> Result<Self, TerminalError> {
        let mut file = SessionFile::open(&path)?;
        file.secret.follow(cluster)?;
        file.keep_journal()?;
        Ok(Self {
            path,
            id: file.secret.session(),
            statement: file.secret.statement.clone(),
            anchors: trust_anchors(&file.secret.anchors)?,
            file: Mutex::new(file),
            unanswered: Mutex::default(),
            tree_signatures: OnceCell::new(),
        })
    }

    pub(crate) fn is_over(&self, now: UnixMillis) -> bool {
        self.statement.not_after < now
    }

    /// How many documents it can still sign.
    pub(crate) fn remaining(&self) -> u32 {
        (self.statement.max_signatures + 1).saturating_sub(self.file.lock().secret.next_seq)
    }

    pub(crate) fn is_nearly_used_up(&self) -> bool {
        self.remaining() <= self.statement.max_signatures / RENEW_AT_ONE_IN
    }

    /// Removes its key from the disk.
    pub(crate) fn remove(&self) -> Result<(), FileError> {
        files::remove(&self.path)?;
        // Neither holds a secret.
        let _ = files::remove(&journal_path(&self.path));
        let _ = files::remove(&self.path.with_file_name(format!(".{}.json.lock", self.id)));
        Ok(())
    }

    /// Removes a session that has ended, whose key is worth nothing if it stays.
    pub(crate) fn discard(&self) {
        let _ = self.remove();
    }
}

/// The sessions in a directory, the newest last.
fn read_sessions(directory: &Path, cluster: &ClusterRecord) -> Vec<Session> {
    let mut sessions = Vec::new();
    let paths = fs::read_dir(directory).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.path()));
    for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "json")) {
        match Session::open(path.clone(), cluster) {
            Ok(session) => sessions.push(session),
            Err(error) => {
                tracing::warn!(path = %path.display(), error = warifu_client::error::chain(&error), "a session is left out")
            }
        }
    }
    sessions.sort_by_key(|session| session.statement.not_before);
    sessions
}

/// A session is renewed when less than half an hour of it is left: long enough to come by the card.
const RENEW_BEFORE_MILLIS: u64 = 30 * 60 * 1000;
/// Or when this share of its signatures is left: 100 of 2,000.
const RENEW_AT_ONE_IN: u32 = 20;
