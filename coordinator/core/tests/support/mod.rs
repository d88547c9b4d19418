//! Nodes with real FROST keys, a network with delays, and virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
pub(crate) use warifu_testkit::node;
use warifu_threshold::PublicKeyBytes;

use frost_ed25519::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use frost_ed25519::round1::{SigningCommitments, SigningNonces};
use frost_ed25519::{Ed25519Group, Ed25519ScalarField, Field as _, Group as _, Identifier, SigningPackage, round2};
use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore, SeedableRng};
use warifu_coordinator_core::{
    Commitments, Effect, Fleet, GroupKey, Job, MonotonicMillis, NodeNote, Rules, SignFailure, Signed, Signing,
};
use warifu_protocol::wire::{FreshCommitments, NotYet, SignAnswer, SignItem};
use warifu_protocol::{CredentialId, Epoch, NodeId, NonceId, ObjectVersion, Refusal, Threshold};

const MESSAGE: &[u8] = b"the bytes that every node renders by itself";
const FIRST: MonotonicMillis = MonotonicMillis(10_000);

/// How a node behaves.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Behaviour {
    Honest,
    /// Answers after this time.
    Slow(u64),
    /// Never answers.
    Silent,
    /// Calls to it fail at once.
    Down,
    /// Gives a share that is wrong.
    FalseShare,
    /// Gives bytes that are no scalar.
    Garbage,
    /// Gives commitments that are no points, which others do not sign with.
    FalseCommitments,
    /// Does not know its nonces for this many times.
    Forgets(u32),
    Refuses(Refusal),
    NotYet(NotYet),
    /// Signs only from then on, and says so.
    ClockBehind(MonotonicMillis),
    /// Hears of the session only then.
    SessionBehind(MonotonicMillis),
    /// Signs until it applies a switch of the key then.
    Switches(MonotonicMillis),
}

pub(crate) struct Node {
    pub(crate) behaviour: Behaviour,
    key: KeyPackage,
    nonces: BTreeMap<NonceId, SigningNonces>,
    made: u64,
}

pub(crate) struct World {
    pub(crate) rules: Rules,
    pub(crate) key: Arc<GroupKey>,
    pub(crate) nodes: BTreeMap<NodeId, Node>,
    pub(crate) fleet: Fleet,
    pub(crate) now: MonotonicMillis,
    pub(crate) notes: Vec<(NodeId, NodeNote)>,
    pub(crate) nonces_used: BTreeSet<(NodeId, NonceId)>,
    pub(crate) sent: Vec<NodeId>,
    rng: ChaCha20Rng,
}

impl World {
    pub(crate) fn new(nodes: u8, threshold: u8, liars: u8, seed: u64) -> Self {
        let mut rng = ChaCha20Rng::seed_from_u64(seed);
        let (shares, package) =
            generate_with_dealer(u16::from(nodes), u16::from(threshold), IdentifierList::Default, &mut rng)
                .expect("valid sizes");
        let key =
            GroupKey::parse(&package.serialize().expect("serializes"), Threshold(threshold)).expect("a valid package");
        let nodes: BTreeMap<_, _> = (1..=nodes)
            .map(|number| {
                let identifier = Identifier::try_from(u16::from(number)).expect("not zero");
                let key = KeyPackage::try_from(shares[&identifier].clone()).expect("dealt correctly");
                (node(number), Node { behaviour: Behaviour::Honest, key, nonces: BTreeMap::new(), made: 0 })
            })
            .collect();
        let rules = Rules { nodes: nodes.len(), threshold: Threshold(threshold), liars };
        let fleet = Fleet::new(nodes.keys().copied());
        let mut world = Self {
            rules,
            key: Arc::new(key),
            nodes,
            fleet,
            now: FIRST,
            notes: Vec::new(),
            nonces_used: BTreeSet::new(),
            sent: Vec::new(),
            rng,
        };
        world.refill();
        world
    }

    pub(crate) fn behave(&mut self, number: u8, behaviour: Behaviour) {
        self.nodes.get_mut(&node(number)).expect("a node").behaviour = behaviour;
    }

    pub(crate) fn all_behave(&mut self, numbers: impl IntoIterator<Item = u8>, behaviour: &Behaviour) {
        numbers.into_iter().for_each(|number| self.behave(number, behaviour.clone()));
    }

