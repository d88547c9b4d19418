//! An applicant who was revoked before. Her key is destroyed by now, so she applies like a newcomer.

use std::collections::BTreeSet;

use warifu_api::retry::patiently;
use warifu_application::{Application, Dossier, Doubt, EarlierRevocation};
use warifu_protocol::CredentialChange;
use warifu_protocol::credential_history::CredentialHistory;
use warifu_protocol::stop_reason::{CredentialStop, StopReason};
use warifu_protocol::wire::CredentialState;

use super::holder::{PREDECESSORS_MAX, has_number};
use crate::directory::{Search, find};
use crate::{FactsError, Sites};

/// Returns the latest revocation among the destroyed credentials with the applicant's licence. A destruction for misuse
/// or for her licence counts as one.
///
/// # Security
/// A coordinator can hide a credential that has another identifier than hers, and a revocation that gave no reason.
pub async fn earlier_revocation(
    sites: &Sites,
    application: &Application,
) -> Result<Option<EarlierRevocation>, FactsError> {
    let (licence, number, holder) = (application.licence, &application.registration_number, application.holder());
    let mut numbered = Vec::new();
    // The desk may have enrolled her under another identifier. Licences print their numbers with six digits.
    for text in BTreeSet::from([format!("{number:0>6}"), number.to_string()]) {
        let search = Search { text, states: vec![CredentialState::Destroyed], ..Search::default() };
        let found = find(sites.client(), &search, None, PREDECESSORS_MAX).await?.holders;
        numbered.extend(found.iter().filter(|row| row.holder != holder).map(|row| row.credential));
    }
    let has_licence = |history: &CredentialHistory| {
        has_number(&history.keys.holder, licence, number)
            && history.certificates.iter().flat_map(|one| &one.roles).any(|role| role == licence.role())
    };
    let mut hers = sites.histories(&numbered).await?;
    hers.retain(|history| has_licence(history));
    hers.extend(sites.person(&holder).await?);
    hers.retain(|history| history.keys.holder.state == CredentialState::Destroyed);
    hers.sort_by_key(|history| history.ended_at);

    let stops = sites.stops(&Vec::from_iter(hers.iter().map(|history| history.keys.holder.credential))).await?;
    for history in hers.iter().rev() {
        let credential = history.keys.holder.credential;
        let given = stops[&credential].reasons.iter().find(|given| match given.stop {
            CredentialStop::Revoke => true,
            CredentialStop::Destroy => matches!(given.reason, StopReason::Misuse | StopReason::Licence),
            CredentialStop::Suspend => false,
        });
        let revoked = CredentialChange::State { state: CredentialState::Revoked };
        if given.is_some()
            || patiently(|| sites.client().history(credential)).await?.iter().any(|event| event.change == revoked)
        {
            let reason = given.map_or(StopReason::Other, |given| given.reason);
            return Ok(Some(EarlierRevocation { credential, at: history.ended_at.unwrap_or_default(), reason }));
        }
    }
    Ok(None)
}

/// Records the result of [`earlier_revocation`], which a person must then check.
pub fn note_revocation(dossier: &mut Dossier, revocation: Option<EarlierRevocation>) {
    dossier.findings.revocation = revocation;
    dossier.add_doubts(revocation.map(|_| Doubt::RevokedBefore));
}
