//! Sites with dealt RSA keys, and the steps of tests that refresh them.

use std::sync::LazyLock;

use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng as _;
use warifu_core::ceremony::CeremonyEffect;
use warifu_core::identity::site_set;
use warifu_core::registry::{
    CredentialKey, CredentialRecord, EpochMade, KeyReads as _, Registry as _, RsaRefreshFailures, RsaRefreshReads as _,
    RsaRefreshRecord, RsaRefreshStep, encode, table,
};
use warifu_core::signer::{self, CheckContext, MonotonicMillis};
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{SignAnswer, SignItem, SignWork, SignerCommitments};
use warifu_protocol::{
    Blob, Command, Consent, CredentialId, Epoch, NodeId, NonceId, OrderCommand, OrderId, Origin, RsaRefresh,
    RsaRefreshMessage,
};
use warifu_testkit::sites::{Mischief, Site, Sites};
use warifu_testkit::{World, node};
use warifu_threshold::rsa::{Gathering, KeySize, Members, PartialSignature, SecretKey};

use crate::roster::{newcomer, replacement, with_node, without};
use crate::support::{Steps as _, enrolment, first_start};

pub(crate) const DEALT: Epoch = Epoch(1);

/// These are not the testkit's keys, because the frozen terms of version 4 depend on them.
pub(crate) static KEYS: [LazyLock<SecretKey>; 2] = [LazyLock::new(|| generate(1)), LazyLock::new(|| generate(2))];

fn generate(seed: u64) -> SecretKey {
    SecretKey::generate(KeySize::Rsa2048, &mut ChaCha20Rng::seed_from_u64(seed))
}

pub(crate) trait Refreshes {
    /// Five sites, of which three sign, with one or two keys.
    fn with_keys(count: usize) -> Self;
    /// With one key, which an order has made due.
    fn due() -> Self;
    fn open(&self) -> Option<RsaRefreshRecord>;
    fn failures(&self) -> Option<RsaRefreshFailures>;
    /// A site's message in the open attempt, or in the next.
    fn message(&self, number: u8, message: RsaRefreshMessage) -> Command;
    /// With the approvals and consents that it needs.
    fn approved(&mut self, command: OrderCommand) -> Command;
    fn order(&mut self, command: OrderCommand);
    fn refresh_all(&mut self);
    fn remove(&mut self, number: u8);
    fn add(&mut self, number: u8);
    fn replace(&mut self, number: u8);
    /// A site that was added or replaced starts on its empty disk.
    fn start_new(&mut self, number: u8);
    fn run_to(&mut self, is_step: fn(RsaRefreshStep) -> bool);
    /// Runs until an attempt is void. No attempt may succeed before.
    fn run_to_failure(&mut self) -> RsaRefreshFailures;
    /// Runs until every site has shares of each key in one epoch, later than `after`, and of no other.
    fn must_refresh(&mut self, after: Epoch) -> Epoch;
    fn is_refreshed(&self, after: Epoch) -> bool;
    /// These sites check and sign a certificate request as they do for a coordinator, and the signature verifies.
    fn assert_signs(&self, credential: CredentialId, epoch: Epoch, numbers: &[u8]);
    /// Gathers a signature that verifies under this key.
    fn assert_signs_item(&self, item: &SignItem, handle: KeyHandle);
}

impl Refreshes for Sites {
    fn with_keys(count: usize) -> Self {
        let mut world = World::founded_with(|body| body.minority_threshold = true);
        (1..=5).for_each(|number| world.must_start(number));
        world.put(table::DEALING_EPOCH, &[], encode(&DEALT));
        let mut all = Self::of(world);
        KEYS.iter().take(count).for_each(|key| deal(&mut all, key));
        all
    }

    fn due() -> Self {
        let mut all = Self::with_keys(1);
        all.refresh_all();
        all
    }

    fn open(&self) -> Option<RsaRefreshRecord> {
        self.world.store.rsa_refresh().unwrap()
    }

    fn failures(&self) -> Option<RsaRefreshFailures> {
        self.world.store.rsa_refresh_failures().unwrap()
    }

    fn message(&self, number: u8, message: RsaRefreshMessage) -> Command {
        let next = Epoch(self.world.store.dealing_epoch().unwrap().0 + 1);
        let epoch = self.open().map_or(next, |open| open.epoch);
        Command::RsaRefresh(self.sites[&number].identity.sign(RsaRefresh { epoch, message }))
    }

