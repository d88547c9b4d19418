//! The cluster in memory: each site runs the node's real core, and all of them read the one log of a [`World`].
//!
//! Nothing happens by itself. A test lets the sites sign, refresh, repair or generate, and can interfere at each step.

mod ceremonies;
mod disk;
mod generation;

use std::collections::BTreeMap;
use std::sync::Arc;

use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use parking_lot::Mutex;
use rand_chacha::ChaCha20Rng;
use rand_core::{OsRng, SeedableRng as _};
use warifu_core::ceremony::{GenerationInputs, RsaGenerations, SystemKeys};
use warifu_core::identity::NodeIdentity;
use warifu_core::map_items::InTurn;
use warifu_core::registry::MemoryStore;
use warifu_core::signer::{MonotonicMillis, NoncePools, ShareRecord};
use warifu_core::site::gate::{Confirmed, Gate};
use warifu_core::site::holds::Holds;
use warifu_core::site::{AuditWrite, Ceremonies, OwnShares as _, RateBound, ShareIssuer, SpendOutcome};
use warifu_protocol::wire::{Applied, FreshCommitments, SignAnswer, SignItem};
use warifu_protocol::{
    Blob, BootId, CredentialId, Enrolment, Epoch, OrderCommand, Refusal, RequestHash, SealingKey, SessionId, UnixMillis,
};
use warifu_threshold::ed25519::identifier;
use warifu_threshold::rsa::generate::OneThread;
use warifu_threshold::rsa::{Dealt, Shares};
use zeroize::Zeroizing;

pub use self::ceremonies::{Mischief, honest};
pub use self::disk::{Disk, Sealed, WatchedKey, WatchedKeys};
pub use self::generation::Network;
use crate::{World, identity, name};

const TICK_MILLIS: u64 = 1_000;
/// The pause between two scans of a site's shares.
const SCAN_REST_MILLIS: u64 = 5_000;

/// One node's process and disk.
pub struct Site {
    pub identity: NodeIdentity,
    pub gate: Gate,
    pub holds: Holds,
    pub ceremonies: Ceremonies<SealingKey, WatchedKeys>,
    /// The public half of the key that opens its packets. The roster has only a placeholder.
    pub sealing_key: Blob,
    /// The private half, as its disk has it.
    sealing_secret: [Zeroizing<Vec<u8>>; 2],
    pub keys: WatchedKeys,
    pub generations: RsaGenerations,
    pub inputs: GenerationInputs,
    pub disk: Disk,
    /// Whether it takes part in ceremonies.
    pub is_up: bool,
    /// Whether a ceremony fails to write.
    pub is_disk_full: bool,
    /// The state that its ceremonies see in place of the log's, because it lags or the leader deceives it.
    pub shown: Option<MemoryStore>,
    /// By how much its clock is ahead in ceremonies.
    pub ahead_millis: u64,
    /// How many ceremonies it may start in one step.
    pub starts: usize,
    pub pools: Mutex<NoncePools>,
    /// The request that each number of a session was used for.
    spent: Mutex<BTreeMap<(SessionId, u32), RequestHash>>,
    /// Whether it sweeps its disk as the daemon does. Only a restart should need that.
    sweeps: bool,
    /// References to `keys.alive` while no key is.
    references: usize,
}

impl Site {
    /// Starts a confirmed node on an empty disk.
    pub fn start(world: &World, identity: NodeIdentity) -> Self {
        let boot = BootId::new([identity.node().get(); 16]);
        Self::process(world, identity, boot, SealingKey::generate().unwrap())
    }

    fn process(world: &World, identity: NodeIdentity, boot: BootId, sealing: SealingKey) -> Self {
        let (gate, keys) = (Gate::new(boot), WatchedKeys::default());
        gate.confirm(boot, Confirmed { index: 1, by: Vec::new() });
        Self {
            gate,
            holds: Holds::new(Vec::new(), 0, MonotonicMillis(0)),
            sealing_key: sealing.public().clone(),
            sealing_secret: sealing.secret().unwrap(),
            ceremonies: Ceremonies::new(identity.clone(), boot, sealing, keys.clone(), SCAN_REST_MILLIS),
            references: Arc::strong_count(&keys.alive),
            keys,
            generations: RsaGenerations::new(identity.clone(), world.genesis.clone().into(), SystemKeys),
            inputs: GenerationInputs {
                now: world.now,
                recorded_epoch: Epoch(0),
                has_latest_proofs: true,
                has_room: true,
                away: Vec::new(),
                leads: identity.node().get() == 1,
                are_refreshes_due: false,
                may_compute: true,
                workers: Arc::new(OneThread),
            },
            identity,
            disk: Disk::default(),
            is_up: true,
            is_disk_full: false,
            shown: None,
            ahead_millis: 0,
            starts: usize::MAX,
            pools: Mutex::new(NoncePools::new(&mut OsRng)),
            spent: Mutex::default(),
            sweeps: false,
        }
    }

    /// Private halves of one-time keys in this site's memory.
    pub fn one_time_keys(&self) -> usize {
        Arc::strong_count(&self.keys.alive) - self.references
    }

    /// Draws nonces for the coordinator's Ed25519 signatures.
    pub fn commitments(&self, count: usize, boot_now: MonotonicMillis) -> Vec<FreshCommitments> {
        self.pools.lock().make(boot_now, &name("coordinator-1"), count, &mut OsRng)
    }

