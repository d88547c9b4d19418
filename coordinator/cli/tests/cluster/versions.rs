//! Two versions in one cluster: signing continues during a rolling upgrade, and a binary that is too old reports it.

use std::ffi::OsString;
use std::os::unix::fs::symlink;
use std::time::Duration;

use anyhow::Context as _;
use warifu_client::keys::KeyKind;
use warifu_protocol::{LOG_ENTRY_VERSION, NodeId, OrderCommand, Policy, versions};
use warifu_testkit::node;
use warifu_testkit::until;
use warifu_trial::cluster::{Holder, LocalCluster, LocalClusterOptions};

use crate::cluster::commands::newest_applied;
use crate::cluster::generation::{ENROL, by_both};
use crate::cluster::hammer::{Hammer, SharedSession};
use crate::cluster::{ALONE, READY, Running};

/// More documents than the load comes to while five sites are upgraded.
const SIGNATURES: u32 = 10_000;
/// Documents that are signed beside a node that cannot go on: it stays up and signs none of them.
const WATCHED: usize = 30;

/// The environment of the program of the next version.
fn next() -> Vec<(OsString, OsString)> {
    vec![(versions::VARIABLE.into(), "next".into())]
}

/// A session is opened and closed: two entries of the version in use.
async fn write(cluster: &LocalCluster, colleague: &Holder, file: &str) -> anyhow::Result<()> {
    let session = colleague.log_in(cluster, &cluster.directory().join(file), KeyKind::Ed25519, 1).await?;
    Ok(session.log_out().await.map(drop)?)
}

fn install(cluster: &mut LocalCluster, id: NodeId, program: Vec<(OsString, OsString)>) -> anyhow::Result<()> {
    tokio::task::block_in_place(|| cluster.stop_node(id));
    cluster.set_node_environment(id, program);
    Ok(cluster.start_node(id)?)
}

