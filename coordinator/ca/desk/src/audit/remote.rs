//! Calls to the nodes through a coordinator, which is trusted with nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use warifu_api::retry::patiently;
use warifu_api::{ApiClient, AuditAnswers, AuditBody};
use warifu_client::clock::now;
use warifu_client::keys::LocalKey;
use warifu_protocol::audit_query::{AuditCall, AuditRefusal, AuditReply, CallBody, SignedCall, SignedGrant};
use warifu_protocol::{Challenge, ClusterRecord, NodeId, ObjectVersion, Sha256};

use super::coverage::Answers;
use super::error::AuditError;

/// Attempts at one call. The first may only fetch the nodes' challenges, and a node may restart or be busy.
const ATTEMPTS_MAX: usize = 4;
/// A node that could not be reached is left out for this long, so that it does not delay every call.
const UNREACHABLE_PAUSE: Duration = Duration::from_secs(30);

/// A grant with its key, and the coordinator to use it through.
pub(super) struct Remote {
    pub(super) client: ApiClient,
    pub(super) grant: Mutex<(SignedGrant, LocalKey)>,
    nodes: Mutex<NodeNotes>,
}

#[derive(Default)]
struct NodeNotes {
    challenges: BTreeMap<NodeId, Challenge>,
    unreachable: BTreeMap<NodeId, (Instant, String)>,
    /// The nodes that have a later roster.
    ahead: BTreeSet<NodeId>,
}

impl Remote {
    pub(super) fn new(client: ApiClient, grant: SignedGrant, key: LocalKey) -> Self {
        Self { client, grant: (grant, key).into(), nodes: Mutex::default() }
    }

    /// Returns whether an honest node has reported a later roster.
    pub(super) fn is_roster_outdated(&self, cluster: &ClusterRecord) -> bool {
        self.nodes.lock().ahead.len() > usize::from(cluster.liars)
    }

    pub(super) async fn call(
        &self,
        cluster: &ClusterRecord,
        call: &AuditCall,
        nodes: &[NodeId],
    ) -> Result<BTreeMap<NodeId, Result<AuditReply, Unanswered>>, AuditError> {
        let mut results = self.skipped(nodes);
        let mut waiting: Vec<NodeId> = nodes.iter().copied().filter(|node| !results.contains_key(node)).collect();
        for _ in 0..ATTEMPTS_MAX {
            if waiting.is_empty() {
                break;
            }
            let body = AuditBody { call: self.sign(call)?, nodes: std::mem::take(&mut waiting) };
            let relayed = patiently(|| self.client.audit(&body)).await?;
            let digest = body.call.digest();
            let mut notes = self.nodes.lock();
            for node in body.nodes {
                let result = match verified_answer(cluster, digest, node, &relayed) {
                    Ok((roster, result)) => {
                        notes.ahead.extend((roster > cluster.roster_version).then_some(node));
                        result.map_err(Unanswered::Refused)
                    }
                    Err(reason) => {
                        notes.unreachable.insert(node, (Instant::now(), reason.clone()));
                        Err(Unanswered::Silent(reason))
                    }
                };
                match &result {
                    Err(Unanswered::Refused(AuditRefusal::ChallengeNeeded { challenge })) => {
                        notes.challenges.insert(node, *challenge);
                        waiting.push(node);
                    }
                    // The client sends a request again when a coordinator fails.
                    Err(Unanswered::Refused(AuditRefusal::Replayed | AuditRefusal::Busy)) => waiting.push(node),
                    Ok(_) | Err(_) => {}
                }
                results.insert(node, result);
            }
        }
        Ok(results)
    }

    /// Returns the nodes that were just unreachable, unless that leaves none to ask.
    fn skipped(&self, nodes: &[NodeId]) -> BTreeMap<NodeId, Result<AuditReply, Unanswered>> {
        let mut notes = self.nodes.lock();
        notes.unreachable.retain(|_, (since, _)| since.elapsed() < UNREACHABLE_PAUSE);
        let skip = |node: &NodeId| Some((*node, Err(Unanswered::Silent(notes.unreachable.get(node)?.1.clone()))));
        let skipped: BTreeMap<_, _> = nodes.iter().filter_map(skip).collect();
        if skipped.len() == nodes.len() { BTreeMap::new() } else { skipped }
    }

    fn sign(&self, call: &AuditCall) -> Result<SignedCall, AuditError> {
        let (nonce, challenges) = (Challenge::new(rand::random()), self.nodes.lock().challenges.clone());
        let body = CallBody { at: now(), nonce, challenges, call: call.clone() }.encode();
        let (grant, key) = &*self.grant.lock();
        let signature = key.sign(&SignedCall::message(&grant.grant, &body))?;
        Ok(SignedCall { grant: grant.clone(), body, signature })
    }
}

/// The reason why a node gave no reply.
pub(super) enum Unanswered {
    Refused(AuditRefusal),
    Silent(String),
}

/// Sorts the nodes' results into replies and reasons.
///
/// # Errors
/// [`AuditError::Refused`] or [`AuditError::NobodyHeard`] if there is no reply.
pub(super) fn gather(
    results: BTreeMap<NodeId, Result<AuditReply, Unanswered>>,
) -> Result<Answers<AuditReply>, AuditError> {
    let (mut answers, mut refused) = (Answers { heard: Vec::new(), unheard: Vec::new() }, None);
    for (node, result) in results {
        match result {
            Ok(reply) => answers.heard.push((node, reply)),
            Err(Unanswered::Silent(reason)) => answers.unheard.push((node, reason)),
            Err(Unanswered::Refused(refusal)) => {
                answers.unheard.push((node, refusal.to_string()));
                if matches!(
                    refusal,
                    AuditRefusal::Refused(_) | AuditRefusal::Forbidden { .. } | AuditRefusal::Expired { .. }
                ) {
                    refused.get_or_insert(refusal);
                }
            }
        }
    }
    if !answers.heard.is_empty() {
        return Ok(answers);
    }
    Err(refused.map_or(AuditError::NobodyHeard(answers.unheard), AuditError::Refused))
}

/// Returns a node's roster version and result, if the coordinator has relayed the node's own answer to this call.
pub(super) fn verified_answer(
    cluster: &ClusterRecord,
    call: Sha256,
    node: NodeId,
    relayed: &AuditAnswers,
) -> Result<(ObjectVersion, Result<AuditReply, AuditRefusal>), String> {
    let Some(answer) = relayed.answers.iter().find(|answer| answer.node == node) else {
        return Err(match relayed.failures.iter().find(|failure| failure.node == node) {
            Some(failure) => format!("the coordinator reports: {}", failure.reason),
            None => "the coordinator left its answer out".to_owned(),
        });
    };
    if cluster.node(node).is_none_or(|entry| answer.verify(cluster.cluster, &entry.identity).is_err()) {
        return Err(
            "its signature does not verify: the coordinator changed the answer, or the roster is outdated".to_owned()
        );
    }
    if answer.body.call != call {
        return Err("the coordinator relayed its answer to another call".to_owned());
    }
    let result = answer.body.decode().ok_or("its answer cannot be decoded")?;
    Ok((answer.body.roster_version, result))
}
