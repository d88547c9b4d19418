//! One member's secrets and progress in one attempt. Each stage owns the secrets that are still needed, so leaving a
//! stage zeroizes the others.

use std::collections::BTreeMap;

use rand_core::CryptoRngCore;
use warifu_protocol::{
    Blob, CeremonyId, ClusterId, CredentialId, NodeId, RsaRefreshFault, RsaRefreshMessage, Sha256, UnixMillis,
    seeds_context,
};
use warifu_threshold::rsa::refresh::{Attempt, Candidate, Dealing, RefreshError, SeedHashes, Seeds};
use warifu_threshold::rsa::{Packet, SiteSet};

use crate::ceremony::effect::CeremonyEffect;
use crate::ceremony::retry::Outbox;
use crate::ceremony::rsa::dealing::OneTimeKeys;
use crate::ceremony::shares::OpenShare;
use crate::ceremony::terms;
use crate::import::OpenPacket;
use crate::map_items::MapItems;
use crate::registry::{
    MemberKeys, Registry as _, RsaRefreshReads as _, RsaRefreshRecord, RsaRefreshStep, StateStore, StateStoreError,
};
use crate::signer::{KeyShare, ShareRecord};

/// A member waits this part of a step's time for its seeds, 5 s by default. It then names the dealer that withholds them,
/// before the overdue step would name the dealers that wait for the same seeds.
const SEEDS_WAIT_DIVISOR: u64 = 4;

/// The context of one step.
pub(super) struct StepContext<'a, S, O> {
    pub(super) state: &'a S,
    pub(super) shares: &'a O,
    pub(super) record: &'a RsaRefreshRecord,
    pub(super) attempt: Attempt,
    pub(super) cluster: ClusterId,
    pub(super) own: NodeId,
    pub(super) now: UnixMillis,
    /// The time that each step has.
    pub(super) step_millis: u64,
}

pub(super) struct Member<K> {
    stage: Stage<K>,
    /// The terms under which this member began; `None` if it has no secrets.
    terms: Option<Sha256>,
    /// Dealers that sent seeds under other terms. They are not named, since either side may have been deceived.
    disagreeing: SiteSet,
    /// The first sealed packet of each dealer, until it is opened.
    inbox: BTreeMap<NodeId, Blob>,
    /// A dealer's sealed packets, until they are taken.
    outbox: Outbox<Blob>,
}

enum Stage<K> {
    /// Waits for the one-time keys of all members.
    Keys { key: K, logged: MemberKeys, dealing: Option<Dealing> },
    /// Waits for the seeds of all dealers.
    Seeds { key: K, dealing: Option<Dealing>, seeds: Seeds, since: UnixMillis },
    /// Waits for the pieces of all dealers. A dealer has its own here.
    Pieces { seeds: Seeds, pieces: Option<Vec<Blob>> },
    /// Waits until the new shares can be read from disk.
    Storing { seeds: Seeds, candidates: Vec<Candidate>, shares: Vec<ShareRecord> },
    /// Has confirmed this outcome, or is about to.
    Confirming(Sha256),
    /// Has given up. Stored shares stay until the log makes the attempt void.
    Aborting(RsaRefreshFault),
}

/// Why a stage does not lead to the next.
enum StageError {
    Abort(RsaRefreshFault),
    Store(StateStoreError),
}

impl From<StateStoreError> for StageError {
    fn from(error: StateStoreError) -> Self {
        Self::Store(error)
    }
}

impl From<RefreshError> for StageError {
    fn from(error: RefreshError) -> Self {
        tracing::warn!(error = &error as &dyn std::error::Error, "this node is aborting a refresh of RSA keys");
        let accused = match error {
            RefreshError::WrongSeeds(dealer) | RefreshError::WrongImage(dealer) => NodeId::new(dealer),
            _ => None,
        };
        Self::Abort(accused.map_or(RsaRefreshFault::Own, RsaRefreshFault::Site))
    }
}

const OWN_FAULT: StageError = StageError::Abort(RsaRefreshFault::Own);

const fn fault_of(site: NodeId) -> StageError {
    StageError::Abort(RsaRefreshFault::Site(site))
}

