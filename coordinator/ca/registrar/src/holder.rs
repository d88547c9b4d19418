//! The holder who has an applicant's number already.

use std::collections::BTreeMap;

use warifu_application::{Licence, RegistrationNumber};
use warifu_facts::Sites;
use warifu_facts::applications::{Existing, Match, has_licence, has_number};
use warifu_facts::directory::Lookup;
use warifu_protocol::CredentialId;
use warifu_protocol::handover::Handovers;
use warifu_protocol::wire::CredentialState;

use crate::error::Failure;

/// Finds a holder's credential by the identifier that the registrar gives, or else by the number in its subject and the
/// licence in its certificate. The second way finds holders whom the desk enrolled. Officers have found the credentials
/// of `others` to be another person's. `card_number` is the serialNumber of the applicant's HPKI card.
pub(crate) async fn existing(
    sites: &Sites,
    (licence, number): (Licence, &RegistrationNumber),
    card_number: Option<String>,
    others: &[CredentialId],
) -> Result<Option<Existing>, Failure> {
    let holder = licence.holder(number);
    // Licences print their numbers with six digits.
    let numbers = [number.to_string(), format!("{number:0>6}")].into_iter().chain(card_number);
    let keys = Vec::from_iter(numbers.map(Lookup::SerialNumber).chain([Lookup::Holder(holder.clone())]));
    let rows = sites.look_up(&keys).await?.into_iter().flatten();
    let rows: BTreeMap<_, _> =
        rows.filter(|row| row.state != CredentialState::Destroyed).map(|row| (row.credential, row)).collect();
    let mut found = Vec::new();
    for row in rows.into_values() {
        let how = if row.holder == holder {
            Some(Match::Licence)
        } else if others.contains(&row.credential) {
            Some(Match::AnotherPerson)
        } else if has_number(&row, licence, number) {
            let is_hers = has_licence(sites, &row, licence).await?;
            is_hers.map_or(Some(Match::Number), |is_hers| is_hers.then_some(Match::Licence))
        } else {
            (row.subject.serial_number().parse().as_ref() != Ok(number)).then_some(Match::Number)
        };
        found.extend(how.map(|how| (row.into_inner(), how)));
    }
    let Some((row, how)) = found.into_iter().max_by_key(|(row, how)| (row.holder == holder, *how)) else {
        return Ok(None);
    };
    let cards = sites.cards(row.credential).await?;
    Ok(Some(Existing { has_leaked: false, cards, former_cards: Vec::new(), handovers: Handovers::default(), row, how }))
}
