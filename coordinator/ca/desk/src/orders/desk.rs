//! The first step of an order: a request becomes a plan.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand_core::OsRng;
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::connection::{Connection, ConnectionError};
use warifu_client::error::chain;
use warifu_pages::{Text, text};
use warifu_protocol::generation::ORDER_KEYS_MAX;
use warifu_protocol::limits::{CEREMONY_CREDENTIALS_MAX, DEALING_KEYS_MAX};
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{
    ClusterRecord, CredentialId, Enrolment, ImportPacket, KeyImport, KeyMaking, KeyToDeal, Name, NamedHolder,
    ObjectVersion, OrderCommand, OrderId, RosterChain,
};
use warifu_threshold::rsa::{KeySize, SecretKey};

use super::error::OrderError;
use super::file::OrderFile;
use super::plan::{Attachment, OrderPlan, RsaKeys};
use crate::directory::CredentialRef;
use crate::facts::{Asker, FactsError, Sites};
use crate::progress::{Activity, Progress};
use crate::rsa_keys::KeysInMemory;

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
    /// The reason why this process must generate no whole key, if there is one.
    pub unprotected_memory: Option<String>,
    asker: Asker,
    lacks_roster: bool,
    sites: Arc<OnceLock<Sites>>,
}

/// A change that the desk is asked for.
#[derive(Debug)]
pub enum Request {
    /// One order without an attachment. If it changes an existing object and `version` is `None`, the sites are
    /// asked for the object's version, and an order for a credential names its holder.
    Order { command: OrderCommand, version: Option<ObjectVersion> },
    /// A stop that was asked for by holder. It names her, so its credential may come from a coordinator alone.
    StopOfHolder { command: OrderCommand, holder: Name },
    /// An order that announces CRLs, and their concatenated DER.
    Crls { command: OrderCommand, der: Vec<u8> },
    /// Ed25519 keys that the nodes generate together.
    GenerateEd25519(Vec<Enrolment>),
    /// An Ed25519 key whose shares are sealed under this order identifier.
    ImportEd25519 { id: OrderId, import: KeyImport, packets: Vec<ImportPacket> },
    /// RSA keys that this process generates. The plan holds them until it is dropped, so a caller with many holders
    /// requests [`DEALING_KEYS_MAX`] at a time.
    GenerateRsa { enrolments: Vec<Enrolment>, size: KeySize },
    /// RSA keys that one of the approving officers generates after the last approval, with `Inbox::deal`. The plan holds no key.
    NewRsaKeys { enrolments: Vec<Enrolment>, size: KeySize, dealer: Name },
    /// RSA keys that the nodes generate together. The order is for the desk's roster, which must be the current one.
    RsaAtSites { enrolments: Vec<Enrolment>, size: KeySize },
    /// Next keys, which the nodes generate as for [`Self::RsaAtSites`].
    NextKeys { keys: Vec<NextKeyOrder>, size: KeySize },
    /// RSA keys that exist already.
    ImportRsa { keys: Vec<KeyToDeal>, source: RsaKeys },
}

impl Request {
    /// One order, for the current version of its object.
    #[must_use]
    pub const fn order(command: OrderCommand) -> Self {
        Self::Order { command, version: None }
    }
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
            unprotected_memory: None,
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

