//! The coordinator's core before [`Sites`], on a network with delays and in virtual time. Each job is a CSR.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use rand_chacha::ChaCha20Rng;
use rand_core::{RngCore as _, SeedableRng as _};
use warifu_coordinator_core::{
    Commitments, Effect, Fleet, GroupKey, Job, MonotonicMillis, NodeNote, Rules, SignFailure, Signed, Signing,
};
use warifu_core::signer::MonotonicMillis as BootMillis;
use warifu_protocol::wire::{NotYet, SignAnswer, SignItem, SignWork};
use warifu_protocol::{CredentialId, Enrolment, NodeId, NonceId, Refusal, SubjectFields, Threshold};
use warifu_testkit::sites::Sites;
use warifu_testkit::{World, name, node, node_entry};

pub(crate) const CREDENTIAL: CredentialId = CredentialId::new([1; 16]);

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
    /// Gives a right share with a wrong group commitment.
    FalseGroupCommitment,
    /// Gives commitments that are no points, which others do not sign with.
    FalseCommitments,
    /// Does not know its nonces for this many times.
    Forgets(u32),
    Answers(SignAnswer),
    Refuses(Refusal),
    NotYet(NotYet),
    /// Signs only from then on, and says so.
    ClockBehind(MonotonicMillis),
    /// Hears of the session only then.
    SessionBehind(MonotonicMillis),
    /// Signs until it applies a switch of the key then.
    Switches(MonotonicMillis),
}

pub(crate) struct Driver {
    pub(crate) sites: Sites,
    rules: Rules,
    pub(crate) key: Arc<GroupKey>,
    pub(crate) behaviours: BTreeMap<u8, Behaviour>,
    /// How nodes behave when they are asked for a proof. The others are honest then.
    pub(crate) on_proof: BTreeMap<u8, Behaviour>,
    /// All nodes are silent once so many items were sent.
    pub(crate) items_max: usize,
    pub(crate) fleet: Fleet,
    pub(crate) now: MonotonicMillis,
    pub(crate) notes: Vec<(NodeId, NodeNote)>,
    pub(crate) sent: Vec<NodeId>,
    /// What the last job has found.
    pub(crate) is_key_faulty: bool,
    nonces_used: BTreeSet<(NodeId, NonceId)>,
    rng: ChaCha20Rng,
}

fn enrolment() -> Enrolment {
    let subject = SubjectFields::new("JP", None, "Taro Shinryo", "HPKI-1").unwrap();
    Enrolment { credential: CREDENTIAL, holder: name("holder-1"), subject }
}

fn with_ed25519_key(nodes: u8, threshold: u8) -> Sites {
    let mut all = Sites::of(World::founded_with(|body| {
        body.nodes = (1..=nodes).map(node_entry).collect();
        (body.threshold, body.minority_threshold) = (Threshold(threshold), true);
    }));
    all.generate_ed25519_as_if(enrolment());
    all
}

impl Driver {
    /// With an Ed25519 key.
    pub(crate) fn new(nodes: u8, threshold: u8, liars: u8, seed: u64) -> Self {
        static USUAL: LazyLock<Sites> = LazyLock::new(|| with_ed25519_key(5, 3));
        Self::of(
            if (nodes, threshold) == (5, 3) { USUAL.copy() } else { with_ed25519_key(nodes, threshold) },
            liars,
            seed,
        )
    }

    /// With an RSA key at five nodes, of which three sign and one may lie.
    pub(crate) fn rsa() -> Self {
        static RSA: LazyLock<Sites> = LazyLock::new(|| {
            let mut all = Sites::of(World::founded());
            all.world.generate_as_if(enrolment(), 0);
            all.hand_out_generated();
            all
        });
        Self::of(RSA.copy(), 1, 2)
    }

