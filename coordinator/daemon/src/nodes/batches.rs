//! Batching of the signing items for one node.

use std::sync::Arc;

use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};
use warifu_coordinator_core::{AttemptId, Commitments, MonotonicMillis, NodeNote};
use warifu_protocol::NodeId;
use warifu_protocol::limits::SIGN_BATCH_MAX;
use warifu_protocol::transport::Role;
use warifu_protocol::wire::{FreshCommitments, SignAnswer, SignCall, SignItem, SignReply};

use super::call::CallFailure;
use super::fleet::{Nodes, encode};
use crate::clock::micros_since;
use crate::limits::{BATCH_WINDOW, NODE_CALLS_MAX, SIGN_CALL_DEADLINE};

/// One item, and where its answer goes.
pub(crate) struct Queued {
    pub(crate) attempt: AttemptId,
    pub(crate) item: SignItem,
    pub(crate) answers: mpsc::Sender<Answered>,
}

/// A node's answer to one item; none if the call failed.
pub(crate) struct Answered {
    pub(crate) attempt: AttemptId,
    pub(crate) node: NodeId,
    pub(crate) answer: Option<SignAnswer>,
}

/// Takes items of one node's queue and sends them in batches, a few calls at a time.
pub(super) async fn serve(nodes: Arc<Nodes>, node: NodeId, mut queue: mpsc::Receiver<Queued>) {
    let calls = Arc::new(Semaphore::new(NODE_CALLS_MAX));
    while let Some(first) = queue.recv().await {
        let mut batch = vec![first];
        wait_for_rest_of_call(&nodes, node, &mut queue, &mut batch).await;
        // Items that already have their signers reach the queue within one scheduler turn.
        tokio::task::yield_now().await;
        let is_idle = calls.available_permits() == NODE_CALLS_MAX;
        let until = Instant::now() + BATCH_WINDOW;
        while batch.len() < SIGN_BATCH_MAX {
            let next =
                if is_idle { queue.try_recv().ok() } else { timeout_at(until, queue.recv()).await.ok().flatten() };
            match next {
                Some(queued) => batch.push(queued),
                None => break,
            }
        }
        let permit = Arc::clone(&calls).acquire_owned().await.expect("the semaphore is never closed");
        while batch.len() < SIGN_BATCH_MAX {
            match queue.try_recv() {
                Ok(queued) => batch.push(queued),
                Err(_) => break,
            }
        }
        // Skip items whose signature is already complete.
        let before = batch.len();
        batch.retain(|queued| !queued.answers.is_closed());
        nodes.fleet.lock().items_dropped(node, (before - batch.len()) as u64);
        if batch.is_empty() {
            continue;
        }
        let nodes = Arc::clone(&nodes);
        tokio::spawn(async move {
            send(&nodes, node, batch).await;
            drop(permit);
        });
    }
}

/// Takes items for as long as documents of the same call are about to join them.
async fn wait_for_rest_of_call(
    nodes: &Nodes,
    node: NodeId,
    queue: &mut mpsc::Receiver<Queued>,
    batch: &mut Vec<Queued>,
) {
    let more_until = || nodes.fleet.lock().more_items_until(node, nodes.clock.now());
    // The first end counts: sets that follow each other are not to hold one frame back.
    let Some(until) = more_until() else { return };
    while batch.len() < SIGN_BATCH_MAX && more_until() == Some(until) {
        let room = SIGN_BATCH_MAX - batch.len();
        if !timeout_at(nodes.clock.instant(until), queue.recv_many(batch, room)).await.is_ok_and(|taken| taken > 0) {
            return;
        }
    }
}

async fn send(nodes: &Nodes, node: NodeId, batch: Vec<Queued>) {
    let count = batch.len() as u64;
    let asked = nodes.clock.now();
    let started = Instant::now();
    let wanted = nodes.fleet.lock().commitments_beside(node, batch.len(), asked);
    let mut addresses = Vec::with_capacity(batch.len());
    let mut items = Vec::with_capacity(batch.len());
    for Queued { attempt, item, answers } in batch {
        addresses.push((attempt, answers));
        items.push(item);
    }
    let request = encode(&SignCall::SignBatch { items, refill: refill(wanted) });
    let reply: Result<SignReply, CallFailure> = nodes.exchange(node, Role::Sign, request, SIGN_CALL_DEADLINE).await;
    let reply = reply.and_then(|reply| {
        let expected = addresses.len();
        let found = reply.answers.len();
        if found == expected {
            Ok(reply)
        } else {
            Err(CallFailure { reason: format!("node {node} returned {found} results for {expected} items") })
        }
    });
    match reply {
        Ok(reply) => {
            nodes.fleet.lock().call_answered(node, count, micros_since(started), nodes.clock.now());
            if reply.answers.iter().any(|answer| !matches!(answer, SignAnswer::NotYet { .. } | SignAnswer::Refused(_)))
            {
                let mut contacts = nodes.contacts.lock();
                let contact = contacts.entry(node).or_default();
                (contact.signed, contact.fails_probes) = (Some(nodes.clock.now()), false);
            }
            for ((attempt, answers), answer) in addresses.into_iter().zip(reply.answers) {
                nodes.metrics.count_answer(node, &answer);
                // The receiver is gone if the signature is already complete.
                let _ = answers.try_send(Answered { attempt, node, answer: Some(answer) });
            }
            keep_commitments(nodes, node, asked, wanted, reply.commitments);
        }
        Err(failure) => {
            tracing::debug!(%node, %failure, items = count, "a batch failed");
            {
                let mut fleet = nodes.fleet.lock();
                fleet.call_failed(node, count, nodes.clock.now());
                fleet.add_commitments(node, asked, wanted, Vec::new());
            }
            for (attempt, answers) in addresses {
                nodes.metrics.count_failure(node);
                let _ = answers.try_send(Answered { attempt, node, answer: None });
            }
        }
    }
}

