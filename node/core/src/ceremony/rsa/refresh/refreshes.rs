//! The driver of RSA refreshes: it joins the open attempt, resends messages that are not in the log, and erases the
//! state of ended attempts.

use std::fmt;

use rand_core::CryptoRngCore;
use warifu_protocol::limits::KEY_PACKET_BYTES_MAX;
use warifu_protocol::wire::CeremonyReply;
use warifu_protocol::{Blob, Command, Epoch, NodeId, Refusal, RsaRefresh, RsaRefreshMessage, Sha256, UnixMillis};

use super::member::{Member, StepContext};
use crate::ceremony::ed25519::generation::DEADLINE_GRACE_MILLIS;
use crate::ceremony::effect::{CeremonyEffect, CeremonyError};
use crate::ceremony::retry::{PROPOSE_RETRY_MILLIS, is_due};
use crate::ceremony::rsa::dealing::{OneTimeKeys, SystemKeys};
use crate::ceremony::shares::OpenShare;
use crate::ceremony::start_quota::StartQuota;
use crate::identity::NodeIdentity;
use crate::identity::site_set;
use crate::map_items::MapItems;
use crate::registry::{
    KeyReads as _, Registry as _, RsaRefreshReads as _, RsaRefreshRecord, RsaRefreshStep, StateStore, StateStoreError,
};

/// Pieces are proposed again only after this long. They have some 100 KB, and copies would choke a slow link.
const PIECES_RETRY_MILLIS: u64 = 4 * PROPOSE_RETRY_MILLIS;

/// This node's part in the open attempt.
///
/// Call [`Self::step`] after every applied entry and about twice a second, with a state that is confirmed.
///
/// # Security
/// The one-time key and the seeds are in memory only. They are wiped as soon as they have served, and at the latest when
/// the attempt ends.
pub struct RsaRefreshes<M: OneTimeKeys = SystemKeys> {
    identity: NodeIdentity,
    maker: M,
    quota: StartQuota,
    /// The attempt that was open at the last step.
    seen: Option<RsaRefreshRecord>,
    member: Option<Member<M::Key>>,
    /// The kind of message that was proposed last, and when.
    proposed: Option<(&'static str, UnixMillis)>,
    overdue_at: Option<UnixMillis>,
}

impl<M: OneTimeKeys> RsaRefreshes<M> {
    /// Starts with nothing under way.
    #[must_use]
    pub const fn new(identity: NodeIdentity, maker: M) -> Self {
        Self { identity, maker, quota: StartQuota::free(), seen: None, member: None, proposed: None, overdue_at: None }
    }

    /// As [`Dkg::allow_starts`](crate::ceremony::Dkg::allow_starts).
    pub const fn allow_starts(&mut self, count: usize) {
        self.quota.allow(count);
    }

    /// Whether an attempt waits because none may be begun.
    #[must_use]
    pub const fn starts_wait(&self) -> bool {
        self.quota.waiting()
    }

    /// Wipes all secrets, as a restart would. A node that cannot follow the log cannot tell when the attempt ends.
    pub fn forget(&mut self) {
        self.member = None;
    }

    /// Brings the open attempt as far as applied state allows. One call may compute for more than a second.
    ///
    /// # Errors
    /// Only when this node's store fails.
    pub fn step<S: StateStore>(
        &mut self,
        now: UnixMillis,
        state: &S,
        shares: &impl OpenShare,
        rng: &mut impl CryptoRngCore,
        mapper: &impl MapItems,
    ) -> Result<Vec<CeremonyEffect>, CeremonyError> {
        let mut effects = Vec::new();
        let open = state.rsa_refresh()?;
        if let Some(ended) = self.seen.take().filter(|seen| open.as_ref().is_none_or(|open| open.epoch != seen.epoch)) {
            (self.member, self.proposed, self.overdue_at) = (None, None, None);
            effects.push(erase_after(&ended, state)?);
        }
        self.seen.clone_from(&open);
        let own = self.identity.node();
        let Some(record) = open.filter(|record| record.members.contains(&own)) else { return Ok(effects) };
        if record.step == RsaRefreshStep::Switch {
            self.member = None;
            if record.awaited.contains(&own) {
                effects.extend(self.propose(now, record.epoch, RsaRefreshMessage::Receipt));
            }
            return Ok(effects);
        }
        let cluster = state.cluster()?;
        let (attempt, step_millis) = (record.attempt()?, cluster.policy.ceremony_millis_max);
        let around =
            StepContext { state, shares, record: &record, attempt, cluster: cluster.cluster, own, now, step_millis };
        if self.member.is_none() {
            let is_new = record.step == RsaRefreshStep::Keys && record.awaited.contains(&own);
            if !is_new {
                self.member = Some(Member::after_restart(&around));
            } else if self.quota.take(now, record.deadline, step_millis) {
                self.member = Some(Member::begin(&around, &mut self.maker, rng)?);
            }
        }
        if let Some(member) = &mut self.member
            && let Some(message) = member.step(&around, &self.maker, mapper, &mut effects)?
        {
            effects.extend(self.propose(now, record.epoch, message));
        }
        if now >= record.deadline.plus(DEADLINE_GRACE_MILLIS) && is_due(self.overdue_at, now, PROPOSE_RETRY_MILLIS) {
            self.overdue_at = Some(now);
            effects.push(self.proposal(record.epoch, RsaRefreshMessage::Overdue));
        }
        Ok(effects)
    }