    fn of(sites: Sites, liars: u8, seed: u64) -> Self {
        let (key, threshold) = (sites.world.credential(CREDENTIAL).key.unwrap(), sites.world.genesis.body().threshold);
        let mut driver = Self {
            rules: Rules { nodes: sites.sites.len(), threshold, liars },
            key: Arc::new(GroupKey::parse(key.public_key_package.as_slice(), threshold).unwrap()),
            behaviours: sites.sites.keys().map(|number| (*number, Behaviour::Honest)).collect(),
            on_proof: BTreeMap::new(),
            items_max: usize::MAX,
            fleet: Fleet::new(sites.sites.keys().copied().map(node)),
            now: MonotonicMillis(10_000),
            notes: Vec::new(),
            sent: Vec::new(),
            is_key_faulty: false,
            nonces_used: BTreeSet::new(),
            rng: ChaCha20Rng::seed_from_u64(seed),
            sites,
        };
        driver.refill();
        driver
    }

    pub(crate) fn behave(&mut self, number: u8, behaviour: Behaviour) {
        self.behaviours.insert(number, behaviour);
    }

    pub(crate) fn all_behave(&mut self, numbers: impl IntoIterator<Item = u8>, behaviour: &Behaviour) {
        numbers.into_iter().for_each(|number| self.behave(number, behaviour.clone()));
    }

    /// Every reachable node sends the commitments that are wanted of it.
    pub(crate) fn refill(&mut self) {
        for (number, behaviour) in &self.behaviours {
            let wanted = self.fleet.commitments_wanted(node(*number), self.now);
            let count = if matches!(behaviour, Behaviour::Down | Behaviour::Silent) { 0 } else { wanted };
            let mut fresh = self.sites.sites[number].commitments(count, BootMillis(self.now.0));
            if *behaviour == Behaviour::FalseCommitments {
                fresh.iter_mut().for_each(|fresh| fresh.commitments.0[5..].fill(0xff));
            }
            let fresh = fresh.into_iter().map(|fresh| Commitments::parse(fresh).unwrap()).collect();
            self.fleet.add_commitments(node(*number), self.now, wanted, fresh);
        }
    }

    fn message(&self) -> Vec<u8> {
        let record = self.sites.world.credential(CREDENTIAL);
        warifu_pki::render_csr(&record.subject, &record.key.unwrap().public_key()).info
    }

    /// Starts a job.
    pub(crate) fn start(&mut self) -> Signing {
        let record = self.sites.world.credential(CREDENTIAL);
        let job = Job::csr(CREDENTIAL, record.version, self.message(), record.epoch, Arc::clone(&self.key));
        let mut signing = Signing::new(job, self.rules, self.now);
        signing.launch(&mut self.fleet, self.now, &mut self.rng);
        signing
    }

    /// Runs one job to its end.
    pub(crate) fn sign(&mut self) -> Result<Signed, SignFailure> {
        let signing = self.start();
        self.finish(signing)
    }

    /// Runs a job that was started to its end.
    pub(crate) fn finish(&mut self, mut signing: Signing) -> Result<Signed, SignFailure> {
        let mut queue = BTreeMap::new();
        loop {
            while let Some(effect) = signing.poll_effect() {
                match effect {
                    Effect::Send { attempt, node, item } => {
                        if let Some((millis, answer)) = self.send(node, item) {
                            queue.insert((self.now.plus(millis), self.rng.next_u64()), (attempt, node, answer));
                        }
                    }
                    Effect::Note { node, note } => {
                        self.notes.push((node, note));
                        self.fleet.note(node, self.now, note);
                    }
                    Effect::Done(outcome) => {
                        assert_eq!(signing.poll_effect(), None, "nothing follows the end");
                        assert_eq!(signing.poll_timeout(), None);
                        self.is_key_faulty = signing.is_key_faulty();
                        return outcome;
                    }
                }
            }
            Signing::work_ahead(std::slice::from_mut(&mut signing));
            let timeout = signing.poll_timeout().expect("not done");
            if let Some(first) = queue.first_entry().filter(|first| first.key().0 <= timeout) {
                let ((at, _), (attempt, node, answer)) = first.remove_entry();
                self.now = self.now.max(at);
                if let Some(answer) = answer {
                    self.fleet.call_answered(node, 1, 3_000, self.now);
                    // Whatever comes twice counts once.
                    signing.handle_answer(attempt, node, answer.clone(), self.now);
                    signing.handle_answer(attempt, node, answer, self.now);
                } else {
                    self.fleet.call_failed(node, 1, self.now);
                    signing.handle_failure(attempt, node, self.now);
                }
            } else {
                self.now = self.now.max(timeout);
                self.refill();
                signing.handle_timeout(self.now);
            }
            signing.launch(&mut self.fleet, self.now, &mut self.rng);
        }
    }

