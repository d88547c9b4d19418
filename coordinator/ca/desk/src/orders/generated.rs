//! Waiting for RSA keys that the sites generate.

use std::time::{Duration, Instant};

use warifu_client::error::ErrorKind;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::facts::QUESTIONS_MAX;
use warifu_protocol::renewal::NextKeyOrder;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialId, Enrolment, Name};

use super::error::OrderError;
use crate::facts::{FactsError, Sites};
use crate::generation::QueueNote;
use crate::progress::{Activity, Progress};
use crate::renewal::RenewalFault;

/// The time for which a wait outlasts an obstacle: longer than a restart and the pause after one void attempt.
const OBSTACLE_DEADLINE: Duration = Duration::from_secs(90);
const PAUSE: Duration = Duration::from_millis(500);

/// Waits for the keys of applied orders, and verifies their proofs of origin.
///
/// # Errors
/// [`OrderError::KeysDelayed`] if the queue is held up, and [`OrderError::KeysAbandoned`] if a key has left it.
pub async fn await_generated(
    sites: &Sites,
    enrolments: &[Enrolment],
    progress: &dyn Progress,
) -> Result<(), OrderError> {
    let keys = Vec::from_iter(enrolments.iter().map(|one| (one.credential, &one.holder)));
    await_keys(sites, &keys, Ordered::First, progress).await
}

/// As [`await_generated`], for next keys. One that has left the queue is a [`RenewalFault::Ended`].
pub async fn await_next_keys(sites: &Sites, next: &[NextKeyOrder], progress: &dyn Progress) -> Result<(), OrderError> {
    let keys = Vec::from_iter(next.iter().map(|one| (one.credential, &one.holder)));
    match await_keys(sites, &keys, Ordered::Next(next), progress).await {
        Err(OrderError::KeysAbandoned { holder, count }) => Err(RenewalFault::Ended { holder, count }.into()),
        other => other,
    }
}

/// The keys of the credentials that are waited for.
#[derive(Clone, Copy)]
enum Ordered<'a> {
    First,
    Next(&'a [NextKeyOrder]),
}

async fn await_keys(
    sites: &Sites,
    holders: &[(CredentialId, &Name)],
    ordered: Ordered<'_>,
    progress: &dyn Progress,
) -> Result<(), OrderError> {
    let (activity, total) = (
        Activity::start(progress, &text!("拠点が鍵を生成しています", "the sites are generating the keys")),
        holders.len(),
    );
    let (mut done, mut abandoned, mut advanced) = (0, Vec::new(), Instant::now());
    let mut reported = Text::default();
    loop {
        // The queue starts the keys in their order, so only the first can have changed.
        let next = &holders[done..total.min(done + QUESTIONS_MAX)];
        let credentials = Vec::from_iter(next.iter().map(|(credential, _)| *credential));
        let found = match ordered {
            Ordered::First => ended(sites, &credentials).await,
            Ordered::Next(keys) => next_ended(sites, &keys[done..done + next.len()]).await,
        };
        match found {
            Ok(have_keys) => {
                done += have_keys.len();
                abandoned
                    .extend(next.iter().zip(have_keys).filter(|(_, has_key)| !has_key).map(|((_, holder), _)| *holder));
            }
            Err(error @ FactsError::OriginMissing { .. }) => return Err(error.into()),
            Err(error) if error.kind() == ErrorKind::Unknown && advanced.elapsed() < OBSTACLE_DEADLINE => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        }
        if done == total {
            let Some(&holder) = abandoned.first() else { return Ok(()) };
            return Err(OrderError::KeysAbandoned { holder: holder.clone(), count: abandoned.len() });
        }
        let status = sites.client().generation().await.ok().flatten();
        let mut reasons = QueueNote::obstacles(status.as_ref(), sites).await;
        if status.as_ref().is_some_and(|status| status.queued == 0) {
            reasons.extend(sites.waiting_keys().await.and_then(QueueNote::of_waiting));
        }
        // A leader that is not upgraded yet opens attempts that never begin.
        let awaits_upgrade = matches!(reasons.first(), Some(QueueNote::Upgrade));
        let batches = status.as_ref().and_then(|status| status.batches).filter(|_| !awaits_upgrade);
        let is_retrying = batches.is_some() && status.is_some_and(|status| status.away.is_empty());
        let why = reasons.first().map(|reason| Text::new(reason.japanese(), format!("; {reason}")));
        if reasons.is_empty() {
            advanced = Instant::now();
        } else if advanced.elapsed() >= OBSTACLE_DEADLINE && !is_retrying {
            return Err(OrderError::KeysDelayed { left: total - done, reasons });
        }
        let (Text { ja, en }, made) = (why.unwrap_or_default(), done - abandoned.len());
        let text = text!("{total} 本中 {made} 本の鍵を生成しました。{ja}", "{made} of {total} keys generated{en}");
        let search = batches.map(|batches| {
            let batch = batches.max(1);
            text!("（候補の探索 {batch} 回目）", "; searching batch {batch} of candidates")
        });
        let search = search.unwrap_or_default();
        activity.update(&Text::new(format!("{}{}", text.ja, search.ja), format!("{}{}", text.en, search.en)));
        if text != reported {
            // The wait can take hours, and a log file shows no activity.
            progress.note(&text);
            reported = text;
        }
        progress.count(done, total);
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns for each credential, up to the first that is still queued, whether it has a key with a verified proof.
async fn ended(sites: &Sites, credentials: &[CredentialId]) -> Result<Vec<bool>, FactsError> {
    let mut rows = sites.by_id(credentials).await?;
    let rows = credentials.iter().map(|credential| rows.remove(credential));
    let rows = rows.take_while(|row| row.as_ref().is_none_or(|row| row.state != CredentialState::Generating));
    let keys = Vec::from_iter(rows.map(|row| row.filter(|row| row.key.is_some())));
    for checked in sites.check_origins(&Vec::from_iter(keys.iter().flatten().cloned())).await? {
        checked?.require_generated()?;
    }
    Ok(keys.iter().map(Option::is_some).collect())
}

/// As [`ended`], for next keys. Another officer may have switched to one meanwhile.
async fn next_ended(sites: &Sites, keys: &[NextKeyOrder]) -> Result<Vec<bool>, FactsError> {
    let credentials = Vec::from_iter(keys.iter().map(|one| one.credential));
    let rows = sites.keys(&credentials).await?;
    let mut have_keys = Vec::new();
    for NextKeyOrder { credential, key, .. } in keys {
        let row = rows.get(credential);
        let next = row.and_then(|row| row.keys.next).filter(|next| next.handle == *key);
        have_keys.push(match (row, next) {
            (_, Some(next)) if next.generated.is_none() => break,
            (Some(row), Some(_)) => sites.check_next_origin(row).await.map(|_| true)?,
            (Some(row), None) if row.keys.in_use == *key => {
                sites.check_origin(&row.holder_row()).await?.require_generated().map(|_| true)?
            }
            _ => false,
        });
    }
    Ok(have_keys)
}
