//! Whether an existing credential is the applicant's, and what her application then asks for.

use warifu_application::{Application, Dossier, Doubt, Licence, Outlook, Reason, Refusal, RegistrationNumber, Task};
use warifu_pki::Certificate;
use warifu_protocol::canonical::sha256;
use warifu_protocol::handover::Handovers;
use warifu_protocol::limits::AUTHENTICATORS_MAX;
use warifu_protocol::wire::CredentialState;
use warifu_protocol::{AuthenticatorKind, CertificateHash, UnixMillis};

use super::handover;
use super::name::is_named;
use crate::directory::{CardStatus, HolderRow, Search, find};
use crate::{Fact, FactsError, Sites};

/// An application with a new card also renews a certificate that ends within this time.
const RENEWAL_MILLIS: u64 = 90 * 24 * 60 * 60 * 1000;

/// Destroyed credentials among which a predecessor is sought. Beyond them, an officer must compare the two people.
pub(super) const PREDECESSORS_MAX: u16 = 32;

/// A holder who has the applicant's number.
#[derive(Clone, Debug)]
pub struct Existing {
    pub row: HolderRow,
    pub cards: Vec<CardStatus>,
    /// The cards that were unbound from her, if the application brings a card that she lacks.
    pub former_cards: Vec<CertificateHash>,
    /// Her handovers, if the application has one or brings a card that she lacks.
    pub handovers: Handovers,
    /// True if her key in use is marked as leaked.
    pub has_leaked: bool,
    pub how: Match,
}

/// How well a holder matches an applicant, from the worst to the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Match {
    /// An officer has found that she is another person.
    AnotherPerson,
    /// Only the number matches, which a holder of another licence may have too.
    Number,
    /// The licence matches too.
    Licence,
}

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

/// Returns the latest destroyed credential with this holder and subject. A coordinator can hide it, but not invent it.
async fn predecessor(sites: &Sites, row: &HolderRow) -> Result<Option<Fact<HolderRow>>, FactsError> {
    let text = format!("{} {}", row.holder, row.subject.serial_number());
    let search = Search { text, states: vec![CredentialState::Destroyed], ..Search::default() };
    let found = find(sites.client(), &search, None, PREDECESSORS_MAX).await?.holders;
    let signed = sites.by_id(&Vec::from_iter(found.iter().map(|one| one.credential))).await?.into_values();
    Ok(signed
        .filter(|old| old.holder == row.holder && old.subject == row.subject)
        .max_by_key(|old| old.certificate_ends))
}

/// Returns whether the credential's certificate shows this licence. Until it has one, that of the credential which it
/// replaced counts. The result is `None` without either.
pub async fn has_licence(sites: &Sites, row: &Fact<HolderRow>, licence: Licence) -> Result<Option<bool>, FactsError> {
    let earlier = if row.certificate.is_none() { predecessor(sites, row).await? } else { None };
    let certificate = installed_certificate(sites, earlier.as_ref().unwrap_or(row)).await?;
    Ok(certificate.map(|one| one.hc_roles().unwrap_or_default().iter().any(|role| role == licence.role())))
}

/// Fetches the certificate whose hash the sites have signed.
pub async fn installed_certificate(sites: &Sites, row: &HolderRow) -> Result<Option<Certificate>, FactsError> {
    let Some(hash) = row.certificate else { return Ok(None) };
    let mut failure = None;
    for one in sites.client().each() {
        let error = match one.credential(row.credential).await {
            Ok(view) => match view.certificate.and_then(|der| Certificate::parse(der.as_slice()).ok()) {
                Some(certificate) if certificate.hash() == hash => return Ok(Some(certificate)),
                _ => FactsError::OtherCertificate { url: one.url().to_owned(), credential: row.credential },
            },
            Err(error) => error.into(),
        };
        failure.get_or_insert(error);
    }
    Err(failure.expect("a client has at least one coordinator"))
}

/// Returns what an application for an existing credential asks for, and what a person must check about it.
/// `is_licensed` is true if [`has_licence`] has confirmed the licence of a credential without a certificate.
#[must_use]
pub fn placement(dossier: &Dossier, row: &HolderRow, is_licensed: bool, now: UnixMillis) -> (Task, Vec<Doubt>) {
    let application = &dossier.application;
    let card = application.binding.card;
    // Only a bound card, whose signature nodes verify, or the name in kanji links the signer to the holder.
    let is_linked = row.kanji.is_some() || approver(application).is_some_and(|approver| row.cards.contains(&approver));
    let is_unlinked_card = !is_linked && !has_card(row, card);
    let is_renamed = has_other_kanji(row, dossier) || !has_latin_name(row, application);
    let found = [
        (
            Doubt::HolderUncertain,
            is_unlinked_card || (row.holder != application.holder() && row.certificate.is_none() && !is_licensed),
        ),
        (Doubt::NewName, is_renamed),
        (Doubt::NumberDiffers, !has_number(row, application.licence, &application.registration_number)),
        (Doubt::CredentialSuspended, row.state == CredentialState::Suspended),
    ];
    // A CRL may have listed the certificate.
    let is_listed = row.state == CredentialState::Suspended && !row.suspended_by_order;
    let lasts = !is_listed && row.certificate_ends.is_some_and(|end| end > now.plus(RENEWAL_MILLIS));
    let is_further = lasts && !is_renamed && !has_card(row, card);
    let task = if is_further { Task::FurtherCard } else { Task::Renewal { replaces: row.certificate } };
    (task, found.into_iter().filter_map(|(doubt, is_found)| is_found.then_some(doubt)).collect())
}

