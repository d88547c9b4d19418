//! Drives one [`Signing`] to its end.

use std::pin::pin;
use std::sync::Arc;

use tokio::sync::{SemaphorePermit, mpsc};
use tokio::time::{Instant, sleep_until, timeout};
use warifu_coordinator_core::{Effect, Job, NodeNote, SignFailure, Signed, Signing, limits::ATTEMPTS_MAX};
use warifu_protocol::{CredentialId, NodeId};

use crate::limits::{RSA_LINE_DEADLINE, RSA_TURN_MAX};
use crate::metrics::Purpose;
use crate::nodes::{Answered, Nodes, Queued};

/// Answers to one job that wait for their reader, who takes each in milliseconds; one that does not fit is lost, as if
/// the node had been silent.
const ANSWERS_MAX: usize = ATTEMPTS_MAX as usize * NodeId::MAX as usize;

const NO_TURN: &str = "more RSA documents are queued at this coordinator than the nodes can sign in that time";

/// Gathers one signature within the core's deadline, which for RSA begins when it has its turn. `outdated` is worked
/// on only while there are too few signers; when it ends, the job's view is stale.
pub(crate) async fn gather(
    nodes: &Arc<Nodes>,
    credential: CredentialId,
    job: Job,
    outdated: impl Future<Output = ()>,
) -> Result<Signed, SignFailure> {
    let (started, purpose, algorithm) = (Instant::now(), Purpose::of(job.work()), job.algorithm());
    let outcome = run(nodes, credential, job, outdated).await;
    nodes.metrics.observe_signing(purpose, algorithm, outcome.as_ref(), started.elapsed());
    outcome
}

async fn rsa_turn(nodes: &Nodes) -> Result<SemaphorePermit<'_>, SignFailure> {
    let turn = nodes.rsa_turns.take(|group| nodes.fleet.lock().announce_without_nonces(group, nodes.clock.now()));
    timeout(RSA_LINE_DEADLINE, turn).await.map_err(|_| SignFailure::Unavailable {
        threshold: nodes.facts.threshold.0,
        attempts: 0,
        millis: RSA_LINE_DEADLINE.as_millis() as u64,
        refusals: vec![NO_TURN.to_owned()],
    })
}