    /// Returns how long the call takes and its answer, if it does not fail. `None` if the call never ends.
    fn send(&mut self, to: NodeId, item: SignItem) -> Option<(u64, Option<SignAnswer>)> {
        self.sent.push(to);
        for signer in item.signers.iter().filter(|signer| signer.node == to && self.key.suite().has_nonces()) {
            assert!(self.nonces_used.insert((to, signer.nonce)), "a nonce was asked for twice");
        }
        let behaviours = if matches!(item.work, SignWork::Proof(_)) { &self.on_proof } else { &self.behaviours };
        let behaviour = behaviours.get(&to.get()).cloned().unwrap_or(Behaviour::Honest);
        let millis = 2 + u64::from(self.rng.next_u32() % 4);
        let delay = match behaviour {
            _ if self.sent.len() > self.items_max => return None,
            Behaviour::Silent => return None,
            Behaviour::Down => return Some((millis, None)),
            Behaviour::Slow(delay) => delay,
            // A liar is the last of its set, so that what it sends twice comes when proofs are asked for already.
            Behaviour::FalseShare | Behaviour::FalseCommitments => 5,
            _ => 0,
        };
        Some((millis + delay, Some(self.answer(to.get(), &behaviour, item))))
    }

    fn answer(&mut self, number: u8, behaviour: &Behaviour, item: SignItem) -> SignAnswer {
        let (now, not_yet) = (self.now, |reason, retry_after_millis| SignAnswer::NotYet { reason, retry_after_millis });
        match behaviour {
            Behaviour::Answers(answer) => return answer.clone(),
            Behaviour::Refuses(refusal) => return SignAnswer::Refused(refusal.clone()),
            Behaviour::NotYet(reason) => return not_yet(*reason, 50),
            Behaviour::ClockBehind(until) if now < *until => {
                return not_yet(NotYet::ClockBehind, until.since(now).try_into().unwrap());
            }
            Behaviour::SessionBehind(until) if now < *until => return not_yet(NotYet::StateBehind, 100),
            Behaviour::Switches(at) if now >= *at => return SignAnswer::Refused(Refusal::CertificateMoved),
            Behaviour::Forgets(times @ 1..) => {
                self.behave(number, Behaviour::Forgets(times - 1));
                self.sites.site(number).pools.lock().drop_all();
            }
            _ => {}
        }
        let mut answer = self.sites.sign(number, vec![item], self.sites.world.now, BootMillis(now.0)).remove(0);
        match (behaviour, &mut answer) {
            (Behaviour::FalseShare, SignAnswer::Part(part)) => *part.0.last_mut().unwrap() ^= 1,
            (Behaviour::FalseShare, SignAnswer::CommittedShare { share, .. }) => share[0] ^= 1,
            (Behaviour::Garbage, SignAnswer::CommittedShare { share, .. }) => share.fill(0xff),
            (Behaviour::FalseGroupCommitment, SignAnswer::CommittedShare { commitment, .. }) => commitment.fill(0),
            _ => {}
        }
        answer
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
        let csr = warifu_pki::assemble_csr(&self.message(), &signed.signature).unwrap();
        warifu_pki::verify_csr(&csr).expect("it verifies");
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

pub(crate) fn distinct(asked: &[NodeId]) -> BTreeSet<NodeId> {
    asked.iter().copied().collect()
}