/// The typed name counts too, because version 0.4.0 recorded that one.
pub(super) fn has_other_kanji(row: &HolderRow, dossier: &Dossier) -> bool {
    row.kanji.as_ref().is_some_and(|name| !is_named(dossier, name) && !dossier.application.has_name(name))
}

/// Decides what an application asks for: a holder has one key. `is_id_used` says whether the credential that it names
/// exists.
pub fn place(
    dossier: &mut Dossier,
    existing: Option<Existing>,
    is_id_used: bool,
    now: UnixMillis,
) -> Result<(), Refusal> {
    let application = &dossier.application;
    let (named, card) = (application.binding.credential, application.binding.card);
    dossier.findings.existing = existing.as_ref().map(|one| one.row.clone());
    let Existing { row, cards: validity, former_cards, handovers, has_leaked, how } = match existing {
        // The owner of a revoked credential may be another person, which only an officer can tell.
        Some(Existing { row, how: Match::Licence, .. })
            if row.state == CredentialState::Revoked
                && (row.holder == application.holder()
                    || has_card(&row, card)
                    || row.kanji.iter().any(|name| is_named(dossier, name))) =>
        {
            return Err(Reason::CredentialRevoked.into());
        }
        Some(existing) if existing.row.credential == named => existing,
        _ if is_id_used => return Err(Reason::CredentialInUse.into()),
        Some(Existing { row, how: Match::Licence, .. }) => {
            return Err(Reason::HolderHasCredential.because(row.credential.to_string()));
        }
        _ if application.handover.is_some() => return Err(Reason::HandoverUnknown.into()),
        _ if application.bound_card.is_some() => {
            return Err(Reason::CardRefused.because("the holder has no bound card"));
        }
        other => {
            // The officer who found another person may have seen another applicant.
            let doubt = other.map(|Existing { row, how, .. }| match how {
                Match::AnotherPerson if application.subject().as_ref() == Ok(&row.subject) => Doubt::SubjectTaken,
                Match::AnotherPerson | Match::Number | Match::Licence => Doubt::HolderUncertain,
            });
            (dossier.task, dossier.holder) = (Task::New, application.holder());
            dossier.add_doubts(doubt);
            return Ok(());
        }
    };
    // Whoever has found a lost card must not keep its owner from applying with a new one.
    if row.suspended_cards.contains(&card) {
        return Err(Refusal::card_suspended());
    }
    let ended = Vec::from_iter(validity.iter().filter(|one| one.has_ended(now)).map(|one| one.card));
    if approver(application).is_some_and(|approver| !row.cards.contains(&approver) || ended.contains(&approver)) {
        return Err(Reason::CardRefused.because("the approving card is not bound, or is suspended, revoked or expired"));
    }
    if let Some(approval) = &application.handover {
        dossier.status.outlook =
            handover::old_card(approval, &handovers, now)?.is_none().then_some(Outlook::AfterOldCard);
    } else if !has_card(&row, card) && cards(&row).count() >= AUTHENTICATORS_MAX && ended.is_empty() {
        return Err(Reason::CardRefused.because("the holder has too many cards; the CA must unbind one"));
    }
    dossier.findings.lacks_handover_code = application.binding.kind == AuthenticatorKind::MyNumberCard
        && application.handover.is_none()
        && application.bound_card.is_none()
        && handover::could_hand_over(&row, &handovers, card, now);
    let (task, doubts) = placement(dossier, &row, how == Match::Licence, now);
    dossier.add_doubts((how != Match::Licence).then_some(Doubt::HolderUncertain).into_iter().chain(doubts));
    dossier.add_doubts(has_leaked.then_some(Doubt::KeyLeaked));
    // It is not refused, because she may have found it again, and a refused application's card is unbound too.
    dossier.add_doubts(former_cards.contains(&card).then_some(Doubt::FormerCard));
    (dossier.task, dossier.holder) = (task, row.holder);
    Ok(())
}

pub(super) fn approver(application: &Application) -> Option<CertificateHash> {
    application.bound_card.as_ref().map(|bound| CertificateHash::new(sha256(bound.certificate.as_slice())))
}