/// Replaces a site's program by the next, and waits until it is confirmed.
async fn upgrade(cluster: &mut LocalCluster, id: NodeId) -> anyhow::Result<()> {
    install(cluster, id, next())?;
    Ok(cluster.wait_ready(READY).await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn five_sites_are_upgraded_one_by_one_under_load_and_an_older_program_says_what_it_lacks_and_signs_nothing()
-> anyhow::Result<()> {
    let _alone = ALONE.lock().await;
    let (directory, options) = Running::options(5, 3)?;
    let policy = Policy { session_signatures_max: SIGNATURES, ..Policy::default() };
    let mut run = Running::start(LocalCluster::found(&LocalClusterOptions { policy, ..options })?, directory).await?;
    let doctor = run.holder("doctor", "Medical Doctor").await?;
    let colleague = run.holder("colleague", "Medical Doctor").await?;
    let session =
        doctor.log_in(&run.cluster, &run.directory.path().join("load.json"), KeyKind::Ed25519, SIGNATURES).await?;
    let (anchors, client) = (session.anchors.clone(), run.cluster.client(doctor.client, Duration::from_secs(15))?);
    let session = SharedSession::new(session);
    let load = Hammer::start(&session, vec![client], &anchors);

    for id in (1..=4).map(node) {
        upgrade(&mut run.cluster, id).await?;
        // Were it of a version that some cannot read, they would refuse it.
        write(&run.cluster, &colleague, &format!("beside-{id}.json"))
            .await
            .with_context(|| format!("with node {id} upgraded"))?;
    }
    // Node 4 is away while the last site goes over, and comes back with the older program.
    run.cluster.kill_node(node(4));
    upgrade(&mut run.cluster, node(5)).await?;
    write(&run.cluster, &colleague, "after.json").await?;
    run.cluster.set_node_environment(node(4), Vec::new());
    run.cluster.start_node(node(4))?;
    let (says, knows) = (format!("uses log version {}", LOG_ENTRY_VERSION + 1), format!("up to {LOG_ENTRY_VERSION};"));
    let reasons = async || run.cluster.node_status(node(4)).await.map(|told| told.reasons).unwrap_or_default();
    let says_so = |reason: &String| reason.contains(&says) && reason.contains(&knows);
    until("the older program says what it lacks", async || Ok(reasons().await.iter().any(says_so))).await?;
    // It may still apply what was proposed under the older version, but not these entries.
    write(&run.cluster, &colleague, "without-it.json").await?;
    let logged = newest_applied(&run.cluster, [1, 2, 3, 5].map(node)).await?;
    load.sign_on(WATCHED).await?;
    run.cluster.check_node(node(4))?;
    let later = run.cluster.node_status(node(4)).await.context("it stays up")?;
    assert_eq!((later.confirmed, later.shares_given), (false, 0), "{later:?}");
    assert!(later.applied < logged, "it has followed the others to {logged}: {later:?}");
    let log = std::fs::read_to_string(run.cluster.node_directory(node(4)).join("log"))?;
    let warned = log.lines().filter(|line| line.contains("uses an unsupported protocol version")).count();
    assert!((1..=60).contains(&warned), "newer peers are named once for each connection, not {warned} times");

    install(&mut run.cluster, node(4), next())?;
    run.cluster.wait_ready(READY).await?;
    write(&run.cluster, &colleague, "all.json").await?;
    until("more than 100 documents are signed", async || Ok(load.signed() > 100)).await?;
    let asked = load.end().await;
    let failed: Vec<&String> = asked.iter().filter_map(|asked| asked.outcome.as_ref().err()).collect();
    assert!(failed.is_empty(), "{} of {} documents failed: {failed:?}", failed.len(), asked.len());
    assert!(asked.len() > 100, "only {} documents", asked.len());

    install(&mut run.cluster, node(4), Vec::new())?;
    until("the older program ends on a newer state", async || Ok(run.cluster.check_node(node(4)).is_err())).await?;
    let log = std::fs::read_to_string(run.cluster.node_directory(node(4)).join("log"))?;
    let last = log
        .rfind("binary was downgraded")
        .and_then(|place| log.get(place..))
        .context("it says why it does not start")?;
    assert!(last.contains(&says) && last.contains(&knows), "{last}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs WARIFU_RELEASED and some minutes"]
async fn no_document_fails_in_a_rolling_upgrade_from_the_last_release() -> anyhow::Result<()> {
    upgrade_under_load("51cd4c6").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs WARIFU_RELEASED and some minutes"]
async fn no_document_fails_in_a_rolling_upgrade_from_the_third_release() -> anyhow::Result<()> {
    upgrade_under_load("87c1f2b").await
}

async fn upgrade_under_load(release: &str) -> anyhow::Result<()> {
    const MORE: usize = 20;

    let _alone = ALONE.lock().await;
    let (directory, options) = Running::options(5, 3)?;
    let (installed, today) = (directory.path().join("installed"), options.program.clone());
    symlink(crate::released::unpack(release, &directory), &installed)?;
    let policy = Policy { session_signatures_max: SIGNATURES, ..Policy::default() };
    let options = LocalClusterOptions { policy, key_rules: None, program: installed.clone(), ..options };
    let mut run = Running::start(LocalCluster::found_with_coordinators(&options, 2)?, directory).await?;
    let (doctor, colleague) =
        (run.holder("doctor", "Medical Doctor").await?, run.holder("colleague", "Medical Doctor").await?);
    let session =
        doctor.log_in(&run.cluster, &run.directory.path().join("load.json"), KeyKind::Ed25519, SIGNATURES).await?;
    let (anchors, session) = (session.anchors.clone(), SharedSession::new(session));
    let clients =
        [0, 1].map(|place| run.cluster.client_of(place, doctor.client, Duration::from_secs(15)).expect("a client"));
    let load_at = |place: usize| Hammer::start(&session, vec![clients[place].clone()], &anchors);
    let (mut load, mut asked) = (load_at(0), Vec::new());

    std::fs::remove_file(&installed)?;
    symlink(today, &installed)?;
    for id in (1..=5).map(node) {
        let old = run.cluster.node_status(id).await.context("it runs")?.version;
        install(&mut run.cluster, id, Vec::new())?;
        run.cluster.wait_ready(READY).await?;
        assert_ne!(run.cluster.node_status(id).await.context("it runs")?.version, old);
        write(&run.cluster, &colleague, &format!("beside-{id}.json")).await?;
        load.sign_on(MORE).await?;
    }
    // As a load balancer would, the load leaves each coordinator before its upgrade.
    for place in [1, 0] {
        run.cluster.kill_coordinator(place);
        run.cluster.start_coordinator(place)?;
        let probe = run.cluster.client_of(place, LocalCluster::CLIENT_OPERATIONS, Duration::from_secs(15))?;
        until("the coordinator is ready", async || {
            Ok(probe.status().await.is_ok_and(|status| status.reasons.is_empty()))
        })
        .await?;
        asked.extend(std::mem::replace(&mut load, load_at(place)).end().await);
        load.sign_on(MORE).await?;
    }

    let desk = run.cluster.client(LocalCluster::CLIENT_CA, Duration::from_secs(15))?;
    let epoch = desk.credential(doctor.credential).await?.epoch;
    run.cluster.order(OrderCommand::RefreshAll { held_by: None }, None).await?;
    until("the old key is refreshed", async || {
        Ok(desk.credential(doctor.credential).await.is_ok_and(|view| view.epoch > epoch))
    })
    .await?;
    // Orders for keys that the sites generate need log version 4.
    by_both(&run, 0, ENROL)?;
    load.sign_on(MORE).await?;
    asked.extend(load.end().await);
    let failed = Vec::from_iter(asked.iter().filter_map(|asked| asked.outcome.as_ref().err()));
    assert!(failed.is_empty(), "{} of {} documents failed: {failed:?}", failed.len(), asked.len());
    Ok(())
}