    /// Takes a dealer's sealed seeds; the next step opens them. `from` is the peer that the channel authenticated,
    /// and `terms` are those that it has signed.
    pub fn handle(&mut self, from: NodeId, epoch: Epoch, sealed: Blob, terms: Sha256) -> CeremonyReply {
        if sealed.len() > KEY_PACKET_BYTES_MAX {
            let (what, limit) = ("a packet of seeds".to_owned(), KEY_PACKET_BYTES_MAX as u64);
            return CeremonyReply::Refused(Refusal::TooLarge { what, limit });
        }
        let (Some(record), Some(member)) = (self.seen.as_ref().filter(|seen| seen.epoch == epoch), &mut self.member)
        else {
            return CeremonyReply::NotYet;
        };
        if !record.dealers.contains(&from) {
            return CeremonyReply::Refused(Refusal::CeremonyParticipant { node: from });
        }
        member.receive(from, sealed, terms);
        CeremonyReply::Taken
    }

    /// Notes that a member has taken its seeds, which are then not sent again.
    pub fn acknowledged(&mut self, epoch: Epoch, to: NodeId) {
        if let Some(member) = &mut self.member
            && self.seen.as_ref().is_some_and(|seen| seen.epoch == epoch)
        {
            member.acknowledged(to);
        }
    }

    /// Proposes a message, unless the same was proposed a moment ago.
    fn propose(&mut self, now: UnixMillis, epoch: Epoch, message: RsaRefreshMessage) -> Option<CeremonyEffect> {
        let is_large = matches!(message, RsaRefreshMessage::Pieces(_));
        let last = self.proposed.filter(|(kind, _)| *kind == message.kind()).map(|(_, at)| at);
        is_due(last, now, if is_large { PIECES_RETRY_MILLIS } else { PROPOSE_RETRY_MILLIS }).then(|| {
            self.proposed = Some((message.kind(), now));
            self.proposal(epoch, message)
        })
    }

    fn proposal(&self, epoch: Epoch, message: RsaRefreshMessage) -> CeremonyEffect {
        CeremonyEffect::Propose(Command::RsaRefresh(self.identity.sign(RsaRefresh { epoch, message })))
    }
}

/// Erases the old shares after an attempt that succeeded, and the new ones after one that was void.
fn erase_after<S: StateStore>(ended: &RsaRefreshRecord, state: &S) -> Result<CeremonyEffect, StateStoreError> {
    if let Some(failures) = state.rsa_refresh_failures()? {
        let (cause, named) = (failures.cause.as_str(), site_set(&failures.named));
        tracing::warn!(epoch = %ended.epoch, cause, %named, "a refresh of RSA keys failed; the old shares stay in use");
    }
    let mut over = Vec::new();
    for (id, old) in &ended.keys {
        let Some(record) = state.key_record(*id)? else { continue };
        for epoch in [*old, ended.epoch] {
            if state.is_epoch_over(&record, epoch)? {
                over.push((*id, epoch));
            }
        }
    }
    Ok(CeremonyEffect::Erase(over))
}

impl<M: OneTimeKeys> fmt::Debug for RsaRefreshes<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RsaRefreshes(node {}, <redacted>)", self.identity.node())
    }
}