    /// Drafts the orders for a request. The cluster does not change.
    ///
    /// # Errors
    /// If an object's version is needed, and the sites do not sign it.
    pub async fn plan(&self, request: Request, progress: &dyn Progress) -> Result<OrderPlan, OrderError> {
        self.check_request(&request)?;
        let (cluster, life) = (self.cluster.cluster, self.life_millis());
        let draft = |command, version| OrderFile::draft(cluster, command, version, now(), life);
        Ok(match request {
            Request::Order { command, version } => {
                let order = match (command.versioned_object(), version) {
                    (None, _) => draft(command, UNVERSIONED),
                    (Some(_), Some(version)) => draft(command, version),
                    (Some(object), None) => {
                        let row = match object {
                            ObjectRef::Credential(id) => self.sites()?.by_id(&[id]).await?.remove(&id),
                            _ => None,
                        };
                        if let Some(row) = row {
                            draft(command, row.version).for_row(&row)
                        } else {
                            let version = self.current_version(&command, &object, progress).await?;
                            draft(command, version)
                        }
                    }
                };
                OrderPlan::new(vec![order], Attachment::None)
            }
            Request::StopOfHolder { command, holder } => {
                let order = draft(command, UNVERSIONED).naming(NamedHolder { holder, subject: None });
                OrderPlan::new(vec![order], Attachment::None)
            }
            Request::Crls { command, der } => OrderPlan::new(vec![draft(command, UNVERSIONED)], Attachment::Crls(der)),
            Request::GenerateEd25519(enrolments) => {
                let enrol = |part: &[Enrolment]| draft(OrderCommand::Enrol { enrolments: part.to_vec() }, UNVERSIONED);
                OrderPlan::new(enrolments.chunks(CEREMONY_CREDENTIALS_MAX).map(enrol).collect(), Attachment::None)
            }
            Request::ImportEd25519 { id, import, packets } => {
                let order = OrderFile::draft_as(id, cluster, OrderCommand::Import { import }, UNVERSIONED, now(), life);
                OrderPlan::new(vec![order], Attachment::Packets(packets))
            }
            Request::GenerateRsa { enrolments, size } => {
                let (keys, secrets) = generate_keys(enrolments, size, progress).await;
                self.plan_dealing(&keys, RsaKeys::InMemory(secrets))
            }
            Request::NewRsaKeys { enrolments, size, dealer } => {
                let order = |part: &[Enrolment]| {
                    let (enrolments, bits, dealer) = (part.to_vec(), size.bits() as u16, dealer.clone());
                    draft(OrderCommand::NewRsaKeys { enrolments, bits, dealer }, UNVERSIONED)
                };
                OrderPlan::new(enrolments.chunks(DEALING_KEYS_MAX).map(order).collect(), Attachment::None)
            }
            Request::RsaAtSites { enrolments, size } => {
                let order = |part: &[Enrolment]| {
                    OrderFile::draft_generation(&self.cluster, part.to_vec(), size.bits() as u16, now(), life)
                        .map(|order| if enrolments.len() == 1 { order.single() } else { order })
                };
                OrderPlan::new(
                    enrolments.chunks(ORDER_KEYS_MAX).map(order).collect::<Result<_, _>>()?,
                    Attachment::None,
                )
            }
            Request::NextKeys { keys, size } => {
                let order = |part: &[NextKeyOrder]| {
                    let order =
                        OrderFile::draft_next_keys(&self.cluster, part.to_vec(), size.bits() as u16, now(), life);
                    if keys.len() == 1 { order.map(OrderFile::single) } else { order }
                };
                OrderPlan::new(keys.chunks(ORDER_KEYS_MAX).map(order).collect::<Result<_, _>>()?, Attachment::None)
            }
            Request::ImportRsa { keys, source } => self.plan_dealing(&keys, source),
        })
    }

    async fn current_version(
        &self,
        command: &OrderCommand,
        object: &ObjectRef,
        progress: &dyn Progress,
    ) -> Result<ObjectVersion, FactsError> {
        let signed = match self.sites() {
            Ok(sites) => sites.version(object).await,
            Err(error) => Err(FactsError::from(error)),
        };
        match (signed, self.cluster.version_for(command)) {
            (Err(error), Some(known)) if self.plans_offline && error.is_offline() => {
                progress.warn(&Text::new(
                    "コーディネーターが応答しないため、この端末の構成情報に基づいて指示を作成します。拠点が `warifu-node admin submit` で提出できます",
                    "no coordinator responds, so the order follows this machine's roster; a site can submit it with \
                     `warifu-node admin submit`",
                ));
                Ok(known)
            }
            (signed, _) => Ok(*signed?),
        }
    }

    /// Checks that the sites of this roster can generate RSA keys of this size.
    pub fn check_at_sites(&self, size: KeySize) -> Result<(), OrderError> {
        Ok(warifu_core::origin::parameters(&self.cluster, size.bits() as u16).map(drop)?)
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

    fn plan_dealing(&self, keys: &[KeyToDeal], source: RsaKeys) -> OrderPlan {
        let draft =
            |part: &[KeyToDeal]| OrderFile::draft_dealing(&self.cluster, part.to_vec(), now(), self.life_millis());
        let attachment = Attachment::RsaKeys { source, cluster: self.cluster.clone() };
        OrderPlan::new(keys.chunks(DEALING_KEYS_MAX).map(draft).collect(), attachment)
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

/// Generates an RSA key for each holder. A key takes up to seconds, so it is generated on a blocking thread.
pub(crate) async fn generate_keys(
    enrolments: Vec<Enrolment>,
    size: KeySize,
    progress: &dyn Progress,
) -> (Vec<KeyToDeal>, KeysInMemory) {
    let (activity, count) =
        (Activity::start(progress, &text!("鍵を生成しています", "generating keys")), enrolments.len());
    let (mut secrets, mut keys) = (KeysInMemory::default(), Vec::with_capacity(count));
    for enrolment in enrolments {
        activity.update(&Text::new(
            format!("鍵を {count} 本生成しています"),
            format!("{} of {count} keys generated", keys.len()),
        ));
        let key = tokio::task::spawn_blocking(move || SecretKey::generate(size, &mut OsRng)).await;
        keys.push(secrets.add(enrolment, key.expect("key generation does not panic"), KeyMaking::Dealt));
    }
    (keys, secrets)
}

/// The version in an order that changes no existing object.
const UNVERSIONED: ObjectVersion = ObjectVersion(0);
