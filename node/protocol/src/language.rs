//! The two languages of the product, and texts that exist in both.

use serde::{Deserialize, Serialize};

/// A reader's language.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Language {
    #[default]
    Japanese,
    English,
}

impl Language {
    /// Returns the value of HTML's `lang` attribute.
    #[must_use]
    pub fn code(self) -> &'static str {
        self.pick("ja", "en")
    }

    /// Returns the value for this language of a Japanese and English pair. New code uses [`Self::pick`] or [`text!`].
    pub fn of_pair<T>(self, (japanese, english): (T, T)) -> T {
        self.pick(japanese, english)
    }

    /// Returns the value for this language.
    pub fn pick<T>(self, japanese: T, english: T) -> T {
        match self {
            Self::Japanese => japanese,
            Self::English => english,
        }
    }
}

/// A plain text in Japanese and English. The fields are part of a report's format.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Text {
    pub ja: String,
    pub en: String,
}

impl Text {
    pub fn new(japanese: impl Into<String>, english: impl Into<String>) -> Self {
        Self { ja: japanese.into(), en: english.into() }
    }

    /// Returns a number or an identifier, which is the same in both languages.
    #[must_use]
    pub fn alike(value: String) -> Self {
        Self { ja: value.clone(), en: value }
    }

    /// Returns the text in one language.
    #[must_use]
    pub fn get(&self, language: Language) -> &str {
        language.pick(&self.ja, &self.en)
    }
}

/// Formats a [`Text`] from two format strings.
#[macro_export]
macro_rules! bilingual_text {
    ($japanese:literal, $english:literal $(,)?) => {
        $crate::language::Text { ja: format!($japanese), en: format!($english) }
    };
}
// At the root of the crate, `text` names a module.
pub use bilingual_text as text;
