//! The first step of an order: a request becomes a plan.

use rand_core::OsRng;
use warifu_client::clock::now;
use warifu_pages::{Text, text};
use warifu_protocol::generation::ORDER_KEYS_MAX;
use warifu_protocol::limits::{CEREMONY_CREDENTIALS_MAX, DEALING_KEYS_MAX};
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::wire::ObjectRef;
use warifu_protocol::{
    Enrolment, ImportPacket, KeyImport, KeyMaking, KeyToDeal, Name, NamedHolder, ObjectVersion, Order, OrderCommand,
    OrderId,
};
use warifu_threshold::rsa::generate::Unsupported;
use warifu_threshold::rsa::{KeySize, SecretKey};

use super::desk::Desk;
use super::error::OrderError;
use super::file::{OrderFile, UNVERSIONED};
use super::plan::{Attachment, OrderPlan, RsaKeys};
use crate::facts::FactsError;
use crate::progress::{Activity, Progress};
use crate::rsa_keys::KeysInMemory;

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
    /// Credentials with new keys.
    Enrol(Vec<Enrolment>, NewKeys),
    /// An Ed25519 key whose shares are sealed under this order identifier.
    ImportEd25519 { id: OrderId, import: KeyImport, packets: Vec<ImportPacket> },
    /// Next keys, which the nodes generate as for [`NewKeys::RsaAtSites`].
    NextKeys { keys: Vec<NextKeyOrder>, size: KeySize },
    /// RSA keys that exist already.
    ImportRsa { keys: Vec<KeyToDeal>, source: RsaKeys },
}

/// The kind of new keys, and who generates them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NewKeys {
    /// The nodes generate them together. The order is for the desk's roster, which must be the current one.
    RsaAtSites(KeySize),
    /// One of the approving officers generates them after the last approval, with `Inbox::deal`. The plan holds no key.
    RsaByDealer(KeySize, Name),
    /// This process generates them, and the plan holds them until it is dropped. See [`crate::batch::Dealing`].
    RsaHere(KeySize),
    /// The nodes generate them together.
    Ed25519,
}

impl NewKeys {
    /// Returns the most keys that one order has.
    #[must_use]
    pub const fn per_order(&self) -> usize {
        match self {
            Self::RsaAtSites(_) => ORDER_KEYS_MAX,
            Self::RsaByDealer(..) | Self::RsaHere(_) => DEALING_KEYS_MAX,
            Self::Ed25519 => CEREMONY_CREDENTIALS_MAX,
        }
    }
}

impl Request {
    /// One order about a credential. A stop names the holder whom the officer means, if she has named one.
    #[must_use]
    pub fn for_holder(command: OrderCommand, holder: Option<Name>, version: Option<ObjectVersion>) -> Self {
        match holder.filter(|_| command.is_stopping()) {
            Some(holder) => Self::StopOfHolder { command, holder },
            None => Self::Order { command, version },
        }
    }

    /// Returns the command of a request for one order without an attachment.
    #[must_use]
    pub const fn command(&self) -> Option<&OrderCommand> {
        if let Self::Order { command, .. } | Self::StopOfHolder { command, .. } = self { Some(command) } else { None }
    }

    /// One order, for the current version of its object.
    #[must_use]
    pub const fn order(command: OrderCommand) -> Self {
        Self::Order { command, version: None }
    }
}

