//! What a refused application has begun, and is still in effect.
//!
//! The absence of an order proves nothing, because an officer may be about to post one. So a withdrawal ends on something
//! that has happened: the key is destroyed, or the binding is void.

use warifu_application::{Dossier, Leftover, Task};
use warifu_pki::{Certificate, names_and_serial};
use warifu_protocol::UnixMillis;
use warifu_protocol::wire::CredentialState;

use super::holder::{cards, has_card, has_latin_name, has_other_kanji};
use super::needs::has_ended;
use super::observed::Observed;
use crate::directory::HolderRow;

/// The most by which an officer's clock may be ahead of the log's time.
const CLOCKS_APART_MILLIS: u64 = 10 * 60 * 1000;

/// Returns what must still be withdrawn.
#[must_use]
pub fn leftovers(dossier: &Dossier, observed: &Observed, now: UnixMillis) -> Vec<Leftover> {
    let mut left = Vec::new();
    if !is_cluster_clear(dossier) {
        left.extend(observed.row.iter().flat_map(|row| in_credential(dossier, row, observed)));
        left.extend(observed.has_open_order.then_some(Leftover::Order));
    }
    let issued = dossier.issued.as_ref().and_then(|issued| Certificate::parse(issued.certificate.as_slice()).ok());
    // A holder keeps a certificate that has her own name and is in use.
    let is_hers = |issued: &Certificate| {
        let is_renamed = |old: &HolderRow| !has_latin_name(old, &dossier.application) || has_other_kanji(old, dossier);
        dossier.task != Task::New
            && !dossier.findings.existing.as_ref().is_some_and(is_renamed)
            && observed.row.as_ref().is_some_and(|row| row.certificate == Some(issued.hash()))
    };
    let valid = issued.filter(|issued| !observed.is_issued_revoked && issued.not_after() >= now && !is_hers(issued));
    left.extend(valid.map(|issued| Leftover::Certificate { serial: names_and_serial(issued.der()).1 }));
    left
}

/// Returns true if a withdrawal waits only for the CA. The holder may then apply again, so nothing that the cluster gets
/// afterwards belongs to this application.
#[must_use]
pub fn is_cluster_clear(dossier: &Dossier) -> bool {
    matches!(dossier.findings.leftovers[..], [Leftover::Certificate { .. }])
}

fn in_credential(dossier: &Dossier, row: &HolderRow, observed: &Observed) -> Vec<Leftover> {
    let (application, card) = (&dossier.application, dossier.application.binding.card);
    let earlier = dossier.findings.existing.as_ref().filter(|_| dossier.task != Task::New);
    // Version 0.3.0 did not keep the holder's earlier state.
    let had_card = earlier.map_or_else(
        || matches!(dossier.task, Task::Renewal { .. }) && has_card(row, card) && !row.pending_cards.contains(&card),
        |earlier| has_card(earlier, card),
    );
    let (adds_card, made_key) = (!had_card && !has_ended(row), has_made_key(dossier, row, observed));
    let found = [
        (Leftover::Card, adds_card && (row.cards.contains(&card) || row.pending_cards.contains(&card))),
        (Leftover::Binding, adds_card && !observed.is_void && (!made_key || dossier.issued.is_some())),
        (Leftover::SuspendedCard, adds_card && !made_key && row.suspended_cards.contains(&card)),
        (Leftover::Key, made_key && row.state != CredentialState::Destroyed),
    ];
    // A certificate's name hides the recorded one, and ends with that certificate.
    let is_certified = dossier
        .issued
        .iter()
        .filter_map(|issued| Certificate::parse(issued.certificate.as_slice()).ok())
        .any(|issued| row.certificate == Some(issued.hash()) && !names_and_serial(issued.der()).0.is_empty());
    let is_renamed = |earlier: &&HolderRow| {
        (!has_latin_name(earlier, application) && has_latin_name(row, application))
            || (has_other_kanji(earlier, dossier) && !has_other_kanji(row, dossier) && !is_certified)
    };
    let name = |earlier: &HolderRow| {
        format!("{} {}", earlier.subject.common_name(), earlier.kanji.as_deref().unwrap_or_default())
    };
    let name = earlier
        .filter(is_renamed)
        .filter(|_| !has_ended(row))
        .map(|earlier| Leftover::Name { earlier: name(earlier).trim_end().to_owned() });
    found.into_iter().filter_map(|(leftover, is_found)| is_found.then_some(leftover)).chain(name).collect()
}

/// The task is only the registrar's word, on which no key is destroyed. The signed acceptance and the facts must agree.
fn has_made_key(dossier: &Dossier, row: &HolderRow, observed: &Observed) -> bool {
    dossier.task == Task::New
        && row.holder == dossier.application.holder()
        && cards(row).all(|card| *card == dossier.application.binding.card)
        && dossier
            .acceptance()
            .is_some_and(|accepted| observed.cards.enrolled_at >= Some(accepted.at.minus(CLOCKS_APART_MILLIS)))
}