impl<K: OpenPacket> Member<K> {
    /// Makes the one-time key and, at a dealer, the seeds.
    pub(super) fn begin<S: StateStore, O: OpenShare>(
        around: &StepContext<'_, S, O>,
        maker: &mut impl OneTimeKeys<Key = K>,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Self, StateStoreError> {
        // A node that joined the roster a moment ago also ends up here. The next attempt includes it.
        let is_for_roster = around.record.members == around.state.cluster()?.node_ids();
        let terms = around.terms()?.filter(|_| is_for_roster);
        let mut first_stage = || {
            terms.ok_or(OWN_FAULT)?;
            let dealing = around.record.dealers.contains(&around.own).then(|| around.deal(rng)).transpose()?;
            let (key, one_time_key) = maker.make().map_err(|_| OWN_FAULT)?;
            let seed_hashes = Blob(dealing.as_ref().map(|dealing| dealing.hashes().encode()).unwrap_or_default());
            Ok(Stage::Keys { key, logged: MemberKeys { one_time_key, seed_hashes }, dealing })
        };
        Ok(Self { terms, ..Self::at(Stage::or_abort(first_stage())?) })
    }

    /// The log has this node's one-time key, and the process that made it is gone.
    pub(super) fn after_restart<S, O>(around: &StepContext<'_, S, O>) -> Self {
        Self::at(match around.record.step {
            RsaRefreshStep::Confirm { outcome } if !around.is_awaited() => Stage::Confirming(outcome),
            _ => Stage::Aborting(RsaRefreshFault::Own),
        })
    }

    const fn at(stage: Stage<K>) -> Self {
        Self { stage, terms: None, disagreeing: SiteSet::EMPTY, inbox: BTreeMap::new(), outbox: Outbox::empty() }
    }

    pub(super) fn receive(&mut self, dealer: NodeId, sealed: Blob, sent_terms: Sha256) {
        if !self.terms.is_some_and(|own| terms::agree(sent_terms, own)) {
            self.disagreeing = self.disagreeing.with(dealer.get());
        } else if matches!(self.stage, Stage::Keys { .. } | Stage::Seeds { .. }) {
            self.inbox.entry(dealer).or_insert(sealed);
        }
    }

    pub(super) fn acknowledged(&mut self, to: NodeId) {
        self.outbox.acknowledged(to);
    }

    /// Goes as far as the log and the seeds allow. Returns this member's message that the log still lacks.
    pub(super) fn step<S: StateStore, O: OpenShare>(
        &mut self,
        around: &StepContext<'_, S, O>,
        maker: &impl OneTimeKeys,
        mapper: &impl MapItems,
        effects: &mut Vec<CeremonyEffect>,
    ) -> Result<Option<RsaRefreshMessage>, StateStoreError> {
        // If the state store fails on the way, the secrets are gone and the attempt is aborted.
        let stage = std::mem::replace(&mut self.stage, Stage::Aborting(RsaRefreshFault::Own));
        self.stage = Stage::or_abort(self.advance(stage, around, maker, mapper))?;
        let (epoch, step) = (around.record.epoch, around.record.step);
        match &self.stage {
            Stage::Storing { shares, .. } => {
                let (ceremony, shares) = (CeremonyId::new([0; CeremonyId::LEN]), shares.clone());
                effects.push(CeremonyEffect::StorePending { ceremony, attempt: epoch.0, shares });
            }
            Stage::Aborting(_) => self.outbox.clear(),
            _ => {}
        }
        if let Some(terms) = self.terms {
            let due = self.outbox.due(around.now).into_iter();
            effects.extend(due.map(|(to, sealed)| CeremonyEffect::SendSeeds { to, epoch, sealed, terms }));
        }
        Ok(match (&self.stage, step) {
            (Stage::Aborting(fault), _) => Some(RsaRefreshMessage::Abort(*fault)),
            _ if !around.is_awaited() => None,
            (Stage::Keys { logged, .. }, RsaRefreshStep::Keys) => {
                let MemberKeys { one_time_key, seed_hashes } = logged.clone();
                Some(RsaRefreshMessage::Keys { one_time_key, seed_hashes })
            }
            (Stage::Pieces { pieces, .. }, RsaRefreshStep::Pieces) => pieces.clone().map(RsaRefreshMessage::Pieces),
            (Stage::Confirming(outcome), _) => Some(RsaRefreshMessage::Confirm { outcome: *outcome }),
            _ => None,
        })
    }

    fn advance<S: StateStore, O: OpenShare>(
        &mut self,
        stage: Stage<K>,
        around: &StepContext<'_, S, O>,
        maker: &impl OneTimeKeys,
        mapper: &impl MapItems,
    ) -> Result<Stage<K>, StageError> {
        let step = around.record.step;
        let next = match stage {
            Stage::Keys { key, logged, dealing } => {
                let is_in_log = step != RsaRefreshStep::Keys || !around.is_awaited();
                if is_in_log && around.state.member_keys(around.own)? != logged {
                    tracing::error!(
                        "the log contains a one-time key in this node's name that this process did not generate"
                    );
                    return Err(StageError::Abort(RsaRefreshFault::ForeignKey));
                }
                if step == RsaRefreshStep::Keys {
                    return Ok(Stage::Keys { key, logged, dealing });
                }
                self.check_terms(around)?;
                let mut seeds = Seeds::new(around.attempt, around.own.get())?;
                if let Some(dealing) = &dealing {
                    seeds.take(around.own.get(), &dealing.hashes(), dealing.seeds_for(around.own.get())?)?;
                    self.seal(dealing, around, maker)?;
                }
                Stage::Seeds { key, dealing, seeds, since: around.now }
            }
            Stage::Seeds { key, dealing, mut seeds, since } => {
                for (dealer, sealed) in std::mem::take(&mut self.inbox) {
                    around.take_seeds(&mut seeds, &key, dealer, &sealed)?;
                }
                if !seeds.missing().is_empty() {
                    if let Some(dealer) = seeds.missing().without(self.disagreeing).first().and_then(NodeId::new)
                        && around.now.distance(since) >= around.step_millis / SEEDS_WAIT_DIVISOR
                    {
                        return Err(fault_of(dealer));
                    }
                    return Ok(Stage::Seeds { key, dealing, seeds, since });
                }
                let pieces = dealing.map(|dealing| {
                    let makers = dealing.into_piece_makers(&seeds)?;
                    mapper
                        .map_items(makers, |make| make().map(|piece| Blob(piece.encode())))
                        .into_iter()
                        .collect::<Result<_, _>>()
                });
                let pieces = pieces.transpose()?;
                Stage::Pieces { seeds, pieces }
            }
            Stage::Pieces { seeds, .. } if matches!(step, RsaRefreshStep::Confirm { .. }) => {
                self.check_terms(around)?;
                let (candidates, shares) = around.new_shares(&seeds, mapper)?.into_iter().unzip();
                return Ok(Stage::Storing { seeds, candidates, shares });
            }
            Stage::Storing { seeds, candidates, shares } => {
                // The old epoch ends after the confirmations, so the new shares must be readable from disk first.
                if !around.read_back(&seeds, &candidates, mapper)? {
                    return Ok(Stage::Storing { seeds, candidates, shares });
                }
                Stage::Confirming(Sha256::new(around.attempt.outcome(candidates.iter().map(Candidate::state))))
            }
            waiting @ (Stage::Pieces { .. } | Stage::Confirming(_) | Stage::Aborting(_)) => return Ok(waiting),
        };
        self.advance(next, around, maker, mapper)
    }

    /// Checks that no snapshot has changed the attempt since this member began.
    fn check_terms<S: StateStore, O: OpenShare>(&self, around: &StepContext<'_, S, O>) -> Result<(), StageError> {
        if around.terms()? == self.terms { Ok(()) } else { Err(OWN_FAULT) }
    }

    /// Seals to each other member the seeds of that member's shares, once.
    fn seal<S: StateStore, O>(
        &mut self,
        dealing: &Dealing,
        around: &StepContext<'_, S, O>,
        maker: &impl OneTimeKeys,
    ) -> Result<(), StageError> {
        for member in around.record.members.iter().copied().filter(|member| *member != around.own) {
            // The long-term key would not do: a thief may get it years later, and open recorded seeds.
            let recipient = around.state.member_keys(member)?.one_time_key;
            let context = seeds_context(around.cluster, around.record.epoch, around.own, member);
            let seeds = dealing.seeds_for(member.get())?.encode();
            let sealed = maker.seal(recipient.as_slice(), &context, &seeds).map_err(|_| fault_of(member))?;
            self.outbox.put(member, sealed);
        }
        Ok(())
    }
}

impl<K> Stage<K> {
    fn or_abort(next: Result<Self, StageError>) -> Result<Self, StateStoreError> {
        match next {
            Ok(stage) => Ok(stage),
            Err(StageError::Abort(fault)) => Ok(Self::Aborting(fault)),
            Err(StageError::Store(error)) => Err(error),
        }
    }
}

impl<S, O> StepContext<'_, S, O> {
    fn is_awaited(&self) -> bool {
        self.record.awaited.contains(&self.own)
    }
}

