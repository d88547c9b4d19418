//! What is or will be owed to a credential, and when. Nothing here reads the clock, so the index can keep the result.

use std::cmp::Reverse;
use std::ops::Range;

use warifu_pki::folding::is_same_name;
use warifu_pki::{Certificate, alternative_names};
use warifu_protocol::credential_history::{CrlListing, Duty};
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AuthenticatorKind, CredentialChange, UnixMillis};

use super::histories::{Records, has_ended};
use crate::registry::{
    CertificateRecord, CredentialRecord, Registry as _, StateStore, StateStoreError, card_end, path_end,
};

/// An end that is before no time.
pub(super) const NEVER: UnixMillis = UnixMillis(u64::MAX);
/// The end of what is revoked or missing.
const ALREADY: UnixMillis = UnixMillis(0);

/// The kinds and ends of a credential's cards that are not suspended. An unknown end is [`NEVER`].
pub(super) struct CardEnds(Vec<(AuthenticatorKind, UnixMillis)>);

impl CardEnds {
    pub(super) fn of(state: &impl StateStore, record: &CredentialRecord) -> Result<Self, StateStoreError> {
        let mut ends = Vec::new();
        for card in record.authenticators.iter().filter(|card| !card.suspended) {
            let (end, is_listed) = card_end(state, card)?;
            let is_revoked = is_listed || state.authority_revoked(card.issuer)?;
            ends.push((card.kind, if is_revoked { ALREADY } else { end.unwrap_or(NEVER) }));
        }
        Ok(Self(ends))
    }

    pub(super) fn last(&self) -> UnixMillis {
        self.0.iter().map(|(_, end)| *end).max().unwrap_or(ALREADY)
    }

    /// Returns the earliest end, for which an unknown one counts as past.
    pub(super) fn first(&self) -> UnixMillis {
        self.0.iter().map(|(_, end)| if *end == NEVER { ALREADY } else { *end }).min().unwrap_or(NEVER)
    }

    /// Returns the first end that no card of the same kind outlasts.
    fn first_unreplaced(&self) -> Option<UnixMillis> {
        let unreplaced = self.0.iter().filter(|one| !self.0.iter().any(|other| other.0 == one.0 && other.1 > one.1));
        unreplaced.map(|(_, end)| *end).min()
    }
}

/// Returns the time before which a duty must be to be on its list.
pub(super) const fn listed_before(duty: Duty, now: UnixMillis, horizon: UnixMillis) -> UnixMillis {
    match duty {
        Duty::CertificateEnd | Duty::CardEnd => horizon,
        Duty::NoCard => now,
        Duty::FirstCertificate
        | Duty::Revocation
        | Duty::NextKey
        | Duty::Destruction
        | Duty::CardUnknown
        | Duty::Binding
        | Duty::Suspension
        | Duty::Rename => NEVER,
    }
}

/// Returns the duties but [`revocations`], each with its time.
pub(super) fn duties(
    state: &impl StateStore,
    records: &Records<'_>,
    cards: &CardEnds,
) -> Result<Box<[(Duty, UnixMillis)]>, StateStoreError> {
    let record = records.record;
    let mut all = vec![(Duty::Binding, record.pending.iter().map(|pending| pending.effective_at).min())];
    if has_ended(record.state) {
        let at = record.destroy_at.or_else(|| records.ended_at()).unwrap_or(ALREADY);
        all.push((Duty::Destruction, (record.state == CredentialState::Revoked).then_some(at)));
    } else if let Some(certificate) = &record.certificate {
        let is_listed = record.certificate_listed || state.authority_revoked(certificate.issuer)?;
        // She cannot be resumed before she has a next key, so the suspension owes nothing yet.
        let has_leaked = records.stops.marked_since(record.key_id()).is_some();
        all.extend([
            (Duty::CertificateEnd, Some(if is_listed || has_leaked { ALREADY } else { path_end(state, certificate)? })),
            (Duty::NextKey, records.keys.next.map(|next| next.since)),
            (Duty::Rename, renamed_at(records, certificate)),
            (Duty::NoCard, Some(cards.last())),
            (Duty::CardEnd, cards.first_unreplaced()),
            (Duty::CardUnknown, (cards.last() == NEVER).then_some(ALREADY)),
            (Duty::Suspension, (record.suspended_by_order && !has_leaked).then(|| suspended_at(records))),
        ]);
    } else {
        all.push((Duty::FirstCertificate, Some(records.enrolled_at().unwrap_or(ALREADY))));
    }
    Ok(all.into_iter().filter_map(|(duty, at)| Some((duty, at?))).collect())
}

/// A period in which the oldest revocation that the CA owes a credential stays the same. It ends with that certificate.
pub(super) struct Revocation {
    pub(super) since: UnixMillis,
    pub(super) during: Range<UnixMillis>,
}

/// Returns the periods in sequence. They do not overlap, so a list has each credential once.
pub(super) fn revocations(
    state: &impl StateStore,
    records: &Records<'_>,
) -> Result<Box<[Revocation]>, StateStoreError> {
    let mut owed = Vec::new();
    for (key, certificate) in records.certificates() {
        if let Some(since) = records.revocation_due_since(key)
            && records.certificate_row(state, key, certificate)?.listing != CrlListing::Revoked
        {
            owed.push((since, Reverse(certificate.not_after)));
        }
    }
    owed.sort_unstable();
    let mut periods = Vec::<Revocation>::new();
    for (since, Reverse(end)) in owed {
        let from = periods.last().map_or(ALREADY, |last| last.during.end);
        if from <= end {
            periods.push(Revocation { since, during: from..end.plus(1) });
        }
    }
    Ok(periods.into())
}

/// A leak of an unknown key comes first, so that a long list of suspensions does not hide it.
fn suspended_at(records: &Records<'_>) -> UnixMillis {
    if records.stops.open_entries().next().is_some() {
        return ALREADY;
    }
    let suspension = CredentialChange::State { state: CredentialState::Suspended };
    records.history.iter().rfind(|event| event.change == suspension).map_or(ALREADY, |event| event.at)
}

/// Returns the time of the last change of name, unless the certificate has the present subject and no former kanji.
fn renamed_at(records: &Records<'_>, certificate: &CertificateRecord) -> Option<UnixMillis> {
    let at = records.past.names.last()?.until;
    let named =
        Certificate::parse(certificate.der.as_slice()).ok().and_then(|one| one.subject().to_subject_fields().ok());
    let is_former = |certified: &String| {
        records.past.names.iter().any(|former| is_same_name(&former.name, certified))
            && records.recorded.kanji.as_ref().is_some_and(|present| !is_same_name(present, certified))
    };
    let has_former_kanji = alternative_names(certificate.der.as_slice()).first().is_some_and(is_former);
    (has_former_kanji || named.as_ref() != Some(&records.record.subject)).then_some(at)
}
