//! One attempt of one ceremony at one node.

use std::collections::BTreeMap;

use warifu_protocol::wire::Round2;
use warifu_protocol::{
    Blob, CeremonyAbort, CeremonyAccusation, CeremonyConfirm, CeremonyId, CeremonyOverdue, Command, CredentialId,
    Epoch, EpochReceipt, EpochRetired, NodeId, NodeSigned, NodeStatement, Round1, Round2Hashes, Sha256, UnixMillis,
};
use warifu_threshold::ed25519::dkg::{self, Round1Secrets, Round2Secrets};
use warifu_threshold::ed25519::{KeyPackage, PublicPackage};
use zeroize::Zeroizing;

use super::transcript::transcript;
use crate::ceremony::effect::{CeremonyEffect, CeremonyError};
use crate::ceremony::retry::{Outbox, PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::shares::OpenShare;
use crate::ceremony::terms;
use crate::identity::NodeIdentity;
use crate::registry::round2_hash;
use crate::registry::{
    CeremonyKind, CeremonyMessage, CeremonyRecord, CeremonyStep, KeyReads as _, Registry, StateStore, keeps_old_epoch,
};
use crate::signer::ShareRecord;

/// The context of one step of an attempt.
pub(super) struct StepContext<'a, S> {
    pub(super) state: &'a S,
    pub(super) identity: &'a NodeIdentity,
    pub(super) ceremony: CeremonyId,
    pub(super) record: &'a CeremonyRecord,
    pub(super) now: UnixMillis,
}

pub(super) struct Attempt {
    pub(super) number: u32,
    stage: Stage,
    proposed_at: Option<UnixMillis>,
    overdue_said_at: Option<UnixMillis>,
    /// Since when this node sees that the old epoch can end.
    ending_since: Option<UnixMillis>,
    /// What the others sent, one message each, with its hash. Held before the log has that hash, compared with it once
    /// it has.
    incoming: BTreeMap<NodeId, (Sha256, Received)>,
    /// What others sent that is not what they logged the hash of, one message each: it proves that they signed two
    /// things.
    contradicting: BTreeMap<NodeId, Received>,
    /// What has not been acknowledged.
    outgoing: Outbox<(NodeSigned<Round2>, Sha256)>,
}

/// Another participant's packages, with the terms that it has bound them to.
pub(super) struct Received {
    pub(super) message: NodeSigned<Round2>,
    pub(super) terms: Sha256,
}

enum Stage {
    Round1 {
        /// [`terms::of_attempt`].
        terms: Sha256,
        secrets: Round1Secrets,
        message: NodeSigned<Round1>,
    },
    Round2 {
        /// [`terms::of_round1`].
        terms: Sha256,
        secrets: Round2Secrets,
        message: NodeSigned<Round2Hashes>,
    },
    /// The shares are kept until the confirmation is in the log, so that a shell that failed to store them is asked
    /// again.
    Confirm {
        shares: Vec<ShareRecord>,
        message: NodeSigned<CeremonyConfirm>,
    },
    Confirmed,
    /// With what tells the others: an abort or an accusation.
    GivenUp {
        command: Box<Command>,
    },
}

/// The outcome of receiving another participant's message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Held {
    Taken,
    /// Another one than that whose hash is in the log, or than the first.
    Different,
    GivenUp,
}

/// The sender of an invalid package, if it can be identified, and the affected credential.
#[derive(Clone, Copy)]
struct Blame {
    culprit: Option<NodeId>,
    credential: Option<CredentialId>,
}

impl Blame {
    fn of<S>(context: &StepContext<'_, S>, blame: dkg::Blame) -> Self {
        let credential = context.record.credentials.get(blame.place).copied();
        Self { culprit: blame.culprit.and_then(NodeId::new), credential }
    }
}

impl Attempt {
    /// Begins with the packages of round 1.
    pub(super) fn new(number: u32, terms: Sha256, secrets: Round1Secrets, message: NodeSigned<Round1>) -> Self {
        Self::at(number, Stage::Round1 { terms, secrets, message })
    }

    /// Takes up an attempt in which this node had said something before it restarted. The secrets are gone with the
    /// memory that held them: either everything was done, or the attempt cannot end well.
    pub(super) fn resume<S: StateStore>(context: &StepContext<'_, S>) -> Self {
        let is_done = context.record.confirmed.contains(&context.identity.node());
        if is_done { Self::at(context.record.attempt, Stage::Confirmed) } else { Self::declined(context) }
    }

