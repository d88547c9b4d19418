//! The agent's state, and how it is reported.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::block_in_place;
use warifu_client::card::{CardDescription, CardError, open_card, readers_for};
use warifu_client::clock::now;
use warifu_client::cluster::{load_cluster, load_genesis};
use warifu_client::files;
use warifu_client::keys::TerminalKey;
use warifu_client::terminal::{clock_ahead, trust_anchors};
use warifu_protocol::{ClusterRecord, Name};

use crate::activity::{FolderState, Refusals};
use crate::closings::Closings;
use crate::config::{AgentConfig, FolderConfig};
use crate::coordinators::Coordinators;
use crate::error::AgentError;
use crate::kept::{Kept, Reference};
use crate::messages::{CardReport, ClusterReport, FolderReport, SessionAnswer, StatusAnswer};
use crate::seat::Seat;
use crate::trouble::{Code, Trouble};
use crate::turns::Turns;

/// All that the agent has and does. The process needs a runtime with several threads: cards and files are waited for in
/// place.
#[derive(Debug)]
pub struct Agent {
    pub(crate) config: AgentConfig,
    pub(crate) cluster: ClusterRecord,
    pub(crate) terminal: TerminalKey,
    pub(crate) coordinators: Coordinators,
    pub(crate) kept: Kept,
    /// Documents that are being signed.
    pub(crate) turns: Turns<Reference>,
    pub(crate) closings: Closings,
    pub(crate) refusals: Refusals,
    pub(crate) folders: Vec<(FolderConfig, Mutex<FolderState>)>,
    seats: BTreeMap<Name, Seat>,
    /// Held as long as the agent lives.
    _lock: files::FileLock,
}

impl Agent {
    /// Reads all files and takes up the sessions that are still open. Nothing is sent.
    ///
    /// # Errors
    /// See [`AgentError`].
    pub fn open(config: AgentConfig) -> Result<Self, AgentError> {
        let cluster = load_cluster(&load_genesis(&config.genesis)?, config.roster.as_deref())?;
        trust_anchors(&cluster.anchors)
            .map_err(|_| AgentError::Inconsistent { problem: "names a genesis with an unreadable CA".to_owned() })?;
        let terminal = TerminalKey::load(&config.terminal_key)?;
        let coordinators = Coordinators::new(&config.coordinators)?;
        files::make_directory(&config.state)?;
        if let Err(error) = files::restrict_directory(&config.state) {
            tracing::warn!(
                error = warifu_client::error::chain(&error),
                "other users of this machine may reach the state"
            );
        }
        let lock = files::try_lock_beside(&config.state.join("agent"))?.ok_or(AgentError::Running)?;
        let kept = Kept::open(config.state.join("documents"), now())?;
        let closings = Closings::open(config.state.join("logouts"))?;
        let mut seats = BTreeMap::new();
        for settings in &config.holders {
            seats.insert(settings.name.clone(), Seat::open(settings, &config.state, &cluster, &kept, &closings)?);
        }
        let folders = config.folders.iter().map(|folder| (folder.clone(), Mutex::default())).collect();
        let (turns, refusals) = (Turns::new(), Refusals::default());
        Ok(Self {
            config,
            cluster,
            terminal,
            coordinators,
            kept,
            turns,
            closings,
            refusals,
            folders,
            seats,
            _lock: lock,
        })
    }

    pub(crate) fn seat(&self, holder: &Name) -> Result<&Seat, Trouble> {
        self.seats.get(holder).ok_or_else(|| Trouble::new(Code::HolderUnknown))
    }

    pub(crate) fn seats(&self) -> impl Iterator<Item = &Seat> {
        self.seats.values()
    }

    /// Where a holder logs in.
    pub(crate) fn login_url(&self, holder: &Name) -> String {
        format!("http://{}/login?holder={holder}", self.config.listen)
    }

