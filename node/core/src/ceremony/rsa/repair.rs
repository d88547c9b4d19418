//! Repair of lost RSA shares. Shares are replicated, so any other node with a share sends its copy once the log records
//! that the node lacks it.
//!
//! The site asks one helper after the other, each time with a new key that the shares are sealed for. What comes is
//! checked against the marks in the state. Once all shares of a key are on its disk and read back, it says that it has
//! them ([`warifu_protocol::SharesFound`]). A key that all helpers were asked for in vain is put aside until the next
//! pass, so that it holds no other key back. *A crash: it asks again.*

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use warifu_protocol::canonical::{TAG_SHARES_PACKET, postcard_message};
use warifu_protocol::limits::SHARES_ASKED_MAX;
use warifu_protocol::wire::CeremonyReply;
use warifu_protocol::{
    Blob, CeremonyId, ClusterId, Command, CredentialId, Epoch, NodeId, Refusal, Sha256, SharesFound, UnixMillis,
};
use warifu_threshold::rsa::{KeyState, RepairShare, Shares, SiteSet, refresh};

use super::dealing::{OneTimeKeys, SystemKeys};
use crate::ceremony::effect::{CeremonyEffect, CeremonyError};
use crate::ceremony::retry::{PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::shares::OpenShare;
use crate::ceremony::terms;
use crate::ceremony::walk::{PAGE, REST_PER_PAGE_MILLIS, rests};
use crate::identity::NodeIdentity;
use crate::import::OpenPacket as _;
use crate::registry::{CredentialRecord, KeyReads as _, Registry, StateStore, StateStoreError, StoreNumbers};
use crate::signer::{KeyShare, ShareRecord};

/// Rest after a search that found nothing missing.
const REST_MILLIS: u64 = 10_000;
/// Time for a helper to answer, after which another is asked.
const ANSWER_MILLIS: u64 = 5_000;

/// Questions that follow each other within this time grow: twice the keys would still be answered in time.
const QUICK_MILLIS: u64 = ANSWER_MILLIS / 3;
/// Keys that the first request asks for. Quick answers raise the number, and late ones lower it.
const KEYS_ASKED_FIRST: usize = 16;

/// The [`refresh::weight`] of the keys that are gathered at once: 256 keys of 2048 bits at 3 of 5. It bounds the size of an
/// answer and the time of a step.
const WEIGHT_MAX: u32 = 4 * refresh::WEIGHT_MAX;

type Key = (CredentialId, Epoch);

/// This node's search for shares of RSA keys that it lacks, and what it gives to others.
///
/// # Security
/// Shares that are not complete are in memory alone.
pub struct RsaRepairs<M: OneTimeKeys = SystemKeys> {
    identity: NodeIdentity,
    maker: M,
    after: Option<CredentialId>,
    rest_until: UnixMillis,
    /// The length of that rest, which grows with the pages of the pass.
    rest_millis: u64,
    /// What is being gathered, complete or not.
    partial: BTreeMap<Key, Gathered>,
    /// Keys that could not be completed when they were last tried.
    put_aside: BTreeSet<CredentialId>,
    asked: Option<Asked<M::Key>>,
    /// Raised with each question, so that all helpers have their turn.
    turn: usize,
    /// Keys that are gathered at once: halved when an answer does not come in time, as on a slow link, and doubled when it
    /// comes quickly.
    keys_asked: usize,
    /// The time of the last question that was answered, until the next is asked.
    answered_at: Option<UnixMillis>,
    /// Helpers that left their last question unanswered. They are asked last, because each such question costs seconds.
    silent: BTreeSet<NodeId>,
    /// The number of the last report, and its time.
    said: Option<(u64, UnixMillis)>,
}

struct Gathered {
    shares: Shares,
    /// The key that the shares were checked against.
    public: KeyState,
    /// Whether all of them were read back from the disk.
    is_kept: bool,
    /// The helpers that were asked for them.
    tried: SiteSet,
}

struct Asked<K> {
    from: NodeId,
    keys: Vec<Key>,
    key: K,
    at: UnixMillis,
}

impl<M: OneTimeKeys> RsaRepairs<M> {
    /// Starts at the first credential.
    #[must_use]
    pub const fn new(identity: NodeIdentity, maker: M) -> Self {
        Self {
            identity,
            maker,
            after: None,
            rest_until: UnixMillis(0),
            rest_millis: REST_MILLIS,
            partial: BTreeMap::new(),
            put_aside: BTreeSet::new(),
            asked: None,
            turn: 0,
            keys_asked: KEYS_ASKED_FIRST,
            answered_at: None,
            silent: BTreeSet::new(),
            said: None,
        }
    }

    /// Notes that this node lacks no share. The next search begins at once, with the first credential.
    pub fn idle(&mut self) {
        (self.after, self.rest_until, self.asked) = (None, UnixMillis(0), None);
        self.partial.clear();
        self.put_aside.clear();
    }

    /// Returns true in the middle of a pass, while nothing is being gathered.
    #[must_use]
    pub fn is_searching(&self) -> bool {
        self.partial.is_empty() && self.after.is_some()
    }

    /// Returns the number of keys that were deferred and still lack shares on this node.
    #[must_use]
    pub fn put_aside(&self) -> u64 {
        self.put_aside.len() as u64
    }

    /// Looks for what this node lacks, and asks a helper for it. Further keys are taken up only if `may_start`.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn step<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        shares: &impl OpenShare,
        may_start: bool,
    ) -> Result<Vec<CeremonyEffect>, CeremonyError> {
        let stores = state.store_numbers()?;
        if may_start && self.partial.is_empty() {
            self.search(now, state, &stores, shares)?;
        }
        let own = self.identity.node();
        let mut lacking: Vec<(Key, Vec<NodeId>)> = Vec::new();
        let (mut store, mut found) = (Vec::new(), Vec::new());
        for (key, mut gathered) in std::mem::take(&mut self.partial) {
            let Some(record) =
                state.key_record(key.0)?.filter(|record| lacks(record, own, &stores) && record.epoch == key.1)
            else {
                self.put_aside.remove(&key.0);
                continue;
            };
            let Some(public) =
                record.key.as_ref().and_then(|key| key.rsa()).filter(|public| gathered.public == *public)
            else {
                continue;
            };
            if gathered.shares.is_complete(&public) {
                let read_back = |stored: ShareRecord| Some(gathered.shares.is_stored_as(stored.rsa_bytes()?));
                gathered.is_kept =
                    gathered.is_kept || shares.open_record(key.0, key.1).and_then(read_back) == Some(true);
                if gathered.is_kept {
                    found.push(key);
                } else {
                    store.push(ShareRecord::of_rsa(key.0, &gathered.shares));
                }
            } else {
                let mut helpers = stores.share_nodes(&record.share_nodes);
                helpers.retain(|helper| !gathered.tried.contains(helper.get()));
                if helpers.is_empty() && !self.awaits_answer(now) {
                    if self.put_aside.insert(key.0) {
                        tracing::warn!(credential = %key.0, "no node supplied the missing shares of an RSA key; the repair will be retried");
                    }
                    continue;
                }
                lacking.push((key, helpers));
            }
            self.partial.insert(key, gathered);
        }
        let mut effects = Vec::new();
        if !store.is_empty() {
            effects.push(CeremonyEffect::StorePending {
                ceremony: CeremonyId::new([0; 16]),
                attempt: 1,
                shares: store,
            });
        }
        let number = state.node(own)?.map_or(0, |record| record.next_share_report_seq());
        let said_at = self.said.filter(|(said, _)| *said == number).map(|(_, at)| at);
        if !found.is_empty() && is_due(said_at, now, PROPOSE_RETRY_MILLIS) {
            self.said = Some((number, now));
            effects.push(CeremonyEffect::Propose(Command::SharesFound(
                self.identity.sign(SharesFound { number, shares: found }),
            )));
        }
        effects.extend(self.ask(now, lacking));
        Ok(effects)
    }

    /// Takes what a helper sent; what does not open or does not fit its mark is left out.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn answered<S: StateStore>(
        &mut self,
        from: NodeId,
        reply: &[Vec<Blob>],
        state: &S,
    ) -> Result<(), CeremonyError> {
        let Some(asked) = self.asked.take_if(|asked| asked.from == from) else { return Ok(()) };
        self.answered_at = Some(asked.at);
        self.silent.remove(&from);
        let own = self.identity.node();
        for (key, sealed) in asked.keys.iter().zip(reply) {
            let record = state.key_record(key.0)?;
            let public = record
                .as_ref()
                .and_then(|record| record.key.as_ref()?.rsa())
                .filter(|public| public.epoch() == key.1.0);
            let (Some(public), Some(gathered)) = (public, self.partial.get_mut(key)) else { continue };
            if gathered.public != public {
                continue;
            }
            let terms = repair_terms(state, key.0, &public)?;
            for (set, sealed) in common_sets(&public, own, from).into_iter().zip(sealed) {
                if gathered.shares.has(set) {
                    continue;
                }
                let context = context(self.identity.cluster(), *key, set, (from, own), terms);
                let Ok(plaintext) = asked.key.open(&context, sealed.as_slice()) else { continue };
                if let Ok(share) = RepairShare::decode(&plaintext) {
                    // A share that does not fit its mark stays missing, and another node is asked for it.
                    let _ = gathered.shares.repair(&public, set, &share);
                }
            }
        }
        Ok(())
    }

    /// Gives another site the shares that it lacks by the log and that this node holds, too.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn give<S: StateStore>(
        &self,
        to: NodeId,
        (keys, sealing): (&[Key], &Blob),
        state: &S,
        shares: &impl OpenShare,
    ) -> Result<CeremonyReply, CeremonyError> {
        if keys.len() > SHARES_ASKED_MAX {
            return Ok(CeremonyReply::Refused(Refusal::TooLarge {
                what: "the number of keys in one request".to_owned(),
                limit: SHARES_ASKED_MAX as u64,
            }));
        }
        let (own, stores) = (self.identity.node(), state.store_numbers()?);
        let cluster = state.cluster()?;
        if cluster.node(to).is_none() {
            return Ok(CeremonyReply::Refused(Refusal::NodeUnknown { node: to }));
        }
        let mut reply = Vec::with_capacity(keys.len());
        for key in keys {
            // A node gets shares only while the log says that it lacks them, so no repair goes unrecorded.
            let record = state.key_record(key.0)?.filter(|record| record.epoch == key.1 && lacks(record, to, &stores));
            let public = record.and_then(|record| record.key.as_ref()?.rsa());
            let opened = shares.open_record(key.0, key.1).and_then(|record| record.open().ok());
            let public = public.filter(|public| terms::rsa_key_fits(&cluster, key.1, public, opened.as_ref()));
            let (Some(public), Some(KeyShare::Rsa(own_shares))) = (public, opened) else {
                reply.push(Vec::new());
                continue;
            };
            let terms = repair_terms(state, key.0, &public)?;
            let lacking = SiteSet::new(&[to.get()]).unwrap_or(SiteSet::EMPTY);
            let give = |set: SiteSet| {
                let share = own_shares.for_repair(&public, lacking, to.get(), set).ok()?;
                self.maker
                    .seal(
                        sealing.as_slice(),
                        &context(self.identity.cluster(), *key, set, (own, to), terms),
                        &share.encode(),
                    )
                    .ok()
            };
            // Only the shares that both nodes should hold are sent. With this node's others, the asker would count as
            // two.
            reply.push(common_sets(&public, own, to).into_iter().map(|set| give(set).unwrap_or_default()).collect());
        }
        Ok(CeremonyReply::Shares(reply))
    }

    fn search<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        stores: &StoreNumbers,
        shares: &impl OpenShare,
    ) -> Result<(), StateStoreError> {
        if rests(now, self.rest_until, self.rest_millis) {
            return Ok(());
        }
        if self.after.is_none() {
            self.rest_millis = REST_MILLIS;
        }
        let own = self.identity.node();
        let cluster = state.cluster()?;
        let mut weight_left = WEIGHT_MAX;
        let page = state.key_records(self.after, PAGE)?;
        let is_last = page.len() < PAGE;
        for (id, record) in page {
            self.after = Some(id);
            if !lacks(&record, own, stores) {
                self.put_aside.remove(&id);
                continue;
            }
            let Some(public) = record.key.as_ref().and_then(|key| key.rsa()) else { continue };
            let kept = shares.open_record(id, record.epoch).and_then(|record| record.open().ok());
            if !terms::rsa_key_fits(&cluster, record.epoch, &public, kept.as_ref()) {
                self.put_aside.insert(id);
                continue;
            }
            weight_left = weight_left.saturating_sub(refresh::weight(public.key().size(), public.members()));
            // Shares that are intact on disk are not requested.
            let kept = kept.and_then(KeyShare::rsa).and_then(|mut kept| kept.check(&public).is_ok().then_some(kept));
            if let Some(shares) = kept.or_else(|| Shares::empty(&public, own.get()).ok()) {
                self.partial
                    .insert((id, record.epoch), Gathered { shares, public, is_kept: false, tried: SiteSet::EMPTY });
            }
            if self.partial.len() >= self.keys_asked || weight_left == 0 {
                return Ok(());
            }
        }
        if is_last {
            self.after = None;
            self.rest_until = now.plus(self.rest_millis);
        } else {
            self.rest_millis += REST_PER_PAGE_MILLIS;
        }
        Ok(())
    }

    fn awaits_answer(&self, now: UnixMillis) -> bool {
        self.asked.as_ref().is_some_and(|asked| now.distance(asked.at) < ANSWER_MILLIS)
    }

    fn ask(&mut self, now: UnixMillis, lacking: Vec<(Key, Vec<NodeId>)>) -> Option<CeremonyEffect> {
        let waits = self.awaits_answer(now);
        let helpers =
            lacking.first().map(|(_, helpers)| helpers.clone()).filter(|helpers| !waits && !helpers.is_empty())?;
        if let Some(late) = &self.asked {
            self.silent.insert(late.from);
            self.keys_asked = self.keys_asked.div_ceil(2);
        } else if self.answered_at.take().is_some_and(|at| now.distance(at) < QUICK_MILLIS)
            && lacking.len() >= self.keys_asked
        {
            self.keys_asked = (2 * self.keys_asked).min(SHARES_ASKED_MAX);
        }
        self.turn = self.turn.wrapping_add(1);
        let in_turn = helpers.iter().cycle().skip(self.turn % helpers.len()).take(helpers.len());
        let from = *in_turn.min_by_key(|helper| self.silent.contains(helper))?;
        let keys: Vec<Key> = lacking
            .into_iter()
            .filter(|(_, helpers)| helpers.contains(&from))
            .map(|(key, _)| key)
            .take(self.keys_asked)
            .collect();
        // Each request gets a new key, so a thief who later takes this node's disk cannot open recorded answers.
        let (key, sealing) = self.maker.make().ok()?;
        for (_, gathered) in self.partial.iter_mut().filter(|(key, _)| keys.contains(key)) {
            gathered.tried = gathered.tried.with(from.get());
        }
        self.asked = Some(Asked { from, keys: keys.clone(), key, at: now });
        Some(CeremonyEffect::AskShares { of: from, keys, sealing })
    }
}

