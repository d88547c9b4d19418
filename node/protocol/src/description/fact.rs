//! One statement of a description.

use crate::language::{Language, Text};

/// A statement in both languages, usually made from a [`Text`]. A language may take several lines for it.
pub(super) struct Fact {
    pub(super) japanese: Vec<String>,
    pub(super) english: Vec<String>,
    pub(super) is_warning: bool,
}

impl Fact {
    pub(super) const fn new(japanese: Vec<String>, english: Vec<String>) -> Self {
        Self { japanese, english, is_warning: false }
    }

    /// A line that has no Japanese line of its own; the headline or the caution often says the same.
    /// A test refuses further ones.
    pub(super) fn english_only(line: impl Into<String>) -> Self {
        Self::new(Vec::new(), vec![line.into()])
    }

    /// As [`Self::english_only`], for a Japanese line.
    pub(super) fn japanese_only(line: impl Into<String>) -> Self {
        Self::new(vec![line.into()], Vec::new())
    }
}

impl From<Text> for Fact {
    fn from(text: Text) -> Self {
        Self::new(vec![text.ja], vec![text.en])
    }
}

pub(super) fn lines<'a>(facts: impl IntoIterator<Item = &'a Fact>, language: Language) -> Vec<String> {
    facts.into_iter().flat_map(|fact| language.pick(&fact.japanese, &fact.english)).cloned().collect()
}
