//! The report at the end of an import: the key files that are safe to destroy.

use std::collections::BTreeSet;
use std::path::PathBuf;

use warifu_desk::Desk;
use warifu_desk::credential::{ImportStatus, ImportedFile, statuses};
use warifu_desk::orders::OrderError;
use warifu_protocol::recovery_status::RecoveryStatus;

use crate::console::Console;
use crate::error::CommandError;

/// Prints the report after a dealing with this result.
///
/// # Errors
/// The dealing's own, or [`CommandError::NotInUse`] if a key or its certificate is not in the cluster.
pub(crate) async fn report_import(
    dealing: Result<(), CommandError>,
    desk: &Desk,
    files: &[ImportedFile],
    skipped: &BTreeSet<PathBuf>,
    console: Console,
) -> Result<(), CommandError> {
    use OrderError::{Api, Facts, KeysNotDealt, OneTimeKeysRefused, RosterOutdated, RsaKeys};
    // Any other failure comes before the first order is sent.
    if !matches!(
        dealing,
        Ok(())
            | Err(CommandError::Order(
                Api(_)
                    | Facts(_)
                    | KeysNotDealt { .. }
                    | OneTimeKeysRefused { .. }
                    | RosterOutdated { .. }
                    | RsaKeys(_)
            ))
    ) {
        return dealing;
    }
    let statuses = match statuses(desk, files, dealing.is_ok()).await {
        Ok(statuses) => statuses,
        Err(error) => {
            console.print(
                "KEEP every key file: the cluster did not report which keys are in use. Run the same command again",
            );
            return dealing.and_then(|()| Err(error.into()));
        }
    };
    if statuses.contains(&ImportStatus::NoJournals) {
        console.warn("the cluster has no complete backup point, so its keys are lost if most sites lose their disks");
    } else if statuses.iter().any(ImportStatus::is_in_use) {
        show_light(&desk.sites()?.recovery_status().await, console);
    }
    let in_use = statuses.iter().filter(|status| status.is_in_use()).count();
    let has_safe =
        statuses.iter().any(|one| matches!(one, ImportStatus::BackedUp | ImportStatus::Former { is_destroyed: true }));
    let mut failed = 0;
    for (file, status) in files.iter().zip(statuses) {
        failed += usize::from(
            matches!(status, ImportStatus::NotHeld | ImportStatus::TooFewShares)
                || (status == ImportStatus::Uncertified && file.has_certificate),
        );
        console.print(report_line(file, &status));
    }
    skipped.iter().for_each(|path| console.print(format!("KEEP `{}`: it was skipped", path.display())));
    let advice = if has_safe {
        "; destroy every copy of the files not marked KEEP, because anyone who has one can sign as the holder"
    } else {
        ""
    };
    console.print(format!("{in_use} of {} files hold a key that is in use{advice}", files.len() + skipped.len()));
    dealing.and_then(|()| if failed == 0 { Ok(()) } else { Err(CommandError::NotInUse { count: failed }) })
}

/// Says whether a file must be kept, and why.
pub(super) fn report_line(file: &ImportedFile, status: &ImportStatus) -> String {
    let place = format!("`{}`", file.path.display());
    let holder = &file.holder;
    match status {
        ImportStatus::TooFewShares => {
            format!("KEEP {place}: too few nodes have a share of this key; see `warifu status`")
        }
        ImportStatus::NotBackedUp => format!(
            "KEEP {place}: the key is in use, but not backed up yet; import it again after the sites' next backup"
        ),
        ImportStatus::NoJournals => format!(
            "KEEP {place}: the key is in use, but the sites make no backup points; their administrators must set \
             `journal` and back up. Then import it again"
        ),
        ImportStatus::BackedUp => format!("safe to destroy: {place} (holder {holder})"),
        ImportStatus::Former { is_destroyed: true } => {
            format!("safe to destroy: {place} (holder {holder} has switched to another key)")
        }
        ImportStatus::Former { is_destroyed: false } => {
            format!("KEEP {place}: holder {holder} has switched to another key, but that is not backed up yet")
        }
        ImportStatus::NotHeld => format!("KEEP {place}: the cluster does not have this key"),
        ImportStatus::Uncertified => format!(
            "KEEP {place}: the cluster has the key, but its certificate is not installed; see `warifu credential \
             install`"
        ),
        ImportStatus::Stopped(state) => format!("KEEP {place}: the credential of holder {holder} is {state}"),
    }
}

/// Says on which backups the report rests.
fn show_light(light: &RecoveryStatus, console: Console) {
    let now = warifu_client::clock::now();
    for line in light.lines(now) {
        if light.is_green(now) { console.print(line.en) } else { console.warn(line.en) }
    }
}