/// Whether a node lacks shares of an RSA key that it may have.
fn lacks(record: &CredentialRecord, node: NodeId, stores: &StoreNumbers) -> bool {
    record.is_share_missing(node, stores) && record.is_rsa() && record.may_hold_share(node)
}

/// The shares that both hold, in the order in which they are sent.
fn common_sets(public: &KeyState, one: NodeId, other: NodeId) -> Vec<SiteSet> {
    public.members().share_sets_of(one.get()).into_iter().filter(|set| set.contains(other.get())).collect()
}

/// Returns the context that a share is sealed with in transit, so that another share, or one for another node, cannot
/// be substituted.
fn context(cluster: ClusterId, key: Key, set: SiteSet, (from, to): (NodeId, NodeId), terms: Sha256) -> Vec<u8> {
    let mut context = postcard_message(TAG_SHARES_PACKET, &(cluster, key, set.iter().collect::<Vec<u8>>(), from, to));
    context.extend(terms.as_bytes());
    context
}

/// Returns the rest of the terms. Without the key's id, a true share could be stored under a
/// modulus with easy logarithms. The one-time key stands for the attempt.
fn repair_terms<S: StateStore>(
    state: &S,
    credential: CredentialId,
    public: &KeyState,
) -> Result<Sha256, StateStoreError> {
    Ok(terms::hash("rsa-repair", &(state.cluster()?.roster_version, terms::of_rsa_key(credential, public))))
}

