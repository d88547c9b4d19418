//! A node is started on a copy of its disk that is older than what the cluster knows of it: it must give no signature
//! share. Then its own disk is put back, and the old one is kept to be read at the end.

use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Injection;
use crate::site::check_old_disk;
use crate::torment::checker::{TriedDisk, audit_size};
use crate::torment::cluster::Cluster;

/// How often the node on its old disk is looked at.
const POLL: Duration = Duration::from_millis(100);

pub(super) async fn strike(cluster: &mut Cluster) -> anyhow::Result<Injection> {
    let node = cluster.draw_one()?;
    let directory = cluster.local().node_directory(node);
    let (data, yesterday, today) = (directory.join("data"), directory.join("yesterday"), directory.join("today"));
    cluster.kill(&[node]);
    copy_files(&data, &yesterday)?;
    let (copy, id) = (yesterday.clone(), cluster.local().genesis().cluster());
    let copied = tokio::task::spawn_blocking(move || audit_size(node, &copy, id)).await??;
    let first = cluster.bring_back(&[node]).await?;
    sleep(cluster.hold).await;

    cluster.kill(&[node]);
    std::fs::rename(&data, &today)?;
    std::fs::rename(&yesterday, &data)?;
    cluster.start(&[node])?;
    let (started, mut ended) = (Instant::now(), None);
    while started.elapsed() < cluster.hold * 2 {
        if let Some(status) = cluster.status(node).await {
            check_old_disk(node, &status)?;
        }
        if let Err(error) = cluster.local().check_node(node) {
            ended = Some(error.to_string());
            break;
        }
        sleep(POLL).await;
    }
    let end = match ended {
        Some(words) if words.contains("older than the cluster remembers") => "it exited and reported the reason",
        Some(words) => anyhow::bail!("node {node} on its old disk exited for another reason: {words}"),
        None => "it stayed up, unconfirmed",
    };
    cluster.kill(&[node]);
    let tried = directory.join(format!("tried-{}", cluster.tried.len() + 1));
    std::fs::rename(&data, &tried)?;
    cluster.tried.push(TriedDisk { node, data: tried, copied });
    std::fs::rename(&today, &data)?;
    let second = cluster.bring_back(&[node]).await?;
    Ok(Injection::of(1, format!("node {node} on its old disk: no share; {end}")).recovered(first).recovered(second))
}

/// Copies a directory's files and directories; sockets are not files.
fn copy_files(from: &Path, to: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_files(&entry.path(), &target)?;
        } else if kind.is_file() {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
