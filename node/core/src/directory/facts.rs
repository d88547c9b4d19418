//! A node's answers to questions of fact. They depend on nothing but the state, so that nodes agree.

use std::collections::BTreeMap;

use warifu_protocol::credential_history::{DUE_TOTAL_MAX, DuePage, DueQuery, DueRow, HISTORIES_MAX};
use warifu_protocol::facts::{Answer, Cards, CrlIssue, Question};
use warifu_protocol::limits::CRLS_MAX;
use warifu_protocol::{CredentialChange, CredentialId, Name, Sha256};

use super::histories::history;
use super::index::HolderIndex;
use super::{queries, rows};
use crate::registry::{
    GenerationReads as _, Registry as _, SerialOwner, StateStore, StateStoreError, crl_number, crls_after,
    expects_backups, inbox_progress, needs_machines, recoverable_point, recovery_status, replacement_consents,
    revocation_view,
};

/// Answers questions, or returns `None` if one needs the index and that is not complete. The index must have all changes
/// up to `state`.
pub fn answer_all(
    state: &impl StateStore,
    index: &HolderIndex,
    questions: &[Question],
) -> Result<Option<Vec<Answer>>, StateStoreError> {
    let (cluster, stores) = (state.cluster()?, state.store_numbers()?);
    let asks_for_crls = questions.iter().any(|question| matches!(question, Question::Crls(_)));
    let crls = if asks_for_crls { crls_by_series(state)? } else { BTreeMap::new() };
    let answer = |question: &Question| {
        Ok(Some(match question {
            Question::Credentials(key) => return Ok(queries::look_up(state, index, key)?.map(Answer::Credentials)),
            Question::Shares(id) => {
                let record = state.credential(*id)?.filter(|record| record.key.is_some());
                Answer::Shares(record.map(|record| stores.share_nodes(&record.share_nodes)).unwrap_or_default())
            }
            Question::Note(annotation) => {
                let noted = CredentialChange::Annotated { note: annotation.note.clone() };
                Answer::Note(state.history(annotation.credential)?.iter().any(|event| event.change == noted))
            }
            Question::Facility(id) => Answer::Facility(rows::facility(state, id)?),
            Question::Terminal(id) => Answer::Terminal(rows::terminal(state, *id, None)?),
            Question::Version(object) => Answer::Version(state.object_version(object)?),
            Question::Order(digest) => {
                let mut progress = inbox_progress(state, *digest)?;
                progress.is_applied |= state.order_applied(*digest)?;
                if !progress.is_applied {
                    let consents = replacement_consents(state, &cluster, *digest)?;
                    progress.consented_by = consents.iter().map(|consent| consent.node).collect();
                }
                Answer::Order(progress)
            }
            Question::BackedUp(id) => {
                let point = recoverable_point(state, &cluster, cluster.is_strict())?;
                let made =
                    state.credential(*id)?.filter(|record| record.key.is_some()).map(|record| record.epoch_made.index);
                // On this answer, an importer destroys the key's only other copy.
                let is_in =
                    point.zip(made).is_some_and(|(point, made)| made < point) && !needs_machines(state, &cluster)?;
                Answer::BackedUp(expects_backups(state)?.then_some(is_in))
            }
            // The node knows its journal, and corrects this.
            Question::Journalled(_) => Answer::Journalled(expects_backups(state)?.then_some(false)),
            Question::RecoveryStatus => Answer::RecoveryStatus(recovery_status(state, &cluster)?),
            Question::Cards(id) => Answer::Cards(Cards {
                enrolled_at: state.history(*id)?.first().map(|event| event.at),
                cards: state.credential(*id)?.map_or(Ok(Vec::new()), |record| rows::cards(state, &cluster, &record))?,
            }),
            Question::CardOwner(digest) => Answer::CardOwner(match state.serial_owner(*digest)? {
                Some(SerialOwner::Card(owner)) => Some(owner),
                Some(SerialOwner::Certificate(_) | SerialOwner::Authority(_)) | None => None,
            }),
            Question::Handovers(id) => Answer::Handovers(crate::registry::handovers(state, *id)?),
            Question::HandoverNews(after) => Answer::HandoverNews(crate::registry::handover_news(state, *after)?),
            Question::WaitingKeys => Answer::WaitingKeys(state.is_queue_lasting()?.then_some(state.waiting_keys()?)),
            Question::Redrafted(digest) => Answer::Redrafted(crate::registry::is_redrafted(state, *digest)?),
            Question::Conversion => Answer::Conversion(crate::registry::conversion_stage(state, &cluster)?),
            Question::Lost(digest) => Answer::Lost(crate::registry::is_order_lost(state, *digest)?),
            Question::Keys(id) => Answer::Keys(rows::keys(state, *id)?.map(Box::new)),
            Question::CredentialsOf(_) if !index.is_complete() => return Ok(None),
            Question::Due(query) => return Ok(due_page(state, index, query)?.map(Answer::Due)),
            Question::CredentialHistory(id) => Answer::CredentialHistory(history(state, &cluster, *id)?.map(Box::new)),
            Question::CredentialsOf(holder) => Answer::CredentialsOf(credentials_of(state, index, holder)?),
            Question::Revocation(query) => Answer::Revocation(revocation_view(state, &cluster, query)?),
            Question::Stops(id) => Answer::Stops(crate::registry::stop_record(state, *id)?),
            Question::LogVersion => Answer::LogVersion(crate::registry::log_version(state)?),
            Question::ClientChanges(from) => Answer::ClientChanges(crate::registry::client_changes(state, *from)?),
            Question::Origin(id) => Answer::Origin(state.credential(*id)?.map(|record| record.origin)),
            Question::Crls(series) => Answer::Crls(crls.get(series).cloned().unwrap_or_default()),
        }))
    };
    questions.iter().map(answer).collect()
}

/// Returns a page of a duty's list, or `None` until the index is complete.
pub fn due_page(
    state: &impl StateStore,
    index: &HolderIndex,
    query: &DueQuery,
) -> Result<Option<DuePage>, StateStoreError> {
    if !index.is_complete() {
        return Ok(None);
    }
    let cluster = state.cluster()?;
    let list = |after| index.due(query.duty, query.now, query.horizon, after);
    let mut following = list(query.after);
    let mut rows = Vec::new();
    let mut last = None;
    for (place, _) in following.by_ref().take(query.limit.clamp(1, HISTORIES_MAX).into()) {
        rows.extend(history(state, &cluster, place.credential)?.map(|history| DueRow { at: place.at, history }));
        last = Some(place);
    }
    let total = list(None).take(DUE_TOTAL_MAX as usize).count() as u64;
    Ok(Some(DuePage { rows, total, next: following.next().and(last) }))
}

fn credentials_of(
    state: &impl StateStore,
    index: &HolderIndex,
    holder: &Name,
) -> Result<Vec<CredentialId>, StateStoreError> {
    let mut enrolled = Vec::new();
    for id in index.credentials_of(holder) {
        enrolled.push((state.history(id)?.first().map(|event| event.index), id));
    }
    enrolled.sort_unstable();
    Ok(enrolled.into_iter().map(|(_, id)| id).collect())
}

/// CRLs are stored by their CA's key, which an asker who has only the CRL does not know.
fn crls_by_series(state: &impl StateStore) -> Result<BTreeMap<Sha256, Vec<CrlIssue>>, StateStoreError> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for ((_, series), crl) in crls_after(state, None, CRLS_MAX as usize)? {
        let number = crl_number(state, series, &crl)?.to_string();
        all.entry(series).or_default().push(CrlIssue { number, this_update: crl.this_update });
    }
    Ok(all)
}
