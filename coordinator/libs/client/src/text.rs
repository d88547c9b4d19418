//! Normalization of typed text.

/// Converts a full-width letter, digit or symbol, as a Japanese keyboard layout types it, to ASCII.
#[must_use]
pub fn half_width(character: char) -> char {
    match character {
        // They are in ASCII order.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(character) - 0xfee0).unwrap_or(character),
        _ => character,
    }
}
