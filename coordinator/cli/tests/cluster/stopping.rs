//! A daemon under load shuts down cleanly on SIGTERM, and no document fails.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use warifu_api::{ApiClient, SignBody, SignDocument, SignResult};
use warifu_client::terminal::Prepared;
use warifu_node::base::blocking;
use warifu_node::disk::local::LocalStore;
use warifu_node::disk::store::{Database, DatabaseOptions};
use warifu_protocol::{AuditEntry, AuditEvent, NodeId, Policy};
use warifu_trial::cluster::LocalCluster;

use crate::cluster::hammer::{Hammer, SharedSession};
use crate::cluster::readiness::page;
use crate::cluster::{ALONE, NODES, running_with_coordinators};

const COORDINATORS: u8 = 2;
/// Documents of one call: so many that it is still being worked on when the coordinator is told to stop.
const BATCH: usize = 100;
/// More than the load and the calls come to, and as many as a session may ask for.
const SIGNATURES: u32 = 2_000;
/// Documents of the load that show that signing goes on.
const MORE: usize = 10;
const CALL: Duration = Duration::from_secs(30);
/// Longer than a daemon lets itself have.
const ENDS: Duration = Duration::from_secs(20);

/// Sends SIGTERM.
fn terminate(process: Option<u32>) -> anyhow::Result<()> {
    warifu_testkit::must_signal("TERM", process.context("the process runs")?);
    Ok(())
}

/// The last entry of the audit log of a node that does not run. It is read from a copy, since opening a store counts as
/// a start of it.
async fn last_audited(cluster: &LocalCluster, id: NodeId) -> anyhow::Result<AuditEntry> {
    let (store, copy) = (cluster.node_directory(id).join("data/local.redb"), cluster.directory().join("copy.redb"));
    let cluster = cluster.genesis().cluster();
    let read = move || {
        std::fs::copy(store, &copy)?;
        let store = LocalStore::open_locked(Database::open(&copy, DatabaseOptions::default())?, id, cluster)?;
        let last = store.checkpoint()?.size.checked_sub(1).context("entries")?;
        let (_, entry) = store.entries(last, 1)?.pop().context("the last entry")?;
        anyhow::Ok(entry)
    };
    blocking::run(read).await?
}

/// Many documents for one call.
fn batch(session: &SharedSession) -> anyhow::Result<SignBody> {
    let prepared = (0..BATCH).map(|_| session.prepare(warifu_client::clock::now()));
    let document = |Prepared { xml, request, .. }| SignDocument::new(xml, request);
    Ok(SignBody { documents: prepared.map(|prepared| prepared.map(document)).collect::<Result<_, _>>()? })
}

/// Has a batch signed. Returns when it was answered, and what was not signed.
async fn sign_together(batch: &SignBody, client: &ApiClient) -> anyhow::Result<(Instant, Vec<SignResult>)> {
    let mut results = client.sign(batch).await?.results;
    ensure!(results.len() == BATCH, "{} results for {BATCH} documents", results.len());
    results.retain(|result| !matches!(result, SignResult::Signed { .. }));
    Ok((Instant::now(), results))
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_shutdown_under_load_fails_no_document() -> anyhow::Result<()> {
    let _alone = ALONE.lock().await;
    let mut run = running_with_coordinators(COORDINATORS, Policy::default()).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let session = run.log_in(&doctor, "load.json", SIGNATURES).await?;
    let (stopping, staying) =
        (run.cluster.client_of(0, doctor.client, CALL)?, run.cluster.client_of(1, doctor.client, CALL)?);
    let session = SharedSession::new(session);
    let load = Hammer::start(&session, vec![staying]);
    load.sign_on(MORE).await?;

    let node = NodeId::new(NODES).context("a node id")?;
    terminate(run.cluster.node_process(node))?;
    let ended =
        tokio::task::block_in_place(|| run.cluster.node_ended(node, ENDS)).context("the node ends by itself")?;
    ensure!(ended.success(), "the node: {ended}");
    let last = last_audited(&run.cluster, node).await?;
    ensure!(last.event == AuditEvent::Stopped, "the node's last word: {last:?}");
    load.sign_on(MORE).await?;

    let (_, failed) = sign_together(&batch(&session)?, &stopping).await?;
    ensure!(failed.is_empty(), "{failed:?}");
    // This coordinator has no other load, so the next share from a node shows that the call is under way.
    let shares = async || {
        let (metrics, series) =
            (page(&run, "/metrics").await?, r#"warifu_coordinator_node_answers_total{node="1",result="share"}"#);
        warifu_testkit::metric_value(&metrics, series).context(metrics)
    };
    let before = shares().await?;
    let (process, last) = (run.cluster.coordinator_process(0), batch(&session)?);
    let told = async {
        let end = Instant::now() + CALL;
        // A pause could outlast the call.
        while shares().await? <= before {
            ensure!(Instant::now() < end, "the call has not reached node 1");
        }
        terminate(process).map(|()| Instant::now())
    };
    let (call, told) = tokio::join!(sign_together(&last, &stopping), told);
    let (answered, failed) = call.context("a call that was under way")?;
    ensure!(answered > told?, "the call was over before the coordinator was told to stop");
    ensure!(failed.is_empty(), "{failed:?}");
    let ended = tokio::task::block_in_place(|| run.cluster.coordinator_ended(0, ENDS))
        .context("the coordinator ends by itself")?;
    ensure!(ended.success(), "the coordinator: {ended}");
    load.sign_on(MORE).await?;

    load.end_without_failure().await
}
