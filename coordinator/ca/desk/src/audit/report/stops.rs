//! The orders of a period that stop a credential, and the keys that leaked in it.

use warifu_protocol::Challenge;
use warifu_protocol::audit_query::{KeyHistory, kind_of};
use warifu_protocol::description::OrderKind;
use warifu_protocol::facts::{Answer, FactQuery, QUESTIONS_MAX, Question};
use warifu_protocol::stop_reason::{CredentialStop, StopReason};
use warifu_protocol::wire::{Read, View};
use warifu_report::facts::{Holder, Leak, StopOrder};

use super::events::{applied_once, from_orders};
use super::reader::{Reader, holder_of};
use super::scope::Members;
use crate::audit::{AuditError, Auditor, FoundEntry};

const KINDS: [(&str, CredentialStop); 3] = [
    (OrderKind::CredentialSuspended.name(), CredentialStop::Suspend),
    (OrderKind::CredentialRevoked.name(), CredentialStop::Revoke),
    (OrderKind::CredentialDestroyed.name(), CredentialStop::Destroy),
];
/// Sites differ while an entry is being applied. After so many queries, the leaks count as unread.
const ATTEMPTS: usize = 4;

pub(super) async fn orders(reader: &Reader<'_>, members: &Members<'_>) -> Result<Vec<StopOrder>, AuditError> {
    let found = reader.in_period(&KINDS.map(|(kind, _)| kind)).await?;
    let applied = applied_once(reader, &found);
    let reasons =
        from_orders(reader, &applied, |body| Some(body.command.stop_reason().map_or(StopReason::Other, Into::into)));
    let reasons = reasons.await?;
    let order = |(found, reason): (&FoundEntry, _)| {
        let (_, stop) = KINDS.into_iter().find(|(kind, _)| *kind == kind_of(&found.entry.event))?;
        let (holder, officers) = (holder_of(&found.labels), found.labels.officers.clone());
        Some(StopOrder { at: found.entry.at, holder, stop, reason, officers })
    };
    let mut orders = Vec::from_iter(applied.into_iter().zip(reasons).filter_map(order));
    members.keep(reader, &mut orders, |one| &one.holder);
    Ok(orders)
}

/// Returns nothing if the sites do not answer alike. It asks about every credential, because a CRL can mark a former or
/// ended key without any entry that names its holder.
pub(super) async fn leaks(reader: &Reader<'_>, members: &Members<'_>, all: Vec<&KeyHistory>) -> Option<Vec<Leak>> {
    let mut leaks = Vec::new();
    for part in all.chunks(QUESTIONS_MAX) {
        let answers = agreed_answers(reader.auditor, part.iter().map(|one| Question::Stops(one.credential)).collect());
        for (KeyHistory { credential, holder, name, .. }, answer) in part.iter().zip(answers.await?) {
            let Answer::Stops(record) = answer else { return None };
            let holder = Holder { credential: Some(*credential), id: Some(holder.clone()), name: Some(name.clone()) };
            let found = Leak::all_of(&holder, &record, reader.period).into_iter();
            leaks.extend(found.filter(|leak| members.has_key(*credential, leak.key)));
        }
    }
    leaks.sort_by_key(|leak| leak.at);
    Some(leaks)
}

/// Returns the answers that f + 1 sites give. Each site's reply is signed for this very call.
async fn agreed_answers(auditor: &Auditor, questions: Vec<Question>) -> Option<Vec<Answer>> {
    let (count, liars) = (questions.len(), usize::from(auditor.cluster().liars));
    let read = Read::Facts(FactQuery { nonce: Challenge::new(rand::random()), questions });
    for _ in 0..ATTEMPTS {
        let heard = auditor.state(read.clone()).await.map(|answers| answers.heard).unwrap_or_default();
        let all = Vec::from_iter(heard.into_iter().filter_map(|(_, view)| match view {
            Some(View::Facts(signed)) if signed.body.answers.len() == count => Some(signed.body.answers),
            _ => None,
        }));
        if let Some(agreed) = all.iter().find(|one| all.iter().filter(|other| other == one).count() > liars) {
            return Some(agreed.clone());
        }
    }
    None
}