/// Checks commitments and puts them into the pool.
pub(super) fn keep_commitments(
    nodes: &Nodes,
    node: NodeId,
    asked: MonotonicMillis,
    wanted: usize,
    fresh: Vec<FreshCommitments>,
) {
    let sent = fresh.len().min(wanted);
    let parsed: Vec<_> = fresh.into_iter().take(wanted).filter_map(|one| Commitments::parse(one).ok()).collect();
    let all_good = parsed.len() == sent;
    let mut fleet = nodes.fleet.lock();
    fleet.add_commitments(node, asked, wanted, parsed);
    if !all_good {
        fleet.note(node, nodes.clock.now(), NodeNote::Culprit);
        drop(fleet);
        nodes.metrics.count_culprit(node);
        tracing::warn!(%node, "a node sent invalid nonce commitments and is temporarily excluded");
    }
}

pub(super) fn refill(wanted: usize) -> u16 {
    u16::try_from(wanted).unwrap_or(u16::MAX)
}

#[cfg(test)]
mod tests {
    use frost_ed25519::keys::{IdentifierList, generate_with_dealer};
    use rand::rngs::OsRng;
    use warifu_coordinator_core::limits::SHARED_SET_MILLIS;
    use warifu_coordinator_core::{Effect, GroupKey, Job, Signing};
    use warifu_protocol::{CredentialId, Epoch, NonceId};
    use warifu_threshold::ed25519::NonceHedge;

    use super::*;
    use crate::nodes::testing::Away;

    /// Of a call of three documents at this instant, so many get signers; how many travel in the first one's frame.
    async fn frame_of(nodes: &Nodes, documents: usize, now: MonotonicMillis) -> usize {
        let (_, package) = generate_with_dealer(3, 2, IdentifierList::Default, OsRng).expect("valid sizes");
        let key = GroupKey::parse(&package.serialize().expect("serializes"), nodes.facts.threshold).expect("a key");
        let job = Job::key_test(CredentialId::new([1; 16]), b"a line".to_vec(), Epoch(1), Arc::new(key));
        let fresh = |number| FreshCommitments {
            nonce: NonceId::new([number; 16]),
            commitments: NonceHedge::new(&mut OsRng).draw(&mut OsRng).encoded_commitments().into(),
        };
        for node in nodes.cluster().node_ids() {
            keep_commitments(nodes, node, now, 32, (0..32).map(fresh).collect());
        }
        nodes.fleet.lock().announce(3, nodes.facts.threshold, now);
        let launch = || {
            let mut signing = Signing::new(job.clone(), nodes.rules(), now);
            signing.launch(&mut nodes.fleet.lock(), now, &mut OsRng);
            let Some(Effect::Send { attempt, node, item }) = signing.poll_effect() else { panic!("nobody is asked") };
            (node, Queued { attempt, item, answers: mpsc::channel(1).0 })
        };
        let ((node, first), (sender, mut queue)) = (launch(), mpsc::channel(3));
        let mut batch = vec![first];
        let others = async {
            for _ in 1..documents {
                tokio::time::sleep(BATCH_WINDOW).await;
                assert!(sender.send(launch().1).await.is_ok());
            }
        };
        tokio::join!(wait_for_rest_of_call(nodes, node, &mut queue, &mut batch), others);
        batch.len()
    }

    #[tokio::test]
    async fn frame_leaves_with_last_document_or_on_timeout() {
        // So far ahead that a busy machine does not get there.
        let (nodes, ahead) = (Away::Silent.sites(3), MonotonicMillis(60_000));
        assert_eq!(frame_of(&nodes, 3, ahead).await, 3);
        assert!(nodes.clock.now() < ahead);
        let nodes = Away::Silent.sites(3);
        let now = nodes.clock.now();
        assert_eq!(frame_of(&nodes, 1, now).await, 1);
        assert!(nodes.clock.now().since(now) >= SHARED_SET_MILLIS);
    }
}
