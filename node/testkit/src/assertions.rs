//! Assertions that show what they got. They return an error like `anyhow::ensure!`, so `eventually` can repeat them.
//! `ensure!` itself shows only short values, and none if it has a message.

/// Fails unless both values are equal.
#[macro_export]
macro_rules! ensure_eq {
    ($got:expr, $wanted:expr $(, $why:literal)? $(,)?) => {
        match (&$got, &$wanted) {
            (got, wanted) => ::anyhow::ensure!(
                *got == *wanted,
                "{}: got {got:?}, not {wanted:?}",
                concat!(file!(), ":", line!() $(, ": ", $why)?)
            ),
        }
    };
}

/// Fails unless the value matches the pattern.
#[macro_export]
macro_rules! ensure_matches {
    ($got:expr, $wanted:pat $(if $guard:expr)? $(, $why:literal)? $(,)?) => {
        match &$got {
            $wanted $(if $guard)? => {}
            got => ::anyhow::bail!(
                "{}: got {got:?}, not {}",
                concat!(file!(), ":", line!() $(, ": ", $why)?),
                stringify!($wanted $(if $guard)?)
            ),
        }
    };
}

/// Fails unless the text contains the part.
#[macro_export]
macro_rules! ensure_contains {
    ($text:expr, $part:expr $(, $why:literal)? $(,)?) => {
        match (&$text, $part) {
            (text, part) => ::anyhow::ensure!(
                text.contains(part),
                "{}: no `{part}` in: {text}",
                concat!(file!(), ":", line!() $(, ": ", $why)?)
            ),
        }
    };
}

/// Fails if the text contains the part.
#[macro_export]
macro_rules! ensure_lacks {
    ($text:expr, $part:expr $(, $why:literal)? $(,)?) => {
        match (&$text, $part) {
            (text, part) => ::anyhow::ensure!(
                !text.contains(part),
                "{}: unexpected `{part}` in: {text}",
                concat!(file!(), ":", line!() $(, ": ", $why)?)
            ),
        }
    };
}

#[cfg(test)]
mod tests {
    #[test]
    fn failure_message_has_full_context() {
        let check = |status: u16, page: &str| {
            ensure_eq!(status, 200, "a login");
            ensure_matches!(page.find('<'), None);
            ensure_contains!(page, "signed");
            ensure_lacks!(page, "warning");
            anyhow::Ok(())
        };
        check(200, "signed").unwrap();
        for (status, page, ending) in [
            (503, "signed", ": a login: got 503, not 200"),
            (200, "<p>", ": got Some(0), not None"),
            (200, "refused", ": no `signed` in: refused"),
            (200, "signed, warning", ": unexpected `warning` in: signed, warning"),
        ] {
            let error = check(status, page).unwrap_err().to_string();
            assert!(error.starts_with(file!()) && error.ends_with(ending), "{error}");
        }
    }
}