    /// Leaves an attempt without having taken part.
    pub(super) fn declined<S: StateStore>(context: &StepContext<'_, S>) -> Self {
        let mut attempt = Self::at(context.record.attempt, Stage::Confirmed);
        attempt.give_up(context);
        attempt
    }

    fn at(number: u32, stage: Stage) -> Self {
        Self {
            number,
            stage,
            proposed_at: None,
            overdue_said_at: None,
            ending_since: None,
            incoming: BTreeMap::new(),
            contradicting: BTreeMap::new(),
            outgoing: Outbox::empty(),
        }
    }

    /// Goes as far as the log and the messages allow, then asks for what is missing; `past_deadline`, also for the
    /// attempt's end.
    pub(super) fn step<S: StateStore>(
        &mut self,
        context: &StepContext<'_, S>,
        past_deadline: bool,
        shares: &impl OpenShare,
        effects: &mut Vec<CeremonyEffect>,
    ) -> Result<(), CeremonyError> {
        if context.record.step == CeremonyStep::Switch {
            return self.switch(context, past_deadline, effects);
        }
        self.finish_round1(context)?;
        self.finish_round2(context, shares)?;
        if matches!(self.stage, Stage::Confirm { .. }) && context.record.confirmed.contains(&context.identity.node()) {
            self.enter(Stage::Confirmed);
        }
        self.emit(context, effects);
        // The deadline has passed only by this node's clock. The registry goes by the log's time, so the secrets stay
        // until it has ended the attempt.
        if past_deadline && is_due(self.overdue_said_at, context.now, PROPOSE_RETRY_MILLIS) {
            self.overdue_said_at = Some(context.now);
            let body = CeremonyOverdue { ceremony: context.ceremony, attempt: self.number };
            effects.push(CeremonyEffect::Propose(Command::CeremonyOverdue(context.identity.sign(body))));
        }
        Ok(())
    }

    /// Holds a message whose sender, signature and bounds have been checked.
    pub(super) fn hold<S: StateStore>(
        &mut self,
        context: &StepContext<'_, S>,
        received: Received,
    ) -> Result<Held, CeremonyError> {
        match self.stage {
            Stage::Confirm { .. } | Stage::Confirmed => return Ok(Held::Taken),
            Stage::GivenUp { .. } => return Ok(Held::GivenUp),
            Stage::Round1 { .. } | Stage::Round2 { .. } => {}
        }
        let message = &received.message;
        let hash = round2_hash(&message.body.packages);
        if let Some((held, _)) = self.incoming.get(&message.node) {
            return Ok(if *held == hash { Held::Taken } else { Held::Different });
        }
        if context.record.round2.contains(&message.node) {
            let logged: NodeSigned<Round2Hashes> = context.message(CeremonyMessage::Round2Hashes, message.node)?;
            if hash_for(&logged.body, context.identity.node()) != Some(hash) {
                self.contradicting.entry(message.node).or_insert(received);
                return Ok(Held::Different);
            }
        }
        self.incoming.insert(message.node, (hash, received));
        Ok(Held::Taken)
    }

    pub(super) fn acknowledged(&mut self, to: NodeId) {
        self.outgoing.acknowledged(to);
    }