    /// Takes the place of the audit log, which stores the used numbers.
    fn record(&self, write: &AuditWrite) -> SpendOutcome {
        match write.spend {
            Some((session, seq, hash)) if *self.spent.lock().entry((session, seq)).or_insert(hash) != hash => {
                SpendOutcome::UsedForAnother
            }
            _ => SpendOutcome::Recorded,
        }
    }
}

pub struct Sites {
    pub world: World,
    /// By their numbers.
    pub sites: BTreeMap<u8, Site>,
    /// The RSA keys whose shares were handed out, in that order.
    pub keys: Vec<CredentialId>,
    /// Whether the sites ask for the repairs and refreshes that their scans find.
    pub may_ask: bool,
    pub mischief: Mischief,
    pub network: Network,
    /// The highest round of a generation that was sent in any attempt.
    pub round: Option<u32>,
    pub rng: ChaCha20Rng,
}

impl Sites {
    /// Starts the sites of the world's genesis, without shares.
    pub fn of(world: World) -> Self {
        let start = |number| (number, Site::start(&world, identity(world.cluster(), number)));
        let sites = world.genesis.body().nodes.iter().map(|node| start(node.id.get())).collect();
        let (network, rng) = (Box::new(|_, _, message| Some(message)), ChaCha20Rng::seed_from_u64(7));
        Self { world, sites, keys: Vec::new(), may_ask: true, mischief: honest(), network, round: None, rng }
    }

    /// Starts other sites on copies of the log and the disks, which is quicker than making the keys again.
    pub fn copy(&self) -> Self {
        let mut copy = Self::of(self.world.clone());
        (copy.keys, copy.may_ask, copy.rng) = (self.keys.clone(), self.may_ask, self.rng.clone());
        self.sites.iter().for_each(|(number, site)| copy.site(*number).disk = site.disk.clone());
        copy
    }

    pub fn site(&mut self, number: u8) -> &mut Site {
        self.sites.get_mut(&number).unwrap()
    }

    /// Has a site go on with other keys and an empty disk, as after its store was replaced.
    pub fn start(&mut self, identity: NodeIdentity) {
        self.sites.insert(identity.node().get(), Site::start(&self.world, identity));
    }

    /// Returns a new process on a copy of a site's disk.
    pub fn restarted(&self, number: u8) -> Site {
        let Site { identity, gate, sealing_secret: [x25519, ml_kem], disk, inputs, spent, .. } = &self.sites[&number];
        let boot = BootId::new(gate.boot().as_bytes().map(|byte| byte.wrapping_add(1)));
        let process =
            Site::process(&self.world, identity.clone(), boot, SealingKey::from_secret(x25519, ml_kem).unwrap());
        let (disk, inputs, spent) = (disk.clone(), inputs.clone(), Mutex::new(spent.lock().clone()));
        Site { disk, inputs, spent, sweeps: true, ..process }
    }

    pub fn restart(&mut self, number: u8) {
        *self.site(number) = self.restarted(number);
    }

    /// Gives each site its shares of an RSA key.
    pub fn hand_out(&mut self, key: CredentialId, epoch: Epoch, dealt: &Dealt) {
        let state = dealt.order.check(epoch.0).unwrap();
        for (number, packet) in &dealt.packets {
            let shares = Shares::from_packet(&state, *number, packet).unwrap();
            self.site(*number).disk.store(ShareRecord::of_rsa(key, &shares));
        }
        self.keys.push(key);
    }

    /// Hands out the shares of the keys that the world has generated since. That takes longer than most tests.
    pub fn hand_out_generated(&mut self) {
        for (proof, dealt) in self.world.generated.clone() {
            if !self.keys.contains(&proof.credential) {
                self.hand_out(proof.credential, proof.epoch, &dealt);
            }
        }
    }

    /// Enrols a holder with a dealt Ed25519 key, as if the sites had generated it.
    pub fn generate_ed25519_as_if(&mut self, enrolment: Enrolment) {
        let credential = enrolment.credential;
        let started = self.world.must_order(OrderCommand::Enrol { enrolments: vec![enrolment] });
        let Applied::CeremonyStarted(ceremony) = started else { panic!("no ceremony") };
        let (sites, threshold) = (self.sites.len() as u16, self.world.genesis.body().threshold.0.into());
        let (shares, public) = generate_with_dealer(sites, threshold, IdentifierList::Default, &mut self.rng).unwrap();
        self.world.run_ceremony_as(ceremony, |_| Blob(public.serialize().unwrap()));
        for site in self.sites.values_mut() {
            let share = KeyPackage::try_from(shares[&identifier(site.identity.node())].clone()).unwrap();
            site.disk.store(ShareRecord::new(credential, self.world.credential(credential).epoch, &share));
        }
    }

    /// Has a site check and sign the coordinator's items, with these readings of its clocks.
    pub fn sign(
        &self,
        number: u8,
        items: Vec<SignItem>,
        now: UnixMillis,
        boot_now: MonotonicMillis,
    ) -> Vec<SignAnswer> {
        let site @ Site { identity, gate, holds, pools, disk, .. } = &self.sites[&number];
        let issuer =
            ShareIssuer { node: identity.node(), gate, holds, pools, refusals: &RateBound::new(1), mapper: InTurn };
        let (batch, writes) = issuer.prepare(|| Ok(&self.world.store), &name("coordinator-1"), items, now, boot_now);
        let outcomes = writes.iter().map(|write| site.record(write)).collect();
        let share = |key, epoch| disk.find(key, epoch).unwrap().ok_or(SignAnswer::Refused(Refusal::ShareMissing));
        issuer.answer(batch, Some(outcomes), || boot_now, || [0; 32], share)
    }
}
