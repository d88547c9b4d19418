//! The archive of a running cluster: backfill after a snapshot, a failing directory, the background check and erasure.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use anyhow::bail;
use warifu_archive::{Archive, AuditLog as _, Kept};
use warifu_node::base::clock;
use warifu_node::commands::backup;
use warifu_node::daemon::admin::{AdminReply, AdminRequest, ArchiveRequest};
use warifu_protocol::health::KeyAlgorithm;
use warifu_protocol::{
    ArchiveStatus, AuditEvent, Command, LogEntry, Login, NodeId, OrderCommand, Period, RetentionOrder, RetentionRule,
};
use warifu_testkit::{ensure_contains, ensure_matches, eventually};

use crate::cluster::clinic::Clinic;
use crate::cluster::support::{TestCluster, fails, node_id};
use crate::cluster::vouching::log_until_purged;

async fn ask(cluster: &TestCluster, node: NodeId, request: ArchiveRequest) -> anyhow::Result<ArchiveStatus> {
    match cluster.ask(node, AdminRequest::Archive(request)).await? {
        AdminReply::Archive(status) => Ok(*status),
        other => bail!("{other:?}"),
    }
}

async fn until(cluster: &TestCluster, node: NodeId, reached: impl Fn(&ArchiveStatus) -> bool) -> anyhow::Result<()> {
    let judge = |status| if reached(&status) { Ok(()) } else { bail!("{status:?}") };
    eventually(async || judge(ask(cluster, node, ArchiveRequest::Status).await?)).await
}

fn archive(cluster: &TestCluster, node: NodeId) -> Archive {
    let config = cluster.config(node);
    Archive::new(&config.archive_directory(), Some(&config.archive_keys()))
}