    pub(crate) fn behaviour(&self, number: u8) -> &Behaviour {
        &self.nodes[&node(number)].behaviour
    }

    /// Every reachable node sends the commitments that are wanted of it.
    pub(crate) fn refill(&mut self) {
        for (id, node) in &mut self.nodes {
            let wanted = self.fleet.commitments_wanted(*id, self.now);
            let fresh = match node.behaviour {
                Behaviour::Down | Behaviour::Silent => Vec::new(),
                _ => (0..wanted).map(|_| node.commit(*id, &mut self.rng)).collect(),
            };
            self.fleet.add_commitments(*id, self.now, wanted, fresh);
        }
    }

    fn job(&self) -> Job {
        Job::csr(CredentialId::new([1; 16]), ObjectVersion(1), MESSAGE.to_vec(), Epoch(1), Arc::clone(&self.key))
    }

    /// Runs one job to its end on virtual time.
    pub(crate) fn sign(&mut self) -> Result<Signed, SignFailure> {
        enum Event {
            Answer(SignAnswer),
            Failure,
        }
        let mut signing = Signing::new(self.job(), self.rules, self.now);
        let mut queue = BTreeMap::new();
        loop {
            if signing.wants_signers(self.now) {
                signing.launch(&mut self.fleet, self.now, &mut self.rng);
            }
            while let Some(effect) = signing.poll_effect() {
                match effect {
                    Effect::Send { attempt, node, item } => {
                        self.sent.push(node);
                        for signer in item.signers.iter().filter(|signer| signer.node == node) {
                            assert!(self.nonces_used.insert((node, signer.nonce)), "a nonce was asked for twice");
                        }
                        let mut after = 2 + u64::from(self.rng.next_u32() % 4);
                        let site = self.nodes.get_mut(&node).expect("a node");
                        if let Behaviour::Slow(millis) = site.behaviour {
                            after += millis;
                        }
                        let event = match site.behaviour {
                            Behaviour::Silent => continue,
                            Behaviour::Down => Event::Failure,
                            _ => Event::Answer(site.answer(node, &item, self.now)),
                        };
                        queue.insert((self.now.plus(after), self.rng.next_u64()), (attempt, node, event));
                    }
                    Effect::Note { node, note } => {
                        self.notes.push((node, note));
                        self.fleet.note(node, self.now, note);
                    }
                    Effect::Done(outcome) => {
                        assert_eq!(signing.poll_effect(), None, "nothing follows the end");
                        assert_eq!(signing.poll_timeout(), None);
                        return outcome;
                    }
                }
            }
            let timeout = signing.poll_timeout().expect("not done");
            match queue.first_key_value().map(|((at, _), _)| *at) {
                Some(at) if at <= timeout => {
                    let (_, (attempt, node, event)) = queue.pop_first().expect("not empty");
                    self.now = self.now.max(at);
                    match event {
                        Event::Answer(answer) => {
                            self.fleet.call_answered(node, 1, 3_000, self.now);
                            // Whatever comes twice counts once.
                            signing.handle_answer(attempt, node, answer.clone(), self.now);
                            signing.handle_answer(attempt, node, answer, self.now);
                        }
                        Event::Failure => {
                            self.fleet.call_failed(node, 1, self.now);
                            signing.handle_failure(attempt, node, self.now);
                        }
                    }
                }
                _ => {
                    self.now = self.now.max(timeout);
                    self.refill();
                    signing.handle_timeout(self.now);
                }
            }
        }
    }

    /// Starts a job.
    pub(crate) fn start(&mut self) -> Signing {
        let mut signing = Signing::new(self.job(), self.rules, self.now);
        signing.launch(&mut self.fleet, self.now, &mut self.rng);
        signing
    }

    /// Starts so many jobs before any node has answered, and says who is asked.
    pub(crate) fn must_launch(&mut self, jobs: usize) -> Vec<NodeId> {
        let mut asked = Vec::new();
        for _ in 0..jobs {
            let mut signing = self.start();
            while let Some(Effect::Send { node, .. }) = signing.poll_effect() {
                asked.push(node);
            }
        }
        asked
    }

    pub(crate) fn must_sign(&mut self) -> Signed {
        let signed = self.sign().expect("a signature");
        let PublicKeyBytes::Ed25519(key) = self.key.public_key() else { panic!("an Ed25519 key") };
        let key = ed25519_dalek::VerifyingKey::from_bytes(&key).expect("a key");
        key.verify_strict(MESSAGE, &ed25519_dalek::Signature::from_slice(&signed.signature).expect("64 bytes"))
            .expect("it verifies");
        signed
    }

