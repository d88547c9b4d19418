//! One repair attempt at the node that lacks the shares.

use std::collections::BTreeMap;

use warifu_protocol::{Command, Epoch, NodeId, NodeSigned, RepairConfirm, UnixMillis};
use warifu_threshold::ed25519::repair::put_together;
use warifu_threshold::ed25519::verifying_share;
use zeroize::Zeroizing;

use super::repairs::StepContext;
use super::view::View;
use crate::ceremony::retry::{PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::terms::public_package;
use crate::ceremony::{CeremonyEffect, CeremonyError, OpenShare};
use crate::registry::{KeyReads as _, Registry, StateStore};
use crate::signer::ShareRecord;

pub(super) struct Receiving {
    pub(super) attempt: u32,
    pub(super) view: View,
    sigmas: BTreeMap<NodeId, Zeroizing<Vec<[u8; 32]>>>,
    /// Kept until the confirmation is in the log, so that a shell that failed to store them is asked again.
    repaired: Option<(Vec<ShareRecord>, NodeSigned<RepairConfirm>)>,
    proposed_at: Option<UnixMillis>,
}

impl Receiving {
    pub(super) fn begin<S: StateStore>(
        context: &StepContext<'_, S>,
        shares: &impl OpenShare,
    ) -> Result<Self, CeremonyError> {
        let (view, keys) = View::read(context)?;
        // A failed attempt at generating the key leaves a record of another key in the first epoch. The terms protect
        // that epoch: one of t helpers is honest, and takes the key from its own record.
        if keys.iter().any(|key| key.epoch != Epoch(1) && key.group_key.is_some() && key.is_own(shares) == Some(false))
        {
            return Err(CeremonyError::StateForged {
                ceremony: context.ceremony,
                what: "another key than this node's share",
            });
        }
        Ok(Self { attempt: context.record.attempt, view, sigmas: BTreeMap::new(), repaired: None, proposed_at: None })
    }

    /// Takes sigmas that fit their commitments.
    pub(super) fn take(&mut self, from: NodeId, scalars: &[[u8; 32]]) -> bool {
        if self.repaired.is_none() {
            self.sigmas.entry(from).or_insert_with(|| Zeroizing::new(scalars.to_vec()));
        }
        true
    }

    /// `lost` says that an earlier process of this node was sent parts that this one does not have.
    pub(super) fn step<S: StateStore>(
        &mut self,
        context: &StepContext<'_, S>,
        lost: bool,
        effects: &mut Vec<CeremonyEffect>,
    ) -> Result<(), CeremonyError> {
        if self.repaired.is_none()
            && context.record.helpers.iter().all(|helper| self.sigmas.contains_key(helper))
            && self.view.terms(context)?.is_some()
        {
            let shares = self.put_together(context)?;
            self.sigmas.clear();
            let message = context.identity.sign(RepairConfirm { ceremony: context.ceremony, attempt: self.attempt });
            self.repaired = Some((shares, message));
            self.proposed_at = None;
        }
        if !is_due(self.proposed_at, context.now, PROPOSE_RETRY_MILLIS) {
            return Ok(());
        }
        if let Some((shares, message)) = &self.repaired {
            let (ceremony, attempt, shares) = (context.ceremony, self.attempt, shares.clone());
            effects.push(CeremonyEffect::StorePending { ceremony, attempt, shares });
            effects.push(CeremonyEffect::Propose(Command::RepairConfirmed(message.clone())));
        } else if lost || context.is_past_deadline(2) {
            let silent =
                context.record.helpers.iter().copied().filter(|helper| !self.sigmas.contains_key(helper)).collect();
            effects.push(CeremonyEffect::Propose(context.abort(silent)));
        } else {
            return Ok(());
        }
        self.proposed_at = Some(context.now);
        Ok(())
    }

    /// The shares, each compared with this node's verifying share.
    fn put_together<S: StateStore>(&self, context: &StepContext<'_, S>) -> Result<Vec<ShareRecord>, CeremonyError> {
        let (ceremony, own) = (context.ceremony, context.identity.node());
        let unfit = || CeremonyError::SharesUnfit { ceremony };
        let cluster = context.state.cluster()?;
        let basis = context.state.repair_basis(ceremony)?;
        let mut shares = Vec::with_capacity(context.record.credentials.len());
        for (place, ((credential, epoch), expected)) in
            context.record.credentials.iter().zip(&basis.receiver).enumerate()
        {
            let record = context.state.key_record(*credential)?.ok_or_else(unfit)?;
            let key = record.key.ok_or_else(unfit)?;
            let public = public_package(&cluster, &key).ok_or_else(unfit)?;
            let column = self.sigmas.values().filter_map(|scalars| scalars.get(place));
            let package =
                put_together(column, own.get(), &public).map_err(|source| CeremonyError::Own { ceremony, source })?;
            if verifying_share(&package) != Some(*expected) {
                return Err(unfit());
            }
            shares.push(ShareRecord::new(*credential, *epoch, &package));
        }
        Ok(shares)
    }
}
