//! The stages of a cluster's life. Honest officers and sites sign only what the script of the stage asks of them.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context as _, Result};
use rcgen::SigningKey as _;
use serde::Serialize;
use warifu_core::identity::site_set;
use warifu_core::registry::Registry as _;
use warifu_protocol::{
    Blob, Command, Consent, Conversion, DealtKey, KeyApprovers, KeyRules, KeysReady, LOG_ENTRY_VERSION,
    LOG_ENTRY_VERSION_SERVED, OfficerRole, Order, OrderBody, OrderCommand, OrderId, RetentionOrder, RetentionRule,
    RosterChain, TestedKey, Threshold,
};
use warifu_testkit::{DAY, DESK, NOW, SeedTree, bytes16, name, node, order_body};
use warifu_threshold::rsa::{KeyState, Members};

use super::cast::{CAST, CRL_KEY, NEXT_KEY, SPARE_TERMINAL};
use super::cluster::{CardListing, Cluster, founding_entry};
use super::renewal::switch_order;
use crate::plan::Origin;

pub(super) const CLINIC: &str = crate::people::CLINIC;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub(super) struct Size {
    pub(super) threshold: u8,
    pub(super) sites: u8,
}

pub(super) const SIZES: [Size; 2] = [Size { threshold: 2, sites: 3 }, Size { threshold: 3, sites: 5 }];

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.threshold, self.sites)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Stage {
    /// Only t sites have started. The others follow, and the keys come last.
    Founding,
    InService,
    /// n − t honest sites answer from an old state.
    SitesAway,
    /// An honest site has lost its disk, and loses it again.
    Replacement,
    /// The log is at version 5. All sites restart with the present version, and then all but one with the next.
    Upgrade,
    /// A legacy log of version 4 jumps when t sites have restarted. The others follow, and the cluster is made strict.
    Conversion,
    /// The same log has jumped, and nobody converts the cluster. Only the rows about learning a key hold.
    Unconverted,
    /// The cluster is recovered from a point, and again from the same one whenever the group asks for it.
    Recovery,
    /// The doctor has a next key and a handover. Her card may be renewed, and her key is switched.
    Renewal,
}

/// A step of the honest officers and sites.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Start {
        site: u8,
        version: u16,
    },
    /// Load CRLs, enrol the clinic and both holders, and let the doctor log in.
    BeginService,
    AllowAllKeys,
    CutOff,
    ReplaceLastStore,
    Convert,
    StorePoint,
    /// Enrol a second facility, which the next recovery loses.
    EnrolFacility,
    Recover,
    GenerateNextKey,
    SwitchKey,
    MakeHandover,
    ListCard,
    /// Let the notice period of a binding pass.
    Wait,
}

impl Stage {
    pub(super) const ALL: [Self; 9] = [
        Self::Founding,
        Self::InService,
        Self::SitesAway,
        Self::Replacement,
        Self::Upgrade,
        Self::Conversion,
        Self::Unconverted,
        Self::Recovery,
        Self::Renewal,
    ];

    /// Returns the kind of cluster in which the table must hold during this stage.
    pub(super) const fn origin(self) -> Origin {
        match self {
            Self::Upgrade => Origin::Strict5,
            Self::Conversion | Self::Unconverted => Origin::Legacy1,
            _ => Origin::Current,
        }
    }

    /// Returns the steps before the group's first move, and those between its moves.
    pub(super) fn script(self, Size { threshold, sites }: Size) -> (Vec<Step>, Vec<Step>) {
        let start = |first, last, version| (first..=last).map(move |site| Step::Start { site, version });
        match self {
            Self::Founding => (
                start(1, threshold, LOG_ENTRY_VERSION).collect(),
                start(threshold + 1, sites, LOG_ENTRY_VERSION).chain([Step::BeginService]).collect(),
            ),
            Self::InService => (Vec::new(), vec![Step::AllowAllKeys]),
            Self::SitesAway => (vec![Step::CutOff], vec![Step::AllowAllKeys]),
            Self::Replacement => (vec![Step::ReplaceLastStore], vec![Step::ReplaceLastStore]),
            Self::Upgrade => (
                Vec::new(),
                start(1, sites, LOG_ENTRY_VERSION).chain(start(1, sites - 1, LOG_ENTRY_VERSION + 1)).collect(),
            ),
            Self::Conversion => (Vec::new(), start(1, sites, LOG_ENTRY_VERSION).chain([Step::Convert]).collect()),
            Self::Unconverted => (
                start(1, threshold, LOG_ENTRY_VERSION).collect(),
                start(threshold + 1, sites, LOG_ENTRY_VERSION).collect(),
            ),
            Self::Recovery => (
                vec![Step::GenerateNextKey, Step::StorePoint],
                vec![Step::EnrolFacility, Step::SwitchKey, Step::Recover],
            ),
            Self::Renewal => (vec![Step::GenerateNextKey, Step::MakeHandover], vec![Step::ListCard, Step::SwitchKey]),
        }
    }
}

