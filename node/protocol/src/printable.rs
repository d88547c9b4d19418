//! Escaping of text for a terminal. File names, certificates and a coordinator's responses can contain characters that
//! move the cursor, erase lines or reverse the direction of writing; the programs print them as `\u{1b}` instead.

use crate::note::is_hidden;

/// Escapes one line; a line break in it is escaped too.
#[must_use]
pub fn line(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if is_hidden(character) {
            shown.extend(character.escape_unicode());
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Escapes a text whose line breaks are the program's own, such as a table.
#[must_use]
pub fn lines(text: &str) -> String {
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Escapes an error message. Its further lines are indented, so that a line break in a quoted name cannot start what
/// looks like another message.
#[must_use]
pub fn message(text: &str) -> String {
    text.lines().map(line).collect::<Vec<_>>().join("\n  ")
}

/// Escapes serialized JSON in JSON's own notation, so that a parser reads the same values.
#[must_use]
pub fn json(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        // A serializer has escaped the line breaks inside strings.
        if is_hidden(character) && character != '\n' {
            shown.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            shown.push(character);
        }
    }
    shown
}

/// Joins an error and its causes with `: `. The result is not escaped.
#[must_use]
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_that_rewrite_a_line_are_shown_as_what_they_are() {
        let cases = [
            ("CN=Hanako Iryo, C=JP", "CN=Hanako Iryo, C=JP"),
            ("CN=医療 花子", "CN=医療 花子"),
            ("a\nAPPROVED", "a\\u{a}APPROVED"),
            ("\u{1b}[2K\rx\u{9b}", "\\u{1b}[2K\\u{d}x\\u{9b}"),
            ("a\u{202e}b\u{200b}", "a\\u{202e}b\\u{200b}"),
        ];
        for (text, expected) in cases {
            assert_eq!(line(text), expected);
        }
        assert_eq!(lines("a\u{1b}\nb\n"), "a\\u{1b}\nb\n");
        assert_eq!(message("no `a\napproved\u{7}`"), "no `a\n  approved\\u{7}`");
        assert_eq!(json("[\n\"花\u{9b}\u{202e}\"]"), "[\n\"花\\u009b\\u202e\"]");
    }
}