impl<S: StateStore, O: OpenShare> StepContext<'_, S, O> {
    /// Returns the terms of the attempt; `None` if the state contradicts the threshold or this node's records.
    fn terms(&self) -> Result<Option<Sha256>, StateStoreError> {
        let (cluster, record) = (self.state.cluster()?, self.record);
        if record.dealers.len() != usize::from(cluster.threshold.0) || !terms::are_in_roster(&cluster, &record.dealers)
        {
            terms::report_contradiction("the threshold or the roster");
            return Ok(None);
        }
        let mut keys = Vec::with_capacity(record.keys.len());
        for (id, epoch) in &record.keys {
            let public = self.state.rsa_key(*id)?;
            let own = self.shares.open_record(*id, *epoch).and_then(|stored| stored.open().ok());
            if !terms::rsa_key_fits(&cluster, *epoch, &public, own.as_ref()) {
                return Ok(None);
            }
            keys.push(terms::of_rsa_key(*id, &public));
        }
        Ok(Some(terms::hash("rsa-refresh", &(record.epoch, keys, &record.dealers, &record.members))))
    }

    fn deal(&self, rng: &mut impl CryptoRngCore) -> Result<Dealing, StageError> {
        let mut keys = Vec::with_capacity(self.record.keys.len());
        for (id, epoch) in &self.record.keys {
            let Some(KeyShare::Rsa(shares)) =
                self.shares.open_record(*id, *epoch).and_then(|stored| stored.open().ok())
            else {
                tracing::warn!(credential = %id, "this node cannot deal an RSA key: its shares are damaged or missing");
                return Err(OWN_FAULT);
            };
            keys.push((self.state.rsa_key(*id)?, shares));
        }
        Ok(Dealing::new(self.attempt, self.own.get(), keys.iter().map(|(key, shares)| (key, shares)), rng)?)
    }

    fn take_seeds(
        &self,
        seeds: &mut Seeds,
        key: &impl OpenPacket,
        dealer: NodeId,
        sealed: &Blob,
    ) -> Result<(), StageError> {
        let context = seeds_context(self.cluster, self.record.epoch, dealer, self.own);
        let packet = key.open(&context, sealed.as_slice()).ok().and_then(|plaintext| Packet::decode(&plaintext).ok());
        let hashes = SeedHashes::decode(self.attempt, self.state.member_keys(dealer)?.seed_hashes.as_slice()).ok();
        let (packet, hashes) = packet.zip(hashes).ok_or_else(|| RefreshError::WrongSeeds(dealer.get()))?;
        Ok(seeds.take(dealer.get(), &hashes, packet)?)
    }

    /// Checks that the new shares make up each key, and gives this member's.
    fn new_shares(&self, seeds: &Seeds, mapper: &impl MapItems) -> Result<Vec<(Candidate, ShareRecord)>, StageError> {
        let made = |(id, candidate): (CredentialId, Option<Candidate>)| {
            let wrong_key = || StageError::Abort(RsaRefreshFault::Key(id));
            let candidate = candidate.ok_or_else(wrong_key)?;
            match seeds.shares(&candidate) {
                Ok(shares) => Ok((candidate, ShareRecord::of_rsa(id, &shares))),
                Err(RefreshError::WrongKey(_)) => Err(wrong_key()),
                Err(error) => Err(error.into()),
            }
        };
        let keys = self.record.keys.iter().map(|(id, _)| *id).zip(self.state.rsa_candidates(self.record)?);
        mapper.map_items(keys.collect(), made).into_iter().collect()
    }

    /// Whether the disk has the new shares of every key yet. Those that it has must fit their marks.
    fn read_back(&self, seeds: &Seeds, candidates: &[Candidate], mapper: &impl MapItems) -> Result<bool, StageError> {
        let stored = self.record.keys.iter().map(|(id, _)| self.shares.open_record(*id, self.record.epoch));
        let Some(stored) = stored.collect::<Option<Vec<_>>>() else { return Ok(false) };
        let checked = mapper.map_items(candidates.iter().zip(&stored).collect(), |(candidate, stored)| {
            seeds.read_back(candidate, stored.rsa_bytes().unwrap_or_default())
        });
        checked.into_iter().try_for_each(|ready| ready.map(drop))?;
        Ok(true)
    }
}