/// The clusters in service, by size and origin. Each is set up once, because importing RSA keys is slow.
#[derive(Default)]
pub(super) struct Scenes(BTreeMap<(Size, Origin), Cluster>);

impl Scenes {
    /// Returns a cluster at the beginning of a stage.
    pub(super) fn open(&mut self, stage: Stage, size: Size, origin: Origin) -> Result<Cluster> {
        let mut cluster = if stage == Stage::Founding { found(size, origin) } else { self.in_service(size, origin)? };
        stage.script(size).0.into_iter().try_for_each(|step| cluster.take(step))?;
        Ok(cluster)
    }

    fn in_service(&mut self, size: Size, origin: Origin) -> Result<Cluster> {
        if let Some(cluster) = self.0.get(&(size, origin)) {
            return Ok(cluster.clone());
        }
        let mut cluster = found(size, origin);
        let version = match origin {
            Origin::Current => LOG_ENTRY_VERSION,
            Origin::Strict5 | Origin::Legacy5 => LOG_ENTRY_VERSION_SERVED,
            // The newest version from which a log jumps. Version 1 has no RSA keys.
            Origin::Legacy1 => LOG_ENTRY_VERSION_SERVED - 1,
        };
        (1..=size.sites).try_for_each(|site| cluster.take(Step::Start { site, version }))?;
        cluster.take(Step::BeginService)?;
        self.0.insert((size, origin), cluster.clone());
        Ok(cluster)
    }
}

fn found(size: Size, origin: Origin) -> Cluster {
    Cluster::new(CAST.officers.found(|body| {
        body.threshold = Threshold(size.threshold);
        body.liars = u8::from(size.sites >= 5);
        body.nodes = (1..=size.sites).map(node).map(founding_entry).collect();
        body.anchors = vec![CAST.signing_ca.anchor(), CAST.card_ca.anchor()];
        let approvers =
            if origin == Origin::Current { KeyApprovers::AT_FOUNDING } else { KeyApprovers::SecurityOfficers };
        origin.shape(body, KeyRules { approvers, ..KeyRules::default() });
        if !body.is_strict()
            && let Some(loader) = body.officers.iter_mut().find(|officer| officer.id.as_str() == CRL_KEY)
        {
            loader.role = OfficerRole::Operator;
        }
    }))
}

pub(super) fn conversion(chain: &RosterChain) -> Conversion {
    Conversion {
        chain: chain.hash(),
        unconsented: chain.unconsented().to_vec(),
        applicant_cas: Vec::new(),
        administrators: vec![name(CRL_KEY)],
    }
}

impl Cluster {
    /// Takes an honest step. The group's sites play along.
    pub(super) fn take(&mut self, step: Step) -> Result<()> {
        match step {
            Step::Start { site, version } => {
                let seated = self.seated(&self.record);
                let machine =
                    seated.iter().find(|machine| machine.entry.id.get() == site).context("the site has left")?;
                self.start(machine, version)?;
            }
            Step::BeginService => self.begin_service()?,
            Step::AllowAllKeys => {
                let rules = KeyRules { approvers: self.record.key_rules().approvers, ..KeyRules::ALLOW_ALL };
                self.order(OrderCommand::SetKeyRules { rules })?;
            }
            Step::CutOff => self.away = Some((self.record.node_ids().split_off(self.threshold()), self.state.clone())),
            Step::ReplaceLastStore => {
                let machine = self.new_machine(node(self.genesis.body().nodes.len() as u8), false);
                self.order(OrderCommand::ReplaceStore { node: machine.entry, store: machine.store })?;
            }
            Step::Convert => _ = self.order(OrderCommand::MakeStrict(conversion(self.chain())))?,
            Step::StorePoint => self.store_point()?,
            Step::EnrolFacility => _ = self.order(OrderCommand::EnrolFacility { facility: name("pharmacy-1") })?,
            Step::Recover => self.recover()?,
            Step::GenerateNextKey => self.generate_next_key()?,
            Step::SwitchKey => _ = self.order(switch_order(&CAST.doctor, NEXT_KEY))?,
            Step::MakeHandover => self.make_handover()?,
            Step::ListCard => self.list_card()?,
            Step::Wait => {
                self.now = self.now.plus(self.record.policy.binding_delay_millis);
                self.load_crls()?;
            }
        }
        Ok(())
    }

