//! Lenient reading of the CSV records in a document.
//!
//! The signer chooses the spelling, so whatever a pharmacy's software might show as a record counts as one here.

use base64::Engine as _;
use base64::engine::{GeneralPurpose, general_purpose};
use encoding_rs::{SHIFT_JIS, UTF_8};
use jiff::civil::Date;
use uppsala::NodeId;
use warifu_pki::folding::half_width;
use warifu_protocol::note::is_hidden;

use crate::xml::XmlDocument;

const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, general_purpose::NO_PAD.with_decode_allow_trailing_bits(true));

/// The years before the first of Meiji, Taisho, Showa, Heisei and Reiwa, which the CSV numbers from 1.
const ERAS: [i16; 5] = [1867, 1911, 1925, 1988, 2018];

/// The data of a document, without quotes and invisible characters, and with digits in half width.
pub(crate) struct Records(String);

impl Records {
    /// Decodes the base64 in an element. As MIME decoders do, it skips foreign characters and goes on after padding.
    pub(crate) fn inside(document: &XmlDocument<'_>, element: NodeId) -> Self {
        let mut text = document.tree().text_content_deep(element);
        text.retain(|digit| digit.is_ascii_alphanumeric() || "+/=".contains(digit));
        let pieces = text.split('=').map(|piece| &piece[..piece.len() - usize::from(piece.len() % 4 == 1)]);
        Self::read(&Vec::from_iter(pieces.flat_map(|piece| BASE64.decode(piece).unwrap_or_default())), |_| true)
    }

    /// Returns the pharmacy's own data in a dispensing record.
    pub(crate) fn dispensed(document: &XmlDocument<'_>) -> Option<Self> {
        let element = document.element_at(&["Document", "Dispensing", "DispensingDocument"]).ok()?;
        Some(Self::inside(document, element))
    }

    /// Skips records with plain numbers of three digits. They describe drugs, and are nearly all of a long document.
    pub(crate) fn without_drugs(data: &[u8]) -> Self {
        Self::read(data, |line| !matches!(line.as_bytes(), [b'1'..=b'9', b'0'..=b'9', b'0'..=b'9', b',', ..]))
    }

    fn read(data: &[u8], is_wanted: impl Fn(&&str) -> bool) -> Self {
        // A byte order mark overrides either encoding.
        let (text, _, is_damaged) = UTF_8.decode(data);
        let text = match is_damaged.then(|| SHIFT_JIS.decode(data)) {
            Some((other, _, false)) => other,
            _ => text,
        };
        let plain = text.split(is_line_end).filter(is_wanted).flat_map(|line| {
            let shown = line.chars().map(half_width).filter(|character| *character != '"' && !is_hidden(*character));
            shown.chain(['\n'])
        });
        Self(plain.collect())
    }

    /// Returns the first fields after the number of each such record. Missing fields are empty.
    pub(crate) fn numbered<const FIELDS: usize>(&self, number: u16) -> impl Iterator<Item = [&str; FIELDS]> {
        self.0.lines().filter_map(move |record| {
            let mut fields = record.split(',').map(str::trim);
            let found = fields.next()?.trim_matches(['\'', char::REPLACEMENT_CHARACTER]).parse();
            (found == Ok(number)).then(|| std::array::from_fn(|_| fields.next().unwrap_or_default()))
        })
    }
}

fn is_line_end(character: char) -> bool {
    matches!(character, '\n'..='\r' | '\u{1c}'..='\u{1e}' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

/// Reads a date as `YYYYMMDD`, as `GYYMMDD` with the number of an era, or with separators. A time after it is ignored.
pub(crate) fn date(field: &str) -> Option<Date> {
    let parts = Vec::from_iter(field.split(|one: char| !one.is_ascii_digit()).filter(|part| !part.is_empty()));
    let digits = match parts[..] {
        [year, month, day, ..] if year.len() == 4 => format!("{year}{month:0>2}{day:0>2}"),
        _ => parts.concat(),
    };
    let number = |from: usize, length: usize| digits.get(from..from + length)?.parse::<i16>().ok();
    let (year, month_at) = match digits.len() {
        7 => (ERAS.get(usize::try_from(number(0, 1)? - 1).ok()?)? + number(1, 2)?, 3),
        _ => (number(0, 4)?, 4),
    };
    Date::new(year, number(month_at, 2)?.try_into().ok()?, number(month_at + 2, 2)?.try_into().ok()?).ok()
}
