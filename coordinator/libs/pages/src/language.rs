//! The language of a page.

use http::HeaderMap;
use http::header::ACCEPT_LANGUAGE;
pub use warifu_protocol::language::{Language, Text, text};

/// Returns the language that a URL requests, or else the one that an `Accept-Language` header prefers.
#[must_use]
pub fn negotiate_language(asked: Option<&str>, headers: &HeaderMap) -> Language {
    match asked.or_else(|| headers.get(ACCEPT_LANGUAGE)?.to_str().ok()) {
        Some(language) if language.starts_with("en") => Language::English,
        _ => Language::Japanese,
    }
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
    fn url_language_overrides_browser_preference() {
        let browser = |value| HeaderMap::from_iter([(ACCEPT_LANGUAGE, http::HeaderValue::from_static(value))]);
        assert_eq!(negotiate_language(Some("ja"), &browser("en-US")), Language::Japanese);
        assert_eq!(negotiate_language(None, &browser("en-US,ja;q=0.8")), Language::English);
        assert_eq!(negotiate_language(None, &HeaderMap::new()), Language::Japanese);
    }

    #[test]
    fn thousands_are_grouped() {
        assert_eq!([0, 999, 1000, 12_345_678].map(grouped), ["0", "999", "1,000", "12,345,678"]);
    }
}
