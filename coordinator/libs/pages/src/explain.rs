//! Errors as pages show them.

use warifu_protocol::{Name, Note, NoteError, ParseNameError, SubjectField, SubjectFieldsError};

use crate::glossary;
use crate::language::Text;

/// An error that a page may show. Its English text is its `Display` with its causes.
pub trait Explain: std::error::Error + Sized {
    /// Returns the cause and the remedy in Japanese. It quotes no English: a page shows that apart, folded away.
    fn japanese(&self) -> String;

    /// Returns the error in both languages.
    fn text(&self) -> Text {
        Text { ja: self.japanese(), en: chain(self) }
    }
}

impl Explain for std::io::Error {
    fn japanese(&self) -> String {
        "ページを開き直してもう一度操作し、続く場合は運用担当者に連絡してください。".to_owned()
    }
}

impl Explain for ParseNameError {
    fn japanese(&self) -> String {
        format!("半角の英小文字、数字、「-」「_」「.」で、{} 文字以内にしてください。", Name::LEN_MAX)
    }
}

impl Explain for SubjectFieldsError {
    fn japanese(&self) -> String {
        match self {
            Self::Length { field, max, .. } => {
                format!("{}は、半角 1～{max} 文字にしてください。", glossary::field(*field))
            }
            Self::Characters { field: SubjectField::Country, .. } => {
                "国コードは、英大文字 2 文字にしてください。".to_owned()
            }
            Self::Characters { field, .. } => {
                format!("{}に使えない文字があります。半角の英数字で入力してください。", glossary::field(*field))
            }
        }
    }
}

impl Explain for NoteError {
    fn japanese(&self) -> String {
        match self {
            Self::Empty => "入力が空です。".to_owned(),
            Self::TooLong { .. } => format!("入力が長すぎます。全角 {} 文字以内にしてください。", Note::LEN_MAX / 3),
            Self::Hidden { .. } => "改行か、表示できない文字があります。1 行で入力し直してください。".to_owned(),
        }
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
