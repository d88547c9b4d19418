//! Dealing of RSA keys, with the steps of `warifu credential enrol --suite` and its coordinator: log the order, split
//! the key for the nodes' one-time keys, deliver the packets, and test the key with one signature.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use warifu_core::registry::{DealingRecord, Registry as _};
use warifu_pki::CertificateKey;
use warifu_protocol::wire::OrderCall;
use warifu_protocol::{
    Blob, Command, CredentialId, DealtKey, KeyMaking, KeyPacket, KeyToDeal, NodeId, OrderCommand, OrderId, Sha256,
    TestedKey,
};
use warifu_threshold::PublicKeyBytes;
use warifu_threshold::rsa::{Members, SecretKey, SiteSet};

use super::coordinator::Wish;
use super::cost::{self, Of};
use super::fact::{Fact, Unshown};
use super::imports::ORDERED_MILLIS;
use super::pki::{EPOCH, TrialPki};
use super::workload::YEAR;
use super::world::World;

/// The first of the testkit's keys that are dealt. Those before it stand in for generated keys.
pub(super) const FIRST_KEY: usize = 7;
/// The keys that every run has. No cluster takes a key twice.
static KEYS: LazyLock<[SecretKey; 4]> =
    LazyLock::new(|| std::array::from_fn(|place| warifu_testkit::trial_key(FIRST_KEY + place)));
/// Shares that a key is cut into at most: at the largest clusters its arithmetic takes as long as several runs.
const SHARES_MAX: usize = 35;
/// The tool does something for a key so often, and less often once it should have been over.
const LOOK_MILLIS: u64 = 400;
const LOOK_LATE_MILLIS: u64 = 5_000;
const LATE_AFTER_MILLIS: u64 = 15_000;
/// Time for the log to have what was brought into it, or for a signature, before it is asked for again.
const AGAIN_MILLIS: u64 = 3_000;

/// One of the keys that runs deal.
pub(super) fn trial_key() -> &'static SecretKey {
    &KEYS[0]
}

pub(super) struct Dealing {
    order: OrderId,
    holder: usize,
    credential: CredentialId,
    key: &'static SecretKey,
    /// Its public part and each node's packet, once all nodes have one-time keys.
    cut: Option<(Blob, Vec<KeyPacket>)>,
    ordered_at: u64,
    look_at: u64,
    again_at: u64,
}

impl World {
    /// How far the log has come with the first key that is being dealt: ordered, all nodes with one-time keys, its
    /// public part, a node that is ready, all that are.
    #[cfg(test)]
    pub(super) fn dealt_so_far(&self) -> Option<usize> {
        let (dealing, truth) = (self.workload.dealings.first()?, self.log.truth());
        let record = truth.dealing(dealing.order).ok()??;
        let key = truth.dealing_key(dealing.order, dealing.credential).ok()??;
        let has_all_keys = record.one_time_keys.len() == record.nodes().len();
        let steps = [has_all_keys, key.state.is_some(), !key.ready.is_empty(), key.ready == record.nodes()];
        Some(steps.iter().take_while(|is_done| **is_done).count())
    }

    /// Whether a holder is to have an RSA key.
    pub(super) fn is_for_rsa(&self, number: usize) -> bool {
        !self.is_quiet && number < usize::from(self.plan.rsa_holders)
    }

    /// Officers order that a holder is dealt an RSA key: a new one, or one that has its certificate already. Says
    /// whether there is one that this cluster can hold.
    pub(super) fn deal(&mut self, number: usize) -> bool {
        let nodes = self.log.cluster().node_ids();
        if self.members(&nodes).is_none_or(|members| members.share_sets().len() > SHARES_MAX) {
            return false;
        }
        let truth = self.log.truth();
        let is_free = |key: &&SecretKey| {
            let is_dealt = self.workload.dealings.iter().any(|dealing| dealing.key.public_key() == key.public_key());
            !is_dealt && truth.credential_with_key(&key.public_key().id().0).is_ok_and(|owner| owner.is_none())
        };
        let Some(key) = KEYS.iter().find(is_free) else { return false };
        let credential = CredentialId::new(self.workload.dice.bytes());
        self.begin_anew(number, credential);
        let was_there = self.workload.dice.permille(500);
        let holder = &self.workload.holders[number];
        let enrolment = holder.enrolment();
        let public = CertificateKey::of_threshold(&PublicKeyBytes::Rsa(key.public_key().modulus()));
        let certify =
            || TrialPki::get().certify(holder.serial, &public, &enrolment.subject, holder.role, EPOCH.plus(YEAR));
        let certificate = was_there.then(certify);
        let made = if was_there { KeyMaking::Imported } else { KeyMaking::Dealt };
        let (id, bits) = (Sha256::new(key.public_key().id().0), key.public_key().bits() as u16);
        let to_deal = KeyToDeal { enrolment, key: id, bits, made, certificate, intermediates: Vec::new() };
        let order = OrderId::new(self.workload.dice.bytes());
        let command = OrderCommand::DealKeys { keys: vec![to_deal] };
        let Some(signed) = self.approved(order, command) else { return false };
        let (holder, now) = (number, self.now);
        let dealing =
            Dealing { order, holder, credential, key, cut: None, ordered_at: now, look_at: now, again_at: now };
        self.workload.dealings.push(dealing);
        self.begin_errand(Some(number), Command::Order(signed));
        true
    }

