//! Errors as pages show them.

use crate::language::Text;

/// An error that a page may show. Its English text is its `Display` with its causes.
pub trait Explain: std::error::Error + Sized {
    /// Returns the cause and the remedy in Japanese, or `None` if the error has no translation.
    fn japanese(&self) -> Option<String> {
        None
    }

    /// Returns the error in both languages. English stands in for a missing translation.
    fn text(&self) -> Text {
        let en = chain(self);
        Text { ja: self.japanese().unwrap_or_else(|| en.clone()), en }
    }
}

impl Explain for std::io::Error {}

impl Explain for warifu_protocol::NoteError {
    fn japanese(&self) -> Option<String> {
        Some("入力が空か、長すぎるか、表示できない文字を含んでいます。".to_owned())
    }
}

/// Joins an error and its causes with `: `, skipping a cause that the text already ends with.
#[must_use]
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let more = error.to_string();
        if !text.ends_with(&more) {
            text.push_str(": ");
            text.push_str(&more);
        }
        cause = error.source();
    }
    text
}
