//! One repair attempt at a helper node.

use std::collections::BTreeMap;

use rand_core::CryptoRngCore;
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::RepairScalars;
use warifu_protocol::{Command, NodeId, NodeSigned, RepairCommitments, RepairPart, RepairPartKind, Sha256, UnixMillis};
use warifu_threshold::ed25519::repair::{draw_deltas, sigma};
use warifu_threshold::ed25519::site_of_share;
use zeroize::Zeroizing;

use super::repairs::StepContext;
use super::view::View;
use crate::ceremony::retry::{Outbox, PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::{CeremonyEffect, CeremonyError, OpenShare};
use crate::registry::{Registry, StateStore};

/// Scalars in the order of the credentials.
type Scalars = Zeroizing<Vec<[u8; 32]>>;

pub(super) struct HelperAttempt {
    pub(super) attempt: u32,
    pub(super) view: View,
    stage: Stage,
    proposed_at: Option<UnixMillis>,
    deltas: Outbox<(RepairScalars, Sha256)>,
    sigma: Outbox<(RepairScalars, Sha256)>,
}

enum Stage {
    /// Until its commitments are in the log nothing leaves but these.
    Commit {
        message: NodeSigned<RepairCommitments>,
        deltas: BTreeMap<NodeId, Scalars>,
    },
    /// Its own delta and those of the others, until all are here.
    Gather {
        deltas: BTreeMap<NodeId, Scalars>,
    },
    Done,
    GivenUp,
}

impl HelperAttempt {
    /// Begins with this node's deltas, or gives up when it has a share too few or had begun before a restart.
    pub(super) fn begin<S: StateStore>(
        context: &StepContext<'_, S>,
        shares: &impl OpenShare,
        rng: &mut impl CryptoRngCore,
    ) -> Result<Self, CeremonyError> {
        let (view, keys) = View::read(context)?;
        let mut helping = Self {
            attempt: context.record.attempt,
            view,
            stage: Stage::GivenUp,
            proposed_at: None,
            deltas: Outbox::empty(),
            sigma: Outbox::empty(),
        };
        // The receiver files the share under the key that the state names, so this node must hold that very key.
        if !context.record.committed.contains(&context.identity.node())
            && keys.iter().all(|key| key.is_own(shares) == Some(true))
            && let Some((commitments, deltas)) = draw(context, shares, rng)?
        {
            let body = RepairCommitments { ceremony: context.ceremony, attempt: helping.attempt, commitments };
            helping.stage = Stage::Commit { message: context.identity.sign(body), deltas };
        }
        Ok(helping)
    }

    pub(super) fn step<S: StateStore>(
        &mut self,
        context: &StepContext<'_, S>,
        effects: &mut Vec<CeremonyEffect>,
    ) -> Result<(), CeremonyError> {
        self.send_deltas(context)?;
        self.send_sigma(context)?;
        let command = match &self.stage {
            Stage::Commit { message, .. } if !context.is_past_deadline(1) => {
                Some(Command::RepairCommitted(message.clone()))
            }
            Stage::GivenUp => Some(context.abort(Vec::new())),
            Stage::Gather { deltas } if context.is_past_deadline(1) => {
                let silent =
                    context.record.helpers.iter().copied().filter(|helper| !deltas.contains_key(helper)).collect();
                Some(context.abort(silent))
            }
            Stage::Commit { .. } => Some(context.abort(Vec::new())),
            // A helper that is done waits longer, so that the receiver can first name the helpers that it waits for.
            Stage::Done if context.is_past_deadline(3) => Some(context.abort(Vec::new())),
            Stage::Gather { .. } | Stage::Done => None,
        };
        if let Some(command) = command
            && is_due(self.proposed_at, context.now, PROPOSE_RETRY_MILLIS)
        {
            self.proposed_at = Some(context.now);
            effects.push(CeremonyEffect::Propose(command));
        }
        let due = self.deltas.due(context.now).into_iter().chain(self.sigma.due(context.now));
        effects.extend(due.map(|(to, (message, terms))| CeremonyEffect::SendRepair { to, message, terms }));
        Ok(())
    }

    /// Takes deltas that fit their commitments; says whether it was time for them.
    pub(super) fn take(&mut self, from: NodeId, scalars: &[[u8; 32]]) -> bool {
        match &mut self.stage {
            Stage::Commit { .. } | Stage::GivenUp => false,
            Stage::Done => true,
            Stage::Gather { deltas } => {
                deltas.entry(from).or_insert_with(|| Zeroizing::new(scalars.to_vec()));
                true
            }
        }
    }

    pub(super) fn acknowledged(&mut self, kind: RepairPartKind, to: NodeId) {
        match kind {
            RepairPartKind::Delta => self.deltas.acknowledged(to),
            RepairPartKind::Sigma => self.sigma.acknowledged(to),
        }
    }

    /// Sends each helper its delta once all commitments are in the log. A helper that got a delta earlier could choose
    /// its own to fit.
    fn send_deltas<S: StateStore>(&mut self, context: &StepContext<'_, S>) -> Result<(), CeremonyError> {
        let own = context.identity.node();
        let Stage::Commit { message, deltas } = &mut self.stage else { return Ok(()) };
        if context.record.committed != context.record.helpers {
            return Ok(());
        }
        if context.state.repair_commitments(context.ceremony, own)?.as_ref() != Some(message) {
            // These commitments were proposed before a restart, so their deltas are gone.
            self.enter(Stage::GivenUp);
            return Ok(());
        }
        let Some(terms) = self.view.terms(context)? else {
            self.enter(Stage::GivenUp);
            return Ok(());
        };
        let mut kept = BTreeMap::new();
        for (to, scalars) in std::mem::take(deltas) {
            if to == own {
                kept.insert(own, scalars);
            } else {
                self.deltas.put(to, (part(context, to, RepairPartKind::Delta, &scalars), terms));
            }
        }
        self.enter(Stage::Gather { deltas: kept });
        Ok(())
    }

    /// When all deltas are here, their sum goes to the receiver.
    fn send_sigma<S: StateStore>(&mut self, context: &StepContext<'_, S>) -> Result<(), CeremonyError> {
        let Stage::Gather { deltas } = &self.stage else { return Ok(()) };
        if !context.record.helpers.iter().all(|helper| deltas.contains_key(helper)) {
            return Ok(());
        }
        let Some(terms) = self.view.terms(context)? else {
            self.enter(Stage::GivenUp);
            return Ok(());
        };
        let mut sigmas = Zeroizing::new(Vec::with_capacity(context.record.credentials.len()));
        for place in 0..context.record.credentials.len() {
            sigmas.extend(sigma(deltas.values().filter_map(|scalars| scalars.get(place))).as_deref());
        }
        let receiver = context.record.receiver;
        self.sigma.put(receiver, (part(context, receiver, RepairPartKind::Sigma, &sigmas), terms));
        self.enter(Stage::Done);
        Ok(())
    }

    fn enter(&mut self, stage: Stage) {
        self.stage = stage;
        self.proposed_at = None;
    }
}

/// The commitments, by credential and helper, and the deltas by helper and credential. `None` when this node cannot
/// help.
#[expect(clippy::type_complexity, reason = "two halves of one result, taken apart at once")]
fn draw<S: StateStore>(
    context: &StepContext<'_, S>,
    shares: &impl OpenShare,
    rng: &mut impl CryptoRngCore,
) -> Result<Option<(Vec<Vec<[u8; 32]>>, BTreeMap<NodeId, Scalars>)>, CeremonyError> {
    let (own, ceremony) = (context.identity.node(), context.ceremony);
    let helpers: Vec<u8> = context.record.helpers.iter().map(|helper| helper.get()).collect();
    let count = context.record.credentials.len();
    let mut commitments = Vec::with_capacity(count);
    // Reserved in full, so that no part is left behind in a buffer that was outgrown.
    let room = || Zeroizing::new(Vec::with_capacity(count));
    let mut deltas: BTreeMap<NodeId, Scalars> = context.record.helpers.iter().map(|helper| (*helper, room())).collect();
    for (credential, epoch) in &context.record.credentials {
        let Some(share) =
            shares.open_share(*credential, *epoch).filter(|share| site_of_share(share) == Some(own.get()))
        else {
            return Ok(None);
        };
        let drawn = draw_deltas(&share, &helpers, context.record.receiver.get(), rng)
            .map_err(|source| CeremonyError::Own { ceremony, source })?;
        let mut points = Vec::with_capacity(helpers.len());
        for (helper, (point, scalar)) in context.record.helpers.iter().zip(&drawn) {
            points.push(*point);
            if let Some(scalars) = deltas.get_mut(helper) {
                scalars.push(**scalar);
            }
        }
        commitments.push(points);
    }
    Ok(Some((commitments, deltas)))
}

fn part<S: StateStore>(
    context: &StepContext<'_, S>,
    to: NodeId,
    kind: RepairPartKind,
    scalars: &[[u8; 32]],
) -> RepairScalars {
    let hashes = scalars.iter().map(|scalar| Sha256::new(sha256(scalar))).collect();
    let body = RepairPart { ceremony: context.ceremony, attempt: context.record.attempt, to, kind, hashes };
    RepairScalars { part: context.identity.sign(body), scalars: scalars.to_vec() }
}
