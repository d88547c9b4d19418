//! A fixture of nodes that hold RSA keys and run their real ceremonies on one log.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, LazyLock};

use ed25519_dalek::SigningKey;
use parking_lot::Mutex;
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::{CeremonyEffect, OneTimeKeys, OpenShare, SystemKeys, bind};
use warifu_core::identity::NodeIdentity;
use warifu_core::identity::site_set;
use warifu_core::import::OpenPacket;
use warifu_core::map_items::InTurn;
use warifu_core::registry::{
    CredentialKey, CredentialRecord, EpochMade, Registry as _, RsaRefreshFailures, RsaRefreshReads as _,
    RsaRefreshRecord, RsaRefreshStep, encode, table,
};
use warifu_core::signer::{self, CheckContext, KeyShare, MonotonicMillis, ShareRecord};
use warifu_core::site::gate::{Confirmed, Gate};
use warifu_core::site::{Ceremonies, OwnShares, Parcel, Scans, StepBudget};
use warifu_protocol::wire::{
    CeremonyCall, CeremonyReply, CeremonySecret, SignAnswer, SignItem, SignWork, SignerCommitments,
};
use warifu_protocol::{
    Blob, BootId, Command, Consent, CredentialId, Epoch, LOG_ENTRY_VERSION, NodeId, NodeStarted, NonceId, OrderCommand,
    OrderId, Origin, PacketError, RsaRefresh, RsaRefreshMessage, SealingKey, Sha256, StoreId,
};
use warifu_testkit::{World, identity, node};
use warifu_threshold::ed25519::KeyPackage;
use warifu_threshold::rsa::{Gathering, KeySize, Members, PartialSignature, SecretKey, Shares};
use zeroize::Zeroizing;

use crate::roster::{new_keys, reach, replacement, roster, without};
use crate::support::{Steps as _, enrolment};

const TICK_MILLIS: u64 = 1_000;
const TICKS_MAX: usize = 400;
pub(crate) const DEALT: Epoch = Epoch(1);

/// These are not the testkit's keys, because the frozen terms of version 4 depend on them.
pub(crate) static KEYS: [LazyLock<SecretKey>; 2] = [LazyLock::new(|| generate(1)), LazyLock::new(|| generate(2))];

fn generate(seed: u64) -> SecretKey {
    SecretKey::generate(KeySize::Rsa2048, &mut ChaCha20Rng::seed_from_u64(seed))
}

/// A site's sealed shares.
#[derive(Default)]
pub(crate) struct Disk(pub(crate) BTreeMap<(CredentialId, Epoch), ShareRecord>);

impl OpenShare for Disk {
    fn open_share(&self, _: CredentialId, _: Epoch) -> Option<KeyPackage> {
        None
    }

    fn open_record(&self, credential: CredentialId, epoch: Epoch) -> Option<ShareRecord> {
        self.0.get(&(credential, epoch)).cloned()
    }
}

impl OwnShares for Disk {
    type Error = Infallible;

    fn damaged(&self) -> Result<BTreeSet<(CredentialId, Epoch)>, Infallible> {
        Ok(BTreeSet::new())
    }

    fn find(&self, credential: CredentialId, epoch: Epoch) -> Result<Option<KeyShare>, Infallible> {
        Ok(self.open_record(credential, epoch).and_then(|record| record.open().ok()))
    }
}

/// Real one-time keys, watched.
#[derive(Clone, Default)]
pub(crate) struct WatchedKeys {
    /// Each key that is alive holds a reference.
    alive: Arc<()>,
    pub(crate) seen: Arc<Mutex<Sealed>>,
}

#[derive(Default)]
pub(crate) struct Sealed {
    /// The recipient's key and the plaintext of each packet.
    pub(crate) packets: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether the plaintext is changed before it is sealed.
    pub(crate) lies: bool,
}

