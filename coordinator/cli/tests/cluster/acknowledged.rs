//! No signature begins after a stop is acknowledged. Tests a revocation and a closed session under load, with one node
//! partitioned and a rogue coordinator that withholds earlier signature shares.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::Instant;
use warifu_api::StopReportState;
use warifu_client::terminal;
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::limits::{NONCE_LIFE_MILLIS, RSA_REQUEST_AGE_MILLIS_MAX};
use warifu_protocol::wire::{NotYet, SignAnswer};
use warifu_protocol::{NodeId, OrderCommand, Policy, Refusal};
use warifu_testkit::{ensure_eq, node, until};
use warifu_trial::cluster::{Call, Holder, LocalCluster};

use crate::cluster::commands::until_all_applied;
use crate::cluster::hammer::{Hammer, RSA_AHEAD_MILLIS, SharedSession};
use crate::cluster::partition::Partition;
use crate::cluster::rogue_coordinator::{Begun, RogueCoordinator};
use crate::cluster::{ALONE, Running};

const NODES: u8 = 5;
const THRESHOLD: u8 = 3;
const COORDINATORS: u8 = 2;
/// The node that is cut off.
const LOST: u8 = 5;
/// Signatures that are begun and kept back: half are tried after the acknowledgement, half after the end.
const HOARD: usize = 8;
/// Documents that a platform may have signed in one session: more than it can ask for here.
const SIGNATURES: u32 = 10_000;
const CALL: Duration = Duration::from_secs(20);

/// A holder whose session is hammered and whose signatures are hoarded until it is stopped.
struct Victim {
    algorithm: KeyAlgorithm,
    session: Arc<SharedSession>,
    hammer: Hammer,
    hoarder: RogueCoordinator,
    hoard: Vec<Begun>,
    /// When the first hoarded signature was begun.
    hoarded: Option<Instant>,
}

impl Victim {
    async fn at_work(run: &Running, holder: &Holder, algorithm: KeyAlgorithm, file: &str) -> anyhow::Result<Self> {
        let session = log_in(run, holder, file).await?;
        let hammer = hammer(run, holder, &session)?;
        let view = run.cluster.client(LocalCluster::CLIENT_CA, CALL)?.credential(holder.credential).await?;
        let hoarder = RogueCoordinator::take_over(&run.cluster, 1, view)?;
        Ok(Self { algorithm, session, hammer, hoarder, hoard: Vec::new(), hoarded: None })
    }

    async fn begin(&self, signers: &[NodeId]) -> anyhow::Result<Begun> {
        self.hoarder.begin(&self.session.lasting_request(self.algorithm)?, signers).await
    }

    /// Begins signatures that lack nothing but the share of the node that is cut off, or of one that is not.
    async fn hoard(&mut self, count: usize) -> anyhow::Result<()> {
        let sets = [[1, 2, LOST], [3, 4, LOST], [1, 3, LOST], [1, 2, 3]];
        self.hoarded = Some(Instant::now());
        for set in sets.iter().cycle().take(count) {
            let signers = set.map(node);
            let mut begun = self.begin(&signers).await?;
            self.hoarder.ask(&mut begun, &signers[..2]).await;
            ensure!(begun.said.is_empty(), "shares are given before the stop: {:?}", begun.said);
            self.hoard.push(begun);
        }
        Ok(())
    }

    /// Returns true if the hoarded signatures may be too old for the nodes to complete.
    fn hoard_may_have_expired(&self) -> bool {
        let life = Duration::from_millis(match self.algorithm {
            KeyAlgorithm::Rsa => RSA_AHEAD_MILLIS + RSA_REQUEST_AGE_MILLIS_MAX,
            KeyAlgorithm::Ed25519 => NONCE_LIFE_MILLIS,
        });
        self.hoarded.is_some_and(|hoarded| hoarded.elapsed() > life)
    }

