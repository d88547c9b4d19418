//! `warifu-node admin consent`: the administrator reads the order, the running node checks and signs.

use std::io::{BufRead as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use anyhow::Context as _;
use rand_core::{OsRng, RngCore as _};
use warifu_archive::atomic_file::{self, AtomicFile, PRIVATE};
use warifu_protocol::limits::LOG_ENTRY_BYTES_MAX;
use warifu_protocol::{Order, OrderDocument, printable, text};

use crate::daemon::admin::{self, AdminReply, AdminRequest};

/// Largest order file: the largest log entry in base64, and room for indentation.
const ORDER_FILE_BYTES_MAX: u64 = 2 * LOG_ENTRY_BYTES_MAX as u64;

/// Shows the order, asks, and adds the consent to the file, unless the node has logged it.
///
/// # Errors
/// When the file cannot be read or written, the node would refuse the order, or the administrator does not agree.
pub(crate) async fn run(socket: &Path, path: &Path, yes: bool) -> anyhow::Result<()> {
    let mut order = read_order(path)?;
    let AdminReply::Preview(lines) =
        admin::exchange(socket, &AdminRequest::PreviewConsent { order: Box::new(order.clone()) }).await?
    else {
        anyhow::bail!("the node sent an unexpected response instead of the order's description")
    };
    confirm(&lines, yes)?;
    let consent = match admin::exchange(socket, &AdminRequest::Consent { order: Box::new(order.clone()) }).await? {
        AdminReply::Consent(consent) => consent,
        AdminReply::ConsentLogged => {
            let _ =
                writeln!(std::io::stderr(), "this site's consent is in the cluster's log; the order file is unchanged");
            return Ok(());
        }
        _ => anyhow::bail!("the node sent an unexpected response instead of a consent"),
    };
    let node = consent.node;
    order.consents.push(*consent);
    replace(path, &serde_json::to_vec_pretty(&order)?)?;
    // The consent is in the file by now.
    let _ = writeln!(
        std::io::stderr(),
        "node {node} consents; {} of the required consents are in {}",
        order.consents.len(),
        printable::line(&path.to_string_lossy())
    );
    Ok(())
}

/// Shows an order's description and, unless `yes` is set, asks for the administrator's consent.
pub(crate) fn confirm(lines: &[String], yes: bool) -> anyhow::Result<()> {
    anyhow::ensure!(agrees(lines, "Consent to this order for this site?", yes)?, "not consented");
    Ok(())
}

/// Shows some lines and, unless `yes` is set, asks the administrator a question.
pub(crate) fn agrees(lines: &[String], question: &str, yes: bool) -> anyhow::Result<bool> {
    let mut out = std::io::stderr();
    for line in lines {
        writeln!(out, "{}", printable::line(line))?;
    }
    if yes {
        return Ok(true);
    }
    write!(out, "{question} [y/N] ")?;
    out.flush()?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// Reads an order file. The holder beside the order is left out: the order commits to her, and the nodes check that.
pub(crate) fn read_order(path: &Path) -> anyhow::Result<Order> {
    let size = std::fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?.len();
    anyhow::ensure!(
        size <= ORDER_FILE_BYTES_MAX,
        "{} has {size} bytes, which is too large for an order",
        path.display()
    );
    let text = text::read_file(path).with_context(|| format!("cannot read {}", path.display()))?;
    let document: OrderDocument = serde_json::from_slice(text.as_bytes())
        .with_context(|| format!("{} is not an order; ask the officers for the file again", path.display()))?;
    Ok(document.into_parts().0)
}

/// Puts the new file in the place of the old one at once: a crash leaves one of the two. It stays the file of whoever
/// brought it, also when root consents.
fn replace(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let before = std::fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?;
    let directory = atomic_file::parent(path);
    // The directory is not the node's, so a fixed name could be somebody else's file.
    let temporary = directory.join(format!(".tmp{:016x}", OsRng.next_u64()));
    let mut file = AtomicFile::create(path, temporary, PRIVATE)
        .with_context(|| format!("cannot write to {}", directory.display()))?;
    if rustix::process::geteuid().is_root() {
        fchown(file.as_file_mut(), Some(before.uid()), Some(before.gid()))?;
    }
    file.as_file_mut().set_permissions(before.permissions())?;
    file.write_all(bytes)?;
    file.write_all(b"\n")?;
    // The administrator may be unable to open the directory for a sync, and a lost consent can be given again.
    file.rename_into_place().with_context(|| format!("cannot replace {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn an_order_file_keeps_its_mode() -> anyhow::Result<()> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("order.json");
        fs::write(&path, "old")?;
        fs::set_permissions(&path, PermissionsExt::from_mode(0o664))?;

        replace(&path, b"new")?;

        assert_eq!(fs::read_to_string(&path)?, "new\n");
        assert_eq!(fs::metadata(&path)?.mode() & 0o777, 0o664);
        assert_eq!(fs::read_dir(directory.path())?.count(), 1);
        Ok(())
    }
}