async fn run(
    nodes: &Arc<Nodes>,
    credential: CredentialId,
    job: Job,
    outdated: impl Future<Output = ()>,
) -> Result<Signed, SignFailure> {
    let mut outdated = pin!(outdated);
    let mut turn = if job.is_costly() { Some(rsa_turn(nodes).await?) } else { None };
    let turn_ends = Instant::now() + RSA_TURN_MAX;
    let (sender, mut answers) = mpsc::channel(ANSWERS_MAX);
    let suite = job.suite();
    let mut signing = Signing::new(job, nodes.rules(), nodes.clock.now());
    loop {
        let now = nodes.clock.now();
        if signing.wants_signers(now) {
            let mut fleet = nodes.fleet.lock();
            signing.launch(&mut fleet, now, &mut rand::thread_rng());
            if fleet.has_low_pool(now) {
                nodes.pools_used.notify_waiters();
            }
        }
        while let Some(effect) = signing.poll_effect() {
            match effect {
                Effect::Send { attempt, node, item } => {
                    if !nodes.enqueue(node, Queued { attempt, item, answers: sender.clone() }) {
                        nodes.fleet.lock().items_dropped(node, 1);
                        signing.handle_failure(attempt, node, now);
                    }
                }
                Effect::Note { node, note } => {
                    nodes.fleet.lock().note(node, now, note);
                    match note {
                        NodeNote::Culprit => {
                            nodes.metrics.count_culprit(node);
                            tracing::warn!(%node, "a node returned an invalid signature share or invalid commitments and is temporarily \
                                 excluded");
                        }
                        NodeNote::Unproved => {
                            nodes.metrics.count_unproved(node);
                            tracing::warn!(%node, "a node did not prove its partial signature after a combined signature was invalid, \
                                 and is temporarily excluded");
                        }
                        NodeNote::Unready { .. } | NodeNote::CommitmentsGone | NodeNote::Slow => {}
                    }
                }
                Effect::Done(outcome) => {
                    if signing.is_key_faulty() {
                        nodes.note_faulty_key(credential);
                    }
                    return outcome;
                }
            }
        }
        if signing.wants_signers(now) {
            continue;
        }
        // Documents whose key's nodes are down must not delay documents of other keys.
        turn.take_if(|_| !signing.is_hopeful() || Instant::now() >= turn_ends);
        if signing.can_work_ahead() {
            // Milliseconds, in which answers wait.
            signing = nodes.rsa_cores.compute(suite, signing).await;
        }
        let due = signing.poll_timeout().map_or_else(Instant::now, |at| nodes.clock.instant(at));
        let due = if turn.is_some() { due.min(turn_ends) } else { due };
        tokio::select! {
            // An answer that has waited here is not late.
            biased;
            Some(Answered { attempt, node, answer }) = answers.recv() => match answer {
                Some(answer) => signing.handle_answer(attempt, node, answer, nodes.clock.now()),
                None => signing.handle_failure(attempt, node, nodes.clock.now()),
            },
            () = &mut outdated, if signing.is_short_of_signers() => return Err(SignFailure::ViewStale),
            () = sleep_until(due) => signing.handle_timeout(nodes.clock.now()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::future::{join_all, pending};
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;
    use warifu_coordinator_core::GroupKey;
    use warifu_coordinator_core::limits::SIGNING_DEADLINE_MILLIS;
    use warifu_protocol::{Epoch, Threshold};
    use warifu_threshold::rsa::{Members, SiteSet};

    use super::*;
    use crate::nodes::testing::Away;

    #[tokio::test]
    async fn rsa_queue_wait_is_bounded_despite_silent_sites() {
        let mut rng = StdRng::seed_from_u64(1);
        let members = Members::new(2, SiteSet::new(&[1, 2, 3]).expect("sites")).expect("members");
        let state = warifu_testkit::trial_key(0).deal(members, &mut rng).order.check(1);
        let key = GroupKey::parse(&state.expect("a dealing").encode(), Threshold(2)).expect("a key");
        let credential = CredentialId::new([1; 16]);
        let job = Job::key_test(credential, b"a line".to_vec(), Epoch(1), Arc::new(key));
        // With so many turns free: how many signatures never had one, when the last was given up, and how many were
        // asked of no node.
        let with_turns = async |away: Away, free: usize, jobs: u64| {
            let (nodes, started) = (away.sites(3), Instant::now());
            nodes.rsa_turns.keep_only(free);
            let outcomes = join_all((0..jobs).map(|_| gather(&nodes, credential, job.clone(), pending()))).await;
            let in_line = outcomes
                .iter()
                .filter(|end| matches!(end, Err(SignFailure::Unavailable { refusals, .. }) if refusals == &[NO_TURN]));
            let unasked =
                outcomes.iter().filter(|end| matches!(end, Err(SignFailure::Unavailable { attempts: 0, .. })));
            (in_line.count(), started.elapsed(), unasked.count())
        };
        let more_than_whole_turns = RSA_LINE_DEADLINE.as_secs() / RSA_TURN_MAX.as_secs() + 2;
        let (one, none, hopeless) = tokio::join!(
            with_turns(Away::Silent, 1, 3),
            with_turns(Away::Silent, 0, 3),
            with_turns(Away::Unreachable, 1, more_than_whole_turns)
        );
        assert_eq!((one.0, none.0, hopeless.0), (0, 3, 0));
        assert_eq!((one.2, none.2), (0, 3));
        assert!(one.1 > Duration::from_millis(SIGNING_DEADLINE_MILLIS) + RSA_TURN_MAX, "{one:?}");
    }
}
