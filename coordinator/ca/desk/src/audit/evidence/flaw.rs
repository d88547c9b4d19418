//! The outcome of one check, and the wording that checks share.

use std::fmt::Display;

use warifu_pages::Text;
use warifu_protocol::UnixMillis;
use warifu_protocol::printable::error_chain;
use warifu_report::japan_time;

/// The sentence that a check has established, or the reason why it has not.
pub(super) type Finding = Result<Text, Flaw>;

/// The reason why a check has not passed.
#[derive(Clone, Debug)]
pub(super) enum Flaw {
    /// The evidence lacks something that the check needs.
    Missing(String),
    /// The evidence contradicts itself, the document or the genesis.
    False(String),
}

/// Refutes the evidence unless `holds`.
pub(super) fn require(holds: bool, otherwise: &str) -> Result<(), Flaw> {
    if holds { Ok(()) } else { Err(Flaw::False(otherwise.to_owned())) }
}

/// Returns a function that refutes the evidence with an error about `what`.
pub(super) fn refuted<E: std::error::Error>(what: impl Display) -> impl FnOnce(E) -> Flaw {
    move |error| Flaw::False(format!("{what}: {}", error_chain(&error)))
}

pub(super) fn time(at: UnixMillis) -> String {
    format!("{} JST", japan_time(at))
}

/// Returns the beginning of a hash or id.
pub(super) fn short(id: impl Display) -> String {
    format!("{:.12}…", id.to_string())
}

/// Joins items as in "a, b and c".
pub(super) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match items.as_slice() {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => items.concat(),
    }
}

/// Turns the result of [`list`] into Japanese.
pub(super) fn in_japanese(list: &str) -> String {
    list.replace(" and ", "、").replace(", ", "、").replace("nodes ", "拠点 ").replace("node ", "拠点 ")
}
