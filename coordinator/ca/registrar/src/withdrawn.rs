//! The holders whose licence is withdrawn, as the work list shows them.
//!
//! A comparison of all holders takes too long for a request, so it runs in the background.

use std::time::{Duration, Instant};

use tokio::time::timeout;
use warifu_application::{LicenceFinding, LicenceRow, Listed, WITHDRAWN_MAX, WithdrawnLicences};
use warifu_protocol::Sha256;

use crate::comparison::{Comparison, Withdrawn};
use crate::error::Failure;
use crate::licences::Licences;
use crate::service::Registrar;
use crate::sweep;

/// The interval at which the register file is looked at for a change, and after which a failed comparison is repeated.
const LOOK_PAUSE: Duration = Duration::from_secs(10);
/// The interval of comparisons with an unchanged file. They find holders who were enrolled without an application.
const FILE_PAUSE: Duration = Duration::from_secs(15 * 60);
/// The interval of comparisons by a licence command, which runs once for each holder.
const COMMAND_PAUSE: Duration = Duration::from_secs(24 * 60 * 60);
/// The time for which a request waits for a comparison. It is shorter than the work list waits for the registrar.
const PATIENCE: Duration = Duration::from_secs(5);

/// Compares the holders with the register whenever that is due, forever.
pub(crate) async fn watch_register(registrar: &Registrar) {
    let Withdrawn { latest, wanted } = &registrar.withdrawn;
    loop {
        if let Ok(register) = register_hash(registrar) {
            let pause = if register.is_some() { FILE_PAUSE } else { COMMAND_PAUSE };
            let is_recent = latest.borrow().finished.is_some_and(|(at, _)| at.elapsed() < pause);
            if !(is_recent && latest.borrow().is_of(register)) {
                match compare_all(registrar, register).await {
                    Ok(comparison) => drop(latest.send_replace(comparison)),
                    Err(failure) => latest.send_modify(|earlier| earlier.failure = Some(failure.to_string())),
                }
            }
        }
        let _ = timeout(LOOK_PAUSE, wanted.notified()).await;
    }
}

/// Returns `None` for a licence command.
fn register_hash(registrar: &Registrar) -> Result<Option<Sha256>, String> {
    Ok(registrar.licences.register()?.map(|register| register.hash))
}

async fn compare_all(registrar: &Registrar, register: Option<Sha256>) -> Result<Comparison, Failure> {
    let (mut comparison, mut after) = (Comparison::default(), None);
    loop {
        let (judged, next) = sweep::compare_page(registrar, after, Listed::Withdrawn).await?;
        for (holder, found) in judged {
            match found {
                Some((finding, line)) if Listed::Withdrawn.has(finding) => {
                    comparison.rows.push(LicenceRow { holder, finding, line });
                }
                // With a file, this finding means that the line with her number is valid.
                Some((LicenceFinding::Unchecked, _)) if register.is_none() && sweep::is_unstopped(&holder) => {
                    comparison.unchecked += 1;
                }
                Some(_) | None => {}
            }
        }
        after = next;
        if after.is_none() {
            return Ok(Comparison { finished: Some((Instant::now(), register)), ..comparison });
        }
    }
}

/// Lists those of the holders whom no officer has stopped by now.
pub(crate) async fn list(registrar: &Registrar) -> Result<WithdrawnLicences, Failure> {
    if matches!(registrar.licences, Licences::Officer) {
        return Ok(WithdrawnLicences::default());
    }
    let Withdrawn { latest, wanted } = &registrar.withdrawn;
    let register = register_hash(registrar);
    if let Ok(register) = register {
        wanted.notify_one();
        let _ = timeout(PATIENCE, latest.subscribe().wait_for(|one| one.is_of(register))).await.is_ok();
    }
    let comparison = latest.borrow().clone();
    let problem = match register {
        Ok(register) if comparison.is_of(register) => None,
        Ok(_) => Some(comparison.failure.unwrap_or_else(|| "the comparison is still running".to_owned())),
        Err(reason) => Some(reason),
    };
    let credentials = Vec::from_iter(comparison.rows.iter().map(|row| row.holder.credential));
    let mut present = registrar.sites.by_id(&credentials).await?;
    let as_now =
        |row: LicenceRow| Some(LicenceRow { holder: present.remove(&row.holder.credential)?.into_inner(), ..row });
    let mut rows = Vec::from_iter(comparison.rows.into_iter().filter_map(as_now));
    rows.retain(|row| sweep::is_unstopped(&row.holder));
    rows.sort_by_key(|row| row.finding != LicenceFinding::Withdrawn);
    let total = rows.len() as u64;
    rows.truncate(WITHDRAWN_MAX);
    Ok(WithdrawnLicences { rows, total, unchecked: comparison.unchecked, problem })
}