    /// The tool's next steps with all keys that it deals.
    pub(super) fn go_on_dealing(&mut self) {
        let mut dealings = std::mem::take(&mut self.workload.dealings);
        dealings.retain_mut(|dealing| self.deal_on(dealing));
        self.workload.dealings = dealings;
    }

    /// The next step with one key. Says whether there is more to do.
    fn deal_on(&mut self, dealing: &mut Dealing) -> bool {
        let (now, truth) = (self.now, self.log.truth());
        let Ok(Some(record)) = truth.dealing(dealing.order) else { return now < dealing.ordered_at + ORDERED_MILLIS };
        let Ok(Some(key)) = truth.dealing_key(dealing.order, dealing.credential) else { return false };
        self.counters.injected("RSA key dealt", u64::from(key.in_use));
        self.counters.injected("RSA key given up", u64::from(record.left == 0 && !key.in_use));
        if key.in_use {
            return false;
        }
        if record.left == 0 {
            // Whatever is ordered for the holder from now on is of another credential.
            let fresh = CredentialId::new(self.workload.dice.bytes());
            self.begin_anew(dealing.holder, fresh);
            return false;
        }
        let nodes = record.nodes();
        if now < dealing.look_at || record.one_time_keys.len() < nodes.len() {
            return true;
        }
        dealing.look_at =
            now + if now < dealing.ordered_at + LATE_AFTER_MILLIS { LOOK_MILLIS } else { LOOK_LATE_MILLIS };
        if dealing.cut.is_none() {
            dealing.cut = self.cut_key(dealing, &record);
        }
        let Some((public, packets)) = &dealing.cut else { return false };
        let (order, credential) = (dealing.order, dealing.credential);
        match key.state {
            Some(_) if key.ready != nodes => {
                let coordinator = self.pick_coordinator();
                for packet in packets.iter().filter(|packet| !key.ready.contains(&packet.node)) {
                    let call =
                        |node, sealed| OrderCall::KeyPacket(Box::new(KeyPacket { order, credential, node, sealed }));
                    self.bring(coordinator, packet.node, &packet.sealed, call);
                }
            }
            _ if now < dealing.again_at => {}
            Some(state) => {
                dealing.again_at = now + AGAIN_MILLIS;
                self.want(dealing.holder, Wish::KeyTest { order, credential, epoch: record.epoch, state });
            }
            None => {
                dealing.again_at = now + AGAIN_MILLIS;
                self.begin_errand(None, Command::KeyDealt(DealtKey { order, credential, dealing: public.clone() }));
            }
        }
        true
    }

    /// Cuts a key for the nodes of its dealing, once and for all: seeds of two cuts must not be mixed.
    fn cut_key(&mut self, dealing: &Dealing, record: &DealingRecord) -> Option<(Blob, Vec<KeyPacket>)> {
        let (order, credential, cluster) = (dealing.order, dealing.credential, self.people.cluster());
        let members = self.members(&record.nodes())?;
        let dealt = cost::of(Of::Threshold, || dealing.key.deal(members, &mut self.workload.dice.0));
        let (mut packets, mut seeds) = (Vec::new(), BTreeMap::new());
        for own in &record.one_time_keys {
            let (node, entry) = (own.node, self.log.cluster().node(own.node)?);
            own.verify(cluster, &entry.identity).ok()?;
            let plaintext = dealt.packets.get(&node.get())?.encode();
            let context = KeyPacket::context(cluster, order, credential, node);
            let sealed = self.people.sealing_for(own.body.public.as_slice()).seal(&context, &plaintext);
            packets.push(KeyPacket { order, credential, node, sealed });
            seeds.insert(node, plaintext.as_chunks().0.to_vec());
        }
        self.secrets.extend(seeds.values().flatten());
        self.tell(Fact::RsaKeyCut { credential, seeds: Unshown(seeds) });
        Some((Blob(dealt.order.encode()), packets))
    }

    /// A dealt key has signed the line that it is tested with.
    pub(super) fn key_has_signed(&mut self, order: OrderId, credential: CredentialId, signature: Vec<u8>) {
        self.begin_errand(None, Command::KeyTested(TestedKey { order, credential, signature: Blob(signature) }));
    }

    /// Who holds an RSA key that is dealt to these nodes; `None` if they are too many or too few.
    pub(super) fn members(&self, nodes: &[NodeId]) -> Option<Members> {
        let numbers: Vec<u8> = nodes.iter().map(|node| node.get()).collect();
        Members::new(self.log.cluster().threshold.0, SiteSet::new(&numbers).ok()?).ok()
    }
}
