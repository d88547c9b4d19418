//! Errors and reasons that keep their facts as values, and have a text in each language.

use warifu_protocol::{CredentialId, Name};

use crate::language::{Language, Text};

/// A value that can stand in a message of either language.
pub trait Localize {
    fn localize(&self, language: Language) -> String;
}

/// Defines an error enum whose variants each have a Japanese and an English format string. The strings name the
/// variant's fields, which implement [`Localize`]. A variant without both texts does not compile, and a text that leaves
/// out a field gets a warning.
#[macro_export]
macro_rules! messages {
    ($(#[$meta:meta])* $visibility:vis enum $name:ident {
        $($(#[$doc:meta])* $variant:ident $({ $($field:ident: $type:ty),* })? => $japanese:literal, $english:literal;)*
    }) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq, Eq, Debug)]
        $visibility enum $name {
            $($(#[$doc])* $variant $({ $($field: $type),* })?,)*
        }

        impl $crate::Localize for $name {
            fn localize(&self, language: $crate::Language) -> String {
                match (self, language) {
                    $((Self::$variant $({ $($field),* })?, $crate::Language::Japanese) => {
                        $($(let $field = $crate::Localize::localize($field, language);)*)?
                        format!($japanese)
                    }
                    (Self::$variant $({ $($field),* })?, $crate::Language::English) => {
                        $($(let $field = $crate::Localize::localize($field, language);)*)?
                        format!($english)
                    })*
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&$crate::Localize::localize(self, $crate::Language::English))
            }
        }

        impl std::error::Error for $name {}

        impl $crate::Explain for $name {
            fn japanese(&self) -> String {
                $crate::Localize::localize(self, $crate::Language::Japanese)
            }
        }
    };
}

impl Localize for Text {
    fn localize(&self, language: Language) -> String {
        self.get(language).to_owned()
    }
}

/// A technical detail in English. A Japanese message leaves it out, so it must say enough without it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Detail(pub String);

impl Localize for Detail {
    fn localize(&self, language: Language) -> String {
        language.pick("", &self.0).to_owned()
    }
}

macro_rules! alike_in_both {
    ($($type:ty),*) => {$(
        impl Localize for $type {
            fn localize(&self, _: Language) -> String {
                self.to_string()
            }
        }
    )*};
}
alike_in_both!(&str, String, usize, Name, CredentialId);

#[cfg(test)]
mod tests {
    use warifu_protocol::wire::CredentialState;

    use crate::{Explain as _, Text};

    messages! {
        enum Sample {
            State { line: usize, state: CredentialState } => "{line} 行目は{state}です。", "line {line} is {state}";
        }
    }

    #[test]
    fn fields_are_in_the_language_of_their_message() {
        let text = Sample::State { line: 2, state: CredentialState::Revoked }.text();
        assert_eq!(text, Text::new("2 行目は永久停止です。", "line 2 is revoked"));
    }
}
