//! Sessions that are opened, used once, closed and tried again, one after the other: the writes of the log under
//! torment.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep};
use warifu_api::{ApiClient, ApiError, StopReport, StopReportState};
use warifu_client::keys::KeyKind;
use warifu_client::terminal::close;
use warifu_protocol::{Genesis, SessionClosing};
use warifu_trial::cluster::{Holder, LocalCluster, OpenSession};

use super::oracle::Oracle;
use super::platform::Platform;

/// Pause between the end of one session and the beginning of the next.
const PAUSE: Duration = Duration::from_millis(200);
/// Pause before a write is tried again.
const RETRY: Duration = Duration::from_millis(100);
/// Time for a session to be opened or closed once the torment is over.
const LAST_DEADLINE: Duration = Duration::from_secs(60);
/// Documents for which a session is opened: one that is signed and one that must not be.
const SIGNATURES: u32 = 2;

/// One write of the log: from the first try to the acknowledgement.
#[derive(Debug, Clone, Copy)]
pub(super) struct Written {
    pub(super) began: Instant,
    pub(super) ended: Instant,
    /// When the last try that failed was begun.
    pub(super) last_failure: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Sessions {
    stop: watch::Sender<bool>,
    running: JoinHandle<anyhow::Result<Vec<Written>>>,
}

/// What a task needs to open sessions without the cluster.
struct Opener {
    genesis: Genesis,
    directory: std::path::PathBuf,
    holder: Holder,
    platform: Platform,
    oracle: Oracle,
}

impl Sessions {
    /// Begins with this physician, who does nothing else.
    pub(super) fn start(
        cluster: &LocalCluster,
        holder: Holder,
        platform: Platform,
        oracle: Oracle,
    ) -> anyhow::Result<Self> {
        let directory = cluster.directory().join("churn");
        std::fs::create_dir_all(&directory)?;
        let opener = Opener { genesis: cluster.genesis().clone(), directory, holder, platform, oracle };
        let (stop, stopped) = watch::channel(false);
        Ok(Self { stop, running: tokio::spawn(Arc::new(opener).run(stopped)) })
    }

    /// Opens no more and waits until all that were opened are closed. The writes, in order.
    pub(super) async fn stop(self) -> anyhow::Result<Vec<Written>> {
        let _ = self.stop.send(true);
        self.running.await.context("the sessions' task panicked")?
    }
}

impl Opener {
    async fn run(self: Arc<Self>, stopped: watch::Receiver<bool>) -> anyhow::Result<Vec<Written>> {
        let (mut writes, mut closings, mut number) = (Vec::new(), JoinSet::new(), 0);
        while !*stopped.borrow() {
            number += 1;
            let opened = self.open(number, stopped.clone()).await;
            let (session, written) = opened.with_context(|| format!("session {number} cannot be opened"))?;
            writes.push(written);
            self.oracle.lock().opened.push(session.session());
            // Whether it is signed is in the oracle; here it only has to be used.
            let _ = self.platform.sign(&session, 1).await;
            closings.spawn(end(self.platform.clone(), self.oracle.clone(), session, number, stopped.clone()));
            while let Some(ended) = closings.try_join_next() {
                ended??;
            }
            sleep(PAUSE).await;
        }
        while let Some(ended) = closings.join_next().await {
            ended??;
        }
        Ok(writes)
    }

    /// Opens a session; what cannot be known to have failed is asked for and tried again.
    async fn open(
        self: &Arc<Self>,
        number: usize,
        stopped: watch::Receiver<bool>,
    ) -> anyhow::Result<(OpenSession, Written)> {
        let path = self.directory.join(format!("session-{number}.json"));
        let (opener, file) = (Arc::clone(self), path.clone());
        // A trial card takes about a second to check its PIN. That is no part of a write, and must not block a thread that
        // also carries the cluster's datagrams.
        let sign =
            move || anyhow::Ok(opener.holder.prepare_login(&opener.genesis, &file, KeyKind::Ed25519, SIGNATURES)?);
        let opening = spawn_blocking(sign).await??;
        let (began, mut patience, mut last_failure) = (Instant::now(), Patience::new(stopped), None);
        for step in number.. {
            let (client, begun) = (self.platform.client(step), Instant::now());
            if let Err(error) = client.open_session(&opening).await
                && client.session(opening.statement.session()).await.is_err()
            {
                last_failure = Some(begun);
                patience.wait(&error).await?;
                continue;
            }
            let written = Written { began, ended: Instant::now(), last_failure };
            return Ok((OpenSession::open(&path, client.clone())?, written));
        }
        unreachable!("a step is never the last")
    }
}

/// Closes a session, waits for as many receipts as it takes, and tries to sign once more.
async fn end(
    platform: Platform,
    oracle: Oracle,
    session: OpenSession,
    number: usize,
    stopped: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let closing = close(session.session(), &session.file.secret.key)?;
    let mut patience = Patience::new(stopped);
    let mut step = number;
    let report = loop {
        match acknowledged(platform.client(step), &closing, &mut patience).await? {
            Ok(report) => break report,
            // Another coordinator may not know of it: it is told as if nobody had been.
            Err(error) => patience.wait(&error).await?,
        }
        step += 1;
    };
    oracle.lock().stopped.push(report);
    if platform.sign(&session, SIGNATURES).await.is_ok() {
        oracle.lock().broken.push(format!("session {} signed after its closing was acknowledged", session.session()));
    }
    Ok(())
}

/// Closes a session by one coordinator and asks it until it has as many receipts as it takes, or fails.
async fn acknowledged(
    client: &ApiClient,
    closing: &SessionClosing,
    patience: &mut Patience,
) -> anyhow::Result<Result<StopReport, ApiError>> {
    let mut told = client.close_session(closing).await.map(|answer| answer.stop);
    loop {
        match told {
            Ok(Some(report)) if is_acknowledged(&report) => return Ok(Ok(report)),
            Ok(Some(report)) => {
                patience.wait(&format!("receipts are missing: {:?}", report.missing)).await?;
                told = client.stop(report.stop).await.map(Some);
            }
            Ok(None) => anyhow::bail!("a session was closed without a report"),
            Err(error) => return Ok(Err(error)),
        }
    }
}

/// Whether no t nodes are left that would start to sign.
pub(super) fn is_acknowledged(report: &StopReport) -> bool {
    matches!(report.state, StopReportState::Draining | StopReportState::Done)
}

/// Waits between tries: as long as the torment lasts, and a while longer.
struct Patience {
    stopped: watch::Receiver<bool>,
    stopped_at: Option<Instant>,
}

impl Patience {
    const fn new(stopped: watch::Receiver<bool>) -> Self {
        Self { stopped, stopped_at: None }
    }

    async fn wait(&mut self, error: &(impl std::fmt::Display + ?Sized)) -> anyhow::Result<()> {
        if *self.stopped.borrow() {
            let since = *self.stopped_at.get_or_insert_with(Instant::now);
            anyhow::ensure!(since.elapsed() < LAST_DEADLINE, "after {LAST_DEADLINE:?} without faults: {error}");
        }
        sleep(RETRY).await;
        Ok(())
    }
}
