//! The rule that a holder has one key: a second application is a renewal or an additional card, or it is refused.

use std::collections::BTreeMap;

use warifu_api::ApiClient;
use warifu_application::{Dossier, Doubt, Licence, Reason, Refusal, RegistrationNumber, Task};
use warifu_desk::applications::has_card;
use warifu_desk::directory::{HolderRow, Lookup, look_up};
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, UnixMillis};

use crate::error::Failure;

/// The credential that the holder of a licence has already.
pub(crate) struct Existing {
    pub(crate) row: HolderRow,
    /// False if only the number matches, which a holder of another licence may have too.
    pub(crate) is_certain: bool,
}

/// Finds a holder's credential by the identifier that the registrar gives, or else by the number in its subject and the
/// licence in its certificate. The second way finds holders whom the desk enrolled.
pub(crate) async fn existing(
    client: &ApiClient,
    licence: Licence,
    number: &RegistrationNumber,
) -> Result<Option<Existing>, Failure> {
    let holder = licence.holder(number);
    let keys = [
        Lookup::Holder(holder.clone()),
        Lookup::SerialNumber(number.to_string()),
        // Licences print their numbers with six digits.
        Lookup::SerialNumber(format!("{number:0>6}")),
    ];
    let rows = look_up(client, &keys).await.map_err(Failure::unavailable)?.into_iter().flatten();
    let rows: BTreeMap<_, _> =
        rows.filter(|row| row.state != CredentialState::Destroyed).map(|row| (row.credential, row)).collect();
    let mut uncertain = None;
    for row in rows.into_values() {
        if row.holder == holder {
            return Ok(Some(Existing { row, is_certain: true }));
        }
        if Licence::ALL.iter().any(|other| other.holder(number) == row.holder) {
            continue;
        }
        let der = client.credential(row.credential).await.map_err(Failure::unavailable)?.certificate;
        match der.and_then(|der| Certificate::parse(der.as_slice()).ok()?.hc_roles().ok()) {
            Some(roles) if roles.iter().any(|role| role == licence.role()) => {
                return Ok(Some(Existing { row, is_certain: true }));
            }
            Some(_) => {}
            None => uncertain = Some(Existing { row, is_certain: false }),
        }
    }
    Ok(uncertain)
}

/// Decides what an application asks for. `is_id_used` says whether the credential that it names exists.
pub(crate) fn place(
    dossier: &mut Dossier,
    existing: Option<Existing>,
    is_id_used: bool,
    now: UnixMillis,
) -> Result<(), Refusal> {
    let application = &dossier.application;
    let (named, card) = (application.binding.credential, application.binding.card);
    let row = match existing {
        Some(Existing { row, is_certain: true }) if row.state == CredentialState::Revoked => {
            return Err(Reason::CredentialRevoked.into());
        }
        Some(Existing { row, is_certain }) if row.credential == named => {
            dossier.doubts.extend((!is_certain).then_some(Doubt::HolderUncertain));
            row
        }
        _ if is_id_used => return Err(Reason::CredentialInUse.into()),
        Some(Existing { row, is_certain: true }) => {
            return Err(Reason::HolderHasCredential.because(row.credential.to_string()));
        }
        _ if application.bound_card.is_some() => {
            return Err(Reason::CardRefused.because("the holder has no bound card"));
        }
        uncertain => {
            dossier.doubts.extend(uncertain.map(|_| Doubt::HolderUncertain));
            return Ok(());
        }
    };
    let approver =
        application.bound_card.as_ref().map(|bound| CertificateHash::new(sha256(bound.certificate.as_slice())));
    if approver.is_some_and(|approver| !row.cards.contains(&approver)) {
        return Err(Reason::CardRefused.because("the approving card is not bound, or is suspended"));
    }
    let is_bound = has_card(&row, card);
    if !is_bound && row.cards.len() + row.suspended_cards.len() + row.pending_cards.len() >= AUTHENTICATORS_MAX {
        return Err(Reason::CardRefused.because("the holder has too many cards; the CA must unbind one"));
    }
    let is_renamed = !row.subject.common_name().eq_ignore_ascii_case(&application.latin_name);
    if is_renamed && !dossier.doubts.contains(&Doubt::LatinNameDiffers) {
        dossier.doubts.push(Doubt::LatinNameDiffers);
    }
    if row.state == CredentialState::Suspended || row.suspended_cards.contains(&card) {
        dossier.doubts.push(Doubt::CredentialSuspended);
    }
    let is_certified = row.certificate_ends.is_some_and(|end| end > now);
    dossier.task =
        if is_certified && !is_bound { Task::FurtherCard } else { Task::Renewal { replaces: row.certificate } };
    dossier.holder = row.holder;
    Ok(())
}
