//! `warifu-node admin backup`: the node sends the backup, and this process writes it. A node under a service manager
//! may have a private `/tmp` and few writable directories, while its administrator wants to choose the file's location.

use std::fs::File;
use std::os::unix::fs::{OpenOptionsExt as _, fchown};
use std::path::Path;

use anyhow::{Context as _, bail};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use crate::admin::{AdminReply, AdminRequest, CLIENT_DEADLINE_BACKUP, UNREADABLE};
use crate::local::BackupSummary;
use crate::recovery::{BackupRequest, BackupStatus};

/// Has the node's backup written into a new file that only its owner can read. Nothing is left of one that is not
/// whole.
///
/// # Errors
/// When there is a file already or none can be made, and when the node does not send all of it.
pub(crate) async fn run(socket: &Path, out: &Path) -> anyhow::Result<BackupSummary> {
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(out);
    let file = file.with_context(|| format!("cannot create the backup {}", out.display()))?;
    let received = tokio::time::timeout(CLIENT_DEADLINE_BACKUP, receive(socket, file))
        .await
        .context("the node is sending the backup too slowly");
    let received = received.flatten();
    if received.is_err() {
        // The first error is what is told.
        let _ = std::fs::remove_file(out);
    }
    received
}

pub(crate) async fn ask(socket: &Path, request: BackupRequest) -> anyhow::Result<BackupStatus> {
    match crate::admin::ask(socket, &AdminRequest::Backups(request)).await? {
        AdminReply::Backups(status) => Ok(*status),
        AdminReply::Error(error) if error.starts_with(UNREADABLE) => Err(OlderNode.into()),
        AdminReply::Error(error) => bail!(error),
        other => bail!("the node sent an unexpected response: {other:?}"),
    }
}

/// Has the node count a backup whose file is in place. An older node has done so already.
pub(crate) async fn note_kept(socket: &Path, backup: &BackupSummary) -> anyhow::Result<()> {
    match ask(socket, BackupRequest::SharesKept(backup.clone())).await {
        Err(error) if !error.is::<OlderNode>() => {
            Err(error.context("the backup is written, but the node has not counted it"))
        }
        _ => Ok(()),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the node still runs an older version: restart it with this binary")]
pub(crate) struct OlderNode;

async fn receive(socket: &Path, file: File) -> anyhow::Result<BackupSummary> {
    let stream = UnixStream::connect(socket).await.with_context(|| format!("the admin socket {}", socket.display()))?;
    if rustix::process::geteuid().is_root() {
        // Whoever restores it is the node.
        let node = stream.peer_cred()?;
        fchown(&file, Some(node.uid()), Some(node.gid()))
            .context("cannot change the backup's owner to the node's user")?;
    }
    let mut stream = BufReader::new(stream);
    stream.write_all(format!("{}\n", serde_json::to_string(&AdminRequest::SendBackup)?).as_bytes()).await?;
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    match serde_json::from_str(&line).context("the node sent an unexpected response")? {
        AdminReply::BackupFollows => {}
        AdminReply::Error(error) if error.starts_with(UNREADABLE) => {
            bail!("the node still runs an older version, which cannot send a backup: restart it with this binary")
        }
        AdminReply::Error(error) => bail!(error),
        other => bail!("the node sent an unexpected response: {other:?}"),
    }
    let mut out = tokio::fs::File::from_std(file);
    tokio::io::copy_buf(&mut stream, &mut out).await.context("writing the backup")?;
    out.sync_all().await.context("writing the backup")?;
    let file = out.into_std().await;
    crate::blocking::run(move || BackupSummary::read(&file))
        .await?
        .context("the node aborted the backup; see its log for the cause")
}
