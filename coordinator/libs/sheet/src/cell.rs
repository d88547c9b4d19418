//! Normalization of cells, and detection of values that a spreadsheet has damaged.

use std::ops::RangeInclusive;

use warifu_pki::folding::half_width;

use crate::error::Damage;

/// Normalizes a cell. Full-width letters, digits and spaces become ASCII, outer spaces and invisible characters are
/// removed, and `="0123"` becomes `0123`. Line breaks remain, and the caller refuses them.
pub(crate) fn plain(cell: &str) -> String {
    let cell = cell.trim();
    let cell = cell.strip_prefix("=\"").and_then(|rest| rest.strip_suffix('"')).unwrap_or(cell);
    let is_number = cell.chars().all(|character| character.is_ascii_digit() || FIXED_SPACES.contains(&character));
    let characters = cell.chars().filter_map(|character| match character {
        // Nobody types these between digits: a spreadsheet has grouped them.
        _ if is_number && FIXED_SPACES.contains(&character) => Some(','),
        '\t' | '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}' => Some(' '),
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => None,
        '\u{2010}'..='\u{2013}' | '\u{2212}' => Some('-'),
        '\u{2018}' | '\u{2019}' => Some('\''),
        _ => Some(half_width(character)),
    });
    let text: String = characters.collect();
    text.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Describes the damage if a spreadsheet has reformatted an identifier or serial number as a number or date. With
/// `points_group`, points separate thousands.
fn damage(value: &str, points_group: bool) -> Option<Damage> {
    let digits = |text: &str| is_digits(text, 1..=usize::MAX);
    if let Some((number, exponent)) = value.split_once(['E', 'e']) {
        let is_fraction = number.split_once(['.', ',']).is_some_and(|(whole, part)| digits(whole) && digits(part));
        let has_sign = exponent.starts_with('+');
        if digits(exponent.trim_start_matches('+')) && (is_fraction || (has_sign && digits(number))) {
            return Some(Damage::Shortened);
        }
    }
    if value
        .split_once('.')
        .is_some_and(|(whole, part)| digits(whole) && part.bytes().all(|byte| byte == b'0') && !part.is_empty())
    {
        return Some(Damage::Decimals);
    }
    if is_grouped(value, ',') || (points_group && is_grouped(value, '.')) {
        return Some(Damage::Grouped);
    }
    is_date(value).then_some(Damage::Date)
}

fn is_digits(text: &str, lengths: RangeInclusive<usize>) -> bool {
    lengths.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_grouped(value: &str, separator: char) -> bool {
    value.split_once(separator).is_some_and(|(first, rest)| {
        is_digits(first, 1..=3) && rest.split(separator).all(|group| is_digits(group, 3..=3))
    })
}

/// Returns true for a placeholder: a spreadsheet error, or a common way to write "no value".
pub(crate) fn is_nothing(value: &str) -> bool {
    const WORDS: [&str; 9] = ["n/a", "na", "nan", "null", "none", "inf", "infinity", "-", "--"];
    is_error(value) || WORDS.contains(&value.to_ascii_lowercase().as_str())
}

/// Returns true for an error that a spreadsheet shows instead of a value.
pub(crate) fn is_error(value: &str) -> bool {
    const ERRORS: [&str; 8] = ["#N/A", "#REF!", "#VALUE!", "#NAME?", "#DIV/0!", "#NULL!", "#NUM!", "#SPILL!"];
    ERRORS.contains(&value)
        || value.starts_with(UNREAD_FORMAT)
        || (value.len() > 1 && value.bytes().all(|byte| byte == b'#'))
}

/// `4-Mar`, `Mar-04`, `2027/3/4`, `3月4日`: what becomes of 3-4 or 03-04.
fn is_date(value: &str) -> bool {
    const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let short = |text: &str| is_digits(text, 1..=2);
    let parts: Vec<&str> = value.split(['-', '/', '月']).collect();
    match parts[..] {
        [day, month] if value.contains('-') && MONTHS.contains(&month) => short(day),
        [month, year] if value.contains('-') && MONTHS.contains(&month) => short(year),
        [month, day] => short(month) && day.strip_suffix('日').is_some_and(short),
        [year, month, day] => value.contains('/') && is_digits(year, 4..=4) && short(month) && short(day),
        _ => false,
    }
}

/// Finds the numbers of a column that have lost digits, by comparison with the others. Returns the index and a
/// description of each.
fn damaged_among(values: &[&str]) -> Vec<(usize, Damage)> {
    let numbers = || values.iter().enumerate().filter(|(_, value)| is_digits(value, 1..=usize::MAX));
    // Numbers that kept their leading zeros show the length of all numbers.
    let kept: Vec<usize> = numbers()
        .filter(|(_, value)| value.starts_with('0') && value.len() > 1)
        .map(|(_, value)| value.len())
        .collect();
    if let Some(length) = kept.first().copied()
        && numbers().all(|(_, value)| value.len() == length || (value.len() < length && !value.starts_with('0')))
    {
        return numbers()
            .filter(|(_, value)| value.len() < length)
            .map(|(place, _)| (place, Damage::ZerosLost))
            .collect();
    }
    // Excel keeps 15 digits and writes zeros for the rest. That all end so by chance is unlikely from three zeros on.
    let long = || numbers().filter(|(_, value)| value.len() > EXCEL_DIGITS);
    let rest = |value: &str| value.get(EXCEL_DIGITS..).unwrap_or_default().to_owned();
    let zeros: usize = long().map(|(_, value)| rest(value).len()).sum();
    if zeros >= 3 && long().all(|(_, value)| rest(value).bytes().all(|byte| byte == b'0')) {
        return long().map(|(place, _)| (place, Damage::DigitsLost)).collect();
    }
    Vec::new()
}

/// Non-breaking spaces.
const FIXED_SPACES: [char; 2] = ['\u{a0}', '\u{202f}'];
/// Digits of a number that Excel keeps.
pub(crate) const EXCEL_DIGITS: usize = 15;
/// Stands for a workbook's value whose format is not understood, before that format.
pub(crate) const UNREAD_FORMAT: &str = "#FORMAT";

/// Returns the places of a column's values that a spreadsheet seems to have changed, each with the symptom. Locales with
/// a decimal comma use semicolons as separators and points to group thousands.
pub(crate) fn damaged(values: &[&str], separator: char) -> Vec<(usize, Damage)> {
    let alone = values.iter().enumerate().filter_map(|(place, value)| Some((place, damage(value, separator == ';')?)));
    alone.chain(damaged_among(values)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cell_values_are_normalized() {
        for (cell, value) in [
            ("  Hanako  Iryo ", "Hanako Iryo"),
            ("Ｈａｎａｋｏ　Ｉｒｙｏ", "Hanako Iryo"),
            ("６１０００１", "610001"),
            ("h－101\u{200b}", "h-101"),
            ("O’Brien", "O'Brien"),
            ("=\"0123\"", "0123"),
            ("a\nb", "a\nb"),
            ("Hanako\u{a0}Iryo", "Hanako Iryo"),
            ("610\u{202f}001", "610,001"),
            ("医療　花子", "医療 花子"),
            ("", ""),
        ] {
            assert_eq!(plain(cell), value, "{cell:?}");
        }
    }

    #[test]
    fn numbers_that_a_spreadsheet_has_damaged_are_known() {
        for damaged in [
            "1.23457E+11",
            "1.31E+09",
            "1,31E+09",
            "1.31e+09",
            "1E+10",
            "1.5E10",
            "13100000.0",
            "610001.00",
            "610,001",
            "1,310,000",
            "4-Mar",
            "Mar-04",
            "Dec-56",
            "2027/3/4",
            "3月4日",
        ] {
            assert!(damage(damaged, false).is_some(), "{damaged}");
        }
        for whole in [
            "610001",
            "h-101",
            "12E4",
            "1E5",
            "E+1",
            "1.2",
            "610.001",
            "3.4.5",
            "123-456",
            "12-3456",
            "HPKI-000123",
            "1/2",
            "2027-001",
            "No. 7",
            "Mar",
            "#",
            "",
            "0",
            "a,b",
            "1,2",
            "3-4",
            "20277/3/4",
        ] {
            assert_eq!(damage(whole, false), None, "{whole}");
        }
        assert!(
            damage("610.001", true).is_some() && damage("1.310.001", true).is_some() && damage("3.4.5", true).is_none()
        );
    }

    #[test]
    fn what_stands_for_nothing_is_no_value() {
        for nothing in ["#N/A", "#REF!", "####", "N/A", "NaN", "null", "-"] {
            assert!(is_nothing(nothing), "{nothing}");
        }
        for value in ["", "#", "# 7", "Nana", "0", "a-b"] {
            assert!(!is_nothing(value), "{value}");
        }
    }

    #[test]
    fn lost_digits_show_beside_numbers_that_have_theirs() {
        let cases: [(&[&str], &[usize], &str); 7] = [
            (&["001234", "5678", "610001", "x"], &[1], "six digits each"),
            (&["1", "12", "123"], &[], "counted up"),
            (&["01", "002", "3"], &[], "no length that all share"),
            (&["0", "1", "12"], &[], "zero is a number"),
            (&["123456789012345000", "7"], &[0], "18 digits, of which Excel kept 15"),
            (&["1234567890123450", "1234567890123451"], &[], "all 16 digits"),
            (&["1234567890123450", "1234567890123460"], &[], "two zeros may be chance"),
        ];
        for (values, expected, why) in cases {
            let places: Vec<usize> = damaged_among(values).into_iter().map(|(place, _)| place).collect();
            assert_eq!(places, expected, "{why}");
        }
    }
}
