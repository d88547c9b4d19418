//! Orders for RSA keys that the nodes of a real cluster generate, and the wait for them.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::{Instant, sleep};
use warifu_desk::inbox::{Inbox, Scope};
use warifu_desk::orders::await_generated;
use warifu_desk::{Desk, NewKeys, Request, Silent, StopWait};
use warifu_protocol::Enrolment;
use warifu_protocol::generation::GenerationStatus;
use warifu_testkit::Wait;
use warifu_threshold::rsa::KeySize;
use warifu_trial::cluster::LocalCluster;

use crate::site::numbered_holder;

const CALL_DEADLINE: Duration = Duration::from_secs(60);
/// The time for which the queue may show no change: more than its wait for refreshes, or the pause after three void
/// attempts. A key has no deadline, because its search takes a random time.
const STANDSTILL_MAX: Duration = Duration::from_secs(420);
const POLL: Duration = Duration::from_millis(250);

/// Has officers approve the orders that wait in the inbox after a change of the nodes. Returns the number of their keys.
pub(crate) async fn approve_again(cluster: &LocalCluster) -> anyhow::Result<u32> {
    let inbox = Inbox::open(&cluster.desk(CALL_DEADLINE)).await?;
    let wait = Wait::at_most(CALL_DEADLINE).every(POLL);
    let mut most = 0;
    loop {
        match inbox.sites().waiting_keys().await {
            Some(waiting) if waiting.count == 0 => return Ok(most),
            Some(waiting) => most = waiting.count.max(most),
            None => {}
        }
        for item in inbox.list(Scope::Open).await?.into_iter().filter(|item| item.is_redraft) {
            let class = item.command().context("an open entry has its order")?.class();
            let officers = cluster.officers.approvers(&inbox.desk().cluster, class);
            if let Some(officer) = officers.into_iter().find(|key| item.may_approve(key.officer())) {
                inbox.approve(&[item], officer, StopWait::No, &Silent).await?;
            }
        }
        wait.pause().await.context("keys still wait for a new approval")?;
    }
}

/// Keys that were ordered while the queue was empty.
pub(crate) struct OrderedKeys {
    desk: Desk,
    pub(crate) enrolments: Vec<Enrolment>,
    /// The void attempts that were seen since.
    pub(crate) void_attempts: u32,
    generated_before: u64,
    seen: GenerationStatus,
}

impl OrderedKeys {
    /// Orders keys for new holders.
    pub(crate) async fn order(cluster: &LocalCluster, count: u32, size: KeySize) -> anyhow::Result<Self> {
        let enrolment = |_| Ok(numbered_holder("joint", rand::random::<u32>().into())?.enrolment());
        let enrolments = (0..count).map(enrolment).collect::<anyhow::Result<Vec<_>>>()?;
        let desk = cluster.desk(CALL_DEADLINE).refreshed().await?;
        let seen = desk.sites()?.client().generation().await?.context("no node reports on key generation")?;
        cluster.officers.carry_out(&desk, Request::Enrol(enrolments.clone(), NewKeys::RsaAtSites(size))).await?;
        Ok(Self { desk, enrolments, void_attempts: 0, generated_before: seen.generated, seen })
    }

    /// As [`Self::order`], and waits until the nodes search for the first key.
    pub(crate) async fn begin(cluster: &LocalCluster, count: u32, size: KeySize) -> anyhow::Result<Self> {
        let mut keys = Self::order(cluster, count, size).await?;
        let before = keys.generated_before;
        keys.until(|status| status.batches > Some(0) || status.generated > before).await?;
        Ok(keys)
    }

    /// Waits until a node has generated the keys.
    pub(crate) async fn until_generated(&mut self) -> anyhow::Result<()> {
        let all = self.generated_before + self.enrolments.len() as u64;
        self.until(|status| status.generated >= all).await
    }

    /// Waits until the queue is empty, and verifies the proofs of origin.
    pub(crate) async fn finish(&mut self) -> anyhow::Result<()> {
        self.until(|status| status.queued == 0).await?;
        Ok(await_generated(self.desk.sites()?, &self.enrolments, &Silent).await?)
    }

    async fn until(&mut self, is_there: impl Fn(&GenerationStatus) -> bool) -> anyhow::Result<()> {
        let void = |status: &GenerationStatus| status.void.as_ref().map_or(0, |void| void.count);
        let place = |status: &GenerationStatus| (status.generated, void(status), status.batches);
        let mut advanced = Instant::now();
        loop {
            // The node that answers may be behind the one that answered before.
            if let Ok(Some(status)) = self.desk.sites()?.client().generation().await {
                if place(&status) > place(&self.seen) {
                    self.void_attempts += void(&status).saturating_sub(void(&self.seen));
                    (self.seen, advanced) = (status.clone(), Instant::now());
                }
                if is_there(&status) {
                    return Ok(());
                }
            }
            ensure!(advanced.elapsed() < STANDSTILL_MAX, "the generation of RSA keys stands still: {:?}", self.seen);
            sleep(POLL).await;
        }
    }
}
