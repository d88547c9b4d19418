//! The agent's state: its holders and their sessions, and the status that it reports.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::block_in_place;
use warifu_api::ApiClient;
use warifu_client::card::{CardDescription, CardError};
use warifu_client::clock::now;
use warifu_client::files;
use warifu_client::keys::TerminalKey;
use warifu_client::terminal::{TerminalError, clock_ahead};
use warifu_protocol::Name;

use crate::shared::activity::{FolderState, Refusals};
use crate::shared::cards::Cards;
use crate::shared::config::{AgentConfig, FolderConfig};
use crate::shared::disk::{ROOM_BYTES, probe};
use crate::shared::error::AgentError;
use crate::shared::error_body::{Code, ErrorBody};
use crate::shared::error_texts::Message;
use crate::shared::holder_state::{HolderState, Stores};
use crate::shared::holders::Holders;
use crate::shared::messages::{CardReport, ClusterReport, FolderReport, RosterReport, SessionResponse, StatusResponse};
use crate::shared::roster::Roster;
use crate::shared::session_state::Session;
use crate::shared::trust::Trust;

/// The signing agent. It needs a multi-threaded runtime, because it blocks in place on cards and files.
#[derive(Debug)]
pub struct Agent {
    pub(crate) config: AgentConfig,
    /// True if this is one facility of a gateway, which has no cards or PIN pages and serves many holders at once.
    pub(crate) at_gateway: bool,
    pub(crate) roster: Arc<Roster>,
    pub(crate) terminal: TerminalKey,
    pub(crate) coordinators: ApiClient,
    pub(crate) trust: Arc<Trust>,
    /// True from a document that failed in an outage until the cluster can sign again.
    pub(crate) is_in_outage: AtomicBool,
    pub(crate) folders: Vec<(FolderConfig, Mutex<FolderState>)>,
    // An agent with reloaded settings shares the following with the one that it succeeds.
    pub(crate) stores: Arc<Stores>,
    pub(crate) refusals: Arc<Refusals>,
    holders: Arc<Holders>,
    /// Held as long as the agent lives.
    lock: Arc<files::FileLock>,
}

/// A configuration with the files that it names.
pub(crate) struct Loaded {
    pub(crate) config: AgentConfig,
    pub(crate) roster: Arc<Roster>,
    pub(crate) terminal: TerminalKey,
    pub(crate) coordinators: ApiClient,
    pub(crate) trust: Arc<Trust>,
}

impl Loaded {
    /// Reads the files. It writes nothing, and sends no request.
    pub(crate) fn read(config: AgentConfig) -> Result<Self, AgentError> {
        let roster = Arc::new(Roster::open(&config.genesis, config.roster.as_deref(), Some(&config.state), None)?);
        let trust = Arc::new(Trust::open(config.trust.as_ref(), Arc::clone(&roster), &config.state, None)?);
        let (terminal, coordinators) = (TerminalKey::load(&config.terminal_key)?, config.coordinators.client()?);
        roster.followed.shun_retired(&coordinators);
        Ok(Self { config, roster, terminal, coordinators, trust })
    }
}

impl Agent {
    /// Loads all files and resumes the sessions that are still open. It sends no requests.
    pub fn open(config: AgentConfig) -> Result<Self, AgentError> {
        let agent = Self::new(Loaded::read(config)?, false, None)?;
        agent.admit_holders()?;
        Ok(agent)
    }

    /// Opens the state directory, or shares that of an `earlier` agent. No session changes before
    /// [`Self::admit_holders`].
    pub(crate) fn new(loaded: Loaded, at_gateway: bool, earlier: Option<&Self>) -> Result<Self, AgentError> {
        let Loaded { config, roster, terminal, coordinators, trust } = loaded;
        let (lock, stores) = match earlier {
            Some(earlier) => (Arc::clone(&earlier.lock), Arc::clone(&earlier.stores)),
            None => (
                Arc::new(lock_state(&config.state, "agent")?.ok_or(AgentError::Running)?),
                Arc::new(Stores::open(&config.state)?),
            ),
        };
        Ok(Self {
            folders: config.folders.iter().map(|folder| (folder.clone(), Mutex::default())).collect(),
            is_in_outage: AtomicBool::new(false),
            refusals: earlier.map(|earlier| Arc::clone(&earlier.refusals)).unwrap_or_default(),
            holders: earlier.map(|earlier| Arc::clone(&earlier.holders)).unwrap_or_default(),
            config,
            at_gateway,
            roster,
            terminal,
            coordinators,
            trust,
            stores,
            lock,
        })
    }

