//! The code that a new terminal shows, and that an officer types to enrol it.
//!
//! It has 100 bits of a hash of the cluster, the facility, the terminal and its key. A coordinator that relays
//! the terminal's request can therefore put no other key in its place.

use std::fmt;
use std::str::FromStr;

use warifu_pages::messages;
use warifu_protocol::ClusterId;
use warifu_protocol::canonical::{TAG_TERMINAL_CODE, json_message, sha256};
use warifu_protocol::clients::TerminalShown;

use crate::typed_code::{self, Misread};

const SYMBOLS: usize = 20;

messages! {
    /// A text is no terminal's code.
    pub enum TerminalCodeError {
        Character { position: usize } => "端末コードの {position} 文字目は使われない文字です。施設に確認してください。",
            "character {position} cannot be part of a terminal's code; ask the facility again";
        Length { found: usize } => "端末コードは 20 文字ですが、{found} 文字が入力されました。施設に確認してください。",
            "a terminal's code has 20 letters and digits, but this has {found}; ask the facility again";
    }
}

/// A terminal's code. It is no secret.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TerminalCode([u8; SYMBOLS]);

impl TerminalCode {
    #[must_use]
    pub fn of(cluster: ClusterId, terminal: &TerminalShown) -> Self {
        let hash = sha256(&json_message(TAG_TERMINAL_CODE, &(cluster, terminal)));
        Self(std::array::from_fn(|place| hash[place] % 32))
    }
}

impl fmt::Display for TerminalCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = String::new();
        typed_code::write(&self.0, &mut text);
        f.write_str(&text)
    }
}

impl FromStr for TerminalCode {
    type Err = TerminalCodeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut symbols = [0; SYMBOLS];
        typed_code::read(text, &mut symbols).map_err(|misread| match misread {
            Misread::Character { position } => TerminalCodeError::Character { position },
            Misread::Length { found } => TerminalCodeError::Length { found },
        })?;
        Ok(Self(symbols))
    }
}

#[cfg(test)]
mod tests {
    use warifu_protocol::PublicKey;

    use super::*;

    const CLUSTER: ClusterId = ClusterId::new([0x0c; 32]);

    fn terminal() -> TerminalShown {
        let facility = "1310000001".parse().expect("a name");
        TerminalShown { facility, terminal: [0x7e; 16].into(), key: PublicKey::Ed25519([0x11; 32]) }
    }

    #[test]
    fn the_code_is_stable_and_depends_on_cluster_facility_terminal_and_key() {
        let code = TerminalCode::of(CLUSTER, &terminal());
        // Python's hashlib computed it, as the API guide describes.
        assert_eq!(code.to_string(), "EZWP-E95C-2HSA-9G6N-B1YD");
        for (cluster, other) in [
            (ClusterId::new([1; 32]), terminal()),
            (CLUSTER, TerminalShown { facility: "1310000002".parse().expect("a name"), ..terminal() }),
            (CLUSTER, TerminalShown { terminal: [1; 16].into(), ..terminal() }),
            (CLUSTER, TerminalShown { key: PublicKey::Ed25519([1; 32]), ..terminal() }),
        ] {
            assert_ne!(TerminalCode::of(cluster, &other), code);
        }
    }

    proptest::proptest! {
        #[test]
        fn a_code_reads_back_whole_or_not_at_all(cluster: [u8; 32]) {
            let code = TerminalCode::of(cluster.into(), &terminal());
            let shown = code.to_string();
            assert_eq!(shown.to_lowercase().replace('-', "ー").replace('0', "Ｏ").parse(), Ok(code));
            assert_eq!(shown[1..].parse::<TerminalCode>(), Err(TerminalCodeError::Length { found: 19 }));
        }
    }
}