/// Closes a node's log, and reads from the files each login with the event before it and that event's record.
async fn logins(cluster: &TestCluster, node: NodeId) -> anyhow::Result<Vec<(Login, AuditEvent, Kept)>> {
    ask(cluster, node, ArchiveRequest::Close).await?;
    let (store, mut found) = (archive(cluster, node).stores()?.remove(0), Vec::new());
    for position in store.positions()? {
        if let AuditEvent::Login(login) = store.entry(position)?.decode()?.event {
            found.push((login, store.entry(position - 1)?.decode()?.event, store.kept(position - 1)?));
        }
    }
    Ok(found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn evidence_lifecycle_from_archiving_to_erasure() -> anyhow::Result<()> {
    let mut clinic = Clinic::open_with(KeyAlgorithm::Rsa, |config| {
        (config.raft.snapshot_entries, config.archive.segment_entries) = (8, 16)
    })
    .await?;
    let [first, second, third] = [1, 2, 3].map(node_id);

    // Node 3 misses a login, which the others then purge from their Raft logs.
    clinic.cluster.stop_node(third).await?;
    let session = clinic.session(&clinic.physician, 1);
    let opening = Command::SessionOpened(clinic.opening(&clinic.physician, &session));
    clinic.cluster.apply(first, opening.clone()).await?;
    let missed = clinic.cluster.write(first, 100).await?;
    for id in 101..124 {
        clinic.cluster.write(first, id).await?;
    }
    until(&clinic.cluster, first, |status| status.cosigned > 0).await?;
    log_until_purged(&clinic.cluster, &[first, second], missed).await?;
    clinic.cluster.rejoin(&[third]).await?;
    let cluster = &clinic.cluster;
    until(cluster, third, |status| status.skipped == 0).await?;
    let (applied, fetched) = (logins(cluster, first).await?, logins(cluster, third).await?);
    let ([(login, _, Kept::Record(record))], [(same, event, kept)]) = (applied.as_slice(), fetched.as_slice()) else {
        bail!("{applied:?} {fetched:?}")
    };
    assert_eq!((LogEntry::decode(record)?.command, login.crls.len()), (opening, 1));
    assert!(matches!(event, AuditEvent::RecordRecovered { .. }), "{event:?}");
    assert_eq!((same, kept), (login, &Kept::Record(record.clone())));

    // Signing continues while the archive cannot be written.
    let (directory, away) = (cluster.config(second).archive_directory(), cluster.path("away"));
    ask(cluster, second, ArchiveRequest::Close).await?;
    fs::rename(&directory, &away)?;
    fs::write(&directory, "not a directory")?;
    clinic.must_sign(&[second, third], &session.prescription(1, 1)?).await?;
    fails(ask(cluster, second, ArchiveRequest::Close).await, "cannot create")?;
    until(cluster, second, |status| status.failure.is_some() && status.archived < status.entries).await?;
    clinic.must_sign(&[second, third], &session.prescription(2, 2)?).await?;
    fs::remove_file(&directory)?;
    fs::rename(&away, &directory)?;
    let status = ask(cluster, second, ArchiveRequest::Close).await?;
    assert_eq!((status.failure, status.cosigned), (None, status.archived));
    let events = cluster.events(second).await?;
    assert_eq!(events.iter().filter(|event| matches!(event, AuditEvent::DocumentShare { .. })).count(), 2);

    // Without a journal, a backup copies the archive and then fails.
    let [to, keys_to] = ["backup", "key-backup"].map(|name| cluster.path(name));
    let config = cluster.config(second).clone();
    let refusal = async |to: &Path, keys_to: &Path| {
        backup::run(&config, to, keys_to).await.err().map(|error| error.to_string()).unwrap_or_default()
    };
    ensure_contains!(refusal(&to, &keys_to).await, "create or mount");
    [&to, &keys_to].into_iter().try_for_each(fs::create_dir)?;
    ensure_contains!(refusal(&to, &to).await, "must be apart");
    ensure_contains!(refusal(&config.node.data, &keys_to).await, "overlaps");
    let copies_archive = async || refusal(&to, &keys_to).await.contains("the audit archive is copied, but no share");
    assert!(copies_archive().await);
    let backup = Archive::new(&to.join("archive"), Some(&keys_to));
    assert_eq!(fs::read_dir(&keys_to)?.count(), fs::read_dir(config.archive_keys())?.count());
    assert!(fs::read_dir(&keys_to)?.count() > 0);

    // The background check names a damaged segment until it is restored.
    let segment = archive(cluster, second).stores()?[0].directory().join("000000000000.segment");
    let intact = fs::read(&segment)?;
    fs::write(&segment, [&intact[..99], &[!intact[99]], &intact[100..]].concat())?;
    ask(cluster, second, ArchiveRequest::Check).await?;
    until(cluster, second, |status| status.damage.iter().any(|text| text.contains("000000000000.segment"))).await?;
    clinic.cluster.stop_node(second).await?;
    clinic.cluster.rejoin(&[second]).await?;
    let cluster = &clinic.cluster;
    until(cluster, second, |status| !status.damage.is_empty() && status.checked_at.is_none()).await?;
    assert!(copies_archive().await);
    let copy = fs::read(backup.stores()?[0].directory().join("000000000000.segment"))?;
    assert!(copy == intact, "the damage reached the backup");
    // A cut copy is replaced, but only by a segment that verifies.
    let cut = backup.stores()?[0].directory().join("000000000000.segment");
    fs::write(&cut, "")?;
    ensure_contains!(refusal(&to, &keys_to).await, "cannot copy the audit archive");
    fs::write(&segment, copy)?;
    assert!(copies_archive().await);
    assert!(fs::read(cut)? == intact);
    ask(cluster, second, ArchiveRequest::Check).await?;
    until(cluster, second, |status| status.damage.is_empty() && status.checked_at.is_some()).await?;

    // A rule that forbids cards' certificates stops their keeping and lets officers erase the old ones.
    let set = RetentionOrder::Set { rule: RetentionRule { log_years: 10, card_years: 0 } };
    clinic.must_apply(Command::Order(cluster.change(200, 0, OrderCommand::Retention(set), &[1, 2]).await?)).await?;
    clinic.log_in(&clinic.physician, 2).await?;
    let erase = OrderCommand::Retention(RetentionOrder::EraseCards { through: "9999-12".parse()? });
    clinic.must_apply(Command::Order(cluster.order(201, erase, 2))).await?;
    for node in [first, second, third] {
        let keys = cluster.config(node).archive_keys();
        warifu_testkit::until("no key remains", async || Ok(fs::read_dir(&keys)?.count() == 0)).await?;
        let kept = Vec::from_iter(logins(cluster, node).await?.into_iter().map(|(_, _, kept)| kept));
        ensure_matches!(kept[..], [Kept::Erased { period }, Kept::Absent] if *period <= Period::of(clock::now()));
        let report =
            warifu_archive::check(&archive(cluster, node), Some(&cluster.genesis), &mut |_| ControlFlow::Continue(()))?;
        assert_eq!((report.problems.len(), report.stores[0].records_erased), (0, 3), "{report:?}");
    }
    assert!(copies_archive().await);
    let report = warifu_archive::check(&backup, Some(&cluster.genesis), &mut |_| ControlFlow::Continue(()))?;
    assert_eq!((report.problems.len(), report.stores[0].records_erased), (0, 3), "{report:?}");
    assert_eq!(fs::read_dir(&keys_to)?.count(), 0, "the erasure did not reach the backup");
    Ok(())
}
