//! Whether the columns of a line name the holder whom its identifier finds.

use warifu_application::{Licence, name_forms};
use warifu_core::directory::{bare_number, fold, fold_romaji};
use warifu_pki::folding::{is_placeholder, may_be_same_name};
use warifu_protocol::directory::HolderRow;
use warifu_sheet::NUMBER_COLUMN;

use super::columns::{CREDENTIAL, LICENCE, NAME_PART};
use super::reason::Reason;

/// Compares a line's further columns with the holder. Returns a warning if it has a name that cannot be compared.
pub(super) fn compare(stated: &[(&'static str, String)], row: &HolderRow) -> Result<Option<Reason>, Reason> {
    let mut warning = None;
    for (kind, value) in stated {
        match is_hers(kind, value, row) {
            Some(true) => {}
            Some(false) => {
                let (holder, name, number) =
                    (row.holder.clone(), row.name().to_owned(), row.subject.serial_number().to_owned());
                return Err(Reason::OtherPerson { value: value.clone(), holder, name, number });
            }
            None => warning = warning.or_else(|| Some(Reason::NameUncompared { value: value.clone() })),
        }
    }
    Ok(warning)
}

/// Returns true if a name, a number or a credential in the line was found to be the holder's.
pub(super) fn is_confirmed(stated: &[(&'static str, String)], row: &HolderRow) -> bool {
    stated.iter().any(|(kind, value)| *kind != LICENCE.name() && is_hers(kind, value, row) == Some(true))
}

fn is_hers(kind: &str, value: &str, row: &HolderRow) -> Option<bool> {
    let (folded, licence) = (fold(value), Licence::of_holder(&row.holder));
    if kind == CREDENTIAL.name() {
        return Some(folded == row.credential.to_string());
    }
    if kind == LICENCE.name() {
        return Some(licence.zip(value.parse::<Licence>().ok()).is_none_or(|((own, _), stated)| own == stated));
    }
    if kind == NUMBER_COLUMN.name() {
        let mut own =
            licence.map(|(_, number)| number.to_string()).into_iter().chain([fold(row.subject.serial_number())]);
        return Some(own.any(|number| bare_number(&number) == bare_number(&folded)));
    }
    let is_part = kind == NAME_PART.name();
    if folded.is_ascii() {
        let (stated, own) = (latin_words(value), latin_words(row.subject.common_name()));
        return Some(stated == own || (is_part && stated.iter().all(|word| own.contains(word))));
    }
    let forms = |name: &str| Vec::from_iter(name_forms(name).iter().map(|form| fold(form)));
    let (stated, mut own) = (forms(value), row.kanji.iter().chain(&row.kana).flat_map(|name| forms(name)));
    if own.any(|own| stated.iter().any(|form| own == *form || (is_part && own.contains(form)))) {
        return Some(true);
    }
    // A name with a placeholder for a rare kanji neither contradicts the line nor confirms it.
    let has_placeholder = |name: &str| name.chars().any(is_placeholder);
    let may_be_hers = |own: &String| may_be_same_name(own, value) || is_part && has_placeholder(value);
    if row.kanji.iter().any(may_be_hers) {
        return None;
    }
    let is_kana = folded.chars().all(|letter| matches!(letter, 'ぁ'..='ゖ' | 'ー'));
    if is_kana { &row.kana } else { &row.kanji }.is_some().then_some(false)
}

/// Lists put the surname first or last.
fn latin_words(name: &str) -> Vec<String> {
    let mut words = Vec::from_iter(name.split([' ', ',']).filter(|word| !word.is_empty()).map(fold_romaji));
    words.sort_unstable();
    words
}
