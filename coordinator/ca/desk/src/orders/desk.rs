//! A desk: the cluster that it believes in, and its connection.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use warifu_client::cluster::Trust;
use warifu_client::connection::{Connection, ConnectionError};
use warifu_client::error::chain;
use warifu_protocol::{ClusterRecord, CredentialId, RosterChain};

use super::error::OrderError;
use crate::directory::CredentialRef;
use crate::facts::{Asker, FactsError, Sites};

/// The time for the roster where the work goes on without it, as before a stop.
const ROSTER_DEADLINE: Duration = Duration::from_secs(2);

/// A desk that writes orders for one cluster.
#[derive(Clone, Debug)]
pub struct Desk {
    pub trust: Trust,
    /// The cluster's state according to the local or remembered roster, or to a newer one after [`Self::current`].
    pub cluster: ClusterRecord,
    /// The connection, which is used only by steps that need a coordinator.
    pub connection: Connection,
    /// The validity of new orders; the policy may shorten it.
    pub order_life_millis: u64,
    /// Whether a change of the cluster takes its version from this desk's roster if no coordinator responds. The nodes
    /// refuse the order if that roster is outdated.
    pub plans_offline: bool,
    /// Protects this process's memory before it generates a whole key, and returns the reason if it cannot.
    pub protect_memory: fn() -> Option<String>,
    asker: Asker,
    lacks_roster: bool,
    sites: Arc<OnceLock<Sites>>,
}

impl Desk {
    #[must_use]
    pub fn new(mut trust: Trust, connection: Connection, asker: Asker, order_life_millis: u64) -> Self {
        // A damaged memory must not hold up a stop. It fails each step that needs the roster.
        if let Ok(Some(newer)) = remembered(&trust, &asker) {
            trust.roster = newer;
        }
        let cluster = trust.roster.cluster().clone();
        Self {
            trust,
            cluster,
            connection,
            order_life_millis,
            plans_offline: false,
            protect_memory: || None,
            asker,
            lacks_roster: false,
            sites: Arc::default(),
        }
    }

    /// Returns the sites. Nothing is sent.
    pub fn sites(&self) -> Result<&Sites, ConnectionError> {
        if let Some(sites) = self.sites.get() {
            return Ok(sites);
        }
        let sites = Sites::new(&self.connection, self.trust.clone(), self.asker.clone())?;
        Ok(self.sites.get_or_init(|| sites))
    }

    /// Returns the desk with the roster that the cluster has applied. If the sites cannot be asked, that is the newest one
    /// that this machine knows.
    ///
    /// # Errors
    /// If the coordinator's chain is forged, shorter or diverging, or the remembered one is damaged.
    pub async fn current(&self) -> Result<Self, FactsError> {
        let Ok(sites) = self.sites() else {
            let desk = remembered(&self.trust, &self.asker)?.map_or_else(|| self.clone(), |newer| self.under(newer));
            desk.trust.warnings(&desk.trust.roster).iter().for_each(|text| (self.asker.warn)(&text.en));
            return Ok(desk);
        };
        self.under_applied(sites, Box::pin(sites.applied_roster()).await)
    }

    /// As [`Self::current`], but it needs a coordinator.
    pub async fn refreshed(&self) -> Result<Self, FactsError> {
        let sites = self.sites()?;
        match Box::pin(sites.applied_roster()).await {
            Err(error @ FactsError::Api(_)) => Err(error),
            applied => self.under_applied(sites, applied),
        }
    }

    /// Returns the desk for orders that stop signing. They wait for no facts, and go out whatever roster is served.
    pub async fn for_stop(&self) -> Self {
        let Ok(sites) = self.sites() else { return self.clone() };
        sites.prefer_responding().await;
        match tokio::time::timeout(ROSTER_DEADLINE, sites.served_roster()).await {
            Ok(Ok(served)) => return self.shown(&served),
            Ok(Err(error)) if error.is_refusal() => sites.warn_once(chain(&error)),
            Ok(Err(_)) | Err(_) => {}
        }
        Self { lacks_roster: true, ..self.clone() }
    }

    /// Returns true if [`Self::for_stop`] got no roster. Only the nodes can then tell who is an officer.
    #[must_use]
    pub const fn lacks_roster(&self) -> bool {
        self.lacks_roster
    }

    fn under_applied(&self, sites: &Sites, applied: Result<RosterChain, FactsError>) -> Result<Self, FactsError> {
        match applied {
            Ok(roster) => Ok(self.under(roster)),
            Err(error) if error.is_refusal() => Err(error),
            Err(error) => {
                if !error.is_offline() {
                    sites.warn_once(format!("NOT CHECKED whether this machine's roster is current: {}", chain(&error)));
                }
                Ok(self.under(sites.known_roster()?))
            }
        }
    }

    fn under(&self, roster: RosterChain) -> Self {
        let mut desk = Self { cluster: roster.cluster().clone(), lacks_roster: false, ..self.clone() };
        desk.trust.roster = roster;
        desk
    }

    fn shown(&self, served: &RosterChain) -> Self {
        let is_newer = served.cluster().revision() > self.cluster.revision();
        Self { cluster: if is_newer { served.cluster() } else { &self.cluster }.clone(), ..self.clone() }
    }

    /// Returns the identifier of a credential. Only a holder's identifier needs the sites.
    pub async fn credential(&self, named: &CredentialRef) -> Result<CredentialId, FactsError> {
        match named {
            CredentialRef::Credential(credential) => Ok(*credential),
            CredentialRef::Holder(_) => Ok(self.sites()?.credential(named).await?.credential),
        }
    }

    /// Fails if the coordinator says that a node stays away, because a dealing would then wait until it is given up.
    pub async fn check_all_present(&self) -> Result<(), OrderError> {
        /// It covers a restart, and the coordinator's pause before it calls the node again.
        const LOOKS: usize = 20;
        let away = async || {
            let status = self.sites().ok()?.client().status().await.ok()?;
            status.nodes.iter().find(|one| one.unreachable.is_some()).map(|one| one.node)
        };
        for _ in 0..LOOKS {
            if away().await.is_none() {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        away().await.map_or(Ok(()), |node| Err(OrderError::SiteAway { node }))
    }

    pub(crate) fn life_millis(&self) -> u64 {
        // The nodes measure the life from their own time, which may be behind this machine's.
        let (longest, skew) = (self.cluster.policy.order_millis_max, self.cluster.policy.clock_skew_millis_max);
        self.order_life_millis.min(longest - (2 * skew).min(longest / 2))
    }
}

fn remembered(trust: &Trust, asker: &Asker) -> Result<Option<RosterChain>, FactsError> {
    let Some(memory) = asker.chains(trust) else { return Ok(None) };
    memory.newer_than(&trust.genesis, &trust.roster).map_err(|error| FactsError::Remembered(error.into()))
}
