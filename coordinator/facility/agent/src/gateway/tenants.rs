//! The facilities and applications, which a reload replaces as a whole.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use axum::Router;
use tracing::Span;
use warifu_api::{ApiClient, TerminalShown};
use warifu_client::files::{self, FileError};
use warifu_client::keys::TerminalKey;
use warifu_protocol::Name;

use super::access::Applications;
use super::config::{FACILITIES_DIRECTORY, GatewayConfig};
use crate::shared::api::{self, with_fallbacks};
use crate::shared::closings::Closings;
use crate::shared::config::inconsistent;
use crate::shared::error::AgentError;
use crate::shared::holder_state::{SESSIONS_DIRECTORY, Stores};
use crate::shared::holders::{directories_of, dismiss};
use crate::shared::obstacles::shown;
use crate::shared::roster::Roster;
use crate::shared::sessions::{Agent, Loaded};
use crate::shared::tokens::TOKENS_DIRECTORY;
use crate::shared::trust::Trust;

/// The tenants under one reading of the settings.
pub(super) struct Tenants {
    pub(super) applications: Applications,
    pub(super) facilities: BTreeMap<Name, Facility>,
    pub(super) common: Common,
}

/// What the facilities have in common.
pub(super) struct Common {
    pub(super) roster: Arc<Roster>,
    pub(super) coordinators: ApiClient,
    pub(super) trust: Arc<Trust>,
    /// The terminals, by the client that acts for them.
    pub(super) terminals: Vec<(ApiClient, Vec<TerminalShown>)>,
}

/// One facility's terminal. It shares no holders, sessions or documents with any other.
#[derive(Clone)]
pub(super) struct Facility {
    pub(super) agent: Arc<Agent>,
    pub(super) api: Router,
    /// Names the facility in the log.
    pub(super) span: Span,
}

impl Facility {
    fn new(agent: Agent) -> Self {
        let (span, agent) = (tracing::error_span!("facility", id = %agent.config.facility), Arc::new(agent));
        Self { api: with_fallbacks(api::routes(Arc::clone(&agent))), agent, span }
    }
}

/// Reads every file of the tenants. It writes nothing, and sends no request.
pub(super) fn read(config: &GatewayConfig, earlier: Option<&Tenants>) -> Result<(Common, Vec<Loaded>), AgentError> {
    let earlier = earlier.map(|earlier| &earlier.common);
    let followed = earlier.map(|earlier| &*earlier.roster);
    let roster = Arc::new(Roster::open(&config.genesis, config.roster.as_deref(), Some(&config.state), followed)?);
    let coordinators = config.coordinators.client()?;
    roster.followed.shun_retired(&coordinators);
    Applications::open(&config.applications, &config.state.join(TOKENS_DIRECTORY), false)?;
    let trust = Arc::new(Trust::open(
        config.trust.as_ref(),
        Arc::clone(&roster),
        &config.state,
        earlier.map(|earlier| &*earlier.trust),
    )?);
    let (mut all, mut owners, mut terminals) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for facility in &config.facilities {
        let (config, terminal, id) =
            (config.terminal(facility), TerminalKey::load(&facility.terminal_key)?, &facility.id);
        if let Some(other) = owners.insert(terminal.terminal, id) {
            return Err(inconsistent(format!("gives {other} and {id} the same terminal key; each needs its own")));
        }
        let coordinators = match facility.client {
            Some(_) => config.coordinators.client()?.shunning_as(&coordinators),
            None => coordinators.clone(),
        };
        let group = terminals
            .entry(config.coordinators.certificate.clone())
            .or_insert_with(|| (coordinators.clone(), Vec::new()));
        group.1.push(shown(id, &terminal));
        all.push(Loaded { config, roster: Arc::clone(&roster), terminal, coordinators, trust: Arc::clone(&trust) });
    }
    Ok((Common { roster, coordinators, trust, terminals: terminals.into_values().collect() }, all))
}

impl Tenants {
    /// Prepares the tenants. A failure leaves the `earlier` ones as they are.
    pub(super) fn open(config: &GatewayConfig, earlier: Option<&Self>) -> Result<Self, AgentError> {
        let ((common, all), tokens) = (read(config, earlier)?, config.state.join(TOKENS_DIRECTORY));
        files::make_directory(&tokens)?;
        let (applications, mut facilities) =
            (Applications::open(&config.applications, &tokens, true)?, BTreeMap::new());
        for loaded in all {
            let id = loaded.config.facility.clone();
            let before = earlier.and_then(|earlier| earlier.facilities.get(&id)).map(|facility| &*facility.agent);
            let facility = Facility::new(Agent::new(loaded, true, before)?);
            if before.is_none() {
                facility.span.in_scope(|| facility.agent.admit_holders())?;
            }
            facilities.insert(id, facility);
        }
        Ok(Self { applications, facilities, common })
    }

    /// Logs out the holders and the facilities that only the `earlier` tenants had. One failure does not spare the others.
    pub(super) fn take_over(&self, earlier: &Self) -> Result<(), FileError> {
        let mut outcome = Ok(());
        for (id, Facility { agent, span, .. }) in &earlier.facilities {
            if let Some(successor) = self.facilities.get(id) {
                outcome = span.in_scope(|| successor.agent.admit_holders()).and(outcome);
            } else {
                agent.holders().for_each(|state| state.end(&agent.stores));
                // Only the facility's own client may be allowed to close its sessions.
                let (stores, client) = (Arc::clone(&agent.stores), agent.coordinators.clone());
                tokio::spawn(async move { stores.closings.send(&client).await });
            }
        }
        outcome
    }

    /// Erases the state of the facilities that have left, and hands their logouts to `closings`.
    pub(super) fn erase_departed(&self, state: &Path, closings: &Closings) -> Result<(), FileError> {
        let stored = directories_of(&state.join(FACILITIES_DIRECTORY))?;
        for (facility, directory) in stored.iter().filter(|(id, _)| !self.facilities.contains_key(id)) {
            let stores = Stores::open(directory)?;
            for (holder, sessions) in directories_of(&directory.join(SESSIONS_DIRECTORY))? {
                dismiss(&holder, &sessions, self.common.roster.configured(), &stores)?;
            }
            stores.closings.pending().into_iter().for_each(|closing| closings.add(closing));
            std::fs::remove_dir_all(directory).map_err(|source| files::system("remove", directory, source))?;
            tracing::warn!(%facility, "erased the sessions and documents of a facility that is no longer in the settings");
        }
        Ok(())
    }

    pub(super) fn disk_failure(&self) -> Option<String> {
        self.facilities.values().find_map(|facility| facility.agent.stores.disk.failure())
    }
}
