//! The rule that a holder has one key: a second application is a renewal or an additional card, or it is refused.

use std::collections::BTreeMap;

use warifu_application::{Dossier, Doubt, Licence, Reason, Refusal, RegistrationNumber};
use warifu_facts::Sites;
use warifu_facts::applications::{has_card, has_licence, has_number, placement};
use warifu_facts::directory::{HolderRow, Lookup};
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
    sites: &Sites,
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
    let rows = sites.look_up(&keys).await.map_err(Failure::unavailable)?.into_iter().flatten();
    let rows: BTreeMap<_, _> =
        rows.filter(|row| row.state != CredentialState::Destroyed).map(|row| (row.credential, row)).collect();
    let mut uncertain = None;
    for row in rows.into_values() {
        let is_hers = if row.holder == holder {
            Some(true)
        } else if has_number(&row, licence, number) {
            has_licence(sites.client(), &row, licence).await.map_err(Failure::unavailable)?
        } else {
            Some(false)
        };
        match is_hers {
            Some(true) => return Ok(Some(Existing { row: row.into_inner(), is_certain: true })),
            Some(false) => {}
            None => uncertain = Some(Existing { row: row.into_inner(), is_certain: false }),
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
    let (task, doubts) = placement(application, &row, now);
    dossier.add_doubts(doubts);
    (dossier.task, dossier.holder) = (task, row.holder);
    Ok(())
}
