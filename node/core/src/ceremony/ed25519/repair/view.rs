//! One node's view of a repair attempt, from which the [terms] of its scalars follow.

use warifu_protocol::Sha256;

use super::repairs::StepContext;
use crate::ceremony::CeremonyError;
use crate::ceremony::terms::{self, NamedKey};
use crate::registry::{Registry as _, StateStore};

/// The hashes of what this node saw first. A snapshot can replace the state in the middle of an attempt, and scalars of
/// two views must never be added up.
pub(super) struct View {
    /// Of the keys, the receiver and the helpers.
    start: Sha256,
    /// Of those and all commitments.
    terms: Option<Sha256>,
}

impl View {
    /// Reads an attempt, and the keys that the caller must compare with its own records.
    pub(super) fn read<S: StateStore>(context: &StepContext<'_, S>) -> Result<(Self, Vec<NamedKey>), CeremonyError> {
        let (cluster, ceremony, record) = (context.state.cluster()?, context.ceremony, context.record);
        let is_sound = record.helpers.len() == usize::from(cluster.threshold.0)
            && terms::are_in_roster(&cluster, &record.helpers)
            && cluster.node(record.receiver).is_some()
            && !record.helpers.contains(&record.receiver);
        if !is_sound {
            return Err(CeremonyError::StateForged {
                ceremony,
                what: "other nodes than a receiver and t helpers of the roster",
            });
        }
        let mut keys = Vec::with_capacity(record.credentials.len());
        for (credential, epoch) in &record.credentials {
            keys.push(NamedKey { epoch: *epoch, ..NamedKey::read(context.state, *credential)? });
        }
        let start = terms::hash("ed25519-repair", &(ceremony, record.attempt, &keys, record.receiver, &record.helpers));
        Ok((Self { start, terms: None }, keys))
    }

    /// Returns the terms; `None` before all commitments are in the log, or if the state no longer has this view.
    pub(super) fn terms<S: StateStore>(
        &mut self,
        context: &StepContext<'_, S>,
    ) -> Result<Option<Sha256>, CeremonyError> {
        let (cluster, ceremony, record) = (context.state.cluster()?, context.ceremony, context.record);
        let mut commitments = Vec::with_capacity(record.helpers.len());
        for helper in &record.helpers {
            let Some(message) = context.state.repair_commitments(ceremony, *helper)? else { return Ok(None) };
            let is_signed = || {
                (message.body.ceremony, message.body.attempt) == (ceremony, record.attempt)
                    && terms::is_signed_by(&cluster, *helper, &message)
            };
            if self.terms.is_none() && !is_signed() {
                return Err(CeremonyError::StateForged {
                    ceremony,
                    what: "commitments that their helper has not signed",
                });
            }
            commitments.push(message.body);
        }
        let terms = terms::hash("commitments", &(self.start, commitments));
        let is_unchanged = Self::read(context)?.0.start == self.start && *self.terms.get_or_insert(terms) == terms;
        Ok(is_unchanged.then_some(terms))
    }
}
