//! An officer's note about a credential.

use std::fmt;

use serde::{Deserialize, Serialize};

/// One line of text, in any script, 1 to [`Note::LEN_MAX`] bytes.
///
/// # Security
/// It may name people: it belongs in orders and in a credential's history, never in logs. `Debug` hides it, `Display`
/// shows it to officers. It has no character that would change how the text around it is shown.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema), schema(max_length = 512, pattern = "\\S"))]
#[serde(try_from = "String", into = "String")]
pub struct Note(String);

/// Why a text is no note.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoteError {
    /// It is empty, or nothing but spaces.
    #[error("the note is empty")]
    Empty,
    /// It is too long.
    #[error("the note has {len} bytes, more than {max}: store the full text elsewhere and refer to it in the note", max = Note::LEN_MAX)]
    TooLong {
        /// Its length.
        len: usize,
    },
    /// It has a line break, a control character or one that is not seen.
    #[error("the note contains the unprintable character {character}: write one line of plain text")]
    Hidden {
        /// Which, escaped.
        character: String,
    },
}

impl Note {
    /// Some 170 Japanese characters, or a long English sentence.
    pub const LEN_MAX: usize = 512;

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Note {
    type Error = NoteError;

    fn try_from(text: String) -> Result<Self, NoteError> {
        if text.trim().is_empty() {
            return Err(NoteError::Empty);
        }
        if text.len() > Self::LEN_MAX {
            return Err(NoteError::TooLong { len: text.len() });
        }
        match text.chars().find(|character| is_hidden(*character)) {
            Some(hidden) => Err(NoteError::Hidden { character: hidden.escape_unicode().to_string() }),
            None => Ok(Self(text)),
        }
    }
}

impl std::str::FromStr for Note {
    type Err = NoteError;

    fn from_str(text: &str) -> Result<Self, NoteError> {
        text.to_owned().try_into()
    }
}

impl From<Note> for String {
    fn from(note: Note) -> Self {
        note.0
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Note(<redacted>)")
    }
}

/// Whether a terminal would obey the character, or show others in another place than they stand.
#[must_use]
pub fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_one_line_that_can_be_shown() {
        for text in ["HR ticket 4711: maternity leave until May", "産休のため五月まで", &"x".repeat(Note::LEN_MAX)]
        {
            let note: Note = text.parse().expect("a note");
            assert_eq!(note.to_string(), text);
            assert_eq!(format!("{note:?}"), "Note(<redacted>)");
        }
        assert_eq!(" ".parse::<Note>(), Err(NoteError::Empty));
        assert_eq!("x".repeat(513).parse::<Note>(), Err(NoteError::TooLong { len: 513 }));
        for text in ["two\nlines", "a\u{1b}[2K", "a\u{202e}b"] {
            assert!(matches!(text.parse::<Note>(), Err(NoteError::Hidden { .. })), "{text:?}");
        }
        assert!(serde_json::from_str::<Note>(r#""a\nb""#).is_err(), "what is read is checked, too");
    }
}