impl<M: OneTimeKeys> fmt::Debug for RsaRepairs<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RsaRepairs(node {}, {} keys, <redacted>)", self.identity.node(), self.partial.len())
    }
}

#[cfg(test)]
mod tests {
    use warifu_testkit::{NOW, node};

    use super::*;
    use crate::confirmation::tests::identity;
    use crate::registry::MemoryStore;

    #[test]
    fn fewer_keys_are_asked_for_while_answers_come_too_late() {
        let mut repairs = RsaRepairs::new(identity(1), SystemKeys);
        let ask = |repairs: &mut RsaRepairs, turn: u64| {
            let lacking = (0..16).map(|id| ((CredentialId::new([id; 16]), Epoch(1)), vec![node(2)])).collect();
            let asked = repairs.ask(NOW.plus(turn * ANSWER_MILLIS), lacking);
            let Some(CeremonyEffect::AskShares { keys, .. }) = asked else { panic!("nobody is asked") };
            keys.len()
        };
        assert_eq!([0, 1, 2, 3, 4, 5].map(|turn| ask(&mut repairs, turn)), [16, 8, 4, 2, 1, 1]);
        repairs.answered(node(2), &[], &MemoryStore::default()).expect("the store works");
        assert_eq!(ask(&mut repairs, 6), 1, "the answer was slow");
        repairs.answered(node(2), &[], &MemoryStore::default()).expect("the store works");
        assert_eq!(ask(&mut repairs, 6), 2);
    }
}
