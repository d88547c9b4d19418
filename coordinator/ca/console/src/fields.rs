//! The fields of a query or a form.

use std::convert::Infallible;
use std::str::FromStr;

use axum::extract::FromRequestParts;
use http::request::Parts;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};
use warifu_client::clock::now;
use warifu_client::time::{parse_end, parse_start};
use warifu_pages::{Explain as _, Text, text};
use warifu_pki::folding::half_width;
use warifu_protocol::{ParseNameError, UnixMillis};
use zeroize::Zeroizing;

use crate::failure::Failure;

/// Names and values. The values are zeroized on drop, because one may be a passphrase.
#[derive(Clone, Default)]
pub(crate) struct Fields(Vec<(String, Zeroizing<String>)>);

impl Fields {
    /// Parses `application/x-www-form-urlencoded`. The usual parsers leave copies of a value in freed memory.
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        let field = |pair: &[u8]| {
            let mut halves = pair.splitn(2, |byte| *byte == b'=').map(decode);
            (halves.next().unwrap_or_default().as_str().to_owned(), halves.next().unwrap_or_default())
        };
        Self(encoded.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()).map(field).collect())
    }

    /// Returns a value as it was typed; a missing field is empty.
    pub(crate) fn raw(&self, name: &str) -> &str {
        self.0.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value.as_str())
    }

    /// Returns every value of a field that is repeated, such as a column of checkboxes.
    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns a value without surrounding spaces.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.raw(name).trim()
    }

    /// Parses an identifier or a number, which may have been typed in full-width characters. An empty field is `None`.
    pub(crate) fn optional<T: FromStr<Err: std::error::Error>>(&self, name: &str) -> Result<Option<T>, Failure> {
        let text: String = self.text(name).chars().map(half_width).collect();
        let wrong = |error: T::Err| {
            let (Text { ja, en }, rule) = describe(name);
            Failure::input(text!("{ja}「{text}」は形式が正しくありません。{rule}", "The {en} “{text}” is not valid."))
                .because(&error)
        };
        (!text.is_empty()).then(|| text.parse().map_err(wrong)).transpose()
    }

    /// As [`Self::optional`], for a field that must be filled in.
    pub(crate) fn required<T: FromStr<Err: std::error::Error>>(&self, name: &str) -> Result<T, Failure> {
        let Text { ja, en } = describe(name).0;
        self.optional(name)?
            .ok_or_else(|| Failure::input(text!("「{ja}」を入力してください。", "The {en} is missing.")))
    }

    /// Returns the first instant of a day or month in Japan.
    pub(crate) fn start(&self, name: &str) -> Result<Option<UnixMillis>, Failure> {
        Ok(Some(self.text(name)).filter(|text| !text.is_empty()).map(|text| parse_start(text, now())).transpose()?)
    }

    /// Returns the first instant after it.
    pub(crate) fn end(&self, name: &str) -> Result<Option<UnixMillis>, Failure> {
        Ok(Some(self.text(name)).filter(|text| !text.is_empty()).map(|text| parse_end(text, now())).transpose()?)
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.0.retain(|(key, _)| key != name);
        self.0.push((name.to_owned(), Zeroizing::new(value.to_owned())));
    }

    /// Returns a link to `path` with these fields, one of them changed. Empty fields are left out.
    pub(crate) fn link(&self, path: &str, name: &str, value: &str) -> String {
        let mut changed = self.clone();
        changed.set(name, value);
        let filled = changed.0.iter().filter(|(_, value)| !value.is_empty());
        let pairs: Vec<String> = filled.map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
        format!("{path}?{}", pairs.join("&"))
    }
}

/// Returns a field's label, and its format in Japanese. The parser's error gives the format in English.
fn describe(name: &str) -> (Text, String) {
    match name {
        "id" | "holder" | "client" => (text!("ID", "identifier"), ParseNameError.japanese()),
        "facility" => (text!("施設", "facility"), "施設名ではなく、医療機関コードを入力してください。".into()),
        "key" => (text!("公開鍵", "public key"), "「ed25519:」などの先頭も含めて、全体を写してください。".into()),
        "document" => (text!("文書 ID", "document id"), "文書の ID を、そのまま写してください。".into()),
        "credential" => (text!("クレデンシャル", "credential"), "32 桁の 16 進数を入力してください。".into()),
        _ => (text!("値", "value"), "ページを開き直してください。".into()),
    }
}

/// Extracts the query.
impl<S: Sync> FromRequestParts<S> for Fields {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::parse(parts.uri.query().unwrap_or_default().as_bytes()))
    }
}

/// Encodes a value for a query.
pub(crate) fn encode(value: &str) -> String {
    utf8_percent_encode(value, NON_ALPHANUMERIC).to_string()
}

fn decode(encoded: &[u8]) -> Zeroizing<String> {
    let spaced =
        Zeroizing::new(encoded.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect::<Vec<u8>>());
    let mut bytes = Zeroizing::new(Vec::with_capacity(encoded.len()));
    bytes.extend(percent_decode(&spaced));
    Zeroizing::new(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_value_survives_a_link() {
        for value in ["髙橋 花子", "a+b&c=d", "100%", "%zz", "=", "\"<>'", "\u{1b}[2K"] {
            let link = Fields::parse(b"page=2&q=old&empty=").link("/x", "q", value);
            let fields = Fields::parse(link.trim_start_matches("/x?").as_bytes());
            assert_eq!((fields.raw("q"), fields.raw("page")), (value, "2"), "{link}");
        }
        let odd = Fields::parse(b"&&a&b=%ff%&=c&d=x+y");
        assert_eq!([odd.raw("a"), odd.raw("b"), odd.raw("d"), odd.raw("e")], ["", "\u{fffd}%", "x y", ""]);
    }

    #[test]
    fn day_parses_as_japan_midnight_even_in_full_width() {
        let day = |text: &str| Fields::parse(format!("day={}", encode(text)).as_bytes()).start("day").ok();
        assert_eq!(day("１９７０－０１－０２"), Some(Some(UnixMillis(15 * 3_600_000))));
        assert_eq!((day(" "), day("2027-02-30")), (Some(None), None));
    }
}