    /// Why the holder has to log in: there is no session, or it has no signatures left.
    pub(crate) fn login_needed(&self, holder: &Name) -> Trouble {
        let is_used_up = self.seat(holder).ok().and_then(Seat::session).is_some_and(|session| session.remaining() == 0);
        let trouble = if is_used_up { Trouble::session_used_up() } else { Trouble::new(Code::LoginNeeded) };
        Trouble { login_url: Some(self.login_url(holder).into()), ..trouble }
    }

    /// The outcome of work that a logout has interrupted.
    pub(crate) fn logged_out(&self, holder: &Name) -> Trouble {
        Trouble { detail: Some("the holder logged out meanwhile".to_owned()), ..self.login_needed(holder) }
    }

    /// The holder's session, if it can sign.
    pub(crate) fn session(&self, holder: &Name) -> Result<SessionAnswer, Trouble> {
        self.seat(holder)?.report().filter(|session| session.remaining > 0).ok_or_else(|| self.login_needed(holder))
    }

    /// Whether a holder's card is there; uses no try of its PIN.
    pub(crate) fn card(&self, seat: &Seat) -> CardReport {
        let (detail, trouble) = match self.describe_card(seat) {
            Ok(card) => (card.to_string(), None),
            Err(error) => (warifu_client::error::chain(&error), Some(Trouble::from(&error))),
        };
        CardReport { holder: seat.settings.name.clone(), present: trouble.is_none(), detail, trouble }
    }

    pub(crate) fn describe_card(&self, seat: &Seat) -> Result<CardDescription, CardError> {
        block_in_place(|| open_card(&seat.settings.card, None).map(|card| card.describe()))
    }

    /// How everything is.
    pub(crate) async fn status(&self) -> StatusAnswer {
        let status = self.coordinators.ask(|client| async move { client.status().await });
        let status = match tokio::time::timeout(STATUS_WAIT, status).await {
            Ok(answer) => answer.map_err(|error| warifu_client::error::chain(&error)),
            Err(_) => Err(format!("no coordinator answered within {STATUS_WAIT:?}")),
        };
        let ahead_millis = status.as_ref().ok().and_then(|status| clock_ahead(status, now()));
        let cluster = match status {
            Ok(status) => ClusterReport {
                reachable: true,
                reasons: [status.reasons, status.login_reasons.unwrap_or_default()].concat(),
            },
            Err(reason) => ClusterReport { reachable: false, reasons: vec![reason] },
        };
        let sessions = self.seats.keys().filter_map(|holder| self.session(holder).ok()).collect();
        let cards = self.seats.values().map(|seat| self.card(seat)).collect();
        let readers =
            block_in_place(|| self.seats.values().flat_map(|seat| readers_for(&seat.settings.card)).collect());
        let folder = |(folder, state): &(FolderConfig, Mutex<FolderState>)| {
            let (path, state) = (folder.path.display().to_string(), state.lock());
            FolderReport { path, holder: folder.holder.clone(), problem: state.problem(), waiting: state.waiting.len() }
        };
        StatusAnswer {
            version: env!("CARGO_PKG_VERSION"),
            cluster,
            clock_ahead_seconds: ahead_millis.map(|millis| millis / 1000),
            clock_wrong: ahead_millis.is_some_and(|millis| self.is_clock_wrong(millis)),
            readers,
            cards,
            sessions,
            folders: self.folders.iter().map(folder).collect(),
        }
    }

    /// Whether the sites refuse the documents of some holder here from a clock that is so far ahead.
    fn is_clock_wrong(&self, ahead_millis: i64) -> bool {
        let signer = |seat: &Seat| seat.signer.current().or_else(|| seat.refused_for_clock.lock().clone());
        ahead_millis.unsigned_abs() / 1000 > self.cluster.policy.clock_skew_millis_max / 1000
            || self.seats().filter_map(signer).any(|signer| signer.refuses_clock(ahead_millis))
    }
}

/// Whoever looks at the status page while the network is away is told so soon.
const STATUS_WAIT: Duration = Duration::from_secs(5);
