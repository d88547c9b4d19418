//! Text as people type it.

/// The letter, digit or sign of ASCII that a keyboard which is set to Japanese types in full width.
#[must_use]
pub fn half_width(character: char) -> char {
    match character {
        // They stand in the order of ASCII.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(character) - 0xfee0).unwrap_or(character),
        _ => character,
    }
}