    pub(crate) fn admit_holders(&self) -> Result<(), files::FileError> {
        self.holders.apply(&self.config, self.roster.chain().cluster(), &self.stores)
    }

    pub(crate) fn holder(&self, holder: &Name) -> Result<Arc<HolderState>, ErrorBody> {
        let found = match self.holders.find(holder) {
            Some(listed) if !listed.by_card() => Some(listed),
            _ if !self.config.admits_by_card(holder) => None,
            None if self.config.holders.iter().any(|listed| listed.name == *holder) => None,
            known => known.or_else(|| Some(self.holders.add(holder, &self.config.state))),
        };
        found.ok_or_else(|| ErrorBody::new(Code::HolderUnknown))
    }

    /// Records a failure of the state directory, and returns its error. A gateway's sends the client to the other one.
    pub(crate) fn disk_failed(&self, error: &files::FileError) -> ErrorBody {
        self.stores.disk.note(error);
        let (code, message) = if self.at_gateway {
            (Code::GatewayUnreachable, Message::GatewayDisk)
        } else {
            (Code::Internal, Message::Disk)
        };
        ErrorBody::with_detail(code, warifu_client::error::chain(error)).with_message(message)
    }

    /// Returns the error for an operation on a session's file.
    pub(crate) fn session_failed(&self, error: TerminalError) -> ErrorBody {
        if let TerminalError::File(error) = &error { self.disk_failed(error) } else { ErrorBody::from(error) }
    }

    /// Returns the listed holders, and the others who have a session.
    pub(crate) fn holders(&self) -> impl Iterator<Item = Arc<HolderState>> + use<> {
        self.holders.present().into_iter()
    }

    /// Returns the URL of the holder's PIN page.
    pub(crate) fn login_url(&self, holder: impl std::fmt::Display) -> String {
        format!("http://{}/login?holder={holder}", self.config.listen)
    }

    /// Returns the error for a holder who has no session, or whose session has no signatures left.
    pub(crate) fn login_needed(&self, holder: &Name) -> ErrorBody {
        let is_used_up = self.holder(holder).is_ok_and(|state| state.session(Session::remaining) == Some(0));
        let failure = if is_used_up { ErrorBody::session_used_up() } else { ErrorBody::new(Code::LoginNeeded) };
        // At a gateway the URL depends on the application, so the API adds it.
        ErrorBody { login_url: (!self.at_gateway).then(|| self.login_url(holder).into()), ..failure }
    }

    /// Returns the error for an operation that a logout interrupted.
    pub(crate) fn logged_out(&self, holder: &Name) -> ErrorBody {
        ErrorBody { detail: Some("the holder logged out during the request".into()), ..self.login_needed(holder) }
    }

    /// Rewords `clock-wrong` at a gateway, where the clock of the holder's own machine is not the cause.
    pub(crate) fn name_clock(&self, failure: ErrorBody) -> ErrorBody {
        if self.at_gateway && failure.is(Code::ClockWrong) {
            failure.with_message(Message::GatewayClock)
        } else {
            failure
        }
    }

    /// The holder's session, if it can sign.
    pub(crate) fn session(&self, holder: &Name) -> Result<SessionResponse, ErrorBody> {
        self.holder(holder)?.report().filter(|session| session.remaining > 0).ok_or_else(|| self.login_needed(holder))
    }

    /// Checks that the holder's card is present, without using a PIN try.
    pub(crate) fn card(&self, state: &HolderState) -> CardReport {
        let (detail, failure) = match self.describe_card(state) {
            Ok(card) => (card.to_string(), None),
            Err(error) => (warifu_client::error::chain(&error), Some(ErrorBody::from(error))),
        };
        CardReport { holder: state.config.name.clone(), present: failure.is_none(), detail, failure }
    }

