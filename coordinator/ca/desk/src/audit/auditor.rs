//! One interface to the audit logs of a running cluster and of copies of its archives.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use warifu_api::ApiClient;
use warifu_client::card::{Card, Pin};
use warifu_client::clock::now;
use warifu_client::cluster::Trust;
use warifu_client::keys::{KeyKind, LocalKey, OfficerKey};
use warifu_core::origin::verify_origin;
use warifu_core::recovery::begins_recovery;
use warifu_protocol::audit_query::{
    Asker, AuditCall, AuditReply, BUCKET_MILLIS_MIN, CARD_GRANT_MILLIS_MAX, Count, Filter, Gap, Grant, KIND_SIGNATURE,
    LogState, OFFICER_GRANT_MILLIS_MAX, Proofs, Records, SignedGrant, SiteFacts,
};
use warifu_protocol::generation::OriginProof;
use warifu_protocol::limits::ORDER_MILLIS_MAX;
use warifu_protocol::renewal::KeyHandle;
use warifu_protocol::wire::{Read, View};
use warifu_protocol::{
    Blob, Checkpoint, ClusterRecord, CredentialId, Genesis, LogId, Name, NodeId, OfficerRole, RosterChain, Sha256,
    Threshold, UnixMillis,
};

use super::copies::{ArchiveCopy, Copies};
use super::coverage::{Answers, Coverage, Retirement, Tally};
use super::error::AuditError;
use super::remote::{Remote, Unanswered, gather};
use super::revisions::Revisions;
use crate::facts::served_roster;
use crate::progress::{Progress, Silent};

/// A reader of audit logs. It holds a temporary key, and neither the officer's key nor the card.
pub struct Auditor {
    /// The genesis, the pin, and the roster with the sites' consents that satisfy it.
    pub(super) trust: Trust,
    cluster: ClusterRecord,
    pub(super) revisions: Revisions,
    /// One for each retired store.
    retirements: Vec<Retirement>,
    remote: Option<Remote>,
    /// Beside a cluster, they are those of its retired stores.
    copies: Option<Arc<Copies>>,
}

/// What a proof of origin must be about.
#[derive(Clone, Copy)]
pub(super) struct OwnedKey<'a> {
    pub(super) credential: CredentialId,
    /// The holder, if she is known.
    pub(super) holder: Option<&'a Name>,
    /// The identifier of the public key.
    pub(super) key: Sha256,
}

/// The numbers of entries in each log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Counted {
    pub logs: Vec<(LogId, Vec<Count>)>,
    pub coverage: Coverage,
    threshold: Threshold,
}

impl Counted {
    /// Returns the signatures in each bucket that has any: the partial signatures of all logs, divided by t.
    #[must_use]
    pub fn signatures(&self) -> Vec<(UnixMillis, u64)> {
        let mut shares = BTreeMap::<UnixMillis, u64>::new();
        for count in self.logs.iter().flat_map(|(_, counts)| counts).filter(|count| count.kind == KIND_SIGNATURE) {
            let sum = shares.entry(count.at).or_default();
            *sum = sum.saturating_add(count.count);
        }
        shares.into_iter().map(|(at, shares)| (at, shares.div_ceil(self.threshold.0.into()))).collect()
    }
}

impl Auditor {
    /// Has an officer sign a grant for an hour. The local roster is used if the coordinator's is older.
    pub async fn of_officer(trust: &Trust, client: ApiClient, officer: &OfficerKey) -> Result<Self, AuditError> {
        let (genesis, roster) = (&trust.genesis, served_roster(&client, trust).await?);
        let (grant, key) = officers_grant(genesis, officer)?;
        let remote = Some(Remote::new(client, grant, key));
        let mut auditor = Self {
            remote,
            trust: Trust { roster: roster.clone(), ..trust.clone() },
            ..Self::new(genesis, Revisions::of(genesis, roster)?)
        };
        if matches!(officer.officer().role, OfficerRole::Auditor | OfficerRole::SecurityOfficer) {
            auditor.date_removals().await;
        }
        Ok(auditor)
    }