    fn finish_round1<S: StateStore>(&mut self, context: &StepContext<'_, S>) -> Result<(), CeremonyError> {
        let own = context.identity.node();
        let Stage::Round1 { terms, secrets, message } = &mut self.stage else { return Ok(()) };
        if !context.record.round1.contains(&own) {
            return Ok(());
        }
        let logged: NodeSigned<Round1> = context.message(CeremonyMessage::Round1, own)?;
        if logged != *message {
            // This message was proposed before a restart, so its secrets are gone.
            self.give_up(context);
            return Ok(());
        }
        if context.record.step == CeremonyStep::Round1 {
            return Ok(());
        }
        // A snapshot may have changed the participants or keys since this node drew its secrets.
        if terms::of_attempt(context.state, context.ceremony, context.record)? != *terms {
            self.give_up(context);
            return Ok(());
        }
        let round1: Vec<NodeSigned<Round1>> = context.messages(CeremonyMessage::Round1)?;
        // The state may be forged, so this node checks the signatures itself before it sends a secret.
        context.verify(&round1, |body| (body.ceremony, body.attempt))?;
        let terms = terms::of_round1(*terms, &round1);
        let others = round1.iter().filter(|message| message.node != own);
        let sent: Vec<_> = others.map(|message| (message.node.get(), message.body.packages.as_slice())).collect();
        match dkg::part2(context.record.kind.into(), std::mem::take(secrets), &sent) {
            Ok((secrets, mut made)) => {
                let packages = |made: &mut Vec<Zeroizing<Vec<u8>>>| {
                    made.iter_mut().map(|package| Blob(std::mem::take(&mut **package))).collect()
                };
                let made: Vec<(NodeId, Vec<Blob>)> =
                    made.iter_mut().filter_map(|(to, made)| Some((NodeId::new(*to)?, packages(made)))).collect();
                let hashes = made.iter().map(|(to, packages)| (*to, round2_hash(packages))).collect();
                let (ceremony, attempt) = (context.ceremony, self.number);
                let message = context.identity.sign(Round2Hashes { ceremony, attempt, hashes });
                let sent_terms = terms::of_round2(terms, &message.body);
                self.enter(Stage::Round2 { terms, secrets, message });
                for (to, packages) in made {
                    self.outgoing
                        .put(to, (context.identity.sign(Round2 { ceremony, attempt, to, packages }), sent_terms));
                }
            }
            Err(blame) => self.accuse(context, Blame::of(context, blame), None),
        }
        Ok(())
    }

    fn finish_round2<S: StateStore>(
        &mut self,
        context: &StepContext<'_, S>,
        shares: &impl OpenShare,
    ) -> Result<(), CeremonyError> {
        let own = context.identity.node();
        let Stage::Round2 { terms, secrets, message } = &self.stage else { return Ok(()) };
        if context.record.step != CeremonyStep::Confirm {
            return Ok(());
        }
        let hashes: Vec<NodeSigned<Round2Hashes>> = context.messages(CeremonyMessage::Round2Hashes)?;
        // The recipients compare this node's packages with the hashes in the log, so those must be its own.
        if !hashes.contains(message) {
            self.give_up(context);
            return Ok(());
        }
        let mut complete = true;
        for logged in hashes.iter().filter(|logged| logged.node != own) {
            // The terms include the sender's hashes, so they can be compared only now.
            let own_terms = terms::of_round2(*terms, &logged.body);
            let stays =
                |node: &NodeId, received: &Received| *node != logged.node || terms::agree(received.terms, own_terms);
            self.incoming.retain(|node, (_, received)| stays(node, received));
            self.contradicting.retain(|node, received| stays(node, received));
            let contradicting = match self.incoming.get(&logged.node) {
                Some((hash, _)) if hash_for(&logged.body, own) == Some(*hash) => continue,
                Some(_) => self.incoming.remove(&logged.node).map(|(_, message)| message),
                None => self.contradicting.remove(&logged.node),
            };
            match (contradicting, context.record.credentials.first().copied()) {
                // The sender has signed packages that contradict its hash in the log, so any credential will do for the
                // accusation.
                (Some(message), Some(credential)) => {
                    self.accuse(
                        context,
                        Blame { culprit: Some(logged.node), credential: Some(credential) },
                        Some(message),
                    );
                    return Ok(());
                }
                (None, _) | (_, None) => complete = false,
            }
        }
        if !complete {
            return Ok(());
        }
        context.verify(&hashes, |body| (body.ceremony, body.attempt))?;
        let round1 = context.messages(CeremonyMessage::Round1)?;
        // A snapshot may have changed round 1 since this node sent its packages, and the transcript would then be wrong.
        if terms::of_round1(terms::of_attempt(context.state, context.ceremony, context.record)?, &round1) != *terms {
            self.give_up(context);
            return Ok(());
        }
        let mut received: BTreeMap<_, _> =
            std::mem::take(&mut self.incoming).into_iter().map(|(node, (_, message))| (node, message)).collect();
        let old = match context.record.kind {
            CeremonyKind::Generate => Vec::new(),
            CeremonyKind::Refresh => match context.refreshed(shares)? {
                Some(old) => old,
                // A share is missing or damaged here.
                None => {
                    self.give_up(context);
                    return Ok(());
                }
            },
        };
        let sent: Vec<_> =
            received.iter().map(|(node, sent)| (node.get(), sent.message.body.packages.as_slice())).collect();
        match dkg::part3(secrets, &sent, &old) {
            Ok(keys) => {
                let mut public_key_packages = Vec::with_capacity(keys.len());
                let mut made = Vec::with_capacity(keys.len());
                for (credential, (key_package, public)) in context.record.credentials.iter().zip(&keys) {
                    let public =
                        public.encode().map_err(|source| CeremonyError::Own { ceremony: context.ceremony, source })?;
                    public_key_packages.push(public.into());
                    let epoch = context.new_epoch(*credential)?;
                    made.push(ShareRecord::new(*credential, epoch, key_package));
                }
                let message = context.identity.sign(CeremonyConfirm {
                    ceremony: context.ceremony,
                    attempt: self.number,
                    transcript: transcript(&round1, &hashes),
                    public_key_packages,
                });
                self.enter(Stage::Confirm { shares: made, message });
            }
            Err(blame) => {
                let blame = Blame::of(context, blame);
                let evidence = blame.culprit.and_then(|culprit| received.remove(&culprit));
                self.accuse(context, blame, evidence);
            }
        }
        Ok(())
    }