    fn approved(&mut self, command: OrderCommand) -> Command {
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

    fn order(&mut self, command: OrderCommand) {
        let order = self.approved(command);
        self.world.must(order);
        self.world.reach_plan();
    }

    fn refresh_all(&mut self) {
        self.order(OrderCommand::RefreshAll { held_by: None });
    }

    fn remove(&mut self, number: u8) {
        self.order(without(&self.world, number));
        self.sites.remove(&number);
    }

    fn add(&mut self, number: u8) {
        self.order(with_node(&self.world, number));
    }

    fn replace(&mut self, number: u8) {
        self.order(replacement(number, 1));
        self.start_new(number);
    }

    fn start_new(&mut self, number: u8) {
        let identity = newcomer(&self.world, number);
        self.world.must(Command::NodeStarted(identity.sign(first_start(0x91, number))));
        self.world.reach_plan();
        self.start(identity);
    }

    #[track_caller]
    fn run_to(&mut self, is_step: fn(RsaRefreshStep) -> bool) {
        self.run_until(|all| all.open().is_some_and(|open| is_step(open.step)));
    }

    #[track_caller]
    fn run_to_failure(&mut self) -> RsaRefreshFailures {
        self.run_until(|all| all.failures().is_some() || all.world.credential(all.keys[0]).epoch != DEALT);
        self.failures().expect("the attempt is void")
    }

    #[track_caller]
    fn must_refresh(&mut self, after: Epoch) -> Epoch {
        self.run_until(|all| all.is_refreshed(after));
        assert!(self.sites.values().all(|site| site.one_time_keys() == 0));
        let up = self.up();
        for id in &self.keys {
            self.assert_signs(*id, self.world.credential(*id).epoch, &up[up.len() - 3..]);
        }
        self.world.store.dealing_epoch().unwrap()
    }

    fn is_refreshed(&self, after: Epoch) -> bool {
        let current: Vec<_> = self.keys.iter().map(|id| (*id, self.world.credential(*id).epoch)).collect();
        self.open().is_none()
            && current.iter().all(|(_, epoch)| *epoch > after)
            && self.sites.values().all(|site| site.disk.0.keys().eq(&current))
    }

    #[track_caller]
    fn assert_signs(&self, credential: CredentialId, epoch: Epoch, numbers: &[u8]) {
        let work = SignWork::CsrAt { credential, version: self.world.credential(credential).version };
        self.assert_signs_item(&item(work, epoch, numbers), credential);
    }

    #[track_caller]
    fn assert_signs_item(&self, item: &SignItem, handle: KeyHandle) {
        let (state, now) = (&self.world.store, self.world.now);
        let key = state.key_in_epoch(handle, &state.key_record(handle).unwrap().unwrap(), item.epoch).unwrap();
        let key = key.and_then(|key| key.rsa()).expect("the epoch signs");
        let signers = Vec::from_iter(item.signers.iter().map(|signer| signer.node));
        let work = signer::check(state, &CheckContext::read(state, signers[0], now).unwrap(), item).unwrap();
        let mut gathering = Gathering::new(&key, site_set(&signers), work.message()).unwrap();
        for number in signers.iter().map(|signer| signer.get()) {
            let answers = self.sign(number, vec![item.clone()], now, MonotonicMillis(0));
            let [SignAnswer::Part(part)] = &answers[..] else { panic!("site {number} gives no part: {answers:?}") };
            gathering.take(number, PartialSignature::decode(key.key(), part.as_slice()).unwrap()).unwrap();
        }
        gathering.signature().unwrap();
    }
}

/// As if the key had been dealt to the roster.
fn deal(all: &mut Sites, key: &SecretKey) {
    let (nodes, stores) = (all.world.store.cluster().unwrap().node_ids(), all.world.store.store_numbers().unwrap());
    let dealt = key.deal(Members::new(3, site_set(&nodes)).unwrap(), &mut all.rng);
    let state = dealt.order.check(DEALT.0).unwrap();
    let enrolled = enrolment(all.keys.len() as u64, &format!("doctor-{}", all.keys.len()));
    let mut record =
        CredentialRecord::enrolled(enrolled.holder, enrolled.subject, OrderId::new([1; 16]), Origin::Generated);
    record.key = Some(CredentialKey { group_key: state.key().id().0, public_key_package: Blob(state.encode()) });
    record.share_nodes = nodes.iter().filter_map(|node| stores.holding(*node)).collect();
    record.epoch_made = EpochMade { index: 1, at: all.world.now, given: nodes };
    record.settle();
    all.world.put_credential(enrolled.credential, &record);
    all.hand_out(enrolled.credential, DEALT, &dealt);
}

/// Asks these sites for an RSA signature.
pub(crate) fn item(work: SignWork, epoch: Epoch, numbers: &[u8]) -> SignItem {
    let signer = |node| SignerCommitments { node, nonce: NonceId::new([0; 16]), commitments: Blob::default() };
    SignItem { work, epoch, signers: nodes(numbers).into_iter().map(signer).collect() }
}

pub(crate) fn nodes(numbers: &[u8]) -> Vec<NodeId> {
    numbers.iter().map(|number| node(*number)).collect()
}

/// One site's messages to the log are changed, or dropped, before it signs them.
pub(crate) fn in_messages(
    number: u8,
    mut edit: impl FnMut(RsaRefreshMessage) -> Option<RsaRefreshMessage> + Send + Sync + 'static,
) -> Mischief {
    Box::new(move |identity, effect| match effect {
        CeremonyEffect::Propose(Command::RsaRefresh(signed)) if signed.node == node(number) => {
            let body = RsaRefresh { epoch: signed.body.epoch, message: edit(signed.body.message)? };
            Some(CeremonyEffect::Propose(Command::RsaRefresh(identity.sign(body))))
        }
        other => Some(other),
    })
}