    /// One document after the other, with fresh commitments after each.
    pub(crate) fn must_sign_many(&mut self, documents: usize) {
        for _ in 0..documents {
            self.must_sign();
            self.refill();
        }
    }
}

/// The length of frost-core's commitments: a header and two points.
const PLAIN_BYTES: usize = 5 + 2 * 32;

/// Appends each point divided by the cofactor, as a node does.
fn with_witnesses(mut commitments: Vec<u8>) -> Vec<u8> {
    let eighth = Ed25519ScalarField::invert(&8_u64.into()).expect("it is not zero");
    for start in [PLAIN_BYTES - 64, PLAIN_BYTES - 32] {
        let point = Ed25519Group::deserialize(commitments[start..start + 32].try_into().expect("32 bytes"));
        commitments.extend(Ed25519Group::serialize(&(point.expect("a point") * eighth)).expect("a point"));
    }
    commitments
}

impl Node {
    fn commit(&mut self, id: NodeId, rng: &mut ChaCha20Rng) -> Commitments {
        let (nonces, commitments) = frost_ed25519::round1::commit(self.key.signing_share(), rng);
        self.made += 1;
        let mut name = [0; 16];
        name[0] = id.get();
        name[8..].copy_from_slice(&self.made.to_be_bytes());
        let nonce = NonceId::new(name);
        self.nonces.insert(nonce, nonces);
        let mut commitments = with_witnesses(commitments.serialize().expect("serializes"));
        if self.behaviour == Behaviour::FalseCommitments {
            commitments.iter_mut().skip(5).for_each(|byte| *byte = 0xff);
        }
        let commitments = commitments.into();
        Commitments::parse(FreshCommitments { nonce, commitments }).expect("well-formed")
    }

    fn answer(&mut self, id: NodeId, item: &SignItem, now: MonotonicMillis) -> SignAnswer {
        match &mut self.behaviour {
            Behaviour::Refuses(refusal) => return SignAnswer::Refused(refusal.clone()),
            Behaviour::NotYet(reason) => return SignAnswer::NotYet { reason: *reason, retry_after_millis: 50 },
            Behaviour::ClockBehind(until) if now < *until => {
                let retry_after_millis = u32::try_from(until.since(now)).expect("soon");
                return SignAnswer::NotYet { reason: NotYet::ClockBehind, retry_after_millis };
            }
            Behaviour::SessionBehind(until) if now < *until => {
                return SignAnswer::NotYet { reason: NotYet::StateBehind, retry_after_millis: 100 };
            }
            Behaviour::Switches(at) if now >= *at => return SignAnswer::Refused(Refusal::CertificateMoved),
            Behaviour::Forgets(times) if *times > 0 => {
                *times -= 1;
                self.nonces.clear();
                return SignAnswer::NotYet { reason: NotYet::NonceUnknown, retry_after_millis: 0 };
            }
            Behaviour::Garbage => return SignAnswer::CommittedShare { share: [0xff; 32], commitment: [0; 32] },
            _ => {}
        }
        let own = item.signers.iter().find(|signer| signer.node == id).expect("this node is among the signers");
        let Some(nonces) = self.nonces.remove(&own.nonce) else {
            return SignAnswer::NotYet { reason: NotYet::NonceUnknown, retry_after_millis: 0 };
        };
        let commitments = item.signers.iter().map(|signer| {
            let identifier = Identifier::try_from(u16::from(signer.node.get())).expect("not zero");
            SigningCommitments::deserialize(&signer.commitments.as_slice()[..PLAIN_BYTES])
                .map(|points| (identifier, points))
        });
        let Ok(commitments) = commitments.collect() else {
            return SignAnswer::Refused(Refusal::CommitmentsInvalid { reason: "no points".to_owned() });
        };
        let message: &[u8] = if self.behaviour == Behaviour::FalseShare { b"something else" } else { MESSAGE };
        let share = round2::sign(&SigningPackage::new(commitments, message), &nonces, &self.key).expect("a share");
        // The coordinator works the group commitment out when the one that it is told is wrong.
        SignAnswer::CommittedShare { share: share.serialize().try_into().expect("32 bytes"), commitment: [0; 32] }
    }
}