    /// Both epochs sign: says that this node has the new one, then asks for the end of the old one.
    fn switch<S: StateStore>(
        &mut self,
        context: &StepContext<'_, S>,
        past_deadline: bool,
        effects: &mut Vec<CeremonyEffect>,
    ) -> Result<(), CeremonyError> {
        let (record, ceremony, attempt) = (context.record, context.ceremony, self.number);
        // The log has this node's confirmation, so the new shares are on disk and their copy in memory can go.
        if !matches!(self.stage, Stage::Confirmed) {
            self.enter(Stage::Confirmed);
        }
        if !is_due(self.proposed_at, context.now, PROPOSE_RETRY_MILLIS) {
            return Ok(());
        }
        let command = if !record.receipts.contains(&context.identity.node()) {
            Command::EpochReceived(context.identity.sign(EpochReceipt { ceremony, attempt }))
        } else if past_deadline || record.receipts == record.participants {
            // The nodes take turns, because every proposal after the first is refused and takes room in the log.
            let before = record.participants.iter().take_while(|node| **node != context.identity.node()).count() as u64;
            let since = *self.ending_since.get_or_insert(context.now);
            if context.now.distance(since) < before * PROPOSE_RETRY_MILLIS {
                return Ok(());
            }
            // This check reads every credential, so it runs only once in each retry interval.
            if keeps_old_epoch(context.state, record)?.is_some() {
                self.proposed_at = Some(context.now);
                return Ok(());
            }
            Command::EpochRetired(context.identity.sign(EpochRetired { ceremony, attempt }))
        } else {
            return Ok(());
        };
        self.proposed_at = Some(context.now);
        effects.push(CeremonyEffect::Propose(command));
        Ok(())
    }

    /// Asks for what is neither in the log nor acknowledged, at most once in each retry interval.
    fn emit<S: StateStore>(&mut self, context: &StepContext<'_, S>, effects: &mut Vec<CeremonyEffect>) {
        let own = context.identity.node();
        let record = context.record;
        let command = match &self.stage {
            Stage::Round1 { message, .. } if !record.round1.contains(&own) => {
                Some(Command::CeremonyRound1(message.clone()))
            }
            Stage::Round2 { message, .. } if !record.round2.contains(&own) => {
                Some(Command::CeremonyRound2Hash(message.clone()))
            }
            Stage::Confirm { message, .. } => Some(Command::CeremonyConfirm(message.clone())),
            Stage::GivenUp { command } => Some(Command::clone(command)),
            Stage::Round1 { .. } | Stage::Round2 { .. } | Stage::Confirmed => None,
        };
        if let Some(command) = command
            && is_due(self.proposed_at, context.now, PROPOSE_RETRY_MILLIS)
        {
            self.proposed_at = Some(context.now);
            // Effects run in order, so the shares are on disk before the confirmation is proposed.
            if let Stage::Confirm { shares, .. } = &self.stage {
                let (ceremony, attempt, shares) = (context.ceremony, self.number, shares.clone());
                effects.push(CeremonyEffect::StorePending { ceremony, attempt, shares });
            }
            effects.push(CeremonyEffect::Propose(command));
        }
        // A node that has confirmed has all packages, even if its acknowledgement was lost.
        self.outgoing.retain(|to| !record.confirmed.contains(&to));
        effects.extend(
            self.outgoing.due(context.now).into_iter().map(|(to, (message, terms))| CeremonyEffect::SendRound2 {
                to,
                message,
                terms,
            }),
        );
    }