    fn begin_service(&mut self) -> Result<()> {
        self.load_crls()?;
        self.import_keys()?;
        let facility = name(CLINIC);
        if self.state.facility(&facility)?.is_none() {
            self.order(OrderCommand::EnrolFacility { facility: facility.clone() })?;
        }
        for (terminal, key) in [(DESK, &CAST.doctors_key), (SPARE_TERMINAL, &CAST.groups_key)] {
            self.order(OrderCommand::EnrolTerminal { terminal, facility: facility.clone(), key: key.public() })?;
        }
        let credential = CAST.doctor.credential();
        self.order(CAST.doctors_card.binding(self.record.cluster, credential, None))?;
        // These leave genuine consents and a genuine stop for the group to reuse.
        self.order(OrderCommand::Retention(RetentionOrder::Set { rule: RetentionRule::default() }))?;
        self.order(OrderCommand::Suspend { credential })?;
        self.order(OrderCommand::Resume { credential })?;
        let session = self.open_session(credential, &CAST.doctors_card, DESK, &CAST.doctors_key)?;
        self.login = Some((session, self.index));
        Ok(())
    }

    fn import_keys(&mut self) -> Result<()> {
        let holders = [&CAST.doctor, &CAST.newcomer];
        let order = self.order(OrderCommand::DealKeys { keys: holders.map(|holder| holder.to_import()).into() })?;
        let members = Members::new(self.record.threshold.0, site_set(&self.record.node_ids()))?;
        for holder in holders {
            let dealing = Blob(holder.key.deal(members, &mut SeedTree::new(0).rng("dealing", 0).0).order.encode());
            self.log(Command::KeyDealt(DealtKey { order, credential: holder.credential(), dealing }))?;
        }
        for machine in self.seated(&self.record) {
            let credentials = holders.map(|holder| holder.credential()).into();
            self.log(Command::KeysReady(machine.identity.sign(KeysReady { order, credentials })))?;
        }
        for holder in holders {
            let credential = holder.credential();
            let dealt =
                self.state.dealing_key(order, credential)?.and_then(|key| key.state).context("no key was dealt")?;
            let signature = Blob(holder.whole.sign(KeyState::decode(dealt.as_slice())?.test_line().as_bytes())?);
            self.log(Command::KeyTested(TestedKey { order, credential, signature }))?;
        }
        Ok(())
    }

    pub(super) fn load_crls(&mut self) -> Result<()> {
        let card = [CAST.doctors_card.serial];
        for (ca, listing) in [(&CAST.signing_ca, None), (&CAST.card_ca, self.card_listing)] {
            if self.record.ocsp_responders(ca.spki()).is_some() {
                continue;
            }
            let der = match listing {
                None => ca.crl(self.index, self.now, &[]),
                Some(CardListing::Lost) => ca.crl(self.index, self.now, &card),
                Some(CardListing::Renewed) => ca.crl_of_renewed(self.index, self.now, &card),
            };
            let order = self.order(OrderCommand::update_crl(&der, self.index, None))?;
            self.log(Command::CrlChunk { order, index: 0, bytes: Blob(der) })?;
        }
        Ok(())
    }

    /// Returns an honest operator's suspension of the doctor, which expired before the cluster's first entry.
    pub(super) fn expired_suspension(&self) -> Order {
        let command = OrderCommand::Suspend { credential: CAST.doctor.credential() };
        let body = order_body(self.record.cluster, 0xee, NOW.minus(DAY), command);
        Order { approvals: CAST.officers.approvals(&body, OfficerRole::Operator, 1), body, consents: Vec::new() }
    }

    /// Has honest officers, and the last t sites that are not away, carry out an order.
    pub(super) fn order(&mut self, command: OrderCommand) -> Result<OrderId> {
        let order = self.approve(command)?;
        let id = order.body.id;
        self.log(Command::Order(order)).map(|()| id)
    }

    /// Has the same officers and sites sign an order.
    pub(super) fn approve(&mut self, command: OrderCommand) -> Result<Order> {
        let id = if command.generated_bits().is_some() {
            OrderId::of_dealing(self.record.roster_version, self.index.to_be_bytes())
        } else {
            OrderId::new(bytes16(self.index))
        };
        let class = command.class();
        let object_version = self.state.version_for(&command)?;
        let body =
            OrderBody { cluster: self.record.cluster, id, not_after: self.now.plus(DAY), object_version, command };
        let rules = self.record.usual_approvals(class);
        let approvals =
            rules.iter().flat_map(|rule| CAST.officers.approvals(&body, rule.role, rule.count.into())).collect();
        let mut consents = Vec::new();
        if class.needs_consent() || body.command.replaces_store() {
            let mut sites = self.seated(&self.record);
            sites.retain(|site| self.away.iter().all(|(away, _)| !away.contains(&site.entry.id)));
            let consent = Consent { order: body.digest() };
            consents.extend(sites.iter().rev().take(self.threshold()).map(|site| site.identity.sign(consent.clone())));
            self.consents.extend_from_slice(&consents);
        }
        if body.command.replaces_store() {
            consents.drain(..).try_for_each(|consent| self.log(Command::ReplacementConsented(consent)))?;
        }
        let order = Order { body, approvals, consents };
        self.orders.push(order.clone());
        Ok(order)
    }
}
