//! The commands and options of version 0.5.0 that are gone, each with the step that takes its place.

use std::ffi::OsString;

const ANCHORS: &str = "application anchors are gone: the cluster pins the applicants' CAs (`warifu anchors update`) and the \
    kinds of key (`warifu policy keys`), so omit --application-anchors and unset WARIFU_APPLICATION_ANCHORS";

/// The adjacent words of a command line, and the sentence for them.
const REMOVED: [(&[&str], &str); 5] = [
    (&["genesis", "new"], "`genesis new` is gone: describe the cluster in a set-up file, and run `warifu setup`"),
    (
        &["credential", "replace-key"],
        "`credential replace-key` is gone: run `warifu credential next-key`, with which the holder signs throughout",
    ),
    (
        &["--dealer"],
        "--dealer is gone: an approving officer deals keys with --deal, and `warifu credential import` takes keys that \
         were made elsewhere",
    ),
    (&["--application-anchors"], ANCHORS),
    (&["--first-format"], "--first-format is gone: omit it, and attest and verify the report with this version"),
];

/// Returns the sentence for a command line that does not parse, if it has something that was removed.
pub(crate) fn sentence(arguments: &[OsString]) -> Option<&'static str> {
    let words = arguments.iter().filter_map(|word| word.to_str()?.split('=').next());
    let words = Vec::from_iter(words.filter(|word| *word != "--json"));
    let is_used = |removed: &[&str]| words.windows(removed.len()).any(|part| part == removed);
    REMOVED.into_iter().find(|(removed, _)| is_used(removed)).map(|(_, sentence)| sentence)
}

/// The variables that are no longer read, and the sentence for each.
const VARIABLES: [(&str, &str); 3] = [
    ("WARIFU_APPLICATION_ANCHORS", ANCHORS),
    ("WARIFU_PASSPHRASE", "WARIFU_PASSPHRASE is not read, because other processes can see it: use --passphrase-file"),
    ("WARIFU_CARD_PIN", "WARIFU_CARD_PIN is not read, because other processes can see it: use --pin-file"),
];

/// Returns the warnings for variables that are no longer read. A profile may export one, and must not hold up a stop.
pub(crate) fn variables() -> impl Iterator<Item = &'static str> {
    VARIABLES.into_iter().filter(|(name, _)| std::env::var_os(name).is_some()).map(|(_, sentence)| sentence)
}
