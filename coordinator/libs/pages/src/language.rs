//! The two languages of pages, and texts that exist in both.

use http::HeaderMap;
use http::header::ACCEPT_LANGUAGE;
use serde::{Deserialize, Serialize};

/// A page's language.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Language {
    #[default]
    Japanese,
    English,
}

impl Language {
    /// Returns the language that a URL requests, or else the one that an `Accept-Language` header prefers.
    #[must_use]
    pub fn negotiate(asked: Option<&str>, headers: &HeaderMap) -> Self {
        match asked.or_else(|| headers.get(ACCEPT_LANGUAGE)?.to_str().ok()) {
            Some(language) if language.starts_with("en") => Self::English,
            _ => Self::Japanese,
        }
    }

    /// Returns the value of HTML's `lang` attribute.
    #[must_use]
    pub fn code(self) -> &'static str {
        self.pick("ja", "en")
    }

    /// Returns the value for this language of a Japanese and English pair.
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
macro_rules! text {
    ($japanese:literal, $english:literal $(,)?) => {
        $crate::Text { ja: format!($japanese), en: format!($english) }
    };
}

/// Writes a number with commas between thousands, as both languages do.
#[must_use]
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_decides_before_the_browser_and_the_default_is_japanese() {
        let browser = |value| HeaderMap::from_iter([(ACCEPT_LANGUAGE, http::HeaderValue::from_static(value))]);
        assert_eq!(Language::negotiate(Some("ja"), &browser("en-US")), Language::Japanese);
        assert_eq!(Language::negotiate(None, &browser("en-US,ja;q=0.8")), Language::English);
        assert_eq!(Language::negotiate(None, &HeaderMap::new()), Language::Japanese);
    }

    #[test]
    fn thousands_are_grouped() {
        assert_eq!([0, 999, 1000, 12_345_678].map(grouped), ["0", "999", "1,000", "12,345,678"]);
    }
}