    /// Runs `work`, and has the officer sign a new grant whenever it outlasts half of one.
    pub async fn renewing<T, E: From<AuditError>>(
        &self,
        officer: Option<&OfficerKey>,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let mut work = std::pin::pin!(work);
        loop {
            if let Ok(outcome) =
                tokio::time::timeout(Duration::from_millis(OFFICER_GRANT_MILLIS_MAX / 2), &mut work).await
            {
                return outcome;
            }
            if let Some((remote, officer)) = self.remote.as_ref().zip(officer) {
                *remote.grant.lock() = officers_grant(&self.trust.genesis, officer)?;
            }
        }
    }

    /// Looks up when sites were removed, because no successor's log shows that. Otherwise the order's expiry counts.
    async fn date_removals(&mut self) {
        for (order, pair) in self.revisions.orders().iter().zip(self.revisions.records.windows(2)) {
            let (places, to) = (pair[0].retired.len()..pair[1].retired.len(), order.body.not_after);
            if places.is_empty() || order.body.command.replaces_store() {
                continue;
            }
            let kinds = vec![order.body.command.kind().to_owned()];
            let filter = Filter {
                order: Some(order.body.id),
                from: Some(to.minus(ORDER_MILLIS_MAX)),
                to: Some(to),
                kinds,
                ..Filter::default()
            };
            let found =
                self.entries(&filter, Records::Omit, 1, &Silent).await.map(|found| found.entries).unwrap_or_default();
            let sites = BTreeSet::from_iter(found.iter().map(|found| found.log.node));
            if let Some(last) = found.last().filter(|_| sites.len() > self.cluster.liars.into()) {
                self.retirements[places].iter_mut().for_each(|one| one.by = last.entry.at);
            }
        }
    }

    /// Adds the logs of retired stores from copies of archives.
    pub async fn with_archives(self, copies: &[ArchiveCopy], progress: &dyn Progress) -> Result<Self, AuditError> {
        let (mut copies, revisions) = Copies::open(&self.trust.genesis, copies, progress).await?;
        if !self.revisions.records.starts_with(&revisions.records) {
            return Err(warifu_client::cluster::RosterError::Fork.into());
        }
        copies.keep_retired(&self.cluster);
        Ok(Self { copies: Some(Arc::new(copies)), ..self })
    }

    /// Has a holder's card sign a grant for ten minutes, which shows only the entries in her name. `cluster` is the
    /// roster that the caller has verified.
    pub fn of_holder(
        genesis: &Genesis,
        cluster: &ClusterRecord,
        client: ApiClient,
        credential: CredentialId,
        card: &mut dyn Card,
        pin: &Pin,
        intermediates: Vec<Blob>,
    ) -> Result<Self, AuditError> {
        let (grant, key) = draft(genesis, Asker::Holder(credential), CARD_GRANT_MILLIS_MAX)?;
        let certificates = [vec![Blob(card.certificate()?)], intermediates].concat();
        let grant = SignedGrant { signature: Blob(card.sign(pin, &grant.message())?), grant, certificates };
        let remote = Some(Remote::new(client, grant, key));
        Ok(Self {
            cluster: cluster.clone(),
            remote,
            ..Self::new(genesis, Revisions::of(genesis, RosterChain::founded(genesis))?)
        })
    }

    /// Opens copies of archives, verifies them against their cosigned checkpoints, and indexes them.
    /// The copies are not changed.
    pub async fn of_archives(
        genesis: &Genesis,
        copies: &[ArchiveCopy],
        progress: &dyn Progress,
    ) -> Result<Self, AuditError> {
        let (copies, revisions) = Copies::open(genesis, copies, progress).await?;
        Ok(Self { copies: Some(Arc::new(copies)), ..Self::new(genesis, revisions) })
    }

