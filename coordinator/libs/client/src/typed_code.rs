//! Codes that people read out and type, in Crockford's base 32.

use warifu_pki::folding::half_width;

const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
/// Symbols between two hyphens.
pub(crate) const GROUP: usize = 4;

/// The reason why a text is no code.
pub(crate) enum Misread {
    /// The first symbol has the position 1.
    Character {
        position: usize,
    },
    Length {
        found: usize,
    },
}

/// Appends symbols, each below 32, in groups.
pub(crate) fn write(symbols: &[u8], text: &mut String) {
    for (place, symbol) in symbols.iter().enumerate() {
        if place > 0 && place % GROUP == 0 {
            text.push('-');
        }
        text.push(char::from(ALPHABET[usize::from(*symbol)]));
    }
}

/// Fills `symbols`. It ignores case, width, spaces and dashes, and reads O as 0, and I and L as 1.
pub(crate) fn read(text: &str, symbols: &mut [u8]) -> Result<(), Misread> {
    let typed = || text.chars().map(half_width).filter(|character| !is_separator(*character));
    for (place, (symbol, character)) in symbols.iter_mut().zip(typed()).enumerate() {
        *symbol = symbol_of(character).ok_or(Misread::Character { position: place + 1 })?;
    }
    let found = typed().count();
    if found == symbols.len() { Ok(()) } else { Err(Misread::Length { found }) }
}

/// A Japanese input method turns the hyphen into a long-vowel mark or a minus sign, and Notepad adds a byte order mark.
const fn is_separator(character: char) -> bool {
    character.is_whitespace() || matches!(character, '-' | '\u{2010}'..='\u{2015}' | '−' | 'ー' | 'ｰ' | '\u{feff}')
}

fn symbol_of(character: char) -> Option<u8> {
    match character.to_ascii_uppercase() {
        'O' => Some(0),
        'I' | 'L' => Some(1),
        upper => (0_u8..).zip(ALPHABET).find(|(_, letter)| char::from(**letter) == upper).map(|(symbol, _)| symbol),
    }
}
