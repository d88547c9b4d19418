//! One member's secrets and progress in one attempt. Each stage owns the secrets that are still needed, so leaving a
//! stage zeroizes the others.

use std::sync::Arc;

use parking_lot::Mutex;
use rand_core::CryptoRngCore;
use warifu_protocol::generation::{GenerationFailure, GenerationStep};
use warifu_protocol::{Blob, CredentialId, Epoch, NodeId, UnixMillis};
use warifu_threshold::rsa::generate::{Abort, Generation, Mail, Next, OneTimeKey, STACK_WIPED_BYTES};
use warifu_threshold::rsa::{KeyOrder, KeyState, Packet, Shares};
use warifu_threshold::wiping_stack;
use zeroize::Zeroizing;

use super::driver::{GenerationEffect, GenerationInputs};
use super::mailbox::Mailbox;
use crate::ceremony::rsa::dealing::OneTimeKeys;
use crate::ceremony::shares::OpenShare;
use crate::import::OpenPacket as _;
use crate::origin::OrderedKey;
use crate::registry::GenerationAttempt;
use crate::signer::ShareRecord;

/// The time for the messages of a round, and for the disk to take the shares. The member then aborts.
const WAIT_MILLIS: u64 = 60_000;

/// The reason why a member aborts, and the nodes that it names.
#[derive(Clone)]
pub(super) struct Failure(pub(super) GenerationFailure, pub(super) Vec<NodeId>);

impl From<Abort> for Failure {
    fn from(abort: Abort) -> Self {
        tracing::warn!(check = abort.check.as_str(), suspects = %abort.suspects, "a check of the RSA key generation failed");
        Self(GenerationFailure::CheckFailed, abort.suspects.iter().filter_map(NodeId::new).collect())
    }
}

/// The terms on which a member joined. The state cannot change them later.
pub(super) struct Terms {
    pub(super) own: NodeId,
    pub(super) credential: CredentialId,
    pub(super) epoch: Epoch,
    pub(super) ordered: OrderedKey,
    /// It has a lock of its own, so that messages are taken while the member computes.
    pub(super) mailbox: Arc<Mutex<Mailbox>>,
}

pub(super) enum Stage<M: OneTimeKeys> {
    /// Waits until the epoch is on disk and all members have joined.
    Joining,
    /// Waits for the messages of a round.
    Running { generation: Generation<Sealing<M>>, since: UnixMillis },
    /// Waits until the shares can be read from disk.
    Storing { key: Blob, public: KeyState, shares: ShareRecord, since: UnixMillis },
    /// Has confirmed this key, or is about to.
    Confirming(Blob),
}

impl<M: OneTimeKeys + Clone> Stage<M> {
    /// Goes on by at most one round.
    pub(super) fn advance(
        self,
        terms: &Terms,
        attempt: &GenerationAttempt,
        inputs: &GenerationInputs,
        disk: &impl OpenShare,
        maker: &mut M,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Self, Failure> {
        let (now, own) = (inputs.now, terms.own);
        let running = |(generation, mail): (_, Mail)| {
            terms.mailbox.lock().post(mail);
            Self::Running { generation, since: now }
        };
        match self {
            // The epoch is on disk before any secret is drawn, so a restart cannot make this node run the attempt
            // twice.
            Self::Joining if attempt.not_joined.is_empty() && inputs.recorded_epoch >= terms.epoch => {
                let (key, public) = maker.make().map_err(|_| Failure(GenerationFailure::Interrupted, vec![own]))?;
                let (sealing, context) =
                    (Sealing { key, public, maker: maker.clone() }, *terms.ordered.context.as_bytes());
                Ok(running(Generation::start(terms.ordered.parameters, context, own.get(), sealing, rng)?))
            }
            Self::Running { generation, since } => {
                let missing = terms.mailbox.lock().missing();
                if !missing.is_empty() && now.distance(since) >= WAIT_MILLIS {
                    return Err(Failure(GenerationFailure::Silence, missing));
                }
                if !missing.is_empty() || !inputs.may_compute {
                    return Ok(Self::Running { generation, since });
                }
                let received = terms.mailbox.lock().take_round();
                match generation.advance(received, inputs.workers.as_ref())? {
                    Next::Round(generation, mail) => Ok(running((generation, mail))),
                    Next::Done(key, packet) => Self::storing(terms, &key, &packet, now)
                        .ok_or(Failure(GenerationFailure::CheckFailed, Vec::new())),
                }
            }
            // The last confirmation puts the key into use, so this node confirms only shares that its disk gives back.
            Self::Storing { key, public, shares, since } => match disk.open_record(terms.credential, terms.epoch) {
                Some(stored) if Shares::read_back(stored.rsa_bytes().unwrap_or_default(), &public).is_ok() => {
                    Ok(Self::Confirming(key))
                }
                None if now.distance(since) < WAIT_MILLIS => Ok(Self::Storing { key, public, shares, since }),
                Some(_) | None => Err(Failure(GenerationFailure::Storage, vec![own])),
            },
            waiting @ (Self::Joining | Self::Confirming(_)) => Ok(waiting),
        }
    }

    fn storing(terms: &Terms, key: &KeyOrder, packet: &Packet, since: UnixMillis) -> Option<Self> {
        let public = key.check(terms.epoch.0).ok()?;
        // Hashing leaves the seeds on the stack.
        let shares = wiping_stack::<STACK_WIPED_BYTES, _>(|| Shares::from_packet(&public, terms.own.get(), packet));
        let shares = ShareRecord::of_rsa(terms.credential, &shares.ok()?);
        Some(Self::Storing { key: Blob(key.encode()), public, shares, since })
    }

    /// Returns the write that this stage waits for.
    pub(super) fn write(&self, terms: &Terms, inputs: &GenerationInputs) -> Option<GenerationEffect> {
        match self {
            Self::Joining if inputs.recorded_epoch < terms.epoch => Some(GenerationEffect::RecordEpoch(terms.epoch)),
            Self::Storing { shares, .. } => Some(GenerationEffect::Store(shares.clone())),
            Self::Joining | Self::Running { .. } | Self::Confirming(_) => None,
        }
    }

    /// Returns this member's step that the log still lacks.
    pub(super) fn entry(
        &self,
        terms: &Terms,
        attempt: &GenerationAttempt,
        inputs: &GenerationInputs,
    ) -> Option<GenerationStep> {
        match self {
            Self::Joining if inputs.recorded_epoch >= terms.epoch => {
                let join = if inputs.has_room { GenerationStep::Join } else { GenerationStep::JoinBusy };
                attempt.not_joined.contains(&terms.own).then_some(join)
            }
            Self::Confirming(key) if !attempt.confirmed.contains_key(&terms.own) => {
                Some(GenerationStep::Confirm { context: terms.ordered.context, key: key.clone() })
            }
            Self::Joining | Self::Running { .. } | Self::Storing { .. } | Self::Confirming(_) => None,
        }
    }
}

/// The one-time key of an attempt.
pub(super) struct Sealing<M: OneTimeKeys> {
    key: M::Key,
    public: Blob,
    maker: M,
}

impl<M: OneTimeKeys> OneTimeKey for Sealing<M> {
    fn public(&self) -> &[u8] {
        self.public.as_slice()
    }

    fn seal(&self, recipient: &[u8], context: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
        self.maker.seal(recipient, context, plaintext).ok().map(|sealed| sealed.0)
    }

    fn open(&self, context: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        self.key.open(context, sealed).ok()
    }
}