    /// Adopts a pin, and refuses a roster that it does not allow. Copies of archives bring their own.
    pub fn with_pin(mut self, mut trust: Trust) -> Result<Self, AuditError> {
        // The local roster may have consents that the archive of an earlier release lacks.
        let consents = [self.chain().consents(), trust.roster.consents()].concat();
        let orders = self.chain().orders().to_vec();
        self.revisions.chain = RosterChain::verify(&trust.genesis, orders.clone(), &consents)?;
        trust.roster = trust.newest_of_stored(orders, &consents)?;
        Ok(Self { trust, ..self })
    }

    fn new(genesis: &Genesis, revisions: Revisions) -> Self {
        Self {
            trust: Trust::founded(genesis.clone()),
            cluster: revisions.latest().clone(),
            retirements: revisions.retirements(),
            revisions,
            remote: None,
            copies: None,
        }
    }

    #[must_use]
    pub const fn genesis(&self) -> &Genesis {
        &self.trust.genesis
    }

    /// Returns the latest roster that is known.
    #[must_use]
    pub const fn cluster(&self) -> &ClusterRecord {
        &self.cluster
    }

    /// Returns the verified orders that changed the cluster since the genesis. A holder has none.
    #[must_use]
    pub const fn chain(&self) -> &RosterChain {
        &self.revisions.chain
    }

    /// Returns the end of the grant; `None` for copies.
    #[must_use]
    pub fn expires(&self) -> Option<UnixMillis> {
        self.remote.as_ref().map(|remote| remote.grant.lock().0.grant.not_after)
    }

    /// Returns the coordinator's client; `None` for copies.
    #[must_use]
    pub fn api(&self) -> Option<&ApiClient> {
        self.remote.as_ref().map(|remote| &remote.client)
    }

    pub(super) fn is_officers(&self) -> bool {
        self.remote.as_ref().is_some_and(|remote| matches!(remote.grant.lock().0.grant.asker, Asker::Officer(_)))
    }

    /// Returns whether a running cluster answers.
    #[must_use]
    pub const fn is_live(&self) -> bool {
        self.remote.is_some()
    }

    /// Makes a call of these nodes, or of all if there are none. Each reply is signed by its node for this very call.
    ///
    /// # Errors
    /// [`AuditError::Refused`] or [`AuditError::NobodyHeard`] if no node replies.
    pub async fn call(&self, call: &AuditCall, nodes: &[NodeId]) -> Result<Answers<AuditReply>, AuditError> {
        let mut results = BTreeMap::new();
        if let Some(remote) = &self.remote {
            let mut asked = self.cluster.node_ids();
            asked.retain(|node| nodes.is_empty() || nodes.contains(node));
            results = remote.call(&self.cluster, call, &asked).await?;
        }
        if let Some(copies) = &self.copies {
            match copies.call(call, nodes).await {
                Err(AuditError::NeedsCluster) if self.is_live() => {}
                copied => {
                    for (node, copy) in copied? {
                        let both = joined(copy, results.remove(&node));
                        results.insert(node, both);
                    }
                }
            }
        }
        gather(results)
    }

    /// Returns a cosigned checkpoint of a log with the inclusion proofs of entries. The caller verifies both.
    pub async fn prove(&self, log: LogId, positions: &[u64]) -> Result<Proofs, AuditError> {
        let answers = self.call(&AuditCall::Prove { log, positions: positions.to_vec() }, &[log.node]).await?;
        let Answers { mut heard, unheard } = answers.filter_map(|reply| match reply {
            AuditReply::Proofs(proofs) if proofs.log == log && proofs.proofs.len() == positions.len() => Some(proofs),
            _ => None,
        });
        heard.pop().map(|(_, proofs)| proofs).ok_or(AuditError::NobodyHeard(unheard))
    }