impl Desk {
    /// Drafts the orders for a request. The cluster does not change.
    ///
    /// # Errors
    /// If an object's version is needed, and the sites do not sign it.
    pub async fn plan(&self, request: Request, progress: &dyn Progress) -> Result<OrderPlan, OrderError> {
        self.check_request(&request)?;
        let (orders, attachment) = match request {
            Request::Order { command, version } => {
                (vec![self.draft_current(command, version, progress).await?], Attachment::None)
            }
            Request::StopOfHolder { command, holder } => {
                (vec![self.draft(command, UNVERSIONED).naming(NamedHolder { holder, subject: None })], Attachment::None)
            }
            Request::Crls { command, der } => (vec![self.draft(command, UNVERSIONED)], Attachment::Crls(der)),
            Request::Enrol(all, NewKeys::RsaHere(size)) => {
                let (keys, secrets) = generate_keys(all, size, progress).await;
                self.draft_dealing(&keys, RsaKeys::InMemory(secrets))
            }
            Request::Enrol(all, keys @ NewKeys::Ed25519) => {
                let order =
                    |part: &[Enrolment]| self.draft(OrderCommand::Enrol { enrolments: part.to_vec() }, UNVERSIONED);
                (all.chunks(keys.per_order()).map(order).collect(), Attachment::None)
            }
            Request::Enrol(all, ref keys @ NewKeys::RsaByDealer(size, ref dealer)) => {
                let order = |part: &[Enrolment]| {
                    let (enrolments, bits, dealer) = (part.to_vec(), size.bits() as u16, dealer.clone());
                    self.draft(OrderCommand::NewRsaKeys { enrolments, bits, dealer }, UNVERSIONED)
                };
                (all.chunks(keys.per_order()).map(order).collect(), Attachment::None)
            }
            Request::Enrol(all, keys @ NewKeys::RsaAtSites(size)) => {
                let order = |part: &[Enrolment]| {
                    let command = OrderCommand::GenerateRsaKeys { enrolments: part.to_vec(), bits: size.bits() as u16 };
                    self.draft_generation(command, all.len() == 1)
                };
                (all.chunks(keys.per_order()).map(order).collect::<Result<_, _>>()?, Attachment::None)
            }
            Request::ImportEd25519 { id, import, packets } => {
                let mut order = self.draft(OrderCommand::Import { import }, UNVERSIONED);
                order.0.body.id = id;
                (vec![order], Attachment::Packets(packets))
            }
            Request::NextKeys { keys, size } => {
                let order = |part: &[NextKeyOrder]| {
                    let command = OrderCommand::GenerateNextKeys { keys: part.to_vec(), bits: size.bits() as u16 };
                    self.draft_generation(command, keys.len() == 1)
                };
                (keys.chunks(ORDER_KEYS_MAX).map(order).collect::<Result<_, _>>()?, Attachment::None)
            }
            Request::ImportRsa { keys, source } => self.draft_dealing(&keys, source),
        };
        Ok(OrderPlan::new(orders, attachment))
    }

    /// Drafts an order that lives as long as this desk's orders do.
    pub(crate) fn draft(&self, command: OrderCommand, version: ObjectVersion) -> OrderFile {
        OrderFile::draft(self.cluster.cluster, command, version, now(), self.life_millis())
    }

    /// Drafts the order of [`Request::Order`].
    async fn draft_current(
        &self,
        command: OrderCommand,
        version: Option<ObjectVersion>,
        progress: &dyn Progress,
    ) -> Result<OrderFile, OrderError> {
        let Some(object) = command.versioned_object() else { return Ok(self.draft(command, UNVERSIONED)) };
        if let Some(version) = version {
            return Ok(self.draft(command, version));
        }
        if let ObjectRef::Credential(id) = object
            && let Some(row) = self.sites()?.by_id(&[id]).await?.remove(&id)
        {
            return Ok(self.draft(command, row.version).for_row(&row));
        }
        let version = self.current_version(&command, &object, progress).await?;
        Ok(self.draft(command, version))
    }

    /// Drafts an order for keys that this roster's nodes generate. A key that is ordered alone goes before lists.
    pub(crate) fn draft_generation(&self, command: OrderCommand, is_alone: bool) -> Result<OrderFile, Unsupported> {
        warifu_core::origin::parameters(&self.cluster, command.generated_bits().unwrap_or_default())?;
        let OrderFile(order, _) = OrderFile::draft_for_roster(&self.cluster, command, now(), self.life_millis());
        Ok(if is_alone { Order { body: order.body.single(), ..order } } else { order }.into())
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

    fn draft_dealing(&self, keys: &[KeyToDeal], source: RsaKeys) -> (Vec<OrderFile>, Attachment) {
        let commands = keys.chunks(DEALING_KEYS_MAX).map(|part| OrderCommand::DealKeys { keys: part.to_vec() });
        let orders =
            commands.map(|command| OrderFile::draft_for_roster(&self.cluster, command, now(), self.life_millis()));
        (orders.collect(), Attachment::RsaKeys { source, cluster: self.cluster.clone() })
    }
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