pub(crate) struct WatchedKey(SealingKey, #[expect(dead_code, reason = "it is counted")] Arc<()>);

impl OpenPacket for WatchedKey {
    fn open(&self, context: &[u8], packet: &[u8]) -> Result<Zeroizing<Vec<u8>>, PacketError> {
        self.0.open(context, packet)
    }
}

impl OneTimeKeys for WatchedKeys {
    type Key = WatchedKey;

    fn make(&mut self) -> Result<(WatchedKey, Blob), PacketError> {
        SystemKeys.make().map(|(key, public)| (WatchedKey(key, Arc::clone(&self.alive)), public))
    }

    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Result<Blob, PacketError> {
        let (mut seen, mut plaintext) = (self.seen.lock(), plaintext.to_vec());
        plaintext[0] ^= u8::from(seen.lies);
        seen.packets.push((recipient.to_vec(), plaintext.clone()));
        SystemKeys.seal(recipient, context, &plaintext)
    }
}

pub(crate) struct Site {
    pub(crate) identity: NodeIdentity,
    pub(crate) ceremonies: Ceremonies<SealingKey, WatchedKeys>,
    pub(crate) gate: Gate,
    pub(crate) keys: WatchedKeys,
    pub(crate) disk: Disk,
    pub(crate) is_up: bool,
    /// Whether it sweeps its disk as the daemon does. Only a restart should need that.
    sweeps: bool,
    /// References to `keys.alive` while no key is.
    references: usize,
}

impl Site {
    fn start(identity: NodeIdentity, disk: Disk) -> Self {
        let (boot, keys) = (BootId::new([identity.node().get(); 16]), WatchedKeys::default());
        let gate = Gate::new(boot);
        gate.confirm(boot, Confirmed { index: 1, by: Vec::new() });
        let ceremonies = Ceremonies::new(identity.clone(), boot, SealingKey::generate().unwrap(), keys.clone(), 5_000);
        Self {
            identity,
            ceremonies,
            gate,
            references: Arc::strong_count(&keys.alive),
            keys,
            disk,
            is_up: true,
            sweeps: false,
        }
    }

    /// Private halves of one-time keys in this site's memory.
    pub(crate) fn one_time_keys(&self) -> usize {
        Arc::strong_count(&self.keys.alive) - self.references
    }
}

/// Changes or drops what a site is about to do.
pub(crate) type Mischief = Box<dyn FnMut(&NodeIdentity, CeremonyEffect) -> Option<CeremonyEffect>>;

pub(crate) struct Sites {
    pub(crate) world: World,
    pub(crate) sites: BTreeMap<u8, Site>,
    /// Ascending.
    pub(crate) keys: Vec<CredentialId>,
    pub(crate) mischief: Mischief,
    pub(crate) rng: ChaCha20Rng,
}

impl Sites {
    /// Five sites, of which three sign, with one or two keys.
    pub(crate) fn with_keys(count: usize) -> Self {
        let mut world = World::founded_with(|body| body.minority_threshold = true);
        (1..=5).for_each(|number| world.must_start(number));
        world.put(table::DEALING_EPOCH, &[], encode(&DEALT));
        let start = |number| (number, Site::start(identity(world.cluster(), number), Disk::default()));
        let sites = (1..=5).map(start).collect();
        let (mischief, rng) = (honest(), ChaCha20Rng::seed_from_u64(7));
        let mut all = Self { world, sites, keys: Vec::new(), mischief, rng };
        KEYS.iter().take(count).for_each(|key| all.deal(key));
        all
    }

    /// As if the key had been dealt to the roster.
    fn deal(&mut self, key: &SecretKey) {
        let (nodes, stores) =
            (self.world.store.cluster().unwrap().node_ids(), self.world.store.store_numbers().unwrap());
        let dealt = key.deal(Members::new(3, site_set(&nodes)).unwrap(), &mut self.rng);
        let state = dealt.order.check(DEALT.0).unwrap();
        let enrolled = enrolment(self.keys.len() as u64, &format!("doctor-{}", self.keys.len()));
        let id = enrolled.credential;
        for (number, site) in &mut self.sites {
            let shares = Shares::from_packet(&state, *number, &dealt.packets[number]).unwrap();
            site.disk.0.insert((id, DEALT), ShareRecord::of_rsa(id, &shares));
        }
        let mut record =
            CredentialRecord::enrolled(enrolled.holder, enrolled.subject, OrderId::new([1; 16]), Origin::Generated);
        record.key = Some(CredentialKey { group_key: state.key().id().0, public_key_package: Blob(state.encode()) });
        record.share_nodes = nodes.iter().filter_map(|node| stores.holding(*node)).collect();
        record.epoch_made = EpochMade { index: 1, at: self.world.now, given: nodes };
        record.settle();
        self.world.put_credential(id, &record);
        self.keys.push(id);
    }

    pub(crate) fn site(&mut self, number: u8) -> &mut Site {
        self.sites.get_mut(&number).unwrap()
    }

    pub(crate) fn open(&self) -> Option<RsaRefreshRecord> {
        self.world.store.rsa_refresh().unwrap()
    }

    pub(crate) fn failures(&self) -> Option<RsaRefreshFailures> {
        self.world.store.rsa_refresh_failures().unwrap()
    }

    /// A site's message in the open attempt, or in the next.
    pub(crate) fn message(&self, number: u8, message: RsaRefreshMessage) -> Command {
        let next = Epoch(self.world.store.dealing_epoch().unwrap().0 + 1);
        let epoch = self.open().map_or(next, |open| open.epoch);
        Command::RsaRefresh(self.sites[&number].identity.sign(RsaRefresh { epoch, message }))
    }

    /// With the approvals and consents that it needs.
    pub(crate) fn approved(&mut self, command: OrderCommand) -> Command {
        let needs_consent = command.class().needs_consent();
        let mut order = self.world.approved(command, &["so-1", "so-2"]);
        let digest = order.body.digest();
        let consent = |site: &Site| site.identity.sign(Consent { order: digest });
        order.consents = self.sites.values().filter(|_| needs_consent).map(consent).collect();
        if order.body.command.replaces_store() {
            for given in Vec::from_iter(self.sites.values().map(consent)) {
                self.world.must(Command::ReplacementConsented(given));
            }
        }
        Command::Order(order)
    }

    pub(crate) fn order(&mut self, command: OrderCommand) {
        let order = self.approved(command);
        self.world.must(order);
        reach(&mut self.world);
    }

    pub(crate) fn refresh_all(&mut self) {
        self.order(OrderCommand::RefreshAll { held_by: None });
    }

    pub(crate) fn remove(&mut self, number: u8) {
        self.order(without(&self.world, number));
        self.sites.remove(&number);
    }

    pub(crate) fn add(&mut self, number: u8) {
        self.order(roster(&self.world, |nodes| nodes.push(new_keys(number, 1))));
    }

    pub(crate) fn replace(&mut self, number: u8) {
        self.order(replacement(number, 1));
        self.start_new(number);
    }

    /// A site that was added or replaced starts on its empty disk.
    pub(crate) fn start_new(&mut self, number: u8) {
        let key = SigningKey::from_bytes(&[0x30 + number; 32]);
        let identity = NodeIdentity::new(node(number), self.world.cluster(), key);
        let (store, boot, earlier) = (StoreId::new([0x91; 16]), BootId::new([number; 16]), Vec::new());
        let started = NodeStarted {
            store,
            incarnation: 1,
            boot,
            audit_size: 1,
            raft_index: 1,
            earlier,
            log_version: LOG_ENTRY_VERSION,
        };
        self.world.must(Command::NodeStarted(identity.sign(started)));
        reach(&mut self.world);
        self.sites.insert(number, Site::start(identity, Disk::default()));
    }

    /// A new process on the same disk.
    pub(crate) fn restart(&mut self, number: u8) {
        let Site { identity, disk, .. } = self.sites.remove(&number).unwrap();
        self.sites.insert(number, Site { sweeps: true, ..Site::start(identity, disk) });
    }

    /// One step of one site, with its effects. The first site that is up leads.
    pub(crate) fn step(&mut self, number: u8) {
        let leads = self.sites.iter().find(|(_, site)| site.is_up).is_some_and(|(first, _)| *first == number);
        let (site, world) = (self.sites.get_mut(&number).unwrap(), &self.world);
        if site.sweeps {
            site.disk.0.retain(|(id, epoch), _| !world.store.is_epoch_over(&world.credential(*id), *epoch).unwrap());
        }
        let budget = StepBudget { starts: usize::MAX, may_ask: true, leads, batch: 64, scans: Scans::ALL };
        let step = site.ceremonies.step(
            &site.gate,
            self.world.now,
            &self.world.store,
            &site.disk,
            &mut self.rng,
            budget,
            &InTurn,
        );
        assert!(step.failures.is_empty(), "{:?}", step.failures);
        for effect in step.effects {
            match (self.mischief)(&self.sites[&number].identity, effect) {
                Some(CeremonyEffect::Propose(command)) => drop(self.world.apply(command)),
                Some(CeremonyEffect::StorePending { shares, .. }) => {
                    let stored = shares.into_iter().map(|share| ((share.credential, share.epoch), share));
                    self.site(number).disk.0.extend(stored);
                }
                Some(CeremonyEffect::Erase(over)) => self.site(number).disk.0.retain(|key, _| !over.contains(key)),
                Some(CeremonyEffect::SendSeeds { to, epoch, sealed, terms }) => {
                    let reply = self.send(number, to.get(), CeremonySecret::Seeds { epoch, sealed }, terms);
                    if reply == CeremonyReply::Taken {
                        self.sites[&number].ceremonies.delivered(to, Parcel::Seeds { epoch });
                    }
                }
                Some(CeremonyEffect::AskShares { of, keys, sealing }) => {
                    if let CeremonyReply::Shares(shares) =
                        self.call(number, of.get(), CeremonyCall::Shares { keys, sealing })
                    {
                        self.sites[&number].ceremonies.take_shares(of, &shares, &self.world.store).unwrap();
                    }
                }
                Some(other) => panic!("there are no Ed25519 keys here: {other:?}"),
                None => {}
            }
        }
    }

    pub(crate) fn send(&self, from: u8, to: u8, secret: CeremonySecret, terms: Sha256) -> CeremonyReply {
        self.call(from, to, bind(&self.sites[&from].identity, &self.world.store, node(to), secret, terms).unwrap())
    }

    pub(crate) fn call(&self, from: u8, to: u8, call: CeremonyCall) -> CeremonyReply {
        let Some(site) = self.sites.get(&to).filter(|site| site.is_up) else { return CeremonyReply::NotYet };
        let stores = (&self.world.store, &site.disk);
        site.ceremonies.answer(&site.gate, node(from), call, stores, |_| None, MonotonicMillis(0)).unwrap()
    }

    /// The sites step in turn until it is so.
    #[track_caller]
    pub(crate) fn run_until(&mut self, mut is_so: impl FnMut(&Self) -> bool) {
        for _ in 0..TICKS_MAX {
            self.world.now = self.world.now.plus(TICK_MILLIS);
            for number in self.up() {
                if is_so(self) {
                    return;
                }
                self.step(number);
            }
        }
        panic!("it never comes to that: {:?}, {:?}", self.open(), self.failures());
    }

    pub(crate) fn run_for(&mut self, millis: u64) {
        let end = self.world.now.plus(millis);
        self.run_until(|all| all.world.now > end);
    }

    #[track_caller]
    pub(crate) fn run_to(&mut self, is_step: fn(RsaRefreshStep) -> bool) {
        self.run_until(|all| all.open().is_some_and(|open| is_step(open.step)));
    }

    /// Runs until every site has shares of each key in one epoch, later than `after`, and of no other.
    #[track_caller]
    pub(crate) fn must_refresh(&mut self, after: Epoch) -> Epoch {
        self.run_until(|all| all.is_refreshed(after));
        assert!(self.sites.values().all(|site| site.one_time_keys() == 0));
        let up = self.up();
        for id in &self.keys {
            self.assert_signs(*id, self.world.credential(*id).epoch, &up[up.len() - 3..]);
        }
        self.world.store.dealing_epoch().unwrap()
    }

    pub(crate) fn is_refreshed(&self, after: Epoch) -> bool {
        let current: Vec<_> = self.keys.iter().map(|id| (*id, self.world.credential(*id).epoch)).collect();
        self.open().is_none()
            && current.iter().all(|(_, epoch)| *epoch > after)
            && self.sites.values().all(|site| site.disk.0.keys().eq(&current))
    }

    fn up(&self) -> Vec<u8> {
        self.sites.iter().filter(|(_, site)| site.is_up).map(|(number, _)| *number).collect()
    }

    /// These sites check and sign a certificate request as they do for a coordinator, and the signature verifies.
    #[track_caller]
    pub(crate) fn assert_signs(&self, credential: CredentialId, epoch: Epoch, numbers: &[u8]) {
        let (state, nodes) = (&self.world.store, nodes(numbers));
        let key = state.key_in_epoch(credential, &self.world.credential(credential), epoch).unwrap();
        let key = key.and_then(|key| key.rsa()).expect("the epoch signs");
        let signer = |node: &NodeId| SignerCommitments {
            node: *node,
            nonce: NonceId::new([0; 16]),
            commitments: Blob::default(),
        };
        let work = SignWork::CsrAt { credential, version: self.world.credential(credential).version };
        let item = SignItem { work, epoch, signers: nodes.iter().map(signer).collect() };
        let check =
            |node| signer::check(state, &CheckContext::read(state, node, self.world.now).unwrap(), &item).unwrap();
        let mut gathering = Gathering::new(&key, site_set(&nodes), check(nodes[0]).message()).unwrap();
        for number in numbers {
            let share = self.sites[number].disk.find(credential, epoch).unwrap().expect("the site has its shares");
            let given = check(node(*number)).without_nonces(MonotonicMillis(0)).unwrap().sign(
                MonotonicMillis(0),
                &share,
                [0; 32],
            );
            let Ok(SignAnswer::Part(part)) = given else { panic!("site {number} gives no part: {given:?}") };
            gathering.take(*number, PartialSignature::decode(key.key(), part.as_slice()).unwrap()).unwrap();
        }
        gathering.signature().unwrap();
    }
}

pub(crate) fn nodes(numbers: &[u8]) -> Vec<NodeId> {
    numbers.iter().map(|number| node(*number)).collect()
}

pub(crate) fn honest() -> Mischief {
    Box::new(|_, effect| Some(effect))
}

/// One site's messages to the log are changed, or dropped, before it signs them.
pub(crate) fn in_messages(
    number: u8,
    mut edit: impl FnMut(RsaRefreshMessage) -> Option<RsaRefreshMessage> + 'static,
) -> Mischief {
    Box::new(move |identity, effect| match effect {
        CeremonyEffect::Propose(Command::RsaRefresh(signed)) if signed.node == node(number) => {
            let body = RsaRefresh { epoch: signed.body.epoch, message: edit(signed.body.message)? };
            Some(CeremonyEffect::Propose(Command::RsaRefresh(identity.sign(body))))
        }
        other => Some(other),
    })
}
