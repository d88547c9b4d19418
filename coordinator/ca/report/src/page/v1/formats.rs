//! Texts, ids, numbers, times and durations as the page writes them.

use jiff::Timestamp;
use jiff::tz::Offset;
use warifu_protocol::UnixMillis;

const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
pub(in crate::page) const DAY: u64 = 24 * HOUR;

/// Returns true if the character would hide or reorder the text around it.
pub(crate) fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
        )
}

/// Escapes hidden characters other than line breaks. HTML is escaped on output.
pub(in crate::page) fn plain(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.replace("\r\n", "\n").replace('\t', " ").chars() {
        if is_hidden(character) && character != '\n' {
            shown.extend(character.escape_unicode());
        } else {
            shown.push(character);
        }
    }
    shown
}

pub(in crate::page) fn hex(id: impl AsRef<[u8]>) -> String {
    id.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Writes a number with commas between thousands.
pub(in crate::page) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",")
}

pub(in crate::page) fn total(values: impl IntoIterator<Item = u64>) -> u64 {
    values.into_iter().fold(0, u64::saturating_add)
}

pub(in crate::page) fn japan_time(at: UnixMillis) -> String {
    format_in_japan(at, "%Y-%m-%d %H:%M:%S")
}

pub(in crate::page) fn format_in_japan(at: UnixMillis, format: &str) -> String {
    match i64::try_from(at.0).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok()) {
        Some(instant) => Offset::constant(9).to_datetime(instant).strftime(format).to_string(),
        None => format!("{} ms", at.0),
    }
}

/// Writes a duration in its largest unit, in Japanese and in English.
pub(in crate::page) fn duration(millis: u64) -> [String; 2] {
    let (unit, names) = match millis {
        0..SECOND => (1, ["ミリ秒", "ms"]),
        SECOND..MINUTE => (SECOND, ["秒", "s"]),
        MINUTE..HOUR => (MINUTE, ["分", "min"]),
        DAY => (DAY, ["日", "day"]),
        _ if millis < 4 * DAY && millis != 2 * DAY => (HOUR, ["時間", "h"]),
        _ => (DAY, ["日", "days"]),
    };
    names.map(|name| match (millis / unit, millis % unit * 10 / unit) {
        (whole, 0) => format!("{whole} {name}"),
        (whole, tenths) => format!("{whole}.{tenths} {name}"),
    })
}
