//! Remedies for the errors of `warifu-desk`.

use warifu_desk::credential::CredentialError;
use warifu_desk::orders::{AttachmentKind, OrderError};

use super::Hint;

impl Hint for CredentialError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Connection(error) => error.hint(),
            Self::Order(error) => error.hint(),
            _ => None,
        }
    }
}

impl Hint for OrderError {
    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Connection(error) => return error.hint(),
            Self::OfficerUnknown { .. } | Self::OneTimeKeysRefused { .. } | Self::RosterUnknown { .. } => {
                "run `warifu roster export` for the current roster, and pass that file with --roster"
            }
            Self::RosterOutdated { .. } => {
                "run `warifu roster export`, and write the order again with that file as --roster"
            }
            Self::AttachmentMissing(AttachmentKind::Crls) => "pass their files with `--crl`",
            Self::AttachmentMissing(AttachmentKind::Packets) => "pass their file with `--packets`",
            Self::AttachmentMissing(AttachmentKind::RsaKeys) | Self::KeysMissing { .. } => {
                "pass the key files with `--rsa-key`, and the genesis with `--genesis`"
            }
            Self::AttachmentUnexpected(AttachmentKind::Crls) => "omit `--crl`",
            Self::AttachmentUnexpected(AttachmentKind::Packets) => "omit `--packets`",
            Self::AttachmentUnexpected(AttachmentKind::RsaKeys) => "omit `--rsa-key`",
            _ => return None,
        })
    }
}