    /// Asks everybody for what the first `count` hoarded signatures lack, and for signatures that are begun anew by
    /// every t of the nodes. Returns how many signatures come of the hoarded and of the new ones, and what was said of
    /// the hoarded ones.
    async fn finish(&mut self, count: usize) -> anyhow::Result<(usize, usize, Vec<(NodeId, SignAnswer)>)> {
        let all: Vec<NodeId> = (1..=NODES).map(node).collect();
        let (mut old, mut said) = (0, Vec::new());
        for mut begun in self.hoard.drain(..count) {
            self.hoarder.ask(&mut begun, &all).await;
            old += usize::from(self.hoarder.finish(&begun)?.is_some());
            said.extend(begun.said);
        }
        let mut new = 0;
        for a in 1..=NODES {
            for b in a + 1..=NODES {
                for c in b + 1..=NODES {
                    let mut begun = self.begin(&[a, b, c].map(node)).await?;
                    self.hoarder.ask(&mut begun, &all).await;
                    new += usize::from(self.hoarder.finish(&begun)?.is_some());
                    let says_why = begun.said.values().all(|answer| matches!(answer, SignAnswer::Refused(_)));
                    ensure!(says_why, "whoever gives no share says why: {:?}", begun.said);
                }
            }
        }
        Ok((old, new, said))
    }
}

async fn log_in(run: &Running, holder: &Holder, file: &str) -> anyhow::Result<Arc<SharedSession>> {
    Ok(SharedSession::new(run.log_in(holder, file, SIGNATURES).await?))
}

/// Two platforms with one session, each at a coordinator of its own.
fn hammer(run: &Running, holder: &Holder, session: &Arc<SharedSession>) -> anyhow::Result<Hammer> {
    let clients = (0..usize::from(COORDINATORS)).map(|place| Ok(run.cluster.client_of(place, holder.client, CALL)?));
    Ok(Hammer::start(session, clients.collect::<anyhow::Result<_>>()?))
}