    /// Tells the others whose package is wrong, with the proof: its round-2 message, or its round-1 message in the log.
    /// Where that cannot be told, the attempt is given up without an accusation.
    fn accuse<S: StateStore>(&mut self, context: &StepContext<'_, S>, blame: Blame, evidence: Option<Received>) {
        let evidence = evidence.map(|evidence| evidence.message);
        let (ceremony, attempt, credential) = (context.ceremony, self.number, blame.credential);
        let command = match (blame.culprit, credential) {
            (Some(culprit), Some(credential)) => {
                let body =
                    CeremonyAccusation { ceremony, attempt, culprit, credential, round2: evidence.map(Box::new) };
                Command::CeremonyAccused(context.identity.sign(body))
            }
            (_, credential) => Command::CeremonyAbort(context.identity.sign(CeremonyAbort {
                ceremony,
                attempt,
                culprit: None,
                credential,
            })),
        };
        // The attempt is over for this node, so every secret of it goes.
        self.incoming.clear();
        self.contradicting.clear();
        self.outgoing.clear();
        self.enter(Stage::GivenUp { command: Box::new(command) });
    }

    /// For reasons of this node's own, such as a restart.
    fn give_up<S: StateStore>(&mut self, context: &StepContext<'_, S>) {
        self.accuse(context, Blame { culprit: None, credential: None }, None);
    }

    fn enter(&mut self, stage: Stage) {
        self.stage = stage;
        self.proposed_at = None;
    }
}

impl<S: StateStore> StepContext<'_, S> {
    /// Returns this node's shares of the keys that are refreshed; `None` when it lacks a share.
    fn refreshed(&self, shares: &impl OpenShare) -> Result<Option<Vec<(KeyPackage, PublicPackage)>>, CeremonyError> {
        let cluster = self.state.cluster()?;
        let mut old = Vec::with_capacity(self.record.credentials.len());
        for credential in &self.record.credentials {
            let record = self.state.key_record(*credential)?;
            let share = record.as_ref().and_then(|record| shares.open_share(*credential, record.epoch));
            let public = record.and_then(|record| record.key);
            let public = public.and_then(|key| terms::public_package(&cluster, &key));
            let (Some(share), Some(public)) = (share, public) else { return Ok(None) };
            old.push((share, public));
        }
        Ok(Some(old))
    }

    /// A generated key begins with epoch 1; a refresh makes the next one.
    fn new_epoch(&self, credential: CredentialId) -> Result<Epoch, CeremonyError> {
        Ok(match self.record.kind {
            CeremonyKind::Generate => Epoch(1),
            CeremonyKind::Refresh => Epoch(self.state.key_record(credential)?.map_or(0, |record| record.epoch.0) + 1),
        })
    }

    fn message<T: serde::de::DeserializeOwned>(
        &self,
        message: CeremonyMessage,
        from: NodeId,
    ) -> Result<T, CeremonyError> {
        self.state
            .ceremony_message(self.ceremony, self.record.attempt, message, from)?
            .ok_or(CeremonyError::MessageMissing { ceremony: self.ceremony, node: from })
    }

    /// Of all participants, in the order of the nodes.
    fn messages<T: serde::de::DeserializeOwned>(&self, message: CeremonyMessage) -> Result<Vec<T>, CeremonyError> {
        self.record.participants.iter().map(|node| self.message(message, *node)).collect()
    }

    /// Checks that each participant has signed its message for this attempt.
    fn verify<T: NodeStatement>(
        &self,
        messages: &[NodeSigned<T>],
        attempt_of: fn(&T) -> (CeremonyId, u32),
    ) -> Result<(), CeremonyError> {
        let (cluster, ceremony) = (self.state.cluster()?, self.ceremony);
        let is_signed = |(node, message): (&NodeId, &NodeSigned<T>)| {
            attempt_of(&message.body) == (ceremony, self.record.attempt)
                && terms::is_signed_by(&cluster, *node, message)
        };
        if self.record.participants.iter().zip(messages).all(is_signed) {
            Ok(())
        } else {
            Err(CeremonyError::StateForged { ceremony, what: "a message that its participant has not signed" })
        }
    }
}

fn hash_for(hashes: &Round2Hashes, to: NodeId) -> Option<Sha256> {
    hashes.hashes.iter().find(|(recipient, _)| *recipient == to).map(|(_, hash)| *hash)
}