    /// Counts each log's entries by kind, in buckets that start at `from`. The period and the bucket are extended to
    /// whole minutes. Every officer may count.
    pub async fn counts(&self, from: UnixMillis, to: UnixMillis, bucket_millis: u64) -> Result<Counted, AuditError> {
        let up = |millis: u64| millis.div_ceil(BUCKET_MILLIS_MIN).saturating_mul(BUCKET_MILLIS_MIN);
        let (from, to) = (from.minus(from.0 % BUCKET_MILLIS_MIN), UnixMillis(up(to.0)));
        let answers = self.call(&AuditCall::Count { from, to, bucket_millis: up(bucket_millis.max(1)) }, &[]).await?;
        let answers =
            answers.filter_map(|reply| if let AuditReply::Counts(counts) = reply { Some(counts) } else { None });
        let (mut tally, mut logs) = (Tally::default(), BTreeMap::new());
        for (node, counts) in answers.heard {
            for counts in counts.into_iter().filter(|counts| self.is_log_of(node, counts.state.log)) {
                logs.insert(counts.state.log, counts.counts);
                tally.add(counts.state);
            }
        }
        for (node, reason) in answers.unheard {
            tally.fail(self.cluster.log_of(node), reason);
        }
        let coverage = self.coverage(tally, Some(from));
        Ok(Counted { logs: logs.into_iter().collect(), coverage, threshold: self.cluster.threshold })
    }

    /// Reads each node's registry.
    pub async fn state(&self, read: Read) -> Result<Answers<Option<View>>, AuditError> {
        let answers = self.call(&AuditCall::State(read), &[]).await?;
        Ok(answers.filter_map(|reply| if let AuditReply::View(view) = reply { Some(view) } else { None }))
    }

    /// Returns the reply that f + 1 nodes sign. It asks only that many at first, because a national registry has gigabytes.
    pub(super) async fn agreed(&self, call: &AuditCall) -> Result<Option<AuditReply>, AuditError> {
        /// Nodes differ while an entry is being applied.
        const ATTEMPTS: usize = 4;
        let needed = usize::from(self.cluster.liars) + 1;
        let few: Vec<NodeId> = self.cluster.node_ids().into_iter().take(needed).collect();
        for attempt in (0..ATTEMPTS).filter(|_| self.is_live()) {
            let heard = match self.call(call, if attempt == 0 { &few[..] } else { &[] }).await {
                Ok(answers) => answers.heard,
                Err(AuditError::NobodyHeard(_)) => continue,
                Err(error) => return Err(error),
            };
            let replies = || heard.iter().map(|(_, reply)| reply).filter(|reply| **reply != AuditReply::View(None));
            if let Some(reply) = replies().find(|reply| replies().filter(|other| other == reply).count() >= needed) {
                return Ok(Some(reply.clone()));
            }
        }
        Ok(None)
    }

    /// Reads the registry as [`Self::agreed`] does.
    pub(super) async fn agreed_view(&self, read: Read) -> Result<Option<View>, AuditError> {
        let reply = self.agreed(&AuditCall::State(read)).await?;
        Ok(if let Some(AuditReply::View(view)) = reply { view } else { None })
    }

    /// Asks each site to describe itself.
    pub async fn facts(&self) -> Result<Answers<SiteFacts>, AuditError> {
        let answers = self.call(&AuditCall::Facts, &[]).await?;
        Ok(answers.filter_map(|reply| if let AuditReply::Facts(facts) = reply { Some(*facts) } else { None }))
    }

    /// Returns the valid proofs of origin for at most 100 keys. A proof verifies itself, so the first node that has it
    /// is enough.
    pub(super) async fn origin_proofs(&self, mut keys: BTreeMap<KeyHandle, OwnedKey<'_>>) -> Vec<OriginProof> {
        let (mut valid, nodes) = (Vec::new(), self.cluster.node_ids());
        // Usually the first node has them all.
        for asked in [&nodes[..1], &nodes[1..]] {
            let proofs = match self.copies.as_ref().filter(|_| !self.is_live()) {
                _ if keys.is_empty() => break,
                Some(copies) => keys.keys().flat_map(|handle| copies.origin_proofs(*handle)).collect(),
                None => {
                    let call = AuditCall::State(Read::OriginProofs(keys.keys().copied().collect()));
                    let heard = self.call(&call, asked).await.map(|answers| answers.heard).unwrap_or_default();
                    let proofs = |(_, reply)| {
                        if let AuditReply::View(Some(View::OriginProofs(proofs))) = reply { proofs } else { Vec::new() }
                    };
                    Vec::from_iter(heard.into_iter().flat_map(proofs))
                }
            };
            for proof in proofs {
                if let Some(&OwnedKey { credential, holder, key }) = keys.get(&proof.credential)
                    && verify_origin(&self.revisions.records, &proof, (credential, holder), key).is_ok()
                {
                    keys.remove(&proof.credential);
                    valid.push(proof);
                }
            }
        }
        valid
    }