    /// Returns the cards with which a holder can log in, or else anybody who is not listed.
    pub(crate) fn cards(&self, state: Option<&HolderState>) -> Cards {
        let own = state.filter(|state| !state.by_card()).map(|state| std::slice::from_ref(&state.config.card));
        Cards::new(own.unwrap_or(&self.config.cards), self.config.reader.as_ref())
    }

    fn describe_card(&self, state: &HolderState) -> Result<CardDescription, CardError> {
        let cards = self.cards(Some(state)).each();
        block_in_place(|| cards[0].open(None).map(|card| card.describe()))
    }

    /// Reports the state of the cluster, clock, readers, cards, sessions and folders.
    pub(crate) async fn status(&self) -> StatusResponse {
        let status = self.coordinators.prefer_ready();
        let status = match tokio::time::timeout(STATUS_WAIT, status).await {
            Ok(answer) => answer.map_err(|error| warifu_client::error::chain(&error)),
            Err(_) => Err(format!("no coordinator responded within {STATUS_WAIT:?}")),
        };
        let ahead_millis = status.as_ref().ok().and_then(|status| clock_ahead(status, now()));
        let mut cluster = match status {
            Ok(status) => ClusterReport { reachable: true, reasons: [status.reasons, status.login_reasons].concat() },
            Err(reason) => ClusterReport { reachable: false, reasons: vec![reason] },
        };
        // A gateway probes its disk all the time.
        if !self.at_gateway
            && let Err(error) = block_in_place(|| probe(&self.config.state, ROOM_BYTES))
        {
            self.stores.disk.note(&error);
        }
        cluster.reasons.extend(self.stores.disk.failure());
        let sessions = self.holders().filter_map(|state| self.session(&state.config.name).ok()).collect();
        let listed: Vec<_> = self.holders().filter(|state| !state.by_card() && !self.at_gateway).collect();
        let cards = listed.iter().map(|state| self.card(state)).collect();
        let of_others = self.config.holders_by_card.then_some(None);
        let all_cards =
            listed.iter().map(|state| Some(&**state)).chain(of_others).flat_map(|state| self.cards(state).0);
        let readers = block_in_place(|| all_cards.flat_map(|card| card.readers().unwrap_or_default()).collect());
        let folder = |(folder, state): &(FolderConfig, Mutex<FolderState>)| {
            let (path, state) = (folder.path.display().to_string(), state.lock());
            FolderReport { path, holder: folder.holder.clone(), problem: state.problem(), waiting: state.waiting.len() }
        };
        StatusResponse {
            version: env!("CARGO_PKG_VERSION"),
            cluster,
            roster: RosterReport {
                revision: self.roster.chain().cluster().revision(),
                problems: self.roster.problems(),
            },
            clock_ahead_seconds: ahead_millis.map(|millis| millis / 1000),
            clock_wrong: ahead_millis.is_some_and(|millis| self.is_clock_wrong(millis)),
            readers,
            cards,
            sessions,
            folders: self.folders.iter().map(folder).collect(),
        }
    }

    /// Returns true if the nodes would refuse any holder's documents at this clock offset.
    fn is_clock_wrong(&self, ahead_millis: i64) -> bool {
        let signer =
            |state: Arc<HolderState>| state.signer.current().or_else(|| state.refused_for_clock.lock().clone());
        ahead_millis.unsigned_abs() / 1000 > self.roster.clock_skew_millis_max() / 1000
            || self.holders().filter_map(signer).any(|signer| signer.refuses_clock(ahead_millis))
    }
}

/// Creates a state directory that only its owner can access, and locks it. Returns `None` if it is locked already.
pub(crate) fn lock_state(state: &Path, owner: &str) -> Result<Option<files::FileLock>, files::FileError> {
    files::make_directory(state)?;
    if let Err(error) = files::restrict_directory(state) {
        tracing::warn!(
            error = warifu_client::error::chain(&error),
            "cannot restrict the state directory; other users of this machine may be able to access it"
        );
    }
    files::try_lock_beside(&state.join(owner))
}

/// Timeout of the status request, so that the status page reports a network outage promptly.
const STATUS_WAIT: Duration = Duration::from_secs(5);
