//! Whether an existing credential is the applicant's, and what her application then asks for.

use warifu_api::ApiClient;
use warifu_application::{Application, Doubt, Licence, RegistrationNumber, Task};
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{CertificateHash, UnixMillis};

use crate::directory::HolderRow;
use crate::{Fact, FactsError};

/// Returns true if the card is bound, suspended or waiting for the end of its notice period.
#[must_use]
pub fn has_card(row: &HolderRow, card: CertificateHash) -> bool {
    cards(row).any(|other| *other == card)
}

/// Returns the cards that are bound, suspended or pending.
pub fn cards(row: &HolderRow) -> impl Iterator<Item = &CertificateHash> {
    row.cards.iter().chain(&row.suspended_cards).chain(&row.pending_cards)
}

/// Returns true if the credential has this number, and its holder's identifier is not that of another licence.
#[must_use]
pub fn has_number(row: &HolderRow, licence: Licence, number: &RegistrationNumber) -> bool {
    row.subject.serial_number().parse().as_ref() == Ok(number)
        && Licence::ALL.iter().all(|other| *other == licence || other.holder(number) != row.holder)
}

pub(super) fn has_latin_name(row: &HolderRow, application: &Application) -> bool {
    row.subject.common_name().eq_ignore_ascii_case(&application.latin_name)
}

/// Returns whether the credential's certificate shows this licence, or `None` if it has no certificate.
pub async fn has_licence(
    client: &ApiClient,
    row: &Fact<HolderRow>,
    licence: Licence,
) -> Result<Option<bool>, FactsError> {
    let Some(hash) = row.certificate else { return Ok(None) };
    let mut failure = None;
    for one in client.each() {
        let error = match one.credential(row.credential).await {
            Ok(view) => match view.certificate.and_then(|der| Certificate::parse(der.as_slice()).ok()) {
                Some(certificate) if certificate.hash() == hash => {
                    return Ok(Some(certificate.hc_roles().unwrap_or_default().iter().any(|it| it == licence.role())));
                }
                _ => FactsError::OtherCertificate { url: one.url().to_owned(), credential: row.credential },
            },
            Err(error) => error.into(),
        };
        failure.get_or_insert(error);
    }
    Err(failure.expect("a client has at least one coordinator"))
}

/// Returns what an application for an existing credential asks for, and what a person must check about it.
#[must_use]
pub fn placement(application: &Application, row: &HolderRow, now: UnixMillis) -> (Task, Vec<Doubt>) {
    let card = application.binding.card;
    let approver = application.bound_card.as_ref().map(|it| CertificateHash::new(sha256(it.certificate.as_slice())));
    // Only a bound card, whose signature nodes verify, or the name in kanji links the signer to the holder.
    let is_linked = row.kanji.is_some() || approver.is_some_and(|approver| row.cards.contains(&approver));
    let is_unlinked_card = !is_linked && row.certificate.is_some() && !has_card(row, card);
    let found = [
        (Doubt::HolderUncertain, is_unlinked_card || (row.holder != application.holder() && row.certificate.is_none())),
        (Doubt::NameDiffers, row.kanji.as_ref().is_some_and(|name| !application.has_name(name))),
        (Doubt::LatinNameDiffers, !has_latin_name(row, application)),
        (Doubt::CredentialSuspended, row.state == CredentialState::Suspended || row.suspended_cards.contains(&card)),
    ];
    let is_further = row.certificate_ends.is_some_and(|end| end > now) && !has_card(row, card);
    let task = if is_further { Task::FurtherCard } else { Task::Renewal { replaces: row.certificate } };
    (task, found.into_iter().filter_map(|(doubt, is_found)| is_found.then_some(doubt)).collect())
}