    /// Returns true for a log of one of this node's stores. A node may answer for no other.
    pub(super) fn is_log_of(&self, node: NodeId, log: LogId) -> bool {
        log.node == node && self.cluster.log_key(log).is_some()
    }

    pub(super) fn coverage(&self, mut tally: Tally, from: Option<UnixMillis>) -> Coverage {
        if let Some(copies) = &self.copies {
            // A copy that fails is damaged, which is worse than a site that was left out.
            for (log, reason) in Vec::from_iter(tally.failed.extract_if(.., |_, _| !self.is_live())) {
                let checkpoint = Checkpoint { size: 0, root: Sha256::new([0; 32]) };
                let gaps = vec![Gap::Unreadable { from: 0, to: copies.size(log), reason }];
                tally.add(LogState { log, checkpoint, first_at: None, gaps });
            }
            tally.heard.values_mut().for_each(|state| state.gaps.extend(copies.unwitnessed(state.log)));
        }
        for (order, before) in self.revisions.orders().iter().zip(&self.revisions.records) {
            if begins_recovery(order) && from.is_none_or(|from| from < order.body.not_after) {
                tally.note_recovery(before, order.body.not_after);
            }
        }
        let is_outdated = self.remote.as_ref().is_some_and(|remote| remote.is_roster_outdated(&self.cluster));
        tally.coverage(&self.cluster, &self.retirements, from, is_outdated)
    }
}

impl fmt::Debug for Auditor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Auditor").field("expires", &self.expires()).finish_non_exhaustive()
    }
}

/// Joins the reply of a site's copies with the site's own. Of a log that both have, the copy counts.
fn joined(
    copy: Result<AuditReply, Unanswered>,
    live: Option<Result<AuditReply, Unanswered>>,
) -> Result<AuditReply, Unanswered> {
    use AuditReply::{Counts, LastSignatures, Pages};

    match (copy, live) {
        (Ok(Pages(copied)), Some(Ok(Pages(own)))) => Ok(Pages([copied, own].concat())),
        (Ok(Counts(copied)), Some(Ok(Counts(mut own)))) => {
            own.retain(|own| copied.iter().all(|copy| copy.state.log != own.state.log));
            Ok(Counts([copied, own].concat()))
        }
        (Ok(LastSignatures(copied)), Some(Ok(LastSignatures(own)))) => {
            Ok(LastSignatures(copied.into_iter().zip(own).map(|(one, other)| one.max(other)).collect()))
        }
        (Err(_) | Ok(LastSignatures(_)), Some(own)) => own,
        (copy, _) => copy,
    }
}

fn officers_grant(genesis: &Genesis, officer: &OfficerKey) -> Result<(SignedGrant, LocalKey), AuditError> {
    let (grant, key) = draft(genesis, Asker::Officer(officer.officer().id.clone()), OFFICER_GRANT_MILLIS_MAX)?;
    Ok((SignedGrant { signature: officer.sign_grant(&grant)?, grant, certificates: Vec::new() }, key))
}

fn draft(genesis: &Genesis, asker: Asker, life_millis: u64) -> Result<(Grant, LocalKey), AuditError> {
    let (key, not_before) = (LocalKey::generate(KeyKind::Ed25519)?, now());
    let not_after = not_before.plus(life_millis);
    Ok((Grant { cluster: genesis.cluster(), asker, key: key.public(), not_before, not_after }, key))
}
