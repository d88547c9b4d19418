//! Suspensions and revocations, with their reasons.
//!
//! The rows come from the coordinator alone. So each stop names its holder, and no row is a reason to leave a stop out.

use warifu_api::retry::patiently;
use warifu_pages::{Explain as _, Text, text};
use warifu_protocol::directory::{Annotation, HolderRow};
use warifu_protocol::stop_reason::{CredentialStop, OrderedReason};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CredentialChange, NamedHolder, Note};

use super::columns::{HOLDER, REASON};
use super::draft::{Changes, Draft, Repeat};
use super::error::BatchError;
use super::reason::Reason;
use super::selection::{Holders, Selected, Source};
use crate::facts::Sites;
use crate::orders::UNVERSIONED;
use crate::renewal::{ordered_reason, reason_of_line};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stop {
    Suspend,
    Revoke,
}

pub(super) async fn plan(
    draft: &mut Draft<'_>,
    sites: &Sites,
    stop: Stop,
    holders: &Holders,
    default_reason: Option<&Note>,
) -> Result<(), BatchError> {
    let (selected, reading) = holders.select(sites, Source::Coordinator, [&HOLDER, &REASON]).await?;
    draft.reading = reading;
    let credentials: Vec<_> = selected.iter().filter_map(|one| one.line.credential).collect();
    let has_reason = default_reason.is_some() || selected.iter().any(|one| !one.values[1].is_empty());
    let takes_reasons = async { if has_reason { sites.takes_reasons().await } else { None } };
    let (signed, takes_reasons) = tokio::join!(sites.by_id_at_once(&credentials), takes_reasons);
    for (place, Selected { mut line, row, is_by_holder, values: [_, reason] }) in selected.into_iter().enumerate() {
        let Some(row) = row else {
            draft.add_order(line, None);
            continue;
        };
        let reason = reason_of_line(reason, default_reason.map_or("", Note::as_str));
        let (ja, en) = if stop == Stop::Revoke { ("永久停止", "REVOKE") } else { ("一時停止", "suspend") };
        line.action = if reason.is_empty() { Text::new(ja, en) } else { text!("{ja}：{reason}", "{en}: {reason}") };
        let key = signed.get(&row.credential).and_then(|fact| fact.key);
        let (ordered, unmarked) = ordered_reason(&reason, key, takes_reasons);
        if let Some(unmarked) = unmarked {
            line.warn(&unmarked);
            // The stop's result may replace the warning.
            let Text { ja, en } = &line.action;
            line.action = text!("{ja}（漏えいは未記録）", "{en} (THE KEY IS NOT MARKED)");
        }
        let mut changes = changes(draft, stop, &row, is_by_holder, (ordered, &reason));
        // A mark is news even for a credential that is stopped.
        let is_repeat = is_made(stop, &row) && (stop == Stop::Revoke || !is_leak(ordered));
        match signed.get(&row.credential) {
            Some(fact) if fact.holder == row.holder => line.identify(fact),
            Some(fact) => {
                let (url, other) = (sites.client().url(), &fact.holder);
                changes = Err(Reason::OtherHolder { url: url.to_owned(), other: other.clone() });
            }
            None => line.warn(&Reason::NameUnsigned),
        }
        if let (Ok(Changes { note, .. }), true) = (&mut changes, is_repeat) {
            if signed.contains_key(&row.credential) {
                line.warn(&Reason::StopRepeated { state: row.state });
            }
            let mut recorded = None;
            // An earlier run may have ended between the stop and its note.
            if let Some(Annotation { note: text, .. }) = note {
                let history = patiently(|| sites.client().history(row.credential)).await.unwrap_or_default();
                let change = CredentialChange::Annotated { note: text.clone() };
                recorded = note.take_if(|_| history.iter().any(|event| event.change.known() == Some(&change)));
            }
            draft.repeats.push(Repeat { line: place, recorded });
        }
        draft.add(line, changes);
    }
    // A revocation that waits for its second operator has suspended its credential, and has recorded its reason.
    if stop == Stop::Revoke && signed.values().any(|row| row.suspended_by_order) {
        Box::pin(draft.omit_recorded_notes(sites)).await;
    }
    Ok(())
}

pub(super) fn is_made(stop: Stop, row: &HolderRow) -> bool {
    has_ended(row) || (stop == Stop::Suspend && row.suspended_by_order)
}

const fn is_leak(reason: Option<OrderedReason>) -> bool {
    matches!(reason, Some(OrderedReason::Leak(_)))
}

const fn has_ended(row: &HolderRow) -> bool {
    matches!(row.state, CredentialState::Revoked | CredentialState::Destroyed)
}

pub(super) fn changes(
    draft: &Draft<'_>,
    stop: Stop,
    row: &HolderRow,
    is_by_holder: bool,
    (ordered, reason): (Option<OrderedReason>, &str),
) -> Result<Changes, Reason> {
    let credential = row.credential;
    let command = match (stop, row.state) {
        (Stop::Suspend, CredentialState::Generating) => {
            return Err(Reason::KeyNotReady);
        }
        (Stop::Revoke, _) => CredentialStop::Revoke.order(credential, ordered),
        (Stop::Suspend, CredentialState::Generated) if !is_leak(ordered) => {
            return Err(Reason::NothingToSuspend);
        }
        (Stop::Suspend, _) => CredentialStop::Suspend.order(credential, ordered),
    };
    let (order, holder) =
        (draft.desk.draft(command, UNVERSIONED), NamedHolder { holder: row.holder.clone(), subject: None });
    let order = if is_by_holder { order.naming(holder) } else { order.for_row(row) };
    let has_note = !reason.is_empty() && (stop == Stop::Revoke || !has_ended(row));
    let noun = if stop == Stop::Revoke { "revocation" } else { "suspension" };
    let note = has_note.then(|| format!("{noun} ordered: {reason}").parse::<Note>());
    let note =
        note.transpose().map_err(|error| Reason::Text { what: text!("理由", "reason"), rule: error.text() })?;
    Ok(Changes { order: Some(order), note: note.map(|note| Annotation { credential, note }), name: None })
}
