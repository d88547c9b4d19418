//! Remedies for the errors and reports of `warifu-client`.

use warifu_client::card::{CardError, ObjectKind, PinError};
use warifu_client::connection::{ConnectionError, Setting};
use warifu_client::keys::PassphraseError;
use warifu_client::terminal::TerminalError;
use warifu_client::verify::{Concern, Report, TrustReport, Verdict};
use warifu_trial::card::TrialCardError;

use super::Hint;

impl Hint for ConnectionError {
    fn hint(&self) -> Option<&'static str> {
        let Self::Missing(setting) = self else { return None };
        Some(match setting {
            Setting::Url => {
                "pass `--api` or set WARIFU_API, or use a connection file (`--connection`) that has `coordinators`"
            }
            Setting::Ca => "pass `--ca` or set WARIFU_CA",
            Setting::Certificate => "pass `--cert` or set WARIFU_CERT",
            Setting::Key => "pass `--key` or set WARIFU_KEY",
        })
    }
}

impl Hint for CardError {
    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::NoModule { .. } => "pass the module's path with `--pkcs11-module`",
            Self::SeveralTokens { .. } => "select a card with `--reader`; `warifu card check` lists the readers",
            Self::NoObject { what, .. } | Self::SeveralObjects { what, .. } => match what {
                ObjectKind::Certificate => "select a certificate with `--object-id` or `--object-label`",
                ObjectKind::PrivateKey => "select a key with `--private-key-id` or `--private-key-label`",
            },
            Self::ReaderEntry { .. } => "pass `--pin-file FILE`, or run the command in a terminal and type the PIN",
            Self::Pin(error) => return error.hint(),
            _ => return None,
        })
    }
}

impl Hint for PinError {
    fn hint(&self) -> Option<&'static str> {
        matches!(self, Self::NoTerminal).then_some("pass `--pin-file FILE`")
    }
}

impl Hint for PassphraseError {
    fn hint(&self) -> Option<&'static str> {
        matches!(self, Self::NoTerminal).then_some("pass `--passphrase-file FILE`")
    }
}

impl Hint for TerminalError {
    fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Card(error) => return error.hint(),
            Self::SessionThere { .. } => "run `warifu terminal logout --session FILE`, or pass another file as `--out`",
            Self::SessionNotOpen { .. } => "omit `--end` to list the open sessions",
            Self::Path(_) => {
                "pass `--genesis`, and if that does not help the current `--roster`; pass an intermediate CA with `--intermediate`"
            }
            _ => return None,
        })
    }
}

impl Hint for TrialCardError {
    fn hint(&self) -> Option<&'static str> {
        match self {
            Self::Card(error) => error.hint(),
            Self::TrialPki(_) => None,
        }
    }
}

impl Hint for Report {
    fn hint(&self) -> Option<&'static str> {
        let has = |concern| self.signatures.iter().any(|signature| signature.has_concern(concern));
        let has_ended = has(Concern::ExpiredUnproven) || has(Concern::RevokedUnproven);
        if has(Concern::TestPolicy) && self.verdict == Verdict::Invalid {
            Some("in a trial, accept test cards with `--policy 1.2.392.100495.1.5.1.1.0.1`")
        } else if self.valid {
            None
        } else if has(Concern::IssuerUnknown) || self.signatures.iter().any(|one| one.trust == TrustReport::NotAsked) {
            Some("pass the CA's certificate with `--trust`, or waive the checks with `--waive chain,revocation`")
        } else if has(Concern::TimestampUnverified) {
            Some("a timestamp counts only if it is intact, and you pass its CA's certificate with `--timestamp-trust`")
        } else if has_ended {
            Some("verify the national service's copy, which has a timestamp, or pass the time of receipt with `--at`")
        } else {
            has(Concern::RevocationNotChecked)
                .then_some("pass a fresh CRL of each CA with `--crl`, or waive the check with `--waive revocation`")
        }
    }
}

pub(super) const WAIVE: &str = "pass the checks to waive with `--waive`";
