//! What the pages of the agent, the gateway, the console and the report share.
//!
//! | to write | use |
//! |---|---|
//! | a text whose reader's language is known | [`Language::pick`] |
//! | a text that is kept or passed on | [`text!`], which makes a [`Text`] |
//! | a new error or reason that doctors or desk staff read | [`messages!`], with its facts as fields |
//! | the Japanese of an error that has causes | [`Explain`] |
//! | the name of a thing | [`glossary`] |
//!
//! Logs, JSON and the command line stay English.

mod explain;
pub mod forms;
pub mod glossary;
mod language;
pub mod loopback;
mod messages;
pub mod notes;
mod problems;

pub use explain::{Explain, chain};
pub use language::{Language, Text, grouped, negotiate_language, text};
pub use messages::{Detail, Localize};
pub use problems::explain as explain_code;
