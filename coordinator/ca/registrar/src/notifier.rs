//! Hands notices to the configured command, and watches the cluster for those that no application causes.

use std::time::{Duration, Instant};

use warifu_client::clock::now;
use warifu_facts::applications::open_entries;
use warifu_facts::directory::pending_bindings;
use warifu_protocol::InboxState;

use crate::command;
use crate::error::Failure;
use crate::notice::Notice;
use crate::service::Registrar;
use crate::store::Mark;

const PAUSE: Duration = Duration::from_secs(1);
/// The interval at which the inbox, the pending cards and the handovers are read.
const WATCH_PAUSE: Duration = Duration::from_secs(20);
/// The time after which every node is taken to have applied a handover.
const SETTLED_MILLIS: u64 = 10 * 60 * 1000;
const COMMAND_DEADLINE: Duration = Duration::from_secs(30);

/// Delivers notices, forever. One that fails is tried again later, and holds up no other.
pub(crate) async fn deliver(registrar: &Registrar, words: &[String]) {
    let mut watched: Option<Instant> = None;
    loop {
        if watched.is_none_or(|at| at.elapsed() >= WATCH_PAUSE) {
            if let Err(error) = watch(registrar).await {
                tracing::warn!(%error, "cannot look for waiting orders and pending cards");
            }
            if let Err(error) = watch_handovers(registrar).await {
                tracing::warn!(%error, "cannot look for handovers");
            }
            watched = Some(Instant::now());
        }
        if let Err(error) = deliver_due(registrar, words).await {
            tracing::error!(%error, "cannot deliver notices");
            tokio::time::sleep(WATCH_PAUSE).await;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn watch(registrar: &Registrar) -> Result<(), Failure> {
    let client = registrar.sites.client();
    let pending = pending_bindings(client).await?.iter().map(Notice::of_pending).collect();
    registrar.store(|store| store.tell_once(pending, now()))?;
    let entries = open_entries(client).await?;
    let mut waiting = entries.iter().filter(|entry| entry.state != InboxState::Submitting);
    waiting.try_for_each(|entry| registrar.store(|store| store.queue(&Notice::of_order(entry), now())))
}

/// Tells holders of their handovers. The sites sign the list, so a coordinator cannot keep a notice from anybody.
async fn watch_handovers(registrar: &Registrar) -> Result<(), Failure> {
    let sites = &registrar.sites;
    let mark = registrar.store(|store| store.mark(Mark::Handovers))?;
    let news = sites.handover_news(mark).await?;
    let Some(latest) = news.iter().map(|one| one.at).max() else { return Ok(()) };
    let credentials = Vec::from_iter(news.iter().map(|one| one.credential));
    let rows = sites.by_id(&credentials).await?;
    let all = sites.handovers(&credentials).await?;
    for (entry, found) in news.iter().zip(all) {
        if found.handovers.iter().all(|one| Notice::of_handover(one, entry.at).is_empty())
            && now() < entry.at.plus(SETTLED_MILLIS)
        {
            // The nodes that answered last were behind.
            return Ok(());
        }
        for handover in &found.handovers {
            for notice in Notice::of_handover(handover, mark) {
                let holder = rows.get(&entry.credential).map(|row| row.holder.clone());
                registrar.store(|store| {
                    let contact = store.contact_before(entry.credential, Some(handover.key))?;
                    store.queue(&Notice { holder, contact, ..notice }, now())
                })?;
            }
        }
    }
    // Until then, the log may get another entry with the same time.
    let is_settled = now() >= latest.plus(SETTLED_MILLIS);
    registrar.store(|store| store.set_mark(Mark::Handovers, latest.plus(u64::from(is_settled))))
}

async fn deliver_due(registrar: &Registrar, words: &[String]) -> Result<(), Failure> {
    // A long queue must not keep the cluster from being watched.
    let began = Instant::now();
    while began.elapsed() < WATCH_PAUSE
        && let Some(notice) = registrar.store(|store| store.next_notice(now()))?
    {
        let input = format!("{}\n", serde_json::to_string(&notice).expect("notices serialize to JSON"));
        match command::run(words, &registrar.config.directory, input.as_bytes(), COMMAND_DEADLINE).await {
            Ok(_) => registrar.store(|store| store.delivered(&notice.id))?,
            Err(reason) => {
                registrar.store(|store| store.not_delivered(&notice.id, &reason))?;
                let reason =
                    notice.contact.iter().fold(reason, |reason, contact| reason.replace(contact.as_str(), "CONTACT"));
                tracing::warn!(notice = notice.id, event = ?notice.event, reason, "a notice was not delivered, and is tried again");
                break;
            }
        }
    }
    Ok(())
}