#[tokio::test(flavor = "multi_thread")]
async fn no_signature_after_completed_stop() -> anyhow::Result<()> {
    let _alone = ALONE.lock().await;
    let (directory, mut options) = Running::options(NODES, THRESHOLD)?;
    // What is hoarded is not to fail for its age.
    options.policy = Policy { session_signatures_max: SIGNATURES, ..crate::cluster::patient() };
    let cluster = LocalCluster::found_with_coordinators(&options, COORDINATORS)?;
    let partition = Partition::around(&cluster, node(LOST), usize::from(COORDINATORS)).await?;
    let mut run = Running::start(cluster, directory).await?;

    let revoked = run.holder("revoked", "Medical Doctor").await?;
    let bystander = run.holder("bystander", "Medical Doctor").await?;
    run.algorithm = KeyAlgorithm::Ed25519;
    let closed = run.holder("closed", "Dentist").await?;
    let with_nonces = run.holder("with-nonces", "Dentist").await?;
    let mut victims = [
        Victim::at_work(&run, &revoked, KeyAlgorithm::Rsa, "revoked.json").await?,
        Victim::at_work(&run, &closed, KeyAlgorithm::Ed25519, "closed.json").await?,
        Victim::at_work(&run, &with_nonces, KeyAlgorithm::Ed25519, "with-nonces.json").await?,
    ];
    let untouched = log_in(&run, &bystander, "bystander.json").await?;
    for victim in &victims {
        until("documents are signed", async || Ok(victim.hammer.signed() > 10)).await?;
    }

    // The node must know the sessions before it is cut off.
    until_all_applied(&run.cluster).await?;
    // Nobody reaches the node any more but the hoarder, which knows the node's own address.
    partition.cut();
    let operations = run.cluster.client(LocalCluster::CLIENT_OPERATIONS, CALL)?;
    let is_lost = async || {
        let status = operations.status().await?;
        Ok(status.nodes.iter().any(|report| report.node == node(LOST) && report.unreachable.is_some()))
    };
    until("the node is lost to the coordinators", is_lost).await?;
    let hoarder = &victims[0].hoarder;
    let lost_at = hoarder.status(node(LOST)).await?.applied;
    for victim in &victims {
        let before = victim.hammer.signed();
        until("signing goes on without it", async || Ok(victim.hammer.signed() > before + 10)).await?;
    }
    // RSA requests expire soonest, so they are hoarded last.
    for victim in victims.iter_mut().rev() {
        victim.hoard(HOARD).await?;
    }

    let ca = run.cluster.client(LocalCluster::CLIENT_CA, CALL)?;
    let clinic = run.cluster.client(closed.client, CALL)?;
    let answers = [
        run.cluster.order(OrderCommand::Revoke { credential: with_nonces.credential }, None).await?,
        run.cluster.order(OrderCommand::Revoke { credential: revoked.credential }, None).await?,
        clinic
            .close_session(&terminal::close(victims[1].session.id(), &victims[1].session.open().file.secret.key)?)
            .await?,
    ];
    let acknowledged = Instant::now();
    let mut stops = Vec::new();
    for answer in answers {
        let report = answer.stop.context("it is a stop")?;
        ensure!(report.state == StopReportState::Draining, "four of five nodes obey: {report:?}");
        stops.push(report.stop);
    }

    // Shares that were given before may be completed for a while: that is what draining means, and shows that the
    // hoarder knows its trade.
    for victim in &mut victims {
        let (old, new, said) = victim.finish(HOARD / 2).await?;
        ensure!(
            old > 0 || victim.hoard_may_have_expired(),
            "the node that is cut off completes what was begun: {said:?}"
        );
        ensure!(new == 0, "{new} signatures began after the acknowledgement");
    }

    for stop in &stops {
        until("over", async || Ok(ca.stop(*stop).await?.state == StopReportState::Done)).await?;
        let missing = ca.stop(*stop).await?.missing;
        ensure!(missing.iter().map(|missing| missing.node).eq([node(LOST)]), "{missing:?}");
    }
    let done = Instant::now();
    ensure_eq!(
        victims[0].hoarder.status(node(LOST)).await?.applied,
        lost_at,
        "the log does not reach the node that is cut off"
    );
    for victim in &mut victims {
        let (old, new, said) = victim.finish(HOARD / 2).await?;
        ensure!((old, new) == (0, 0), "{old} hoarded and {new} new signatures appeared after the stop was done");
        let lost: Vec<&SignAnswer> =
            said.iter().filter(|(signer, _)| *signer == node(LOST)).map(|(_, answer)| answer).collect();
        // It never heard of the stop; it has forgotten the nonces, and a request for RSA is too old.
        let is_dead = |answer: &&SignAnswer| match victim.algorithm {
            KeyAlgorithm::Rsa => matches!(answer, SignAnswer::Refused(Refusal::SigningTimeSkew { .. })),
            KeyAlgorithm::Ed25519 => matches!(answer, SignAnswer::NotYet { reason: NotYet::NonceUnknown, .. }),
        };
        ensure!(!lost.is_empty() && lost.iter().all(is_dead), "{said:?}");
        until("platforms are refused", async || Ok(victim.hammer.refused_since(done) > 5)).await?;
    }
    let going_on = hammer(&run, &bystander, &untouched)?;
    going_on.sign_on(6).await?;
    going_on.end().await;

    // Back again, the node obeys too.
    partition.heal();
    for stop in &stops {
        until("all five obey", async || Ok(ca.stop(*stop).await?.receipts.len() == usize::from(NODES))).await?;
    }
    for victim in victims {
        for Call { scheduled, ended, .. } in victim.hammer.end().await.into_iter().filter(|call| call.outcome.is_ok()) {
            ensure!(
                scheduled < acknowledged,
                "a signature began {:?} after the acknowledgement",
                scheduled - acknowledged
            );
            ensure!(ended < done, "a signature appeared {:?} after the stop was done", ended - done);
        }
    }
    Ok(())
}
